//! Checks that a trim by time deletes only records whose age is known.
//!
//! A lookup by time passes over records without a timestamp, as clients before Kafka 0.10 write them. Such a record is known
//! to be old only if a later one has an old timestamp. So the last record below each new start must have a timestamp.

use crate::connection::{Kafka, TopicPartition};
use crate::records::consumer::reader::{Reader, log_offsets};
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use std::collections::BTreeMap;

/// Markers and compaction leave offsets without a record, so the search backwards widens by this factor.
const WINDOW_GROWTH: i64 = 16;

/// `time` and `targets` are those of [`target_offsets`](super::trim::target_offsets).
pub fn check_ages(kafka: &mut Kafka, time: Option<i64>, targets: &BTreeMap<TopicPartition, i64>) -> Safety {
    if time.is_none_or(|time| time < 0) {
        return Safety::Safe;
    }
    let seen = targets.iter().try_for_each(|(partition, target)| require_timestamp(kafka, partition, *target));
    let seen = seen.map_err(|failure| match failure.is_authorization() {
        true => failure.hint("a trim by time needs READ on the topic, to find records without a timestamp"),
        false => failure,
    });
    Safety::if_seen("the records are older than that time", seen)
}

fn require_timestamp(kafka: &mut Kafka, partition: &TopicPartition, target: i64) -> Result<(), Failure> {
    let start = log_offsets(kafka, partition)?.start;
    let mut reader = Reader::new(kafka)?;
    let mut end = target;
    let mut width = 1;
    while end > start {
        let from = end.saturating_sub(width).max(start);
        let mut last = None;
        kafka.reset_deadline();
        reader.read(kafka, partition, from..end, &mut |record| last = Some((record.offset, record.timestamp)))?;
        match last {
            Some((_, 0..)) => return Ok(()),
            Some((offset, _)) => {
                let (topic, index) = partition;
                let message =
                    format!("the record at offset {offset} of {topic}-{index} has no timestamp, so it may be new");
                return Err(Failure::new("NO_TIMESTAMP", message).hint("name an offset instead of a time"));
            }
            None => {}
        }
        end = from;
        width = width.saturating_mul(WINDOW_GROWTH);
    }
    Ok(())
}
