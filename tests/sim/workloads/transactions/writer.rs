//! Transactional producer for either protocol, with one request in flight. It commits offsets for a group that is named
//! after its transactional id.
//!
//! With the first protocol, a late request cannot be told from one of the next transaction (KAFKA-17754). The writer
//! therefore bumps its epoch after any transaction with an unanswered request. With the second protocol it does not,
//! and the brokers must refuse late requests.

use super::OFFSETS_OF_TOPIC;
use super::plan::{self, Request, Session, Step};

use crate::checks::oracle::transactions::{Outcome, ProducerEpoch};
use crate::workloads::client::{Client, Cx, read};
use crate::world::client_conn::Target;
use kq::api::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use kq::api::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic};
use kq::api::end_txn::{EndTxnRequest, EndTxnResponse};
use kq::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq::api::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
};
use kq::client::{Verdict, verdict};
use kq_base::types::{ErrorCode, Millis, Offset};
use kq_base::wire::{Records, Str};
use kq_txn::Protocol;
use std::collections::{BTreeMap, VecDeque};

const INIT_VERSION: i16 = 5;
const ADD_VERSION: i16 = 3;

/// The parts of a response that the writer uses.
struct Response {
    code: ErrorCode,
    producer: ProducerEpoch,
    base_offset: Offset,
}

pub struct TxnWriter {
    transactional_id: String,
    protocol: Protocol,
    timeout_ms: Millis,
    session: Option<Session>,
    /// The session cannot begin another transaction.
    needs_init: bool,
    /// A request of the session got no response, and may still arrive.
    has_late_request: bool,
    /// The oracle's number of the current transaction, and its producer. A zombie's differs from the session's.
    transaction: Option<(usize, ProducerEpoch)>,
    steps: VecDeque<Step>,
    is_waiting: bool,
    resume_at: Millis,
    late_frame: Option<Vec<u8>>,
    /// At the end of the run, it leaves its transaction to the timeout.
    abandons_last: bool,
    /// Number of acknowledged commits.
    commits: u64,
}

impl TxnWriter {
    pub fn new(transactional_id: String, protocol: Protocol, timeout_ms: Millis, abandons_last: bool) -> TxnWriter {
        TxnWriter {
            transactional_id,
            protocol,
            timeout_ms,
            session: None,
            needs_init: true,
            has_late_request: false,
            transaction: None,
            steps: VecDeque::new(),
            is_waiting: false,
            resume_at: 0,
            late_frame: None,
            abandons_last,
            commits: 0,
        }
    }

    /// The node that the next request goes to.
    pub fn target(&self) -> Target {
        match self.next_request() {
            Some(Request::Produce(batch)) => Target::LeaderOf(batch.partition.0, batch.partition.1),
            Some(Request::CommitOffset) => Target::CoordinatorOf(self.transactional_id.clone()),
            _ => Target::TxnCoordinatorOf(self.transactional_id.clone()),
        }
    }

    /// Returns a request for the current node that the network must delay.
    pub fn take_late_frame(&mut self) -> Option<Vec<u8>> {
        self.late_frame.take()
    }

    fn next_request(&self) -> Option<&Request> {
        match self.steps.front()? {
            Step::Send(request) | Step::SendLate(request) => Some(request),
            Step::Pause(_) => None,
        }
    }

    /// The version of a request. It selects the protocol.
    fn version(&self, request: &Request) -> i16 {
        match (request, self.protocol) {
            (Request::Init(_), _) => INIT_VERSION,
            (Request::AddPartitions(_) | Request::AddOffsets, _) => ADD_VERSION,
            (Request::Produce(_), Protocol::V1) => 11,
            (Request::Produce(_), Protocol::V2) => 12,
            (Request::CommitOffset | Request::Commit | Request::Abort, Protocol::V1) => 4,
            (Request::CommitOffset | Request::Commit | Request::Abort, Protocol::V2) => 5,
        }
    }

    fn plan(&mut self, cx: &mut Cx<'_>) {
        self.transaction = None;
        let Some(session) = self.session.as_mut().filter(|_| !self.needs_init) else {
            let current = self.session.as_ref().map(|session| session.producer).filter(|_| !cx.rng.one_in(4));
            return self.steps.push_back(Step::Send(Request::Init(current)));
        };
        if cx.topics.iter().any(|topic| topic.has_transactions() && topic.id.is_none()) {
            cx.wake_in = Some(10);
            return;
        }
        let number = cx.oracle.transactions.begin(&self.transactional_id, self.protocol, session.producer);
        self.transaction = Some((number, session.producer));
        self.needs_init = true;
        self.steps.extend(match cx.is_calm {
            true => plan::short_commit(cx, session, number, self.protocol),
            false => plan::random(cx, session, number, self.protocol, self.timeout_ms),
        });
    }

    fn send(&self, cx: &mut Cx<'_>, request: &Request) {
        let version = self.version(request);
        let transactional_id = Str::from(self.transactional_id.as_str());
        let (number, (producer_id, producer_epoch)) = self.transaction.unwrap_or_default();
        match request {
            Request::Init(current) => {
                let (producer_id, producer_epoch) = current.unwrap_or((-1, -1));
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: self.timeout_ms as i32,
                    producer_id,
                    producer_epoch,
                    ..Default::default()
                };
                cx.send(version, &request);
            }
            Request::AddPartitions(partitions) => {
                let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
                for (topic, partition) in partitions {
                    topics.entry(cx.topics[*topic].name.clone()).or_default().push(*partition);
                }
                let topics = topics
                    .into_iter()
                    .map(|(name, partitions)| AddPartitionsToTxnTopic { name: name.into(), partitions });
                let request = AddPartitionsToTxnRequest {
                    v3_and_below_transactional_id: transactional_id,
                    v3_and_below_producer_id: producer_id,
                    v3_and_below_producer_epoch: producer_epoch,
                    v3_and_below_topics: topics.collect(),
                    ..Default::default()
                };
                cx.send(version, &request);
            }
            Request::Produce(batch) => {
                let (topic, index) = batch.partition;
                let records = Some(Records::Bytes(batch.bytes.as_slice().into()));
                let topic = TopicProduceData {
                    name: cx.topics[topic].name.clone().into(),
                    partition_data: vec![PartitionProduceData { index, records }],
                    ..Default::default()
                };
                let transactional_id = Some(transactional_id);
                let topic_data = vec![topic];
                cx.send(version, &ProduceRequest { transactional_id, acks: -1, timeout_ms: 60_000, topic_data });
            }
            Request::AddOffsets => {
                let group_id = transactional_id.clone();
                cx.send(version, &AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id });
            }
            Request::CommitOffset => {
                let partition =
                    TxnOffsetCommitRequestPartition { committed_offset: number as Offset, ..Default::default() };
                let topic = TxnOffsetCommitRequestTopic {
                    name: OFFSETS_OF_TOPIC.into(),
                    partitions: vec![partition],
                    ..Default::default()
                };
                let request = TxnOffsetCommitRequest {
                    group_id: transactional_id.clone(),
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    topics: vec![topic],
                    ..Default::default()
                };
                cx.send(version, &request);
            }
            Request::Commit | Request::Abort => {
                let committed = matches!(request, Request::Commit);
                if committed {
                    cx.oracle.transactions.commit_sent(number);
                }
                cx.send(version, &EndTxnRequest { transactional_id, producer_id, producer_epoch, committed });
            }
        }
    }

    fn decode(&self, request: &Request, bytes: &[u8]) -> Response {
        let version = self.version(request);
        let mut producer = (-1, -1);
        let mut base_offset = -1;
        let code = match request {
            Request::Init(_) => {
                let response: InitProducerIdResponse = read(bytes, version);
                producer = (response.producer_id, response.producer_epoch);
                response.error_code
            }
            Request::AddPartitions(_) => {
                let response: AddPartitionsToTxnResponse<'_> = read(bytes, version);
                let results =
                    response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
                // OPERATION_NOT_ATTEMPTED only accompanies another partition's error.
                let rank = |code: &i16| (*code != 0, *code != ErrorCode::OperationNotAttempted.code());
                results.map(|result| result.partition_error_code).max_by_key(rank).expect("a result for each partition")
            }
            Request::Produce(_) => {
                let response: ProduceResponse<'_> = read(bytes, version);
                let partition = &response.responses[0].partition_responses[0];
                base_offset = partition.base_offset;
                partition.error_code
            }
            Request::AddOffsets => read::<AddOffsetsToTxnResponse>(bytes, version).error_code,
            Request::CommitOffset => {
                read::<TxnOffsetCommitResponse<'_>>(bytes, version).topics[0].partitions[0].error_code
            }
            Request::Commit | Request::Abort => {
                let response: EndTxnResponse = read(bytes, version);
                producer = (response.producer_id, response.producer_epoch);
                response.error_code
            }
        };
        Response { code: ErrorCode::from_code(code), producer, base_offset }
    }

    fn succeeded(&mut self, cx: &mut Cx<'_>, request: &Request, response: &Response) -> Result<(), String> {
        let number = self.transaction.map(|(number, _)| number);
        let oracle = &mut cx.oracle.transactions;
        match (request, number) {
            (Request::Init(_), _) => {
                self.needs_init = false;
                self.has_late_request = false;
                self.start_session(response.producer)?;
                let how = || format!("a new instance got producer id and epoch {:?}", response.producer);
                number.map_or(Ok(()), |number| oracle.report(number, Outcome::Aborted, how))
            }
            (Request::Produce(batch), _) => {
                cx.oracle.acks += batch.records.len() as u64;
                oracle.batch_acked(&batch.records, response.base_offset)
            }
            (Request::CommitOffset, Some(number)) => {
                oracle.offset_commit_acked(number);
                Ok(())
            }
            (Request::Commit | Request::Abort, Some(number)) => {
                if matches!(request, Request::Commit) {
                    self.commits += 1;
                    oracle.report(number, Outcome::Committed, || "the commit was acknowledged".to_owned())?;
                } else {
                    oracle.report(number, Outcome::Aborted, || "the abort was acknowledged".to_owned())?;
                }
                self.needs_init = self.protocol == Protocol::V1 && self.has_late_request;
                if self.protocol == Protocol::V2 { self.start_session(response.producer) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }

    fn start_session(&mut self, producer: ProducerEpoch) -> Result<(), String> {
        match self.session.replace(Session::new(producer)).map(|session| session.producer) {
            Some((id, epoch)) if id == producer.0 && epoch >= producer.1 => {
                Err(format!("producer id {id} got epoch {} after epoch {epoch}", producer.1))
            }
            _ => Ok(()),
        }
    }

    /// Gives up the transaction. A timeout, a late InitProducerId or a deposed coordinator can cause this at any time.
    fn refused(&mut self, cx: &mut Cx<'_>, request: &Request, code: ErrorCode) -> Result<(), String> {
        self.steps.clear();
        cx.wrong_node = true;
        match (request, self.transaction) {
            (Request::Init(_), _) => {
                self.session = None;
                Ok(())
            }
            // After several requests the outcome is unknown, because an earlier one may have succeeded.
            (Request::Commit, Some((number, _))) if cx.oracle.transactions.commit_requests(number) == 1 => {
                cx.oracle.transactions.report(number, Outcome::Aborted, || format!("the commit got {code}"))
            }
            _ => Ok(()),
        }
    }

    /// Describes a request, for the trace and for failures.
    fn describe(&self, request: &Request) -> String {
        let request = match request {
            Request::Init(current) => return format!("InitProducerId with {current:?}"),
            Request::AddPartitions(partitions) => format!("AddPartitionsToTxn of {partitions:?}"),
            Request::Produce(batch) => format!("Produce of records {:?} to {:?}", batch.records, batch.partition),
            Request::AddOffsets => "AddOffsetsToTxn".to_owned(),
            Request::CommitOffset => "TxnOffsetCommit".to_owned(),
            Request::Commit => "commit".to_owned(),
            Request::Abort => "abort".to_owned(),
        };
        let (number, (id, epoch)) = self.transaction.unwrap_or_default();
        format!("{request} in transaction {number} (producer id {id}, epoch {epoch})")
    }
}

impl Client for TxnWriter {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.is_waiting {
            return;
        }
        if !cx.busy && self.abandons_last {
            self.steps.clear();
        }
        if cx.now < self.resume_at {
            cx.wake_in = Some(self.resume_at - cx.now);
            return;
        }
        // Only the first arm sends on the connection. After the others, the next request may need another node.
        match self.steps.front() {
            Some(Step::Send(request)) => {
                self.send(cx, request);
                self.is_waiting = true;
            }
            Some(Step::SendLate(request)) => {
                cx.oracle.trace(|| format!("{} {}: {} is late", cx.now, self.transactional_id, self.describe(request)));
                self.send(cx, request);
                self.late_frame = cx.frames.pop();
                self.has_late_request = true;
                cx.wake_in = Some(1);
                self.steps.pop_front();
            }
            Some(Step::Pause(ms)) => {
                self.resume_at = cx.now + ms;
                cx.wake_in = Some(*ms);
                self.steps.pop_front();
            }
            None if cx.busy => {
                cx.wake_in = Some(if cx.is_calm { 10 * cx.load_pace } else { 1 });
                self.plan(cx);
            }
            None => {}
        }
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.is_waiting = false;
        cx.wake_in = Some(1);
        let Some(Step::Send(request)) = self.steps.pop_front() else { panic!("a response without a request") };
        let response = self.decode(&request, bytes);
        let code = response.code;
        cx.oracle.trace(|| {
            let request = self.describe(&request);
            let offset = response.base_offset;
            format!("{} {}: {request}: {code}, offset {offset}, {:?}", cx.now, self.transactional_id, response.producer)
        });
        let result = match code {
            ErrorCode::None => self.succeeded(cx, &request, &response),
            ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::TransactionAbortable => self.refused(cx, &request, code),
            ErrorCode::OutOfOrderSequenceNumber if cx.is_from_deposed() => self.refused(cx, &request, code),
            _ if code.is_retriable() => {
                cx.wrong_node = verdict(code) == Verdict::Elsewhere || code == ErrorCode::NotCoordinator;
                cx.wrong_node |= cx.rng.one_in(4);
                cx.wake_in = Some(3 + cx.rng.below(15));
                self.steps.push_front(Step::Send(request));
                Ok(())
            }
            _ => Err(format!("{} was rejected with {code}", self.describe(&request))),
        };
        cx.oracle.check_result(&self.transactional_id, result);
    }

    fn disconnected(&mut self) {
        self.has_late_request |= std::mem::take(&mut self.is_waiting);
    }

    fn is_idle(&self) -> bool {
        self.steps.is_empty()
    }

    fn progress(&self) -> Option<u64> {
        Some(self.commits)
    }

    fn name(&self) -> String {
        let next = self.next_request().map_or_else(|| "none".to_owned(), |request| self.describe(request));
        format!("{} ({:?}; next request: {next})", self.transactional_id, self.protocol)
    }
}
