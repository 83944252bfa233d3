//! Samples the brokers, topics and groups of a cluster, with rates computed from earlier samples.

use super::throughput::{Meter, growth};
use crate::admin::brokers;
use crate::admin::groups::lag::{LagSummary, sum};
use crate::admin::groups::positions::{fetch_group_offsets, named_or_all};
use crate::connection::{Kafka, TopicPartition};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// The state of a broker that is registered but sends no heartbeats.
pub const FENCED: &str = "fenced";

/// Timeout for the metadata of one sample, and again for its groups.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Window for group commit rates, because groups commit only every few seconds.
const COMMIT_RATE_WINDOW: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default)]
pub struct Sample {
    pub brokers: Vec<Broker>,
    pub topics: Vec<Topic>,
    pub groups: Vec<Group>,
}

#[derive(Clone, Debug, Default)]
pub struct Broker {
    pub id: i32,
    pub host: String,
    pub state: &'static str,
    pub leaders: usize,
    pub out_of_sync: usize,
    pub bytes: Option<i64>,
    /// Bytes in, bytes out and requests per second, then the connection count. The Kafka protocol has
    /// none of these, so the caller sets them.
    pub gauges: Option<[f64; 4]>,
}

#[derive(Clone, Debug, Default)]
pub struct Topic {
    pub name: String,
    pub partitions: usize,
    pub out_of_sync: usize,
    pub bytes: Option<i64>,
    pub records_s: Option<f64>,
    pub bytes_s: Option<f64>,
    pub lag: i64,
}

#[derive(Clone, Debug, Default)]
pub struct Group {
    pub name: String,
    pub state: String,
    pub members: usize,
    /// `None` if nothing shows what the group reads.
    pub lag: Option<i64>,
    /// `None` if the commits do not show whether the group makes progress.
    pub records_s: Option<f64>,
}

/// Samples the cluster and keeps the recent counters.
pub struct Sampler {
    kafka: Kafka,
    meter: Meter,
    /// Oldest first. Only the first entry may be older than [`COMMIT_RATE_WINDOW`].
    history: VecDeque<Commits>,
}

/// The committed offsets of one sample, by group.
struct Commits {
    at: Instant,
    groups: BTreeMap<String, BTreeMap<TopicPartition, i64>>,
}

impl Commits {
    /// The records per second that `group` has committed since `before`.
    fn rate_since(&self, before: &Commits, group: &str) -> f64 {
        let offsets = before.groups.get(group).zip(self.groups.get(group));
        offsets.map_or(0.0, |(before, now)| growth(before, now)) / (self.at - before.at).as_secs_f64()
    }

    /// The rate of a group, if it is known. A consumer works between its commits, so a group without a new commit is
    /// idle only if it has nothing to read, or has no members. Consumers that assign their own partitions are not
    /// members, so the second case needs a whole [`COMMIT_RATE_WINDOW`] without a commit.
    fn known_rate(&self, before: &Commits, summary: &LagSummary) -> Option<f64> {
        let rate = self.rate_since(before, &summary.group);
        let is_caught_up = summary.lag == 0 && !summary.is_unknown;
        let is_abandoned = summary.members == 0 && self.at - before.at >= COMMIT_RATE_WINDOW;
        if rate > 0.0 || is_caught_up || is_abandoned { Some(rate) } else { None }
    }
}

impl Sampler {
    pub fn new(kafka: Kafka) -> Sampler {
        Sampler { kafka, meter: Meter::default(), history: VecDeque::new() }
    }

    /// Takes a sample. Rates are available from the second sample on.
    ///
    /// # Errors
    /// If the cluster is unreachable.
    pub fn sample(&mut self) -> Result<Sample, Failure> {
        let kafka = &mut self.kafka;
        kafka.set_deadline(Instant::now() + SAMPLE_TIMEOUT);
        let brokers = brokers::rows(kafka)?;
        let reading = self.meter.read(kafka, &brokers, Duration::MAX);
        kafka.set_deadline(Instant::now() + SAMPLE_TIMEOUT);
        let groups = named_or_all(kafka, &[])?;
        let groups = fetch_group_offsets(kafka, &groups, &mut Vec::new())?;
        let mut commits = Commits { at: Instant::now(), groups: BTreeMap::new() };
        let mut lags: BTreeMap<&str, i64> = BTreeMap::new();
        for line in groups.iter().flat_map(|group| &group.partitions) {
            let Some(partition) = &line.partition else { continue };
            if let Some(committed) = &line.committed {
                commits.groups.entry(line.group.clone()).or_default().insert(partition.clone(), committed.offset);
            }
            let total = lags.entry(partition.0.as_str()).or_default();
            *total = total.saturating_add(line.lag().unwrap_or(0));
        }
        let before = self.history.front();
        let broker_rows = brokers.iter().map(|row| Broker {
            id: row.broker.id,
            host: row.broker.host.clone(),
            state: if row.fenced { FENCED } else { "up" },
            leaders: row.leaders,
            out_of_sync: row.out_of_sync,
            bytes: reading.broker_sizes.get(&row.broker.id).copied(),
            gauges: None,
        });
        let topic_rows = self.kafka.cluster.topics.values().map(|topic| {
            let rate = reading.rates.topics.get(&topic.name).copied().unwrap_or_default();
            Topic {
                name: topic.name.clone(),
                partitions: topic.partitions.len(),
                out_of_sync: topic.partitions.iter().filter(|p| p.isr.len() < p.replicas.len()).count(),
                bytes: reading.topic_sizes.get(&topic.name).copied(),
                records_s: before.map(|_| rate.records.unwrap_or(0.0)),
                bytes_s: before.map(|_| rate.bytes.unwrap_or(0.0)),
                lag: lags.get(topic.name.as_str()).copied().unwrap_or(0),
            }
        });
        let group_rows = groups.iter().map(sum).map(|summary| Group {
            records_s: before.and_then(|before| commits.known_rate(before, &summary)),
            name: summary.group,
            state: summary.state.to_string(),
            members: summary.members,
            lag: if summary.is_unknown { None } else { Some(summary.lag) },
        });
        let sample =
            Sample { brokers: broker_rows.collect(), topics: topic_rows.collect(), groups: group_rows.collect() };
        while self.history.get(1).is_some_and(|commits| commits.at.elapsed() > COMMIT_RATE_WINDOW) {
            self.history.pop_front();
        }
        self.history.push_back(commits);
        Ok(sample)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_rates_ignore_new_partitions_and_rewinds() {
        let start = Instant::now();
        let commits = |seconds: u64, offsets: &[i64]| {
            let offsets = (0..).zip(offsets).map(|(index, offset)| (("t".to_owned(), index), *offset)).collect();
            Commits { at: start + Duration::from_secs(seconds), groups: BTreeMap::from([("g".to_owned(), offsets)]) }
        };
        let before = commits(0, &[10, 10, 10]);
        let now = commits(2, &[14, 16, 0, 99]);
        assert_eq!(["g", "other"].map(|group| now.rate_since(&before, group)), [5.0, 0.0]);
    }
}
