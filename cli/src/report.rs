//! The callback through which libraries report progress and warnings. They return everything else as values.

use crate::failure::Failure;

/// Receives the amount of work done so far. Dropping it ends the display.
pub type ProgressFn = Box<dyn Fn(u64)>;

/// Receives the messages of a running operation. Each front end decides whether and how to show them.
pub trait Reporter {
    fn note(&self, text: &str);

    fn warn(&self, text: &str);

    /// Reports a failure that does not end the operation.
    fn error(&self, failure: &Failure);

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
