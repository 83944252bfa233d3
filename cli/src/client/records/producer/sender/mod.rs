//! Batches records and sends them to the partition leaders, in order, with idempotence and retries.
//!
//! Each partition's batches carry sequence numbers. After an error, the sender waits for all in-flight requests and
//! then resends in the original order with the original sequence numbers, so that the broker can detect duplicates. A
//! batch that fails permanently leaves a sequence gap, so the sender then gets a new producer ID. In a
//! transaction it stops instead.

mod request_limit;

use super::config::ProducerConfig;
use super::partitioner;
use super::queue::{Batch, LeaderConnection, PartitionQueue};
use super::transaction::{self, Transaction};
use crate::connection::{Kafka, PRODUCE_VERSION_MAX, To};
use crate::records::transactions::explain;
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::{ClientError, Verdict, verdict};
use kq_base::record::Builder;
use kq_base::record::batch::add_sequence;
use kq_base::record::builder::HeaderRef;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind, NOT_SENT};
use kq_cli_base::report::Reporter;
use kq_cli_base::{stall, wait};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How long to wait for a missing topic to be created.
const MISSING_TOPIC_WAIT: Duration = Duration::from_secs(3);
/// Maximum number of failures that are reported individually.
const FAILURES_REPORTED_MAX: u64 = 10;

/// A batch that the broker has acknowledged or, with acks=0, that has been sent.
pub struct Acknowledgement {
    pub partition: i32,
    /// -1 if it is unknown.
    pub base_offset: i64,
    pub records: u64,
    /// -1 unless the topic uses the log append time.
    pub append_time_ms: i64,
}

/// Sends records to one topic.
pub struct Sender {
    topic: String,
    config: ProducerConfig,
    queues: Vec<PartitionQueue>,
    connections: BTreeMap<i32, LeaderConnection>,
    producer: Option<(i64, i16)>,
    transaction: Option<Transaction>,
    sticky: usize,
    open_bytes: usize,
    next_order: u64,
    to_retry: Vec<(usize, Batch)>,
    /// The leader whose connection was lost last, until the next recovery.
    disconnected: Option<i32>,
    /// Known only after a lost connection.
    request_limit: Option<request_limit::RequestLimit>,
    /// There is a sequence gap, so a new producer ID is needed.
    sequence_gap: bool,
    /// A partition has no leader, so a metadata refresh is needed.
    leaderless: bool,
    /// Number of records acknowledged or, with acks=0, sent.
    pub produced: u64,
    /// Number of records that failed permanently.
    pub failed: u64,
    failure_count: u64,
    /// Collects the acknowledgements if the caller sets it to `Some`. The caller then drains it.
    pub acknowledgements: Option<Vec<Acknowledgement>>,
    /// Whether nothing more is sent once a record has failed, as in a transaction.
    pub stops_at_failure: bool,
    /// Once this flag is set, the sender fails instead of retrying.
    pub interrupt: Option<Arc<AtomicBool>>,
}

impl Sender {
    /// Loads the topic's metadata and, for an idempotent or transactional producer, gets a producer ID.
    ///
    /// # Errors
    /// Fails if the topic does not exist or no broker is reachable.
    pub fn new(kafka: &mut Kafka, topic: &str, sending: ProducerConfig) -> Result<Sender, Failure> {
        let started = Instant::now();
        wait_for_topic(kafka, topic)?;
        let partitions = kafka.cluster.topics.get(topic).map(|topic| &topic.partitions[..]).unwrap_or_default();
        let queues: Vec<PartitionQueue> =
            partitions.iter().map(|partition| PartitionQueue::new(partition.index)).collect();
        if queues.is_empty() {
            return Err(Failure::new("UNKNOWN_TOPIC_OR_PARTITION", format!("topic {topic} has no partitions")));
        }
        let led: Vec<usize> =
            (0..).zip(leaders(kafka, topic)).filter(|(_, leader)| leader.is_ok()).map(|(at, _)| at).collect();
        let sticky = led.get(started.elapsed().subsec_nanos() as usize % led.len().max(1)).copied().unwrap_or(0);
        let transaction = sending.transaction.as_ref().map(|config| Transaction::begin(kafka, config)).transpose()?;
        let mut sender = Sender {
            topic: topic.to_string(),
            disconnected: None,
            request_limit: None,
            config: sending,
            queues,
            connections: BTreeMap::new(),
            producer: transaction.as_ref().map(Transaction::producer),
            transaction,
            sticky,
            open_bytes: 0,
            next_order: 0,
            to_retry: Vec::new(),
            sequence_gap: false,
            leaderless: false,
            produced: 0,
            failed: 0,
            failure_count: 0,
            acknowledgements: None,
            stops_at_failure: false,
            interrupt: None,
        };
        sender.update_leaders(kafka);
        sender.init_producer_id(kafka)?;
        Ok(sender)
    }

    fn update_leaders(&mut self, kafka: &Kafka) {
        for queue in &mut self.queues {
            queue.has_leader = kafka.cluster.leader(&self.topic, queue.index).is_ok();
        }
    }

    /// Whether the topic has partition `index`.
    pub fn has_partition(&self, index: i32) -> bool {
        self.queue_index(index).is_some()
    }

    fn queue_index(&self, index: i32) -> Option<usize> {
        self.queues.iter().position(|queue| queue.index == index)
    }

    /// Appends a record and sends any batches that are full.
    ///
    /// # Errors
    /// Fails if the cluster is no longer reachable, or if the transaction can no longer be committed.
    #[allow(clippy::too_many_arguments)] // one argument per record field
    pub fn push(
        &mut self,
        kafka: &mut Kafka,
        reporter: &dyn Reporter,
        partition: Option<i32>,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[HeaderRef<'_>],
    ) -> Result<(), Failure> {
        if let Some(index) = partition.filter(|index| !self.has_partition(*index)) {
            let message = format!("topic {} has no partition {index}", self.topic);
            self.fail_records(reporter, 1, Failure::new(ErrorCode::UnknownTopicOrPartition.name(), message));
            return Ok(());
        }
        let at = match (partition.and_then(|index| self.queue_index(index)), key) {
            (Some(at), _) => at,
            (None, Some(key)) => partitioner::of_key(key, self.queues.len()),
            (None, None) => self.sticky,
        };
        let size = Builder::size_of(key, value, headers);
        if size > self.config.request_bytes_max {
            let max = self.config.request_bytes_max;
            self.fail_records(
                reporter,
                1,
                Failure::new("MESSAGE_TOO_LARGE", format!("a record of {size} bytes exceeds the limit of {max}"))
                    .hint("increase the limit with -X max.request.size=N; the broker's message.max.bytes also applies"),
            );
            return Ok(());
        }
        if self.queues[at].open.as_ref().is_some_and(|(builder, _)| builder.size() + size > self.config.batch_bytes) {
            self.seal(at);
            self.make_progress(kafka, reporter)?;
        }
        let sending = &self.config;
        let (builder, _) = self.queues[at].open.get_or_insert_with(|| {
            let room = sending.batch_bytes.clamp(1024, 1 << 20);
            (Builder::with_capacity(sending.compression.codec, sending.compression.level, room), Instant::now())
        });
        builder.push(timestamp, key, value, headers);
        self.open_bytes += size;
        if self.open_bytes > self.config.memory_bytes {
            self.seal_all();
            self.make_progress(kafka, reporter)?;
        }
        Ok(())
    }

    /// Sends batches that have been open for at least `linger`.
    ///
    /// # Errors
    /// Same as [`Sender::push`].
    pub fn send_lingered(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        let linger = self.config.linger;
        let old: Vec<usize> = (0..self.queues.len())
            .filter(|&at| self.queues[at].open.as_ref().is_some_and(|(_, opened)| opened.elapsed() >= linger))
            .collect();
        if old.is_empty() && !self.needs_recovery() {
            return Ok(());
        }
        old.into_iter().for_each(|at| self.seal(at));
        self.make_progress(kafka, reporter)
    }

    /// Whether no records are buffered or in flight.
    pub fn is_idle(&self) -> bool {
        self.to_retry.is_empty()
            && self.queues.iter().all(|queue| queue.open.is_none() && queue.ready.is_empty())
            && self.connections.values().all(|wire| wire.in_flight.is_empty())
    }

    /// Sends all buffered records and waits for the responses.
    ///
    /// # Errors
    /// Same as [`Sender::push`].
    pub fn flush(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        while !self.is_idle() {
            self.flush_some(kafka, reporter)?;
        }
        Ok(())
    }

    /// Sends all batches that can be sent, and waits for one response.
    ///
    /// # Errors
    /// Same as [`Sender::push`].
    pub fn flush_some(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        self.seal_all();
        self.make_progress(kafka, reporter)?;
        if let Some(&leader) =
            self.connections.iter().find(|(_, wire)| !wire.in_flight.is_empty()).map(|(leader, _)| leader)
        {
            self.receive(kafka, reporter, leader)?;
        }
        Ok(())
    }

    /// # Errors
    /// Fails if a record has failed in a transaction, or with `stops_at_failure`.
    pub fn check_failures(&self) -> Result<(), Failure> {
        if (self.transaction.is_some() || self.stops_at_failure) && self.failed > 0 {
            return Err(Failure::new(NOT_SENT, format!("{} records were not written to {}", self.failed, self.topic)));
        }
        Ok(())
    }

    /// Returns the transaction, if there is one, so that the caller can end it. The sender must send nothing more.
    pub fn take_transaction(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Option<Transaction> {
        // On a broker without partition verification, a Produce that arrives after the abort marker would hang.
        let _ = self.receive_all(kafka, reporter);
        self.transaction.take()
    }

    fn seal_all(&mut self) {
        (0..self.queues.len()).for_each(|at| self.seal(at));
        self.open_bytes = 0;
    }

    fn seal(&mut self, at: usize) {
        let queue = &mut self.queues[at];
        let Some((mut builder, _)) = queue.open.take() else { return };
        self.open_bytes = self.open_bytes.saturating_sub(builder.size());
        if let Some((id, epoch)) = self.producer {
            builder.set_producer(id, epoch, queue.next_sequence);
            queue.next_sequence = add_sequence(queue.next_sequence, builder.len() as i32);
        }
        if self.transaction.is_some() {
            builder.set_transactional();
        }
        let batch = Batch { bytes: builder.finish(), order: self.next_order, sealed_at: Instant::now(), tries: 0 };
        self.next_order += batch.records();
        queue.ready.push_back(batch);
        if at == self.sticky {
            let count = self.queues.len();
            let mut next = (1..=count).map(|step| (at + step) % count);
            self.sticky = next.find(|next| self.queues[*next].has_leader).unwrap_or((at + 1) % count);
        }
    }

    /// Sends the sealed batches. Waits for responses only at the in-flight limit or after an error.
    fn make_progress(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        loop {
            if self.needs_recovery() {
                self.recover(kafka, reporter)?;
            }
            self.check_failures()?;
            if let Some(transaction) = &mut self.transaction {
                let ready = self.queues.iter().filter(|queue| !queue.ready.is_empty());
                transaction.add_partitions(kafka, &self.topic, ready.map(|queue| queue.index))?;
            }
            let mut is_blocked = false;
            let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
            for (at, queue) in self.queues.iter().enumerate().filter(|(_, queue)| !queue.ready.is_empty()) {
                match kafka.cluster.leader(&self.topic, queue.index) {
                    Ok(_) if self.is_blocked(queue) => is_blocked = true,
                    Ok(leader) => by_leader.entry(leader.id).or_default().push(at),
                    Err(_) => self.leaderless = true,
                }
            }
            if by_leader.is_empty() && is_blocked {
                self.receive_all(kafka, reporter)?;
                if self.to_retry.is_empty() {
                    self.unblock_queues(reporter);
                }
                continue;
            }
            if by_leader.is_empty() {
                // Batches for leaderless partitions wait for the next call, unless the buffer is full.
                let held: usize =
                    self.queues.iter().flat_map(|queue| &queue.ready).map(|batch| batch.bytes.len()).sum();
                if held > self.config.memory_bytes {
                    continue;
                }
                return Ok(());
            }
            for (leader, queue_indexes) in by_leader {
                if self.connections.get(&leader).is_some_and(|wire| wire.in_flight.len() >= self.config.in_flight_max) {
                    self.receive(kafka, reporter, leader)?;
                } else if let Err(failure) = self.send(kafka, leader, &queue_indexes) {
                    if failure.is_authentication() {
                        return Err(failure);
                    }
                    self.handle_disconnect(reporter, leader, failure);
                }
                // Stop early only for retries: a leaderless partition must not block the others.
                if self.sequence_gap || !self.to_retry.is_empty() {
                    break;
                }
            }
        }
    }

    fn needs_recovery(&self) -> bool {
        self.sequence_gap || self.leaderless || !self.to_retry.is_empty()
    }

    fn send(&mut self, kafka: &mut Kafka, leader: i32, queue_indexes: &[usize]) -> Result<(), Failure> {
        let mut batches: Vec<(usize, Batch)> = Vec::new();
        let mut bytes = 0;
        for &at in queue_indexes {
            let Some(size) = self.queues[at].ready.front().map(|batch| batch.bytes.len()) else { continue };
            if bytes > 0 && bytes + size > self.shared_request_bytes() {
                break;
            }
            bytes += size;
            batches.extend(self.queues[at].ready.pop_front().map(|batch| (at, batch)));
        }
        let opened = match self.connections.contains_key(&leader) {
            true => Ok(None),
            false => kafka.open(leader).map(Some),
        };
        match opened {
            Ok(None) => {}
            Ok(Some(link)) => {
                drop(self.connections.insert(leader, LeaderConnection { link, in_flight: VecDeque::new() }))
            }
            Err(failure) => {
                self.to_retry.extend(batches);
                return Err(failure);
            }
        }
        let Some(wire) = self.connections.get_mut(&leader) else { return Ok(()) };
        let partition_data = batches
            .iter()
            .map(|(at, batch)| PartitionProduceData {
                index: self.queues[*at].index,
                records: Some(Records::Bytes(Cow::Borrowed(&batch.bytes))),
            })
            .collect();
        let request = ProduceRequest {
            transactional_id: self.transaction.as_ref().map(|transaction| transaction.id().into()),
            acks: self.config.acks,
            timeout_ms: i32::try_from(kafka.settings().request_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: self.topic.as_str().into(),
                partition_data,
                ..Default::default()
            }],
        };
        let version_max =
            if self.transaction.is_some() { transaction::PRODUCE_VERSION_MAX } else { PRODUCE_VERSION_MAX };
        let sent = match self.config.acks {
            0 => wire.link.send_without_response::<Produce>(&request, version_max),
            _ => wire.link.send_up_to::<Produce>(&request, version_max),
        };
        drop(request);
        match sent.and_then(|()| wire.link.flush()) {
            Ok(()) if self.config.acks == 0 => {
                for (at, batch) in batches {
                    self.acknowledge(at, &batch, -1, -1);
                }
                Ok(())
            }
            Ok(()) => {
                wire.in_flight.push_back(batches);
                Ok(())
            }
            Err(failure) => {
                self.to_retry.extend(batches);
                Err(failure)
            }
        }
    }

    /// Waits for all in-flight requests.
    fn receive_all(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        while let Some(&leader) =
            self.connections.iter().find(|(_, wire)| !wire.in_flight.is_empty()).map(|(leader, _)| leader)
        {
            self.receive(kafka, reporter, leader)?;
        }
        Ok(())
    }

    /// Handles the response to the oldest in-flight request to `leader`.
    fn receive(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter, leader: i32) -> Result<(), Failure> {
        let deadline = Instant::now() + kafka.settings().request_timeout;
        let Some(wire) = self.connections.get_mut(&leader) else { return Ok(()) };
        if wire.in_flight.is_empty() {
            return Ok(());
        }
        let awaited = kafka.await_broker(leader, &mut wire.link, deadline);
        let answer = match awaited.and_then(|()| wire.link.receive::<Produce>(deadline)) {
            Ok(answer) => answer,
            Err(failure) => {
                self.handle_disconnect(reporter, leader, failure);
                return Ok(());
            }
        };
        let batches = wire.in_flight.pop_front().unwrap_or_default();
        let response = answer.read()?;
        for (at, batch) in batches {
            let index = self.queues[at].index;
            let found =
                response.responses.iter().flat_map(|topic| &topic.partition_responses).find(|p| p.index == index);
            let Some(found) = found else {
                return Err(Failure::new(
                    "BAD_ANSWER",
                    format!("the Produce response is missing {}-{index}", self.topic),
                ));
            };
            let code = ErrorCode::from_code(found.error_code);
            let words = found.record_errors.first().and_then(|e| e.batch_index_error_message.as_deref());
            let words = words.or(found.error_message.as_deref());
            match code {
                ErrorCode::None | ErrorCode::DuplicateSequenceNumber => {
                    self.acknowledge(at, &batch, found.base_offset, found.log_append_time_ms);
                }
                code => self.handle_error(reporter, at, batch, code, words),
            }
        }
        Ok(())
    }

    fn acknowledge(&mut self, at: usize, batch: &Batch, base_offset: i64, append_time_ms: i64) {
        let partition = self.queues[at].index;
        let records = batch.records();
        self.produced += records;
        if let Some(acknowledgements) = &mut self.acknowledgements {
            acknowledgements.push(Acknowledgement { partition, base_offset, records, append_time_ms });
        }
    }

    /// Splits, retries or fails a batch that the broker rejected.
    fn handle_error(
        &mut self,
        reporter: &dyn Reporter,
        at: usize,
        mut batch: Batch,
        code: ErrorCode,
        words: Option<&str>,
    ) {
        let what = format!("{}-{}: {} records", self.topic, self.queues[at].index, batch.records());
        let failure = match self.transaction {
            Some(_) => explain(code, what, words),
            None => Failure::from_error_code(code, what, words),
        };
        batch.tries += 1;
        let in_time = batch.tries <= self.config.retries && batch.sealed_at.elapsed() < self.config.delivery_timeout;
        // Either an earlier batch is about to be retried, or the broker no longer knows this producer ID.
        let sequence = matches!(
            code,
            ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId | ErrorCode::InvalidProducerEpoch
        );
        let follows_retry = self.to_retry.iter().any(|(queue_index, _)| *queue_index == at);
        // A transaction cannot continue under a new producer ID.
        let recoverable = follows_retry || self.transaction.is_none();
        let may_shrink = code == ErrorCode::MessageTooLarge && self.config.changes_codec;
        if code == ErrorCode::MessageTooLarge && batch.records() > 1 {
            self.to_retry.extend(batch.halves(self.config.compression).into_iter().map(|half| (at, half)));
        } else if let Some(smaller) = may_shrink.then(|| batch.shrunk()).flatten() {
            self.to_retry.push((at, smaller));
        } else if sequence && self.producer.is_some() && recoverable && in_time {
            self.sequence_gap |= !follows_retry;
            self.to_retry.push((at, batch));
        } else if verdict(code) != Verdict::Fail && in_time {
            tracing::debug!("{}; retrying", failure.message);
            stall::retrying(batch.sealed_at, stall::describe(&failure));
            self.to_retry.push((at, batch));
        } else {
            self.sequence_gap |= self.producer.is_some();
            self.fail_records(reporter, batch.records(), failure);
        }
    }

    fn fail_records(&mut self, reporter: &dyn Reporter, records: u64, failure: Failure) {
        self.failed += records;
        self.failure_count += 1;
        match self.failure_count {
            ..=FAILURES_REPORTED_MAX => reporter.error(&failure),
            n if n == FAILURES_REPORTED_MAX + 1 => reporter.warn("further failures are counted but not printed"),
            _ => {}
        }
    }

    /// Handles a lost connection. The outcome of its in-flight batches is unknown, so they are retried unless expired.
    fn handle_disconnect(&mut self, reporter: &dyn Reporter, leader: i32, failure: Failure) {
        let unanswered = self.connections.remove(&leader).into_iter().flat_map(|wire| wire.in_flight).flatten();
        self.to_retry.extend(unanswered);
        self.disconnected = Some(leader);
        let failure = self.suspect_request_limit(leader, failure);
        let is_interrupted = failure.kind == Kind::Interrupted;
        let expired = |batch: &Batch| is_interrupted || batch.sealed_at.elapsed() >= self.config.delivery_timeout;
        let again = std::mem::take(&mut self.to_retry);
        let (late, again): (Vec<_>, Vec<_>) = again.into_iter().partition(|(_, batch)| expired(batch));
        self.to_retry = again;
        if late.is_empty() {
            tracing::debug!("{}; retrying", failure.message);
            explain_wait(self.to_retry.iter().map(|(_, batch)| batch), &failure);
            return;
        }
        self.sequence_gap |= self.producer.is_some();
        let records = late.iter().map(|(_, batch)| batch.records()).sum();
        self.fail_records(reporter, records, failure);
    }

    /// Waits for all in-flight requests, backs off, requeues the batches to retry in order, and refreshes metadata.
    fn recover(&mut self, kafka: &mut Kafka, reporter: &dyn Reporter) -> Result<(), Failure> {
        self.receive_all(kafka, reporter)?;
        if let Some(leader) = self.disconnected.take() {
            kafka.reset_deadline();
            self.look_up_request_limit(kafka, leader);
        }
        self.check_failures()?;
        if self.interrupt.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            let message = format!("interrupted while records for {} were being retried", self.topic);
            return Err(Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, message) });
        }
        wait::pause(self.config.backoff);
        for (at, batch) in std::mem::take(&mut self.to_retry) {
            self.queues[at].ready.push_back(batch);
        }
        for queue in &mut self.queues {
            queue.ready.make_contiguous().sort_by_key(|batch| batch.order);
        }
        kafka.set_deadline(Instant::now() + self.config.delivery_timeout.min(Duration::from_secs(5)));
        let refreshed = kafka.refresh(&[self.topic.as_str()]);
        let ready = match refreshed {
            Ok(()) if self.sequence_gap && self.producer.is_some() => self.init_producer_id(kafka),
            refreshed => refreshed,
        };
        match ready {
            Ok(()) => {
                self.update_leaders(kafka);
                let led = self.queues.iter().all(|queue| queue.has_leader);
                self.sequence_gap = false;
                self.leaderless = false;
                if !led {
                    self.expire(
                        reporter,
                        Failure::from_error_code(ErrorCode::LeaderNotAvailable, self.topic.clone(), None),
                    );
                }
            }
            Err(failure) if failure.is_authentication() => return Err(failure),
            Err(failure) => self.expire(reporter, failure),
        }
        kafka.set_deadline(Instant::now() + kafka.settings().timeout);
        Ok(())
    }

    /// Fails the batches that have exceeded the delivery timeout.
    fn expire(&mut self, reporter: &dyn Reporter, failure: Failure) {
        let timeout = self.config.delivery_timeout;
        let mut late = 0;
        for queue in &mut self.queues {
            while queue.ready.front().is_some_and(|batch| batch.sealed_at.elapsed() >= timeout) {
                late += queue.ready.pop_front().map_or(0, |batch| batch.records());
            }
        }
        if late > 0 {
            self.sequence_gap |= self.producer.is_some();
            self.fail_records(reporter, late, failure);
        } else {
            explain_wait(self.queues.iter().filter_map(|queue| queue.ready.front()), &failure);
        }
    }

    /// Gets a new producer ID and reassigns the sequence numbers of all queued batches.
    fn init_producer_id(&mut self, kafka: &mut Kafka) -> Result<(), Failure> {
        if !self.config.idempotent || self.transaction.is_some() {
            return Ok(());
        }
        self.producer = request_producer_id(kafka)?;
        self.config.idempotent = self.producer.is_some();
        for queue in &mut self.queues {
            queue.next_sequence = 0;
            for batch in &mut queue.ready {
                let count = batch.header().count;
                if let Some((id, epoch)) = self.producer {
                    kq_base::record::batch::set_producer(&mut batch.bytes, id, epoch, queue.next_sequence);
                }
                queue.next_sequence = add_sequence(queue.next_sequence, count);
            }
        }
        Ok(())
    }
}

/// Waits until the topic exists and one of its partitions has a leader.
fn wait_for_topic(kafka: &mut Kafka, topic: &str) -> Result<(), Failure> {
    let started = Instant::now();
    let mut retry = kafka.retry();
    loop {
        kafka.refresh_creating(&[topic])?;
        let missing = kafka.cluster.topics.get(topic).map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        let may_wait = missing != ErrorCode::UnknownTopicOrPartition || started.elapsed() < MISSING_TOPIC_WAIT;
        // One leader is enough to start. Other partitions may get a leader before their records time out.
        let led = missing.is_none() && leaders(kafka, topic).any(|leader| leader.is_ok());
        if led {
            return Ok(());
        }
        if missing == ErrorCode::TopicAuthorizationFailed {
            return Err(Failure::from_error_code(missing, format!("topic {topic}"), None));
        }
        if !missing.is_none() && (verdict(missing) == Verdict::Fail || !may_wait) {
            return Err(Failure::from_error_code(missing, format!("topic {topic}"), None).hint(format!(
                "create it with `kq topic create {}`, or list the topics with `kq topic list`",
                kq_cli_base::shell::quoted(topic)
            )));
        }
        let code = leaders(kafka, topic).find_map(Result::err).unwrap_or(missing);
        let failure = Failure::from_error_code(code, format!("topic {topic}"), None);
        if !retry.after(&failure) {
            return Err(failure);
        }
    }
}

/// Whether each partition has a leader.
fn leaders<'k>(kafka: &'k Kafka, topic: &'k str) -> impl Iterator<Item = Result<(), ErrorCode>> + 'k {
    let partitions = kafka.cluster.topics.get(topic).map(|topic| &topic.partitions[..]).unwrap_or_default();
    partitions.iter().map(move |partition| kafka.cluster.leader(topic, partition.index).map(|_| ()))
}

/// Gets the ID and epoch of an idempotent producer, or `None` if the broker does not support idempotence.
fn request_producer_id(kafka: &mut Kafka) -> Result<Option<(i64, i16)>, Failure> {
    let served = kafka.link(To::Any)?.connection().version_of::<InitProducerId>();
    if matches!(served, Err(ClientError::NotServed { .. })) {
        return Ok(None);
    }
    let mut retry = kafka.retry();
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    loop {
        let answer = kafka.call::<InitProducerId>(To::Any, &request)?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        if code.is_none() {
            return Ok(Some((response.producer_id, response.producer_epoch)));
        }
        let failure = Failure::from_error_code(code, "cannot get a producer id", None);
        if verdict(code) == Verdict::Fail || !retry.after(&failure) {
            return Err(failure);
        }
    }
}

fn explain_wait<'a>(batches: impl Iterator<Item = &'a Batch>, failure: &Failure) {
    if let Some(oldest) = batches.map(|batch| batch.sealed_at).min() {
        stall::retrying(oldest, stall::describe(failure));
    }
}
