//! `txnindex-checkpoint`: the length and checksum of every transaction index of a log.

use crate::disk::{Disk, DiskError, DiskFile, DiskResult};
use crate::names::TXN_CHECKPOINT_FILE;
use crate::segment::open_optional;
use kq_base::record::crc::crc32c;
use kq_base::types::Offset;
use kq_base::wire::{Reader, Writer};
use std::collections::BTreeMap;

const CHECKPOINT_VERSION: i16 = 0;
const CHECKPOINT_CRC_AT: usize = 2;
const CHECKPOINT_CRC_FROM: usize = 6;

/// The state of the indexes for the offsets `from..upto`.
pub(super) struct TxnCheckpoint {
    pub from: Offset,
    pub upto: Offset,
    /// The length and checksum of each index that had entries, by base offset. An index may have grown since.
    pub indexes: BTreeMap<Offset, (u32, u32)>,
}

impl TxnCheckpoint {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.i16(CHECKPOINT_VERSION);
        w.u32(0);
        w.i64(self.from);
        w.i64(self.upto);
        for (&base, &(length, crc)) in &self.indexes {
            w.i64(base);
            w.u32(length);
            w.u32(crc);
        }
        let crc = crc32c(&w.as_bytes()[CHECKPOINT_CRC_FROM..]);
        w.patch_u32(CHECKPOINT_CRC_AT, crc);
        w.into_bytes()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<TxnCheckpoint> {
        let mut r = Reader::new(bytes);
        let version = r.i16().ok()?;
        let crc = r.u32().ok()?;
        if version != CHECKPOINT_VERSION || crc != crc32c(&bytes[CHECKPOINT_CRC_FROM..]) {
            return None;
        }
        let from = r.i64().ok()?;
        let upto = r.i64().ok()?;
        let mut indexes = BTreeMap::new();
        while r.remaining() > 0 {
            indexes.insert(r.i64().ok()?, (r.u32().ok()?, r.u32().ok()?));
        }
        Some(TxnCheckpoint { from, upto, indexes })
    }
}

/// Durably empties the checkpoint. Call it before aborts are removed, or a crash could bring back the old indexes
/// together with a checkpoint that matches them.
pub(crate) fn invalidate_txn_checkpoint<D: Disk>(disk: &D, dir: &str) -> DiskResult<()> {
    let Some(file) = open_optional(disk, &checkpoint_path(dir))? else { return Ok(()) };
    file.set_len(0)?;
    file.sync().map_err(DiskError::unsynced)
}

pub(super) fn checkpoint_path(dir: &str) -> String {
    format!("{dir}/{TXN_CHECKPOINT_FILE}")
}
