//! Lag in seconds: the age of the oldest record that a group has not processed.
//!
//! kqd's partition leaders report it. Other brokers do not, so that record is fetched from them.

use super::positions::{GroupOffsets, PartitionLag};
use crate::admin::configs::{Documented, Entity, describe_configs};
use crate::admin::guard_rails::values;
use crate::admin::topics::describe::sizes;
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::consumer::fetcher::{Fetched, Fetcher, Next};
use crate::records::consumer::limits::{Limits, OutOfRange};
use crate::records::consumer::offset_resolver::OffsetResolver;
use crate::records::consumer::range::Point;
use kq::api::describe_lag_times::{DescribeLagTimes, DescribeLagTimesRequest, LagPosition, POSITIONS_MAX};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::time::now_ms;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The [`LagTime::retention_ratio`] from which there is a warning. The alert has the same.
const RETENTION_RATIO_WARNING: f64 = 0.8;
const PARTITION_FETCH_BYTES_MAX: i32 = 128 << 10;
/// A search reads this many offsets, and this many times as many whenever they have no record.
const WINDOW_GROWTH: i64 = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LagTime {
    /// `None` if the record has no timestamp.
    pub age_ms: Option<i64>,
    /// At 1, retention may delete the record.
    pub retention_ratio: f64,
    /// The record is only in the remote store.
    pub is_estimate: bool,
}

impl LagTime {
    pub const NONE: LagTime = LagTime { age_ms: Some(0), retention_ratio: 0.0, is_estimate: false };

    pub fn max(self, other: LagTime) -> LagTime {
        LagTime {
            age_ms: self.age_ms.zip(other.age_ms).map(|(one, other)| one.max(other)),
            retention_ratio: self.retention_ratio.max(other.retention_ratio),
            is_estimate: self.is_estimate || other.is_estimate,
        }
    }

    pub fn retention_percent(self) -> i64 {
        (self.retention_ratio * 100.0) as i64
    }
}

/// A partition with lag, and whether its group is a share group.
type Behind<'a> = (&'a mut PartitionLag, bool);

/// Sets the time of each partition that can be looked up within `timeout`. Returns why one could not.
pub fn add_times(kafka: &mut Kafka, groups: &mut [GroupOffsets], timeout: Duration) -> Option<Failure> {
    let mut by_leader: BTreeMap<NodeId, Vec<Behind<'_>>> = BTreeMap::new();
    for GroupOffsets { described, partitions } in groups {
        let committed = partitions.iter().filter(|line| line.committed.is_some());
        let with_commit: BTreeSet<String> = committed.map(|line| key_of(line).0.clone()).collect_set();
        for line in partitions {
            let Some((topic, index)) = &line.partition else { continue };
            // librdkafka starts at the end of the log, and commits only where it has read a record.
            if line.committed.is_none() && with_commit.contains(topic) {
                line.time = Some(LagTime::NONE);
                continue;
            }
            match (kafka.cluster.leader(topic, *index), line.lag()) {
                (Err(ErrorCode::UnknownTopicOrPartition), _) | (_, Some(0)) => line.time = Some(LagTime::NONE),
                (Ok(leader), Some(_)) => by_leader.entry(leader.id).or_default().push((line, described.is_share())),
                _ => {}
            }
        }
    }
    let until = Instant::now() + timeout;
    let deadline = kafka.deadline();
    let mut failure = None;
    let mut by_topic: BTreeMap<String, Vec<&mut PartitionLag>> = BTreeMap::new();
    kafka.set_deadline(until);
    for (leader, mut lines) in by_leader {
        match kafka.link(To::Broker(leader)).map(|link| link.connection().version_of::<DescribeLagTimes>().is_ok()) {
            Ok(true) => {
                for lines in lines.chunks_mut(POSITIONS_MAX) {
                    failure = failure.or(ask_leader(kafka, leader, lines).err());
                }
            }
            // An older kqd has delays, which it does not subtract.
            Ok(false) => {
                let is_kqd = kafka.is_kqd();
                for (line, _) in lines.into_iter().filter(|(_, is_share)| !(is_kqd && *is_share)) {
                    by_topic.entry(key_of(line).0.clone()).or_default().push(line);
                }
            }
            Err(unreachable) => failure = failure.or(Some(unreachable)),
        }
    }
    for (topic, lines) in by_topic {
        kafka.set_deadline(until);
        failure = failure.or(read_times(kafka, &topic, lines, until).err());
    }
    kafka.set_deadline(deadline);
    failure
}

/// A sentence for each group and topic whose records retention is about to delete.
pub fn retention_warnings(offsets: &GroupOffsets) -> Vec<String> {
    let mut worst: BTreeMap<&str, LagTime> = BTreeMap::new();
    for (line, time) in offsets.partitions.iter().filter_map(|line| Some((line, line.time?))) {
        worst.entry(&key_of(line).0).and_modify(|most| *most = most.max(time)).or_insert(time);
    }
    let group = excerpt(&offsets.described.group);
    let near = worst.into_iter().filter(|(_, time)| time.retention_ratio >= RETENTION_RATIO_WARNING);
    let warning = |(topic, time): (&str, LagTime)| match time.retention_percent() {
        100.. => {
            format!("records of topic {topic} that group {group} has not processed are deleted, or due for deletion")
        }
        percent => {
            format!("group {group} is behind by {percent}% of what topic {topic} retains, and may soon miss records")
        }
    };
    near.map(warning).collect()
}

fn key_of(line: &PartitionLag) -> &TopicPartition {
    line.partition.as_ref().expect("only a partition has a time")
}

fn position_of(line: &PartitionLag) -> i64 {
    line.committed.as_ref().map_or(-1, |committed| committed.offset)
}

fn ask_leader(kafka: &mut Kafka, leader: NodeId, lines: &mut [Behind<'_>]) -> Result<(), Failure> {
    let mut request = DescribeLagTimesRequest::default();
    for (line, is_share) in lines.iter() {
        request.positions.push(LagPosition {
            topic_id: kafka.topic(&key_of(line).0)?.id,
            partition_index: key_of(line).1,
            offset: position_of(line),
            share_group: is_share.then(|| line.group.clone().into()),
        });
    }
    let answer = kafka.call::<DescribeLagTimes>(To::Broker(leader), &request)?;
    let response = answer.read()?;
    let mut result = Ok(());
    check(response.error_code, "the lag in seconds", None)?;
    for ((line, _), it) in lines.iter_mut().zip(response.times) {
        let age_ms = (it.age_ms >= 0).then_some(it.age_ms);
        let time = LagTime { age_ms, retention_ratio: it.retention_ratio, is_estimate: it.is_estimate };
        line.time = ErrorCode::from_code(it.error_code).is_none().then_some(time);
        result = result.and(check(it.error_code, format!("topic {}", key_of(line).0), None));
    }
    result
}

/// Fetches the first record at each position of one topic. That needs READ.
fn read_times(
    kafka: &mut Kafka,
    topic: &str,
    mut lines: Vec<&mut PartitionLag>,
    until: Instant,
) -> Result<(), Failure> {
    let keys = Vec::from_iter(lines.iter().map(|line| key_of(line).clone()).collect_set());
    let starts = OffsetResolver::new(kafka, 0).offsets(&keys, Point::Start)?;
    let stable_ends = OffsetResolver::new(kafka, 1).offsets(&keys, Point::End)?;
    let configs = describe_configs(kafka, &[Entity::Topic(topic.to_owned())], Documented::No)?.remove(0);
    let configs = values(&configs.unwrap_or_default());
    let deletes =
        configs.get(kq_config::declared!(Topic, "cleanup.policy")).is_some_and(|policy| policy.contains("delete"));
    let limit =
        |name: &str| configs.get(name)?.parse::<u64>().ok().filter(|_| deletes).map(|limit| limit.max(1) as f64);
    let sizes = limit(kq_config::declared!(Topic, "retention.bytes"))
        .and_then(|_| sizes(kafka, &keys).ok())
        .unwrap_or_default();
    let sizes: BTreeMap<TopicPartition, i64> = sizes.into_iter().map(|size| (size.key, size.bytes)).collect_map();

    let limits = Limits {
        partition_max_bytes: PARTITION_FETCH_BYTES_MAX,
        min_bytes: 1,
        keep_aborted: false,
        out_of_range: OutOfRange::Fail,
        ..Limits::from_settings(kafka.settings(), None)?
    };
    // Brokers name aborted transactions only in a read_committed fetch, which ends at the last stable offset.
    let mut fetchers =
        [1, 0].map(|isolation_level| Fetcher::at(BTreeMap::new(), None, Limits { isolation_level, ..limits }));
    while !lines.is_empty() {
        // A fetch has one offset for each partition.
        let mut unread: BTreeMap<TopicPartition, Range<i64>> = BTreeMap::new();
        let range = |line: &PartitionLag| position_of(line).max(starts[key_of(line)])..line.end.unwrap_or(0);
        let round: Vec<_> = lines
            .extract_if(.., |line| *unread.entry(key_of(line).clone()).or_insert(range(line)) == range(line))
            .collect();
        let found = first_timestamps(kafka, &mut fetchers, unread, &stable_ends, until)?;
        for line in round {
            let key = key_of(line);
            let unread = range(line);
            // One missing offset may have been a transaction marker.
            let is_overtaken = position_of(line) >= 0 && unread.start - position_of(line) > 1;
            let time = found.get(&key.1).map(|timestamp| {
                let age_ms = (*timestamp >= 0).then(|| (now_ms() - timestamp).max(0));
                let by_time = age_ms
                    .zip(limit(kq_config::declared!(Topic, "retention.ms")))
                    .map_or(0.0, |(age, limit)| age as f64 / limit);
                let share = (unread.end - unread.start) as f64 / (unread.end - starts[key]) as f64;
                let by_size = sizes
                    .get(key)
                    .zip(limit(kq_config::declared!(Topic, "retention.bytes")))
                    .map_or(0.0, |(size, limit)| *size as f64 * share / limit);

                LagTime {
                    age_ms,
                    retention_ratio: by_time.max(by_size).max(f64::from(is_overtaken)),
                    is_estimate: false,
                }
            });
            line.time = Some(time.unwrap_or(LagTime { retention_ratio: f64::from(is_overtaken), ..LagTime::NONE }));
        }
    }
    Ok(())
}

/// The timestamp of the first record in each partition's range, if there is one.
fn first_timestamps(
    kafka: &mut Kafka,
    fetchers: &mut [Fetcher; 2],
    mut unread: BTreeMap<TopicPartition, Range<i64>>,
    stable_ends: &BTreeMap<TopicPartition, i64>,
    until: Instant,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let mut found = BTreeMap::new();
    let mut width = WINDOW_GROWTH;
    loop {
        unread.retain(|key, range| !range.is_empty() && !found.contains_key(&key.1));
        if unread.is_empty() {
            return Ok(found);
        }
        let mut windows = [(); 2].map(|()| (BTreeMap::new(), BTreeMap::new()));
        for (key, range) in &mut unread {
            let is_stable = range.start < stable_ends[key];
            let end = range.start.saturating_add(width).min(range.end).min(if is_stable {
                stable_ends[key]
            } else {
                i64::MAX
            });
            let (from, to) = &mut windows[usize::from(!is_stable)];
            from.insert(key.clone(), std::mem::replace(&mut range.start, end));
            to.insert(key.clone(), end);
        }
        for (fetcher, (from, to)) in fetchers.iter_mut().zip(windows).filter(|(_, (from, _))| !from.is_empty()) {
            fetcher.seek(from, to);
            let mut keep_first = |fetched: Fetched<'_>| {
                found.entry(fetched.partition).or_insert(fetched.record.timestamp);
                Ok(Next::More)
            };
            while fetcher.poll(kafka, &Silent, &mut keep_first)? == Next::More {
                if Instant::now() >= until {
                    return Err(Failure::timed_out("the brokers did not return the records in time"));
                }
            }
        }
        width = width.saturating_mul(WINDOW_GROWTH);
    }
}
