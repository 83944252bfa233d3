//! Derives throughput from the growth of the leaders' end offsets and log sizes. Any Kafka cluster reports both.

use crate::admin::brokers::{self, Row};
use crate::connection::{Kafka, To};
use crate::records::offsets::LATEST;
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Time for one broker's counters, so that a frozen broker does not hide the others.
const BROKER_TIMEOUT: Duration = Duration::from_secs(3);

/// Per second. A value is unknown until it has been read twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Rate {
    pub records: Option<f64>,
    pub bytes: Option<f64>,
}

impl Rate {
    fn accumulate(&mut self, other: Rate) {
        let sum = |a: Option<f64>, b: Option<f64>| b.map(|b| a.unwrap_or(0.0) + b).or(a);
        *self = Rate { records: sum(self.records, other.records), bytes: sum(self.bytes, other.bytes) };
    }
}

#[derive(Default)]
pub struct Rates {
    pub total: Rate,
    pub brokers: BTreeMap<NodeId, Rate>,
    pub topics: BTreeMap<String, Rate>,
}

/// The result of [`Meter::read`].
#[derive(Default)]
pub struct Reading {
    pub rates: Rates,
    /// Bytes in each broker's replicas, unless the user may not describe log directories.
    pub broker_sizes: BTreeMap<NodeId, i64>,
    /// Bytes in all replicas of each topic.
    pub topic_sizes: BTreeMap<String, i64>,
    /// The brokers that could not be read.
    pub failures: Vec<(NodeId, Failure)>,
}

/// Keeps each broker's counters from one reading to the next.
#[derive(Default)]
pub struct Meter {
    counters: BTreeMap<NodeId, Counters>,
}

impl Meter {
    /// Reads the brokers that are not fenced, each with its own deadline. A broker has rates if its previous reading
    /// is at most `interval_max` old.
    pub fn read(&mut self, kafka: &mut Kafka, brokers: &[Row], interval_max: Duration) -> Reading {
        let before = std::mem::take(&mut self.counters);
        let mut reading = Reading::default();
        for id in brokers.iter().filter(|row| !row.fenced).map(|row| row.broker.id) {
            kafka.set_deadline(Instant::now() + BROKER_TIMEOUT);
            match Counters::read(kafka, id, &mut reading.topic_sizes) {
                Ok(now) => {
                    if let Some(before) = before.get(&id).filter(|before| now.at - before.at <= interval_max) {
                        reading.rates.add_broker(id, before, &now);
                    }
                    reading.broker_sizes.extend(now.size.map(|size| (id, size)));
                    self.counters.insert(id, now);
                }
                Err(failure) => {
                    tracing::debug!("cannot read the offsets of broker {id}: {failure}");
                    reading.failures.push((id, failure));
                }
            }
        }
        reading
    }
}

/// The counters of one topic's partitions that a broker leads, by partition index.
#[derive(Default)]
struct TopicCounters {
    end_offsets: BTreeMap<i32, i64>,
    sizes: BTreeMap<i32, i64>,
}

/// One reading of the partitions that a broker leads.
struct Counters {
    at: Instant,
    topics: BTreeMap<String, TopicCounters>,
    /// Bytes in all of the broker's replicas.
    size: Option<i64>,
}

impl Counters {
    /// Reads the counters without retries: a partition whose leader has changed is left out of this reading.
    /// Adds the sizes of all of the broker's replicas to `topic_sizes`.
    fn read(kafka: &mut Kafka, id: NodeId, topic_sizes: &mut BTreeMap<String, i64>) -> Result<Counters, Failure> {
        let mut wanted = Vec::new();
        for topic in kafka.cluster.topics.values() {
            let led = topic.partitions.iter().filter(|partition| partition.leader == Some(id));
            let partitions: Vec<ListOffsetsPartition> = led
                .map(|led| ListOffsetsPartition { partition_index: led.index, timestamp: LATEST, ..Default::default() })
                .collect();
            if !partitions.is_empty() {
                wanted.push(ListOffsetsTopic { name: topic.name.clone().into(), partitions });
            }
        }
        let request =
            ListOffsetsRequest { replica_id: -1, topics: wanted, timeout_ms: kafka.timeout_ms(), ..Default::default() };
        let answer = kafka.call::<ListOffsets>(To::Broker(id), &request)?;
        let at = Instant::now();
        let response = answer.read()?;
        let mut topics = BTreeMap::new();
        for topic in &response.topics {
            let known =
                topic.partitions.iter().filter(|partition| ErrorCode::from_code(partition.error_code).is_none());
            let end_offsets = known.map(|partition| (partition.partition_index, partition.offset)).collect_map();
            topics.insert(topic.name.to_string(), TopicCounters { end_offsets, sizes: BTreeMap::new() });
        }
        let dirs = brokers::log_dirs(kafka, id).unwrap_or_default();
        for brokers::ReplicaLog { topic, partition: index, bytes: size, .. } in dirs.iter().flat_map(|dir| &dir.parts) {
            let total = topic_sizes.entry(topic.clone()).or_default();
            *total = total.saturating_add(*size);
            if let Some(counters) = topics.get_mut(topic)
                && counters.end_offsets.contains_key(index)
            {
                // A replica that is moving between directories is listed twice.
                let largest = counters.sizes.entry(*index).or_insert(0);
                *largest = i64::max(*largest, *size);
            }
        }
        let size = dirs.iter().map(|dir| dir.bytes).reduce(i64::saturating_add);
        Ok(Counters { at, topics, size })
    }
}

impl Rates {
    /// Adds the growth between two readings of one broker.
    fn add_broker(&mut self, id: NodeId, before: &Counters, now: &Counters) {
        let seconds = now.at.duration_since(before.at).as_secs_f64().max(0.001);
        let has_sizes = before.size.is_some() && now.size.is_some();
        let mut broker = Rate { records: Some(0.0), bytes: has_sizes.then_some(0.0) };
        for (name, counters) in &now.topics {
            let Some(earlier) = before.topics.get(name) else { continue };
            let rate = Rate {
                records: Some(growth(&earlier.end_offsets, &counters.end_offsets) / seconds),
                bytes: has_sizes.then(|| growth(&earlier.sizes, &counters.sizes) / seconds),
            };
            broker.accumulate(rate);
            self.topics.entry(name.clone()).or_default().accumulate(rate);
        }
        self.total.accumulate(broker);
        self.brokers.insert(id, broker);
    }
}

/// Sums the growth of the partitions in both readings. A log that shrank, as after retention, counts as zero.
pub(super) fn growth<K: Ord>(before: &BTreeMap<K, i64>, now: &BTreeMap<K, i64>) -> f64 {
    let grown = now.iter().filter_map(|(index, value)| Some(value.saturating_sub(*before.get(index)?).max(0)));
    grown.fold(0, i64::saturating_add) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_leaderships_and_shrinking_logs_are_not_throughput() {
        let start = Instant::now();
        let reading = |seconds: u64, values: &[(i32, i64)]| {
            let values: BTreeMap<i32, i64> = values.iter().copied().collect();
            let topics =
                BTreeMap::from([("t".to_owned(), TopicCounters { end_offsets: values, ..Default::default() })]);
            Counters { at: start + Duration::from_secs(seconds), topics, size: None }
        };
        let mut rates = Rates::default();
        rates.add_broker(1, &reading(0, &[(0, 10), (1, 90)]), &reading(2, &[(0, 30), (1, 5), (2, 7_000)]));
        rates.add_broker(2, &reading(0, &[(3, 0)]), &reading(4, &[(3, 4)]));
        assert_eq!(rates.brokers[&1].records, Some(10.0));
        assert_eq!([rates.total, rates.topics["t"]], [Rate { records: Some(11.0), bytes: None }; 2]);
    }
}
