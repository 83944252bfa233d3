//! Collects the automatic actions against brokers and log directories, and checks that a cluster without faults takes none.

use crate::coverage;
use crate::world::Cluster;
use kq::engine::AutomaticAction;
use kq_base::types::{NodeId, Partition, TopicId};
use std::collections::BTreeSet;

/// The automatic actions of a run. A slow mark is only ever added to a demotion.
#[derive(Debug, Default)]
pub struct Actions {
    pub demoted: BTreeSet<NodeId>,
    /// Each with the broker that gets the new replica.
    pub moves: BTreeSet<(TopicId, Partition, NodeId)>,
}

impl Cluster {
    /// Call after each step of a node.
    pub fn check_automatic_actions(&mut self, host: usize) {
        let Some(process) = &self.hosts[host].process else { return };
        let oracle = &mut self.oracle;
        for action in process.node.status().automatic_actions() {
            match action {
                AutomaticAction::Demotion { broker, .. } if oracle.actions.demoted.insert(broker) => {
                    coverage::work("automatic demotions", 1);
                }
                AutomaticAction::Move { topic, partition, to } => {
                    _ = oracle.actions.moves.insert((topic, partition, to))
                }
                AutomaticAction::Demotion { .. } | AutomaticAction::Stall { .. } => {}
            }
            if oracle.is_fault_free {
                oracle.violated(format!("an automatic action without a fault, seen on n{}: {action:?}", host + 1));
            }
        }
        if let Some(log) = process.store.manager.relieving_log().filter(|_| oracle.is_fault_free) {
            oracle.violated(format!("n{} moves {log:?} to another log directory without a fault", host + 1));
        }
    }
}
