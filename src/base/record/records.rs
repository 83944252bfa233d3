//! The records of a batch: decoding, iteration, searching and recompression.

use super::batch::{BatchHeader, HEADER_BYTES, TimestampType, UNPACKED_BYTES_MAX, check};
use super::compress::{Codec, compress, decompress};
use super::error::RecordError;
use crate::types::{Millis, Offset};
use crate::wire::{Reader, Writer};
use std::borrow::Cow;

/// Minimum size of a record: length, attributes, two deltas, two null lengths and a header count of zero.
pub(super) const RECORD_BYTES_MIN: usize = 7;
/// Maximum number of invalid records that are reported for one batch.
pub(super) const KEYLESS_MAX: usize = 1_000;

/// A validated batch with its records decompressed.
#[derive(Clone, Debug)]
pub struct Decoded<'a> {
    pub header: BatchHeader,
    payload: Cow<'a, [u8]>,
}

/// One record, borrowing its data from the batch.
#[derive(Clone, Debug, PartialEq)]
pub struct Record<'a> {
    pub offset: Offset,
    /// The record's timestamp, or the append time in a `LogAppendTime` batch.
    pub timestamp: Millis,
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers in order. Keys may repeat.
    pub headers: Headers<'a>,
    /// The record's size in bytes, excluding its length prefix.
    pub size: usize,
}

/// An iterator over a record's header keys and values. Clone it to iterate again.
#[derive(Clone, Debug, PartialEq)]
pub struct Headers<'a> {
    count: usize,
    bytes: &'a [u8],
}

impl<'a> Headers<'a> {
    /// The headers in wire format, without their count.
    pub(super) fn as_bytes(&self) -> &'a [u8] {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.count == 0 {
            return None;
        }
        let mut r = Reader::new(self.bytes);
        let (key, value) = header(&mut r)?;
        self.bytes = &self.bytes[r.position()..];
        self.count -= 1;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.count, Some(self.count))
    }
}

impl ExactSizeIterator for Headers<'_> {}

/// Validates a complete batch and decompresses its records into at most `max_bytes`.
///
/// # Errors
/// Fails if the batch is invalid or too large.
pub fn decode(batch: &[u8], max_bytes: usize) -> Result<Decoded<'_>, RecordError> {
    let header = check(batch)?;
    let packed = &batch[HEADER_BYTES..];
    let payload = match header.codec()? {
        Codec::None => Cow::Borrowed(packed),
        _ if header.count == 0 => Cow::Borrowed(&[][..]),
        codec => Cow::Owned(decompress(codec, packed, max_bytes)?),
    };
    if (header.count as usize).saturating_mul(RECORD_BYTES_MIN) > payload.len() {
        return Err(RecordError::BadHeader("the record count is too large for the batch size"));
    }
    Ok(Decoded { header, payload })
}

/// Like [`decode`], but charges the decompressed size to the shared budget `budget`. Uncompressed batches are free.
fn decode_within<'a>(batch: &'a [u8], budget: &mut usize) -> Result<Decoded<'a>, RecordError> {
    let max_bytes = (*budget).min(UNPACKED_BYTES_MAX);
    // Charge the full limit on failure, because decompression may have failed at the last byte.
    let decoded = decode(batch, max_bytes).inspect_err(|_| *budget -= max_bytes)?;
    if let Cow::Owned(bytes) = &decoded.payload {
        *budget = budget.saturating_sub(bytes.len());
    }
    Ok(decoded)
}

impl Decoded<'_> {
    /// The records in order. Ends after the first error.
    pub fn iter(&self) -> Records<'_> {
        Records { header: self.header, reader: Reader::new(&self.payload), index: 0 }
    }

    /// Decompressed size of the records, in bytes.
    pub fn size(&self) -> usize {
        self.payload.len()
    }
}

impl<'a> IntoIterator for &'a Decoded<'_> {
    type Item = Result<Record<'a>, RecordError>;
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

/// See [`Decoded::iter`].
#[derive(Clone, Debug)]
pub struct Records<'a> {
    header: BatchHeader,
    reader: Reader<'a>,
    index: i32,
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, RecordError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.header.count {
            return None;
        }
        let index = self.index;
        self.index += 1;
        match record(&mut self.reader, &self.header) {
            Ok(record) if index + 1 < self.header.count || self.reader.remaining() == 0 => Some(Ok(record)),
            Ok(_) => Some(Err(RecordError::BadRecord { index: index as u32, why: "bytes left after the last record" })),
            Err(why) => {
                self.index = self.header.count;
                Some(Err(RecordError::BadRecord { index: index as u32, why }))
            }
        }
    }
}

fn record<'a>(r: &mut Reader<'a>, batch: &BatchHeader) -> Result<Record<'a>, &'static str> {
    const TRUNCATED: &str = "it is truncated";
    let size = r.varint().map_err(|_| TRUNCATED)?;
    let size = usize::try_from(size).map_err(|_| "its length is negative")?;
    let body = r.take(size).map_err(|_| TRUNCATED)?;
    let mut r = Reader::new(body);
    let _attributes = r.i8().map_err(|_| TRUNCATED)?;
    let timestamp_delta = r.varlong().map_err(|_| TRUNCATED)?;
    let offset_delta = r.varint().map_err(|_| TRUNCATED)?;
    if !(0..=batch.last_offset_delta).contains(&offset_delta) {
        return Err("its offset is outside of the batch");
    }
    let key = bytes(&mut r).ok_or("its key has an invalid length")?;
    let value = bytes(&mut r).ok_or("its value has an invalid length")?;
    let count = r.varint().map_err(|_| TRUNCATED)?;
    let count = usize::try_from(count).map_err(|_| "its number of headers is negative")?;
    let headers = &body[r.position()..];
    for _ in 0..count {
        header(&mut r).ok_or("a header has an invalid length")?;
    }
    if r.remaining() > 0 {
        return Err("it has bytes after its last header");
    }
    let timestamp = match batch.timestamp_type() {
        TimestampType::CreateTime => batch.base_timestamp.wrapping_add(timestamp_delta),
        TimestampType::LogAppendTime => batch.max_timestamp,
    };
    let offset = batch.base_offset.wrapping_add(i64::from(offset_delta));
    Ok(Record { offset, timestamp, key, value, headers: Headers { count, bytes: headers }, size })
}

/// Reads a nullable byte string. The outer `None` is an error.
#[inline]
fn bytes<'a>(r: &mut Reader<'a>) -> Option<Option<&'a [u8]>> {
    match r.varint().ok()? {
        -1 => Some(None),
        n => Some(Some(r.take(usize::try_from(n).ok()?).ok()?)),
    }
}

#[inline]
fn header<'a>(r: &mut Reader<'a>) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let key = bytes(r)??;
    Some((key, bytes(r)?))
}

/// Validates every record of a produced batch. The count must match the header, and offsets must be consecutive from
/// the base offset.
///
/// # Errors
/// Returns the first problem found.
pub fn validate(batch: &[u8], max_bytes: usize) -> Result<BatchHeader, RecordError> {
    let decoded = decode(batch, max_bytes)?;
    let header = decoded.header;
    for (index, record) in decoded.iter().enumerate() {
        if record?.offset != header.base_offset.wrapping_add(index as i64) {
            return Err(RecordError::BadRecord { index: index as u32, why: "its offset is not consecutive" });
        }
    }
    if i64::from(header.count) != i64::from(header.last_offset_delta) + 1 {
        return Err(RecordError::BadHeader("the record count does not match the offset range"));
    }
    Ok(header)
}

/// The offset and timestamp of the first record with the batch's largest timestamp, or `None` if the batch is empty.
/// `budget` is the remaining decompression budget in bytes.
///
/// # Errors
/// Fails if the batch cannot be decoded.
pub fn max_timestamp(batch: &[u8], budget: &mut usize) -> Result<Option<(Offset, Millis)>, RecordError> {
    let mut max: Option<(Offset, Millis)> = None;
    for record in &decode_within(batch, budget)? {
        let record = record?;
        if max.is_none_or(|(_, timestamp)| record.timestamp > timestamp) {
            max = Some((record.offset, record.timestamp));
        }
    }
    Ok(max)
}

/// Finds the first record at or after `from` whose timestamp is at least `timestamp`.
///
/// # Errors
/// Fails if the batch cannot be decoded.
pub fn find_time(
    batch: &[u8],
    timestamp: Millis,
    from: Offset,
    max_bytes: usize,
) -> Result<Option<(Offset, Millis)>, RecordError> {
    if BatchHeader::peek(batch)?.max_timestamp < timestamp {
        return Ok(None);
    }
    for record in &decode(batch, max_bytes)? {
        let record = record?;
        if record.timestamp >= timestamp && record.offset >= from {
            return Ok(Some((record.offset, record.timestamp)));
        }
    }
    Ok(None)
}

/// Recompresses a batch with another codec, preserving offsets, timestamps, producer fields, headers and flags.
///
/// # Errors
/// Fails if the batch cannot be decoded.
pub fn recompress(batch: &[u8], codec: Codec, level: Option<i32>, budget: &mut usize) -> Result<Vec<u8>, RecordError> {
    let decoded = decode_within(batch, budget)?;
    Ok(assemble(decoded.header, codec, level, &decoded.payload))
}

/// As [`recompress`], but gives the records consecutive offset deltas from zero. Some old clients leave them all zero.
pub(super) fn renumber(
    batch: &[u8],
    codec: Codec,
    level: Option<i32>,
    budget: &mut usize,
) -> Result<Vec<u8>, RecordError> {
    let decoded = decode_within(batch, budget)?;
    let mut records = Reader::new(&decoded.payload);
    let mut payload = Writer::with_capacity(decoded.payload.len());
    for index in 0..decoded.header.count {
        let size = records.varint()?;
        let body = records.take(size as usize)?;
        let mut old = Reader::new(body);
        let mut new = Writer::new();
        new.i8(old.i8()?);
        new.varlong(old.varlong()?);
        old.varint()?;
        new.varint(index);
        payload.varint((new.len() + old.remaining()) as i32);
        payload.put(new.as_bytes());
        payload.put(&body[old.position()..]);
    }
    Ok(assemble(decoded.header, codec, level, payload.as_bytes()))
}

fn assemble(mut header: BatchHeader, codec: Codec, level: Option<i32>, records: &[u8]) -> Vec<u8> {
    header.set_codec(codec);
    let payload = match codec {
        Codec::None => Cow::Borrowed(records),
        _ => Cow::Owned(compress(codec, level, records)),
    };
    let mut out = Vec::with_capacity(HEADER_BYTES + payload.len());
    out.resize(HEADER_BYTES, 0);
    out.extend_from_slice(&payload);
    header.seal(&mut out);
    out
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
