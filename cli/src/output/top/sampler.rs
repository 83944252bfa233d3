//! Samples a cluster repeatedly and computes rates.

use super::gauges::Gauges;
use super::sample::{Broker, Group, Sample, Topic};
use crate::client::Kafka;
use crate::client::brokers;
use crate::client::brokers::Row;
use crate::client::groups::lag::sum;
use crate::client::groups::positions::{fetch_group_offsets, log_end_offsets, named_or_all};
use crate::client::offsets::TopicPartition;
use crate::failure::Failure;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// Timeout for one sample.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Window for group commit rates, because groups commit only every few seconds.
const COMMIT_RATE_WINDOW: Duration = Duration::from_secs(15);

/// Samples the cluster and keeps the recent counters.
pub struct Sampler {
    kafka: Kafka,
    pub gauges: Gauges,
    /// Oldest first. Only the first entry may be older than [`COMMIT_RATE_WINDOW`].
    history: VecDeque<Counters>,
}

/// The mostly monotonic counters of one sample.
struct Counters {
    at: Instant,
    ends: BTreeMap<TopicPartition, i64>,
    /// Size of each partition's largest replica, in bytes.
    sizes: BTreeMap<TopicPartition, i64>,
    committed: BTreeMap<(String, TopicPartition), i64>,
}

impl Sampler {
    pub fn new(kafka: Kafka, gauges: Gauges) -> Sampler {
        Sampler { kafka, gauges, history: VecDeque::new() }
    }

    /// Takes a sample. Rates are available from the second sample on.
    ///
    /// # Errors
    /// If the cluster is unreachable.
    pub fn sample(&mut self) -> Result<Sample, Failure> {
        let kafka = &mut self.kafka;
        kafka.set_deadline(Instant::now() + SAMPLE_TIMEOUT);
        let brokers = brokers::rows(kafka)?;
        let mut bytes: BTreeMap<i32, i64> = BTreeMap::new();
        let mut replicas: BTreeMap<String, i64> = BTreeMap::new();
        let mut sizes: BTreeMap<TopicPartition, i64> = BTreeMap::new();
        for id in brokers.iter().filter(|row| !row.fenced).map(|row| row.broker.id) {
            // Skip a broker that just failed and keep the data from the others.
            let Ok(dirs) = brokers::log_dirs(kafka, id) else { continue };
            bytes.insert(id, 0);
            for (topic, partition, size) in dirs.into_iter().flat_map(|dir| dir.parts) {
                *bytes.entry(id).or_default() += size;
                *replicas.entry(topic.clone()).or_default() += size;
                let largest = sizes.entry((topic, partition)).or_default();
                *largest = size.max(*largest);
            }
        }
        let places: BTreeSet<TopicPartition> = kafka
            .cluster
            .topics
            .values()
            .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.clone(), partition.index)))
            .collect();
        let ends = log_end_offsets(kafka, &places)?;
        let groups = named_or_all(kafka, &[])?;
        let groups = fetch_group_offsets(kafka, &groups, &mut Vec::new())?;
        let committed = groups
            .iter()
            .flat_map(|group| &group.partitions)
            .filter_map(|line| Some(((line.group.clone(), line.partition.clone()?), line.committed.as_ref()?.offset)));
        let now = Counters { at: Instant::now(), ends, sizes, committed: committed.collect() };
        let records = Rates::new(self.history.back(), &now, |counted| &counted.ends);
        let growth = Rates::new(self.history.back(), &now, |counted| &counted.sizes);
        let commits = Rates::new(self.history.front(), &now, |counted| &counted.committed);
        let mut lags: BTreeMap<&str, i64> = BTreeMap::new();
        for line in groups.iter().flat_map(|group| &group.partitions) {
            if let (Some((topic, _)), Some(lag)) = (&line.partition, line.lag()) {
                let total = lags.entry(topic.as_str()).or_default();
                *total = total.saturating_add(lag);
            }
        }
        let topics = self.kafka.cluster.topics.values().map(|topic| Topic {
            name: topic.name.clone(),
            partitions: topic.partitions.len(),
            out_of_sync: topic.partitions.iter().filter(|p| p.isr.len() < p.replicas.len()).count(),
            bytes: replicas.get(&topic.name).copied(),
            records_s: records.of(&topic.name),
            bytes_s: growth.of(&topic.name),
            lag: lags.get(topic.name.as_str()).copied().unwrap_or(0),
        });
        let group_rows = groups.iter().map(sum).map(|summary| Group {
            records_s: commits.of(&summary.group),
            name: summary.group,
            state: summary.state,
            members: summary.members,
            lag: summary.lag,
        });
        let picture = Sample {
            brokers: brokers.iter().map(|row| broker(row, bytes.get(&row.broker.id), &self.gauges)).collect(),
            topics: topics.collect(),
            groups: group_rows.collect(),
        };
        while self.history.get(1).is_some_and(|counted| counted.at.elapsed() > COMMIT_RATE_WINDOW) {
            self.history.pop_front();
        }
        self.history.push_back(now);
        Ok(picture)
    }
}

/// The growth of counters between two samples, summed by the name that their keys start with: a topic or a group.
struct Rates {
    /// The time between the samples, or `None` if there is no earlier one.
    seconds: Option<f64>,
    growth: BTreeMap<String, i64>,
}

impl Rates {
    /// Ignores the counters that the earlier sample lacks.
    fn new<K: Ord>(
        before: Option<&Counters>,
        now: &Counters,
        of: impl Fn(&Counters) -> &BTreeMap<(String, K), i64>,
    ) -> Rates {
        let mut growth: BTreeMap<String, i64> = BTreeMap::new();
        let Some(before) = before else { return Rates { seconds: None, growth } };
        for (key, value) in of(now) {
            if let Some(earlier) = of(before).get(key).filter(|earlier| *earlier < value) {
                let total = growth.entry(key.0.clone()).or_default();
                *total = total.saturating_add(value.saturating_sub(*earlier));
            }
        }
        Rates { seconds: Some((now.at - before.at).as_secs_f64()), growth }
    }

    /// Returns the growth per second.
    fn of(&self, name: &str) -> Option<f64> {
        Some(self.growth.get(name).copied().unwrap_or(0) as f64 / self.seconds?)
    }
}

fn broker(row: &Row, bytes: Option<&i64>, gauges: &Gauges) -> Broker {
    Broker {
        id: row.broker.id,
        host: row.broker.host.clone(),
        state: if row.fenced { "fenced" } else { "up" },
        leaders: row.leaders,
        out_of_sync: row.out_of_sync,
        bytes: bytes.copied(),
        gauges: gauges.get(row.broker.id),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_summed_by_name_and_ignore_new_and_shrinking_counters() {
        let start = Instant::now();
        let counters = |seconds: u64, ends: &[(&str, i32, i64)]| Counters {
            at: start + Duration::from_secs(seconds),
            ends: ends.iter().map(|&(topic, partition, end)| ((topic.to_owned(), partition), end)).collect(),
            sizes: BTreeMap::new(),
            committed: BTreeMap::new(),
        };
        let before = counters(0, &[("a", 0, 10), ("a", 1, 10), ("b", 0, 10)]);
        let now = counters(2, &[("a", 0, 14), ("a", 1, 16), ("a", 2, 99), ("b", 0, 0)]);
        let rates = Rates::new(Some(&before), &now, |counted| &counted.ends);
        assert_eq!(["a", "b", "c"].map(|topic| rates.of(topic)), [Some(5.0), Some(0.0), Some(0.0)]);
        assert_eq!(Rates::new(None, &now, |counted| &counted.ends).of("a"), None);
    }
}
