//! Consumes without a group. Also picks up partitions that are added later or have no leader at first.

use super::fetcher::{Fetched, Fetcher, Next};
use super::limits::Limits;
use super::offset_resolver::TopicPartition;
use super::range::{Point, Range};
use super::tail::tail_starts;
use crate::connection::{Kafka, UNREACHABLE};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long to wait for a leaderless partition before starting with the others.
const LEADER_WAIT: Duration = Duration::from_secs(1);
/// Metadata refresh interval while a partition has no leader.
const LEADERLESS_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// A consumer that assigns all partitions to itself.
pub struct StandaloneConsumer {
    fetcher: Fetcher,
    range: Range,
    /// Partitions that have no leader yet.
    leaderless: BTreeSet<TopicPartition>,
    /// The offsets at which partitions begin in place of the start of the range.
    starts: BTreeMap<TopicPartition, i64>,
    refreshed_at: Instant,
    /// Interval between checks for new partitions (`metadata.max.age.ms`).
    metadata_age: Duration,
}

impl StandaloneConsumer {
    /// Resolves the start and end offsets of each partition.
    ///
    /// # Errors
    /// Fails if a leader cannot be reached or no partition has a leader.
    pub fn new(
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        partitions: &[TopicPartition],
        range: Range,
        limits: Limits,
    ) -> Result<StandaloneConsumer, Failure> {
        let metadata_age =
            kafka.settings().number(kq_config::declared!(Client, "metadata.max.age.ms"))?.unwrap_or(300_000);
        let topics: BTreeSet<&str> = partitions.iter().map(|topic_partition| topic_partition.0.as_str()).collect_set();
        let topics: Vec<&str> = topics.into_iter().collect();
        let wait = Wait::every(LEADER_WAIT / 10).within(LEADER_WAIT);
        let is_led = |kafka: &Kafka, topic_partition: &TopicPartition| {
            kafka.cluster.leader(&topic_partition.0, topic_partition.1).is_ok()
        };
        while !partitions.iter().all(|topic_partition| is_led(kafka, topic_partition)) && wait.next_attempt() {
            kafka.refresh(&topics)?;
        }
        let (led, absent): (Vec<TopicPartition>, Vec<TopicPartition>) =
            partitions.iter().cloned().partition(|topic_partition| is_led(kafka, topic_partition));
        // Leaderless partitions can be deferred only if the range has no end and at least one partition has a leader.
        let goes_on = range.to.is_none() && !led.is_empty();
        let here = if goes_on { &led[..] } else { partitions };
        let absent: BTreeSet<TopicPartition> = absent.into_iter().filter(|_| goes_on).collect_set();
        for (topic, partition) in &absent {
            reporter.warn(&format!("{topic}-{partition} has no leader; it will be read once it has one"));
        }
        let fetcher = Fetcher::new(kafka, here, range, limits).map_err(|failure| {
            // Without a controller, the metadata keeps naming leaders that are down.
            match failure.code == UNREACHABLE && here.len() > 1 {
                true => failure.and_hint("--partition can select the partitions that other brokers lead"),
                false => failure,
            }
        })?;
        let metadata_age = Duration::from_millis(metadata_age).max(LEADERLESS_REFRESH_INTERVAL);
        Ok(StandaloneConsumer {
            fetcher,
            range,
            leaderless: absent,
            starts: BTreeMap::new(),
            refreshed_at: Instant::now(),
            metadata_age,
        })
    }

    /// Begins these partitions at other offsets. Call it before the first poll.
    pub fn start_at(&mut self, starts: BTreeMap<TopicPartition, i64>) {
        self.fetcher.move_to(starts.clone().into_iter());
        self.starts = starts;
    }

    /// Begins each partition `count` records before the end of its range. Call it before the first poll.
    ///
    /// # Errors
    /// A partition cannot be read.
    pub fn start_at_tail(&mut self, kafka: &mut Kafka, count: i64, limits: Limits) -> Result<(), Failure> {
        let ends = self.fetcher.remaining().into_iter().map(|(partition, range)| (partition, range.end)).collect();
        self.start_at(tail_starts(kafka, &ends, count, limits)?);
        Ok(())
    }

    pub fn fetcher(&self) -> &Fetcher {
        &self.fetcher
    }

    /// Like [`Fetcher::poll`]. `partitions` lists all partitions that should be read.
    ///
    /// # Errors
    /// Same as [`Fetcher::poll`].
    pub fn poll(
        &mut self,
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        partitions: &mut dyn FnMut(&mut Kafka) -> Result<Vec<TopicPartition>, Failure>,
        show: &mut dyn FnMut(Fetched<'_>) -> Result<Next, Failure>,
    ) -> Result<Next, Failure> {
        let age = if self.leaderless.is_empty() { self.metadata_age } else { LEADERLESS_REFRESH_INTERVAL };
        if self.range.to.is_none() && self.refreshed_at.elapsed() >= age {
            self.refreshed_at = Instant::now();
            // Failures are retried at a later refresh.
            if let Ok(partitions) = partitions(kafka)
                && let Err(failure) = self.add_partitions(kafka, &partitions)
            {
                tracing::debug!("{}; retrying", failure.message);
                self.refreshed_at = self
                    .refreshed_at
                    .checked_sub(age.saturating_sub(LEADERLESS_REFRESH_INTERVAL))
                    .unwrap_or(self.refreshed_at);
            }
        }
        self.fetcher.poll(kafka, reporter, show)
    }

    /// Starts reading partitions that have gained a leader. Those known from the start use the range's start position,
    /// and new ones are read from the beginning.
    fn add_partitions(&mut self, kafka: &mut Kafka, partitions: &[TopicPartition]) -> Result<(), Failure> {
        let led = |partition: &&TopicPartition| kafka.cluster.leader(&partition.0, partition.1).is_ok();
        let come: Vec<TopicPartition> =
            partitions.iter().filter(|partition| !self.fetcher.reads(partition)).filter(led).cloned().collect();
        let (late, new): (Vec<TopicPartition>, Vec<TopicPartition>) =
            come.into_iter().partition(|partition| self.leaderless.contains(partition));
        self.fetcher.add(kafka, &late, self.range.from)?;
        self.fetcher.move_to(late.iter().filter_map(|key| Some((key.clone(), *self.starts.get(key)?))));
        self.leaderless.retain(|partition| !late.contains(partition));
        self.fetcher.add(kafka, &new, Point::Start)
    }
}
