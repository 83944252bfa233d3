//! Work on records that grows with their decompressed size, and so runs on a worker thread.

use super::compact::retain;
use super::inspect::ValidationError;
use super::legacy::{ProducedMessages, convert_produced};
use super::{BatchHeader, Codec, RecordError, batches, decode};
use crate::types::Offset;
use std::ops::Range;
use std::panic::catch_unwind;

/// A batch that is larger than this after decompression is unreadable. Hashing also ends once it has read this much.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;
const CODEC_PANICKED: RecordError = RecordError::BadHeader("decompression failed");

/// Each variant that is not a conversion has whole batches.
#[derive(Debug)]
pub enum RecordJob {
    /// Hashes the keys of each batch.
    HashKeys(Vec<Vec<u8>>),
    /// Removes the records outside some ascending ranges of offsets.
    Select(Vec<u8>, Vec<Range<Offset>>),
    /// Returns the records of one batch that are in a range of offsets, without compression.
    Decompress(Vec<u8>, Range<Offset>),
    /// Converts the messages of a Produce request to one batch for each partition.
    ConvertProduced(Vec<ProducedMessages>),
}

/// The offset and the key's hash of each record that has a key.
pub type KeyHashes = Vec<(Offset, u64)>;

#[derive(Debug)]
pub enum RecordJobResult {
    /// For the first batches of the job, and at least one. An unreadable batch has `None`.
    Keys(Vec<Option<KeyHashes>>),
    Selected(Selection),
    /// `None` if the batch is unreadable.
    Decompressed(Option<Vec<u8>>),
    /// For [`RecordJob::ConvertProduced`].
    Produced(Vec<Result<Vec<u8>, ValidationError>>),
}

#[derive(Debug, Default)]
pub struct Selection {
    /// An unreadable batch is unchanged, so that its reader finds the damage.
    pub batches: Vec<u8>,
    /// The offsets of the job's batches that have no record, in ascending order.
    pub gaps: Vec<Gap>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub offsets: Range<Offset>,
    /// It is a transaction marker. Otherwise its records have been removed.
    pub is_marker: bool,
}

impl RecordJob {
    pub fn run(self) -> RecordJobResult {
        match self {
            RecordJob::HashKeys(batches) => {
                let mut budget = DECOMPRESSED_BYTES_MAX;
                let mut hashes = Vec::new();
                for batch in &batches {
                    let found = guarded(|| hash_keys(batch));
                    budget = found.as_ref().map_or(0, |(_, size)| budget.saturating_sub(*size));
                    hashes.push(found.map(|(keys, _)| keys));
                    if budget == 0 {
                        break;
                    }
                }
                RecordJobResult::Keys(hashes)
            }
            RecordJob::Select(bytes, wanted) => {
                let mut all = Selection::default();
                for (header, batch) in batches(&bytes).map_while(Result::ok) {
                    match guarded(|| select(&header, batch, &wanted)) {
                        Some(selection) => {
                            all.batches.extend(selection.batches);
                            all.gaps.extend(selection.gaps);
                        }
                        None => all.batches.extend_from_slice(batch),
                    }
                }
                RecordJobResult::Selected(all)
            }
            RecordJob::Decompress(batch, offsets) => RecordJobResult::Decompressed(guarded(|| {
                retain(&decode(&batch, DECOMPRESSED_BYTES_MAX)?, Codec::None, |record| offsets.contains(&record.offset))
            })),
            RecordJob::ConvertProduced(sets) => {
                let results = catch_unwind(|| convert_produced(&sets));
                RecordJobResult::Produced(results.unwrap_or_else(|_| vec![Err(CODEC_PANICKED.into()); sets.len()]))
            }
        }
    }
}

/// A job has a result even if a codec panics, because a request waits for it.
fn guarded<T>(work: impl FnOnce() -> Result<T, RecordError> + std::panic::UnwindSafe) -> Option<T> {
    catch_unwind(work).ok()?.ok()
}

/// Also returns the decompressed size.
fn hash_keys(batch: &[u8]) -> Result<(KeyHashes, usize), RecordError> {
    let decoded = decode(batch, DECOMPRESSED_BYTES_MAX)?;
    let mut hashes = Vec::new();
    for record in decoded.iter() {
        let record = record?;
        hashes.extend(record.key.map(|key| (record.offset, fnv1a(key))));
    }
    Ok((hashes, decoded.size()))
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xCBF2_9CE4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3))
}

/// The records are not compressed again. If that makes them larger than the batch, the batch stays whole.
fn select(header: &BatchHeader, batch: &[u8], wanted: &[Range<Offset>]) -> Result<Selection, RecordError> {
    let decoded = decode(batch, DECOMPRESSED_BYTES_MAX)?;
    let mut gaps = Vec::new();
    let mut next = header.base_offset;
    let end = header.next_offset();
    if header.is_control() {
        return Ok(Selection { batches: Vec::new(), gaps: vec![Gap { offsets: next..end, is_marker: true }] });
    }
    let mut wanted = wanted.iter().peekable();
    let mut has_records = false;
    let mut is_ascending = true;
    let part = retain(&decoded, Codec::None, |record| {
        is_ascending &= (next..end).contains(&record.offset);
        gaps.extend((next < record.offset).then_some(Gap { offsets: next..record.offset, is_marker: false }));
        next = record.offset.saturating_add(1);
        while wanted.next_if(|offsets| offsets.end <= record.offset).is_some() {}
        let is_wanted = wanted.peek().is_some_and(|offsets| offsets.contains(&record.offset));
        has_records |= is_wanted;
        is_wanted
    })?;
    if !is_ascending {
        return Err(RecordError::BadHeader("the offsets of the records do not ascend within the batch"));
    }
    gaps.extend((next < end).then_some(Gap { offsets: next..end, is_marker: false }));
    let batches = match has_records {
        false => Vec::new(),
        true if part.len() < batch.len() => part,
        true => batch.to_vec(),
    };
    Ok(Selection { batches, gaps })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Builder;

    /// A batch for the offsets 10 to 19, with records at these deltas.
    fn batch(codec: Codec, deltas: &[i32]) -> Vec<u8> {
        let mut builder = Builder::new(codec, None);
        builder.set_position(10, 3);
        for &delta in deltas {
            let value: Vec<u8> = (0..40).flat_map(|seed| fnv1a(&[seed, delta as u8, seed]).to_be_bytes()).collect();
            builder.push_at(delta, i64::from(delta), Some(b"k"), Some(&value), &[(b"h", Some(b"v"))]);
        }
        builder.set_last_offset_delta(9);
        builder.finish()
    }

    fn selected(bytes: &[u8], wanted: &[Range<Offset>]) -> Selection {
        let RecordJobResult::Selected(selection) = RecordJob::Select(bytes.to_vec(), wanted.to_vec()).run() else {
            panic!("another result");
        };
        selection
    }

    #[test]
    fn a_selection_has_the_wanted_records_unchanged_and_names_the_gaps() {
        for codec in Codec::ALL {
            let whole = batch(codec, &[1, 2, 3, 6, 7]);
            let Selection { batches, gaps } = selected(&whole, &[12..13, 15..17]);
            let [whole, part] = [&whole, &batches].map(|bytes| decode(bytes, usize::MAX).unwrap());
            let expected = whole.iter().map(Result::unwrap).filter(|record| [12, 16].contains(&record.offset));
            assert!(part.iter().map(Result::unwrap).eq(expected), "{codec}");
            assert_eq!(gaps.into_iter().map(|gap| gap.offsets).collect::<Vec<_>>(), [10..11, 14..16, 18..20]);
        }
    }

    #[test]
    fn a_decompressed_batch_keeps_its_offsets() {
        for codec in Codec::ALL {
            let RecordJobResult::Decompressed(Some(plain)) =
                RecordJob::Decompress(batch(codec, &[1, 4, 7]), 12..20).run()
            else {
                panic!("{codec} is unreadable");
            };
            assert!(decode(&plain, 0).unwrap().iter().map(|record| record.unwrap().offset).eq([14, 17]), "{codec}");
        }
    }

    #[test]
    fn a_damaged_batch_does_not_get_a_valid_checksum() {
        let mut damaged = batch(Codec::None, &[0, 1, 2]);
        damaged[100] ^= 1;
        let selection = selected(&damaged, &[10..11, 12..13]);
        assert_eq!((selection.batches, selection.gaps), (damaged, Vec::new()));
    }
}
