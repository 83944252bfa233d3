//! A share consumer of one partition. It accepts, releases and rejects records, renews locks, stalls beyond them,
//! closes its share session, reconnects and crashes.

use super::GROUP;
use crate::checks::oracle::shares::{LOCK_MS, Request, is_refusal};
use crate::workloads::client::{Client, Cx, read};
use kq::api::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use kq::api::share_fetch::{self, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse};
use kq_base::record::{batches, check, decode};
use kq_base::types::{ErrorCode, Millis, Offset, Partition, TopicId};
use kq_share::partition::AcknowledgeType;
use kq_share::session::{FINAL_EPOCH, INITIAL_EPOCH};
use std::collections::{BTreeMap, BTreeSet};

/// `ShareAcquireMode` in which `MaxRecords` is strict (KIP-1206).
const RECORD_LIMIT: i8 = 1;
/// Every consumer releases the offsets that are a multiple of this, so that they reach the delivery limit.
const POISON_INTERVAL: Offset = 37;
/// Maximum time for processing a delivery, unless the consumer stalls, in milliseconds.
const WORK_MS_MAX: Millis = 40;

type Acknowledgements = Vec<(Offset, AcknowledgeType)>;

enum RequestKind {
    /// With the number of records that must not be exceeded, if there is one.
    Fetch(Option<i32>),
    Acknowledge,
    Close,
}

pub struct ShareConsumer {
    index: usize,
    pub topic: usize,
    pub partition: Partition,
    /// The current connection. The simulation sets it before each call.
    pub conn: u64,
    /// The version of ShareFetch and ShareAcknowledge.
    version: i16,
    /// Some deliveries take longer than their locks last.
    stalls: bool,
    /// The number of successful fetches.
    fetches: u64,
    /// Part of the member id.
    restarts: u64,
    session_epoch: i32,
    /// Received and not acknowledged, in ascending order.
    held: Vec<Offset>,
    /// The end of the processing of `held`.
    works_until: Millis,
    /// The interval at which locks are renewed until then.
    renew_ms: Option<Millis>,
    pending: Option<(RequestKind, Request, Acknowledgements)>,
    /// Describes the last response, for messages.
    pub last_response: String,
}

impl ShareConsumer {
    pub fn new(index: usize, (topic, partition): (usize, Partition), version: i16, stalls: bool) -> ShareConsumer {
        ShareConsumer {
            index,
            topic,
            partition,
            conn: 0,
            version,
            stalls,
            fetches: 0,
            restarts: 0,
            session_epoch: INITIAL_EPOCH,
            held: Vec::new(),
            works_until: 0,
            renew_ms: None,
            pending: None,
            last_response: "no response".to_owned(),
        }
    }

    fn member_id(&self) -> String {
        format!("consumer-{}-{}", self.index, self.restarts)
    }

    /// Chooses an outcome for some or all held records, and gives them up.
    fn decide(&mut self, cx: &mut Cx<'_>, all: bool) -> Acknowledgements {
        let count = self.held.len() as i64;
        let (first, end) = match all {
            true => (0, count),
            false => {
                let first = cx.rng.below(count);
                (first, first + 1 + cx.rng.below(count - first))
            }
        };
        let only_accepts = cx.is_calm;
        let is_mixed = cx.rng.one_in(2);
        let outcome = |offset: Offset| match cx.rng.below(8) {
            _ if only_accepts => (offset, AcknowledgeType::Accept),
            _ if offset % POISON_INTERVAL == 0 => (offset, AcknowledgeType::Release),
            0 | 1 if is_mixed => (offset, AcknowledgeType::Release),
            2 if is_mixed => (offset, AcknowledgeType::Reject),
            _ => (offset, AcknowledgeType::Accept),
        };
        self.held.drain(first as usize..end as usize).map(outcome).collect()
    }

    fn fetch(&mut self, cx: &mut Cx<'_>, topic_id: TopicId, acknowledgements: Acknowledgements) {
        let batch = |(first_offset, last_offset, acknowledge_types)| share_fetch::AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types,
        };
        let acknowledgement_batches = ranges(&acknowledgements).map(batch).collect();
        let partitions = vec![FetchPartition { partition_index: self.partition, acknowledgement_batches }];
        let is_incremental = self.session_epoch != INITIAL_EPOCH && acknowledgements.is_empty();
        let max_records = 1 + cx.rng.below(if cx.is_calm { 200 } else { 16 });
        let is_strict = self.version >= 2 && cx.rng.one_in(2);
        let request = ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.member_id().into()),
            share_session_epoch: self.session_epoch,
            max_wait_ms: 10 + cx.rng.below(80),
            min_bytes: 1,
            max_bytes: 1 + cx.rng.below(8_000),
            max_records,
            batch_size: max_records,
            share_acquire_mode: if is_strict { RECORD_LIMIT } else { 0 },
            topics: if is_incremental { Vec::new() } else { vec![FetchTopic { topic_id, partitions }] },
            ..Default::default()
        };
        cx.send(self.version, &request);
        self.sent(cx, RequestKind::Fetch(is_strict.then_some(max_records)), acknowledgements);
    }

    fn acknowledge(
        &mut self,
        cx: &mut Cx<'_>,
        topic_id: TopicId,
        kind: RequestKind,
        acknowledgements: Acknowledgements,
    ) {
        let batch = |(first_offset, last_offset, acknowledge_types)| share_acknowledge::AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types,
        };
        let acknowledgement_batches = ranges(&acknowledgements).map(batch).collect();
        let partitions = vec![AcknowledgePartition { partition_index: self.partition, acknowledgement_batches }];
        let request = ShareAcknowledgeRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(self.member_id().into()),
            share_session_epoch: if matches!(kind, RequestKind::Close) { FINAL_EPOCH } else { self.session_epoch },
            is_renew_ack: acknowledgements.iter().any(|(_, outcome)| *outcome == AcknowledgeType::Renew),
            topics: vec![AcknowledgeTopic { topic_id, partitions }],
        };
        cx.send(self.version, &request);
        self.sent(cx, kind, acknowledgements);
    }

    fn sent(&mut self, cx: &mut Cx<'_>, kind: RequestKind, acknowledgements: Acknowledgements) {
        cx.oracle.trace(|| format!("{} {} sends {acknowledgements:?}", cx.now, self.name()));
        let shares = &mut cx.oracle.shares;
        let request = shares.request(cx.now, self.index, self.conn, self.partition);
        shares.acknowledgements_sent(request, &acknowledgements);
        match kind {
            RequestKind::Fetch(_) => shares.fetch_sent(request),
            RequestKind::Acknowledge => {}
            RequestKind::Close => shares.close_sent(request),
        }
        self.session_epoch += 1;
        self.pending = Some((kind, request, acknowledgements));
    }

    /// Checks the records of a successful fetch, and starts to process them.
    fn receive(
        &mut self,
        cx: &mut Cx<'_>,
        fetch: Request,
        records_max: Option<i32>,
        data: &PartitionData<'_>,
    ) -> Result<(), String> {
        self.fetches += 1;
        let ranges = &data.acquired_records;
        let mut acquired = Vec::new();
        for range in ranges {
            acquired.extend((range.first_offset..=range.last_offset).map(|offset| (offset, range.delivery_count)));
        }
        self.held = acquired.iter().map(|(offset, _)| *offset).collect();
        if !self.held.is_sorted_by(|a, b| a < b) || records_max.is_some_and(|max| self.held.len() > max as usize) {
            return Err(format!("a fetch with the record limit {records_max:?} acquired {ranges:?}"));
        }
        let id = cx.partition_id(self.topic, self.partition).expect("an assigned topic");
        let mut missing: BTreeSet<Offset> = self.held.iter().copied().collect();
        let mut timestamps = BTreeMap::new();
        for batch in batches(data.records.as_ref().map_or(&[][..], |records| records.bytes())) {
            let (header, batch) = batch.expect("whole batches");
            check(batch).expect("valid batches");
            for record in &decode(batch, usize::MAX).expect("decodable batches") {
                let record = record.expect("decodable records");
                if missing.remove(&record.offset) {
                    timestamps.insert(record.offset, header.max_timestamp);
                    cx.oracle.observed(id, record.offset, &String::from_utf8_lossy(record.value.unwrap_or_default()));
                }
            }
        }
        if let Some(offset) = missing.last().filter(|offset| !cx.oracle.shares.is_expired(self.partition, **offset)) {
            return Err(format!("a fetch acquired {ranges:?}, but has no record at offset {offset}"));
        }
        let work_ms = match self.held.is_empty() || cx.is_calm {
            true => 0,
            false if self.stalls && cx.rng.one_in(20) => LOCK_MS - 100 + cx.rng.below(400),
            false => cx.rng.below(WORK_MS_MAX),
        };
        let renews = self.version >= 2 && cx.rng.one_in(if work_ms > WORK_MS_MAX { 2 } else { 8 });
        self.works_until = cx.now + work_ms;
        self.renew_ms = renews.then_some(1 + work_ms / 2);
        cx.oracle.shares.delivered(cx.now, fetch, &acquired)?;
        cx.oracle.check_share_waits(cx.now, id, fetch, &acquired, &timestamps)
    }

    /// Handles a response, and returns the error codes of its acknowledgements and of its fetch.
    fn handle(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) -> Result<[ErrorCode; 2], String> {
        let (kind, request, acknowledgements) = self.pending.take().expect("a pending request");
        let answered = |cx: &mut Cx<'_>, top_level_code: i16, partition_code: i16| {
            let code = ErrorCode::from_code(if top_level_code == 0 { partition_code } else { top_level_code });
            cx.oracle.commits += if code.is_none() { acknowledgements.len() as u64 } else { 0 };
            cx.oracle.shares.acknowledgements_answered(cx.now, request, &acknowledgements, code).map(|()| code)
        };
        let RequestKind::Fetch(records_max) = kind else {
            let response: ShareAcknowledgeResponse<'_> = read(bytes, self.version);
            let data = response.responses.first().and_then(|topic| topic.partitions.first());
            self.last_response = format!("acknowledged with error code {}, {data:?}", response.error_code);
            if matches!(kind, RequestKind::Close) {
                self.end_session();
            }
            return Ok([answered(cx, response.error_code, data.map_or(0, |data| data.error_code))?, ErrorCode::None]);
        };
        let response: ShareFetchResponse<'_> = read(bytes, self.version);
        let empty = PartitionData::default();
        let data = response.responses.first().and_then(|topic| topic.partitions.first()).unwrap_or(&empty);
        let fetch_code =
            ErrorCode::from_code(if response.error_code == 0 { data.error_code } else { response.error_code });
        self.last_response = format!(
            "fetched {:?} with {fetch_code} {:?}, acknowledged with error code {} {:?}",
            data.acquired_records, data.error_message, data.acknowledge_error_code, data.acknowledge_error_message
        );
        let acknowledge_code = answered(cx, response.error_code, data.acknowledge_error_code)?;
        if fetch_code.is_none() {
            self.receive(cx, request, records_max, data)?;
        }
        Ok([acknowledge_code, fetch_code])
    }

    fn end_session(&mut self) {
        self.session_epoch = INITIAL_EPOCH;
        self.works_until = 0;
        self.held.clear();
    }
}

/// Groups acknowledgements into ranges of consecutive offsets, each with one type or with a type for each offset.
fn ranges(acknowledgements: &[(Offset, AcknowledgeType)]) -> impl Iterator<Item = (Offset, Offset, Vec<i8>)> {
    acknowledgements.chunk_by(|a, b| a.0 + 1 == b.0).map(|run| {
        let mut types: Vec<i8> = run.iter().map(|(_, kind)| *kind as i8).collect();
        if types.iter().all(|kind| *kind == types[0]) {
            types.truncate(1);
        }
        (run[0].0, run[run.len() - 1].0, types)
    })
}

/// Whether a fault explains the error. A share session lasts as long as its connection, so its errors are bugs.
fn is_transient(code: ErrorCode) -> bool {
    code.is_retriable() && !matches!(code, ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch)
}

impl Client for ShareConsumer {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.pending.is_some() || cx.oracle.shares.is_drained {
            return;
        }
        let Some(topic_id) = cx.topics[self.topic].id.filter(|_| cx.oracle.shares.assigned.contains(&self.partition))
        else {
            cx.wake_in = Some(20);
            return;
        };
        if self.held.is_empty() {
            return self.fetch(cx, topic_id, Vec::new());
        }
        if cx.now < self.works_until {
            let renewals = self.held.iter().map(|offset| (*offset, AcknowledgeType::Renew)).collect();
            return self.acknowledge(cx, topic_id, RequestKind::Acknowledge, renewals);
        }
        match if cx.is_calm { -1 } else { cx.rng.below(40) } {
            // A crash, or a lost connection after which the member id stays.
            roll @ (0 | 1) => {
                self.restarts += u64::from(roll == 0);
                cx.hang_up = Some(1 + cx.rng.below(30));
            }
            roll @ 2..=12 => {
                let acknowledgements = self.decide(cx, roll > 8);
                let kind = if roll == 2 { RequestKind::Close } else { RequestKind::Acknowledge };
                self.acknowledge(cx, topic_id, kind, acknowledgements);
            }
            _ => {
                let acknowledgements = self.decide(cx, true);
                self.fetch(cx, topic_id, acknowledgements);
            }
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let handled = self.handle(cx, bytes);
        cx.oracle.trace(|| format!("{} {}: {}", cx.now, self.name(), self.last_response));
        let [acknowledge_code, fetch_code] = match handled {
            Ok(codes) => codes,
            Err(violation) => return cx.oracle.violated(format!("{}: {violation}", self.name())),
        };
        // The oracle has checked that the locks may have ended if acknowledgements are refused.
        let acknowledge_code = if is_refusal(acknowledge_code) { ErrorCode::None } else { acknowledge_code };
        for code in [acknowledge_code, fetch_code].into_iter().filter(|code| !code.is_none()) {
            if !is_transient(code) {
                cx.oracle.violated(format!("{} was rejected with {code}: {}", self.name(), self.last_response));
            }
            cx.hang_up = Some(1 + cx.rng.below(20));
        }
        let work_ms = self.works_until - cx.now;
        cx.wake_in = Some(self.renew_ms.map_or(work_ms, |renew_ms| renew_ms.min(work_ms)));
    }

    fn disconnected(&mut self) {
        // A request that arrives late must not act on the next share session, whose locks the oracle relies on.
        if self.pending.take().is_some() {
            self.restarts += 1;
        }
        self.end_session();
    }

    fn progress(&self) -> Option<u64> {
        Some(self.fetches)
    }

    fn name(&self) -> String {
        format!("share consumer {} of partition {}", self.index, self.partition)
    }
}
