//! Appends, in three steps so that another thread can do the writing: [`Log::plan_write`] does no I/O,
//! [`SegmentWrite::perform`] does not touch the log, and the commit makes the batches part of it. Until then the log
//! ends where it did, and nothing may append to it, roll it or truncate it.

use super::disk::{Disk, DiskFile, DiskResult};
use super::partition::Log;
use super::scanner::{BatchSummary, HEADER_BYTES};
use super::segment::Pending;
use super::side_writes::IndexFile;
use crate::event::Appended;
use crate::planted::Flaw;
use crate::record::BatchHeader;
use crate::types::{Epoch, Millis, Offset};

/// Maximum number of batches in an append that needs no heap allocation.
const BATCHES_INLINE: usize = 16;
/// Length of the batch prefix that is written from a patched copy: base offset, length and leader epoch.
const PATCHED_BYTES: usize = 16;

/// One batch to append.
#[derive(Clone, Copy, Debug)]
pub struct AppendBatch<'a> {
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The leader epoch.
    pub epoch: Epoch,
    /// The validated batch. Its embedded base offset and leader epoch are ignored.
    pub bytes: &'a [u8],
}

impl AppendBatch<'_> {
    /// Copies the batch as it is written.
    pub(super) fn copy_to(self, copy: &mut [u8]) {
        let mut head = [[0; PATCHED_BYTES]];
        patch_heads(&[self], &mut head);
        copy[..PATCHED_BYTES].copy_from_slice(&head[0]);
        copy[PATCHED_BYTES..].copy_from_slice(&self.bytes[PATCHED_BYTES..]);
    }
}

/// A write at the end of the active segment.
pub(crate) struct SegmentWrite<F> {
    file: F,
    position: u64,
}

impl<F: DiskFile> SegmentWrite<F> {
    /// Writes the batches with one call, filling in their base offset and leader epoch. May block.
    pub(crate) fn perform(self, batches: &[AppendBatch<'_>]) -> DiskResult<()> {
        let written = match batches.len() {
            0..=BATCHES_INLINE => {
                let mut heads = [[0; PATCHED_BYTES]; BATCHES_INLINE];
                let mut parts: [&[u8]; 2 * BATCHES_INLINE] = [&[]; 2 * BATCHES_INLINE];
                patch_heads(batches, &mut heads);
                interleave(batches, &heads, &mut parts);
                self.file.write_at(&parts[..2 * batches.len()], self.position)
            }
            n => {
                let mut heads = vec![[0; PATCHED_BYTES]; n];
                let mut parts: Vec<&[u8]> = vec![&[]; 2 * n];
                patch_heads(batches, &mut heads);
                interleave(batches, &heads, &mut parts);
                self.file.write_at(&parts, self.position)
            }
        };
        if written.is_err() {
            // Remove the partial write, so that crash recovery does not treat it as appended. If this fails too,
            // recovery may find batches that were never acknowledged.
            let _ = self.file.set_len(self.position);
        }
        written
    }
}

/// What the log has to know of written batches, so that their buffers can be released before the commit.
pub(crate) struct WrittenBatches {
    heads: Vec<BatchSummary>,
    /// The first [`tracked_bytes`] of each batch.
    tracked: Vec<u8>,
}

impl WrittenBatches {
    pub(crate) fn of(batches: &[AppendBatch<'_>]) -> WrittenBatches {
        let heads: Vec<BatchSummary> = batches.iter().map(head_of).collect();
        let mut tracked = Vec::new();
        for (head, batch) in heads.iter().zip(batches) {
            tracked.extend_from_slice(&batch.bytes[..tracked_bytes(head)]);
        }
        WrittenBatches { heads, tracked }
    }

    pub(crate) fn count(&self) -> usize {
        self.heads.len()
    }
}

/// How much of a batch the transaction index needs.
fn tracked_bytes(head: &BatchSummary) -> usize {
    match (head.is_transactional(), head.is_control()) {
        (false, _) => 0,
        (true, false) => HEADER_BYTES,
        (true, true) => head.size as usize,
    }
}

impl<D: Disk> Log<D> {
    /// Appends contiguous batches at the log end offset, filling in their base offset and leader epoch. Uses one
    /// vectored write per segment.
    ///
    /// # Errors
    /// Any disk error. The caller takes the log directory offline, or retries later for
    /// [`DiskErrorKind::Full`](super::DiskErrorKind::Full). If a segment was rolled midway, the batches below
    /// [`Log::end`] were appended and the others were not.
    ///
    /// # Panics
    /// If the first batch does not start at the log end offset or a batch is malformed. The caller must validate
    /// batches.
    pub fn append(&mut self, now: Millis, batches: &[AppendBatch<'_>]) -> DiskResult<Appended> {
        let mut written = self.append_until_roll(now, batches)?;
        let rolled = written < batches.len();
        while written < batches.len() {
            self.roll(now)?;
            written += self.append_until_roll(now, &batches[written..])?;
        }
        Ok(Appended { end: self.end, rolled })
    }

    /// Like [`Log::append`], but stops at the first batch that needs a new segment. Returns the number appended.
    pub(crate) fn append_until_roll(&mut self, now: Millis, batches: &[AppendBatch<'_>]) -> DiskResult<usize> {
        let mut written = 0;
        while written < batches.len() {
            let rest = &batches[written..];
            let run = &rest[..self.run_length(now, rest.iter().copied())];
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

    /// The number of leading batches that fit into the active segment. The log must roll if there is none.
    pub(crate) fn run_length<'a>(&self, now: Millis, batches: impl Iterator<Item = AppendBatch<'a>>) -> usize {
        if self.pending_roll.is_some() {
            return 0;
        }
        let segment = self.active_segment();
        let roll_ms = self.roll_ms();
        let mut pending = Pending::default();
        let mut end = self.end;
        for batch in batches {
            let head = head_of(&batch);
            assert_eq!(head.base_offset, end, "appended batches must follow the log end offset without a gap");
            if end != segment.base
                && segment.must_roll(&head, pending, now, roll_ms, &self.config)
                && !(self.is_roll_postponed() && segment.can_hold(&head, pending))
            {
                break;
            }
            pending.batches += 1;
            pending.bytes += head.size;
            end = head.last_offset + 1;
        }
        pending.batches as usize
    }

    /// The write for the batches that [`Log::run_length`] has counted.
    pub(crate) fn plan_write(&mut self, now: Millis) -> SegmentWrite<D::File> {
        self.active_mut().last_write = Some(now);
        let base = self.active_segment().base;
        let position = self.write_position();
        self.read_positions.copies.begin_write(base, position);
        self.active_dirty |= Flaw::SyncOvertakesWrite.is_planted();
        SegmentWrite { file: self.active.clone(), position: u64::from(position) }
    }

    /// Adds the batches of a successful write to the log. This may queue [side writes](super::side_writes).
    pub(crate) fn commit_write(&mut self, written: &WrittenBatches) {
        let mut at = 0;
        self.track_batches(written.heads.iter().map(|head| {
            let from = at;
            at += tracked_bytes(head);
            (*head, &written.tracked[from..at])
        }));
    }

    fn track_batches<'a>(&mut self, batches: impl Iterator<Item = (BatchSummary, &'a [u8])>) {
        // Not before the write: a sync that starts meanwhile would clear the flag without covering these batches.
        self.active_dirty |= !Flaw::SyncOvertakesWrite.is_planted();
        let interval = self.config.index_interval_bytes;
        let had_transactions = self.has_transactions();
        let mut is_index_due = false;
        let mut is_transactional = false;
        let mut has_aborts = false;
        for (head, bytes) in batches {
            assert_eq!(head.base_offset, self.end, "the log has changed during a write");
            self.remember_batch(&head);
            is_index_due |= self.active_mut().track_batch(&head, interval);
            self.end = head.last_offset + 1;
            self.sizes_bytes += u64::from(head.size);
            if head.is_transactional() {
                is_transactional = true;
                let transactions = self.transactions.get_or_insert_default();
                has_aborts |=
                    BatchHeader::peek(bytes).is_ok_and(|header| transactions.apply(&header, bytes, head.base_offset));
            }
        }
        if is_transactional {
            self.transactions_appended(!had_transactions, has_aborts);
        }
        if is_index_due {
            self.queue_indexes(self.segments.len() - 1, [IndexFile::Extended, IndexFile::Extended]);
        }
    }
}

fn head_of(batch: &AppendBatch<'_>) -> BatchSummary {
    // Ignore the client's base offset, which is not validated.
    let mut bytes = [0; HEADER_BYTES];
    bytes[8..].copy_from_slice(&batch.bytes[8..HEADER_BYTES]);
    let head = BatchSummary::parse(&bytes).expect("appended batches are validated");
    assert_eq!(head.size as usize, batch.bytes.len(), "only whole batches are appended");
    let delta = head.last_offset - head.base_offset;
    BatchSummary { base_offset: batch.base_offset, last_offset: batch.base_offset + delta, epoch: batch.epoch, ..head }
}

fn patch_heads(batches: &[AppendBatch<'_>], heads: &mut [[u8; PATCHED_BYTES]]) {
    for (head, batch) in heads.iter_mut().zip(batches) {
        head[..8].copy_from_slice(&batch.base_offset.to_be_bytes());
        head[8..12].copy_from_slice(&batch.bytes[8..12]);
        head[12..].copy_from_slice(&batch.epoch.to_be_bytes());
    }
}

fn interleave<'a>(batches: &[AppendBatch<'a>], heads: &'a [[u8; PATCHED_BYTES]], parts: &mut [&'a [u8]]) {
    for (i, (head, batch)) in heads.iter().zip(batches).enumerate() {
        parts[2 * i] = head;
        parts[2 * i + 1] = &batch.bytes[PATCHED_BYTES..];
    }
}
