//! Replaces source segments with the output of a round, in memory and on disk.

use super::{Compacted, Output};
use crate::log::DeferredIo;
use crate::log::disk::{Disk, DiskError, DiskFile, DiskResult};
use crate::log::names::{
    CLEANED, INDEX, LOG, SNAPSHOT, SWAP, TIME_INDEX, TXN_CHECKPOINT_FILE, parse_file_name, remove_optional,
    segment_path,
};
use crate::log::partition::Log;
use crate::log::segment::open_optional;
use crate::types::Offset;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// An installation whose segments are switched in memory, while their files may still have the old names.
pub(crate) struct PendingSwap {
    /// No segment below this offset may be read until the swap is done.
    pub end: Offset,
    pub freed_bytes: u64,
    is_done: Arc<AtomicBool>,
}

impl PendingSwap {
    pub(crate) fn is_done(&self) -> bool {
        self.is_done.load(Ordering::Acquire)
    }
}

/// The file operations of an installation.
struct FileSwap {
    /// For each output, the base offsets of the segments that it replaces. The first is also its own.
    groups: Vec<Vec<Offset>>,
    /// A source has left the log. No output is used then: if some old values remain, their tombstones must not count
    /// as processed.
    is_stale: bool,
    last_removed_marker: Option<Offset>,
    removes_aborts: bool,
}

impl FileSwap {
    fn run<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if self.is_stale {
            return self.discard(disk, dir, CLEANED);
        }
        if let Err(error) = self.forget_transactions(disk, dir).and_then(|()| self.commit(disk, dir)) {
            // Leftover `.swap` files would overwrite newer data at the next startup.
            self.discard(disk, dir, SWAP).and_then(|()| self.discard(disk, dir, CLEANED))?;
            return Err(error);
        }
        if self.groups.is_empty() {
            return Ok(());
        }
        for base in self.groups.iter().flat_map(|group| &group[1..]) {
            segment_paths(dir, *base).try_for_each(|path| remove_optional(disk, &path))?;
        }
        disk.sync_dir(dir)?;
        self.output_paths(dir).try_for_each(|path| disk.rename(&format!("{path}{SWAP}"), &path))?;
        disk.sync_dir(dir)
    }

    /// Durably discards the state that would bring back removed transactions after a crash.
    fn forget_transactions<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if let Some(marker) = self.last_removed_marker {
            // A replay from such a snapshot would never end the transactions that are open in it.
            for name in disk.list(dir)? {
                if let Some((offset, SNAPSHOT)) = parse_file_name(&name)
                    && offset <= marker
                {
                    remove_optional(disk, &segment_path(dir, offset, SNAPSHOT))?;
                }
            }
            disk.sync_dir(dir)?;
        }
        // The old transaction indexes must not come back with a checkpoint that matches them.
        if self.removes_aborts
            && let Some(checkpoint) = open_optional(disk, &format!("{dir}/{TXN_CHECKPOINT_FILE}"))?
        {
            checkpoint.set_len(0)?;
            checkpoint.sync().map_err(DiskError::unsynced)?;
        }
        Ok(())
    }

    fn commit<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<()> {
        if self.groups.is_empty() {
            return Ok(());
        }
        self.output_paths(dir)
            .try_for_each(|path| disk.rename(&format!("{path}{CLEANED}"), &format!("{path}{SWAP}")))?;
        disk.sync_dir(dir)
    }

    fn discard<D: Disk>(&self, disk: &D, dir: &str, suffix: &str) -> DiskResult<()> {
        self.output_paths(dir).try_for_each(|path| remove_optional(disk, &format!("{path}{suffix}")))
    }

    fn output_paths(&self, dir: &str) -> impl Iterator<Item = String> {
        self.groups.iter().flat_map(move |group| segment_paths(dir, group[0]))
    }
}

/// The files of a segment, with the `.log` file last.
fn segment_paths(dir: &str, base: Offset) -> impl Iterator<Item = String> {
    [INDEX, TIME_INDEX, LOG].map(|ext| segment_path(dir, base, ext)).into_iter()
}

impl<D: Disk> Log<D> {
    /// Replaces the source segments with the compacted ones. Discards the result if any source segment has left the log
    /// in the meantime. Returns the number of bytes freed. Blocks.
    ///
    /// # Errors
    /// Any disk error. The log must then be closed and reopened.
    pub fn install(&mut self, compacted: Compacted) -> DiskResult<u64> {
        let files = self.plan_swap(&compacted);
        files.run(&self.disk, &self.dir)?;
        if files.is_stale {
            return Ok(0);
        }
        let (_, freed_bytes) = self.switch_segments(compacted);
        self.rewrite_txn_indexes()?;
        Ok(freed_bytes)
    }

    /// Like [`Log::install`], but leaves the file operations to the flusher. Call [`Log::finish_swap`] after them.
    pub(crate) fn start_swap(&mut self, compacted: Compacted) -> (PendingSwap, DeferredIo<D>) {
        let files = self.plan_swap(&compacted);
        let (end, freed_bytes) = if files.is_stale { (0, 0) } else { self.switch_segments(compacted) };
        let is_done = Arc::new(AtomicBool::new(false));
        let pending = PendingSwap { end, freed_bytes, is_done: Arc::clone(&is_done) };
        let io = self.defer(move |disk: &D, dir: &str| {
            // The log cannot go back to its old segments, so any failure takes the directory offline.
            files.run(disk, dir).map_err(DiskError::unsynced)?;
            is_done.store(true, Ordering::Release);
            Ok(Vec::new())
        });
        (pending, io)
    }

    pub(crate) fn finish_swap(&mut self, swap: &PendingSwap) -> DiskResult<()> {
        self.forget_files_below(swap.end);
        self.rewrite_txn_indexes()
    }

    fn plan_swap(&self, compacted: &Compacted) -> FileSwap {
        let groups: Vec<Vec<Offset>> = compacted.outputs.iter().map(|output| output.covers.clone()).collect();
        FileSwap {
            is_stale: groups.iter().any(|group| self.position_of_run(group).is_none()),
            groups,
            last_removed_marker: compacted.last_removed_marker,
            removes_aborts: !compacted.removed_aborts.is_empty(),
        }
    }

    /// Applies a result in memory. Returns the end offset of the last new segment, and the number of bytes freed.
    fn switch_segments(&mut self, compacted: Compacted) -> (Offset, u64) {
        if let Some(transactions) = &mut self.transactions {
            transactions.forget_aborts(&compacted.removed_aborts);
        }
        self.cleaned_to = self.cleaned_to.max(compacted.cleaned_to);
        let (before, mut end) = (self.sizes_bytes, 0);
        for Output { covers, segment } in compacted.outputs {
            let Some(at) = self.position_of_run(&covers) else { continue };
            let replaced = self.segments.splice(at..at + covers.len(), [segment]);
            let gone: u64 = replaced.map(|s| u64::from(s.size)).sum();
            self.sizes_bytes = self.sizes_bytes - gone + u64::from(self.segments[at].size);
            end = self.segment_end(at);
        }
        self.forget_files_below(end);
        (end, before.saturating_sub(self.sizes_bytes))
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
        let there = closed.get(at..at + bases.len())?;
        there.iter().map(|s| s.base).eq(bases.iter().copied()).then_some(at)
    }
}
