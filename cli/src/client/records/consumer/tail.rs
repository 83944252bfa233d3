//! Finds where the last records of partitions begin. Markers, hidden records and compaction leave offsets without one.

use super::limits::Limits;
use super::offset_resolver::{OffsetResolver, TopicPartition};
use super::range::Point;
use super::reader::read_ranges;
use crate::connection::Kafka;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::is_stopping;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// Each round reads this many times as many offsets as the last.
const WINDOW_GROWTH: i64 = 4;

/// The offset from which each partition has `count` records before its offset in `ends`, or else its start.
///
/// # Errors
/// A partition cannot be read.
pub(crate) fn tail_starts(
    kafka: &mut Kafka,
    ends: &BTreeMap<TopicPartition, i64>,
    count: i64,
    limits: Limits,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let partitions: Vec<TopicPartition> = ends.keys().cloned().collect();
    let log_starts = OffsetResolver::new(kafka, limits.isolation_level).offsets(&partitions, Point::Start)?;
    let mut starts = ends.clone();
    let mut missing: BTreeMap<TopicPartition, usize> = BTreeMap::new();
    for (partition, end) in ends {
        if end - log_starts[partition] <= count {
            starts.insert(partition.clone(), log_starts[partition]);
        } else if count > 0 {
            missing.insert(partition.clone(), count as usize);
        }
    }

    let mut window = count;
    while !missing.is_empty() && !is_stopping() {
        let before = |key: &TopicPartition| starts[key].saturating_sub(window).max(log_starts[key])..starts[key];
        let ranges: BTreeMap<TopicPartition, Range<i64>> =
            missing.keys().map(|key| (key.clone(), before(key))).collect();
        let found = last_offsets(kafka, &ranges, &missing, limits)?;
        missing.retain(|key, lacking| {
            let offsets = found.get(key);
            *lacking -= offsets.map_or(0, VecDeque::len);
            let first = offsets.and_then(VecDeque::front).filter(|_| *lacking == 0);
            starts.insert(key.clone(), first.copied().unwrap_or(ranges[key].start));
            *lacking > 0 && ranges[key].start > log_starts[key]
        });
        window = window.saturating_mul(WINDOW_GROWTH);
    }
    Ok(starts)
}

/// The offsets of the last records in each range, as many as `wanted` says.
fn last_offsets(
    kafka: &mut Kafka,
    ranges: &BTreeMap<TopicPartition, Range<i64>>,
    wanted: &BTreeMap<TopicPartition, usize>,
    limits: Limits,
) -> Result<BTreeMap<TopicPartition, VecDeque<i64>>, Failure> {
    let mut found: BTreeMap<TopicPartition, VecDeque<i64>> = BTreeMap::new();
    read_ranges(kafka, ranges, limits, &mut |fetched| {
        let key = (fetched.topic.to_owned(), fetched.partition);
        let count = wanted[&key];
        let offsets = found.entry(key).or_default();
        if offsets.len() == count {
            offsets.pop_front();
        }
        offsets.push_back(fetched.record.offset);
    })?;
    Ok(found)
}
