//! Copies batches from a segment for the node's own use, and verifies them.
//!
//! No consumer's checksum protects these reads. A coordinator replays them, and a share group or a dead letter puts their
//! records into new batches, with new checksums.

use super::job::Outcome;
use kq_base::event::StorageError;
use kq_base::record::batch;
use kq_base::types::{FileRange, Offset};
use kq_log::{Disk, DiskFile};
use std::ops::Range;

pub(crate) struct ReadJob<D: Disk> {
    pub dir: Option<usize>,
    pub token: u64,
    pub dir_name: String,
    pub file: D::File,
    pub range: FileRange,
    /// The offsets that were asked for.
    pub offsets: Range<Offset>,
}

impl<D: Disk> ReadJob<D> {
    pub(crate) fn run(self) -> Outcome<D> {
        Outcome::Read { token: self.token, range: self.range, result: self.read().map_err(StorageError::new) }
    }

    fn read(&self) -> Result<Vec<u8>, String> {
        let segment = self.range.segment;
        let name = &self.dir_name;
        let mut bytes = vec![0; self.range.len as usize];
        let read = self.file.read_at(&mut bytes, self.range.position).map_err(|error| error.what)?;
        if read < bytes.len() {
            return Err(format!("read only {read} of {} bytes from segment {segment} of {name}", bytes.len()));
        }
        match first_damage(&bytes, &self.offsets) {
            Some(offset) => Err(format!("the batch at offset {offset} in segment {segment} of {name} is not intact")),
            None => Ok(bytes),
        }
    }
}

/// The offset at which the batches that were read for `offsets` stop being intact.
fn first_damage(batches: &[u8], offsets: &Range<Offset>) -> Option<Offset> {
    let mut next = offsets.start;
    for found in batch::batches(batches) {
        let Ok(header) = found.and_then(|(_, bytes)| batch::check(bytes)) else { return Some(next) };
        // The checksum does not cover the base offset. Only the first batch may begin before the wanted offset.
        let lowest = if next == offsets.start { 0 } else { next };
        if !(lowest..offsets.end).contains(&header.base_offset) || header.next_offset() <= next {
            return Some(next);
        }
        next = header.next_offset();
    }
    if next == offsets.start && !batches.is_empty() { Some(next) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::compact::filler;

    #[test]
    fn damage_is_found_inside_and_outside_the_checksum() {
        let intact = [filler(0, 4, 1), filler(5, 9, 1)].concat();
        assert_eq!(first_damage(&intact, &(2..10)), None);
        let second = intact.len() / 2;
        for (position, offset) in [(30, 0), (9, 0), (second + 30, 5), (second + 3, 5), (second + 7, 5)] {
            let mut bytes = intact.clone();
            bytes[position] ^= 1;
            assert_eq!(first_damage(&bytes, &(0..10)), Some(offset), "byte {position}");
        }
    }
}
