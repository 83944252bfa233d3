//! The values that an [append](super::partition) passes between the log and the thread that writes.

use super::disk::{DiskFile, DiskResult};
use super::scanner::{BatchSummary, HEADER_BYTES};
use kq_base::types::{Epoch, Offset};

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
pub struct SegmentWrite<F> {
    file: F,
    position: u64,
}

impl<F: DiskFile> SegmentWrite<F> {
    pub(super) fn new(file: F, position: u32) -> Self {
        SegmentWrite { file, position: u64::from(position) }
    }

    /// Writes the batches with one call, filling in their base offset and leader epoch. May block.
    pub fn perform(self, batches: &[AppendBatch<'_>]) -> DiskResult<()> {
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
pub struct WrittenBatches {
    heads: Vec<BatchSummary>,
    /// The first [`tracked_bytes`] of each batch.
    tracked: Vec<u8>,
}

impl WrittenBatches {
    pub fn of(batches: &[AppendBatch<'_>]) -> WrittenBatches {
        let heads: Vec<BatchSummary> = batches.iter().map(head_of).collect();
        let mut tracked = Vec::new();
        for (head, batch) in heads.iter().zip(batches) {
            tracked.extend_from_slice(&batch.bytes[..tracked_bytes(head)]);
        }
        WrittenBatches { heads, tracked }
    }

    pub fn count(&self) -> usize {
        self.heads.len()
    }

    /// The header of each batch, with as many of its bytes as the transaction index needs.
    pub(super) fn batches(&self) -> impl Iterator<Item = (BatchSummary, &[u8])> {
        let mut at = 0;
        self.heads.iter().map(move |head| {
            let from = at;
            at += tracked_bytes(head);
            (*head, &self.tracked[from..at])
        })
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

pub(super) fn head_of(batch: &AppendBatch<'_>) -> BatchSummary {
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
