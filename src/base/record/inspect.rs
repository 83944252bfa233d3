//! Validation of the records in a produced batch, as in Kafka's `LogValidator`. The producer's bytes are kept unless
//! the topic requires another codec or the offset deltas are wrong. A wrong max timestamp is corrected in the header.
//! Decompression can expand a batch a thousandfold, so the work is packaged as a [`LogValidator`] that any thread can
//! run.

use super::batch::{self, BatchHeader, NO_TIMESTAMP, TimestampType, UNPACKED_BYTES_MAX};
use super::compress::Codec;
use super::error::RecordError;

use super::records::{self, KEYLESS_MAX};
use super::scan::scan;
use crate::types::Millis;

/// Decompression budget shared by all batches of one [`LogValidator`].
pub(super) const DECOMPRESSION_BUDGET_BYTES: usize = 4 * UNPACKED_BYTES_MAX;

/// The validation and conversion rules for one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidationRules {
    /// Every record must have a key, because the topic is compacted.
    pub keys: bool,
    /// Recompress the batch with this codec and level.
    pub codec: Option<(Codec, Option<i32>)>,
    /// Correct the header's max timestamp. Some clients omit it, and retention depends on it.
    pub max_timestamp: bool,
    /// Maximum size of the batch after it is rewritten.
    pub max_bytes: usize,
    /// Validate compressed records even if no other rule requires decompressing them.
    pub validate_compressed: bool,
    /// The earliest and the latest timestamp that a record may have.
    pub timestamps: (Millis, Millis),
}

/// Why a batch failed validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValidationError {
    /// The records are malformed.
    Unreadable(RecordError),
    /// The records with these indexes, and perhaps later ones, have no key.
    Keyless(Vec<i32>),
    /// The rewritten batch has this size, which exceeds the limit.
    TooLarge(usize),
    /// The records with these indexes, and perhaps later ones, have timestamps outside the allowed range.
    Timestamps(Vec<i32>),
}

impl From<RecordError> for ValidationError {
    fn from(error: RecordError) -> Self {
        ValidationError::Unreadable(error)
    }
}

/// The result of validating a batch: its replacement, or `None` if it is unchanged.
pub type ValidationResult = Result<Option<Vec<u8>>, ValidationError>;

impl ValidationRules {
    /// Whether a batch with this header has to be decompressed or compressed. Otherwise the work is linear in its size.
    #[inline]
    pub fn need_codec(&self, header: &BatchHeader) -> bool {
        let reads_records = self.keys || self.max_timestamp || self.validate_compressed;
        self.codec.is_some() || (reads_records && header.codec() != Ok(Codec::None))
    }

    /// Validates a batch, whose checksum the caller verifies. `budget` is the remaining decompression budget in bytes.
    ///
    /// # Errors
    /// Returns the first rule violation.
    pub fn validate(&self, batch: &[u8], budget: &mut usize) -> ValidationResult {
        let header = BatchHeader::peek(batch)?;
        let own_codec = header.codec()?;
        let allowed =
            |timestamp| timestamp == NO_TIMESTAMP || (self.timestamps.0..=self.timestamps.1).contains(&timestamp);
        if own_codec != Codec::None && !self.need_codec(&header) {
            let is_allowed = allowed(header.base_timestamp) && allowed(header.max_timestamp);
            return if is_allowed { Ok(None) } else { Err(ValidationError::Timestamps(Vec::new())) };
        }
        let mut keyless = Vec::new();
        let mut mistimed = Vec::new();
        let mut max_timestamp = NO_TIMESTAMP;
        let mut is_consecutive = true;
        // A batch that is rewritten is decompressed twice, but counts against the budget once.
        let mut rewrite_budget = *budget;
        scan(batch, &header, budget, |index, record| {
            if self.keys && !record.has_key && keyless.len() < KEYLESS_MAX {
                keyless.push(index);
            }
            if !allowed(record.timestamp) && mistimed.len() < KEYLESS_MAX {
                mistimed.push(index);
            }
            max_timestamp = max_timestamp.max(record.timestamp);
            is_consecutive &= record.offset_delta == index;
        })?;
        if !mistimed.is_empty() {
            return Err(ValidationError::Timestamps(mistimed));
        }
        if !keyless.is_empty() {
            return Err(ValidationError::Keyless(keyless));
        }
        let (codec, level) = self.codec.unwrap_or((own_codec, None));
        let mut rewritten = match is_consecutive {
            false => Some(records::renumber(batch, codec, level, &mut rewrite_budget)?),
            true if self.codec.is_some() => Some(records::recompress(batch, codec, level, &mut rewrite_budget)?),
            true => None,
        };
        if let Some(rewritten) = rewritten.as_ref().filter(|rewritten| rewritten.len() > self.max_bytes) {
            return Err(ValidationError::TooLarge(rewritten.len()));
        }
        let is_header_right =
            header.max_timestamp == max_timestamp && header.timestamp_type() == TimestampType::CreateTime;
        if self.max_timestamp && !is_header_right {
            batch::set_max_timestamp(rewritten.get_or_insert_with(|| batch.to_vec()), max_timestamp);
        }
        Ok(rewritten)
    }
}

/// The batches of one request, each with its validation rules.
#[derive(Clone, Debug, Default)]
pub struct LogValidator(pub Vec<(Vec<u8>, ValidationRules)>);

impl LogValidator {
    /// Validates each batch and returns the results in order. This may take seconds.
    pub fn run(self) -> Vec<ValidationResult> {
        let mut budget = DECOMPRESSION_BUDGET_BYTES;
        self.0.into_iter().map(|(batch, rules)| rules.validate(&batch, &mut budget)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::compress::compress;
    use crate::record::{Builder, HEADER_BYTES};

    const DEFAULT: ValidationRules = ValidationRules {
        keys: false,
        codec: None,
        max_timestamp: true,
        max_bytes: 500,
        validate_compressed: true,
        timestamps: (0, 10_000),
    };
    const KEYS: ValidationRules = ValidationRules { keys: true, ..DEFAULT };

    fn timed(codec: Codec, timestamps: &[Millis]) -> Vec<u8> {
        let mut builder = Builder::new(codec, None);
        timestamps.iter().for_each(|timestamp| builder.push(*timestamp, None, Some(b"v"), &[(b"h", None)]));
        builder.finish()
    }

    /// The batch with another payload, under a valid length and checksum.
    fn with_payload(batch: &[u8], payload: &[u8]) -> Vec<u8> {
        let mut changed = [&batch[..HEADER_BYTES], payload].concat();
        BatchHeader::peek(batch).unwrap().seal(&mut changed);
        changed
    }

    fn validate(batch: &[u8]) -> ValidationResult {
        DEFAULT.validate(batch, &mut { UNPACKED_BYTES_MAX })
    }

    #[test]
    fn valid_batches_keep_their_bytes_and_truncated_ones_are_refused() {
        for codec in Codec::ALL {
            let batch = timed(codec, &[5, 9, NO_TIMESTAMP]);
            assert_eq!(validate(&batch), Ok(None), "{codec}");
            for end in HEADER_BYTES..batch.len() {
                let found = validate(&with_payload(&batch, &batch[HEADER_BYTES..end]));
                assert!(matches!(found, Err(ValidationError::Unreadable(_))), "{codec} cut at {end}: {found:?}");
            }
            let more_records = with_payload(&batch, &timed(codec, &[5, 9, 1, 2])[HEADER_BYTES..]);
            assert!(matches!(validate(&more_records), Err(ValidationError::Unreadable(_))), "{codec}");
        }
    }

    #[test]
    fn the_max_timestamp_in_the_header_is_corrected() {
        for (codec, claimed) in Codec::ALL.into_iter().flat_map(|codec| [-1, 6, 99_999].map(|claimed| (codec, claimed)))
        {
            let right = timed(codec, &[5, 9, 6]);
            let mut wrong = right.clone();
            batch::set_max_timestamp(&mut wrong, claimed);
            assert_eq!(validate(&wrong), Ok(Some(right.clone())), "{codec}");
            batch::stamp_append_time(&mut wrong, 9);
            assert_eq!(validate(&wrong), Ok(Some(right)), "{codec}");
        }
    }

    #[test]
    fn every_timestamp_is_checked() {
        assert_eq!(validate(&timed(Codec::Lz4, &[5, -7, 6, 10_001])), Err(ValidationError::Timestamps(vec![1, 3])));
    }

    #[test]
    fn wrong_offset_deltas_are_renumbered() {
        let one = timed(Codec::None, &[5]);
        for codec in Codec::ALL {
            let right = timed(codec, &[5, 5, 5]);
            let all_zero = with_payload(&right, &compress(codec, None, &one[HEADER_BYTES..].repeat(3)));
            assert_eq!(validate(&all_zero), Ok(Some(right)), "{codec}");
        }
    }

    #[test]
    fn lz4_with_dependent_blocks_is_refused() {
        let info = lz4_flex::frame::FrameInfo::new().block_mode(lz4_flex::frame::BlockMode::Linked);
        let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
        std::io::Write::write_all(&mut encoder, &timed(Codec::None, &[5])[HEADER_BYTES..]).unwrap();
        let batch = with_payload(&timed(Codec::Lz4, &[5]), &encoder.finish().unwrap());
        assert!(matches!(validate(&batch), Err(ValidationError::Unreadable(RecordError::Decompress { .. }))));
    }

    #[test]
    fn validation_can_be_turned_off_for_compressed_batches_only() {
        let off = ValidationRules { validate_compressed: false, max_timestamp: false, ..DEFAULT };
        for codec in Codec::ALL {
            let garbage = with_payload(&timed(codec, &[5]), b"not records");
            assert_eq!(off.validate(&garbage, &mut 0).is_ok(), codec != Codec::None, "{codec}");
        }
    }

    proptest::proptest! {
        #[test]
        fn accepted_batches_can_be_decoded(at: proptest::sample::Index, byte: u8) {
            let batch = timed(Codec::None, &[5, 9, 6]);
            let mut payload = batch[HEADER_BYTES..].to_vec();
            let at = at.index(payload.len());
            payload[at] = byte;
            let changed = with_payload(&batch, &payload);
            if let Ok(rewritten) = validate(&changed) {
                proptest::prop_assert!(records::validate(&rewritten.unwrap_or(changed), 1000).is_ok());
            }
        }
    }

    fn zeros(key: Option<&[u8]>) -> Vec<u8> {
        let mut builder = Builder::new(Codec::Zstd, None);
        builder.push(7, key, Some(&[0; 1000]), &[]);
        builder.finish()
    }

    #[test]
    fn each_batch_gets_its_own_validation_result() {
        let good = zeros(Some(b"k"));
        let mut untimed = zeros(Some(b"k"));
        batch::set_max_timestamp(&mut untimed, -1);
        let batches = vec![
            (good.clone(), KEYS),
            (zeros(None), KEYS),
            (good.clone(), ValidationRules { codec: Some((Codec::None, None)), ..KEYS }),
            (untimed, KEYS),
        ];
        let found =
            [Ok(None), Err(ValidationError::Keyless(vec![0])), Err(ValidationError::TooLarge(1071)), Ok(Some(good))];
        assert_eq!(LogValidator(batches).run(), found);
    }

    /// Otherwise one request could force the decompression of any number of invalid batches.
    #[test]
    fn failed_batches_consume_the_budget() {
        let mut budget = 900;
        let found = KEYS.validate(&zeros(Some(b"k")), &mut budget);
        assert_eq!((found, budget), (Err(RecordError::TooLarge { max_bytes: 900 }.into()), 0));
    }
}
