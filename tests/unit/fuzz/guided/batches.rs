//! Record batches. A batch that passes validation is readable, and recompression keeps its records.
//!
//! The input is a byte of options and a batch, whose length and checksum are repaired.

use kq_base::record::compress::compress;
use kq_base::record::crc::crc32c;
use kq_base::record::inspect::ValidationRules;
use kq_base::record::records::{recompress, validate};
use kq_base::record::{BatchHeader, Codec, HEADER_BYTES, Marker, Record, check_produced, decode};

/// Compress the payload with the header's codec first, because few mutations of compressed bytes decompress.
const COMPRESS: u8 = 0x80;
/// The topic has its own codec, which the lowest three bits select.
const CONVERT: u8 = 0x40;
/// The decompression budget for an input.
const BUDGET_BYTES: usize = 1 << 18;
/// Size limit for reading a rewritten batch. Renumbering can make its records larger.
const REWRITTEN_BYTES_MAX: usize = 64 << 20;

pub fn check(input: &[u8]) -> bool {
    let Some((&options, bytes)) = input.split_first() else { return false };
    let Ok(header) = BatchHeader::peek(bytes) else { return false };
    assert_eq!(header.to_bytes()[..], bytes[..HEADER_BYTES]);
    let mut batch = bytes.to_vec();
    if options & COMPRESS != 0
        && let Ok(codec) = header.codec()
    {
        batch.truncate(HEADER_BYTES);
        batch.extend(compress(codec, None, &bytes[HEADER_BYTES..]));
    }
    seal(&mut batch);
    if let Some(marker) = Marker::read(&batch) {
        assert_eq!(Marker::read(&marker.encode(0)), Some(marker));
    }
    let codec = Codec::ALL[usize::from(options & 7) % Codec::ALL.len()];
    check_recompression(&batch, codec);
    check_validation(&batch, (options & CONVERT != 0).then_some(codec))
}

/// Writes the length and the checksum of a batch that has a whole header.
pub fn seal(batch: &mut [u8]) {
    let length = batch.len() as i32 - 12;
    let crc = crc32c(&batch[21..]);
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
}

fn check_recompression(batch: &[u8], codec: Codec) {
    let Ok(decoded) = decode(batch, BUDGET_BYTES) else { return };
    let converted = recompress(batch, codec, None, &mut { BUDGET_BYTES }).expect("the batch decodes");
    let converted = decode(&converted, REWRITTEN_BYTES_MAX).expect("a recompressed batch decodes");
    assert_eq!(converted.iter().collect::<Vec<_>>(), decoded.iter().collect::<Vec<_>>());
}

/// The streaming validator and the decoder are separate parsers. The decoder must read whatever the validator accepts.
fn check_validation(batch: &[u8], codec: Option<Codec>) -> bool {
    let Ok(header) = check_produced(batch) else { return false };
    let rules = ValidationRules {
        keys: false,
        codec: codec.map(|codec| (codec, None)),
        max_timestamp: true,
        max_bytes: REWRITTEN_BYTES_MAX,
        validate_compressed: true,
        timestamps: (i64::MIN, i64::MAX),
    };
    let Ok(rewritten) = rules.validate(batch, &mut { BUDGET_BYTES }) else { return false };
    let stored = rewritten.as_deref().unwrap_or(batch);
    validate(stored, REWRITTEN_BYTES_MAX).expect("an accepted batch has readable records with consecutive offsets");
    let decoded = decode(stored, REWRITTEN_BYTES_MAX).expect("a valid batch");
    let records: Vec<Record<'_>> = decoded.iter().flatten().collect();
    assert_eq!(records.len(), header.count as usize);
    assert_eq!(decoded.header.max_timestamp, records.iter().map(|record| record.timestamp).fold(-1, i64::max));
    true
}
