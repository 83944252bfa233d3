//! The requests of the day's producers and consumers, sent with kq's ordinary client.
//!
//! The producer and consumer of `kq_client::records` would add their batching, decoding and backoff to the measured waits.

use crate::compare::child::check_interrupt;
use crate::compare::readiness::{Acks, write_batch};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq_base::record::batches;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::{Failure, PROTOCOL_ERROR};
use kq_cli_base::wait::Wait;
use kq_client::connection::{FETCH_VERSION_MAX, Kafka, Settings, To};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// These three are the defaults of Kafka's Java clients.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 1 << 20;

const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
const CLIENT_ID: &str = "kq-day";

/// Writes to one partition or reads from it, with one request in flight.
pub(super) struct PartitionClient {
    kafka: Kafka,
    topic: &'static str,
    partition: i32,
    /// The broker that served the last request, unless that request failed.
    leader: Option<NodeId>,
}

/// Repeats `attempt` with a backoff until it succeeds, or until [`RETRY_TIMEOUT`] has passed.
pub(super) fn retry<T>(stop: &AtomicBool, mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    check_interrupt(stop)?;
    let wait = Wait::every(RETRY_BACKOFF).within(RETRY_TIMEOUT).stop_on(stop);
    loop {
        match attempt() {
            Err(_) if !wait.is_expired() => wait.pause(),
            result => return result,
        }
        check_interrupt(stop)?;
    }
}

pub(super) fn check_code(code: i16, subject: &str) -> Result<(), Failure> {
    let code = ErrorCode::from_code(code);
    if code.is_none() { Ok(()) } else { Err(Failure::from_error_code(code, subject, None)) }
}

impl PartitionClient {
    pub(crate) fn new(settings: &Settings, topic: &'static str, partition: i32) -> PartitionClient {
        let mut settings = settings.clone();
        settings.set_default(kq_config::declared!(Client, "client.id"), CLIENT_ID);
        PartitionClient { kafka: Kafka::new(settings), topic, partition, leader: None }
    }

    pub(crate) fn produce(&mut self, batch: &[u8], acks: Acks) -> Result<(), Failure> {
        let topic = self.topic;
        let partition = self.partition;
        self.with_leader(|kafka, _| write_batch(kafka, topic, partition, batch, acks))
    }

    /// Passes the batches at `offset` to `on_batch`, advances `offset`, and returns the high watermark. An offset
    /// that is out of range is reset to 0.
    pub(crate) fn fetch(&mut self, offset: &mut i64, mut on_batch: impl FnMut(&[u8])) -> Result<i64, Failure> {
        let wanted = FetchPartition {
            partition: self.partition,
            fetch_offset: *offset,
            partition_max_bytes: FETCH_BYTES,
            ..Default::default()
        };
        let topic = FetchTopic { topic: self.topic.into(), partitions: vec![wanted], ..Default::default() };
        let request =
            FetchRequest { max_wait_ms: FETCH_WAIT_MS, min_bytes: 1, topics: vec![topic], ..Default::default() };

        let name = self.topic;
        self.with_leader(|kafka, leader| {
            // `Kafka::call_up_to` would repeat the request on a new connection, without a backoff or new metadata.
            let deadline = kafka.deadline();
            let answer = kafka.link(leader)?.call_up_to::<Fetch>(&request, FETCH_VERSION_MAX, deadline)?;
            let response = answer.read()?;
            check_code(response.error_code, name)?;
            let partition = response.responses.first().and_then(|topic| topic.partitions.first());
            let partition = partition.ok_or_else(missing_partition)?;
            if ErrorCode::from_code(partition.error_code) == ErrorCode::OffsetOutOfRange {
                *offset = 0;
            }
            check_code(partition.error_code, name)?;

            let records = partition.records.as_ref().map(|records| records.bytes()).unwrap_or_default();
            for (header, batch) in batches(records).map_while(Result::ok) {
                on_batch(batch);
                *offset = header.next_offset();
            }
            Ok(partition.high_watermark)
        })
    }

    /// Runs one request. A failure closes the connection, and the next request looks up the leader again.
    fn with_leader<T>(&mut self, request: impl FnOnce(&mut Kafka, To) -> Result<T, Failure>) -> Result<T, Failure> {
        let id = match self.leader.take() {
            Some(id) => id,
            None => self.find_leader()?,
        };
        let leader = To::Broker(id);

        // The request fails earlier if it makes no progress for `request.timeout.ms`.
        self.kafka.set_deadline(Instant::now() + RETRY_TIMEOUT);
        // Long waits are what the rows measure, so the client need not report them.
        let wait_ms = self.kafka.timeout_ms();
        self.kafka.link(leader)?.allow_wait(wait_ms);

        let result = request(&mut self.kafka, leader);
        if result.is_ok() {
            self.leader = Some(id);
        } else {
            self.kafka.drop_link(leader);
        }
        result
    }

    fn find_leader(&mut self) -> Result<NodeId, Failure> {
        self.kafka.reset_deadline();
        self.kafka.refresh(&[self.topic])?;
        let leader = self.kafka.cluster.leader(self.topic, self.partition);
        leader.map(|broker| broker.id).map_err(|code| Failure::from_error_code(code, self.topic, None))
    }
}

fn missing_partition() -> Failure {
    Failure::new(PROTOCOL_ERROR, "the response lacks the requested partition")
}
