//! Reports the records that a share group has passed unprocessed and without a dead letter.

use crate::admin::groups::positions::GroupOffsets;
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::offsets::{EARLIEST, list_offsets};
use kq::api::describe_share_drops::{DescribeShareDrops, DescribeShareDropsRequest};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_config::excerpt;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time limit for each broker.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The counts of one topic, in the order of [`REASONS`], and the time of the last record.
type Drops = ([i64; 4], i64);
const REASONS: [&str; 4] =
    ["deleted before they were processed", "rejected", "at the delivery limit", "removed by compaction"];

pub(super) fn warnings(kafka: &mut Kafka, offsets: &GroupOffsets) -> Vec<String> {
    let group = &offsets.described.group;
    let mut warnings = Vec::new();
    let mut by_topic = BTreeMap::new();
    let name = excerpt(group);
    // A broker keeps its counts when it loses a partition.
    for broker in Vec::from_iter(kafka.cluster.brokers.keys().copied()) {
        if let Err(failure) = kafka.with_timeout(TIMEOUT, |kafka| ask(kafka, group, broker, &mut by_topic)) {
            warnings.push(format!("cannot ask broker {broker} whether group {name} has dropped records: {failure}"));
        }
    }
    for (topic, (counts, last_at)) in by_topic {
        let parts =
            counts.iter().zip(REASONS).filter(|(count, _)| **count > 0).map(|(count, why)| format!("{count} {why}"));
        warnings.push(format!(
            "group {name} has dropped records of {topic} without a dead letter since the brokers started: {}; the last at {}",
            Vec::from_iter(parts).join(", "),
            format_time(last_at)
        ));
    }
    for (topic, count) in kafka.with_timeout(TIMEOUT, |kafka| deleted_ahead(kafka, offsets)).unwrap_or_default() {
        warnings.push(format!(
            "group {name} will skip up to {count} records of {topic}, which were deleted before it processed them"
        ));
    }
    warnings
}

fn ask(kafka: &mut Kafka, group: &str, broker: NodeId, by_topic: &mut BTreeMap<String, Drops>) -> Result<(), Failure> {
    if !kafka.is_kqd() || kafka.link(To::Broker(broker))?.connection().version_of::<DescribeShareDrops>().is_err() {
        return Ok(());
    }
    let answer =
        kafka.call::<DescribeShareDrops>(To::Broker(broker), &DescribeShareDropsRequest { group_id: group.into() })?;
    let response = answer.read()?;
    check(response.error_code, format!("broker {broker}"), None)?;
    for found in &response.topics {
        let (counts, last_at) = by_topic.entry(found.topic.to_string()).or_default();
        for (total, count) in counts.iter_mut().zip([found.deleted, found.rejected, found.exhausted, found.compacted]) {
            *total = total.saturating_add(count);
        }
        *last_at = now_ms().saturating_sub(found.age_ms).max(*last_at);
    }
    Ok(())
}

/// The offsets of each topic from the group's start to the log's. A leader counts them only once the group fetches.
fn deleted_ahead(kafka: &mut Kafka, offsets: &GroupOffsets) -> Result<BTreeMap<String, i64>, Failure> {
    let starts =
        offsets.partitions.iter().filter_map(|row| Some((row.partition.clone()?, row.committed.as_ref()?.offset)));
    let (keys, starts): (Vec<TopicPartition>, Vec<i64>) = starts.filter(|(_, start)| *start >= 0).unzip();
    let earliest = list_offsets(kafka, &keys, EARLIEST)?;
    let mut by_topic = BTreeMap::new();
    for (key, start) in keys.into_iter().zip(starts) {
        if let Some(Ok((first, _))) = earliest.get(&key)
            && *first > start
        {
            *by_topic.entry(key.0).or_default() += first - start;
        }
    }
    Ok(by_topic)
}
