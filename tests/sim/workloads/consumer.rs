//! Simulated consumer. It repeatedly reads a partition from the start and checks that the records never change.

use crate::checks::oracle::{Durability, PartitionId};
use crate::workloads::client::{Client, Cx, Purpose, read};
use kq::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use kq::api::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic};
use kq_base::record::{batches, check, decode};
use kq_base::types::{ErrorCode, Offset};
use kq_base::wire::Records;
use std::collections::BTreeMap;

const FETCH_VERSION: i16 = 13;
const LIST_VERSION: i16 = 7;
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
/// The consumer makes this many fetches in a session, and then as many without one.
const SESSION_FETCHES: u64 = 20;
/// One fetch in this many waits for several records.
const PATIENT_ONE_IN: u64 = 3;
const PATIENT_MIN_BYTES: i32 = 300;

enum ConsumerRequest {
    /// The log start offset. Records below the given offset were already deleted.
    Start(Offset),
    /// The latest offset. It must not be below the given one, which a client has already seen.
    End(Offset),
    Records(Offset),
}

pub struct Consumer {
    topic: usize,
    partition: i32,
    partition_id: Option<PartitionId>,
    pub offset: Option<Offset>,
    asked: Option<ConsumerRequest>,
    /// The response to the pending request must be ignored.
    stale: bool,
    high_watermark: Offset,
    /// State of the final read.
    audit: Option<Audit>,
    /// Leaders change, so the high watermark may briefly go back in Fetch responses, but never in ListOffsets
    /// (KIP-207).
    leaders_change: bool,
    /// The number of successful fetches.
    fetches: u64,
    /// The offset that was last rejected as out of range.
    out_of_range: Option<Offset>,
    backfill: Option<Backfill>,
    session: Option<Session>,
}

/// A fetch session with the consumer's partition.
#[derive(Clone, Copy)]
struct Session {
    id: i32,
    next_epoch: i32,
    /// The position that the broker knows.
    offset: Offset,
}

/// Makes a consumer read old records repeatedly in large fetches, for as long as the clients are busy.
#[derive(Clone, Copy)]
pub struct Backfill {
    /// The offset at which the consumer returns to the start of the log.
    pub end: Offset,
    pub fetch_bytes: i32,
}

/// The final read of a whole partition.
#[derive(Default)]
pub struct Audit {
    pub start: Offset,
    /// Values read, by offset.
    pub content: BTreeMap<Offset, String>,
    /// The size of the batches read.
    pub bytes: u64,
    /// The high watermark, once all records below it were read.
    pub end: Option<Offset>,
}

impl Consumer {
    pub fn new(topic: usize, partition: i32, leaders_change: bool) -> Consumer {
        Consumer {
            topic,
            partition,
            partition_id: None,
            offset: None,
            asked: None,
            stale: false,
            high_watermark: 0,
            audit: None,
            leaders_change,
            fetches: 0,
            out_of_range: None,
            backfill: None,
            session: None,
        }
    }

    pub fn starting_at(self, partition_id: Option<PartitionId>, offset: Offset) -> Consumer {
        Consumer { partition_id, offset: Some(offset), ..self }
    }

    pub fn backfilling(self, backfill: Backfill) -> Consumer {
        Consumer { backfill: Some(backfill), ..self }
    }

    /// Starts the final read.
    pub fn audit(&mut self) {
        self.offset = None;
        self.stale = self.asked.is_some();
        self.audit = Some(Audit::default());
    }

    /// Returns the result of the final read, once it is complete.
    pub fn audited(&self) -> Option<(PartitionId, &Audit)> {
        self.partition_id.zip(self.audit.as_ref()).filter(|(_, audit)| audit.end.is_some())
    }

    /// Topic index and partition.
    pub fn of(&self) -> (usize, i32) {
        (self.topic, self.partition)
    }

    /// Resets the high watermark after a power loss, which may truncate a topic that acknowledges from the page cache.
    pub fn power_cut(&mut self) {
        self.high_watermark = 0;
    }

    fn list(&self, cx: &mut Cx<'_>, partition_id: PartitionId, timestamp: i64) {
        let partition = ListOffsetsPartition { partition_index: partition_id.1, timestamp, ..Default::default() };
        let name = cx.topics[self.topic].name.clone();
        let topic = ListOffsetsTopic { name: name.as_str().into(), partitions: vec![partition] };
        cx.send(LIST_VERSION, &ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() });
    }

    /// ListOffsets uses topic names, and a lagging node may have missed a recreation.
    fn has_lasting_name(&self, cx: &Cx<'_>) -> bool {
        cx.topics[self.topic].purpose == Purpose::Records && cx.topics[self.topic].durability == Durability::Disk
    }

    /// Checks a reported log start offset. Records below `deleted` were deleted before the request.
    fn check_log_start(&mut self, cx: &mut Cx<'_>, start: Offset, deleted: Offset) {
        let sent_back = self.out_of_range.take();
        if !self.has_lasting_name(cx) {
            return;
        }
        if start < deleted && !cx.is_from_deposed() {
            cx.oracle.violated(format!("{}: the log starts at {start}, but was deleted up to {deleted}", self.name()));
        }
        // A stale leader is not exempt: this error makes a consumer reset its offset and read everything again.
        if let Some(from) = sent_back.filter(|from| *from >= start) {
            cx.oracle.violated(format!("{}: {from} was out of range, but the log starts at {start}", self.name()));
        }
    }

    /// Puts a request into the session, or begins or ends one. The request omits a position that the broker knows.
    fn apply_session(&mut self, request: &mut FetchRequest<'_>, offset: Offset) {
        let wants_session = self.audit.is_none() && (self.fetches / SESSION_FETCHES).is_multiple_of(2);
        request.session_id = self.session.map_or(0, |session| session.id);
        if !wants_session {
            self.session = None;
        }
        request.session_epoch = match self.session {
            Some(session) => session.next_epoch,
            None if wants_session => 0,
            None => -1,
        };
        if self.session.is_some_and(|session| session.offset == offset) {
            request.topics.clear();
        }
    }

    fn fetched(&mut self, cx: &mut Cx<'_>, partition_id: PartitionId, from: Offset, bytes: &[u8]) {
        let response: FetchResponse<'_> = read(bytes, FETCH_VERSION);
        let next_epoch = self.session.take().map_or(1, |session| session.next_epoch + 1);
        if response.error_code == ErrorCode::FetchSessionIdNotFound.code() {
            return;
        }
        if response.session_id != 0 {
            self.session = Some(Session { id: response.session_id, next_epoch, offset: from });
            self.fetches += u64::from(response.responses.is_empty());
        }
        if response.error_code != 0 {
            return cx.oracle.violated(format!("{}: fetch failed with {}", self.name(), response.error_code));
        }
        let Some(part) = response.responses.first().and_then(|topic| topic.partitions.first()) else { return };
        match ErrorCode::from_code(part.error_code) {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange => {
                // Retention may overtake the consumer every time. The next response shows whether it has.
                self.offset = None;
                self.out_of_range = Some(from);
                self.fetches += 1;
                return;
            }
            _ => {
                cx.wrong_node = true;
                return;
            }
        }
        if part.high_watermark < self.high_watermark {
            let before = self.high_watermark;
            let now = part.high_watermark;
            cx.oracle.violated(format!("{}: the high watermark went from {before} to {now}", self.name()));
        }
        self.high_watermark = part.high_watermark;
        self.fetches += 1;
        cx.oracle.observed_high_watermark(partition_id, part.high_watermark);
        let records = match &part.records {
            Some(Records::Bytes(bytes)) => bytes.as_ref(),
            _ => &[],
        };
        let mut next = from;
        for batch in batches(records) {
            let (header, batch) = batch.expect("whole batches");
            check(batch).expect("valid batches");
            for record in &decode(batch, 1 << 20).expect("decodable batches") {
                let record = record.expect("decodable records");
                // Transactions have their own readers.
                if record.offset < from || header.is_transactional() {
                    continue;
                }
                if record.offset >= part.high_watermark || record.offset < next {
                    cx.oracle.violated(format!("{}: got offset {} after {next}", self.name(), record.offset));
                }
                cx.oracle.check_skipped(partition_id, next, record.offset);
                next = record.offset + 1;
                let value = String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned();
                cx.oracle.observed(partition_id, record.offset, &value);
                if let Some(audit) = &mut self.audit {
                    audit.content.insert(record.offset, value);
                }
            }
            next = next.max(header.next_offset());
        }
        self.offset = Some(next);
        if let Some(audit) = &mut self.audit {
            audit.bytes += records.len() as u64;
            // Retention keeps running during the read.
            audit.start = audit.start.max(part.log_start_offset);
        }
        // A new leader may not know the full high watermark yet.
        if let Some(audit) = &mut self.audit
            && next >= part.high_watermark.max(cx.oracle.max_high_watermark(partition_id))
        {
            audit.end = Some(part.high_watermark);
        }
    }
}

impl Client for Consumer {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.asked.is_some() || self.audit.as_ref().is_some_and(|audit| audit.end.is_some()) {
            return;
        }
        let partition_id = cx.partition_id(self.topic, self.partition);
        if partition_id != self.partition_id {
            self.partition_id = partition_id;
            self.session = None;
            self.offset = None;
            self.high_watermark = 0;
        }
        let Some(partition_id) = partition_id else {
            cx.wake_in = Some(10 * cx.pace);
            return;
        };
        if self.has_lasting_name(cx) && self.audit.is_none() && cx.rng.one_in(6) {
            let known = cx.oracle.partitions.get(&partition_id).map_or(0, |known| known.high_watermark);
            self.list(cx, partition_id, LATEST);
            self.asked = Some(ConsumerRequest::End(known));
            return;
        }
        self.backfill = self.backfill.filter(|_| cx.busy);
        if let Some(backfill) = self.backfill {
            self.offset = self.offset.filter(|offset| *offset < backfill.end);
        }
        match self.offset {
            None => {
                let deleted = cx.oracle.partitions.get(&partition_id).map_or(0, |known| known.trimmed_to);
                self.list(cx, partition_id, EARLIEST);
                self.asked = Some(ConsumerRequest::Start(deleted));
            }
            Some(offset) => {
                let partition_max_bytes = match self.backfill {
                    Some(backfill) => backfill.fetch_bytes,
                    None if self.audit.is_some() => 1 << 20,
                    None => 1 + cx.rng.below(3000),
                };
                let partition = FetchPartition {
                    partition: partition_id.1,
                    fetch_offset: offset,
                    partition_max_bytes,
                    ..Default::default()
                };
                let topic = FetchTopic { topic_id: partition_id.0, partitions: vec![partition], ..Default::default() };
                let mut request = FetchRequest {
                    max_wait_ms: if self.audit.is_some() { 0 } else { cx.rng.below(30 * cx.pace as i32) },
                    min_bytes: if self.fetches.is_multiple_of(PATIENT_ONE_IN) { PATIENT_MIN_BYTES } else { 1 },
                    topics: vec![topic],
                    ..Default::default()
                };
                self.apply_session(&mut request, offset);
                cx.send(FETCH_VERSION, &request);
                self.asked = Some(ConsumerRequest::Records(offset));
            }
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let partition_id = self.partition_id.expect("a partition was requested");
        let asked = self.asked.take().expect("a pending request");
        cx.wake_in = Some(if self.audit.is_some() { 1 } else { cx.rng.below(10 * cx.load_pace) });
        if std::mem::take(&mut self.stale) {
            self.session = None;
            return;
        }
        match asked {
            ConsumerRequest::Start(deleted) => {
                let response: ListOffsetsResponse<'_> = read(bytes, LIST_VERSION);
                let part = &response.topics[0].partitions[0];
                if part.error_code == 0 {
                    self.check_log_start(cx, part.offset, deleted);
                    self.offset = Some(part.offset);
                    if let Some(audit) = &mut self.audit {
                        *audit = Audit { start: part.offset, ..Audit::default() };
                    }
                }
                cx.wrong_node |= part.error_code != 0;
            }
            ConsumerRequest::End(known) => {
                let response: ListOffsetsResponse<'_> = read(bytes, LIST_VERSION);
                let part = &response.topics[0].partitions[0];
                if part.error_code == 0 {
                    // A stale leader answers from its own state, as in Apache Kafka.
                    if part.offset < known && !cx.is_from_deposed() {
                        let what =
                            format!("{}: the log ends at {}, but a client saw {known}", self.name(), part.offset);
                        cx.oracle.violated(what);
                    }
                    cx.oracle.observed_high_watermark(partition_id, part.offset);
                }
                cx.wrong_node |= part.error_code != 0 && part.error_code != ErrorCode::OffsetNotAvailable.code();
            }
            ConsumerRequest::Records(from) => self.fetched(cx, partition_id, from, bytes),
        }
        if self.audit.is_none() && cx.rng.one_in(30) {
            self.offset = None;
        }
    }

    fn disconnected(&mut self) {
        self.asked = None;
        self.stale = false;
        self.session = None;
        self.out_of_range = None;
        if self.leaders_change {
            self.high_watermark = 0;
        }
    }

    fn progress(&self) -> Option<u64> {
        Some(self.fetches)
    }

    fn name(&self) -> String {
        format!("consumer of partition {}/{}", self.topic, self.partition)
    }
}
