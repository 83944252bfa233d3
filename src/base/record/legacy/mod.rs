//! Converts messages of formats 0 and 1, which precede Kafka 0.11, to batches. kq stores and reads only batches.

mod message;
#[cfg(test)]
pub(crate) mod tests;

pub use message::{checksum, is_compressed, starts_with_message};

use super::inspect::{DECOMPRESSION_BUDGET_BYTES, ValidationError};
use super::{BatchHeader, Builder, Codec, RecordError, TimestampType, batches};
use crate::types::Offset;
use message::{Message, entries};
use std::borrow::Cow;

/// The conversion of fetched bytes ends once it has decompressed this much.
const FETCH_DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

/// The limit on a produced wrapper after decompression, unless the topic allows larger batches. It is lower than that of
/// a batch, because a conversion holds all records in memory twice.
const WRAPPER_BYTES_MAX: usize = 32 << 20;

/// The work that the compressed messages of a request may take, in decompressed bytes: a base, and a multiple of their size.
const REQUEST_BUDGET_BYTES: usize = 256 << 20;
const REQUEST_BUDGET_PER_BYTE: usize = 16;
/// What each message in a wrapper is charged beyond its size, because even an empty one is checked and encoded again.
const MESSAGE_COST_BYTES: usize = 256;

const NO_MESSAGES: RecordError = RecordError::BadHeader("a message set has no complete message");
const BAD_OFFSETS: RecordError = RecordError::BadHeader("the offsets of a message set are out of order or range");

/// The messages that a Produce request has for one partition.
#[derive(Debug)]
pub struct ProducedMessages {
    pub bytes: Vec<u8>,
    /// The size limit for a message, and for the batch that all of them become.
    pub max_bytes: usize,
}

impl ProducedMessages {
    /// Converts uncompressed messages, or one wrapper, to one batch with the same codec. The producer's offsets and an
    /// incomplete last message are ignored, as in Kafka. The work for a wrapper is subtracted from `budget`.
    ///
    /// # Errors
    /// A message is malformed, or a limit is exceeded.
    pub fn convert(&self, budget: &mut usize) -> Result<Vec<u8>, ValidationError> {
        if let Some(entry) = entries(&self.bytes).flatten().find(|entry| entry.len() > self.max_bytes) {
            return Err(ValidationError::TooLarge(entry.len()));
        }

        let mut outer = entries(&self.bytes);
        let first = Message::parse(outer.next().ok_or(NO_MESSAGES)??)?;
        let messages = if first.codec == Codec::None {
            Cow::Borrowed(self.bytes.as_slice())
        } else if outer.next().is_none() {
            Cow::Owned(self.decompress(&first, budget)?)
        } else {
            return Err(RecordError::BadHeader("another message follows a compressed message").into());
        };

        let mut builder = Builder::new(first.codec, None);
        for entry in entries(&messages) {
            let message = Message::parse_uncompressed(entry?)?;
            builder.push(message.timestamp, message.key, message.value, &[]);
        }
        if builder.is_empty() {
            return Err(NO_MESSAGES.into());
        }

        let mut batch = builder.finish();
        if batch.len() > self.max_bytes {
            return Err(ValidationError::TooLarge(batch.len()));
        }
        // The buffer has held the uncompressed records, and a waiting request is charged only for its length.
        batch.shrink_to_fit();
        Ok(batch)
    }

    fn decompress(&self, wrapper: &Message<'_>, budget: &mut usize) -> Result<Vec<u8>, RecordError> {
        let allowed = WRAPPER_BYTES_MAX.max(self.max_bytes).min(*budget);
        let mut left = allowed;
        let messages = wrapper.decompress(&mut left);
        *budget -= allowed - left;
        let messages = messages?;

        let cost = entries(&messages).count().saturating_mul(MESSAGE_COST_BYTES);
        let max_bytes = *budget;
        *budget = budget.saturating_sub(cost);
        if cost > max_bytes { Err(RecordError::TooLarge { max_bytes }) } else { Ok(messages) }
    }
}

/// Converts the messages of one request, which share a budget.
pub fn convert_produced(sets: &[ProducedMessages]) -> Vec<Result<Vec<u8>, ValidationError>> {
    let bytes: usize = sets.iter().map(|set| set.bytes.len()).sum();
    let mut budget = (REQUEST_BUDGET_BYTES + bytes * REQUEST_BUDGET_PER_BYTE).min(DECOMPRESSION_BUDGET_BYTES);
    sets.iter().map(|set| set.convert(&mut budget)).collect()
}

/// Whether fetched bytes contain a message of format 0 or 1. Only lengths and magic bytes are read.
pub fn has_messages(fetched: &[u8]) -> bool {
    let mut walk = entries(fetched);
    // An incomplete message counts if it is shorter than any batch, because a reader of batches would report damage.
    walk.by_ref().flatten().any(starts_with_message) || batches(walk.rest).next().is_some()
}

/// Converts fetched bytes of any formats to whole batches. Bytes without a message are returned unchanged.
///
/// Each wrapper and each uncompressed message becomes a batch of its own, so the batches do not depend on where a fetch
/// begins or ends. The result ends early before a malformed entry, and when much has been decompressed.
///
/// # Errors
/// The first entry is malformed or too large.
pub fn convert_fetched(fetched: &[u8]) -> Result<Cow<'_, [u8]>, RecordError> {
    if !has_messages(fetched) {
        return Ok(Cow::Borrowed(fetched));
    }

    let mut converted = Vec::with_capacity(fetched.len());
    let mut budget = DECOMPRESSION_BUDGET_BYTES;
    for entry in entries(fetched) {
        match entry.and_then(|entry| convert_stored(entry, &mut budget)) {
            Ok(batch) => converted.extend_from_slice(&batch),
            Err(error) if converted.is_empty() => return Err(error),
            Err(_) => break,
        }
        if DECOMPRESSION_BUDGET_BYTES - budget >= FETCH_DECOMPRESSED_BYTES_MAX {
            break;
        }
    }
    Ok(Cow::Owned(converted))
}

/// Converts an entry whose offsets a broker has assigned.
fn convert_stored(entry: &[u8], budget: &mut usize) -> Result<Vec<u8>, RecordError> {
    if !starts_with_message(entry) {
        return BatchHeader::peek(entry).map(|_| entry.to_vec());
    }

    let outer = Message::parse(entry)?;
    let is_append_time = outer.timestamp_type == TimestampType::LogAppendTime;
    let messages =
        if outer.codec == Codec::None { Cow::Borrowed(entry) } else { Cow::Owned(outer.decompress(budget)?) };

    let mut builder = Builder::new(outer.codec, None);
    let mut first_offset: Option<Offset> = None;
    let mut last_delta = -1;
    for inner in entries(&messages) {
        let message = Message::parse_uncompressed(inner?)?;
        let delta = message.offset.checked_sub(*first_offset.get_or_insert(message.offset));
        let delta = delta.and_then(|delta| i32::try_from(delta).ok());
        last_delta = delta.filter(|delta| *delta > last_delta).ok_or(BAD_OFFSETS)?;

        let timestamp = if is_append_time { outer.timestamp } else { message.timestamp };
        builder.push_at(last_delta, timestamp, message.key, message.value, &[]);
    }

    // The outer offset is that of the last message. Format 0 also has absolute offsets inside, which must agree.
    let first_offset = first_offset.ok_or(NO_MESSAGES)?;
    let base_offset = outer.offset.saturating_sub(i64::from(last_delta));
    if base_offset < 0 || (outer.magic == 0 && base_offset != first_offset) {
        return Err(BAD_OFFSETS);
    }

    builder.set_position(base_offset, -1);
    if is_append_time {
        builder.set_append_time(outer.timestamp);
    }
    Ok(builder.finish())
}
