//! Checks that committed records are on enough disks, also in runs in which no crash would show that they are not.

use super::oracle::PartitionId;
use crate::scenario::Part;
use crate::world::Cluster;
use kq::engine::{Commits, Input};
use kq::types::{NodeId, Offset};
use std::collections::BTreeMap;

/// The highest offset that each replica has ever synced. A fault that destroys its records later does not count here.
#[derive(Default)]
pub struct SyncedEnds(BTreeMap<(PartitionId, NodeId), Offset>);

impl SyncedEnds {
    fn unsynced(&self, commits: &Commits<'_>, members: &[NodeId]) -> Vec<NodeId> {
        let end = |node: NodeId| self.0.get(&((commits.topic, commits.partition), node)).copied().unwrap_or(0);
        members.iter().copied().filter(|node| end(*node) < commits.high_watermark).collect()
    }
}

impl Cluster {
    pub fn note_synced(&mut self, h: usize, input: &Input<'_>) {
        let (log, end) = match *input {
            Input::Synced { log, result: Ok(end), .. } => (log, end),
            Input::Opened { log, result: Ok(ref opened), .. } => (log, opened.end),
            _ => return,
        };
        if let Some(id) = self.hosts[h].process.as_ref().and_then(|process| process.store.partition_id(log)) {
            let highest = self.synced_ends.0.entry((id, h as NodeId + 1)).or_default();
            *highest = end.max(*highest);
        }
    }

    /// All but one of a commit set's members have synced the high watermark. Without a set, all of the ISR have.
    pub fn check_commits(&mut self, h: usize) {
        let Some(process) = &self.hosts[h].process else { return };
        for commits in process.node.status().commits() {
            let (members, spared) = match commits.commit_set {
                [] => (commits.isr, 0),
                set => (set, usize::from(set.len() > 2 && !self.scenario.has(Part::AllSync))),
            };
            let unsynced = self.synced_ends.unsynced(&commits, members);
            if unsynced.len() > spared {
                self.oracle
                    .violated(format!("n{} has committed what {unsynced:?} have not synced: {commits:?}", h + 1));
            }
        }
    }
}
