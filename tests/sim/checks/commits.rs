//! Checks that committed records are on enough disks, also in runs in which no crash would show that they are not.

use super::oracle::PartitionId;
use crate::scenario::Part;
use crate::world::Cluster;
use kq::engine::Commits;
use kq_base::types::{LogId, NodeId, Offset};
use kq_step::{Effect, Input};
use std::collections::BTreeMap;

/// How far each replica has stored its present records. A fault that destroys them later does not count here.
#[derive(Default)]
pub struct SyncedEnds {
    replicas: BTreeMap<(PartitionId, NodeId), Stored>,
    /// Each leader's high watermark at its last check.
    checked: BTreeMap<(PartitionId, usize), Offset>,
    /// The highest of those for each partition.
    highest: BTreeMap<PartitionId, Offset>,
}

#[derive(Clone, Copy, Default)]
struct Stored {
    synced: Offset,
    /// This also covers what it has appended in page-cache mode.
    acknowledged: Offset,
}

impl SyncedEnds {
    /// The members for which `end` is below the high watermark.
    fn behind(&self, commits: &Commits<'_>, members: &[NodeId], end: fn(Stored) -> Offset) -> Vec<NodeId> {
        let stored = |node: NodeId| self.replicas.get(&((commits.topic, commits.partition), node)).copied();
        members.iter().copied().filter(|node| stored(*node).map_or(0, end) < commits.high_watermark).collect()
    }
}

impl Cluster {
    fn stored(&mut self, h: usize, log: LogId) -> Option<&mut Stored> {
        let id = self.hosts[h].process.as_ref()?.store.partition_id(log)?;
        Some(self.synced_ends.replicas.entry((id, h as NodeId + 1)).or_default())
    }

    pub fn note_synced(&mut self, h: usize, input: &Input<'_>) {
        let is_in_page_cache_mode = || self.scenario.has_page_cache_file(h, self.hosts[h].incarnation);
        let (log, synced, acknowledged) = match *input {
            Input::Synced { log, result: Ok(end), .. } => (log, end, end),
            Input::Opened { log, result: Ok(ref opened), .. } => (log, opened.end, opened.end),
            Input::Appended { log, result: Ok(ref appended), .. } if is_in_page_cache_mode() => (log, 0, appended.end),
            _ => return,
        };
        if let Some(stored) = self.stored(h, log) {
            stored.synced = stored.synced.max(synced);
            stored.acknowledged = stored.acknowledged.max(acknowledged);
        }
    }

    /// The offsets that a replica truncates get other records, which it has to sync again.
    pub fn note_truncation(&mut self, h: usize, effect: &Effect<'_>) {
        let &Effect::Truncate { log, to, .. } = effect else { return };
        if let Some(stored) = self.stored(h, log) {
            stored.synced = stored.synced.min(to);
            stored.acknowledged = stored.acknowledged.min(to);
        }
    }

    /// All but one of a commit set's members have synced the high watermark. Without a set, or if a member is in page-cache
    /// mode, every member in disk mode has.
    pub fn check_commits(&mut self, h: usize) {
        let Some(process) = &self.hosts[h].process else { return };
        let ends = &mut self.synced_ends;
        for commits in process.node.status().commits() {
            let checked = ends.checked.entry(((commits.topic, commits.partition), h)).or_default();
            if std::mem::replace(checked, commits.high_watermark) == commits.high_watermark {
                continue;
            }
            // A set that has lost a member keeps the one that an earlier commit has spared.
            let highest = ends.highest.entry((commits.topic, commits.partition)).or_default();
            let is_inherited = commits.high_watermark <= *highest;
            *highest = commits.high_watermark.max(*highest);
            let size_min = if is_inherited { 2 } else { 3 };
            let (members, spared) = match commits.commit_set {
                [] => (commits.isr, 0),
                set => (set, usize::from(set.len() >= size_min && !self.scenario.has(Part::AllSync))),
            };
            let unsynced = ends.behind(&commits, members, |stored| stored.synced);
            let is_any_spared = !ends.behind(&commits, members, |stored| stored.acknowledged).is_empty();
            if is_any_spared && unsynced.len() > spared {
                self.oracle
                    .violated(format!("n{} has committed what {unsynced:?} have not synced: {commits:?}", h + 1));
            }
        }
    }
}
