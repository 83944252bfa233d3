//! Keeps a log's operations in order while a job [writes](super::write) to it, [rolls](super::roll) it or
//! [promotes](super::moves) it. A log has one such job at a time, and its later operations are held until that is
//! done. Other logs are not affected.
//!
//! Without writers the event loop does I/O anyway. It then waits for the job instead of holding an operation that takes
//! the log away.

use super::StorageManager;
use super::batch::{Buffers, PendingAppend};
use super::compaction::CleanRequest;
use super::detach::DetachedMemory;
use super::flush::Task;
use super::job::SharedJob;
use super::watch::{Head, Queue};
use super::write::WriteJob;
use crate::log::{Compacted, Disk, DiskError, DiskResult};
use crate::memory::{MemoryLimit, Pool};
use crate::planted::Flaw;
use crate::step::Effect;
use crate::types::{LogId, Millis, Offset};
use std::collections::{BTreeMap, VecDeque};

/// The logs that wait for a job.
pub(super) struct Holds<D: Disk> {
    by_log: BTreeMap<LogId, Hold<D>>,
    last_id: u64,
    unshared_bytes: usize,
    /// The time of the latest pass, for the work that is left at shutdown.
    pub last_pass: Millis,
    /// The time of the current call, at which its jobs start.
    pub now: Millis,
}

struct Hold<D: Disk> {
    id: u64,
    since: Millis,
    generation: u32,
    job: Awaited<D>,
    held: VecDeque<Held>,
}

pub(super) enum Awaited<D: Disk> {
    Write(SharedJob<WriteJob<D>>),
    Roll,
    Promotion,
}

/// An operation that must follow the earlier ones of its log.
pub(super) enum Held {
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

impl Held {
    /// Whether it still runs at shutdown. The others need another job, or their results are no longer used.
    fn runs_at_shutdown(&self) -> bool {
        match self {
            Held::Appends(_) | Held::Snapshot { .. } => true,
            Held::Effect(effect) => matches!(**effect, Effect::SaveEpochs { .. } | Effect::SaveProducers { .. }),
            _ => false,
        }
    }
}

impl<D: Disk> Default for Holds<D> {
    fn default() -> Self {
        Holds { by_log: BTreeMap::new(), last_id: 0, unshared_bytes: 0, last_pass: 0, now: 0 }
    }
}

impl<D: Disk> Holds<D> {
    pub fn contains(&self, log: LogId) -> bool {
        self.by_log.contains_key(&log)
    }

    /// Whether an event loop without writers must wait for a roll. Nothing else slows an `acks=0` producer there.
    pub fn is_over_limit(&self, memory: MemoryLimit) -> bool {
        self.unshared_bytes > memory.of(Pool::CopiedBatches)
    }

    /// Whether a log holds nothing but appends and syncs, which concern only its own directory.
    pub fn has_only_appends(&self, log: LogId) -> bool {
        let is_plain = |operation: &Held| matches!(operation, Held::Appends(_) | Held::Sync { .. });
        self.by_log.get(&log).is_none_or(|hold| hold.held.iter().all(is_plain))
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Starts to hold a log's operations. Returns the id that the job has to report.
    pub fn begin(&mut self, log: LogId, generation: u32, job: Awaited<D>) -> u64 {
        let id = self.next_id();
        let earlier = self.by_log.insert(log, Hold { id, since: self.now, generation, job, held: VecDeque::new() });
        assert!(earlier.is_none(), "a log has one job at a time");
        id
    }

    /// Takes batches out of their pass. They count as held until [`Holds::forget`].
    pub fn keep(&mut self, batches: &mut [PendingAppend<'_>], buffers: &mut Buffers<'_>) -> Held {
        let kept: Vec<PendingAppend<'static>> = batches.iter_mut().map(|append| append.keep(buffers)).collect();
        self.unshared_bytes += kept.iter().map(PendingAppend::unshared_bytes).sum::<usize>();
        Held::Appends(kept)
    }

    /// The writes and rolls that are queued or running.
    pub fn jobs(&self) -> impl Iterator<Item = (LogId, Queue, Head)> {
        self.by_log.iter().filter_map(|(log, hold)| {
            let queue = match hold.job {
                Awaited::Write(_) => Queue::Writes,
                Awaited::Roll => Queue::Rolls,
                _ => return None,
            };
            Some((*log, queue, Head { id: hold.id, since: hold.since }))
        })
    }

    /// [Detaches](super::detach) the batches of stalled logs, except those of a write that is running.
    pub fn detach(&mut self, memory: &DetachedMemory, is_stalled: impl Fn(LogId) -> bool) {
        for (_, hold) in self.by_log.iter_mut().filter(|(log, _)| is_stalled(**log)) {
            if let Awaited::Write(write) = &hold.job {
                write.if_queued(|job| job.detach(memory));
            }
            for operation in &mut hold.held {
                if let Held::Appends(batches) = operation {
                    self.unshared_bytes -= memory.take(batches);
                }
            }
        }
    }

    pub fn forget(&mut self, batches: &[PendingAppend<'_>]) {
        self.unshared_bytes -= batches.iter().map(PendingAppend::unshared_bytes).sum::<usize>();
    }
}

impl<D: Disk> StorageManager<D> {
    /// The size of the batches that wait for a write and lie in no [shared](super::Pass::share) buffer, such as those
    /// that the broker has recompressed. A driver with writers must limit it, by reading no more requests.
    pub fn unshared_bytes(&self) -> usize {
        self.holds.unshared_bytes
    }

    /// Carries out an effect other than an append or a sync, in order with the job of its log.
    pub(super) fn change_or_hold<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        let (log, effect): (LogId, Effect<'static>) = match effect {
            Effect::Retain { log, generation, cleanup, tombstones } => {
                self.after_writes(now, log, Held::Retain(CleanRequest { generation, cleanup, tombstones }));
                return None;
            }
            Effect::Delete { log, removal } => {
                self.prepare_deletion(now, log, removal);
                if !(self.uses_writers && self.delete_after_promotion(log)) {
                    self.delete_at_once(now, log);
                }
                return None;
            }
            Effect::Trim { log, generation, trim } => (log, Effect::Trim { log, generation, trim }),
            Effect::SaveEpochs { log, generation, epochs } => (log, Effect::SaveEpochs { log, generation, epochs }),
            Effect::SaveProducers { log, generation, offset, bytes } => {
                (log, Effect::SaveProducers { log, generation, offset, bytes })
            }
            // These effects hand the log to another job, which must not meet a write or a half-created segment.
            Effect::Open { log, .. } | Effect::Truncate { log, .. } | Effect::Restart { log, .. }
                if !self.uses_writers =>
            {
                self.wait_for_jobs(now, log);
                return self.change_log(now, effect);
            }
            Effect::Open { log, generation, name, dir, config, replay, must_exist } => {
                (log, Effect::Open { log, generation, name, dir, config, replay, must_exist })
            }
            Effect::Truncate { log, generation, to, removal } => {
                (log, Effect::Truncate { log, generation, to, removal })
            }
            Effect::Restart { log, generation, start, seed, removal } => {
                (log, Effect::Restart { log, generation, start, seed, removal })
            }
            // A move may have the generation of an effect that is held.
            Effect::CopyToFutureLog { log, generation, dir } if self.uses_writers => {
                (log, Effect::CopyToFutureLog { log, generation, dir })
            }
            Effect::PromoteFutureLog { log, generation } if self.uses_writers => {
                (log, Effect::PromoteFutureLog { log, generation })
            }
            _ => return self.change_log(now, effect),
        };
        self.run_or_hold(now, log, Held::Effect(Box::new(effect)));
        None
    }

    /// Deletes a log without waiting for its write or roll, which the flusher does before it renames the directory. The
    /// held operations fail.
    fn delete_at_once(&mut self, now: Millis, log: LogId) {
        let mut held = VecDeque::new();
        if let Some(hold) = self.holds.by_log.remove(&log) {
            held = hold.held;
            if let (Awaited::Write(write), Some(dir)) = (hold.job, self.entry(log).map(|entry| entry.dir)) {
                self.dirs[dir].tasks.push(Task::CancelWrite(write));
            }
        }
        // A held `Open` would create the log again.
        held.retain(|operation| !matches!(operation, Held::Effect(effect) if matches!(**effect, Effect::Open { .. })));
        self.finish_promotion(now, log);
        self.delete(log);
        self.release(now, log, held);
    }

    pub(super) fn run_or_hold(&mut self, now: Millis, log: LogId, operation: Held) {
        let overtakes = |hold: &Hold<D>| {
            Flaw::SyncOvertakesWrite.is_planted()
                && matches!((&hold.job, &operation), (Awaited::Write(_), Held::Sync { .. }))
        };
        match self.holds.by_log.get_mut(&log).filter(|hold| !overtakes(hold)) {
            Some(hold) => hold.held.push_back(operation),
            None => self.run(now, log, operation),
        }
    }

    /// Like [`StorageManager::run_or_hold`], for an operation that needs no holding unless there are writers.
    pub(super) fn after_writes(&mut self, now: Millis, log: LogId, operation: Held) {
        if self.uses_writers { self.run_or_hold(now, log, operation) } else { self.run(now, log, operation) }
    }

    fn run(&mut self, now: Millis, log: LogId, operation: Held) {
        match operation {
            Held::Appends(_) if self.uses_writers => self.release(now, log, VecDeque::from([operation])),
            Held::Appends(mut batches) => {
                self.holds.forget(&batches);
                self.append_or_hold(now, &mut batches, &mut Buffers::default());
            }
            Held::Sync { generation } => self.sync(log, generation),
            Held::SyncIfDirty { generation } => self.sync_if_dirty(log, generation),
            Held::Effect(effect) => _ = self.change_log(now, *effect),
            Held::Retain(CleanRequest { generation, cleanup, tombstones }) => {
                if self.roll_before_cleaning(now, log, generation, cleanup) {
                    let effect = Effect::Retain { log, generation, cleanup, tombstones };
                    self.run_or_hold(now, log, Held::Effect(Box::new(effect)));
                }
            }
            Held::Snapshot { generation, offset, bytes } => {
                if let Ok((dir, open)) = self.open_log(log, generation) {
                    let snapshot = open.defer_save_producers(offset, bytes);
                    self.dirs[dir].tasks.push(Task::Deferred(snapshot));
                }
            }
            Held::StoreCheckpoint => self.store_log_checkpoint(now, log),
            Held::Swap { generation, result } => self.compacted(now, log, generation, *result),
            Held::Promote { id, error } => self.future_log_checkpointed(now, log, id, error),
        }
    }

    /// Runs operations in order, until one starts a job. The others are held again.
    fn release(&mut self, now: Millis, log: LogId, mut held: VecDeque<Held>) {
        loop {
            if self.uses_writers && !self.holds.contains(log) {
                self.start_write(now, log, &mut held);
            }
            if let Some(hold) = self.holds.by_log.get_mut(&log) {
                // What is held already is the rest of the operation that started the job.
                while let Some(operation) = hold.held.pop_back() {
                    held.push_front(operation);
                }
                // Memory that is freed at once is reused while it is in the CPU's cache.
                if !held.is_empty() {
                    hold.held = held;
                }
                return;
            }
            let Some(operation) = held.pop_front() else { return };
            self.run(now, log, operation);
        }
    }

    /// Runs what a postponed roll has held, except the cleaning that would roll the log on the event loop.
    pub(super) fn release_without_roll(&mut self, now: Millis, log: LogId) {
        let Some(Hold { mut held, .. }) = self.holds.by_log.remove(&log) else {
            return self.out.report_bug(log, "a postponed roll has no job");
        };
        held.retain(
            |operation| !matches!(operation, Held::Effect(effect) if matches!(**effect, Effect::Retain { .. })),
        );
        self.release(now, log, held);
    }

    /// Job `id` has run. The event loop may have finished it already.
    pub(super) fn job_done(&mut self, now: Millis, log: LogId, id: u64) {
        self.watch.job_done(now, id);
        if self.holds.by_log.get(&log).is_some_and(|hold| hold.id == id) {
            self.finish_job(now, log);
        }
    }

    /// Blocks until the log holds no operation.
    pub(super) fn wait_for_jobs(&mut self, now: Millis, log: LogId) {
        while self.holds.contains(log) {
            self.finish_job(now, log);
        }
    }

    /// Finishes the jobs and writes the held appends, at shutdown. Blocks.
    pub(super) fn finish_all_jobs(&mut self) {
        while let Some((&log, hold)) = self.holds.by_log.iter_mut().next() {
            hold.held.retain(Held::runs_at_shutdown);
            self.finish_job(self.holds.last_pass, log);
        }
    }

    /// Applies the result of a log's job, and runs what it has held. Blocks unless the job has run.
    fn finish_job(&mut self, now: Millis, log: LogId) {
        if let Some(name) = self.moves.take_postponed_deletion(log) {
            let waiting = self.deleting.remove(&name).unwrap_or_default();
            self.delete_at_once(now, log);
            return waiting.into_iter().for_each(|request| self.open(now, request));
        }
        let Hold { generation, job, mut held, .. } = self.holds.by_log.remove(&log).expect("the log has a job");
        match job {
            Awaited::Write(write) => self.commit_write(log, generation, write.into_result()),
            Awaited::Roll => self.finish_roll(now, log, generation, &mut held),
            Awaited::Promotion => self.finish_promotion(now, log),
        }
        self.release(now, log, held);
    }
}
