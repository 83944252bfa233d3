//! Recognizes how the source's producers place their keys. A copy into another number of partitions places them alike, so
//! that the producers' later records and tombstones reach the partition that has the key.

use super::Side;
use super::checks::{SAMPLE_BYTES, SAMPLE_OFFSETS};
use crate::records::consumer::limits::Limits;
use crate::records::consumer::range::{self, Point};
use crate::records::consumer::reader::read_ranges;
use crate::records::producer::partitioner::Partitioner;
use kq_cli_base::failure::Failure;
use std::collections::BTreeSet;

/// A few keys may have been written by hand, or before the topic got more partitions.
const AGREEMENT_PERCENT_MIN: usize = 90;
/// How many more keys a partitioner must explain than each other one. A wrong partitioner explains a key by chance at
/// most every second time, so it gets this lead in fewer than one of 1,000 samples.
const LEAD_KEYS_MIN: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyPlacement {
    /// Both topics have as many partitions, so each record keeps its own.
    Kept,
    Recognized(Partitioner),
    /// No partitioner explains the sample, or the sample does not rule out the others.
    Assumed(Partitioner),
}

impl KeyPlacement {
    /// Samples the newest records of all partitions, whichever are copied, so that a resumed copy decides alike.
    ///
    /// # Errors
    /// The source cannot be read.
    pub(super) fn find(source: &mut Side, partitions: usize) -> Result<KeyPlacement, Failure> {
        let indexes: Vec<i32> = (0..).take(partitions).collect();
        let (all, _) = source.resolve(&indexes, range::Range { from: Point::Start, to: None })?;
        let newest = all
            .iter()
            .map(|(index, range)| (source.key(*index), range.start.max(range.end - SAMPLE_OFFSETS)..range.end));
        let newest = newest.collect();
        let limits = Limits { partition_max_bytes: SAMPLE_BYTES, ..source.limits()? };

        let mut sample = BTreeSet::new();
        read_ranges(&mut source.kafka, &newest, limits, &mut |fetched| {
            if let Some(key) = fetched.record.key.filter(|key| !key.is_empty()) {
                sample.insert((key.to_vec(), fetched.partition));
            }
        })?;
        Ok(KeyPlacement::of_sample(&sample, partitions))
    }

    /// `sample` has keys with their partitions. It is a set, because a key that repeats is no further evidence.
    fn of_sample(sample: &BTreeSet<(Vec<u8>, i32)>, partitions: usize) -> KeyPlacement {
        let mut agreements = Partitioner::ALL.map(|partitioner| {
            let explained = sample.iter().filter(|(key, index)| partitioner.place(key, partitions) as i32 == *index);
            (partitioner, explained.count())
        });
        agreements.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let [(best, most), (_, next), ..] = agreements;

        let is_likely = |count: usize| count * 100 >= sample.len() * AGREEMENT_PERCENT_MIN;
        if !is_likely(most) {
            KeyPlacement::Assumed(Partitioner::Murmur2)
        } else if is_likely(next) || most - next < LEAD_KEYS_MIN {
            KeyPlacement::Assumed(best)
        } else {
            KeyPlacement::Recognized(best)
        }
    }

    pub(super) fn partitioner(self) -> Option<Partitioner> {
        match self {
            KeyPlacement::Kept => None,
            KeyPlacement::Recognized(partitioner) | KeyPlacement::Assumed(partitioner) => Some(partitioner),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placement(partitioner: Partitioner, keys: usize, partitions: usize) -> KeyPlacement {
        let placed = (0..keys).map(|number| {
            let key = format!("user-{number}").into_bytes();
            let index = partitioner.place(&key, partitions) as i32;
            (key, index)
        });
        KeyPlacement::of_sample(&placed.collect(), partitions)
    }

    #[test]
    fn a_partitioner_is_recognized_only_if_the_others_are_ruled_out() {
        for partitioner in Partitioner::ALL {
            assert_eq!(placement(partitioner, 100, 3), KeyPlacement::Recognized(partitioner));
            assert_eq!(placement(partitioner, 100, 1), KeyPlacement::Assumed(Partitioner::Murmur2));
            for keys in 0..LEAD_KEYS_MIN {
                assert!(matches!(placement(partitioner, keys, 3), KeyPlacement::Assumed(_)), "{keys}");
            }
        }
    }
}
