//! A workload of transactional producers that use the second protocol (KIP-890), as Java clients do from 4.0.
//!
//! Each producer has one connection, to a broker that leads all partitions and is its coordinator. A transaction is one
//! Produce request with a batch for every partition, followed by EndTxn. The next one begins as soon as EndTxn returns.

use super::engine::{Engine, Load};
use super::frame::{decode, encode};
use super::histogram::Histogram;
use super::outbox::Outbox;
use super::payload::text;
use kq::api::end_txn::{EndTxn, EndTxnRequest};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::Connection;
use kq_base::record::batch::set_producer;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// The first Produce version with which the partition leader adds the partition to the transaction.
const PRODUCE_VERSION: i16 = 12;
/// The first EndTxn version that bumps the producer's epoch.
const END_TXN_VERSION: i16 = 5;
/// Delay before a retry. The Java client waits 100 ms, which would count against the broker.
const RETRY_BACKOFF: Duration = Duration::from_millis(1);
/// Time allowed for one transaction, including retries.
pub(crate) const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// Whether the broker supports the request versions of this workload.
pub(crate) fn is_supported(connection: &Connection) -> bool {
    connection.version_of::<Produce>().is_ok_and(|version| version >= PRODUCE_VERSION)
        && connection.version_of::<EndTxn>().is_ok_and(|version| version >= END_TXN_VERSION)
}

/// The state of one producer and its connection.
pub(crate) struct TransactionalProducer {
    transactional_id: String,
    producer_id: i64,
    epoch: i16,
    correlation_id: i32,
    /// When the open transaction began.
    began: Option<Instant>,
    /// The partitions whose batch is not acknowledged yet. EndTxn is sent once there are none.
    unacknowledged: Vec<i32>,
    /// The latest retriable error of the open transaction.
    last_error: Option<ErrorCode>,
}

impl TransactionalProducer {
    /// Takes the producer ID and epoch that InitProducerId returned.
    pub(crate) fn new(transactional_id: String, (producer_id, epoch): (i64, i16)) -> TransactionalProducer {
        TransactionalProducer {
            transactional_id,
            producer_id,
            epoch,
            correlation_id: 0,
            began: None,
            unacknowledged: Vec::new(),
            last_error: None,
        }
    }
}

/// The state of all producers. A producer has the index of its connection.
pub(crate) struct TransactionLoad {
    topic: String,
    client_id: String,
    /// One batch per partition. Only its producer fields and checksum change between requests.
    batches: Vec<Vec<u8>>,
    producers: Vec<TransactionalProducer>,
    /// Producers whose next request can be sent now.
    sendable: VecDeque<usize>,
    /// Producers that are backing off, each with the time of its retry, earliest first.
    retries: VecDeque<(Instant, usize)>,
    /// No transaction begins after this time.
    until: Instant,
    latencies: Histogram,
    failure: Option<Failure>,
}

impl TransactionLoad {
    /// Creates a workload whose transactions write `records[p]` values of `record_bytes` each to partition `p`.
    pub(crate) fn new(
        topic: &str,
        client_id: &str,
        records: &[u64],
        record_bytes: usize,
        producers: Vec<TransactionalProducer>,
    ) -> TransactionLoad {
        let value = text(record_bytes, 1);
        let timestamp = now_ms();
        let batch = |count: &u64| {
            let mut builder = Builder::new(Codec::None, None);
            builder.set_transactional();
            for _ in 0..*count {
                builder.push(timestamp, None, Some(value.as_slice()), &[]);
            }
            builder.finish()
        };
        TransactionLoad {
            topic: topic.into(),
            client_id: client_id.into(),
            batches: records.iter().map(batch).collect(),
            producers,
            sendable: VecDeque::new(),
            retries: VecDeque::new(),
            until: Instant::now(),
            latencies: Histogram::default(),
            failure: None,
        }
    }

    /// Begins transactions for `duration` and waits until all are committed or `stop` is set. Returns the latency of
    /// each, from its first Produce request to its EndTxn response.
    ///
    /// # Errors
    /// Fails on a lost connection, a timeout, or an error that is not retriable.
    pub(crate) fn run(
        &mut self,
        engine: &mut Engine,
        duration: Duration,
        stop: &AtomicBool,
    ) -> Result<Histogram, Failure> {
        self.start(Instant::now(), duration);
        engine.run(self, stop)?;
        match self.failure.take() {
            Some(failure) => Err(failure),
            None => Ok(std::mem::take(&mut self.latencies)),
        }
    }

    fn start(&mut self, now: Instant, duration: Duration) {
        self.until = now + duration;
        for connection in 0..self.producers.len() {
            self.begin(now, connection);
        }
    }

    fn begin(&mut self, now: Instant, connection: usize) {
        let producer = &mut self.producers[connection];
        producer.began = Some(now);
        producer.last_error = None;
        producer.unacknowledged.extend((0..).take(self.batches.len()));
        self.sendable.push_back(connection);
    }

    fn handle_produce(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        let producer = &mut self.producers[connection];
        let response = decode::<Produce>(frame, PRODUCE_VERSION, producer.correlation_id)?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None => producer.unacknowledged.retain(|index| *index != partition.index),
                code if code.is_retriable() => producer.last_error = Some(code),
                code => {
                    let id = &producer.transactional_id;
                    let what = format!("transaction {id} cannot write to {}-{}", self.topic, partition.index);
                    return Err(Failure::from_error_code(code, what, partition.error_message.as_deref()));
                }
            }
        }
        if producer.unacknowledged.is_empty() {
            self.sendable.push_back(connection);
        } else {
            self.retries.push_back((now + RETRY_BACKOFF, connection));
        }
        Ok(())
    }

    fn handle_end_txn(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        let producer = &mut self.producers[connection];
        let response = decode::<EndTxn>(frame, END_TXN_VERSION, producer.correlation_id)?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {
                // The producer ID changes too when the epoch is exhausted.
                producer.producer_id = response.producer_id;
                producer.epoch = response.producer_epoch;
                if let Some(began) = producer.began.take() {
                    self.latencies.add(now.saturating_duration_since(began), 1);
                }
                if now < self.until {
                    self.begin(now, connection);
                }
            }
            code if code.is_retriable() => {
                producer.last_error = Some(code);
                self.retries.push_back((now + RETRY_BACKOFF, connection));
            }
            code => {
                let what = format!("cannot commit transaction {}", producer.transactional_id);
                return Err(Failure::from_error_code(code, what, None));
            }
        }
        Ok(())
    }
}

impl Load for TransactionLoad {
    fn ready(&mut self, now: Instant) -> Option<usize> {
        self.sendable.pop_front().or_else(|| self.retries.pop_front_if(|retry| retry.0 <= now).map(|retry| retry.1))
    }

    fn put(&mut self, _now: Instant, connection: usize, out: &mut Outbox) {
        let producer = &mut self.producers[connection];
        producer.correlation_id = producer.correlation_id.wrapping_add(1);
        if producer.unacknowledged.is_empty() {
            let request = EndTxnRequest {
                transactional_id: producer.transactional_id.as_str().into(),
                producer_id: producer.producer_id,
                producer_epoch: producer.epoch,
                committed: true,
            };
            out.put(&encode::<EndTxn>(&request, END_TXN_VERSION, producer.correlation_id, &self.client_id));
            return;
        }
        let mut partition_data = Vec::with_capacity(producer.unacknowledged.len());
        for (index, batch) in (0..).zip(&mut self.batches) {
            if producer.unacknowledged.contains(&index) {
                // Every transaction has a new epoch, so its sequence numbers start at 0.
                set_producer(batch, producer.producer_id, producer.epoch, 0);
                let records = Some(Records::Bytes(batch.as_slice().into()));
                partition_data.push(PartitionProduceData { index, records });
            }
        }
        let request = ProduceRequest {
            transactional_id: Some(producer.transactional_id.as_str().into()),
            acks: -1,
            timeout_ms: TRANSACTION_TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: self.topic.as_str().into(),
                partition_data,
                ..Default::default()
            }],
        };
        out.put(&encode::<Produce>(&request, PRODUCE_VERSION, producer.correlation_id, &self.client_id));
    }

    fn due(&self) -> Option<Instant> {
        self.retries.front().map(|retry| retry.0)
    }

    fn answered(&mut self, now: Instant, connection: usize, frame: &[u8]) -> Result<(), Failure> {
        if self.producers[connection].unacknowledged.is_empty() {
            self.handle_end_txn(now, connection, frame)
        } else {
            self.handle_produce(now, connection, frame)
        }
    }

    fn lost(&mut self, _connection: usize, why: Failure) {
        self.failure.get_or_insert(why);
    }

    /// Records a timeout as the failure instead of returning its connection, so that the message can name the error.
    fn tick(&mut self, now: Instant) -> Option<usize> {
        let timeout = Duration::from_millis(TRANSACTION_TIMEOUT_MS.unsigned_abs().into());
        let is_late = |began: Instant| now.saturating_duration_since(began) > timeout;
        if let Some(producer) = self.producers.iter().find(|producer| producer.began.is_some_and(is_late)) {
            let message = format!("transaction {} was not committed within {timeout:?}", producer.transactional_id);
            let mut failure = Failure::new("LOAD", message);
            failure.causes.extend(producer.last_error.map(|code| format!("the last error was {}", code.name())));
            self.failure.get_or_insert(failure);
        }
        None
    }

    fn is_done(&self) -> bool {
        self.failure.is_some() || self.producers.iter().all(|producer| producer.began.is_none())
    }
}

#[cfg(test)]
mod tests;
