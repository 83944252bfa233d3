//! Replaces source segments with the output of a round, first in memory and then on disk.
//!
//! A swap that runs out of space or file descriptors stops, and the next attempt resumes at the same step. Meanwhile
//! the new segments are read under their temporary names, and the directory is as a crash at that step would leave it.

use super::{Compacted, Output};
use crate::log::DeferredIo;
use crate::log::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use crate::log::names::{
    CLEANED, INDEX, LOG, SNAPSHOT, SWAP, TIME_INDEX, TXN_CHECKPOINT_FILE, parse_file_name, remove_optional,
    segment_path,
};
use crate::log::partition::{Log, PendingDelete};
use crate::log::segment::open_optional;
use crate::types::Offset;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// An installation whose segments are switched in memory, while their files may still have temporary names.
pub(in crate::log) struct UnfinishedSwap {
    /// The remaining steps, or the error after which none may run.
    steps: Arc<Mutex<DiskResult<VecDeque<Step>>>>,
    /// The ascending base offsets of the new segments.
    bases: Vec<Offset>,
    /// The end offset of the last new segment.
    end: Offset,
    /// Takes effect only when the swap is finished, because reopening the log may undo it.
    cleaned_to: Offset,
}

/// One attempt by the flusher to run the remaining steps of a swap.
pub(crate) struct PendingSwap {
    /// Reads below this offset wait until the attempt has ended.
    pub end: Offset,
    outcome: Arc<OnceLock<DiskResult<()>>>,
}

impl PendingSwap {
    /// `None` until the attempt has ended. The flusher reports any error other than a lack of space or descriptors.
    pub(crate) fn outcome(&self) -> Option<DiskResult<()>> {
        self.outcome.get().cloned()
    }
}

/// A file operation that can be repeated after it has failed for lack of space or descriptors.
enum Step {
    /// Removes the producer snapshots up to a removed marker. A replay from one would never end its open transactions.
    RemoveSnapshots(Offset),
    /// Keeps the old transaction indexes from coming back with a checkpoint that matches them.
    EmptyTxnCheckpoint,
    Rename(String, String),
    Remove(String),
    SyncDir,
}

impl Step {
    fn run<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        match self {
            Step::RemoveSnapshots(marker) => {
                for name in disk.list(dir)? {
                    if let Some((offset, SNAPSHOT)) = parse_file_name(&name)
                        && offset <= *marker
                    {
                        remove_optional(disk, &segment_path(dir, offset, SNAPSHOT))?;
                    }
                }
                Ok(())
            }
            Step::EmptyTxnCheckpoint => {
                let Some(file) = open_optional(disk, &format!("{dir}/{TXN_CHECKPOINT_FILE}"))? else { return Ok(()) };
                file.set_len(0)?;
                file.sync().map_err(DiskError::unsynced)
            }
            Step::Rename(from, to) => disk.rename(from, to),
            Step::Remove(path) => remove_optional(disk, path),
            Step::SyncDir => disk.sync_dir(dir).map_err(DiskError::unsynced),
        }
    }
}

/// Runs the remaining steps, up to the first that fails. Only [`DiskErrorKind::Full`] allows another attempt.
fn run_steps<D: Disk>(steps: &Mutex<DiskResult<VecDeque<Step>>>, disk: &D, dir: &str) -> DiskResult<()> {
    let mut state = steps.lock().unwrap_or_else(PoisonError::into_inner);
    let remaining = state.as_mut().map_err(|error| error.clone())?;
    while let Some(step) = remaining.front() {
        if let Err(error) = step.run(disk, dir) {
            if error.kind == DiskErrorKind::Full {
                return Err(error);
            }
            let error = error.unsynced();
            *state = Err(error.clone());
            return Err(error);
        }
        remaining.pop_front();
    }
    Ok(())
}

/// The steps that install a result.
fn plan_steps(dir: &str, compacted: &Compacted) -> VecDeque<Step> {
    let mut steps = VecDeque::new();
    if let Some(marker) = compacted.last_removed_marker {
        steps.extend([Step::RemoveSnapshots(marker), Step::SyncDir]);
    }
    if !compacted.removed_aborts.is_empty() {
        steps.push_back(Step::EmptyTxnCheckpoint);
    }
    if compacted.outputs.is_empty() {
        return steps;
    }
    let paths = output_paths(dir, compacted);
    steps.extend(paths.iter().map(|path| Step::Rename(format!("{path}{CLEANED}"), format!("{path}{SWAP}"))));
    steps.push_back(Step::SyncDir);
    let merged = compacted.outputs.iter().flat_map(|output| &output.covers[1..]);
    steps.extend(merged.flat_map(|base| segment_paths(dir, *base)).map(Step::Remove));
    steps.push_back(Step::SyncDir);
    steps.extend(paths.into_iter().map(|path| Step::Rename(format!("{path}{SWAP}"), path)));
    steps.push_back(Step::SyncDir);
    steps
}

fn output_paths(dir: &str, compacted: &Compacted) -> Vec<String> {
    compacted.outputs.iter().flat_map(|output| segment_paths(dir, output.segment.base)).collect()
}

/// The files of a segment, with the `.log` file last.
fn segment_paths(dir: &str, base: Offset) -> [String; 3] {
    [INDEX, TIME_INDEX, LOG].map(|ext| segment_path(dir, base, ext))
}

impl<D: Disk> Log<D> {
    /// Replaces the source segments with the compacted ones. Discards the result if any source segment has left the log
    /// in the meantime. Returns the number of bytes freed. Blocks.
    ///
    /// # Errors
    /// Any disk error. After [`DiskErrorKind::Full`] the log remains usable, and the next [`Log::compaction_plan`]
    /// completes the installation. After any other, the log must be closed and reopened.
    pub fn install(&mut self, compacted: Compacted) -> DiskResult<u64> {
        let freed_bytes = self.start_swap(compacted);
        self.complete_swap().map(|()| freed_bytes)
    }

    /// Applies a result in memory, and returns the number of bytes freed. [`Log::defer_swap`] changes the files.
    pub(crate) fn start_swap(&mut self, compacted: Compacted) -> u64 {
        let is_stale = self.is_stale(&compacted);
        let steps: VecDeque<Step> = if is_stale {
            output_paths(&self.dir, &compacted).iter().map(|path| Step::Remove(format!("{path}{CLEANED}"))).collect()
        } else {
            plan_steps(&self.dir, &compacted)
        };
        let mut swap =
            UnfinishedSwap { steps: Arc::new(Mutex::new(Ok(steps))), bases: Vec::new(), end: 0, cleaned_to: 0 };
        let before = self.sizes_bytes;
        if !is_stale {
            self.switch_segments(compacted, &mut swap);
        }
        self.swap = Some(Box::new(swap));
        before.saturating_sub(self.sizes_bytes)
    }

    /// If a source has left the log, no output is used: if some old values remain, their tombstones must not count as
    /// processed. Nor is any used if the round may have read damaged batches.
    pub(crate) fn is_stale(&self, compacted: &Compacted) -> bool {
        self.damage.is_new || compacted.outputs.iter().any(|output| self.position_of_run(&output.covers).is_none())
    }

    pub(crate) fn has_unfinished_swap(&self) -> bool {
        self.swap.is_some()
    }

    /// Leaves the remaining steps of the unfinished swap, if there is one, to the flusher. Call [`Log::finish_swap`]
    /// once they have succeeded.
    pub(crate) fn defer_swap(&mut self) -> Option<(PendingSwap, DeferredIo<D>)> {
        let swap = self.swap.as_ref()?;
        let steps = Arc::clone(&swap.steps);
        let outcome = Arc::new(OnceLock::new());
        let pending = PendingSwap { end: swap.end, outcome: Arc::clone(&outcome) };
        let io = self.defer(move |disk: &D, dir: &str| {
            match run_steps(&steps, disk, dir) {
                Err(error) if error.kind != DiskErrorKind::Full => return Err(error),
                result => _ = outcome.set(result),
            }
            Ok(Vec::new())
        });
        Some((pending, io))
    }

    /// Runs the remaining steps of the unfinished swap, if there is one, and finishes it. Blocks.
    pub(crate) fn complete_swap(&mut self) -> DiskResult<()> {
        let Some(steps) = self.swap.as_ref().map(|swap| Arc::clone(&swap.steps)) else { return Ok(()) };
        self.run_deferred()?;
        run_steps(&steps, &self.disk, &self.dir)?;
        self.rewrite_txn_indexes()?;
        self.finish_swap();
        Ok(())
    }

    /// Ends a swap whose steps have all run. Call [`Log::queue_txn_indexes`] first.
    pub(crate) fn finish_swap(&mut self) {
        // `complete_swap` may have overtaken the flusher.
        let Some(swap) = self.swap.take() else { return };
        self.segments.iter_mut().for_each(|segment| segment.is_staged = false);
        self.forget_files_below(swap.end);
        self.cleaned_to = self.cleaned_to.max(swap.cleaned_to);
        // The renames bring back any new segment that retention has deleted in the meantime.
        let first = self.pending_deletes.first().map_or(self.segments[0].base, |pending| pending.base);
        let deleted = swap.bases.iter().filter(|base| **base < first);
        self.pending_deletes.splice(..0, deleted.map(|&base| PendingDelete { base, since: 0 }));
    }

    /// Whether the files of a segment, which may await deletion, can have temporary names.
    pub(in crate::log) fn is_staged(&self, base: Offset) -> bool {
        match &self.swap {
            Some(swap) => swap.bases.binary_search(&base).is_ok(),
            // A snapshot of the log has only the segments.
            None => self.segments[self.segment_floor(base)].is_staged,
        }
    }

    fn switch_segments(&mut self, compacted: Compacted, swap: &mut UnfinishedSwap) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_aborts(&compacted.removed_aborts);
        }
        swap.cleaned_to = compacted.cleaned_to;
        for Output { covers, mut segment } in compacted.outputs {
            let at = self.position_of_run(&covers).expect("a result that is not stale has all its sources");
            segment.is_staged = true;
            // Records without a timestamp age from their last write, which the new file's time would postpone.
            let mut sources = self.segments[at..at + covers.len()].iter();
            segment.last_write = sources.try_fold(0, |latest, source| Some(source.last_write?.max(latest)));
            swap.bases.push(segment.base);
            let replaced = self.segments.splice(at..at + covers.len(), [segment]);
            let replaced_bytes: u64 = replaced.map(|s| u64::from(s.size)).sum();
            self.sizes_bytes = self.sizes_bytes - replaced_bytes + u64::from(self.segments[at].size);
            swap.end = self.segment_end(at);
        }
        self.forget_files_below(swap.end);
    }

    /// Drops what is cached about the files of the segments below `end`.
    fn forget_files_below(&mut self, end: Offset) {
        if end > 0 {
            self.read_positions.clear();
            self.open_files.retain(|(base, _)| *base >= end);
        }
    }

    /// The index of this run of consecutive segments, or `None` if it has changed or includes the active segment.
    fn position_of_run(&self, bases: &[Offset]) -> Option<usize> {
        let closed = &self.segments[..self.segments.len() - 1];
        let at = closed.binary_search_by_key(bases.first()?, |s| s.base).ok()?;
        let current = closed.get(at..at + bases.len())?;
        if current.iter().map(|s| s.base).eq(bases.iter().copied()) { Some(at) } else { None }
    }
}
