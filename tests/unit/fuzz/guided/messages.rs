//! Messages of formats 0 and 1. Both conversions write valid batches, and agree on the keys and values.
//!
//! The input is a byte of options and a message set, whose checksums are repaired.

use kq_base::record::compress::compress;
use kq_base::record::legacy::{ProducedMessages, checksum, convert_fetched};
use kq_base::record::{Codec, batches, check_produced, decode};

/// Put the messages into a wrapper with this codec, because few mutations of compressed bytes decompress.
const CODEC_MASK: u8 = 0x03;
/// That wrapper has format 1.
const FORMAT_1: u8 = 0x04;
/// The decompression budget and the size limit for produced messages.
const BUDGET_BYTES: usize = 1 << 18;
const MAGIC_AT: usize = 16;

type KeyAndValue = [Option<Vec<u8>>; 2];

pub fn check(input: &[u8]) -> bool {
    let Some((&options, bytes)) = input.split_first() else { return false };
    let mut bytes = bytes.to_vec();
    seal(&mut bytes);
    if options & CODEC_MASK != 0 {
        bytes = wrap(options, &bytes);
    }

    let set = ProducedMessages { bytes, max_bytes: BUDGET_BYTES };
    let fetched = convert_fetched(&set.bytes);
    let Ok(batch) = set.convert(&mut { BUDGET_BYTES }) else { return false };
    check_produced(&batch).expect("a converted batch is valid");
    let produced = contents(&batch);

    // Only a fetch needs valid offsets, so it may fail or end early.
    if let Ok(fetched) = fetched {
        assert!(produced.starts_with(&contents(&fetched)));
        assert_eq!(convert_fetched(&fetched).expect("batches need no conversion"), fetched);
    }
    true
}

/// Writes the checksum of each complete message.
fn seal(mut bytes: &mut [u8]) {
    while let Some(size) = batches(bytes).next_size().filter(|size| (MAGIC_AT..=bytes.len()).contains(size)) {
        let (message, rest) = std::mem::take(&mut bytes).split_at_mut(size);
        let crc = checksum(&message[MAGIC_AT..]);
        message[12..MAGIC_AT].copy_from_slice(&crc.to_be_bytes());
        bytes = rest;
    }
}

/// A wrapper at offset 2, which is the last offset in the seeds.
fn wrap(options: u8, messages: &[u8]) -> Vec<u8> {
    let value = compress(Codec::ALL[usize::from(options & CODEC_MASK)], None, messages);
    let magic = u8::from(options & FORMAT_1 != 0);
    let mut body = vec![0, 0, 0, 0, magic, options & !FORMAT_1];
    if magic == 1 {
        body.extend(1_000i64.to_be_bytes());
    }
    body.extend((-1i32).to_be_bytes());
    body.extend((value.len() as i32).to_be_bytes());
    body.extend(value);

    let mut wrapper = 2i64.to_be_bytes().to_vec();
    wrapper.extend((body.len() as i32).to_be_bytes());
    wrapper.extend(body);
    seal(&mut wrapper);
    wrapper
}

fn contents(converted: &[u8]) -> Vec<KeyAndValue> {
    let mut all = Vec::new();
    for batch in batches(converted) {
        let decoded = decode(batch.expect("a whole batch").1, 2 * BUDGET_BYTES).expect("a converted batch decodes");
        for record in &decoded {
            let record = record.expect("a converted record is readable");
            all.push([record.key, record.value].map(|field| field.map(<[u8]>::to_vec)));
        }
    }
    all
}
