//! Reads the batches of `.log` and `.checkpoint` files.

use super::unreadable;
use kq_base::record::batch::HEADER_BYTES;
use kq_base::record::{BatchHeader, Record};
use kq_cli_base::failure::Failure;
use kq_meta::METADATA_TOPIC;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

/// Reads the complete batches of a file in sequence.
pub struct Batches {
    reader: BufReader<File>,
    /// File position of the next batch.
    pub position: u64,
    end: u64,
}

impl Batches {
    /// Opens `path` to read at most `max_bytes` from its start.
    pub fn open(path: &Path, max_bytes: u64) -> Result<Batches, Failure> {
        let file = File::open(path).map_err(|error| unreadable(path, &error))?;
        let size = file.metadata().map_err(|error| unreadable(path, &error))?.len();
        Ok(Batches { reader: BufReader::with_capacity(1 << 20, file), position: 0, end: size.min(max_bytes) })
    }

    /// The next complete batch, or `None` at the end of the file or at invalid data.
    pub fn next_batch(&mut self) -> Option<(u64, BatchHeader, Vec<u8>)> {
        let left = self.end - self.position;
        if left < HEADER_BYTES as u64 {
            return None;
        }
        let mut bytes = vec![0; HEADER_BYTES];
        self.reader.read_exact(&mut bytes).ok()?;
        let header = BatchHeader::peek(&bytes).ok()?;
        let size = header.size();
        if size as u64 > left {
            return None;
        }
        bytes.resize(size, 0);
        self.reader.read_exact(&mut bytes[HEADER_BYTES..]).ok()?;
        let at = self.position;
        self.position += size as u64;
        Some((at, header, bytes))
    }

    /// Number of bytes after the last batch that was read.
    pub fn left(&self) -> u64 {
        self.end - self.position
    }
}

pub fn is_in_metadata_log(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    path.parent().is_some_and(|dir| dir.ends_with(format!("{METADATA_TOPIC}-0")))
}

/// The type of a control record and, if it is a transaction marker, its coordinator epoch.
pub fn control_fields(record: &Record<'_>) -> (Option<i16>, Option<i32>) {
    let kind = record.key.and_then(|key| key.get(2..4)).map(|kind| i16::from_be_bytes([kind[0], kind[1]]));
    let epoch = record.value.and_then(|value| value.get(2..6)).and_then(|epoch| epoch.try_into().ok());
    (kind, epoch.map(i32::from_be_bytes))
}
