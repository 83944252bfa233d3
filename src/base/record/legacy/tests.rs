//! Tests of both conversions, and a writer of messages for other tests.

use super::*;
use crate::record::compress::compress;
use crate::record::{check_produced, decode};
use crate::types::Millis;
use crate::wire::Writer;

const CODECS: [Codec; 3] = [Codec::Gzip, Codec::Snappy, Codec::Lz4];
const APPEND_TIME: u8 = 0x08;
const MAX_BYTES: usize = 1 << 20;

/// A message with a valid checksum. Format 0 omits the timestamp.
pub(crate) fn message(
    offset: Offset,
    magic: u8,
    attributes: u8,
    timestamp: Millis,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
) -> Vec<u8> {
    let mut body = Writer::new();
    body.put(&[magic, attributes]);
    if magic == 1 {
        body.i64(timestamp);
    }
    for field in [key, value] {
        body.i32(field.map_or(-1, |bytes| bytes.len() as i32));
        body.put(field.unwrap_or_default());
    }

    let mut entry = Writer::new();
    entry.i64(offset);
    entry.i32(body.as_bytes().len() as i32 + 4);
    entry.u32(checksum(body.as_bytes()));
    entry.put(body.as_bytes());
    entry.into_bytes()
}

/// Uncompressed messages, whose timestamps are 100 more than their offsets.
fn plain(magic: u8, offsets: &[Offset]) -> Vec<u8> {
    offsets.iter().flat_map(|offset| message(*offset, magic, 0, 100 + offset, Some(b"k"), Some(b"v"))).collect()
}

fn wrapper(offset: Offset, magic: u8, codec: Codec, inner: &[u8]) -> Vec<u8> {
    message(offset, magic, codec.id() as u8, 7, None, Some(&compress(codec, None, inner)))
}

fn batch_at(offset: Offset) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_position(offset, 3);
    builder.push(5, None, Some(b"v"), &[]);
    builder.finish()
}

fn produced(bytes: &[u8]) -> Result<Vec<u8>, ValidationError> {
    ProducedMessages { bytes: bytes.to_vec(), max_bytes: MAX_BYTES }.convert(&mut { MAX_BYTES })
}

fn offsets_and_times(bytes: &[u8]) -> Vec<(Offset, Millis)> {
    let mut all = Vec::new();
    for batch in batches(bytes) {
        let decoded = decode(batch.unwrap().1, MAX_BYTES).unwrap();
        all.extend(decoded.iter().map(Result::unwrap).map(|record| (record.offset, record.timestamp)));
    }
    all
}

fn fetched(bytes: &[u8]) -> Vec<(Offset, Millis)> {
    offsets_and_times(&convert_fetched(bytes).unwrap())
}

#[test]
fn the_checksum_is_crc_32() {
    assert_eq!(checksum(b"123456789"), 0xcbf4_3926);
}

#[test]
fn produced_messages_become_one_batch_with_consecutive_offsets() {
    for (magic, expected) in [(0, [(0, -1), (1, -1), (2, -1)]), (1, [(0, 109), (1, 100), (2, 100)])] {
        let inner = plain(magic, &[9, 0, 0]);
        assert_eq!(offsets_and_times(&produced(&inner).unwrap()), expected);
        assert_eq!(offsets_and_times(&produced(&inner[..inner.len() - 1]).unwrap()), expected[..2]);
        for codec in CODECS {
            let batch = produced(&wrapper(0, magic, codec, &inner)).unwrap();
            assert_eq!(check_produced(&batch).unwrap().codec(), Ok(codec));
            assert_eq!(offsets_and_times(&batch), expected);
        }
    }
}

#[test]
fn null_and_empty_fields_stay_distinct() {
    let fields: [Option<&[u8]>; 3] = [None, Some(b""), Some(b"x")];
    for key in fields {
        for value in fields {
            let bytes = message(0, 1, 0, 5, key, value);
            let batch = produced(&bytes).unwrap();
            assert_eq!(convert_fetched(&bytes).unwrap().into_owned(), batch);

            let decoded = decode(&batch, 0).unwrap();
            let record = decoded.iter().next().unwrap().unwrap();
            assert_eq!((record.key, record.value), (key, value));
        }
    }
}

#[test]
fn raw_snappy_is_read() {
    let raw = snap::raw::Encoder::new().compress_vec(&plain(0, &[3, 4])).unwrap();
    assert_eq!(fetched(&message(4, 0, 2, -1, None, Some(&raw))), [(3, -1), (4, -1)]);
}

#[test]
fn only_format_0_may_have_a_wrong_lz4_header_checksum() {
    for magic in [0, 1] {
        let mut frame = compress(Codec::Lz4, None, &plain(magic, &[0]));
        frame[6] = (twox_hash::XxHash32::oneshot(0, &frame[..6]) >> 8) as u8;
        assert_eq!(produced(&message(0, magic, 3, 5, None, Some(&frame))).is_ok(), magic == 0);
    }
}

#[test]
fn malformed_wrappers_are_refused() {
    let inner = plain(1, &[0, 1]);
    let good = wrapper(1, 1, Codec::Gzip, &inner);
    let mut flipped = inner.clone();
    flipped[20] ^= 1;
    let cases = [
        wrapper(1, 1, Codec::Gzip, &good),
        wrapper(1, 1, Codec::Gzip, &[]),
        wrapper(1, 1, Codec::Gzip, &inner[..inner.len() - 1]),
        wrapper(1, 1, Codec::Gzip, &flipped),
        wrapper(1, 1, Codec::Gzip, &batch_at(0)),
        wrapper(1, 1, Codec::Zstd, &inner),
        message(1, 1, 1, 5, None, None),
    ];
    for (index, bytes) in cases.iter().enumerate() {
        assert!(produced(bytes).is_err(), "case {index}");
        assert!(convert_fetched(bytes).is_err(), "case {index}");
    }

    assert!(produced(&[good.clone(), inner.clone()].concat()).is_err());
    assert!(produced(&[inner, good].concat()).is_err());
}

#[test]
fn produced_messages_stay_within_the_limits() {
    let half = message(0, 0, 0, -1, None, Some(&vec![0; MAX_BYTES / 2]));
    assert!(produced(&half).is_ok());
    assert!(matches!(produced(&half.repeat(2)), Err(ValidationError::TooLarge(_))));
    for codec in CODECS {
        let set = ProducedMessages { bytes: wrapper(0, 0, codec, &half), max_bytes: MAX_BYTES };
        let mut budget = MAX_BYTES;
        assert!(set.convert(&mut budget).is_ok());
        assert!(matches!(set.convert(&mut budget), Err(ValidationError::Unreadable(RecordError::TooLarge { .. }))));
    }
}

#[test]
fn a_produced_wrapper_has_a_lower_limit_than_a_batch() {
    let bytes = wrapper(0, 0, Codec::Lz4, &vec![0; WRAPPER_BYTES_MAX + 1]);
    let results = convert_produced(&[ProducedMessages { bytes, max_bytes: 1 << 20 }]);
    assert!(matches!(results[..], [Err(ValidationError::Unreadable(RecordError::TooLarge { .. }))]));
}

#[test]
fn fetched_wrappers_keep_their_offsets_and_gaps() {
    for codec in CODECS {
        assert_eq!(fetched(&wrapper(47, 0, codec, &plain(0, &[42, 43, 47]))), [(42, -1), (43, -1), (47, -1)]);
        assert_eq!(fetched(&wrapper(47, 1, codec, &plain(1, &[2, 3, 7]))), [(42, 102), (43, 103), (47, 107)]);
    }
}

#[test]
fn contradictory_offsets_are_refused() {
    for (offset, magic, inner) in [(9, 1, [1, 1]), (9, 1, [2, 1]), (3, 1, [0, 4]), (9, 0, [0, 1]), (9, 1, [0, 1 << 32])]
    {
        let bytes = wrapper(offset, magic, Codec::Snappy, &plain(magic, &inner));
        assert_eq!(convert_fetched(&bytes), Err(BAD_OFFSETS), "{inner:?}");
    }
}

#[test]
fn the_append_time_of_a_wrapper_applies_to_its_messages() {
    let value = compress(Codec::Gzip, None, &plain(1, &[0, 1]));
    let bytes = message(11, 1, APPEND_TIME | 1, 7, None, Some(&value));
    assert_eq!(fetched(&bytes), [(10, 7), (11, 7)]);

    let header = BatchHeader::peek(&convert_fetched(&bytes).unwrap()).unwrap();
    assert_eq!(header.timestamp_type(), TimestampType::LogAppendTime);
}

#[test]
fn the_batches_do_not_depend_on_the_fetch_boundaries() {
    let log = [
        plain(0, &[0]),
        plain(0, &[2]),
        wrapper(5, 0, Codec::Snappy, &plain(0, &[3, 5])),
        batch_at(6),
        plain(1, &[7]),
        wrapper(9, 1, Codec::Snappy, &plain(1, &[0, 1])),
    ];
    let expected: Vec<Vec<u8>> = log.iter().map(|entry| convert_fetched(entry).unwrap().into_owned()).collect();
    for first in 0..log.len() {
        let bytes = log[first..].concat();
        for cut in 0..=bytes.len() {
            let complete = entries(&bytes[..cut]).count();
            let converted = convert_fetched(&bytes[..cut]).unwrap();
            let found: Vec<Vec<u8>> = batches(&converted).map(|batch| batch.unwrap().1.to_vec()).collect();
            assert_eq!(found, expected[first..first + complete], "{cut} bytes from entry {first}");
        }
    }
}

#[test]
fn a_damaged_message_is_not_skipped() {
    let mut damaged = plain(0, &[1, 2]);
    damaged[22] ^= 1;
    assert!(matches!(convert_fetched(&damaged), Err(RecordError::BadCrc { .. })));
    assert_eq!(fetched(&[plain(0, &[0]), damaged].concat()), [(0, -1)]);
}

#[test]
fn the_messages_of_a_request_are_limited_even_if_they_are_empty() {
    let empty = message(0, 0, 0, -1, None, None);
    let set = |count| ProducedMessages { bytes: wrapper(0, 0, Codec::Lz4, &empty.repeat(count)), max_bytes: MAX_BYTES };
    let results = convert_produced(&[set(10_000), set(1_000_000), set(1)]);
    assert!(results[0].is_ok());
    for result in &results[1..] {
        assert!(matches!(result, Err(ValidationError::Unreadable(RecordError::TooLarge { .. }))));
    }
}
