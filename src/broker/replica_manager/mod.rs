//! [`ReplicaManager`]: this node's replicas, their leader or follower state, and the operations that wait on them.

mod admission;
mod append;
mod appended_bytes;
mod cleanup;
mod commit_sets;
mod coordinator_logs;
mod crash;
mod damage;
mod delayed;
mod first_batches;
mod flow;
mod follower;
mod handover;
mod healing_throttle;
mod holds;
mod integrity;
mod isolation;
mod isr;
mod isr_self_removal;
mod log_dirs;
mod log_events;
mod log_start;
mod loss;
mod metadata_delta;
mod mirrored;
mod outdated_dirs;
mod partition;
mod pre_leadership;
mod producer_memory;
mod rejected_sequences;
mod repair;
mod replication;
mod space;
mod stall;
mod state;
mod tiered;
mod traffic;
mod transactions;
mod truncation;

pub(crate) use admission::{AppendWait, PassedGates};
pub use append::{AppendInfo, BatchRejection, validation_rules};
pub use delayed::{Reader, WaitFor};
pub(crate) use first_batches::{DelayedProducers, IN_FLIGHT_WINDOW_MS, record_rejected_batch};
pub use integrity::Damage;
pub(crate) use isolation::MetadataContact;
pub use partition::{HostedReplica, OffsetQueue};
pub use pre_leadership::TopicRef;
pub use rejected_sequences::{RejectedSequences, SequenceRange};
pub use state::State;
pub use transactions::{TxnProducer, VerificationGuard};
pub(crate) use truncation::PendingRestart;

use super::context::Cx;
use crate::error::ErrorCode;
use crate::replica::{Leader, ReplicaView};
use crate::types::{Epoch, LogId, Millis, NodeId, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct ReplicaManager {
    /// Indexed by [`LogId`]. The first entry is reserved for the metadata log.
    hosted: Vec<Option<Box<HostedReplica>>>,
    /// Logs by topic and partition; `None` if this node has no replica.
    by_topic: BTreeMap<TopicId, Vec<Option<LogId>>>,
    /// The last generation given to a log.
    generations: u32,
    /// Counts the changes of any replica's role or availability.
    state_version: u64,
    /// The number of logs that startup still waits for.
    startup_opens: Option<usize>,
    /// All logs found at startup had been closed cleanly.
    stopped_cleanly: bool,
    dirs: log_dirs::LogDirs,
    outdated_dirs: outdated_dirs::OutdatedDirs,
    /// The logs that have lacked their first records at some time since startup.
    shortened: BTreeSet<LogId>,
    full_dirs: space::FullDirs,
    replication: replication::Replication,
    isolation: isolation::Isolation,
    has_stalled_dir: bool,
    /// The directories whose syncs hang while no client waits for them.
    tolerated_stalls: BTreeMap<usize, stall::ToleratedStall>,
    proposals: isr::IsrProposals,
    resignations: isr_self_removal::Resignations,
    pre_leadership_batches: pre_leadership::PreLeadershipBatches,
    rejected_sequences: RejectedSequences,
    traffic: traffic::Traffic,
    flow: flow::Flow,
    commit_sets: commit_sets::CommitSets,
    handovers: handover::Handovers,
    flush_watch: BTreeSet<(Millis, LogId)>,
    retention_at: Option<Millis>,
    /// When retention is due, if the next pass only expires idle producers.
    postponed_retention: Option<Millis>,
    /// Index of the log at which the retention pass resumes.
    retention_cursor: usize,
    compaction: cleanup::CompactionChecks,
    /// When to retry logs that failed to open for lack of space.
    reopen_at: Option<Millis>,
}

impl ReplicaManager {
    pub fn new() -> Self {
        ReplicaManager { hosted: vec![None], stopped_cleanly: true, ..ReplicaManager::default() }
    }

    pub fn deadline(&self) -> Option<Millis> {
        let flush = self.flush_watch.first().map(|(at, _)| *at);
        let timers = [
            self.replication.deadline(),
            self.proposals.deadline(),
            self.dirs.deadline(),
            self.outdated_dirs.save_at,
            self.flow.deadline(),
            (!self.commit_sets.due.is_empty()).then_some(Millis::MIN),
            self.handovers.deadline(),
        ];
        [flush, self.retention_at, self.compaction.deadline(), self.reopen_at].into_iter().chain(timers).flatten().min()
    }

    /// Runs due timers.
    pub fn tick(&mut self, cx: &mut Cx<'_, '_>) {
        self.flush_due(cx);
        if self.retention_at.is_some_and(|at| at <= cx.now) {
            self.apply_retention(cx);
        }
        if self.compaction.deadline().is_some_and(|at| at <= cx.now) {
            self.check_compaction(cx);
        }
        if self.reopen_at.is_some_and(|at| at <= cx.now) {
            self.retry_failed_opens(cx);
        }
        self.tick_flow(cx);
        if self.handovers.deadline().is_some_and(|at| at <= cx.now) {
            self.poll_handovers(cx);
        }
        if !self.outdated_dirs.is_checked || self.outdated_dirs.save_at.is_some() {
            self.poll_outdated_dirs(cx);
        }
        self.tick_replication(cx);
        self.poll_isr_checks(cx);
        if !self.commit_sets.due.is_empty() {
            self.review_commit_sets(cx);
        }
    }

    pub fn dirs(&self) -> &log_dirs::LogDirs {
        &self.dirs
    }

    pub fn stopped_cleanly(&self) -> bool {
        self.stopped_cleanly
    }

    /// Whether any log is being opened, truncated or moved.
    pub fn is_opening_logs(&self) -> bool {
        // Logs open in order, so the search ends at once from this side.
        self.hosted.iter().rev().flatten().any(|hosted| matches!(hosted.state, State::Opening))
    }

    /// The log of a partition, if this node has a replica.
    pub fn find(&self, topic: TopicId, partition: Partition) -> Option<LogId> {
        *self.by_topic.get(&topic)?.get(usize::try_from(partition).ok()?)?
    }

    pub fn hosted(&self, log: LogId) -> Option<&HostedReplica> {
        self.hosted.get(log.0 as usize)?.as_deref()
    }

    fn hosted_mut(&mut self, log: LogId) -> Option<&mut HostedReplica> {
        self.hosted.get_mut(log.0 as usize)?.as_deref_mut()
    }

    /// A partition that the caller has already found in this step. Only a metadata change removes one.
    #[track_caller]
    fn expect_hosted(&self, log: LogId) -> &HostedReplica {
        self.hosted(log).expect("the partition is hosted")
    }

    #[track_caller]
    fn expect_hosted_mut(&mut self, log: LogId) -> &mut HostedReplica {
        self.hosted_mut(log).expect("the partition is hosted")
    }

    pub(crate) fn check_invariants(&self) {
        for (log, hosted) in self.all_hosted() {
            if let Some((replica, _)) = hosted.open_replica() {
                assert_eq!(replica.log(), log, "a replica belongs to its log");
                replica.check_invariants();
            }
        }
    }

    /// All partitions hosted here.
    pub fn all_hosted(&self) -> impl Iterator<Item = (LogId, &HostedReplica)> {
        self.hosted.iter().enumerate().filter_map(|(i, hosted)| Some((LogId(i as u32), hosted.as_deref()?)))
    }

    /// The local leader of a partition, validated against the client's leader epoch (KIP-320). -1 skips the validation.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn leader_at(&self, log: LogId, current_epoch: Epoch) -> Result<&Leader, ErrorCode> {
        let leader = self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader()?;
        match current_epoch {
            -1 => Ok(leader),
            epoch if epoch < leader.epoch => Err(ErrorCode::FencedLeaderEpoch),
            epoch if epoch > leader.epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(leader),
        }
    }

    /// The local replica for consumers that may fetch from followers (KIP-392), validated against the client's leader
    /// epoch. A follower without a known leader serves no reads.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn replica_at(&self, node: NodeId, log: LogId, current_epoch: Epoch) -> Result<ReplicaView<'_>, ErrorCode> {
        let hosted = self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        match &hosted.state {
            State::Following(_) if hosted.integrity.loss().is_some() => Err(ErrorCode::NotLeaderOrFollower),
            State::Following(follower) if follower.leader >= 0 && follower.leader != node => match current_epoch {
                -1 => Ok(ReplicaView::Follower(follower)),
                epoch if epoch < follower.epoch => Err(ErrorCode::FencedLeaderEpoch),
                epoch if epoch > follower.epoch => Err(ErrorCode::UnknownLeaderEpoch),
                _ => Ok(ReplicaView::Follower(follower)),
            },
            _ => self.leader_at(log, current_epoch).map(ReplicaView::Leader),
        }
    }

    pub(super) fn state_version(&self) -> u64 {
        self.state_version
    }

    /// Whether this node follows `leader` in this leader epoch.
    pub(crate) fn follows(&self, log: LogId, leader: NodeId, epoch: Epoch) -> bool {
        let state = self.hosted(log).map(|hosted| &hosted.state);
        matches!(state, Some(State::Following(follower)) if follower.leader == leader && follower.epoch == epoch)
    }

    /// Whether this node leads the partition and its ISR has no other member.
    pub fn is_only_in_sync_replica(&self, log: LogId) -> bool {
        self.leader_at(log, -1).is_ok_and(|leader| leader.isr().len() == 1)
    }
}
