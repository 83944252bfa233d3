//! Reads `.snapshot` (producer state) and `.txnindex` (aborted transaction) files.

use super::{read_side_file, unreadable};
use kq_base::record::producer::{Producer, Producers};
use kq_base::wire::{Reader, WireError};
use kq_cli_base::failure::Failure;
use std::path::Path;

const TXN_ENTRY_BYTES: usize = 34;

/// An entry of a transaction index.
pub struct AbortedTransaction {
    pub version: i16,
    pub producer_id: i64,
    pub first_offset: i64,
    pub last_offset: i64,
    pub last_stable_offset: i64,
}

/// Reads a producer state snapshot.
pub fn producers(path: &Path) -> Result<Vec<Producer>, Failure> {
    Producers::decode_entries(&read_side_file(path)?).map_err(|error| unreadable(path, &error))
}

/// Reads an index of aborted transactions.
pub fn aborted_transactions(path: &Path) -> Result<Vec<AbortedTransaction>, Failure> {
    let bytes = read_side_file(path)?;
    bytes.chunks_exact(TXN_ENTRY_BYTES).map(|entry| aborted(entry).map_err(|error| unreadable(path, &error))).collect()
}

fn aborted(entry: &[u8]) -> Result<AbortedTransaction, WireError> {
    let mut r = Reader::new(entry);
    Ok(AbortedTransaction {
        version: r.i16()?,
        producer_id: r.i64()?,
        first_offset: r.i64()?,
        last_offset: r.i64()?,
        last_stable_offset: r.i64()?,
    })
}
