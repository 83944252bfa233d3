//! Reads `.index` and `.timeindex` files and verifies them against their log segment.

use super::segment::Batches;
use super::{BATCH_BYTES_MAX, base_offset, read_side_file, unreadable};
use kq_base::record::BatchHeader;
use kq_base::record::batch::HEADER_BYTES;
use kq_base::record::records::max_timestamp;
use kq_cli_base::failure::Failure;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

const OFFSET_ENTRY_BYTES: usize = 8;
const TIME_ENTRY_BYTES: usize = 12;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum IndexKind {
    Offset,
    Time,
}

/// The contents of an index file.
pub struct Index<'a> {
    path: &'a Path,
    kind: IndexKind,
    base: i64,
    pub file_bytes: usize,
    /// Offsets with their positions, or timestamps with their offsets.
    pub entries: Vec<(i64, i64)>,
}

/// Offset and position of each entry.
fn offset_entries(bytes: &[u8], base: i64) -> Vec<(i64, i64)> {
    let entries = bytes.chunks_exact(OFFSET_ENTRY_BYTES).map(|entry| {
        let word = |at: usize| u32::from_be_bytes([entry[at], entry[at + 1], entry[at + 2], entry[at + 3]]);
        (base + i64::from(word(0)), i64::from(word(4)))
    });
    // The active segment's index is preallocated, so its unused tail is zero.
    let mut first = true;
    entries.take_while(|entry| std::mem::take(&mut first) || entry.0 != base).collect()
}

/// Timestamp and offset of each entry.
fn time_entries(bytes: &[u8], base: i64) -> Vec<(i64, i64)> {
    let entries = bytes.chunks_exact(TIME_ENTRY_BYTES).map(|entry| {
        let mut timestamp = [0; 8];
        timestamp.copy_from_slice(&entry[..8]);
        let offset = u32::from_be_bytes([entry[8], entry[9], entry[10], entry[11]]);
        (i64::from_be_bytes(timestamp), base + i64::from(offset))
    });
    let mut first = true;
    entries.take_while(|entry| std::mem::take(&mut first) || entry.1 != base).collect()
}

impl<'a> Index<'a> {
    /// # Errors
    /// The file cannot be read, or its name is not an offset.
    pub fn read(path: &'a Path, kind: IndexKind) -> Result<Self, Failure> {
        let base = base_offset(path)?;
        let bytes = read_side_file(path)?;
        let entries = match kind {
            IndexKind::Offset => offset_entries(&bytes, base),
            IndexKind::Time => time_entries(&bytes, base),
        };
        Ok(Index { path, kind, base, file_bytes: bytes.len(), entries })
    }

    /// Runs the broker's startup sanity check.
    ///
    /// # Errors
    /// The index is corrupt.
    pub fn sanity_check(&self) -> Result<(), Failure> {
        let corrupt = |why: &str| Err(Failure::new("CORRUPT_INDEX", format!("{}: {why}", self.path.display())));
        let entry_bytes = if self.kind == IndexKind::Offset { OFFSET_ENTRY_BYTES } else { TIME_ENTRY_BYTES };
        if !self.file_bytes.is_multiple_of(entry_bytes) {
            return corrupt("the file size is not a multiple of the entry size");
        }
        if !self.entries.is_sorted_by_key(|entry| entry.0) {
            return corrupt("the entries are out of order");
        }
        Ok(())
    }

    /// Compares the entries with the log, and returns the mismatches as lines in Kafka's words. An offset index may
    /// point to batches of at most `max_message_size` bytes.
    ///
    /// # Errors
    /// The log cannot be opened.
    pub fn verify(&self, max_message_size: usize) -> Result<Vec<String>, Failure> {
        let log_path = self.path.with_extension("log");
        match self.kind {
            IndexKind::Offset => self.verify_offsets(&log_path, max_message_size),
            IndexKind::Time => self.verify_times(&log_path),
        }
    }

    fn verify_offsets(&self, log_path: &Path, max_message_size: usize) -> Result<Vec<String>, Failure> {
        let log = File::open(log_path).map_err(|error| unreadable(log_path, &error))?;
        let mut wrong = Vec::new();
        for &(offset, position) in &self.entries {
            let mut head = [0; HEADER_BYTES];
            let found = log.read_exact_at(&mut head, position as u64).ok().and_then(|()| BatchHeader::peek(&head).ok());
            let found = found.filter(|header| header.size() <= max_message_size);
            match found.map(|header| header.last_offset()) {
                // An empty preallocated index.
                _ if offset == self.base && position == 0 => {}
                Some(last) if last == offset => {}
                last => wrong.push(format!("  Index offset: {offset}, log offset: {}", last.unwrap_or(-1))),
            }
        }
        Ok(self.titled("Mismatches in :", wrong))
    }

    fn verify_times(&self, log_path: &Path) -> Result<Vec<String>, Failure> {
        let mut batches = Batches::open(log_path, u64::MAX)?;
        let mut found = batches.next_batch();
        let mut missing = Vec::new();
        let mut wrong = Vec::new();
        let mut unordered = Vec::new();
        let mut before = -1;
        for &(timestamp, offset) in &self.entries {
            while found.as_ref().is_some_and(|(_, header, _)| header.last_offset() < offset) {
                found = batches.next_batch();
            }
            match &found {
                // An empty preallocated index.
                _ if timestamp == 0 && offset == self.base => {}
                Some((_, header, batch)) if header.last_offset() == offset => {
                    let largest = max_timestamp(batch, &mut { BATCH_BYTES_MAX })
                        .ok()
                        .flatten()
                        .map_or(-1, |(_, timestamp)| timestamp);
                    if largest != timestamp {
                        wrong.push(format!("  Index timestamp: {timestamp}, log timestamp: {largest}"));
                    }
                    if before >= timestamp {
                        unordered
                            .push(format!("  Index timestamp: {timestamp}, Previously indexed timestamp: {before}"));
                    }
                }
                other => {
                    let last = other.as_ref().map_or(-1, |(_, header, _)| header.last_offset());
                    missing.push(format!("Indexed offset: {offset}, found log offset: {last}"));
                }
            }
            before = timestamp;
        }
        let mut lines = self.titled("Found timestamp mismatch in :", wrong);
        lines.extend(self.titled("Found out of order timestamp in :", unordered));
        lines.extend(self.titled("The following indexed offsets are not found in :", missing));
        Ok(lines)
    }

    /// Puts a title with the index's path before `lines`, if there are any.
    fn titled(&self, title: &str, mut lines: Vec<String>) -> Vec<String> {
        if !lines.is_empty() {
            let path = std::path::absolute(self.path).unwrap_or_else(|_| self.path.to_path_buf());
            lines.insert(0, format!("{title}{}", path.display()));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_after_the_last_entry_are_no_entries() {
        let mut bytes = vec![0, 0, 0, 5, 0, 0, 1, 0, 0, 0, 0, 9, 0, 0, 2, 0];
        bytes.extend([0; 80]);
        assert_eq!(offset_entries(&bytes, 100), [(105, 256), (109, 512)]);
        assert_eq!(offset_entries(&[0; 16], 100), [(100, 0)]);
        assert_eq!(time_entries(&[0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 2], 100), [(7, 102)]);
        assert_eq!(time_entries(&[1; 11], 100), []);
    }
}
