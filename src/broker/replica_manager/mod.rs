//! [`ReplicaManager`]: owns this node's replicas and the parts that manage them.
//!
//! [`Replicas`] is the table of replicas, and every other part has the state of one subject, such as ISR proposals or
//! handovers. A part may change replicas and read other parts, but never changes another part. It returns what has changed,
//! such as a [`Transition`] or a leader's progress, and the manager passes that on at once. A subject without state of its
//! own, such as [`truncation`] or [`transactions`], is a module of functions over the table.
//!
//! The manager's methods are the events that concern several parts. Begin with the file for the event:
//!
//! | Event | File |
//! |---|---|
//! | The metadata adds or removes a replica, or changes its role or its settings | [`metadata_delta`] |
//! | A producer, a coordinator or a mirror writes | [`writes`] |
//! | Storage has opened, written or synced a log | [`log_events`] |
//! | A follower or the controller answers a local leader | [`leader`] |
//! | A leader answers a local follower | [`follower`] |
//! | A log is damaged, outdated or has diverged | [`recovery`] |
//! | A timer is due | This file |

mod append;
mod appended_bytes;
pub(crate) mod checkpoints;
pub(crate) mod cleanup;
pub(crate) mod commit_sets;
pub(crate) mod coordinator_logs;
mod copied_producers;
pub(crate) mod crash;
pub(crate) mod damage;
mod delayed;
mod first_batches;
mod flow;
mod flush_timers;
mod follower;
pub(crate) mod handover;
pub(crate) mod holds;
mod integrity;
mod isr;
mod isr_self_removal;
mod leader;
pub(crate) mod log_dirs;
mod log_events;
pub(crate) mod log_start;
pub(crate) mod loss;
mod metadata_delta;
pub(crate) mod mirrored;
mod missing_logs;
mod partition;
mod recovery;
mod rejected_sequences;
mod rejections;
mod replicas;
mod space;
mod startup;
mod state;
mod suspension;
mod throttles;
pub(crate) mod tiered;
mod traffic;
pub(crate) mod transactions;
mod truncation;
mod writes;

pub(crate) use append::{AppendInfo, BatchRejection, validation_rules};
pub(crate) use copied_producers::{ProducerListing, set_producer_listing};
pub(crate) use delayed::{Reader, WaitFor, delay_until_all};
pub(crate) use flow::{PassedGates, estimate_bytes};
pub(crate) use follower::set_synced_by_all;
pub(crate) use partition::HostedReplica;
pub(crate) use rejected_sequences::{RejectedSequences, SequenceRange};
pub(crate) use rejections::TopicRef;
pub(crate) use replicas::Replicas;
pub(crate) use state::State;
pub(crate) use suspension::MetadataContact;
pub(crate) use transactions::{TxnProducer, VerificationGuard};
pub(crate) use truncation::PendingRestart;
pub(crate) use writes::AppendWait;

use crate::broker::context::Cx;
use checkpoints::HighWatermarkCheckpoints;
use cleanup::CleanupSchedule;
use commit_sets::CommitSets;
use flow::Flow;
use flush_timers::FlushTimers;
use handover::Handovers;
use isr::IsrProposals;
use isr_self_removal::Resignations;
use kq_base::types::{LogId, Millis};
use log_dirs::LogDirs;
use loss::Losses;
use partition::partition_of;
use rejections::Rejections;
use replicas::Role;
use space::FullDirs;
use startup::Startup;
use state::Transition;
use suspension::Suspensions;
use throttles::Throttles;
use traffic::Traffic;

#[derive(Debug, Default)]
pub(crate) struct ReplicaManager {
    replicas: Replicas,

    // Recovery and the log directories.
    startup: Startup,
    losses: Losses,
    dirs: LogDirs,
    full_dirs: FullDirs,

    // The ISR and leadership.
    proposals: IsrProposals,
    commit_sets: CommitSets,
    resignations: Resignations,
    handovers: Handovers,
    suspensions: Suspensions,

    // The path of a record.
    flow: Flow,
    throttles: Throttles,
    traffic: Traffic,
    rejections: Rejections,

    // Timed work on the logs.
    flush_timers: FlushTimers,
    checkpoints: HighWatermarkCheckpoints,
    cleanups: CleanupSchedule,
}

/// The parts that other components call directly, borrowed together so that one can be given the table or another part.
/// Their `pub(crate)` methods change no replica's role, so the manager has nothing to pass on.
///
/// `cx!` reads the whole broker, so build the context before borrowing these.
pub(crate) struct PartsMut<'a> {
    pub table: &'a mut Replicas,
    pub losses: &'a mut Losses,
    pub dirs: &'a mut LogDirs,
    pub full_dirs: &'a mut FullDirs,
    pub proposals: &'a mut IsrProposals,
    pub commit_sets: &'a mut CommitSets,
    pub resignations: &'a mut Resignations,
    pub handovers: &'a mut Handovers,
    pub suspensions: &'a mut Suspensions,
    pub flow: &'a mut Flow,
    pub throttles: &'a mut Throttles,
    pub rejections: &'a mut Rejections,
    pub checkpoints: &'a mut HighWatermarkCheckpoints,
    pub cleanups: &'a mut CleanupSchedule,
}

impl ReplicaManager {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let timers = [
            self.flush_timers.deadline(),
            self.cleanups.deadline(),
            self.full_dirs.deadline(),
            self.replicas.backoff_deadline(),
            self.checkpoints.deadline(),
            self.proposals.deadline(),
            self.dirs.deadline(),
            self.losses.deadline(),
            self.flow.deadline(),
            self.commit_sets.deadline(),
            self.handovers.deadline(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Runs due timers.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>) {
        let now = cx.now;
        let is_due = |deadline: Option<Millis>| deadline.is_some_and(|at| at <= now);
        self.flush_timers.request_due(cx, &mut self.replicas);
        self.cleanups.tick(cx, &mut self.replicas);
        if is_due(self.full_dirs.deadline()) {
            self.full_dirs.retry_failed_opens(cx, &mut self.replicas);
        }
        self.flow.tick(cx, &mut self.replicas);
        if is_due(self.handovers.deadline()) {
            self.handovers.poll(cx, &self.replicas, &self.flow);
        }
        if self.losses.has_work() {
            self.check_outdated_dirs(cx);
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

    /// Acts on a part's change to a replica's state.
    fn on_transition(&mut self, cx: &mut Cx<'_, '_>, log: LogId, transition: Transition) {
        match transition {
            Transition::None => {}
            Transition::Truncating => self.on_role_changed(cx, log),
            Transition::Interrupted(code) => {
                self.on_role_changed(cx, log);
                self.replicas.fail_waiters(cx, log, code);
            }
        }
    }

    /// Brings all parts up to date after a replica has changed its role, or has been removed.
    fn on_role_changed(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.replicas.note_change();
        tiered::update_role(cx, &mut self.replicas, log);
        self.commit_sets.schedule_review(log);
        self.throttles.forget_lag(log);

        if let Some(hosted) = self.replicas.hosted_mut(log) {
            if hosted.open_replica().is_none() {
                self.flow.close(cx.state, hosted);
            }
            self.flow.count_committed(cx.state, hosted);
            if partition_of(cx.state, hosted).is_some_and(|known| known.recovering && known.leader == cx.node) {
                // A leader from an unclean election may lack records, so its producer state is incomplete too.
                hosted.producer_gaps.batches_missed(cx.image.next_producer_id());
            }
        }

        if self.replicas.index_role(cx, log) != Role::None {
            self.checkpoints.schedule(cx);
        }
    }
}

/// Access to the parts.
impl ReplicaManager {
    /// The table, in which any component may look replicas up. A function that does nothing else takes `&Replicas`.
    #[inline]
    pub(crate) fn table(&self) -> &Replicas {
        &self.replicas
    }

    /// The table, for the functions that change a replica but no other part.
    #[inline]
    pub(crate) fn table_mut(&mut self) -> &mut Replicas {
        &mut self.replicas
    }

    #[inline]
    pub(crate) fn parts_mut(&mut self) -> PartsMut<'_> {
        PartsMut {
            table: &mut self.replicas,
            losses: &mut self.losses,
            dirs: &mut self.dirs,
            full_dirs: &mut self.full_dirs,
            proposals: &mut self.proposals,
            commit_sets: &mut self.commit_sets,
            resignations: &mut self.resignations,
            handovers: &mut self.handovers,
            suspensions: &mut self.suspensions,
            flow: &mut self.flow,
            throttles: &mut self.throttles,
            rejections: &mut self.rejections,
            checkpoints: &mut self.checkpoints,
            cleanups: &mut self.cleanups,
        }
    }

    pub(crate) fn startup(&self) -> &Startup {
        &self.startup
    }

    pub(crate) fn losses(&self) -> &Losses {
        &self.losses
    }

    pub(crate) fn dirs(&self) -> &LogDirs {
        &self.dirs
    }

    pub(crate) fn commit_sets(&self) -> &CommitSets {
        &self.commit_sets
    }

    pub(crate) fn handovers(&self) -> &Handovers {
        &self.handovers
    }

    pub(crate) fn suspensions(&self) -> &Suspensions {
        &self.suspensions
    }

    pub(crate) fn flow(&self) -> &Flow {
        &self.flow
    }

    pub(crate) fn throttles(&self) -> &Throttles {
        &self.throttles
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub(crate) fn cleanups(&self) -> &CleanupSchedule {
        &self.cleanups
    }
}
