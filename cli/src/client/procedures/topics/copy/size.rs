//! The size of a copy against the target's `retention.bytes`. A copy recompresses the records, so it can be much larger
//! than its source.

use super::target::Target;
use super::{READ_UNCOMMITTED, Ranges, Side};
use crate::admin::topics::describe::sizes;
use crate::connection::TopicPartition;
use crate::procedures::mirror::verify::fetch;
use crate::records::consumer::range::Point;
use crate::records::producer::config::ProducerConfig;
use kq_base::collections::{CollectSet, SharedSort};
use kq_base::record::batch::UNPACKED_BYTES_MAX;
use kq_base::record::{Builder, batches, decode};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::ops::Range;

/// This many partitions with the most bytes are sampled, and as many with the most records.
const SAMPLED_PARTITIONS_MAX: usize = 4;
const SAMPLE_BYTES: i32 = 512 << 10;

/// Estimates the largest partition of the target after the copy. `None` if a size cannot be read.
pub(super) fn estimate(source: &mut Side, found: &Target, ranges: &Ranges) -> Option<i64> {
    let stored = partition_sizes(source, &Vec::from_iter(ranges.keys().copied()))?;
    let mut partitions: Vec<i32> = ranges.keys().copied().filter(|index| !ranges[index].is_empty()).collect();
    partitions.shared_sort_by(|a, b| stored.get(b).cmp(&stored.get(a)));
    let mut sampled = partitions.iter().copied().take(SAMPLED_PARTITIONS_MAX).collect_set();
    let records = |index: &i32| ranges[index].end - ranges[index].start;
    partitions.shared_sort_by(|a, b| records(b).cmp(&records(a)));
    sampled.extend(partitions.into_iter().take(SAMPLED_PARTITIONS_MAX));

    let mut largest = 0;
    for index in sampled {
        let bytes = *stored.get(&index)? as f64 * growth(source, index, &ranges[&index])?;
        largest = largest.max(bytes as i64);
    }
    let merged = found.source_partitions.div_ceil(found.partitions);
    Some(largest * merged as i64 + found.earlier_bytes?)
}

/// The factor by which a copy enlarges the first and the middle batches of a range.
fn growth(source: &mut Side, index: i32, range: &Range<i64>) -> Option<f64> {
    let mut stored = 0;
    let mut copied = 0;
    for offset in [range.start, range.start.midpoint(range.end)] {
        let batches = fetch(&mut source.kafka, &(source.topic.clone(), index), offset, SAMPLE_BYTES).ok()?;
        let (before, after) = recompress(&batches)?;
        stored += before;
        copied += after;
    }
    Some(copied as f64 / stored.max(1) as f64)
}

/// The size of the whole batches in `bytes`, and that of their records as a copy writes them.
fn recompress(bytes: &[u8]) -> Option<(usize, usize)> {
    let config = ProducerConfig::for_copies();
    let new_batch = || Builder::new(config.compression.codec, config.compression.level);
    let mut builder = new_batch();
    let mut stored = 0;
    let mut copied = 0;
    for (_, batch) in batches(bytes).map_while(Result::ok).filter(|(header, _)| !header.is_control()) {
        stored += batch.len();
        for record in decode(batch, UNPACKED_BYTES_MAX).ok()?.iter().flatten() {
            let headers: Vec<_> = record.headers.clone().collect();
            builder.push(record.timestamp, record.key, record.value, &headers);
            if builder.size() >= config.batch_bytes {
                copied += std::mem::replace(&mut builder, new_batch()).finish().len();
            }
        }
    }
    if !builder.is_empty() {
        copied += builder.finish().len();
    }
    Some((stored, copied))
}

/// `None` if the brokers do not show the sizes.
pub(super) fn largest_partition(side: &mut Side, partitions: &[i32]) -> Option<i64> {
    partition_sizes(side, partitions)?.into_values().max()
}

/// The bytes of each partition's largest replica.
fn partition_sizes(side: &mut Side, partitions: &[i32]) -> Option<BTreeMap<i32, i64>> {
    let keys: Vec<TopicPartition> = partitions.iter().map(|index| side.key(*index)).collect();
    side.kafka.reset_deadline();
    let mut largest = BTreeMap::new();
    for size in sizes(&mut side.kafka, &keys).ok()? {
        let bytes = largest.entry(size.key.1).or_insert(0);
        *bytes = size.bytes.max(*bytes);
    }
    Some(largest)
}

/// Finds out whether the target's retention has deleted copied records, or is going to because of their size.
///
/// # Errors
/// The target does not answer.
pub fn find_loss(target: &mut Side, found: &Target) -> Result<Option<Failure>, Failure> {
    let name = target.topic.clone();
    let partitions: Vec<i32> = (0..).take(found.partitions).collect();
    let starts = target.offsets(&partitions, Point::Start, READ_UNCOMMITTED)?;
    let earlier_end = |at: usize| found.earlier_offsets.get(at).map_or(0, |offsets: &Range<i64>| offsets.end);
    let deleted: i64 = starts.iter().enumerate().map(|(at, start)| (start - earlier_end(at)).max(0)).sum();
    if deleted > 0 {
        let failure =
            Failure::new("COPY_INCOMPLETE", format!("{name} has already deleted {deleted} of the copied records"));
        return Ok(Some(failure.hint("copy them again, to a topic with a larger retention.ms or retention.bytes")));
    }

    let Some(limit) = found.settings.size_limit() else { return Ok(None) };
    let Some(bytes) = largest_partition(target, &partitions).filter(|bytes| *bytes > limit) else { return Ok(None) };
    let message =
        format!("a partition of {name} has {bytes} bytes, so its retention.bytes of {limit} may delete copied records");
    let hint = format!("raise it now: `kq config set topic {name} retention.bytes={}`", bytes + bytes / 10);
    Ok(Some(Failure::new("COPY_INCOMPLETE", message).hint(hint)))
}
