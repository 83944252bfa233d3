//! Keeps each local leader's [commit set](crate::meta::commit_set) in line with its ISR and the settings. A change goes to the
//! controller with the heartbeats, until the partition epoch shows its outcome.

use super::loss::partition_of;
use super::metadata_delta::effective_min_isr;
use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, Event, NodeState};
use crate::config::internal::CommitRule;
use crate::meta::commit_set::{CommitSetChange, FinalEnd, FinalEnds};
use crate::meta::{NO_LEADER, PartitionImage};
use crate::replica::{CommitSet, Durability, can_spare_sync};
use crate::types::LogId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct CommitSets {
    /// The logs whose set may have to change.
    pub due: BTreeSet<LogId>,
    /// They outlast a reopened log, because the controller may still accept them.
    changes: BTreeMap<LogId, CommitSetChange>,
    /// Every node supports commit sets.
    is_supported: bool,
}

impl ReplicaManager {
    /// Call when the brokers or the cluster's default rule have changed.
    pub(crate) fn check_all_commit_sets(&mut self, state: &NodeState) {
        self.commit_sets.is_supported = state.image.supports_commit_sets();
        self.commit_sets.due.extend(&self.replication.led);
    }

    /// What a leader of this log has to go by.
    pub(super) fn commit_set_of(&self, state: &NodeState, log: LogId) -> CommitSet {
        let hosted = self.expect_hosted(log);
        let Some(known) = partition_of(state, hosted) else { return CommitSet::default() };
        CommitSet {
            members: state.image.commit_set(hosted.name.topic_id, hosted.name.partition).to_vec(),
            is_allowed: self.allows_commit_set(state, hosted, known),
            is_changing: self.commit_sets.changes.get(&log).is_some_and(|change| is_pending(state, change)),
        }
    }

    fn allows_commit_set(&self, state: &NodeState, hosted: &HostedReplica, known: &PartitionImage) -> bool {
        // A reassignment cannot end while a replica that it removes is in the set.
        let is_ending = known.adding.is_empty() && !known.removing.is_empty();
        self.commit_sets.is_supported
            && hosted.internal.commit_rule.unwrap_or(state.image.default_commit_rule()) == CommitRule::AllButOne
            && hosted.durability() == Durability::Disk
            // An unclean election may take a lone replica that has crashed.
            && !hosted.settings.unclean_leader_election_enable
            && !is_ending
            // Nor may a new replica join it, because a cancellation drops that at once.
            && !known.adding.iter().any(|id| known.isr.contains(id))
    }

    /// Whether the partition commits without this replica's syncs, as long as the other members keep up.
    pub(super) fn is_sync_spared(&self, state: &NodeState, hosted: &HostedReplica) -> bool {
        let members = state.image.commit_set(hosted.name.topic_id, hosted.name.partition);
        partition_of(state, hosted).is_some_and(|known| {
            members.contains(&state.node)
                && members.len() == known.isr.len()
                && known.isr.iter().all(|id| members.contains(id))
                && can_spare_sync(members.len(), effective_min_isr(&hosted.settings, Some(known)))
                && self.allows_commit_set(state, hosted, known)
        })
    }

    pub(super) fn review_commit_sets(&mut self, cx: &mut Cx<'_, '_>) {
        let mut has_new_change = false;
        for log in std::mem::take(&mut self.commit_sets.due) {
            if self.commit_sets.changes.get(&log).is_some_and(|change| !is_pending(cx.state, change)) {
                self.commit_sets.changes.remove(&log);
            }
            has_new_change |= self.review_commit_set(cx, log).is_some();
        }
        if has_new_change {
            cx.emit(Event::HeartbeatDue);
        }
    }

    /// Returns `None` unless it proposes a change.
    fn review_commit_set(&mut self, cx: &mut Cx<'_, '_>, log: LogId) -> Option<()> {
        let hosted = self.hosted(log).filter(|hosted| hosted.leader().is_ok())?;
        let topic = hosted.name.topic_id;
        let partition = hosted.name.partition;
        let known = partition_of(cx.state, hosted)?;
        let commit_set = self.commit_set_of(cx.state, log);
        let leader = self.expect_hosted_mut(log).leader_mut().ok()?;
        leader.set_commit_set(commit_set.clone());
        let moved = leader.recount();

        let drops_elr = !known.removing.is_empty()
            && known.elr.iter().all(|id| known.removing.contains(id))
            && known.adding.iter().all(|id| known.isr.contains(id));
        let change = leader.commit_set_change(drops_elr).map(|takes_isr| {
            leader.set_commit_set(CommitSet { is_changing: true, ..commit_set });
            CommitSetChange { topic, partition, partition_epoch: leader.partition_epoch(), takes_isr }
        });
        self.commit_sets.changes.extend(change.map(|change| (log, change)));
        if moved.high_watermark {
            self.on_leader_progress(cx, log, moved);
        }
        change.map(drop)
    }

    /// The changes for the next heartbeat.
    pub(crate) fn commit_set_changes(&self, state: &NodeState) -> Vec<CommitSetChange> {
        self.commit_sets.changes.values().copied().filter(|change| is_pending(state, change)).collect()
    }

    /// The ends of the intact logs that an election may have to compare.
    pub(crate) fn final_ends(&self, state: &NodeState) -> FinalEnds {
        let mut ends = FinalEnds::new();
        for (_, hosted) in
            self.all_hosted().filter(|(_, it)| !it.integrity.is_damaged() && it.integrity.loss().is_none())
        {
            let key = (hosted.name.topic_id, hosted.name.partition);
            if let State::Following(follower) = &hosted.state
                && follower.leader == NO_LEADER
                && state.image.commit_set(key.0, key.1).contains(&state.node)
            {
                let end = (follower.epochs().of(follower.appended() - 1), follower.appended());
                ends.insert(key, FinalEnd { leader_epoch: follower.epoch, end });
            }
        }
        ends
    }
}

fn is_pending(state: &NodeState, change: &CommitSetChange) -> bool {
    let known = state.image.partition(change.topic, change.partition);
    known.is_some_and(|known| known.partition_epoch == change.partition_epoch)
}
