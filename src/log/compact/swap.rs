//! Replaces source segments with the output of a round, first in memory and then on disk.
//!
//! A swap that runs out of space or file descriptors stops, and the next attempt resumes at the same step. Meanwhile
//! the new segments are read under their temporary names, and the directory is as a crash at that step would leave it.

use super::{Compacted, Compactor};
use crate::deferred::{DeferredIo, DeferredQueue};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::names::{CLEANED, INDEX, LOG, SNAPSHOT, SWAP, TIME_INDEX, parse_file_name, remove_optional, segment_path};
use crate::segments::Segments;
use crate::txn_index::invalidate_txn_checkpoint;
use kq_base::types::Offset;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// An installation whose segments are switched in memory, while their files may still have temporary names.
pub(super) struct UnfinishedSwap {
    /// The remaining steps, or the error after which none may run.
    steps: Arc<Mutex<DiskResult<VecDeque<Step>>>>,
    /// The end offset of the last new segment.
    end: Offset,
    /// Takes effect only when the swap is finished, because reopening the log may undo it.
    cleaned_to: Offset,
}

/// One attempt by the flusher to run the remaining steps of a swap.
pub struct PendingSwap {
    /// Reads below this offset wait until the attempt has ended.
    pub end: Offset,
    outcome: Arc<OnceLock<DiskResult<()>>>,
}

impl PendingSwap {
    /// `None` until the attempt has ended. The flusher reports any error other than a lack of space or descriptors.
    pub fn outcome(&self) -> Option<DiskResult<()>> {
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
            Step::EmptyTxnCheckpoint => invalidate_txn_checkpoint(disk, dir),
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

impl Compactor {
    pub fn has_unfinished_swap(&self) -> bool {
        self.swap.is_some()
    }

    /// If a source has left the log, no output is used: if some old values remain, their tombstones must not count as
    /// processed. Nor is any used if the round may have read damaged batches.
    pub fn is_stale<D: Disk>(&self, segments: &Segments<D>, compacted: &Compacted) -> bool {
        segments.damage().added_count() != self.damage_count
            || compacted.outputs.iter().any(|output| segments.position_of_run(&output.covers).is_none())
    }

    /// How far readers find the log compacted. They see a swap's segments before its file operations have finished.
    pub(crate) fn visibly_cleaned_to(&self) -> Offset {
        self.swap.as_ref().map_or(self.cleaned_to, |swap| swap.cleaned_to.max(self.cleaned_to))
    }

    /// Plans the file operations for a result. Returns false if it is stale, so that they only remove its files.
    pub(crate) fn begin_swap<D: Disk>(&mut self, segments: &Segments<D>, compacted: &Compacted) -> bool {
        let is_stale = self.is_stale(segments, compacted);
        let swap = if is_stale {
            let paths = output_paths(segments.dir(), compacted);
            let steps = paths.iter().map(|path| Step::Remove(format!("{path}{CLEANED}"))).collect();
            UnfinishedSwap::new(steps, 0, 0)
        } else {
            let last_source = compacted.outputs.last().and_then(|output| output.covers.last());
            let end = last_source.map_or(0, |base| segments.end_of(segments.floor(*base)));
            UnfinishedSwap::new(plan_steps(segments.dir(), compacted), end, compacted.cleaned_to)
        };
        self.swap = Some(Box::new(swap));
        !is_stale
    }

    /// Leaves the remaining steps of the unfinished swap, if there is one, to the flusher. Call `Log::finish_swap`
    /// once they have succeeded.
    pub fn defer_swap<D: Disk>(
        &self,
        segments: &Segments<D>,
        queue: &mut DeferredQueue<D>,
    ) -> Option<(PendingSwap, DeferredIo<D>)> {
        let swap = self.swap.as_ref()?;
        let steps = Arc::clone(&swap.steps);
        let outcome = Arc::new(OnceLock::new());
        let pending = PendingSwap { end: swap.end, outcome: Arc::clone(&outcome) };
        let io = queue.push(segments, move |disk: &D, dir: &str| {
            match run_steps(&steps, disk, dir) {
                Err(error) if error.kind != DiskErrorKind::Full => return Err(error),
                result => _ = outcome.set(result),
            }
            Ok(Vec::new())
        });
        Some((pending, io))
    }

    /// Runs the remaining steps of the unfinished swap, if there is one. Blocks.
    pub(crate) fn run_swap<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        self.swap.as_ref().map_or(Ok(()), |swap| run_steps(&swap.steps, disk, dir))
    }

    /// Ends the swap, if there is one, once its steps have all run. Returns the end offset of its new segments.
    pub(crate) fn finish_swap(&mut self) -> Option<Offset> {
        let swap = self.swap.take()?;
        self.cleaned_to = self.cleaned_to.max(swap.cleaned_to);
        Some(swap.end)
    }
}

impl UnfinishedSwap {
    fn new(steps: VecDeque<Step>, end: Offset, cleaned_to: Offset) -> UnfinishedSwap {
        UnfinishedSwap { steps: Arc::new(Mutex::new(Ok(steps))), end, cleaned_to }
    }
}
