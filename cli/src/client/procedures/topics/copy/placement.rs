//! Recognizes how the source's producers place their keys. A copy into another number of partitions places them alike, so
//! that the producers' later records and tombstones reach the partition that has the key.

use super::Side;
use super::checks::{SAMPLE_BYTES, SAMPLE_OFFSETS};
use crate::records::consumer::limits::Limits;
use crate::records::consumer::range::{self, Point};
use crate::records::consumer::reader::read_ranges;
use crate::records::producer::partitioner::Partitioner;
use kq_cli_base::failure::Failure;

/// A few keys may have been written by hand, or before the topic got more partitions.
const AGREEMENT_PERCENT_MIN: usize = 90;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyPlacement {
    /// Both topics have as many partitions, so each record keeps its own.
    Kept,
    Recognized(Partitioner),
    /// No partitioner explains the sample, or several do.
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

        let mut keys = 0;
        let mut agreements = Partitioner::ALL.map(|partitioner| (partitioner, 0));
        read_ranges(&mut source.kafka, &newest, limits, &mut |fetched| {
            let Some(key) = fetched.record.key.filter(|key| !key.is_empty()) else { return };
            keys += 1;
            for (partitioner, count) in &mut agreements {
                *count += usize::from(partitioner.place(key, partitions) as i32 == fetched.partition);
            }
        })?;

        agreements.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let is_likely = |count: usize| count * 100 >= keys * AGREEMENT_PERCENT_MIN;
        let [(best, most), (_, next), ..] = agreements;
        Ok(match (is_likely(most), is_likely(next)) {
            (true, false) => KeyPlacement::Recognized(best),
            (true, true) => KeyPlacement::Assumed(best),
            (false, _) => KeyPlacement::Assumed(Partitioner::Murmur2),
        })
    }

    pub(super) fn partitioner(self) -> Option<Partitioner> {
        match self {
            KeyPlacement::Kept => None,
            KeyPlacement::Recognized(partitioner) | KeyPlacement::Assumed(partitioner) => Some(partitioner),
        }
    }
}
