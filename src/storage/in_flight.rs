//! [`InFlightJobs`] keeps a log's operations in order while a job [writes](super::write) to it, [rolls](super::roll) it
//! or [promotes](super::moves) it. A log has one such job at a time, and its later operations are queued until that is
//! done. Other logs are not affected.
//!
//! `InFlightJobs` runs nothing itself: [`routing`](super::routing) has the loop that runs the released operations.
//!
//! Without writers the event loop does I/O anyway. It then waits for the job instead of queuing an operation that takes
//! the log away.

use super::batch::{Buffers, PendingAppend};
use super::compaction::CleanRequest;
use super::detach::DetachedMemory;
use super::job::SharedJob;
use super::watch::{Head, Queue};
use super::write::WriteJob;
use kq_base::limits::{MemoryLimit, Pool};
use kq_base::simulation::Flaw;
use kq_base::types::{LogId, META_LOG, Millis, Offset};
use kq_log::{Compacted, Disk, DiskError, DiskResult};
use kq_step::Effect;
use std::collections::{BTreeMap, VecDeque};

/// The logs that wait for a job.
pub(crate) struct InFlightJobs<D: Disk> {
    by_log: BTreeMap<LogId, InFlightJob<D>>,
    last_id: u64,
    unshared_bytes: usize,
    /// The time of the latest pass, for the work that is left at shutdown.
    last_pass: Millis,
    /// The time of the current call, at which its jobs start.
    now: Millis,
    /// When a roll may have delayed appends for too long.
    check_rolls_at: Option<Millis>,
}

/// A log's job, and the operations that wait for it.
pub(crate) struct InFlightJob<D: Disk> {
    id: u64,
    since: Millis,
    pub generation: u32,
    pub job: Awaited<D>,
    pub queued: VecDeque<Operation>,
}

pub(crate) enum Awaited<D: Disk> {
    Write(SharedJob<WriteJob<D>>),
    Roll,
    Promotion,
}

/// An operation that must follow the earlier ones of its log.
pub(crate) enum Operation {
    /// Batches of one generation; at least one.
    Appends(Vec<PendingAppend<'static>>),
    Sync {
        generation: u32,
    },
    /// A sync that the node did not ask for.
    SyncIfDirty {
        generation: u32,
    },
    Effect(Box<Effect<'static>>),
    /// An [`Effect::Retain`] that may need a roll first.
    Retain(CleanRequest),
    /// The same after that roll.
    Clean(CleanRequest),
    /// A producer snapshot, which follows the transaction checkpoint.
    Snapshot {
        generation: u32,
        offset: Offset,
        bytes: Vec<u8>,
    },
    /// The write of the checkpoint that the log has chosen.
    StoreCheckpoint,
    /// The result of a round of compaction.
    Swap {
        generation: u32,
        result: Box<DiskResult<Compacted>>,
    },
    /// Checkpoint `id` of the future log is written, or has failed.
    Promote {
        id: u64,
        error: Option<DiskError>,
    },
}

impl Operation {
    /// Whether it still runs at shutdown. The others need another job, or their results are no longer used.
    fn runs_at_shutdown(&self) -> bool {
        match self {
            Operation::Appends(_) | Operation::Snapshot { .. } => true,
            Operation::Effect(effect) => matches!(**effect, Effect::SaveEpochs { .. } | Effect::SaveProducers { .. }),
            _ => false,
        }
    }
}

impl<D: Disk> Default for InFlightJobs<D> {
    fn default() -> Self {
        InFlightJobs {
            by_log: BTreeMap::new(),
            last_id: 0,
            unshared_bytes: 0,
            last_pass: 0,
            now: 0,
            check_rolls_at: None,
        }
    }
}

impl<D: Disk> InFlightJobs<D> {
    pub(crate) fn now(&self) -> Millis {
        self.now
    }

    pub(crate) fn set_now(&mut self, now: Millis) {
        self.now = now;
    }

    pub(crate) fn last_pass(&self) -> Millis {
        self.last_pass
    }

    pub(crate) fn set_last_pass(&mut self, now: Millis) {
        self.last_pass = now;
    }

    /// The size of the queued batches that lie in no [shared](super::Pass::share) buffer.
    pub(crate) fn unshared_bytes(&self) -> usize {
        self.unshared_bytes
    }

    pub(crate) fn contains(&self, log: LogId) -> bool {
        self.by_log.contains_key(&log)
    }

    /// Whether the log still waits for job `id`. The event loop may have finished that job already.
    pub(crate) fn awaits(&self, log: LogId, id: u64) -> bool {
        self.by_log.get(&log).is_some_and(|pending| pending.id == id)
    }

    /// Whether an event loop without writers must wait for a roll. Nothing else slows an `acks=0` producer there.
    pub(crate) fn is_over_limit(&self, memory: MemoryLimit) -> bool {
        self.unshared_bytes > memory.of(Pool::CopiedBatches)
    }

    /// Whether a log has queued nothing but appends and syncs, which concern only its own directory.
    pub(crate) fn has_only_appends(&self, log: LogId) -> bool {
        let is_plain = |operation: &Operation| matches!(operation, Operation::Appends(_) | Operation::Sync { .. });
        self.by_log.get(&log).is_none_or(|pending| pending.queued.iter().all(is_plain))
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Starts to queue a log's operations. Returns the id that the job has to report.
    pub(crate) fn begin(&mut self, log: LogId, generation: u32, job: Awaited<D>) -> u64 {
        let id = self.next_id();
        let earlier =
            self.by_log.insert(log, InFlightJob { id, since: self.now, generation, job, queued: VecDeque::new() });
        assert!(earlier.is_none(), "a log has one job at a time");
        id
    }

    /// Returns the operation if it may run now. Otherwise it is queued until the log's job is done.
    #[must_use]
    pub(crate) fn admit(&mut self, log: LogId, operation: Operation) -> Option<Operation> {
        let Some(pending) = self.by_log.get_mut(&log) else { return Some(operation) };
        if Flaw::SyncOvertakesWrite.is_planted()
            && matches!((&pending.job, &operation), (Awaited::Write(_), Operation::Sync { .. }))
        {
            return Some(operation);
        }
        pending.queued.push_back(operation);
        None
    }

    /// Stops queuing a log's operations. The caller runs them in order, until one starts the next job.
    pub(crate) fn end(&mut self, log: LogId) -> Option<InFlightJob<D>> {
        self.by_log.remove(&log)
    }

    /// Takes released operations back if the log has a job again. Returns false if it has none.
    pub(crate) fn requeue(&mut self, log: LogId, released: &mut VecDeque<Operation>) -> bool {
        let Some(pending) = self.by_log.get_mut(&log) else { return false };
        // What is queued already is the rest of the operation that started the job.
        while let Some(operation) = pending.queued.pop_back() {
            released.push_front(operation);
        }
        // Memory that is freed at once is reused while it is in the CPU's cache.
        if !released.is_empty() {
            pending.queued = std::mem::take(released);
        }
        true
    }

    /// The next log whose job has to be finished at shutdown. Drops its operations that do not run then.
    pub(crate) fn next_at_shutdown(&mut self) -> Option<LogId> {
        let (&log, pending) = self.by_log.iter_mut().next()?;
        pending.queued.retain(Operation::runs_at_shutdown);
        Some(log)
    }

    /// Like [`InFlightJobs::begin`], for a roll that counts as slow after `slow_ms`.
    pub(crate) fn begin_roll(&mut self, log: LogId, generation: u32, slow_ms: Millis) -> u64 {
        self.check_rolls_at.get_or_insert(self.now + slow_ms);
        self.begin(log, generation, Awaited::Roll)
    }

    /// When [`InFlightJobs::take_rolls_to_check`] is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.check_rolls_at
    }

    pub(crate) fn check_rolls_by(&mut self, due: Millis) {
        self.check_rolls_at = Some(self.check_rolls_at.map_or(due, |at| at.min(due)));
    }

    /// If a check is due: the rolls that may be postponed, each with the time at which it began.
    pub(crate) fn take_rolls_to_check(&mut self, now: Millis) -> Vec<(LogId, Millis)> {
        if self.check_rolls_at.take_if(|at| *at <= now).is_none() {
            return Vec::new();
        }
        let rolls = self.jobs().filter(|(log, queue, _)| matches!(queue, Queue::Rolls) && *log != META_LOG);
        rolls.map(|(log, _, job)| (log, job.since)).collect()
    }

    /// Takes batches out of their pass. Their memory is counted until [`InFlightJobs::release_batches`].
    pub(crate) fn take_batches(&mut self, batches: &mut [PendingAppend<'_>], buffers: &mut Buffers<'_>) -> Operation {
        let kept: Vec<PendingAppend<'static>> = batches.iter_mut().map(|append| append.keep(buffers)).collect();
        self.unshared_bytes += kept.iter().map(PendingAppend::unshared_bytes).sum::<usize>();
        Operation::Appends(kept)
    }

    /// The writes and rolls that are queued or running.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = (LogId, Queue, Head)> {
        self.by_log.iter().filter_map(|(log, pending)| {
            let queue = match pending.job {
                Awaited::Write(_) => Queue::Writes,
                Awaited::Roll => Queue::Rolls,
                _ => return None,
            };
            Some((*log, queue, Head { id: pending.id, since: pending.since }))
        })
    }

    /// [Detaches](super::detach) the batches of stalled logs, except those of a write that is running.
    pub(crate) fn detach(&mut self, memory: &DetachedMemory, is_stalled: impl Fn(LogId) -> bool) {
        for (_, pending) in self.by_log.iter_mut().filter(|(log, _)| is_stalled(**log)) {
            if let Awaited::Write(write) = &pending.job {
                write.if_queued(|job| job.detach(memory));
            }
            for operation in &mut pending.queued {
                if let Operation::Appends(batches) = operation {
                    self.unshared_bytes -= memory.take(batches);
                }
            }
        }
    }

    pub(crate) fn release_batches(&mut self, batches: &[PendingAppend<'_>]) {
        self.unshared_bytes -= batches.iter().map(PendingAppend::unshared_bytes).sum::<usize>();
    }
}
