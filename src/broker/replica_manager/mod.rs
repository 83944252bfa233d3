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
mod replicas;
mod replication;
mod retention;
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
pub use replicas::Replicas;
pub use state::State;
pub use transactions::{TxnProducer, VerificationGuard};
pub(crate) use truncation::PendingRestart;

use super::context::Cx;
use crate::types::Millis;
use std::ops::Deref;

/// Each part keeps its own state. The manager's methods are the transitions of a replica, which concern several parts.
#[derive(Debug, Default)]
pub struct ReplicaManager {
    replicas: Replicas,
    startup: startup::Startup,
    dirs: log_dirs::LogDirs,
    outdated_dirs: outdated_dirs::OutdatedDirs,
    full_dirs: space::FullDirs,
    shortened: log_start::ShortenedLogs,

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

/// Any component may look replicas up, and one that does nothing else takes only `&Replicas`.
impl Deref for ReplicaManager {
    type Target = Replicas;

    #[inline]
    fn deref(&self) -> &Replicas {
        &self.replicas
    }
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
            self.replicas.backoff_deadline(),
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
        self.flush_timers.request_due(cx, &mut self.replicas);
        if is_due(self.retention.deadline()) {
            self.retention.run(cx, &mut self.replicas);
        }
        if is_due(self.compaction.deadline()) {
            self.compaction.run(cx, &self.replicas, &self.retention);
        }
        if is_due(self.full_dirs.deadline()) {
            self.retry_failed_opens(cx);
        }
        self.flow.tick(cx, &mut self.replicas);
        if is_due(self.handovers.deadline()) {
            self.poll_handovers(cx);
        }
        if self.outdated_dirs.has_work() {
            self.poll_outdated_dirs(cx);
        }
        self.replicas.end_backoffs(now);
        if is_due(self.checkpoints.deadline()) {
            self.checkpoints.run(cx, &self.replicas);
        }
        self.proposals.poll(cx, &self.replicas);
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
}
