//! Writes panics of any thread to `server.log`. A service's stderr is often discarded.

use kq_base::event::Level;
use std::backtrace::Backtrace;
use std::panic::PanicHookInfo;
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Number of panics that are logged with a backtrace. Capturing one is slow, and a caught panic may repeat.
const BACKTRACES_MAX: usize = 10;

/// Adds the hook. The previous one still runs, and prints the panic to stderr unless that is blocked.
pub(super) fn install_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            super::count(Level::Error);
            if let Some(file) = super::outputs().file {
                file.push(Level::Error, &describe(info));
            }
            if super::flush() {
                previous(info);
            }
        }));
    });
}

fn describe(info: &PanicHookInfo<'_>) -> String {
    static PANICS: AtomicUsize = AtomicUsize::new(0);
    let thread = thread::current();
    let name = thread.name().unwrap_or("unnamed");
    let location = info.location().map_or_else(|| "an unknown location".to_owned(), ToString::to_string);
    let cause = info.payload_as_str().unwrap_or("no message");
    let mut message =
        format!("thread '{name}' panicked at {location}: {cause} (hint: this is a bug; please report it)");
    if PANICS.fetch_add(1, Ordering::Relaxed) < BACKTRACES_MAX {
        let backtrace = Backtrace::force_capture().to_string();
        message.push_str("; backtrace: ");
        message.push_str(&backtrace.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    message
}

#[cfg(test)]
mod tests {
    use crate::logging::{Logger, install};

    #[test]
    fn a_panic_is_one_line_in_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.log");
        let mut logger = Logger::new();
        logger.open(&path, u64::MAX, 0).unwrap();
        install(logger).unwrap();
        let thread = std::thread::Builder::new().name("kqd-test".into());
        assert!(thread.spawn(|| std::panic::panic_any("expected\nin this test")).unwrap().join().is_err());
        let log = std::fs::read_to_string(&path).unwrap();
        let line = log.lines().find(|line| line.contains(" ERROR thread 'kqd-test' panicked at ")).unwrap();
        assert!(line.contains("panic.rs:") && line.contains(": expected in this test"), "{line}");
    }
}
