//! [`ReplicaManager`]: this node's replicas, their leader or follower state, and the operations that wait on them.

mod admission;
mod append;
mod appended_bytes;
mod checkpoints;
mod cleanup;
mod commit_sets;
mod coordinator_logs;
mod crash;
mod damage;
mod delayed;
mod first_batches;
mod flow;
mod flush_timers;
mod follower;
mod handover;
mod holds;
mod hosted;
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
mod rejected_sequences;
mod repair;
mod replication;
mod retention;
mod roles;
mod space;
mod stall;
mod startup;
mod state;
mod throttles;
mod tiered;
mod traffic;
mod transactions;
mod truncation;

pub(crate) use admission::{AppendWait, PassedGates};
pub use append::{AppendInfo, BatchRejection, validation_rules};
pub use delayed::{Reader, WaitFor};
pub(crate) use isolation::MetadataContact;
pub use partition::HostedReplica;
pub use pre_leadership::TopicRef;
pub use rejected_sequences::{RejectedSequences, SequenceRange};
pub use state::State;
pub use transactions::{TxnProducer, VerificationGuard};
pub(crate) use truncation::PendingRestart;

use super::context::Cx;
use crate::error::ErrorCode;
use crate::replica::{Leader, ReplicaView};
use crate::types::{Epoch, LogId, Millis, NodeId, Partition, TopicId};

/// Each part keeps its own state. The manager's methods are the transitions of a replica, which concern several parts.
#[derive(Debug, Default)]
pub struct ReplicaManager {
    hosted: hosted::HostedReplicas,
    startup: startup::Startup,
    dirs: log_dirs::LogDirs,
    outdated_dirs: outdated_dirs::OutdatedDirs,
    full_dirs: space::FullDirs,
    shortened: log_start::ShortenedLogs,

    roles: roles::Roles,
    isolation: isolation::Isolation,
    stalls: stall::Stalls,
    proposals: isr::IsrProposals,
    resignations: isr_self_removal::Resignations,
    commit_sets: commit_sets::CommitSets,
    handovers: handover::Handovers,

    pre_leadership_batches: pre_leadership::PreLeadershipBatches,
    rejected_sequences: RejectedSequences,
    traffic: traffic::Traffic,
    throttles: throttles::Throttles,
    flow: flow::Flow,

    flush_timers: flush_timers::FlushTimers,
    checkpoints: checkpoints::HighWatermarkCheckpoints,
    retention: retention::RetentionPass,
    compaction: cleanup::CompactionChecks,
}

impl ReplicaManager {
    pub fn new() -> Self {
        ReplicaManager::default()
    }

    pub fn deadline(&self) -> Option<Millis> {
        let timers = [
            self.flush_timers.deadline(),
            self.retention.deadline(),
            self.compaction.deadline(),
            self.full_dirs.deadline(),
            self.roles.deadline(),
            self.checkpoints.deadline(),
            self.proposals.deadline(),
            self.dirs.deadline(),
            self.outdated_dirs.deadline(),
            self.flow.deadline(),
            self.commit_sets.deadline(),
            self.handovers.deadline(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Runs due timers.
    pub fn tick(&mut self, cx: &mut Cx<'_, '_>) {
        let now = cx.now;
        let is_due = |deadline: Option<Millis>| deadline.is_some_and(|at| at <= now);
        self.flush_timers.request_due(cx, &mut self.hosted);
        if is_due(self.retention.deadline()) {
            self.retention.run(cx, &mut self.hosted);
        }
        if is_due(self.compaction.deadline()) {
            self.compaction.run(cx, &self.hosted, &self.retention);
        }
        if is_due(self.full_dirs.deadline()) {
            self.retry_failed_opens(cx);
        }
        self.flow.tick(cx, &mut self.hosted);
        if is_due(self.handovers.deadline()) {
            self.poll_handovers(cx);
        }
        if self.outdated_dirs.has_work() {
            self.poll_outdated_dirs(cx);
        }
        self.roles.end_backoffs(now);
        if is_due(self.checkpoints.deadline()) {
            self.checkpoints.run(cx, &self.hosted, &self.roles);
        }
        self.proposals.poll(cx, &self.hosted, &self.roles);
        if is_due(self.commit_sets.deadline()) {
            self.review_commit_sets(cx);
        }
    }

    pub(crate) fn flow(&self) -> &flow::Flow {
        &self.flow
    }

    pub(crate) fn traffic(&self) -> &traffic::Traffic {
        &self.traffic
    }

    pub(crate) fn throttles(&self) -> &throttles::Throttles {
        &self.throttles
    }

    pub(crate) fn dirs_mut(&mut self) -> &mut log_dirs::LogDirs {
        &mut self.dirs
    }

    pub fn dirs(&self) -> &log_dirs::LogDirs {
        &self.dirs
    }

    pub fn stopped_cleanly(&self) -> bool {
        self.startup.stopped_cleanly()
    }

    /// Whether any log is being opened, truncated or moved.
    pub fn is_opening_logs(&self) -> bool {
        // Logs open in order, so the search ends at once from this side.
        self.hosted.iter().rev().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    /// The log of a partition, if this node has a replica.
    pub fn find(&self, topic: TopicId, partition: Partition) -> Option<LogId> {
        self.hosted.find(topic, partition)
    }

    pub fn hosted(&self, log: LogId) -> Option<&HostedReplica> {
        self.hosted.get(log)
    }

    pub(crate) fn check_invariants(&self) {
        for (log, hosted) in self.all_hosted() {
            if let Some((replica, _)) = hosted.open_replica() {
                assert_eq!(replica.log(), log, "a replica belongs to its log");
                replica.check_invariants();
            }
            assert_eq!(self.find(hosted.name.topic_id, hosted.name.partition), Some(log), "a replica can be found");

            let leader = hosted.leader().ok();
            assert_eq!(
                self.roles.led().contains(&log),
                leader.is_some_and(Leader::has_followers),
                "the role is indexed"
            );
            if let Some((until, ..)) = hosted.until_committed.front() {
                let leader = leader.expect("requests wait for a commit only on a leader");
                assert!(*until > leader.high_watermark(), "a request is answered once its records are committed");
            }
        }
    }

    /// All partitions hosted here.
    pub fn all_hosted(&self) -> impl Iterator<Item = (LogId, &HostedReplica)> {
        self.hosted.iter()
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
        self.hosted.version()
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
