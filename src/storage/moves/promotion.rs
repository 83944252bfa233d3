//! The end of a move: a future log that has caught up replaces its source.
//!
//! The target directory first checkpoints the log start offset, while the log is still in use. A job then copies the
//! rest and opens the copy. The log's operations are [queued](crate::in_flight) meanwhile, and so are its
//! queries. The node keeps its generation and its state, and only sees the results later.

use super::{FutureLog, Moves};
use crate::checkpoint_key;
use crate::context::Cx;
use crate::flush::{Flusher, Task};
use crate::in_flight::Awaited;
use crate::job::{Blocking, SharedJob, Work, Worker};
use crate::recover::{OpenResult, describe};
use kq_base::event::{Opened, StorageError};
use kq_base::types::{LogId, Millis, Offset, Partition};
use kq_log::{Checks, Disk, DiskError, DiskErrorKind, DiskResult, Log, LogConfig, Opening, Transfer};
use kq_step::Input;
use std::sync::{Arc, Mutex};

/// A promotion whose job has the log.
pub(crate) struct Promotion<D: Disk> {
    job: SharedJob<PromoteJob<D>>,
    /// The name of the log's directory, if the log was deleted meanwhile.
    deleted: Option<String>,
    /// The log's settings, if they have changed meanwhile.
    config: Option<Arc<LogConfig>>,
}

pub(crate) struct PromoteJob<D: Disk> {
    log: LogId,
    generation: u32,
    old: Log<D>,
    copy: Transfer<D>,
    source: (usize, D),
    target: (usize, D),
    source_flusher: Arc<Mutex<Flusher<D>>>,
    target_flusher: Arc<Mutex<Flusher<D>>>,
    /// Why the target's checkpoints do not have the log start offset.
    checkpoint_error: Option<DiskError>,
    now: Millis,
}

impl<D: Disk> Blocking for PromoteJob<D> {
    type Output = OpenResult<D>;

    /// Opens the log in the target directory, or in the source directory again if the move fails.
    fn run(self) -> OpenResult<D> {
        let PromoteJob { log, generation, mut old, copy, source: (from, source), target: (to, target), now, .. } = self;
        let name = old.name().clone();
        let swapped = old.complete_swap();
        let fatal = swapped.clone().err().filter(|error| error.kind != DiskErrorKind::Full);
        if let Err(error) = fatal.map_or_else(|| sync_source(&mut old, &source), Err) {
            // Writes through the old handle may be lost, so the log must not be opened as if they were there.
            let _ = copy.abandon();
            return OpenResult::new(log, generation, name, from, Err(error.unsynced()));
        }
        // A sync error is reported only once. If the flusher got it, this job's sync of the same directory proves nothing.
        let finished = self.checkpoint_error.or(swapped.err()).map_or_else(|| copy.finish(), Err);
        let finished = finished.and_then(|()| Flusher::failure(&self.target_flusher).map_or(Ok(()), Err));
        match finished.and_then(|()| old.move_folder_away()) {
            Ok(old_copy) => {
                if let Err(error) = source.sync_dir("") {
                    // The old copy may come back and be chosen after a crash, so neither copy may be written to.
                    return OpenResult::new(log, generation, name, from, Err(error.unsynced()));
                }
                let result = reopen(target, to, &old, now);
                let moved_from = if result.is_ok() { Some((from, old_copy)) } else { None };
                OpenResult { moved_from, ..OpenResult::new(log, generation, name, to, result) }
            }
            Err(error) => {
                // The next startup could take a finished copy for the log, and an unfinished one takes space.
                let _ = target.remove_dir(&name.dir_name());
                let _ = Transfer::begin(source.clone(), target, &name).and_then(Transfer::abandon);
                let warnings = vec![format!("{} was not moved: {error}", name.dir_name())];
                let result = match Flusher::failure(&self.source_flusher) {
                    Some(error) => Err(error.unsynced()),
                    None => reopen(source, from, &old, now),
                };
                OpenResult { warnings, ..OpenResult::new(log, generation, name, from, result) }
            }
        }
    }
}

fn sync_source<D: Disk>(old: &mut Log<D>, source: &D) -> DiskResult<()> {
    old.unsynced.sync_tail()?;
    match old.finish() {
        Ok(dirty) => dirty.sync(source)?,
        // Indexes and leader epochs are rebuilt when the log is opened.
        Err(error) if error.kind == DiskErrorKind::Full => {}
        Err(error) => return Err(error),
    }
    old.sync_all()
}

fn reopen<D: Disk>(disk: D, dir: usize, old: &Log<D>, now: Millis) -> DiskResult<(Log<D>, Opened)> {
    let opening = Opening { clean: true, recovery_point: old.end(), log_start: old.start() };
    let (mut log, found) = Log::open_with_damaged_regions(
        disk.clone(),
        old.name(),
        old.config().clone(),
        opening,
        now,
        Some(old.segments.damage().suspect_segments()),
        Checks::default(),
    )?;
    let dirty = log.take_dirty();
    dirty.sync(&disk)?;
    log.synced(dirty.end);
    let epochs = log.epochs.inherit(&log.segments, old.epochs.clone());
    // The node keeps its epochs, and will not save one again whose first batch is yet to be appended.
    if log.end() == old.end() && epochs.len() < old.epochs.entries().len() {
        log.epochs.save(old.epochs.entries().to_vec());
    }
    Ok((log, Opened { epochs, damaged: found.damaged, ..describe(dir, found) }))
}

impl<D: Disk> Moves<D> {
    pub(crate) fn is_promoting(&self, log: LogId) -> bool {
        self.promotions.contains_key(&log)
    }

    pub(crate) fn has_promotions(&self) -> bool {
        !self.promotions.is_empty()
    }

    /// The log start offsets of the future logs that a directory's checkpoint must have.
    pub(crate) fn future_log_starts(&self, dir: usize) -> impl Iterator<Item = ((String, Partition), Offset)> {
        let futures = self.future_logs.values().filter(move |future| future.dir == dir);
        futures.filter_map(|future| Some((checkpoint_key(&future.name), future.checkpoint?.1)))
    }

    /// The generation, the directory and the log start offset of a future log, if checkpoint `id` is its latest.
    pub(crate) fn checkpointed(&self, log: LogId, id: u64) -> Option<(u32, usize, Offset)> {
        let future = self.future_logs.get(&log)?;
        let (_, start) = future.checkpoint.filter(|(current, _)| *current == id)?;
        Some((future.generation, future.dir, start))
    }

    /// Changes a log's settings, at once or after its promotion.
    pub(crate) fn configure_log(&mut self, cx: &mut Cx<'_, D>, log: LogId, config: Arc<LogConfig>) {
        if let Some(promotion) = self.promotions.get_mut(&log) {
            promotion.config = Some(config);
        } else if let Some(open) = cx.log_mut(log) {
            open.segments.configure(config);
        }
    }

    /// Postpones the deletion of a log until its promotion is done. Returns its directory's name, if it has a promotion.
    pub(crate) fn postpone_deletion(&mut self, cx: &mut Cx<'_, D>, log: LogId) -> Option<String> {
        let promotion = self.promotions.get_mut(&log)?;
        promotion.deleted = Some(cx.entry(log)?.name().dir_name());
        promotion.deleted.clone()
    }

    /// The name of a log's directory, if the log was deleted during its promotion.
    pub(crate) fn take_postponed_deletion(&mut self, log: LogId) -> Option<String> {
        self.promotions.get_mut(&log)?.deleted.take()
    }

    /// Takes the log back from its promotion, if it has one. Blocks unless the job has run.
    pub(crate) fn finish_promotion(&mut self, log: LogId) -> Option<OpenResult<D>> {
        let Promotion { job, config, .. } = self.promotions.remove(&log)?;
        let mut done = job.into_result();
        if let (Ok((open, _)), Some(config)) = (&mut done.result, config) {
            open.segments.configure(config);
        }
        Some(done)
    }

    /// Carries out an [`Effect::PromoteFutureLog`](kq_step::Effect::PromoteFutureLog).
    pub(crate) fn promote_future_log(&mut self, cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
        // The log may have been deleted while the effect was queued.
        let Some(entry) = cx.entry(log) else { return };
        let previous = entry.on_promotion_requested(generation);
        let name = entry.name().dir_name();
        match self.future_logs.get_mut(&log).filter(|future| future.generation == previous) {
            Some(future) => {
                future.generation = generation;
                self.checkpoint_future_log(cx, log);
            }
            // A later request has cancelled or redirected the move, and the log remains in use.
            None if generation == previous => {}
            None => {
                let error = StorageError::new(format!("cannot move {name}: the log has no copy"));
                cx.out.inputs.push(Input::Opened { log, generation, result: Err(error) });
            }
        }
    }

    /// The log start offset must be durable in the target before the copy gets its name.
    pub(crate) fn checkpoint_future_log(&mut self, cx: &mut Cx<'_, D>, log: LogId) {
        let id = cx.in_flight.next_id();
        let start = cx.log_mut(log).map_or(0, |open| open.start());
        let Some(future) = self.future_logs.get_mut(&log) else {
            return cx.out.report_bug(log, "a promotion has no future log");
        };
        future.checkpoint = Some((id, start));
        let dir = future.dir;
        cx.dirs[dir].checkpoints.on_moved(&checkpoint_key(&future.name));
        cx.dirs[dir].tasks.push(Task::Promote { log, id });
    }

    /// Hands an open log and its future log to a job.
    pub(crate) fn start_promotion(
        &mut self,
        cx: &mut Cx<'_, D>,
        now: Millis,
        log: LogId,
        checkpoint_error: Option<DiskError>,
    ) {
        let Some(FutureLog { generation, name, dir, copy: Ok(copy), .. }) = self.future_logs.remove(&log) else {
            unreachable!("only a log with a copy is promoted");
        };
        let entry = cx.entry(log).expect("an open log has an entry");
        let from = entry.dir();
        let old = entry.begin_promotion(dir);
        // A later log of this name is created there only after a round, and so after the cancellation.
        cx.dirs[from].tasks.push(Task::CancelAppends(name.dir_name()));
        cx.dirs[from].checkpoints.rewrite_before_reuse(checkpoint_key(&name));
        cx.dirs[dir].inventory.on_log_moved_in(&name.dir_name());
        let source = (from, cx.dirs[from].disk.clone());
        let target = (dir, cx.dirs[dir].disk.clone());
        let [source_flusher, target_flusher] = [from, dir].map(|index| Arc::clone(&cx.dirs[index].flusher));
        let job = PromoteJob {
            log,
            generation,
            old,
            copy,
            source,
            target,
            source_flusher,
            target_flusher,
            checkpoint_error,
            now,
        };
        let job = SharedJob::new(job);
        self.promotions.insert(log, Promotion { job: job.clone(), deleted: None, config: None });
        let id = cx.in_flight.begin(log, generation, Awaited::Promotion);
        cx.spawn(Worker::Recovery(dir), Work::Promote { log, id, job });
    }
}
