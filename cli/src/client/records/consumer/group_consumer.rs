//! Consumes as a group member: reads the assigned partitions from the group's committed offsets.
//!
//! Offsets of printed records are committed every `auto.commit.interval.ms`, before a rebalance, and on exit.

use super::fetcher::{Fetched, Fetcher, Next};
use super::limits::Limits;
use super::member::{GroupTimeouts, Member, MemberStatus};
use super::offset_resolver::{OffsetResolver, TopicPartition};
use super::range::Range;
use crate::connection::transient::is_transient;
use crate::connection::{Kafka, Settings};
use crate::records::commits::{Committed, Offsets};
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::wait::{self, Wait};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Sleep interval while no partitions are assigned.
const IDLE_SLEEP: Duration = Duration::from_millis(100);
/// Pause after a failed attempt to join.
const JOIN_BACKOFF: Duration = Duration::from_secs(1);

/// Settings of a group consumer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupSettings {
    timeouts: GroupTimeouts,
    /// The auto-commit interval, or `None` for `enable.auto.commit=false`.
    commit: Option<Duration>,
    /// Interval between checks for new partitions.
    metadata: Duration,
}

impl GroupSettings {
    /// Reads Kafka's consumer settings.
    ///
    /// # Errors
    /// Returns a usage error for invalid values.
    pub(crate) fn from_settings(settings: &Settings) -> Result<GroupSettings, Failure> {
        let times = GroupTimeouts {
            session: settings.millis(kq_config::declared!(Client, "session.timeout.ms"), Duration::from_secs(45))?,
            rebalance: settings
                .millis(kq_config::declared!(Client, "max.poll.interval.ms"), Duration::from_secs(300))?,
            heartbeat: settings
                .millis(kq_config::declared!(Client, "heartbeat.interval.ms"), Duration::from_secs(3))?,
        };
        let commit = match settings.get(kq_config::declared!(Client, "enable.auto.commit")) {
            None | Some("true") => {
                Some(settings.millis(kq_config::declared!(Client, "auto.commit.interval.ms"), Duration::from_secs(5))?)
            }
            Some("false") => None,
            Some(other) => {
                return Err(Failure::usage(format!("enable.auto.commit={other}: expected true or false")));
            }
        };
        let metadata =
            settings.millis(kq_config::declared!(Client, "metadata.max.age.ms"), Duration::from_secs(300))?;
        Ok(GroupSettings { timeouts: times, commit, metadata })
    }
}

/// A callback that returns the subscribed topics and their current partition counts. It is called periodically.
pub type TopicLookup<'a> = dyn FnMut(&mut Kafka) -> Result<BTreeMap<String, usize>, Failure> + 'a;

/// A consumer that is a member of a group.
pub struct GroupConsumer {
    member: Member,
    settings: GroupSettings,
    limits: Limits,
    range: Range,
    reset_disabled: bool,
    interrupted: Arc<AtomicBool>,
    topics: BTreeMap<String, usize>,
    refreshed_at: Instant,
    fetcher: Option<Fetcher>,
    committed: BTreeMap<TopicPartition, i64>,
    /// Uncommitted progress on partitions revoked in a rebalance: the committed offset at that time, and the next
    /// offset to read.
    uncommitted: BTreeMap<TopicPartition, (Option<i64>, i64)>,
    last_commit: Instant,
}

impl GroupConsumer {
    /// Creates a consumer that has not joined yet. `topics` is the subscription, with partition counts.
    pub fn new(
        group: &str,
        settings: &Settings,
        limits: Limits,
        range: Range,
        topics: BTreeMap<String, usize>,
        interrupted: &Arc<AtomicBool>,
    ) -> Result<GroupConsumer, Failure> {
        let group_settings = GroupSettings::from_settings(settings)?;
        let instance = settings.get(kq_config::declared!(Client, "group.instance.id"));
        Ok(GroupConsumer {
            member: Member::new(group, instance, group_settings.timeouts, Arc::clone(interrupted)),
            settings: group_settings,
            limits,
            range,
            reset_disabled: settings.get(kq_config::declared!(Client, "auto.offset.reset")) == Some("none"),
            interrupted: Arc::clone(interrupted),
            topics,
            refreshed_at: Instant::now(),
            fetcher: None,
            committed: BTreeMap::new(),
            uncommitted: BTreeMap::new(),
            last_commit: Instant::now(),
        })
    }

    /// `None` while the member has no assignment.
    pub fn fetcher(&self) -> Option<&Fetcher> {
        self.fetcher.as_ref()
    }

    /// Like [`Fetcher::poll`], but also joins the group, sends heartbeats and commits offsets.
    ///
    /// # Errors
    /// Fails like [`Fetcher::poll`], or if the coordinator rejects this member.
    pub fn poll(
        &mut self,
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        wanted: &mut TopicLookup<'_>,
        show: &mut dyn FnMut(Fetched<'_>) -> Result<Next, Failure>,
    ) -> Result<Next, Failure> {
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        if self.refreshed_at.elapsed() >= self.settings.metadata {
            self.refreshed_at = Instant::now();
            let now = wanted(kafka)?;
            if now != self.topics {
                tracing::debug!("the subscribed topics or their partitions have changed");
                self.topics = now;
                self.rejoin(kafka)?;
            }
        }
        if self.fetcher.is_some() {
            // The records of the previous poll have been written by this point, so they can be committed.
            let due = self.settings.commit.is_some_and(|interval| self.last_commit.elapsed() >= interval);
            if (due && self.commit(kafka)? == MemberStatus::Rejoin)
                || self.member.heartbeat(kafka)? == MemberStatus::Rejoin
            {
                tracing::debug!("the group is rebalancing");
                self.rejoin(kafka)?;
            }
        }
        let Some(fetcher) = &mut self.fetcher else {
            return match self.join(kafka) {
                Err(failure) if self.limits.retry_forever && is_transient(&failure) => {
                    reporter.warn(&format!("{failure}; retrying"));
                    wait::pause(JOIN_BACKOFF);
                    Ok(Next::More)
                }
                result => result,
            };
        };
        if !fetcher.is_empty() {
            return fetcher.poll(kafka, reporter, show);
        }
        wait::pause(IDLE_SLEEP);
        // With a bounded range, an empty assignment means that there is nothing left to read.
        Ok(if self.range.to.is_some() { Next::Done } else { Next::More })
    }

    /// Whether the consumer has joined the group and knows its positions.
    pub fn has_joined(&self) -> bool {
        self.fetcher.is_some()
    }

    fn join(&mut self, kafka: &mut Kafka) -> Result<Next, Failure> {
        let topics: BTreeSet<String> = self.topics.keys().cloned().collect_set();
        let Some(partitions) = self.member.join(kafka, &topics)? else { return Ok(Next::Done) };
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        let names: BTreeSet<&str> = partitions.iter().map(|partition| partition.0.as_str()).collect_set();
        kafka.refresh(&names.into_iter().collect::<Vec<_>>())?;
        let known = self.member.committed(kafka, &partitions)?;
        if self.interrupted.load(Ordering::Relaxed) {
            // The offset fetch may have been cut short. Do not mistake its empty result for a group without commits.
            return Ok(Next::Done);
        }
        let open: Vec<TopicPartition> =
            partitions.iter().filter(|partition| !known.contains_key(*partition)).cloned().collect();
        if let (true, Some(partition)) = (self.reset_disabled, open.first()) {
            let what = format!(
                "the group has no committed offset for {}-{}, and auto.offset.reset is none",
                partition.0, partition.1
            );
            return Err(Failure::new("NO_OFFSET", what).hint("set one with `kq group seek`"));
        }
        let mut resolver = OffsetResolver::new(kafka, self.limits.isolation_level);
        let mut from = known.clone();
        if !open.is_empty() {
            from.extend(resolver.offsets(&open, self.range.from)?);
        }
        for (partition, (committed, next)) in std::mem::take(&mut self.uncommitted) {
            // If no other member has committed since, resume after the last printed record.
            if partitions.contains(&partition) && known.get(&partition).copied() == committed {
                from.insert(partition, next);
            }
        }
        let to = match self.range.to {
            Some(point) if !partitions.is_empty() => Some(resolver.offsets(&partitions, point)?),
            _ => None,
        };
        self.fetcher = Some(Fetcher::at(from, to, self.limits));
        self.committed = known;
        self.last_commit = Instant::now();
        Ok(Next::More)
    }

    /// Revokes the assignment. Commits first, because other members resume from the committed offsets.
    fn rejoin(&mut self, kafka: &mut Kafka) -> Result<(), Failure> {
        if self.settings.commit.is_none() || self.commit(kafka)? != MemberStatus::Stable {
            let shown = self.fetcher.iter().flat_map(Fetcher::delivered);
            self.uncommitted = shown
                .map(|(partition, at)| (partition.clone(), (self.committed.get(partition).copied(), at)))
                .collect_map();
        }
        self.fetcher = None;
        Ok(())
    }

    /// Commits the offsets that have changed since the last commit.
    fn commit(&mut self, kafka: &mut Kafka) -> Result<MemberStatus, Failure> {
        self.last_commit = Instant::now();
        let Some(fetcher) = &self.fetcher else { return Ok(MemberStatus::Stable) };
        let new: Offsets = fetcher
            .delivered()
            .filter(|(partition, offset)| self.committed.get(*partition) != Some(offset))
            .map(|(partition, offset)| (partition.clone(), Committed::at(offset)))
            .collect_map();
        let word = self.member.commit(kafka, &new)?;
        if word == MemberStatus::Stable {
            self.committed.extend(new.into_iter().map(|(partition, committed)| (partition, committed.offset)));
        }
        Ok(word)
    }

    /// Commits the final offsets if the output was `written` successfully, and leaves the group.
    ///
    /// # Errors
    /// Fails if the final commit is rejected.
    pub fn close(&mut self, kafka: &mut Kafka, written: bool) -> Result<(), Failure> {
        self.member.prepare_close(kafka);
        let mut committed = Ok(());
        while written && self.settings.commit.is_some() {
            let word = self.commit(kafka);
            // This wait has no stop flag, because the last commit usually follows Ctrl-C.
            let wait = Wait::every(IDLE_SLEEP).until(kafka.deadline());
            if !matches!(word, Ok(MemberStatus::CoordinatorUnreachable)) || !wait.next_attempt() {
                committed = word.and_then(|word| match word {
                    MemberStatus::Stable => Ok(()),
                    MemberStatus::CoordinatorUnreachable | MemberStatus::Rejoin => {
                        Err(Failure::new("NOT_COMMITTED", "the final offsets were not committed")
                            .hint("the most recently printed records will be read again"))
                    }
                });
                break;
            }
        }
        self.member.leave(kafka);
        let interrupted = self.interrupted.load(Ordering::Relaxed);
        committed.map_err(|failure| {
            if interrupted { failure.hint("the most recently printed records will be read again") } else { failure }
        })
    }
}
