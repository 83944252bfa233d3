//! Errors in record data, and their Kafka error codes.

use super::compress::Codec;
use crate::types::ErrorCode;
use crate::wire::WireError;
use std::fmt;

/// An error in a record batch or a producer snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordError {
    /// The bytes end before the batch does.
    Truncated {
        /// Bytes required.
        need: usize,
        /// Bytes available.
        have: usize,
    },
    /// The batch's length field is invalid.
    BadLength(i32),
    /// This many bytes follow the end of the batch.
    TrailingBytes(usize),
    /// The format version is not 2.
    BadMagic(i8),
    /// The checksum does not match the bytes.
    BadCrc {
        /// The checksum stored in the batch.
        stored: u32,
        /// The checksum computed from the bytes.
        computed: u32,
    },
    /// An unknown compression codec id.
    UnknownCodec(i16),
    /// The records cannot be decompressed.
    Decompress {
        codec: Codec,
        /// The codec's error message.
        why: String,
    },
    /// The decompressed records exceed the size limit.
    TooLarge {
        /// The limit.
        max_bytes: usize,
    },
    /// Header fields that contradict each other, or that a client may not set.
    BadHeader(&'static str),
    /// A malformed record.
    BadRecord {
        /// Its index in the batch.
        index: u32,
        /// A description of the problem.
        why: &'static str,
    },
    /// A malformed producer snapshot.
    BadSnapshot(&'static str),
}

impl RecordError {
    /// The error code to return to the client.
    pub fn code(&self) -> ErrorCode {
        match self {
            RecordError::Truncated { .. }
            | RecordError::BadLength(_)
            | RecordError::BadCrc { .. }
            | RecordError::Decompress { .. } => ErrorCode::CorruptMessage,
            RecordError::TrailingBytes(_)
            | RecordError::BadMagic(_)
            | RecordError::BadHeader(_)
            | RecordError::BadRecord { .. } => ErrorCode::InvalidRecord,
            RecordError::UnknownCodec(_) => ErrorCode::UnsupportedCompressionType,
            RecordError::TooLarge { .. } => ErrorCode::MessageTooLarge,
            RecordError::BadSnapshot(_) => ErrorCode::KafkaStorageError,
        }
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordError::Truncated { need, have } => {
                write!(f, "record batch truncated: {need} bytes needed, {have} available")
            }
            RecordError::BadLength(n) => write!(f, "record batch has an invalid length of {n} bytes"),
            RecordError::TrailingBytes(n) => {
                write!(
                    f,
                    "{n} bytes after the end of the record batch; a request may contain only one batch per \
                     partition"
                )
            }
            RecordError::BadMagic(magic) => write!(f, "record batch of format v{magic}; only v2 is supported"),
            RecordError::BadCrc { stored, computed } => {
                write!(f, "record batch is corrupt: stored checksum {stored:#010x}, computed {computed:#010x}")
            }
            RecordError::UnknownCodec(id) => write!(f, "unknown compression codec {id}"),
            RecordError::Decompress { codec, why } => write!(f, "cannot decompress {codec} records: {why}"),
            RecordError::TooLarge { max_bytes } => write!(f, "decompressed records exceed {max_bytes} bytes"),
            RecordError::BadHeader(why) => write!(f, "bad record batch: {why}"),
            RecordError::BadRecord { index, why } => write!(f, "bad record {index} in its batch: {why}"),
            RecordError::BadSnapshot(why) => write!(f, "bad producer snapshot: {why}"),
        }
    }
}

impl std::error::Error for RecordError {}

impl From<WireError> for RecordError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::Truncated { need, have } => RecordError::Truncated { need, have },
            WireError::TrailingBytes(n) => RecordError::TrailingBytes(n),
            _ => RecordError::BadHeader("a field cannot be parsed"),
        }
    }
}
