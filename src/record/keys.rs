//! Hashes the keys of stored batches on a worker thread, for share groups that keep the order of each key.
//!
//! The work travels as a [`LogValidator`](super::inspect::LogValidator), because the set of storage queries is part of
//! the stable interface.

use super::decode;
use super::inspect::{ValidationResult, ValidationRules};
use crate::types::{Millis, Offset};

/// A batch that is larger than this after decompression is unreadable. A job also ends once it has read this much.
pub(super) const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

/// Asks for the hashes of a batch's keys in place of its validation. No topic has these rules: they allow no timestamp.
pub(crate) const HASH_KEYS: ValidationRules = ValidationRules {
    keys: true,
    codec: None,
    max_timestamp: false,
    max_bytes: 0,
    validate_compressed: false,
    timestamps: (Millis::MAX, Millis::MIN),
};

/// Returns the input of [`key_hashes`], or `None` if earlier batches have used up `budget`.
pub(super) fn hash_keys(batch: &[u8], budget: &mut usize) -> ValidationResult {
    if *budget == 0 {
        return Ok(None);
    }
    let decoded = decode(batch, DECOMPRESSED_BYTES_MAX).inspect_err(|_| *budget = 0)?;
    *budget = budget.saturating_sub(decoded.size());
    let mut encoded = Vec::new();
    for record in decoded.iter() {
        let record = record?;
        if let Some(key) = record.key {
            encoded.extend_from_slice(&record.offset.to_be_bytes());
            encoded.extend_from_slice(&fnv1a(key).to_be_bytes());
        }
    }
    Ok(Some(encoded))
}

/// The offset and hash of each record with a key, from the result for [`HASH_KEYS`].
pub(crate) fn key_hashes(mut encoded: &[u8]) -> impl Iterator<Item = (Offset, u64)> {
    std::iter::from_fn(move || {
        let (offset, rest) = encoded.split_first_chunk::<8>()?;
        let (hash, rest) = rest.split_first_chunk::<8>()?;
        encoded = rest;
        Some((Offset::from_be_bytes(*offset), u64::from_be_bytes(*hash)))
    })
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xCBF2_9CE4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3))
}
