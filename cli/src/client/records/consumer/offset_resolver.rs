//! Resolves start and end positions to offsets by sending ListOffsets to each partition's leader.

use super::range::Point;
use crate::connection::{Kafka, To};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::client::{Verdict, verdict};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// A topic name and partition index.
pub type TopicPartition = (String, i32);

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

const SURVIVOR_HINT: &str = "if this broker is the last survivor, it cannot look up the end of a log or a time; use \
    --from-beginning or numbers, as in --offset 42 or --offset 42:100";

/// Looks up offsets and caches the results.
pub struct OffsetResolver<'k> {
    kafka: &'k mut Kafka,
    isolation_level: i8,
    /// Treat a log as endless if its leader refuses to report the end.
    is_end_optional: bool,
    cache: BTreeMap<i64, BTreeMap<TopicPartition, i64>>,
}

impl<'k> OffsetResolver<'k> {
    pub fn new(kafka: &'k mut Kafka, isolation_level: i8) -> Self {
        OffsetResolver { kafka, isolation_level, is_end_optional: false, cache: BTreeMap::new() }
    }

    /// Like [`OffsetResolver::offsets`], for a reader that copes with an offset beyond the end. It can thus read from
    /// a last survivor, which serves committed records but cannot know whether another leader has more.
    pub(super) fn read_positions(
        &mut self,
        partitions: &[TopicPartition],
        point: Point,
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let isolation_level = match point {
            Point::At(_) => 0,
            Point::AfterStart(_) => self.isolation_level,
            Point::Start => return self.offsets(partitions, point),
            Point::End | Point::BeforeEnd(_) | Point::Time(_) => {
                return self.offsets(partitions, point).map_err(|failure| {
                    let is_refused = failure.is(ErrorCode::NotLeaderOrFollower);
                    if is_refused { failure.and_hint(SURVIVOR_HINT) } else { failure }
                });
            }
        };
        let mut resolver = OffsetResolver::new(self.kafka, isolation_level);
        resolver.is_end_optional = true;
        resolver.offsets(partitions, point)
    }

    /// The offset of `point` in each partition, clamped to the available range.
    ///
    /// # Errors
    /// Fails if a leader cannot be reached.
    pub fn offsets(
        &mut self,
        partitions: &[TopicPartition],
        point: Point,
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let start = self.list_offsets(partitions, EARLIEST)?;
        let end = match point {
            // A broker without a quorum serves records, but not its latest offset.
            Point::Start => start.clone(),
            // Clamping to the last stable offset would deliver records that precede the requested offset.
            Point::At(_) if self.isolation_level != 0 => {
                OffsetResolver::new(self.kafka, 0).list_offsets(partitions, LATEST)?
            }
            _ => self.list_offsets(partitions, LATEST)?,
        };
        let found = match point {
            Point::Time(time) => self.list_offsets(partitions, time.max(0))?,
            _ => BTreeMap::new(),
        };
        let mut offsets = BTreeMap::new();
        for partition in partitions {
            let at = |of: &BTreeMap<TopicPartition, i64>| of.get(partition).copied().unwrap_or(-1);
            let start = at(&start);
            let end = at(&end);
            let offset = match point {
                Point::Start => start,
                Point::End => end,
                Point::At(offset) => offset,
                Point::BeforeEnd(count) => end.saturating_sub(count),
                Point::AfterStart(count) => start.saturating_add(count),
                Point::Time(_) => match at(&found) {
                    -1 => end,
                    offset => offset,
                },
            };
            offsets.insert(partition.clone(), offset.clamp(start, end.max(start)));
        }
        Ok(offsets)
    }

    /// Sends ListOffsets for a timestamp, `EARLIEST` or `LATEST`, and caches the result.
    fn list_offsets(
        &mut self,
        partitions: &[TopicPartition],
        timestamp: i64,
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut found: BTreeMap<TopicPartition, i64> = self.cache.get(&timestamp).cloned().unwrap_or_default();
        let mut retry = self.kafka.retry();
        loop {
            let mut last_error = None;
            let mut by_leader: BTreeMap<i32, Vec<&TopicPartition>> = BTreeMap::new();
            for topic_partition in partitions.iter().filter(|topic_partition| !found.contains_key(*topic_partition)) {
                match self.kafka.cluster.leader(&topic_partition.0, topic_partition.1) {
                    Ok(leader) => by_leader.entry(leader.id).or_default().push(topic_partition),
                    Err(code) => last_error = Some((topic_partition.clone(), code)),
                }
            }
            for (leader, topic_partitions) in by_leader {
                let mut topics: Vec<ListOffsetsTopic<'_>> = Vec::new();
                for (topic, partition_index) in topic_partitions {
                    if topics.last().is_none_or(|last| last.name != topic.as_str()) {
                        topics.push(ListOffsetsTopic { name: topic.as_str().into(), ..Default::default() });
                    }
                    let wanted =
                        ListOffsetsPartition { partition_index: *partition_index, timestamp, ..Default::default() };
                    topics.last_mut().into_iter().for_each(|last| last.partitions.push(wanted.clone()));
                }
                let request = ListOffsetsRequest {
                    replica_id: -1,
                    isolation_level: self.isolation_level,
                    topics,
                    timeout_ms: self.kafka.timeout_ms(),
                };
                let answer = self.kafka.call::<ListOffsets>(To::Broker(leader), &request)?;
                for topic in answer.read()?.topics {
                    for partition in topic.partitions {
                        let topic_partition = (topic.name.to_string(), partition.partition_index);
                        match ErrorCode::from_code(partition.error_code) {
                            ErrorCode::None => drop(found.insert(topic_partition, partition.offset)),
                            ErrorCode::NotLeaderOrFollower if timestamp == LATEST && self.is_end_optional => {
                                found.insert(topic_partition, i64::MAX);
                            }
                            code => last_error = Some((topic_partition, code)),
                        }
                    }
                }
            }
            let Some(((topic, partition), code)) = last_error else { break };
            let failure = Failure::from_error_code(code, format!("offsets of {topic}-{partition}"), None);
            if verdict(code) == Verdict::Fail || !retry.after(&failure) {
                return Err(failure);
            }
            let topics: Vec<&str> = partitions.iter().map(|topic_partition| topic_partition.0.as_str()).collect();
            self.kafka.refresh(&topics)?;
        }
        self.cache.insert(timestamp, found.clone());
        Ok(found)
    }
}
