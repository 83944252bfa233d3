//! Copies of recent small writes, which spare the write-ahead log, followers and consumers a read of the segment.
//!
//! One ring holds the bytes of all logs. Each log knows where its own are, and forgets that with its other
//! [read positions](super::read_positions). A miss reads the file.

use super::Segments;
use crate::append::AppendBatch;
use crate::disk::Disk;
use kq_base::collections::resize_with_zeros;
use kq_base::types::Offset;
use std::collections::VecDeque;
use std::ops::Range;

const RING_BYTES: u64 = 2 << 20;
/// For a larger write, a system call costs little beside its bytes.
const WRITE_BYTES_MAX: usize = 8 << 10;
/// The number of writes that a log remembers.
const WRITES_MAX: usize = 16;

/// Positions in the ring only grow, so a copy that has been overwritten is never found.
#[derive(Default)]
pub struct CopyRing {
    /// The buffer grows to [`RING_BYTES`] as it is used.
    bytes: Vec<u8>,
    valid: Range<u64>,
}

impl CopyRing {
    /// Drops all copies, so that no deleted record stays in memory.
    pub fn clear(&mut self) {
        self.bytes = Vec::new();
        self.valid.end = self.valid.end.next_multiple_of(RING_BYTES);
        self.valid.start = self.valid.end;
    }

    /// Returns the position and the memory of a new copy, which does not wrap around.
    fn allocate(&mut self, len: usize) -> (u64, &mut [u8]) {
        let mut start = self.valid.end;
        if start % RING_BYTES + len as u64 > RING_BYTES {
            start = start.next_multiple_of(RING_BYTES);
        }
        self.valid.end = start + len as u64;
        self.valid.start = self.valid.start.max(self.valid.end.saturating_sub(RING_BYTES));

        let at = (start % RING_BYTES) as usize;
        if self.bytes.len() < at + len {
            resize_with_zeros(&mut self.bytes, (at + len).next_power_of_two());
        }
        (start, &mut self.bytes[at..at + len])
    }

    fn get(&self, write: &CopiedWrite) -> Option<&[u8]> {
        let at = (write.start % RING_BYTES) as usize;
        if self.valid.contains(&write.start) { Some(&self.bytes[at..at + write.positions.len()]) } else { None }
    }
}

#[derive(Clone, Debug)]
struct CopiedWrite {
    /// Where it is in the segment, and where it starts in the ring.
    positions: Range<u32>,
    start: u64,
}

/// The last writes to one segment, without a gap. The last one may still be running.
#[derive(Clone, Debug, Default)]
pub(super) struct CopiedWrites {
    base: Offset,
    writes: VecDeque<CopiedWrite>,
}

impl CopiedWrites {
    /// Call this before each write. It forgets a write that has failed, and those before a gap.
    pub(crate) fn begin_write(&mut self, base: Offset, position: u32) {
        if self.base != base || self.writes.back().is_some_and(|last| last.positions.end != position) {
            self.base = base;
            self.writes.clear();
        }
    }

    /// Remembers the copy of the write at `position` in the segment `base`.
    pub(super) fn push(&mut self, base: Offset, position: u32, in_ring: Range<u64>) {
        self.begin_write(base, position);
        if self.writes.len() == WRITES_MAX {
            self.writes.pop_front();
        }
        let len = (in_ring.end - in_ring.start) as u32;
        self.writes.push_back(CopiedWrite { positions: position..position + len, start: in_ring.start });
    }

    /// The writes from the one that contains `positions.start`, if they have all of `positions`.
    fn covering(&self, ring: &CopyRing, base: Offset, positions: &Range<u32>) -> Option<usize> {
        let first = self.writes.iter().position(|write| write.positions.contains(&positions.start))?;
        let reaches_end = self.writes.back().is_some_and(|last| last.positions.end >= positions.end);
        if self.base == base && reaches_end && ring.get(&self.writes[first]).is_some() { Some(first) } else { None }
    }
}

/// The copies of one log.
impl CopyRing {
    /// Copies the batches of a write, if it is a small one. Returns the copy's positions in the ring, for
    /// [`Segments::record_copy`].
    pub fn add_write<'a>(&mut self, batches: impl Iterator<Item = AppendBatch<'a>> + Clone) -> Option<Range<u64>> {
        let len: usize = batches.clone().map(|batch| batch.bytes.len()).sum();
        if !(1..=WRITE_BYTES_MAX).contains(&len) {
            return None;
        }
        let (start, mut rest) = self.allocate(len);
        for batch in batches {
            let (copy, after) = rest.split_at_mut(batch.bytes.len());
            batch.copy_to(copy);
            rest = after;
        }
        Some(start..start + len as u64)
    }

    /// The bytes from the batch with `offset` to the log's end, if the ring has them all.
    pub fn bytes_from<D: Disk>(&self, segments: &Segments<D>, offset: Offset) -> Option<u64> {
        let segment = segments.active();
        let positions = segments.read_positions.recent.position(segment, offset)?..segment.size;
        segments.read_positions.copies.covering(self, segment.base, &positions)?;
        Some(positions.len() as u64)
    }

    /// A part of the segment `base` that has been written, if the ring has it.
    pub fn read<D: Disk>(&self, segments: &Segments<D>, base: Offset, positions: Range<u32>) -> Option<Vec<u8>> {
        let copies = &segments.read_positions.copies;
        let first = copies.covering(self, base, &positions)?;
        let mut bytes = Vec::with_capacity(positions.len());
        for write in copies.writes.range(first..).take_while(|write| write.positions.start < positions.end) {
            let from = positions.start.saturating_sub(write.positions.start);
            let to = positions.end.min(write.positions.end) - write.positions.start;
            bytes.extend_from_slice(&self.get(write)?[from as usize..to as usize]);
        }
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(ring: &mut CopyRing, byte: u8, len: usize) -> CopiedWrite {
        let (start, memory) = ring.allocate(len);
        memory.fill(byte);
        CopiedWrite { positions: 0..len as u32, start }
    }

    #[test]
    fn a_copy_is_intact_or_gone() {
        let mut ring = CopyRing::default();
        let mut writes = Vec::new();
        for number in 0..1_500_usize {
            writes.push(push(&mut ring, number as u8, 1 + number * 7_919 % WRITE_BYTES_MAX));
            if number == 1_000 {
                ring.clear();
                assert!(writes.iter().all(|write| ring.get(write).is_none()));
            }
            if number % 250 == 249 {
                let valid = writes.iter().enumerate().filter_map(|(number, write)| Some((number, ring.get(write)?)));
                assert!(valid.clone().count() >= 200);
                assert!(valid.clone().all(|(number, bytes)| bytes.iter().all(|byte| *byte == number as u8)));
            }
        }
        assert_eq!(ring.bytes.len() as u64, RING_BYTES);
    }

    #[test]
    fn a_failed_write_is_forgotten_when_another_takes_its_place() {
        let mut ring = CopyRing::default();
        let mut copies = CopiedWrites::default();
        copies.writes.push_back(push(&mut ring, 1, 100));
        copies.begin_write(0, 100);
        assert_eq!(copies.covering(&ring, 0, &(0..100)), Some(0));
        copies.begin_write(0, 0);
        assert_eq!(copies.covering(&ring, 0, &(0..100)), None);
    }
}
