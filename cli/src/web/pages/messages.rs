//! Collects the notes and warnings that a command would print, for a page or a notice.

use crate::web::lock;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::{ProgressFn, Reporter};
use std::sync::Mutex;

#[derive(Default)]
pub(super) struct Messages {
    sentences: Mutex<Vec<String>>,
}

impl Messages {
    pub(super) fn warn_all(&self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            self.warn(&warning);
        }
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        lock(&self.sentences).clone()
    }

    /// The result of a change, followed by the messages.
    pub(super) fn notice(&self, result: &str) -> String {
        let mut sentences = self.sentences();
        sentences.insert(0, result.to_owned());
        sentences.join(" ")
    }
}

impl Reporter for Messages {
    fn note(&self, text: &str) {
        lock(&self.sentences).push(format!("Note: {text}."));
    }

    fn warn(&self, text: &str) {
        lock(&self.sentences).push(format!("Warning: {text}."));
    }

    fn error(&self, failure: &Failure) {
        self.warn(&failure.message);
    }

    fn progress(&self, _: &str, _: u64) -> ProgressFn {
        Box::new(|_| {})
    }
}
