//! The part of validation that needs no topic settings, so that a network thread can run it before the core sees the
//! request. A summary can only accept batches. Every rejection and every rewrite comes from [`super::inspect`].

use super::batch::{BatchHeader, NO_TIMESTAMP, TimestampType, check_produced};
use super::compress::Codec;
use super::inspect::ValidationRules;
use super::scan::scan;
use crate::types::Millis;

/// The budget charged for setting up a decoder, in bytes. It bounds the number of batches that are decompressed.
pub const DECODER_COST_BYTES: usize = 4 << 10;

/// Describes batches that have passed [`check_produced`], and whose records are readable and need no correction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidationSummary {
    has_keyless: bool,
    /// The range of the records' timestamps, without [`NO_TIMESTAMP`].
    earliest: Millis,
    latest: Millis,
    /// The decompression budget that the batches used.
    pub decompressed_bytes: usize,
}

impl ValidationSummary {
    pub const EMPTY: ValidationSummary =
        ValidationSummary { has_keyless: false, earliest: Millis::MAX, latest: Millis::MIN, decompressed_bytes: 0 };

    /// Adds a batch. Returns `None` if it is invalid, needs a correction, or decompresses to more than `budget`.
    pub fn with_batch(mut self, batch: &[u8], budget: &mut usize) -> Option<ValidationSummary> {
        let header = check_produced(batch).ok()?;
        let budget_before = *budget;
        if header.codec() != Ok(Codec::None) {
            *budget = budget.checked_sub(DECODER_COST_BYTES)?;
        }
        let mut max_timestamp = NO_TIMESTAMP;
        let mut is_consecutive = true;
        let scanned = scan(batch, &header, budget, |index, record| {
            self.has_keyless |= !record.has_key;
            if record.timestamp != NO_TIMESTAMP {
                self.earliest = self.earliest.min(record.timestamp);
                self.latest = self.latest.max(record.timestamp);
            }
            max_timestamp = max_timestamp.max(record.timestamp);
            is_consecutive &= record.offset_delta == index;
        });
        self.decompressed_bytes += budget_before - *budget;
        let is_header_right =
            header.max_timestamp == max_timestamp && header.timestamp_type() == TimestampType::CreateTime;
        (scanned.is_ok() && is_consecutive && is_header_right).then_some(self)
    }

    /// Whether `rules` are known to accept the summarized batch with this header unchanged.
    pub fn satisfies(&self, rules: &ValidationRules, header: &BatchHeader) -> bool {
        // Rules that do not read the records check the header's timestamps instead.
        let reads_records = rules.need_codec(header) || header.codec() == Ok(Codec::None);
        let has_required_keys = !(rules.keys && self.has_keyless);
        let is_in_time = rules.timestamps.0 <= self.earliest && self.latest <= rules.timestamps.1;
        reads_records && rules.codec.is_none() && has_required_keys && is_in_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Builder, HEADER_BYTES};

    const RULES: ValidationRules = ValidationRules {
        keys: false,
        codec: None,
        max_timestamp: true,
        max_bytes: 500,
        validate_compressed: true,
        timestamps: (5, 9),
    };

    fn batch(codec: Codec, key: Option<&[u8]>, timestamps: &[Millis]) -> Vec<u8> {
        let mut builder = Builder::new(codec, None);
        timestamps.iter().for_each(|timestamp| builder.push(*timestamp, key, Some(b"v"), &[]));
        builder.finish()
    }

    fn is_accepted(batch: &[u8], rules: &ValidationRules) -> bool {
        let summary = ValidationSummary::EMPTY.with_batch(batch, &mut 100_000);
        summary.is_some_and(|summary| summary.satisfies(rules, &BatchHeader::peek(batch).unwrap()))
    }

    #[test]
    fn a_summary_accepts_the_batches_that_validation_leaves_unchanged() {
        let all_rules = [
            RULES,
            ValidationRules { keys: true, ..RULES },
            ValidationRules { codec: Some((Codec::Gzip, None)), ..RULES },
        ];
        for codec in Codec::ALL {
            for key in [None, Some(&b"k"[..])] {
                for timestamps in [[5, 9, NO_TIMESTAMP], [5, 10, 6], [6, 4, 6]] {
                    let batch = batch(codec, key, &timestamps);
                    for rules in &all_rules {
                        assert_eq!(is_accepted(&batch, rules), rules.validate(&batch, &mut 100_000) == Ok(None));
                    }
                }
            }
        }
    }

    #[test]
    fn a_changed_byte_is_accepted_only_if_validation_accepts_it() {
        let good = batch(Codec::None, None, &[5, 9, 6]);
        for at in HEADER_BYTES..good.len() {
            let mut changed = good.clone();
            changed[at] ^= 2;
            assert!(!is_accepted(&changed, &RULES), "the checksum is wrong");
            BatchHeader::peek(&good).unwrap().seal(&mut changed);
            assert_eq!(is_accepted(&changed, &RULES), RULES.validate(&changed, &mut 0) == Ok(None), "byte {at}");
        }
    }

    #[test]
    fn decompression_stays_within_the_budget() {
        let batch = batch(Codec::Zstd, None, &[5, 9]);
        let needed = ValidationSummary::EMPTY.with_batch(&batch, &mut 100_000).unwrap().decompressed_bytes;
        for (mut budget, fits) in [(0, false), (needed - 1, false), (needed, true)] {
            assert_eq!(ValidationSummary::EMPTY.with_batch(&batch, &mut budget).is_some(), fits);
        }
    }
}
