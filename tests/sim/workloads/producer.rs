//! Simulated producer: either idempotent, with several batches in flight and ordered retries, or plain, with one batch
//! at a time and no retries.

use crate::checks::oracle::PartitionId;
use crate::workloads::client::{Client, Cx, read};
use kq::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq::client::{Verdict, verdict};
use kq_base::record::{Builder, Codec};
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::Records;
use std::collections::VecDeque;

const IN_FLIGHT_MAX: usize = 5;
const PRODUCE_VERSION: i16 = 13;
const INIT_VERSION: i16 = 5;

struct Batch {
    partition_id: PartitionId,
    values: Vec<String>,
    bytes: Vec<u8>,
    created_at: Millis,
    is_retry: bool,
}

/// Makes a producer send one record at fixed times, with several requests in flight.
#[derive(Debug, Default)]
pub struct Schedule {
    /// With 0, it sends as fast as it can.
    pub interval_ms: Millis,
    /// After a wait, it sends all records that have become due meanwhile.
    pub catches_up: bool,
    pub due_at: Millis,
    /// When each acknowledged record was due, and how long it has waited since.
    pub waits: Vec<(Millis, Millis)>,
}

impl Schedule {
    /// Returns the time at which the next record was due, if it is.
    fn take_due(&mut self, now: Millis) -> Option<Millis> {
        let due_at = self.due_at;
        if due_at > now {
            return None;
        }
        self.due_at = (due_at + self.interval_ms).max(if self.catches_up { 0 } else { now });
        Some(due_at)
    }
}

pub struct Producer {
    id: usize,
    topic: usize,
    partition: i32,
    pub acks: i16,
    idempotent: bool,
    producer: Option<(i64, i16)>,
    asked_for_id: bool,
    /// The partition that the sequence numbers belong to.
    partition_id: Option<PartitionId>,
    next_sequence: i32,
    next_value: u64,
    /// Batches to send or retry.
    queue: VecDeque<Batch>,
    in_flight: VecDeque<Batch>,
    /// Batches that failed while others are still in flight.
    failed: VecDeque<Batch>,
    /// Batches that were in flight at a disconnect and are not retried.
    given_up: Vec<Batch>,
    /// The connection has closed, and the oracle does not know that yet.
    is_reconnected: bool,
    /// A partition whose topic was deleted.
    dead: Option<PartitionId>,
    /// Number of acknowledged batches.
    pub acked: u64,
    /// The sum of their times from the first attempt to the acknowledgement.
    pub latency_sum_ms: Millis,
    /// Limits the number of different keys, and makes one of them null.
    pub keys: Option<usize>,
    /// Bytes added to each key. Padded batches are not compressed.
    pub padding_bytes: usize,
    /// The size of the acknowledged batches.
    pub acked_bytes: usize,
    /// The producer stops once this many bytes are acknowledged.
    pub total_bytes: Option<usize>,
    pub schedule: Option<Schedule>,
}

impl Producer {
    /// An idempotent producer.
    pub fn idempotent(id: usize, topic: usize, partition: i32) -> Producer {
        Producer { idempotent: true, ..Producer::plain(id, topic, partition, -1) }
    }

    /// A producer that does not retry.
    pub fn plain(id: usize, topic: usize, partition: i32, acks: i16) -> Producer {
        Producer {
            id,
            topic,
            partition,
            acks,
            idempotent: false,
            producer: None,
            asked_for_id: false,
            partition_id: None,
            next_sequence: 0,
            next_value: 0,
            queue: VecDeque::new(),
            in_flight: VecDeque::new(),
            failed: VecDeque::new(),
            given_up: Vec::new(),
            is_reconnected: false,
            dead: None,
            acked: 0,
            latency_sum_ms: 0,
            keys: None,
            padding_bytes: 0,
            acked_bytes: 0,
            total_bytes: None,
            schedule: None,
        }
    }

    /// Topic index and partition.
    pub fn of(&self) -> (usize, i32) {
        (self.topic, self.partition)
    }

    /// The producer id of an idempotent producer, once assigned.
    pub fn producer_id(&self) -> Option<i64> {
        self.producer.filter(|_| self.idempotent).map(|(id, _)| id)
    }

    fn fresh(&mut self, cx: &mut Cx<'_>, partition_id: PartitionId) -> Batch {
        let codec = if cx.rng.one_in(4) && self.padding_bytes == 0 { Codec::Lz4 } else { Codec::None };
        let mut builder = Builder::new(codec, None);
        let mut values = Vec::new();
        for _ in 0..=if self.schedule.is_some() { 0 } else { cx.rng.below(3) } {
            let key = vec![b'.'; self.padding_bytes + cx.rng.below(self.keys.unwrap_or(120))];
            let value = format!("{}:{}:{}", self.id, self.next_value, key.len());
            self.next_value += 1;
            cx.oracle.sending(partition_id, &value);
            cx.oracle.shares.waits.producing(cx.now, &value);
            let has_key = self.keys.is_none() || !key.is_empty();
            builder.push(cx.now, has_key.then_some(key.as_slice()), Some(value.as_bytes()), &[]);
            values.push(value);
        }
        if let Some((id, epoch)) = self.producer.filter(|_| self.idempotent) {
            builder.set_producer(id, epoch, self.next_sequence);
            self.next_sequence += values.len() as i32;
        }
        Batch { partition_id, values, bytes: builder.finish(), created_at: cx.now, is_retry: false }
    }

    fn send(&mut self, cx: &mut Cx<'_>, batch: Batch) {
        let records = Some(Records::Bytes(batch.bytes.as_slice().into()));
        let topic = TopicProduceData {
            topic_id: batch.partition_id.0,
            partition_data: vec![PartitionProduceData { index: batch.partition_id.1, records }],
            ..Default::default()
        };
        let request =
            ProduceRequest { acks: self.acks, timeout_ms: 60_000, topic_data: vec![topic], ..Default::default() };
        cx.send(PRODUCE_VERSION, &request);
        if self.acks != 0 {
            self.in_flight.push_back(batch);
        }
    }

    fn send_due(&mut self, cx: &mut Cx<'_>, partition_id: PartitionId) {
        let in_flight_max = if self.idempotent || self.schedule.is_some() { IN_FLIGHT_MAX } else { 1 };
        let mut burst = if self.schedule.is_some() { IN_FLIGHT_MAX } else { 1 + cx.rng.below(3) };
        while self.failed.is_empty() && self.in_flight.len() < in_flight_max && burst > 0 {
            burst -= 1;
            // Like Kafka's clients, send retries one at a time. The broker remembers only the last five batches.
            if self.in_flight.front().or(self.queue.front()).is_some_and(|batch| batch.is_retry) {
                if !self.in_flight.is_empty() {
                    break;
                }
                burst = 0;
            }
            let batch = match self.queue.pop_front() {
                Some(batch) => batch,
                None if self.total_bytes.is_some_and(|total| self.acked_bytes >= total) => break,
                None if cx.busy && Some(partition_id) == cx.partition_id(self.topic, self.partition) => {
                    let due_at = self.schedule.as_mut().map_or(Some(cx.now), |schedule| schedule.take_due(cx.now));
                    let Some(created_at) = due_at else { break };
                    Batch { created_at, ..self.fresh(cx, partition_id) }
                }
                None => break,
            };
            self.send(cx, batch);
        }
    }

    /// Once nothing is in flight, requeues failed batches in their original order, ahead of new ones.
    fn requeue_failed(&mut self) {
        if self.in_flight.is_empty() {
            while let Some(batch) = self.failed.pop_back() {
                self.queue.push_front(Batch { is_retry: true, ..batch });
            }
        }
    }

    /// Drops its batches and its producer id.
    pub fn forget(&mut self) {
        self.queue.clear();
        self.failed.clear();
        self.producer = None;
        self.next_sequence = 0;
    }

    fn produced(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let batch = self.in_flight.pop_front().expect("a pending request");
        let response: ProduceResponse<'_> = read(bytes, PRODUCE_VERSION);
        let part = &response.responses[0].partition_responses[0];
        cx.oracle.trace(|| {
            format!("{} {}: {} {:?} at {}", cx.now, self.name(), part.error_code, batch.values, part.base_offset)
        });
        let code = ErrorCode::from_code(part.error_code);
        cx.wrong_node |= verdict(code) == Verdict::Elsewhere;
        self.acked += u64::from(code.is_none());
        self.acked_bytes += if code.is_none() { batch.bytes.len() } else { 0 };
        self.latency_sum_ms += if code.is_none() { cx.now - batch.created_at } else { 0 };
        if let Some(schedule) = self.schedule.as_mut().filter(|_| code.is_none()) {
            schedule.waits.push((batch.created_at, cx.now - batch.created_at));
        }
        match code {
            ErrorCode::None => cx.oracle.acked(batch.partition_id, part.base_offset, &batch.values, self.acks),
            ErrorCode::DuplicateSequenceNumber => cx.oracle.acked_before(batch.partition_id, &batch.values),
            ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition => {
                cx.wrong_node = true;
                if cx.oracle.partitions.contains_key(&batch.partition_id)
                    && cx.topics[self.topic].id == Some(batch.partition_id.0)
                {
                    // The topic is being deleted, or was lost. The admin client finds out which.
                    self.failed.extend(self.idempotent.then_some(batch));
                } else {
                    self.dead = Some(batch.partition_id);
                }
            }

            // This is a violation after a failed batch too: librdkafka would bump its epoch and resend that batch as
            // new.
            code @ (ErrorCode::OutOfOrderSequenceNumber | ErrorCode::InvalidProducerEpoch)
                if self.dead.is_none() && !cx.is_from_deposed() =>
            {
                cx.oracle.violated(format!("{}: {} rejected with {code}", self.name(), batch.values[0]));
            }
            code if code.is_retriable() || code == ErrorCode::OutOfOrderSequenceNumber => {
                cx.wrong_node |= cx.stale_leader;
                self.failed.extend(self.idempotent.then_some(batch));
            }
            code => cx.oracle.violated(format!("{}: {} rejected with {code}", self.name(), batch.values[0])),
        }
    }
}

impl Client for Producer {
    fn act(&mut self, cx: &mut Cx<'_>) {
        self.requeue_failed();
        for batch in self.given_up.drain(..) {
            cx.oracle.may_be_late(batch.partition_id, batch.values);
        }
        let partition_id = cx.partition_id(self.topic, self.partition);
        if partition_id != self.partition_id && self.in_flight.is_empty() && !self.asked_for_id {
            self.forget();
            self.partition_id = partition_id;
        }
        let Some(partition_id) = self.partition_id.filter(|partition_id| Some(*partition_id) != self.dead) else {
            cx.wake_in = Some(10 * cx.pace);
            return;
        };
        if self.idempotent && self.producer.is_none() {
            if !self.asked_for_id && cx.busy {
                self.asked_for_id = true;
                cx.send(INIT_VERSION, &InitProducerIdRequest { transactional_id: None, ..Default::default() });
            } else if !self.asked_for_id {
                cx.wake_in = Some(10 * cx.pace);
            }
            return;
        }
        if std::mem::take(&mut self.is_reconnected) && self.acks == 0 {
            cx.oracle.reconnected(partition_id, self.id, self.next_value);
        }
        self.send_due(cx, partition_id);
        cx.wake_in = Some(match &self.schedule {
            Some(schedule) if schedule.due_at > cx.now => schedule.due_at - cx.now,
            _ => 1 + cx.rng.below(8 * cx.load_pace),
        });
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        if self.asked_for_id {
            self.asked_for_id = false;
            let response: InitProducerIdResponse = read(bytes, INIT_VERSION);
            if response.error_code == 0 {
                self.producer = Some((response.producer_id, response.producer_epoch));
            }
            cx.wake_in = Some(5);
            return;
        }
        self.produced(cx, bytes);
        self.requeue_failed();
        if let Some(partition_id) = self.partition_id.filter(|_| self.schedule.is_some() && !cx.wrong_node) {
            self.send_due(cx, partition_id);
        }
    }

    fn disconnected(&mut self) {
        self.asked_for_id = false;
        self.is_reconnected = true;
        match self.idempotent {
            true => self.failed.append(&mut self.in_flight),
            false => self.given_up.extend(self.in_flight.drain(..)),
        }
        self.requeue_failed();
    }

    fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.failed.is_empty() && !self.asked_for_id && (self.queue.is_empty())
    }

    fn progress(&self) -> Option<u64> {
        (self.acks == -1).then_some(self.acked)
    }

    fn name(&self) -> String {
        let kind = if self.idempotent { "idempotent producer" } else { "producer" };
        format!("{kind} {} of partition {}/{} with acks={}", self.id, self.topic, self.partition, self.acks)
    }
}
