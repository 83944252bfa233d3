//! The number of replicas on each broker, so that placing a topic needs no scan.

use kq_base::types::NodeId;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BrokerLoad {
    pub replicas: usize,
    /// The replicas that are their partition's preferred leader.
    pub leaders: usize,
}

/// A broker without replicas has no entry, so that equal images have equal loads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerLoads(BTreeMap<NodeId, BrokerLoad>);

impl BrokerLoads {
    pub fn of(&self, id: NodeId) -> BrokerLoad {
        self.0.get(&id).copied().unwrap_or_default()
    }

    /// Counts the replicas of one partition.
    pub fn add(&mut self, replicas: &[NodeId]) {
        for (position, id) in replicas.iter().enumerate() {
            let load = self.0.entry(*id).or_default();
            load.replicas += 1;
            load.leaders += usize::from(position == 0);
        }
    }

    pub fn remove(&mut self, replicas: &[NodeId]) {
        for (position, id) in replicas.iter().enumerate() {
            let load = self.0.get_mut(id).expect("every replica is counted");
            load.replicas -= 1;
            load.leaders -= usize::from(position == 0);
            if load.replicas == 0 {
                self.0.remove(id);
            }
        }
    }
}
