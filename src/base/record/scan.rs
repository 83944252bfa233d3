//! Walks the records of a produced batch without keeping them. Large compressed batches are streamed and their keys,
//! values and headers skipped, so memory use does not depend on the batch's decompressed size.

use super::batch::{BatchHeader, HEADER_BYTES};
use super::compress::Codec;
use super::error::RecordError;
use super::small_batch::with_decompressed;
use super::stream::Decompressor;
use crate::types::Millis;
use std::io::BufRead;

const TRUNCATED: &str = "it is truncated";

/// The fields of a record that validation needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordSummary {
    pub offset_delta: i32,
    /// The producer's timestamp.
    pub timestamp: Millis,
    pub has_key: bool,
}

/// Calls `visit` with the index and summary of each record. Decompressed bytes are subtracted from `budget`, even if the
/// batch turns out to be invalid.
///
/// # Errors
/// The batch does not decompress, exceeds `budget`, or does not hold exactly the records that its header announces.
pub(super) fn scan(
    batch: &[u8],
    header: &BatchHeader,
    budget: &mut usize,
    mut visit: impl FnMut(i32, RecordSummary),
) -> Result<(), RecordError> {
    let payload = &batch[HEADER_BYTES..];
    match header.codec()? {
        Codec::None => scan_records(&mut { payload }, header, &mut visit),
        codec => {
            let scanned = with_decompressed(codec, payload, *budget, |mut records| {
                (records.len(), scan_records(&mut records, header, &mut visit))
            });
            if let Some((bytes, scanned)) = scanned {
                *budget -= bytes;
                return scanned;
            }
            let mut stream = Decompressor::new(codec, payload, budget)?;
            let scanned = scan_records(&mut stream, header, visit);
            // A codec error explains a truncated record better than the record does.
            stream.into_error().map_or(scanned, Err)
        }
    }
}

fn scan_records(
    source: &mut impl BufRead,
    header: &BatchHeader,
    mut visit: impl FnMut(i32, RecordSummary),
) -> Result<(), RecordError> {
    let bad = |index: i32, why| RecordError::BadRecord { index: index.max(0) as u32, why };
    for index in 0..header.count {
        visit(index, record(source, header.base_timestamp).map_err(|why| bad(index, why))?);
    }
    // Reading to the end also makes the codec verify its trailer.
    match source.fill_buf() {
        Ok([]) => Ok(()),
        _ => Err(bad(header.count.saturating_sub(1), "bytes left after the last record")),
    }
}

#[inline]
fn record(source: &mut impl BufRead, base_timestamp: Millis) -> Result<RecordSummary, &'static str> {
    let mut fields = Fields { source, left: usize::MAX };
    fields.left = usize::try_from(fields.varint()?).map_err(|_| "its length is negative")?;
    let _attributes = fields.byte()?;
    let timestamp = base_timestamp.wrapping_add(fields.zigzag(64)?);
    let offset_delta = fields.varint()?;
    let has_key = fields.skip_bytes()?;
    fields.skip_bytes()?;
    let headers = usize::try_from(fields.varint()?).map_err(|_| "its number of headers is negative")?;
    for _ in 0..headers {
        if !fields.skip_bytes()? {
            return Err("a header key is null");
        }
        fields.skip_bytes()?;
    }
    match fields.left {
        0 => Ok(RecordSummary { offset_delta, timestamp, has_key }),
        _ => Err("it has bytes after its last header"),
    }
}

/// Reads the fields of one record, which has `left` more bytes. The methods are always inlined, because most fields are
/// one byte long and a call costs more than reading them.
struct Fields<'a, R> {
    source: &'a mut R,
    left: usize,
}

impl<R: BufRead> Fields<'_, R> {
    #[inline(always)]
    fn byte(&mut self) -> Result<u8, &'static str> {
        self.left = self.left.checked_sub(1).ok_or(TRUNCATED)?;
        let byte = *self.source.fill_buf().map_err(|_| TRUNCATED)?.first().ok_or(TRUNCATED)?;
        self.source.consume(1);
        Ok(byte)
    }

    #[inline(always)]
    fn varint(&mut self) -> Result<i32, &'static str> {
        self.zigzag(32).map(|value| value as i32)
    }

    /// A zigzag-encoded integer of at most `bits` bits.
    #[inline(always)]
    fn zigzag(&mut self, bits: u32) -> Result<i64, &'static str> {
        let mut raw = 0u64;
        let mut shift = 0;
        loop {
            let byte = self.byte()?;
            if bits - shift < 7 && byte >> (bits - shift) != 0 {
                return Err("a variable-length integer is too long");
            }
            raw |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((raw >> 1) as i64 ^ -((raw & 1) as i64));
            }
            shift += 7;
        }
    }

    /// Skips a nullable byte string. Returns false for null.
    #[inline(always)]
    fn skip_bytes(&mut self) -> Result<bool, &'static str> {
        let mut length = match self.varint()? {
            -1 => return Ok(false),
            length => usize::try_from(length).map_err(|_| "a field has a negative length")?,
        };
        self.left = self.left.checked_sub(length).ok_or("a field is longer than the record")?;
        while length > 0 {
            let step = self.source.fill_buf().map_err(|_| TRUNCATED)?.len().min(length);
            if step == 0 {
                return Err(TRUNCATED);
            }
            self.source.consume(step);
            length -= step;
        }
        Ok(true)
    }
}
