//! [`CommitSets`]: keeps each local leader's [commit set](kq_meta::commit_set) in line with its ISR and the settings. A
//! change goes to the controller with the heartbeats, until the partition epoch shows its outcome.

use super::flow::Flow;
use super::partition::{effective_min_isr, partition_of};
use super::{HostedReplica, Replicas, State};
use crate::broker::context::NodeState;
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, Millis, NodeId, Offset};
use kq_config::CommitRule;
use kq_flow::Backlog;
use kq_log::removal::StartReason;
use kq_meta::commit_set::{CommitSetChange, FinalEnd, FinalEnds};
use kq_meta::comparison::ReportedStart;
use kq_meta::controller::selects_page_cache;
use kq_meta::{NO_LEADER, PartitionImage, directory};
use kq_replica::{CommitSet, Durability, Moved, ReplicaView, can_spare_sync};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct CommitSets {
    /// The logs whose set may have to change.
    due: BTreeSet<LogId>,
    /// Proposed changes outlast a reopened log, because the controller may still accept them.
    changes: BTreeMap<LogId, CommitSetChange>,
    /// Every node supports commit sets.
    is_supported: bool,
}

/// The outcome of reviewing a leader's commit set.
pub(super) struct Review {
    pub moved: Moved,
    /// The next heartbeat has a new change.
    pub has_proposed: bool,
}

impl CommitSets {
    pub(super) fn schedule_review(&mut self, log: LogId) {
        self.due.insert(log);
    }

    /// Reviews are due at once.
    pub(super) fn deadline(&self) -> Option<Millis> {
        if self.due.is_empty() { None } else { Some(Millis::MIN) }
    }

    /// Call when the brokers or the cluster's default rule have changed.
    pub(crate) fn schedule_all_reviews(&mut self, state: &NodeState, replicas: &Replicas) {
        self.is_supported = state.image.supports_commit_sets();
        self.due.extend(replicas.led());
    }

    pub(super) fn take_due(&mut self) -> BTreeSet<LogId> {
        std::mem::take(&mut self.due)
    }

    /// Gives a leader its current set, and proposes a change if one is needed. `None` if this node does not lead the log.
    pub(super) fn review(&mut self, state: &NodeState, replicas: &mut Replicas, log: LogId) -> Option<Review> {
        if self.changes.get(&log).is_some_and(|change| !is_pending(state, change)) {
            self.changes.remove(&log);
        }

        let hosted = replicas.hosted_mut(log).filter(|hosted| hosted.leader().is_ok())?;
        let topic = hosted.name.topic_id;
        let partition = hosted.name.partition;
        let known = partition_of(state, hosted)?;
        let commit_set = self.of(state, log, hosted);
        let leader = hosted.leader_mut().expect("the role was checked");
        leader.set_commit_set(commit_set.clone());
        let moved = leader.recount();

        let is_ending = known.adding.iter().all(|id| known.isr.contains(id));
        let keeps_elr = known.elr.iter().any(|id| !(is_ending && known.removing.contains(id)));
        let keeps_elr = keeps_elr || Flaw::SetOfOneKept.is_planted();
        let change = leader.commit_set_change(keeps_elr).map(|takes_isr| {
            leader.set_commit_set(CommitSet { is_changing: true, ..commit_set });
            CommitSetChange { topic, partition, partition_epoch: leader.partition_epoch(), takes_isr }
        });
        self.changes.extend(change.map(|change| (log, change)));
        Some(Review { moved, has_proposed: change.is_some() })
    }

    /// The changes for the next heartbeat.
    pub(crate) fn pending_changes(&self, state: &NodeState) -> Vec<CommitSetChange> {
        self.changes.values().copied().filter(|change| is_pending(state, change)).collect()
    }

    /// The commit set that a leader of this log must use.
    pub(super) fn of(&self, state: &NodeState, log: LogId, hosted: &HostedReplica) -> CommitSet {
        let Some(known) = partition_of(state, hosted) else { return CommitSet::default() };
        CommitSet {
            members: state.image.commit_set(hosted.name.topic_id, hosted.name.partition).to_vec(),
            is_allowed: self.allows_commit_set(state, hosted, known),
            is_changing: self.changes.get(&log).is_some_and(|change| is_pending(state, change)),
            last_broker_epoch: state.image.last_broker_epoch(),
        }
    }

    fn allows_commit_set(&self, state: &NodeState, hosted: &HostedReplica, known: &PartitionImage) -> bool {
        // A reassignment cannot end while a replica that it removes is in the set.
        let is_ending = known.adding.is_empty() && !known.removing.is_empty();
        self.is_supported
            && hosted.settings.commit_rule.unwrap_or(state.image.default_commit_rule()) == CommitRule::AllButOne
            && hosted.durability() == Durability::Disk
            // An unclean election may take a lone replica that has crashed.
            && !hosted.settings.unclean_leader_election_enable
            && !is_ending
            // Nor may a new replica join it, because a cancellation drops that at once.
            && !known.adding.iter().any(|id| known.isr.contains(id))
            && known.isr.iter().all(|id| is_fit_for_commit_set(state, hosted, known, *id))
    }

    /// Whether the partition commits without this replica's syncs, as long as the other members keep up.
    fn is_sync_spared(&self, state: &NodeState, hosted: &HostedReplica) -> bool {
        let members = state.image.commit_set(hosted.name.topic_id, hosted.name.partition);
        partition_of(state, hosted).is_some_and(|known| {
            members.contains(&state.node)
                && members.len() == known.isr.len()
                && known.isr.iter().all(|id| members.contains(id))
                && can_spare_sync(members.len(), effective_min_isr(&hosted.settings, Some(known)))
                && self.allows_commit_set(state, hosted, known)
        })
    }

    /// Whether partitions commit without a directory's syncs, and none waits for them.
    pub(crate) fn are_syncs_spared(&self, state: &NodeState, replicas: &Replicas, flow: &Flow, dir: usize) -> bool {
        // At the limit, its replicas have left the ISRs.
        let mut is_any_spared = flow.backlog(dir).is_some_and(Backlog::is_at_limit);
        for (_, hosted) in replicas.all_hosted().filter(|(_, hosted)| hosted.dir.is_none_or(|own| own == dir)) {
            let is_spared = self.is_sync_spared(state, hosted);
            let is_waited_for = match hosted.open_replica() {
                Some((replica, _)) => !is_spared && replica.synced() < replica.appended(),
                None => matches!(hosted.state, State::Opening),
            };
            if is_waited_for && partition_of(state, hosted).is_some_and(|known| known.isr.contains(&state.node)) {
                return false;
            }
            is_any_spared |= is_spared;
        }
        is_any_spared
    }
}

impl HostedReplica {
    /// The end of the committed records that every member has synced.
    pub(crate) fn synced_by_all(&self, state: &NodeState) -> Offset {
        let Some((replica, _)) = self.open_replica() else { return 0 };
        match replica.synced_by_all() {
            Some(offset) => offset,
            None if state.image.commit_set(self.name.topic_id, self.name.partition).is_empty() => {
                replica.durable_high_watermark()
            }
            None => 0,
        }
    }
}

/// The ends of the intact logs that an election may have to compare.
pub(crate) fn final_ends(state: &NodeState, replicas: &Replicas) -> FinalEnds {
    let mut ends = FinalEnds::new();
    for (_, hosted) in replicas.all_hosted() {
        let State::Following(follower) = &hosted.state else { continue };
        if follower.leader != NO_LEADER || hosted.integrity.is_damaged() || hosted.integrity.loss().is_some() {
            continue;
        }
        // Without a commit set, a replica that is elected counts as having synced all committed records.
        let key = (hosted.name.topic_id, hosted.name.partition);
        let is_synced = ReplicaView::Follower(follower).synced() == follower.appended();
        if is_synced || state.image.commit_set(key.0, key.1).contains(&state.node) {
            let end = (follower.epochs().of(follower.appended() - 1), follower.appended());
            let start = hosted.log_start().map(|start| ReportedStart {
                offset: start.offset(),
                is_requested: start.reason() == StartReason::Request,
            });
            ends.insert(key, FinalEnd { leader_epoch: follower.epoch, end, start });
        }
    }
    ends
}

/// A member must sync what it reports as synced, and the controller must be able to notice the loss of its disk.
fn is_fit_for_commit_set(state: &NodeState, hosted: &HostedReplica, known: &PartitionImage, id: NodeId) -> bool {
    let Some(broker) = state.image.broker(id) else { return false };
    let has_known_dir = directory::is_known(known.directory(id)) || broker.log_dirs.is_empty();
    let is_in_disk_mode = !selects_page_cache(&state.image, &hosted.name.topic, broker);
    has_known_dir && (is_in_disk_mode || Flaw::PageCacheMemberCounted.is_planted())
}

fn is_pending(state: &NodeState, change: &CommitSetChange) -> bool {
    let known = state.image.partition(change.topic, change.partition);
    known.is_some_and(|known| known.partition_epoch == change.partition_epoch)
}
