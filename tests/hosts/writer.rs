//! An idempotent producer with acks=all and five batches in flight. Each batch is retried unchanged until it is
//! acknowledged.

use crate::client_conn::{ClientConn, any};
use crate::history::{Batch, History, RecordId};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::{Cluster, Verdict, verdict};
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use std::collections::VecDeque;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The oracle's topic.
pub const TOPIC: &str = "oracle";
const IN_FLIGHT_MAX: usize = 5;
/// If a batch keeps failing with OUT_OF_ORDER_SEQUENCE_NUMBER for this long, the broker has lost the batches before it.
const SEQUENCE_GAP_TIMEOUT: Duration = Duration::from_secs(15);
/// Versions that identify topics by name.
pub const PRODUCE_VERSION: i16 = 12;
pub const METADATA_VERSION: i16 = 9;

/// The configuration of a writer.
#[derive(Clone, Copy)]
pub struct WriterConfig {
    pub writer: u32,
    pub partition: i32,
    pub brokers: i32,
    /// The response timeout. Some writers keep waiting for a paused broker.
    pub timeout: Duration,
    /// The pause between batches.
    pub pace: Duration,
}

struct Writer<'a> {
    config: WriterConfig,
    history: &'a History,
    producer: (i64, i16),
    window: VecDeque<Batch>,
    next: u64,
    turn: u32,
    gap_since: Option<Instant>,
    /// At least one batch has been acknowledged.
    is_known: bool,
}

/// Produces until asked to stop and all batches are acknowledged, or until the run ends.
pub fn write(style: WriterConfig, history: &History) {
    let mut writer = Writer {
        config: style,
        history,
        producer: (-1, -1),
        window: VecDeque::new(),
        next: 0,
        turn: style.writer,
        gap_since: None,
        is_known: false,
    };
    while !history.is_over() && !writer.has_finished() {
        if let Err(why) = writer.run_connection() {
            history.count_error("writer", &why);
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    if !writer.window.is_empty() {
        let head = &writer.window[0].numbers;
        history.wrong(format!(
            "I9: writer {} of partition {} never got {head:?} acknowledged",
            style.writer, style.partition
        ));
    }
}

/// Returns the leader of a partition.
pub fn leader(topic: &str, partition: i32, brokers: i32, turn: &mut u32, timeout: Duration) -> Result<i32, String> {
    *turn = turn.wrapping_add(1);
    let mut link = any(brokers, *turn, timeout)?;
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let answer = link.call::<Metadata>(&request, METADATA_VERSION)?;
    let mut cluster = Cluster::default();
    cluster.absorb(&answer.read().map_err(|error| error.to_string())?);
    cluster.leader(topic, partition).map(|broker| broker.id).map_err(|code| format!("no leader: {code}"))
}

impl Writer<'_> {
    /// The first batch is sent alone. A broker accepts any sequence from an unknown producer (KIP-360), so it could
    /// accept the second batch after rejecting the first.
    fn in_flight_max(&self) -> usize {
        if self.is_known { IN_FLIGHT_MAX } else { 1 }
    }

    fn has_finished(&self) -> bool {
        self.history.is_draining() && self.window.is_empty()
    }

    fn run_connection(&mut self) -> Result<(), String> {
        let timeout = Duration::from_millis(1500);
        let WriterConfig { partition, brokers, .. } = self.config;
        if self.producer.0 < 0 {
            let mut link = any(brokers, self.turn, timeout)?;
            let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
            let answer = link.call::<InitProducerId>(&request, 5)?;
            let given = answer.read().map_err(|error| error.to_string())?;
            if given.error_code != 0 {
                return Err(format!("no producer id: {}", ErrorCode::from_code(given.error_code)));
            }
            self.producer = (given.producer_id, given.producer_epoch);
        }
        let leader = leader(TOPIC, partition, brokers, &mut self.turn, timeout)?;
        let mut link = ClientConn::open(leader, self.config.timeout)?;
        for batch in &self.window {
            send(&mut link, partition, &batch.bytes)?;
        }
        while !self.history.is_over() && !self.has_finished() {
            while self.window.len() < self.in_flight_max() && !self.history.is_draining() {
                let batch = self.build_batch();
                self.window.push_back(batch);
                send(&mut link, partition, &self.window[self.window.len() - 1].bytes)?;
                std::thread::sleep(self.config.pace);
            }
            self.handle_response(&mut link)?;
        }
        Ok(())
    }

    fn build_batch(&mut self) -> Batch {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |age| age.as_millis() as i64);
        let first = self.next;
        self.next += 1 + first % 4;
        let mut builder = Builder::new(Codec::None, None);
        for number in first..self.next {
            let value = RecordId { writer: self.config.writer, number }.value();
            builder.push(now, None, Some(value.as_bytes()), &[]);
        }
        builder.set_producer(
            self.producer.0,
            self.producer.1,
            i32::try_from(first).expect("the sequence fits in an i32"),
        );
        Batch { created_at: Instant::now(), numbers: first..self.next, bytes: builder.finish() }
    }

    fn handle_response(&mut self, link: &mut ClientConn) -> Result<(), String> {
        let answer = link.receive::<Produce>()?;
        let response = answer.read().map_err(|error| error.to_string())?;
        let part = &response.responses[0].partition_responses[0];
        let WriterConfig { writer, partition, .. } = self.config;
        match ErrorCode::from_code(part.error_code) {
            ErrorCode::None | ErrorCode::DuplicateSequenceNumber => {
                let batch = self.window.pop_front().expect("a batch in flight");
                let known = part.error_code == 0 && part.base_offset >= 0;
                self.history.acked(partition, writer, &batch, known.then_some(part.base_offset));
                self.gap_since = None;
                self.is_known = true;
                Ok(())
            }
            code @ ErrorCode::OutOfOrderSequenceNumber => {
                let since = *self.gap_since.get_or_insert_with(Instant::now);
                if since.elapsed() > SEQUENCE_GAP_TIMEOUT {
                    let head = &self.window[0].numbers;
                    self.history.wrong(format!(
                        "I1: broker {} has lost the records that writer {writer} wrote to partition {partition} \
                         before {head:?}",
                        link.broker
                    ));
                    self.gap_since = None;
                }
                Err(code.to_string())
            }
            code => {
                if verdict(code) == Verdict::Fail || code == ErrorCode::CorruptMessage {
                    self.history.wrong(format!("writer {writer} got {code} from broker {}", link.broker));
                }
                Err(code.to_string())
            }
        }
    }
}

fn send(link: &mut ClientConn, partition: i32, batch: &[u8]) -> Result<(), String> {
    let data = PartitionProduceData { index: partition, records: Some(Records::Bytes(batch.into())) };
    let topic = TopicProduceData { name: TOPIC.into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data: vec![topic] };
    link.send::<Produce>(&request, PRODUCE_VERSION)
}
