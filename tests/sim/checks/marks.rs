//! Counts the automatic actions against brokers and log directories, and checks that a cluster without faults takes none.

use super::oracle::Oracle;
use kq::types::NodeId;
use std::collections::BTreeSet;

const DEMOTION: &str = "broker demoted";
const MOVE: &str = "self-healing is moving a replica";
/// A part of the log message of each action. A slow mark has no message, but is only added to an automatic demotion.
const ACTIONS: [&str; 4] = [DEMOTION, "is stalled", MOVE, "self-healing moves"];
/// The reason in the log message of a manual demotion.
const MANUAL: &str = "requested by an operator";

/// The automatic actions of a run.
#[derive(Debug, Default)]
pub struct Actions {
    pub demoted: BTreeSet<NodeId>,
    pub moves: usize,
}

impl Oracle {
    pub fn check_log_message(&mut self, host: usize, message: &str) {
        if !ACTIONS.iter().any(|action| message.contains(action)) || message.contains(MANUAL) {
            return;
        }
        self.actions.moves += usize::from(message.contains(MOVE));
        if message.contains(DEMOTION) {
            let broker = message.split(' ').find_map(|word| word.strip_prefix("broker=")?.parse().ok());
            self.actions.demoted.insert(broker.expect("a demotion names its broker"));
        }
        if self.is_fault_free {
            self.violated(format!("an automatic action without a fault, logged by n{}: {message}", host + 1));
        }
    }
}
