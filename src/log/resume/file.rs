//! The file `.kq_checkpoint`. docs/storage-format.md has its layout.
//!
//! An earlier release, a faulty disk or an operator may have changed the log without this file. It therefore has a
//! fingerprint of the bytes at which a recovery resumes, and counts only while they are the same.

use super::{LogCheckpoint, epoch_before};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use crate::index::{OffsetIndex, TimeIndex};
use crate::names::{INDEX, LOG, TIME_INDEX, read_optional, remove_optional};
use crate::producer_snapshot::SNAPSHOT_BYTES_MAX;
use crate::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::segment::Segment;
use kq_base::record::crc::crc32c;
use kq_base::types::{Epoch, Millis, Offset};
use kq_base::wire::{Reader, Writer};
use std::sync::Arc;

pub(crate) const CHECKPOINT_FILE: &str = ".kq_checkpoint";

const VERSION: i16 = 0;
const CRC_AT: usize = 2;
const CRC_FROM: usize = 6;

pub(crate) struct StoredCheckpoint {
    pub checkpoint: Arc<LogCheckpoint>,
    /// The leader epoch of the last record that it covers.
    pub epoch: Epoch,
    pub has_transactions: bool,
    /// The segment of its offset. The file has it [rewound](Segment::rewound) to that offset.
    pub segment: Segment,
}

impl StoredCheckpoint {
    /// Syncs the indexes, and replaces the file. The old one stays valid, so the rename need not be durable.
    pub(crate) fn write_synced<D: Disk>(self, disk: &D, dir: &str) -> DiskResult<()> {
        for (ext, bytes) in self.stored_index_bytes() {
            if bytes > 0 {
                self.segment.open_file(disk, dir, ext)?.sync().map_err(DiskError::unsynced)?;
            }
        }
        self.replace_file(disk, dir, D::File::sync)
    }

    /// Replaces the file, whose checksum shows whether it has reached the disk.
    pub(crate) fn write<D: Disk>(self, disk: &D, dir: &str) -> DiskResult<()> {
        self.replace_file(disk, dir, |_| Ok(()))
    }

    fn replace_file<D: Disk>(mut self, disk: &D, dir: &str, sync: fn(&D::File) -> DiskResult<()>) -> DiskResult<()> {
        self.segment = self.segment.rewound(disk, dir, self.checkpoint.offset)?;
        let Some(fingerprint) = self.fingerprint(disk, dir)? else { return Ok(()) };

        let path = format!("{dir}/{CHECKPOINT_FILE}");
        let staged = format!("{path}.tmp");
        let file = disk.create(&staged)?;
        file.write_at(&[&self.encode(fingerprint)], 0)?;
        sync(&file)?;
        disk.rename(&staged, &path)
    }

    /// Returns `None`, and removes the file, unless it matches the log.
    pub(crate) fn read<D: Disk>(disk: &D, dir: &str, now: Millis) -> DiskResult<Option<StoredCheckpoint>> {
        let path = format!("{dir}/{CHECKPOINT_FILE}");
        let Some(bytes) = read_optional(disk, &path, SNAPSHOT_BYTES_MAX)? else { return Ok(None) };
        if let Some((stored, expected)) = StoredCheckpoint::decode(&bytes, now) {
            match stored.fingerprint(disk, dir) {
                Ok(found) if found == Some(expected) => return Ok(Some(stored)),
                Err(error) if error.kind == DiskErrorKind::Io => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        remove_optional(disk, &path).map(|()| None)
    }

    /// Whether the records that it covers are synced, and still have the leader epoch that they had then.
    pub(crate) fn is_usable(&self, recovery_point: Offset, epochs: &[(Epoch, Offset)]) -> bool {
        self.checkpoint.offset <= recovery_point && self.epoch == epoch_before(epochs, self.checkpoint.offset)
    }

    fn stored_index_bytes(&self) -> [(&'static str, u64); 2] {
        [(INDEX, self.segment.offsets.stored_bytes()), (TIME_INDEX, self.segment.times.stored_bytes())]
    }

    /// A checksum of the end of each index, and of the batch headers from there to the checkpoint's offset. It is `None`
    /// if a file is too short.
    fn fingerprint<D: Disk>(&self, disk: &D, dir: &str) -> DiskResult<Option<u32>> {
        let segment = &self.segment;
        let mut bytes = Vec::new();
        for (ext, length) in self.stored_index_bytes().into_iter().filter(|(_, length)| *length > 0) {
            let mut last = [0; 8];
            if segment.open_file(disk, dir, ext)?.read_at(&mut last, length - 8)? < last.len() {
                return Ok(None);
            }
            bytes.extend(last);
        }

        let file = segment.open_file(disk, dir, LOG)?;
        let mut walk = BatchScanner::new(&file, u64::from(segment.size), file.len()?, HEADER_SCAN_BYTES);
        let mut end = segment.base;
        while end < self.checkpoint.offset {
            let Some((at, head)) = walk.next()? else { return Ok(None) };
            bytes.extend_from_slice(walk.header(at).unwrap_or_default());
            end = head.last_offset.saturating_add(1);
        }
        Ok(if end == self.checkpoint.offset { Some(crc32c(&bytes)) } else { None })
    }

    fn encode(&self, fingerprint: u32) -> Vec<u8> {
        let segment = &self.segment;
        let (max_timestamp, max_offset) = segment.max.unwrap_or((-1, -1));
        let mut w = Writer::new();
        w.i16(VERSION);
        w.u32(0);
        w.u32(fingerprint);
        w.i64(self.checkpoint.offset);
        w.i32(self.epoch);
        w.i8(i8::from(self.has_transactions));

        w.i64(segment.base);
        w.u32(segment.size);
        w.i64(segment.first_timestamp.unwrap_or(-1));
        w.i64(max_timestamp);
        w.i64(max_offset);
        w.i8(i8::from(segment.has_untimed));
        segment.offsets.encode(&mut w);
        segment.times.encode(&mut w);

        w.put(&self.checkpoint.producers);
        let crc = crc32c(&w.as_bytes()[CRC_FROM..]);
        w.patch_u32(CRC_AT, crc);
        w.into_bytes()
    }

    /// Also returns the fingerprint.
    fn decode(bytes: &[u8], now: Millis) -> Option<(StoredCheckpoint, u32)> {
        let mut r = Reader::new(bytes);
        if r.i16().ok()? != VERSION || r.u32().ok()? != crc32c(&bytes[CRC_FROM..]) {
            return None;
        }
        let fingerprint = r.u32().ok()?;
        let offset = r.i64().ok()?;
        let epoch = r.i32().ok()?;
        let has_transactions = r.i8().ok()? != 0;

        let mut segment = Segment::empty(r.i64().ok()?, now);
        segment.size = r.u32().ok()?;
        let first_timestamp = r.i64().ok()?;
        if segment.size > 0 {
            segment.first_timestamp = Some(first_timestamp);
        }
        segment.set_indexed_max(Some((r.i64().ok()?, r.i64().ok()?)).filter(|(timestamp, _)| *timestamp >= 0));
        segment.has_untimed = r.i8().ok()? != 0;
        segment.offsets = OffsetIndex::decode(&mut r)?;
        segment.times = TimeIndex::decode(&mut r)?;

        let checkpoint = Arc::new(LogCheckpoint { offset, producers: bytes[r.position()..].to_vec() });
        Some((StoredCheckpoint { checkpoint, epoch, has_transactions, segment }, fingerprint))
    }
}
