//! Parses messages of formats 0 and 1.
//!
//! ```text
//! 0 offset i64 | 8 length i32 | 12 crc u32 | 16 magic i8 | 17 attributes i8 | timestamp i64 (format 1) | key | value
//! ```
//!
//! The checksum (CRC-32) covers the bytes from the magic to the end. A compressed message is a wrapper, whose value
//! holds uncompressed messages. The offset, the length and the magic are at the same positions as in a batch.

use crate::record::batch::{LENGTH_OVERHEAD_BYTES, NO_TIMESTAMP};
use crate::record::stream::Decompressor;
use crate::record::summary::DECODER_COST_BYTES;
use crate::record::{Codec, RecordError, TimestampType, batches, compress};
use crate::types::{Millis, Offset};
use crate::wire::Reader;
use std::borrow::Cow;
use std::io::Read;

const MAGIC_AT: usize = 16;
const ATTRIBUTES_AT: usize = 17;
/// The size of a message of format 0 without a key or a value.
const MESSAGE_BYTES_MIN: usize = 26;
const CODEC_MASK: u8 = 0x07;
const APPEND_TIME_FLAG: u8 = 0x08;

/// The position of an LZ4 frame's descriptor, which begins with its flags.
const LZ4_DESCRIPTOR_AT: usize = 4;
const LZ4_CONTENT_SIZE_FLAG: u8 = 0x08;

/// Splits bytes into entries, which are messages or batches. It ends after an error, or before an incomplete entry.
pub(super) struct Entries<'a> {
    pub rest: &'a [u8],
}

pub(super) fn entries(bytes: &[u8]) -> Entries<'_> {
    Entries { rest: bytes }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Result<&'a [u8], RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        let size = batches(self.rest).next_size()?;
        if size < MESSAGE_BYTES_MIN {
            self.rest = &[];
            return Some(Err(RecordError::BadLength((size - LENGTH_OVERHEAD_BYTES) as i32)));
        }

        let (entry, rest) = self.rest.split_at_checked(size)?;
        self.rest = rest;
        Some(Ok(entry))
    }
}

/// Whether the first entry has format 0 or 1.
pub fn starts_with_message(bytes: &[u8]) -> bool {
    matches!(bytes.get(MAGIC_AT), Some(0 | 1))
}

/// Whether the first message is a wrapper.
pub fn is_compressed(messages: &[u8]) -> bool {
    messages.get(ATTRIBUTES_AT).is_some_and(|attributes| attributes & CODEC_MASK != 0)
}

/// The CRC-32 of a message's bytes from its magic on.
pub fn checksum(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, bytes) as u32
}

/// A message whose checksum is valid.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message<'a> {
    /// A stored wrapper has the offset of its last message. Inside a wrapper of format 1, offsets are relative (KIP-31).
    pub offset: Offset,
    pub magic: i8,
    pub codec: Codec,
    pub timestamp_type: TimestampType,
    pub timestamp: Millis,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    pub(super) fn parse(entry: &'a [u8]) -> Result<Self, RecordError> {
        let mut reader = Reader::new(entry);
        let offset = reader.i64()?;
        let _length = reader.i32()?;
        let stored = reader.u32()?;
        let magic = reader.i8()?;
        if !starts_with_message(entry) {
            return Err(RecordError::BadHeader("a message set contains an entry that is not of format 0 or 1"));
        }

        let computed = checksum(&entry[MAGIC_AT..]);
        if computed != stored {
            return Err(RecordError::BadCrc { stored, computed });
        }

        let attributes = reader.i8()? as u8;
        let codec = Codec::from_id(i16::from(attributes & CODEC_MASK))?;
        if codec == Codec::Zstd {
            return Err(RecordError::BadHeader("zstd requires format 2"));
        }

        let is_append_time = magic == 1 && attributes & APPEND_TIME_FLAG != 0;
        let timestamp_type = if is_append_time { TimestampType::LogAppendTime } else { TimestampType::CreateTime };
        let timestamp = if magic == 1 { reader.i64()? } else { NO_TIMESTAMP };
        let key = nullable_bytes(&mut reader)?;
        // Kafka ignores any bytes after the value, so its logs may contain some.
        let value = nullable_bytes(&mut reader)?;
        Ok(Message { offset, magic, codec, timestamp_type, timestamp, key, value })
    }

    /// Parses an entry that may not be a wrapper.
    pub(super) fn parse_uncompressed(entry: &'a [u8]) -> Result<Self, RecordError> {
        let message = Message::parse(entry)?;
        if message.codec != Codec::None {
            return Err(RecordError::BadHeader("a compressed message is inside or after another message"));
        }
        Ok(message)
    }

    /// The complete entries inside a wrapper. Decompressed bytes are subtracted from `budget`, even after an error.
    pub(super) fn decompress(&self, budget: &mut usize) -> Result<Vec<u8>, RecordError> {
        let value = self.value.ok_or(RecordError::BadHeader("a compressed message has no value"))?;
        *budget = budget.checked_sub(DECODER_COST_BYTES).ok_or(RecordError::TooLarge { max_bytes: *budget })?;

        let mut compressed = Cow::Borrowed(value);
        if self.magic == 0 && self.codec == Codec::Lz4 {
            repair_lz4_header(compressed.to_mut());
        }

        let mut inner = Vec::new();
        let mut stream = Decompressor::new(self.codec, &compressed, budget)?;
        stream.read_to_end(&mut inner).map_err(|error| compress::failed(self.codec, &error))?;
        if let Some(error) = stream.into_error() {
            return Err(error);
        }

        let mut walk = entries(&inner);
        walk.try_for_each(|entry| entry.map(|_| ()))?;
        if !walk.rest.is_empty() {
            return Err(RecordError::BadHeader("a compressed message ends in an incomplete message"));
        }
        Ok(inner)
    }
}

fn nullable_bytes<'a>(reader: &mut Reader<'a>) -> Result<Option<&'a [u8]>, RecordError> {
    let Ok(length) = usize::try_from(reader.i32()?) else { return Ok(None) };
    Ok(Some(reader.take(length)?))
}

/// Clients compute the checksum of the frame's descriptor wrongly in format 0, so Kafka ignores it there (KIP-57). The
/// message's own checksum covers the descriptor.
fn repair_lz4_header(frame: &mut [u8]) {
    let has_content_size = frame.get(LZ4_DESCRIPTOR_AT).is_some_and(|flags| flags & LZ4_CONTENT_SIZE_FLAG != 0);
    let descriptor_bytes = if has_content_size { 10 } else { 2 };
    let checksum_at = LZ4_DESCRIPTOR_AT + descriptor_bytes;
    if checksum_at < frame.len() {
        let hash = twox_hash::XxHash32::oneshot(0, &frame[LZ4_DESCRIPTOR_AT..checksum_at]);
        frame[checksum_at] = (hash >> 8) as u8;
    }
}
