//! A `read_committed` consumer of one partition. It reads from any replica, and often seeks back, so that fetches begin
//! in the middle of transactions.

use crate::checks::oracle::Cleanup;
use crate::checks::oracle::transactions::{TopicPartition, partition_name};
use crate::workloads::client::{Client, Cx, read};
use crate::world::client_conn::Target;
use kq::api::fetch::{AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData};
use kq::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic};
use kq_base::record::{Marker, batches, check, decode};
use kq_base::types::{ErrorCode, Offset, TopicId};
use std::collections::{BTreeSet, VecDeque};

const FETCH_VERSION: i16 = 13;
const LIST_VERSION: i16 = 7;
const READ_COMMITTED: i8 = 1;
const EARLIEST: i64 = -2;
/// More than any segment holds.
const AUDIT_FETCH_BYTES: i32 = 1 << 20;

enum ReaderRequest {
    LogStart,
    Records(Offset),
}

/// The final read of one replica. It is complete at `end`, once the last stable offset equals the high watermark.
pub struct Audit {
    /// `None` for the read of a tiered partition from its leader, which includes the bucket.
    pub host: Option<usize>,
    pub position: Offset,
    pub end: Offset,
}

pub struct TxnReader {
    pub partition: TopicPartition,
    /// `None` after the position was out of range.
    position: Option<Offset>,
    asked: Option<ReaderRequest>,
    /// The remaining final reads.
    pub audits: VecDeque<Audit>,
    /// The error, last stable offset and high watermark of the last fetch.
    last_fetch: (ErrorCode, Offset, Offset),
}

impl TxnReader {
    pub fn new(partition: TopicPartition) -> TxnReader {
        let last_fetch = (ErrorCode::None, -1, -1);
        TxnReader { partition, position: Some(0), asked: None, audits: VecDeque::new(), last_fetch }
    }

    /// The node that the next request goes to.
    pub fn target(&self) -> Target {
        match (self.audits.front(), self.position) {
            (Some(Audit { host: Some(host), .. }), _) => Target::Broker(*host),
            (None, Some(_)) => Target::Anyone,
            (Some(_), _) | (None, None) => Target::LeaderOf(self.partition.0, self.partition.1),
        }
    }

    /// Describes the final read that is not complete.
    pub fn unfinished_audit(&self) -> Option<String> {
        let Audit { host, position, end } = self.audits.front()?;
        let (code, stable, high_watermark) = self.last_fetch;
        Some(format!(
            "{} on {} cannot be read from {position} to {end}: the last fetch got {code}, last stable offset \
             {stable} and high watermark {high_watermark}",
            partition_name(self.partition),
            host.map_or("its leader".to_owned(), |host| format!("n{}", host + 1))
        ))
    }

    fn fetch(&mut self, cx: &mut Cx<'_>, topic_id: TopicId, fetch_offset: Offset) {
        let (max_wait_ms, partition_max_bytes) = match self.audits.is_empty() {
            true => (10 + cx.rng.below(50), 1 + cx.rng.below(3000)),
            false => (0, AUDIT_FETCH_BYTES),
        };
        let partition =
            FetchPartition { partition: self.partition.1, fetch_offset, partition_max_bytes, ..Default::default() };
        let topics = vec![FetchTopic { topic_id, partitions: vec![partition], ..Default::default() }];
        let request =
            FetchRequest { max_wait_ms, min_bytes: 1, isolation_level: READ_COMMITTED, topics, ..Default::default() };
        cx.send(FETCH_VERSION, &request);
        self.asked = Some(ReaderRequest::Records(fetch_offset));
    }

    fn list_log_start(&mut self, cx: &mut Cx<'_>) {
        let (topic, partition_index) = self.partition;
        let partition = ListOffsetsPartition { partition_index, timestamp: EARLIEST, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name: cx.topics[topic].name.clone().into(), partitions: vec![partition] }];
        let request =
            ListOffsetsRequest { replica_id: -1, isolation_level: READ_COMMITTED, topics, ..Default::default() };
        cx.send(LIST_VERSION, &request);
        self.asked = Some(ReaderRequest::LogStart);
    }

    fn fetched(&mut self, cx: &mut Cx<'_>, from: Offset, data: &PartitionData<'_>) {
        let code = ErrorCode::from_code(data.error_code);
        self.last_fetch = (code, data.last_stable_offset, data.high_watermark);
        if !code.is_none() {
            if code == ErrorCode::OffsetOutOfRange {
                self.position = None;
            }
            cx.hang_up = Some(1 + cx.rng.below(15));
            return;
        }
        let next = match self.consume(cx, from, data) {
            Ok(next) => next,
            Err(violation) => {
                let name = self.name();
                let stable = data.last_stable_offset;
                let aborted = &data.aborted_transactions;
                let fetch = format!("fetch from {from}, last stable offset {stable}, aborted {aborted:?}");
                return cx.oracle.violated(format!("{name}: {violation}; {fetch}"));
            }
        };
        let Some(audit) = self.audits.front_mut() else {
            self.position = Some(if cx.rng.one_in(6) { cx.rng.below(next + 1) } else { next });
            cx.wrong_node = cx.rng.one_in(8);
            return;
        };
        audit.position = audit.position.max(next);
        if next > from {
            cx.wake_in = Some(1);
        }
        if audit.position >= audit.end && data.last_stable_offset == data.high_watermark {
            self.audits.pop_front();
        }
    }

    /// Drops aborted records as Kafka's Java consumer does, and checks the rest. Returns the next fetch offset.
    fn consume(&self, cx: &mut Cx<'_>, from: Offset, data: &PartitionData<'_>) -> Result<Offset, String> {
        if data.last_stable_offset > data.high_watermark {
            return Err(format!("the high watermark is only {}", data.high_watermark));
        }
        let mut listed: Vec<&AbortedTransaction> = data.aborted_transactions.iter().flatten().collect();
        listed.sort_by_key(|transaction| transaction.first_offset);
        let mut listed = listed.into_iter().peekable();
        let mut aborting = BTreeSet::new();
        let mut visible = Vec::new();
        let mut next = from;
        for batch in batches(data.records.as_ref().map_or(&[][..], |records| records.bytes())) {
            let (header, batch) = batch.expect("whole batches");
            check(batch).expect("valid batches");
            if header.count > 0 && header.last_offset() >= data.last_stable_offset {
                return Err(format!("got the unstable offset {}", header.last_offset()));
            }
            while let Some(transaction) = listed.next_if(|transaction| transaction.first_offset <= header.last_offset())
            {
                aborting.insert(transaction.producer_id);
            }
            if header.is_control() {
                if Marker::read(batch).is_some_and(|marker| !marker.commit) {
                    aborting.remove(&header.producer_id);
                }
            } else if header.is_transactional() && aborting.contains(&header.producer_id) {
                cx.oracle.transactions.dropped += header.count as u64;
            } else if header.is_transactional() {
                for record in &decode(batch, usize::MAX).expect("decodable batches") {
                    let record = record.expect("decodable records");
                    let value = String::from_utf8_lossy(record.value.unwrap_or_default());
                    let number: usize = value.trim_end().parse().expect("a record number");
                    if record.offset >= next {
                        visible.push((record.offset, number));
                    }
                }
            }
            next = next.max(header.next_offset());
        }
        cx.oracle.reads += visible.len() as u64;
        cx.oracle.trace(|| format!("{} {}: {from}..{next} has {visible:?}", cx.now, self.name()));
        let is_compacted = cx.topics[self.partition.0].cleanup == Cleanup::Compact;
        cx.oracle.transactions.check_fetch(self.partition, from..next, &visible, is_compacted).map(|()| next)
    }
}

impl Client for TxnReader {
    fn act(&mut self, cx: &mut Cx<'_>) {
        let audited = self.audits.front().map(|audit| audit.position);
        if self.asked.is_some() || (!cx.busy && audited.is_none()) {
            return;
        }
        match (cx.topics[self.partition.0].id, audited.or(self.position)) {
            (None, _) => cx.wake_in = Some(20),
            (Some(topic_id), Some(offset)) => self.fetch(cx, topic_id, offset),
            (Some(_), None) => self.list_log_start(cx),
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        cx.wake_in = Some(1 + cx.rng.below(10 * cx.load_pace));
        match self.asked.take().expect("a pending request") {
            ReaderRequest::LogStart => {
                let response: ListOffsetsResponse<'_> = read(bytes, LIST_VERSION);
                let partition = &response.topics[0].partitions[0];
                self.position = (partition.error_code == 0).then_some(partition.offset);
                cx.wrong_node = self.position.is_none();
            }
            ReaderRequest::Records(from) => {
                let response: FetchResponse<'_> = read(bytes, FETCH_VERSION);
                match response.responses.first().and_then(|topic| topic.partitions.first()) {
                    Some(data) => self.fetched(cx, from, data),
                    None => cx.oracle.violated(format!("{}: fetch failed with {}", self.name(), response.error_code)),
                }
            }
        }
    }

    fn disconnected(&mut self) {
        self.asked = None;
    }

    fn name(&self) -> String {
        format!("read_committed consumer of {}", partition_name(self.partition))
    }
}
