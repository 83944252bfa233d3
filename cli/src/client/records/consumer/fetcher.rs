//! Fetches from all partition leaders, prefetches while records are printed, and follows leader changes.

use super::delivery::{deliver_records, skip_markers};
use super::limits::{Limits, OutOfRange};
use super::offset_resolver::{OffsetResolver, TopicPartition};
use super::range::{Point, Range};
use crate::connection::{FETCH_VERSION_MAX, Kafka, Link, Retry};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::client::{Response, Verdict, verdict};
use kq::mirror::old_formats::convert_records;
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::record::{Record, TimestampType, batches};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::{stall, wait};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Metadata refresh interval while a partition has no leader that responds.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after a failure when retries have no time limit.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Minimum interval between warnings about those retries.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// How long a poll waits while every leader is overdue or throttles this client.
const IDLE_POLL_WAIT: Duration = Duration::from_millis(20);
/// A leader that takes this much longer than `max_wait_ms` no longer holds up the others.
const OVERDUE: Duration = Duration::from_secs(1);
/// Time for a metadata refresh beside fetches. After it, the next refresh asks another broker.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);
/// A response may take this long while its bytes keep arriving.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// The fetch state of one partition.
#[derive(Clone, Debug)]
struct FetchState {
    position: i64,
    end: Option<i64>,
    epoch: i32,
}

impl FetchState {
    fn is_done(&self) -> bool {
        self.end.is_some_and(|end| self.position >= end)
    }
}

/// A record delivered by [`Fetcher::poll`].
pub struct Fetched<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub leader_epoch: i32,
    pub timestamp_type: TimestampType,
    pub record: &'a Record<'a>,
    /// The producer's ID, if the record is part of a transaction.
    pub transactional_producer: Option<i64>,
    /// See [`Limits::keep_aborted`].
    pub is_aborted: bool,
}

/// Whether to continue reading.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next {
    /// There is more to read.
    More,
    /// All requested records have been read.
    Done,
}

/// The data fetched for one partition in one poll.
pub(super) struct FetchedPartition {
    pub partition: TopicPartition,
    /// Records before this offset have already been read.
    pub from: i64,
    /// The location of the data: response index, topic index and partition index.
    pub at: (usize, usize, usize),
}

/// Reads records from a set of partitions.
pub struct Fetcher {
    limits: Limits,
    states: BTreeMap<TopicPartition, FetchState>,
    /// The offset after the last delivered record of each partition.
    delivered: BTreeMap<TopicPartition, i64>,
    links: BTreeMap<i32, Link>,
    /// When each leader was sent the fetch that it has not answered.
    in_flight: BTreeMap<i32, Instant>,
    retry: Option<Retry>,
    /// When metadata was last refreshed to look for new leaders.
    refreshed_at: Instant,
    warned_at: Option<Instant>,
    /// The partitions without a successful fetch since a storage error.
    blocked: BTreeSet<TopicPartition>,
    /// The first offset of the oldest open transaction, in each partition that had one at its last fetch.
    unstable: BTreeMap<TopicPartition, i64>,
}

impl Fetcher {
    /// Resolves the start and end offsets of each partition.
    ///
    /// # Errors
    /// Fails if a leader cannot be reached.
    pub fn new(
        kafka: &mut Kafka,
        partitions: &[TopicPartition],
        range: Range,
        limits: Limits,
    ) -> Result<Fetcher, Failure> {
        let mut resolver = OffsetResolver::new(kafka, limits.isolation_level);
        let from = resolver.read_positions(partitions, range.from)?;
        let to = range.to.map(|to| resolver.read_positions(partitions, to)).transpose()?;
        let mut fetcher = Fetcher::at(from, to, limits);
        // An explicit end offset may be beyond the log end, in which case the fetcher waits for it.
        if let Some(Point::At(offset)) = range.to {
            fetcher.states.values_mut().for_each(|reading| reading.end = Some(offset));
        }
        Ok(fetcher)
    }

    /// Reads from the offsets in `from` up to those in `to`, if given.
    pub fn at(
        from: BTreeMap<TopicPartition, i64>,
        to: Option<BTreeMap<TopicPartition, i64>>,
        limits: Limits,
    ) -> Fetcher {
        let end = |partition: &TopicPartition| to.as_ref().map(|to| to.get(partition).copied().unwrap_or(0));
        let reading = |(partition, &position): (&TopicPartition, &i64)| {
            (partition.clone(), FetchState { position, end: end(partition), epoch: -1 })
        };
        Fetcher {
            limits,
            states: from.iter().map(reading).collect_map(),
            delivered: from,
            links: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            retry: None,
            refreshed_at: Instant::now(),
            warned_at: None,
            blocked: BTreeSet::new(),
            unstable: BTreeMap::new(),
        }
    }

    /// Like [`Fetcher::at`], but keeps this fetcher's limits and its idle connections.
    pub fn seek(&mut self, from: BTreeMap<TopicPartition, i64>, to: BTreeMap<TopicPartition, i64>) {
        let mut links = std::mem::take(&mut self.links);
        links.retain(|leader, _| !self.in_flight.contains_key(leader));
        *self = Fetcher { links, ..Fetcher::at(from, Some(to), self.limits) };
    }

    /// The offsets that remain to be read of each partition that has an end.
    pub fn remaining(&self) -> BTreeMap<TopicPartition, std::ops::Range<i64>> {
        self.states.iter().filter_map(|(key, state)| Some((key.clone(), state.position..state.end?))).collect_map()
    }

    /// Moves those of the partitions that are being read. No fetch for them may be in flight.
    pub fn move_to(&mut self, positions: impl Iterator<Item = (TopicPartition, i64)>) {
        for (partition, position) in positions {
            if let Some(state) = self.states.get_mut(&partition) {
                state.position = position;
                self.delivered.insert(partition, position);
            }
        }
    }

    /// Whether this partition is being read.
    pub fn reads(&self, partition: &TopicPartition) -> bool {
        self.states.contains_key(partition)
    }

    /// Adds partitions, starting at `point`.
    ///
    /// # Errors
    /// Fails if a leader cannot be reached.
    pub fn add(&mut self, kafka: &mut Kafka, partitions: &[TopicPartition], point: Point) -> Result<(), Failure> {
        if partitions.is_empty() {
            return Ok(());
        }
        let from = OffsetResolver::new(kafka, self.limits.isolation_level).read_positions(partitions, point)?;
        let reading = |(partition, position): (&TopicPartition, &i64)| {
            (partition.clone(), FetchState { position: *position, end: None, epoch: -1 })
        };
        self.states.extend(from.iter().map(reading));
        self.delivered.extend(from);
        Ok(())
    }

    /// Whether there are no partitions to read.
    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    /// The offset after the last delivered record of each partition.
    pub fn delivered(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.delivered.iter().map(|(partition, offset)| (partition, *offset))
    }

    /// The partitions that wait for an open transaction, each with the transaction's first offset.
    pub fn open_transactions(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        let waits = |(partition, first): &(&TopicPartition, &i64)| {
            self.states.get(*partition).is_some_and(|state| !state.is_done() && state.position >= **first)
        };
        self.unstable.iter().filter(waits).map(|(partition, first)| (partition, *first))
    }

    /// Whether only open transactions keep the fetcher from its end.
    pub fn is_held_back(&self) -> bool {
        let waiting = self.open_transactions().count();
        waiting > 0 && waiting == self.states.values().filter(|state| !state.is_done()).count()
    }

    /// The storage error at which a partition is stuck, if any.
    pub fn storage_failure(&self) -> Option<Failure> {
        let partition = self.blocked.first()?;
        let what = format!("{}-{} at offset {}", partition.0, partition.1, self.states.get(partition)?.position);
        Some(Failure::from_error_code(ErrorCode::KafkaStorageError, what, None))
    }

    /// Waits up to `max_wait_ms` for records and passes each to `show`, which returns whether to continue.
    ///
    /// # Errors
    /// Fails if a partition can no longer be read or its data is corrupt.
    pub fn poll(
        &mut self,
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        show: &mut dyn FnMut(Fetched<'_>) -> Result<Next, Failure>,
    ) -> Result<Next, Failure> {
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        self.send(kafka, reporter)?;
        let answers = self.receive(kafka, reporter)?;
        let mut responses = answers.iter().map(Response::read).collect::<Result<Vec<_>, _>>()?;
        responses.iter_mut().for_each(convert_records);
        let mut found: Vec<FetchedPartition> = Vec::new();
        for (a, response) in responses.iter().enumerate() {
            let code = ErrorCode::from_code(response.error_code);
            if !code.is_none() {
                return Err(Failure::from_error_code(code, "fetch", None));
            }
            for (t, topic) in response.responses.iter().enumerate() {
                for (p, partition) in topic.partitions.iter().enumerate() {
                    let topic_partition = (topic.topic.to_string(), partition.partition_index);
                    let code = ErrorCode::from_code(partition.error_code);
                    let bytes = partition.records.as_ref().map_or(&[][..], |records| records.bytes());
                    if !code.is_none() {
                        self.partition_failed(kafka, reporter, &topic_partition, code)?;
                        continue;
                    }
                    // Any successful response, even an empty one, resets the retry state.
                    self.retry = None;
                    self.blocked.remove(&topic_partition);
                    let stable_end = partition.last_stable_offset;
                    if self.limits.isolation_level == 1 && (0..partition.high_watermark).contains(&stable_end) {
                        self.unstable.insert(topic_partition.clone(), stable_end);
                    } else {
                        self.unstable.remove(&topic_partition);
                    }
                    if !bytes.is_empty() {
                        let Some(reading) = self.states.get_mut(&topic_partition) else { continue };
                        let from = reading.position;
                        for (header, _) in batches(bytes).map_while(Result::ok) {
                            reading.position = reading.position.max(header.next_offset());
                            reading.epoch = header.leader_epoch;
                        }
                        if reading.position > from {
                            found.push(FetchedPartition { partition: topic_partition, from, at: (a, t, p) });
                        } else if batches(bytes).next().is_none_or(|first| first.is_err()) {
                            return Err(self.incomplete_batch_error(&topic_partition, from, bytes));
                        }
                        // Otherwise this repeats a response from the previous leader.
                    }
                }
            }
        }
        // Prefetch, so that the broker works while these records are printed.
        self.send(kafka, reporter)?;
        for batch in &found {
            let (a, t, p) = batch.at;
            let partition = &responses[a].responses[t].partitions[p];
            let bytes = partition.records.as_ref().map_or(&[][..], |records| records.bytes());
            let aborted: Vec<(i64, i64)> = partition
                .aborted_transactions
                .iter()
                .flatten()
                .filter(|_| self.limits.isolation_level == 1)
                .map(|aborted| (aborted.first_offset, aborted.producer_id))
                .collect();
            let Some(reading) = self.states.get(&batch.partition) else { continue };
            let mut last = batch.from;
            let mut counted = |fetched: Fetched<'_>| {
                let after = fetched.record.offset + 1;
                let next = show(fetched)?;
                last = after;
                Ok(next)
            };
            let mut unreadable = |failure: Failure| {
                if !self.limits.skip_unreadable {
                    return Err(failure.hint(
"on kqd, `kq cluster scrub` repairs damage from another copy; --skip-message-on-error skips the \
                         records of such batches"));
                }
                reporter.warn(&format!("{failure} skipped: {}", failure.causes.join(": ")));
                Ok(())
            };
            let end = reading.end;
            let keep_aborted = self.limits.keep_aborted;
            let next = deliver_records(batch, end, bytes, &aborted, keep_aborted, &mut counted, &mut unreadable);
            // Also advance past trailing control records and aborted records.
            let whole = matches!(next, Ok(Next::More));
            let delivered = if whole { reading.position } else { skip_markers(bytes, last) };
            self.delivered.insert(batch.partition.clone(), delivered.min(end.unwrap_or(i64::MAX)));
            if next? == Next::Done {
                return Ok(Next::Done);
            }
        }
        Ok(if self.states.values().all(FetchState::is_done) { Next::Done } else { Next::More })
    }

    /// Takes the leaders' responses. A fetch that is throttled or overdue stays in flight, so that the caller can read
    /// other leaders, send heartbeats and stop.
    fn receive(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<Vec<Response<Fetch>>, Failure> {
        let usual = Duration::from_millis(self.limits.max_wait_ms.unsigned_abs().into()) + OVERDUE;
        let mut answers = Vec::new();
        let mut has_overdue = false;
        let mut failures = Vec::new();
        let next_poll = Instant::now() + IDLE_POLL_WAIT;
        for (leader, mut sent_at) in std::mem::take(&mut self.in_flight) {
            let Some(link) = self.links.get_mut(&leader) else { continue };
            let is_throttled = !link.throttle_time().is_zero();
            if is_throttled {
                sent_at = Instant::now();
            }
            let wait = if is_throttled { Duration::ZERO } else { usual.saturating_sub(sent_at.elapsed()) };
            let received = match link.poll_response(wait) {
                Ok(true) => link.receive::<Fetch>(Instant::now() + RESPONSE_TIME_MAX),
                Ok(false)
                    if sent_at.elapsed() < usual + kafka.settings().request_timeout.min(kafka.settings().timeout) =>
                {
                    if !is_throttled {
                        has_overdue = true;
                        stall::retrying(sent_at + usual - OVERDUE, link.silence("responded to Fetch"));
                    }
                    self.in_flight.insert(leader, sent_at);
                    continue;
                }
                Ok(false) => Err(Failure::timed_out(format!("{} did not respond to Fetch in time", link.address()))),
                Err(failure) => Err(failure),
            };
            match received {
                Ok(answer) => answers.push(answer),
                Err(failure) => {
                    self.links.remove(&leader);
                    failures.push(failure);
                }
            }
        }
        kafka.reset_deadline();
        failures.into_iter().try_for_each(|failure| self.recover(kafka, reporter, failure))?;
        if has_overdue {
            self.refresh_if_due(kafka);
            // A former leader's response is not needed.
            let leads = |id: &i32| {
                self.states
                    .keys()
                    .any(|(topic, index)| kafka.cluster.leader(topic, *index).is_ok_and(|it| it.id == *id))
            };
            self.in_flight.extract_if(.., |id, _| !leads(id)).for_each(|(id, _)| drop(self.links.remove(&id)));
        }
        if answers.is_empty() && !self.in_flight.is_empty() {
            wait::pause(next_poll.saturating_duration_since(Instant::now()));
        }
        Ok(answers)
    }

    fn topics(&self) -> Vec<&str> {
        self.states.keys().map(|partition| partition.0.as_str()).collect_set().into_iter().collect()
    }

    /// Looks for new leaders while other partitions are being read.
    fn refresh_if_due(&mut self, kafka: &mut Kafka) {
        if self.refreshed_at.elapsed() >= REFRESH_INTERVAL {
            let _ = kafka.with_timeout(REFRESH_TIMEOUT, |kafka| kafka.refresh(&self.topics()));
            self.refreshed_at = Instant::now();
        }
    }

    /// Sends a Fetch request to each leader that has none in flight.
    fn send(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        let mut by_leader: BTreeMap<i32, Vec<(&TopicPartition, &FetchState)>> = BTreeMap::new();
        let mut leaderless = None;
        for (topic_partition, reading) in self.states.iter().filter(|(_, reading)| !reading.is_done()) {
            match kafka.cluster.leader(&topic_partition.0, topic_partition.1) {
                Ok(leader) if self.in_flight.contains_key(&leader.id) => {}
                Ok(leader) => by_leader.entry(leader.id).or_default().push((topic_partition, reading)),
                Err(code) => leaderless = Some((topic_partition.clone(), code)),
            }
        }
        let mut broken = Vec::new();
        for (leader, wanted) in by_leader {
            let mut topics: Vec<FetchTopic<'_>> = Vec::new();
            for ((topic, partition), reading) in wanted {
                if topics.last().is_none_or(|last| last.topic != topic.as_str()) {
                    topics.push(FetchTopic { topic: topic.as_str().into(), ..Default::default() });
                }
                let wanted = FetchPartition {
                    partition: *partition,
                    fetch_offset: reading.position,
                    partition_max_bytes: self.limits.partition_max_bytes,
                    ..Default::default()
                };
                topics.last_mut().into_iter().for_each(|last| last.partitions.push(wanted.clone()));
            }
            let request = FetchRequest {
                replica_id: -1,
                max_wait_ms: self.limits.max_wait_ms,
                min_bytes: self.limits.min_bytes,
                max_bytes: self.limits.max_bytes,
                isolation_level: self.limits.isolation_level,
                topics,
                ..Default::default()
            };
            let sent = match self.links.get_mut(&leader) {
                Some(link) => send_fetch(link, &request),
                None => kafka.open(leader).and_then(|mut link| {
                    send_fetch(&mut link, &request)?;
                    self.links.insert(leader, link);
                    Ok(())
                }),
            };
            match sent {
                Ok(()) => drop(self.in_flight.insert(leader, Instant::now())),
                Err(failure) => broken.push((leader, failure)),
            }
        }
        for (leader, failure) in broken {
            self.links.remove(&leader);
            self.recover(kafka, reporter, failure)?;
        }
        match leaderless {
            // Keep reading the other partitions in the meantime.
            Some(_) if !self.in_flight.is_empty() => {
                self.refresh_if_due(kafka);
                Ok(())
            }
            Some((topic_partition, code)) => self.partition_failed(kafka, reporter, &topic_partition, code),
            None => Ok(()),
        }
    }

    fn partition_failed(
        &mut self,
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        partition: &TopicPartition,
        code: ErrorCode,
    ) -> Result<(), Failure> {
        let what = format!("{}-{}", partition.0, partition.1);
        if code == ErrorCode::OffsetOutOfRange {
            return self.reset(kafka, reporter, partition);
        }
        if code == ErrorCode::KafkaStorageError {
            self.blocked.insert(partition.clone());
        }
        let failure = Failure::from_error_code(code, what, None);
        match verdict(code) {
            Verdict::Done => Ok(()),
            Verdict::Fail => Err(failure),
            Verdict::Resend | Verdict::Elsewhere => self.recover(kafka, reporter, failure),
        }
    }

    /// Handles an out-of-range offset (after retention or DeleteRecords).
    fn reset(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter, partition: &TopicPartition) -> Result<(), Failure> {
        let Some(reading) = self.states.get_mut(partition) else { return Ok(()) };
        let point = match self.limits.out_of_range {
            OutOfRange::Nearest => Point::At(reading.position),
            OutOfRange::Reset(point) => point,
            OutOfRange::Fail => {
                let what = format!("{}-{} at offset {}", partition.0, partition.1, reading.position);
                return Err(Failure::from_error_code(ErrorCode::OffsetOutOfRange, what, None));
            }
        };
        let found =
            OffsetResolver::new(kafka, self.limits.isolation_level).offsets(std::slice::from_ref(partition), point);
        let offsets = match found {
            Err(failure) if self.limits.retry_forever => return self.recover(kafka, reporter, failure),
            found => found?,
        };
        let position = offsets.get(partition).copied().unwrap_or(0);
        reporter.warn(&format!(
            "{}-{}: offset {} is out of range; continuing at {position}",
            partition.0, partition.1, reading.position
        ));
        reading.position = position;
        self.delivered.insert(partition.clone(), position);
        Ok(())
    }

    /// Backs off and refreshes metadata before a retry. Returns `failure` once the retries time out.
    fn recover(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter, failure: Failure) -> Result<(), Failure> {
        if failure.is_authentication() {
            return Err(failure);
        }
        if self.retry.is_none() {
            tracing::debug!("{}; retrying", failure.message);
        }
        if self.limits.retry_forever {
            if self.warned_at.is_none_or(|warned_at| warned_at.elapsed() >= WARNING_INTERVAL) {
                self.warned_at = Some(Instant::now());
                reporter.warn(&format!("{failure}; retrying"));
            }
            // One attempt per poll, so that the caller can stop while the cluster is down.
            wait::pause(RETRY_BACKOFF);
            kafka.reset_deadline();
            return match kafka.refresh(&self.topics()) {
                Err(failure) if failure.is_authentication() => Err(failure),
                _ => Ok(()),
            };
        }
        let mut retry = self.retry.take().unwrap_or_else(|| kafka.retry());
        loop {
            if !retry.after(&failure) {
                return Err(failure);
            }
            match kafka.refresh(&self.topics()) {
                Ok(()) => break,
                Err(failure) if failure.is_authentication() => return Err(failure),
                Err(_) => kafka.set_deadline(Instant::now() + Duration::from_secs(5)),
            }
        }
        self.retry = Some(retry);
        Ok(())
    }

    /// The error for data without a complete batch: the first batch is corrupt or, on old brokers, exceeds the fetch
    /// limits.
    fn incomplete_batch_error(&self, partition: &TopicPartition, from: i64, bytes: &[u8]) -> Failure {
        let what = format!("{}-{} at offset {from}", partition.0, partition.1);
        match batches(bytes).next() {
            Some(Err(error)) => Failure::new("CORRUPT_MESSAGE", what).because(error),
            _ => Failure::new("RECORD_TOO_LARGE", format!("{what}: the next batch is larger than the fetch size"))
                .hint("increase it with -X max.partition.fetch.bytes=N and -X fetch.max.bytes=N"),
        }
    }
}

fn send_fetch(link: &mut Link, request: &FetchRequest<'_>) -> Result<(), Failure> {
    link.allow_wait(request.max_wait_ms);
    link.send_up_to::<Fetch>(request, FETCH_VERSION_MAX)?;
    link.flush()
}
