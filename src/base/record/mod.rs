//! Record batches (format v2, KIP-98): parsing, validation, building and compression, producer state and transactions.
//!
//! All parsers accept untrusted input. They return [`RecordError`] instead of panicking, and never use more memory than
//! their `max_bytes` allows.
//!
//! ```text
//!  0 base_offset i64 | 8 length i32 | 12 leader_epoch i32 | 16 magic i8 | 17 crc u32 | 21 attributes i16
//! 23 last_offset_delta i32 | 27 base_timestamp i64 | 35 max_timestamp i64 | 43 producer_id i64
//! 51 producer_epoch i16 | 53 base_sequence i32 | 57 count i32 | 61 records, compressed as given in attributes
//! ```
//!
//! The checksum (CRC-32C) covers the bytes from the attributes to the end, so a broker can set the base offset and the
//! leader epoch without recomputing it.

pub mod aborted;
pub mod batch;
pub mod builder;
pub mod compact;
pub mod compress;
pub mod crc;
mod error;
pub mod inspect;
pub mod job;
pub mod legacy;
mod marker;
pub mod producer;
pub mod records;
mod scan;
mod small_batch;
mod stream;
pub mod summary;
pub mod transactions;

pub use batch::{BatchHeader, HEADER_BYTES, TimestampType, batches, check, check_produced};
pub use builder::Builder;
pub use compress::Codec;
pub use error::RecordError;
pub use marker::Marker;
pub use records::{Decoded, Record, decode};
pub use summary::ValidationSummary;

#[cfg(test)]
mod golden;
