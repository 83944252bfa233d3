//! The callback through which libraries report progress and warnings. They return everything else as values.

use crate::failure::{Failure, Kind};

/// Receives the amount of work done so far. Dropping it ends the display.
pub type ProgressFn = Box<dyn Fn(u64) + Send + Sync>;

/// Receives the messages of a running operation. Each front end decides whether and how to show them.
pub trait Reporter: Sync {
    fn note(&self, text: &str);

    fn warn(&self, text: &str);

    /// Reports a failure that does not end the operation.
    fn error(&self, failure: &Failure);

    /// Receives the cluster that the command addresses, such as `cluster prod`, for its questions and plans.
    fn set_cluster(&self, _: &str) {}

    /// Receives the flag that selects that cluster, such as `-C prod`, if another one is the default.
    fn set_cluster_flag(&self, _: &str) {}

    /// Receives the failures that [`Failure::of_hosts`] summarises, for a front end with structured output.
    fn record_host_failures(&self, _: &[Failure]) {}

    /// Starts a task of `total` steps, or of unknown length if `total` is 0.
    fn progress(&self, what: &str, total: u64) -> ProgressFn;

    /// Like [`Reporter::progress`], for a byte count.
    fn transfer(&self, what: &str, total: u64) -> ProgressFn {
        self.progress(what, total)
    }
}

/// Discards all messages.
pub struct Silent;

impl Reporter for Silent {
    fn note(&self, _: &str) {}

    fn warn(&self, _: &str) {}

    fn error(&self, _: &Failure) {}

    fn progress(&self, _: &str, _: u64) -> ProgressFn {
        Box::new(|_| {})
    }
}

impl Failure {
    /// Reports each host's failure with its cause and hint, and returns a summary. `of` is the total number of hosts.
    ///
    /// # Errors
    /// `failures` is not empty.
    pub fn of_hosts(reporter: &dyn Reporter, mut failures: Vec<Failure>, of: usize) -> Result<(), Failure> {
        reporter.record_host_failures(&failures);
        if failures.len() == 1 && of == 1 {
            return Err(failures.remove(0));
        }
        failures.iter().for_each(|failure| reporter.error(failure));
        // The most severe kind sets the exit code.
        let severity = |kind| match kind {
            Kind::Unreachable => 2,
            Kind::Remote => 1,
            _ => 0,
        };
        let Some(worst) = failures.iter().rev().max_by_key(|failure| severity(failure.kind)) else { return Ok(()) };
        let names = failures.iter().filter_map(|failure| failure.host.as_deref()).collect::<Vec<_>>().join(", ");
        let message = format!("{} of {of} hosts failed: {names}", failures.len());
        Err(Failure { kind: worst.kind, ..Failure::new(&worst.code, message) })
    }
}

/// Characters that a terminal or a YAML reader acts on: controls, line separators, and bidirectional controls.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Escapes unprintable characters in one line of a message, which may contain names from a broker or a host.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) && c != '\t' { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}
