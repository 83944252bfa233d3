//! A workload of share consumers (KIP-932) that read one partition and accept every record.
//!
//! Each consumer has one connection and one share session. Like a Java consumer with implicit acknowledgement, it
//! accepts the records of one ShareFetch response in its next request. It does not decode them. It does not join the
//! group either, because the partition leader does not check membership.

use super::engine::{Engine, Load};
use super::frame::{decode, encode};
use super::histogram::Histogram;
use super::outbox::Outbox;
use kq::api::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData, ShareFetch, ShareFetchRequest,
};
use kq_base::types::{ErrorCode, TopicId};
use kq_cli_base::failure::Failure;
use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// The ShareFetch version that every broker with share groups supports.
const VERSION: i16 = 1;
/// The share session epoch that closes the session.
const FINAL_EPOCH: i32 = -1;
/// The acknowledgement type that accepts a record.
const ACCEPT: i8 = 1;
/// The acknowledgement type that releases a record.
const RELEASE: i8 = 2;
/// With key order, a response can have records of several batches, so this many for each consumer stay unread.
const ORDERED_RESERVE_BATCHES: usize = 4;
/// The Java consumer's default for `fetch.max.wait.ms`.
const MAX_WAIT_MS: i32 = 500;
/// Kafka scans all batches within this limit on every fetch, so the Java default of 50 MiB would count against it.
const MAX_BYTES: i32 = 64 << 10;
/// How long the broker may deliver no record.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The partition that the consumers read, which is partition 0 of its topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FilledPartition {
    pub topic_id: TopicId,
    /// The number of records, from offset 0 on.
    pub records: usize,
    /// The number of records in each batch, and the most that a request asks for.
    pub records_per_batch: u16,
}

/// The totals of one or more groups.
#[derive(Default)]
pub(crate) struct Totals {
    /// Records whose acknowledgement the broker has confirmed.
    pub acknowledged: usize,
    /// The latency of each request.
    pub latencies: Histogram,
    /// The size of all batches in the responses, including their records that were not acquired.
    pub batch_bytes: usize,
    pub elapsed: Duration,
}

impl Totals {
    /// Acknowledged records per second.
    pub(crate) fn rate(&self) -> f64 {
        self.acknowledged as f64 / self.elapsed.as_secs_f64()
    }
}

/// The key of an offset, below `keys`. It is pseudo-random, because keys that take turns would never block a record.
pub(crate) fn key_of(offset: usize, keys: usize) -> usize {
    let mixed = (offset as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 32) as usize % keys
}

struct Consumer {
    member_id: String,
    /// The share session epoch of the next request, or of the one in flight.
    epoch: i32,
    /// The acquired offsets that the next request, or the one in flight, accepts.
    acquired: Vec<AcknowledgementBatch>,
    sent_at: Instant,
}

/// The state of one group's consumers. A consumer has the index of its connection.
pub(crate) struct ShareLoad<'a> {
    /// Whether offset 0 is released. The group's back-off must outlast the run.
    pub releases_first: bool,
    /// The number of keys for [`key_of`], if the group orders by key.
    pub ordered_keys: Option<usize>,
    /// Called once, when a tenth of the partition has been delivered.
    pub after_a_tenth: Option<&'a dyn Fn()>,
    group: &'a str,
    client_id: &'a str,
    partition: FilledPartition,
    consumers: Vec<Consumer>,
    /// Consumers whose next request can be sent now.
    sendable: VecDeque<usize>,
    open_sessions: usize,
    /// Whether each offset has been delivered. A second delivery is an error.
    is_delivered: Vec<bool>,
    delivered: usize,
    delivered_at: Instant,
    /// No consumer asks for records after this time.
    until: Instant,
    totals: &'a mut Totals,
    /// The latest retriable error.
    last_error: Option<ErrorCode>,
    failure: Option<Failure>,
}

impl<'a> ShareLoad<'a> {
    /// Creates the consumers of a group whose start offset is 0. They add their results to `totals`.
    pub(crate) fn new(
        group: &'a str,
        client_id: &'a str,
        partition: FilledPartition,
        consumers: usize,
        totals: &'a mut Totals,
    ) -> ShareLoad<'a> {
        let now = Instant::now();
        let consumer = |index: usize| Consumer {
            // Kafka 4.1 accepts only a UUID.
            member_id: kq_base::types::Uuid((index as u128 + 1).to_be_bytes()).to_text(),
            epoch: 0,
            acquired: Vec::new(),
            sent_at: now,
        };
        ShareLoad {
            releases_first: false,
            ordered_keys: None,
            after_a_tenth: None,
            group,
            client_id,
            partition,
            consumers: (0..consumers).map(consumer).collect(),
            sendable: (0..consumers).collect(),
            open_sessions: consumers,
            is_delivered: vec![false; partition.records],
            delivered: 0,
            delivered_at: now,
            until: now,
            totals,
            last_error: None,
            failure: None,
        }
    }

    /// Consumes for `duration`, until the partition is nearly drained, or until `stop` is set.
    ///
    /// # Errors
    /// Fails on a lost connection, a stall or a rejected request, or if an offset is delivered twice or skipped.
    pub(crate) fn run(mut self, engine: &mut Engine, duration: Duration, stop: &AtomicBool) -> Result<(), Failure> {
        let began = Instant::now();
        self.until = began + duration;
        engine.run(&mut self, stop)?;
        self.totals.elapsed += began.elapsed();
        self.finish()
    }

    fn finish(self) -> Result<(), Failure> {
        if let Some(failure) = self.failure {
            return Err(failure);
        }
        // After an interrupt, the missing offsets may be in responses that were not read.
        match self.skipped_offset() {
            Some(offset) if self.open_sessions == 0 => {
                Err(Failure::new("LOAD", format!("group {}: offset {offset} was skipped", self.group)))
            }
            _ => Ok(()),
        }
    }

    /// An undelivered offset that a later one has overtaken. With key order, only one with the same key counts.
    fn skipped_offset(&self) -> Option<usize> {
        let Some(keys) = self.ordered_keys else {
            return self.is_delivered[..self.delivered].iter().position(|is_delivered| !is_delivered);
        };
        let mut undelivered: Vec<Option<usize>> = vec![None; keys];
        for (offset, is_delivered) in self.is_delivered.iter().copied().enumerate() {
            let earlier = &mut undelivered[key_of(offset, keys)];
            if !is_delivered {
                *earlier = Some(offset);
            } else if earlier.is_some() {
                return *earlier;
            }
        }
        None
    }

    fn handle_partition(&mut self, now: Instant, connection: usize, data: &PartitionData<'_>) -> Result<(), Failure> {
        let group = self.group;
        let code = ErrorCode::from_code(data.acknowledge_error_code);
        if !code.is_none() {
            let what = format!("group {group} cannot acknowledge records");
            return Err(Failure::from_error_code(code, what, data.acknowledge_error_message.as_deref()));
        }
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None => {}
            code if code.is_retriable() => self.last_error = Some(code),
            code => {
                let what = format!("group {group} cannot fetch records");
                return Err(Failure::from_error_code(code, what, data.error_message.as_deref()));
            }
        }
        self.totals.batch_bytes += data.records.as_ref().map_or(0, |records| records.bytes().len());
        for range in &data.acquired_records {
            let first_offset = range.first_offset;
            let last_offset = range.last_offset;
            let invalid = |reason: &str| {
                Failure::new("LOAD", format!("group {group}: offsets {first_offset} to {last_offset} {reason}"))
            };
            let indexes = usize::try_from(first_offset).ok().zip(usize::try_from(last_offset).ok());
            let Some(flags) = indexes.and_then(|(first, last)| self.is_delivered.get_mut(first..=last)) else {
                return Err(invalid("are not in the partition"));
            };
            if flags.contains(&true) {
                return Err(invalid("include one that was delivered before, and would be acknowledged twice"));
            }
            if data.records.as_ref().is_none_or(|records| records.bytes().is_empty()) {
                return Err(invalid("were acquired, but the response has no records"));
            }
            flags.fill(true);
            self.delivered += flags.len();
            self.delivered_at = now;
            let mut acknowledge_types = vec![ACCEPT];
            if self.releases_first && first_offset == 0 {
                acknowledge_types[0] = RELEASE;
                acknowledge_types.resize(flags.len(), ACCEPT);
            }
            let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types };
            self.consumers[connection].acquired.push(batch);
        }
        if self.delivered >= self.partition.records / 10
            && let Some(notify) = self.after_a_tenth.take()
        {
            notify();
        }
        Ok(())
    }

    /// Whether every consumer could get another batch. A fetch at the end of the partition would wait, and delay the
    /// confirmation of its acknowledgements.
    fn has_records_left(&self) -> bool {
        let batches_each = if self.ordered_keys.is_some() { ORDERED_RESERVE_BATCHES } else { 1 };
        let batches = self.consumers.len() * batches_each;
        self.delivered + batches * usize::from(self.partition.records_per_batch) <= self.partition.records
    }
}

impl Load for ShareLoad<'_> {
    fn ready(&mut self, _now: Instant) -> Option<usize> {
        self.sendable.pop_front()
    }

    fn put(&mut self, now: Instant, connection: usize, out: &mut Outbox) {
        let consumer = &mut self.consumers[connection];
        consumer.sent_at = now;
        let mut topics = Vec::new();
        if consumer.epoch == 0 || !consumer.acquired.is_empty() {
            let partition = FetchPartition { partition_index: 0, acknowledgement_batches: consumer.acquired.clone() };
            topics.push(FetchTopic { topic_id: self.partition.topic_id, partitions: vec![partition] });
        }
        let request = ShareFetchRequest {
            group_id: Some(self.group.into()),
            member_id: Some(consumer.member_id.as_str().into()),
            share_session_epoch: consumer.epoch,
            max_wait_ms: MAX_WAIT_MS,
            min_bytes: 1,
            max_bytes: MAX_BYTES,
            max_records: self.partition.records_per_batch.into(),
            batch_size: self.partition.records_per_batch.into(),
            topics,
            ..Default::default()
        };
        // One request is in flight per connection, so the epoch serves as its correlation ID.
        out.put(&encode::<ShareFetch>(&request, VERSION, consumer.epoch.max(0), self.client_id));
    }

    fn due(&self) -> Option<Instant> {
        None
    }

    fn answered(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        let consumer = &mut self.consumers[connection];
        let epoch = consumer.epoch;
        let latency = now.saturating_duration_since(consumer.sent_at);
        let accepted: i64 = consumer.acquired.drain(..).map(|batch| batch.last_offset - batch.first_offset + 1).sum();
        let response = decode::<ShareFetch>(frame, VERSION, epoch.max(0))?;
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_none() {
            let what = format!("group {} cannot fetch records", self.group);
            return Err(Failure::from_error_code(code, what, response.error_message.as_deref()));
        }
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            self.handle_partition(now, connection, data)?;
        }
        self.totals.acknowledged += accepted as usize;
        self.totals.latencies.add(latency, 1);
        if epoch == FINAL_EPOCH {
            self.open_sessions -= 1;
        } else {
            let continues = now < self.until && self.has_records_left();
            self.consumers[connection].epoch = if continues { epoch + 1 } else { FINAL_EPOCH };
            self.sendable.push_back(connection);
        }
        Ok(())
    }

    fn lost(&mut self, _connection: usize, why: Failure) {
        self.failure.get_or_insert(why);
    }

    fn tick(&mut self, now: Instant) -> Option<usize> {
        if now.saturating_duration_since(self.delivered_at) > STALL_TIMEOUT {
            let message = format!("group {} received no records for {STALL_TIMEOUT:?}", self.group);
            let mut failure = Failure::new("LOAD", message);
            failure.causes.extend(self.last_error.map(|code| format!("the last error was {}", code.name())));
            self.failure.get_or_insert(failure);
        }
        None
    }

    fn is_done(&self) -> bool {
        self.failure.is_some() || self.open_sessions == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::api::share_fetch::AcquiredRecords;
    use kq_base::wire::Records;

    /// Delivers these ranges of a partition with 30 records, and returns the error.
    fn deliver(ranges: &[(i64, i64)]) -> Option<String> {
        let partition = FilledPartition { topic_id: TopicId::ZERO, records: 30, records_per_batch: 10 };
        let mut totals = Totals::default();
        let mut load = ShareLoad::new("g", "kq", partition, 1, &mut totals);
        let acquired = |&(first_offset, last_offset): &(i64, i64)| AcquiredRecords {
            first_offset,
            last_offset,
            delivery_count: 1,
        };
        let data = PartitionData {
            records: Some(Records::Bytes(vec![0u8].into())),
            acquired_records: ranges.iter().map(acquired).collect(),
            ..Default::default()
        };
        load.failure = load.handle_partition(Instant::now(), 0, &data).err();
        load.open_sessions = 0;
        load.finish().err().map(|failure| failure.message)
    }

    #[test]
    fn with_key_order_only_other_keys_may_overtake() {
        let partition = FilledPartition { topic_id: TopicId::ZERO, records: 30, records_per_batch: 10 };
        let mut totals = Totals::default();
        let mut load = ShareLoad::new("g", "kq", partition, 1, &mut totals);
        load.ordered_keys = Some(3);
        load.is_delivered = (0..30).map(|offset| key_of(offset, 3) != key_of(0, 3)).collect();
        assert_eq!(load.skipped_offset(), None);
        load.is_delivered[1..].fill(true);
        assert_eq!(load.skipped_offset(), Some(0));
    }

    #[test]
    fn every_offset_must_be_delivered_once() {
        assert_eq!(deliver(&[(10, 19), (0, 9)]), None);
        assert!(deliver(&[(0, 9), (9, 18)]).unwrap().contains("acknowledged twice"));
        assert!(deliver(&[(0, 9), (20, 29)]).unwrap().contains("offset 10 was skipped"));
        assert!(deliver(&[(20, 30)]).unwrap().contains("not in the partition"));
    }
}
