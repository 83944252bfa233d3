//! Checks that a cluster without faults takes no automatic action against a broker or a log directory.

use super::oracle::Oracle;

/// A part of the log message of each action. A slow mark has no message, but is only added to an automatic demotion.
const ACTIONS: [&str; 4] = ["broker demoted", "is stalled", "self-healing is moving a replica", "self-healing moves"];
/// The reason in the log message of a manual demotion.
const MANUAL: &str = "requested by an operator";

impl Oracle {
    pub fn check_log_message(&mut self, host: usize, message: &str) {
        if self.is_fault_free && ACTIONS.iter().any(|action| message.contains(action)) && !message.contains(MANUAL) {
            self.violated(format!("an automatic action without a fault, logged by n{}: {message}", host + 1));
        }
    }
}
