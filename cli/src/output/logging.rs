//! The `tracing` subscriber of kq. It writes one line per event to stderr: INFO events unless `-q` is given, DEBUG events
//! with `-v`, and TRACE events too with `-vv`. Events of libraries are dropped. Notices, warnings and errors are printed by
//! [`super::Ui`].

use super::{Verbosity, printable, progress};
use std::fmt::Write as _;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use tracing::field::{Field, Visit};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// The crates of the CLI, as the targets of their events begin.
const OWN_CRATES: [&str; 5] = ["kq_cli", "kq_cli_base", "kq_client", "kq_fleet", "kq_perf"];

/// The discriminant of the current [`Verbosity`].
static VERBOSITY: AtomicU8 = AtomicU8::new(Verbosity::Normal as u8);
static COLORED: AtomicBool = AtomicBool::new(false);

/// Sends the events of this process to stderr. A later call replaces the settings, as when `kq resume` runs a command.
pub(crate) fn install(verbosity: Verbosity, colored: bool) {
    VERBOSITY.store(verbosity as u8, Ordering::Relaxed);
    COLORED.store(colored, Ordering::Relaxed);
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(StderrLog));
}

struct StderrLog;

/// The lowest verbosity that prints an event, or `None` if it is never printed.
fn verbosity_needed(target: &str, level: Level) -> Option<Verbosity> {
    let needed = match level {
        Level::TRACE => Verbosity::Trace,
        Level::DEBUG => Verbosity::Verbose,
        _ => Verbosity::Normal,
    };
    let origin = target.split("::").next().unwrap_or_default();
    if OWN_CRATES.contains(&origin) { Some(needed) } else { None }
}

impl<S: Subscriber> Layer<S> for StderrLog {
    /// The verbosity can change, so only the decision to drop a library's events is cached.
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        match verbosity_needed(metadata.target(), *metadata.level()) {
            Some(_) => Interest::sometimes(),
            None => Interest::never(),
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        let needed = verbosity_needed(metadata.target(), *metadata.level());
        !metadata.is_span() && needed.is_some_and(|needed| VERBOSITY.load(Ordering::Relaxed) >= needed as u8)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText(String::new());
        event.record(&mut text);
        let dim = COLORED.load(Ordering::Relaxed) && *event.metadata().level() == Level::DEBUG;
        let text = printable(&text.0);
        let line = if dim { format!("\x1b[2m{text}\x1b[0m\n") } else { format!("{text}\n") };
        progress::suspend(|| {
            let _ = io::stderr().write_all(line.as_bytes());
        });
    }
}

/// The message of an event, followed by its other fields as `name=value`.
struct EventText(String);

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_events_are_printed() {
        assert_eq!(verbosity_needed(module_path!(), Level::DEBUG), Some(Verbosity::Verbose));
        assert_eq!(verbosity_needed(module_path!(), Level::TRACE), Some(Verbosity::Trace));
        assert_eq!(verbosity_needed("hyper_util::client", Level::ERROR), None);
    }

    #[test]
    fn every_crate_of_the_cli_is_our_own() {
        for folder in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
            let Ok(manifest) = std::fs::read_to_string(folder.unwrap().path().join("Cargo.toml")) else { continue };
            let name = manifest.split('"').nth(1).unwrap().replace('-', "_");
            assert_eq!(verbosity_needed(&name, Level::INFO), Some(Verbosity::Normal), "{name}");
        }
    }
}
