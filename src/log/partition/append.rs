//! Appends, in three steps so that another thread can do the writing: [`Log::plan_write`] does no I/O,
//! [`SegmentWrite::perform`] does not touch the log, and the commit makes the batches part of it. Until then the log
//! ends where it did, and nothing may append to it, roll it or truncate it.
//!
//! [Rolls](crate::roll) and [writes to the indexes](crate::side_writes) have the same three steps.

use super::Log;
use crate::append::{AppendBatch, SegmentWrite, WrittenBatches, head_of};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::roll::PendingRoll;
use crate::scanner::BatchSummary;
use crate::side_writes::{Change, IndexFile, SideResult};
use kq_base::event::Appended;
use kq_base::simulation::Flaw;
use kq_base::types::Millis;

impl<D: Disk> Log<D> {
    /// Appends contiguous batches at the log end offset, filling in their base offset and leader epoch. Uses one
    /// vectored write per segment.
    ///
    /// # Errors
    /// Any disk error. The caller takes the log directory offline, or retries later for
    /// [`DiskErrorKind::Full`]. If a segment was rolled midway, the batches below
    /// [`Log::end`] were appended and the others were not.
    ///
    /// # Panics
    /// If the first batch does not start at the log end offset or a batch is malformed. The caller must validate
    /// batches.
    pub fn append(&mut self, now: Millis, batches: &[AppendBatch<'_>]) -> DiskResult<Appended> {
        let mut written = self.append_until_roll(now, batches)?;
        let rolled = written < batches.len();
        while written < batches.len() {
            self.roll(now, false)?;
            written += self.append_until_roll(now, &batches[written..])?;
        }
        Ok(Appended { end: self.end(), rolled })
    }

    /// Like [`Log::append`], but stops at the first batch that needs a new segment. Returns the number appended.
    pub fn append_until_roll(&mut self, now: Millis, batches: &[AppendBatch<'_>]) -> DiskResult<usize> {
        let mut written = 0;
        while written < batches.len() {
            let rest = &batches[written..];
            let run = &rest[..self.roller.run_length(&self.segments, now, rest.iter().copied())];
            if run.is_empty() {
                break;
            }
            self.plan_write(now).perform(run)?;
            self.track_batches(run.iter().map(|batch| (head_of(batch), batch.bytes)));
            self.write_side_files()?;
            written += run.len();
        }
        Ok(written)
    }

    /// The write for the batches that `Roller::run_length` has counted.
    pub fn plan_write(&mut self, now: Millis) -> SegmentWrite<D::File> {
        assert!(!self.roller.is_pending(), "nothing is appended during a roll");
        let position = self.segments.begin_write(now);
        if Flaw::SyncOvertakesWrite.is_planted() {
            self.unsynced.on_active_written();
        }
        SegmentWrite::new(self.segments.active_file().clone(), position)
    }

    /// Adds the batches of a successful write to the log. This may queue side writes.
    pub fn commit_write(&mut self, written: &WrittenBatches) {
        self.track_batches(written.batches());
    }

    fn track_batches<'a>(&mut self, batches: impl Iterator<Item = (BatchSummary, &'a [u8])>) {
        // Not before the write: a sync that starts meanwhile would clear the flag without covering these batches.
        if !Flaw::SyncOvertakesWrite.is_planted() {
            self.unsynced.on_active_written();
        }
        let had_transactions = self.txn_index.has_transactions();
        let mut is_index_due = false;
        let mut is_transactional = false;
        let mut has_aborts = false;
        for (head, bytes) in batches {
            is_index_due |= self.segments.commit_batch(&head);
            if head.is_transactional() {
                is_transactional = true;
                has_aborts |= self.txn_index.track_batch(&head, bytes);
            }
        }
        if is_transactional {
            self.txn_index.on_appended(&self.segments, &mut self.side_writes, has_aborts);
            if !had_transactions {
                // Without a checkpoint, the next recovery would search all earlier segments for aborts.
                self.queue_txn_checkpoint();
            }
        }
        if is_index_due {
            self.side_writes.push_indexes(self.segments.active(), [IndexFile::Extended, IndexFile::Extended]);
        }
    }

    /// Closes the active segment and starts a new one at the log end offset. `is_expired` means that the old segment is
    /// about to be deleted, so its indexes may be left incomplete if the disk is full. Blocks.
    pub(crate) fn roll(&mut self, now: Millis, is_expired: bool) -> DiskResult<()> {
        if self.segments.active().base == self.end() {
            return Ok(());
        }
        match self.segments.flush_active_indexes() {
            Err(error) if error.kind == DiskErrorKind::Full && is_expired => {}
            flushed => drop(flushed?),
        }
        self.begin_roll_with(|_, _| false);
        self.finish_roll(now)?;
        self.write_side_files()
    }

    /// Returns the work that creates the next segment's files. A failure to create them is retried while `remedy`
    /// returns true. Call [`Log::finish_roll`] before the next append.
    pub fn begin_roll_with(&mut self, remedy: impl Fn(&D, &DiskError) -> bool + Send + 'static) -> PendingRoll<D> {
        self.roller.begin(&self.segments, self.unsynced.tail(), remedy)
    }

    /// Makes the new segment the active one. Blocks unless the work of [`Log::begin_roll_with`] has run. The rest of
    /// the old segment's indexes is queued as side writes.
    pub fn finish_roll(&mut self, now: Millis) -> DiskResult<()> {
        // A blocking roll may have finished it already.
        let Some(files) = self.roller.finish()? else { return Ok(()) };
        let closed = self.segments.roll(&mut self.side_writes, files.indexes, files.next, now);
        self.unsynced.on_rolled(closed);
        Ok(())
    }

    /// Queues the checkpoint of the transaction indexes, if the log has seen a transaction.
    pub fn queue_txn_checkpoint(&mut self) {
        self.txn_index.queue_checkpoint(&self.segments, &self.gaps, &mut self.side_writes);
    }

    /// Queues the writes of [`Log::rewrite_txn_indexes`].
    pub fn queue_txn_indexes(&mut self) {
        self.txn_index.queue_rewrite(&self.segments, &self.gaps, &mut self.side_writes);
    }

    /// Makes the transaction indexes and their checkpoint match their summaries, durable after the next sync.
    pub(crate) fn rewrite_txn_indexes(&mut self) -> DiskResult<()> {
        self.queue_txn_indexes();
        self.write_side_files()
    }

    /// Performs and commits the queued writes. Blocks.
    pub fn write_side_files(&mut self) -> DiskResult<()> {
        let Some(writes) = self.side_writes.take(&self.segments) else { return Ok(()) };
        self.commit_side_writes(writes.perform())
    }

    /// Records what was written, so that the next sync makes it durable.
    pub fn commit_side_writes(&mut self, done: SideResult<D::File>) -> DiskResult<()> {
        for change in done.changes {
            match change {
                Change::IndexStored { base, ext, bytes } => self.segments.on_index_stored(base, ext, bytes),
                Change::AbortsStored { base, count, revision } => self.txn_index.on_stored(&revision, base, count),
                Change::Dirty(file) => self.unsynced.on_files_written([file]),
                Change::DirtyTxnIndex(base, file) => self.unsynced.on_txn_index_extended(base, file),
                Change::Created => self.unsynced.on_dir_changed(),
                Change::TxnIndexRemoved => self.unsynced.on_txn_index_removed(),
            }
        }
        done.result
    }
}
