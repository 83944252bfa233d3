//! The size of a copy against the target's `retention.bytes`. A copy compresses the records anew, so it can be much larger
//! than its source.

use super::target::Target;
use super::{READ_UNCOMMITTED, Ranges, Side};
use crate::client::admin::topics::describe::sizes;
use crate::client::connection::TopicPartition;
use crate::client::procedures::mirror::verify::fetch;
use crate::client::records::consumer::range::Point;
use crate::client::records::producer::config::ProducerConfig;
use crate::failure::Failure;
use kq::record::batch::UNPACKED_BYTES_MAX;
use kq::record::{Builder, batches, decode};
use std::ops::Range;

/// The number of partitions whose first and middle batches are compressed for the estimate, and the size of each sample.
const SAMPLED_PARTITIONS_MAX: usize = 4;
const SAMPLE_BYTES: i32 = 512 << 10;

/// Estimates the largest partition of the target after the copy. `None` if a size cannot be read.
pub(super) fn estimate(source: &mut Side, found: &Target, ranges: &Ranges) -> Option<i64> {
    let partitions: Vec<i32> = ranges.keys().copied().collect();
    let largest = largest_partition(source, &partitions)?;

    let mut stored = 0;
    let mut copied = 0;
    for (index, range) in ranges.iter().filter(|(_, range)| !range.is_empty()).take(SAMPLED_PARTITIONS_MAX) {
        for offset in [range.start, range.start.midpoint(range.end)] {
            let (before, after) =
                recompress(&fetch(&mut source.kafka, &(source.topic.clone(), *index), offset, SAMPLE_BYTES).ok()?)?;
            stored += before;
            copied += after;
        }
    }
    let growth = copied as f64 / stored.max(1) as f64;
    let merged = found.source_partitions.div_ceil(found.partitions);
    Some((largest as f64 * growth * merged as f64) as i64 + found.earlier_bytes?)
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
    let keys: Vec<TopicPartition> = partitions.iter().map(|index| side.key(*index)).collect();
    side.kafka.reset_deadline();
    sizes(&mut side.kafka, &keys).ok()?.iter().map(|size| size.bytes).max()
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
