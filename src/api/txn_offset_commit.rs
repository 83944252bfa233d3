//! TxnOffsetCommit (28), v0–v6. Commits a group's offsets as part of a transaction (KIP-98).
//!
//! v2 adds the leader epoch (KIP-320), and v3 the member's identity (KIP-447). From v5 the request also adds the
//! group's partition of `__consumer_offsets` to the transaction (KIP-890). v6 names topics by id (KIP-1319).

use super::dispatch::release_ordering;
use super::offset_commit::{check_offsets, fill_pending};
use super::old_errors::{error_for, verification_error};
use super::{Api, Context, required_fields};
use crate::broker::replica_manager::transactions;
use crate::broker::{
    Broker, Delayed, OrderingClass, ReplyTo, TxnProducer, Verification, VerificationGuard, cx, respond,
};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::command::{Commit, CommitTopic, Identity};
use kq_group::{CoordinatorResult, OFFSETS_TOPIC};
use kq_step::Effect;
use kq_txn::{AddPartitions, Protocol};

pub enum TxnOffsetCommit {}

impl Api for TxnOffsetCommit {
    const KEY: i16 = 28;
    const NAME: &'static str = "TxnOffsetCommit";
    const SERVED: (i16, i16) = (0, 6);
    type Request<'a> = TxnOffsetCommitRequest<'a>;
    type Response<'a> = TxnOffsetCommitResponse<'a>;

    required_fields! { TxnOffsetCommit(request):
        generation_id_or_member_epoch [3..] if request.generation_id_or_member_epoch != -1,
        member_id [3..] if !request.member_id.is_empty(),
        group_instance_id [3..] if request.group_instance_id.is_some(),
    }
}

message! {
    TxnOffsetCommitRequest<'a>: key 28, versions 0..=6, flexible 3;
    struct TxnOffsetCommitRequest<'a> {
        transactional_id: Str<'a> [0..],
        group_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        generation_id_or_member_epoch: i32 [3.., default -1],
        member_id: Str<'a> [3..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        topics: Vec<TxnOffsetCommitRequestTopic<'a>> [0..],
    }
    struct TxnOffsetCommitRequestTopic<'a> {
        name: Str<'a> [0..=5],
        topic_id: Uuid [6..],
        partitions: Vec<TxnOffsetCommitRequestPartition<'a>> [0..],
    }
    struct TxnOffsetCommitRequestPartition<'a> {
        partition_index: i32 [0..],
        committed_offset: i64 [0..],
        committed_leader_epoch: i32 [2.., default -1],
        committed_metadata: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    TxnOffsetCommitResponse<'a>: key 28, versions 0..=6, flexible 3;
    struct TxnOffsetCommitResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<TxnOffsetCommitResponseTopic<'a>> [0..],
    }
    struct TxnOffsetCommitResponseTopic<'a> {
        name: Str<'a> [0..=5],
        topic_id: Uuid [6..],
        partitions: Vec<TxnOffsetCommitResponsePartition> [0..],
    }
    struct TxnOffsetCommitResponsePartition {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}

/// The first version whose transactions use the second protocol.
const PROTOCOL_V2_FROM: i16 = 5;
/// The first version that names topics by id.
pub(super) const TOPIC_IDS_FROM: i16 = 6;

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: TxnOffsetCommitRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut commits = Vec::new();
    for topic in request.topics {
        let known = match to.version {
            TOPIC_IDS_FROM.. => broker.state.image.topic_by_id(topic.topic_id).ok_or(ErrorCode::UnknownTopicId),
            _ => broker.state.image.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition),
        };
        let offsets = topic
            .partitions
            .into_iter()
            .map(|p| (p.partition_index, p.committed_offset, p.committed_leader_epoch, p.committed_metadata));
        let partitions = check_offsets(known, offsets, &mut commits, |partition_index, error_code| {
            TxnOffsetCommitResponsePartition { partition_index, error_code }
        });
        topics.push(TxnOffsetCommitResponseTopic {
            name: topic.name.into_owned().into(),
            topic_id: topic.topic_id,
            partitions,
        });
    }
    let response = PendingResponse { to, topics };
    if commits.is_empty() {
        return response.send(Err(ErrorCode::UnknownTopicOrPartition), out);
    }
    if request.group_id.is_empty() {
        return response.send(Err(ErrorCode::InvalidGroupId), out);
    }
    let located = broker.groups.locate(cx!(broker, out), broker.replicas.table(), &request.group_id);
    broker.cluster.lifecycle.set_committer(to.conn, located.is_ok());
    let (partition, log) = match located {
        Ok(located) => located,
        Err(code) => return response.send(Err(code), out),
    };
    let protocol = if to.version >= PROTOCOL_V2_FROM { Protocol::V2 } else { Protocol::V1 };
    let producer_id = request.producer_id;
    let epoch = request.producer_epoch;
    // These values mark a batch as having no producer, so no marker could end its transaction.
    if producer_id < 0 || epoch < 0 {
        return response.send(Err(ErrorCode::InvalidProducerIdMapping), out);
    }
    let producer = TxnProducer { id: producer_id, epoch, protocol };
    let who = Identity {
        member_id: request.member_id.into_owned(),
        instance_id: request.group_instance_id.map(Str::into_owned),
        generation: request.generation_id_or_member_epoch,
    };
    let pending = PendingCommit {
        response,
        group: request.group_id.into_owned(),
        commit: Commit { who, retention_ms: -1, version: to.version, topics: commits },
        producer,
        guard: transactions::begin_verification(
            cx!(broker, out),
            broker.replicas.table(),
            log,
            producer,
            &request.transactional_id,
        ),
    };
    if pending.guard.is_none() {
        broker.connections.release(to.conn, to.slot, out);
        return pending.submit(broker, out);
    }
    if broker.connections.is_overloaded() {
        return pending.response.send(Err(ErrorCode::CoordinatorLoadInProgress), out);
    }
    let partitions = vec![(OFFSETS_TOPIC.to_owned(), partition)];
    let verification = Verification {
        transactional_id: request.transactional_id.into_owned(),
        request: AddPartitions { producer_id, epoch, partitions, verify_only: protocol == Protocol::V1, protocol },
    };
    broker.connections.acquire(OrderingClass::Produce, to.conn, to.slot, pending.bytes());
    broker.txn_peers.verify(cx!(broker, out), &mut broker.txns, &mut broker.replicas, verification, Box::new(pending));
}

/// A response whose valid partitions have no error code yet.
struct PendingResponse {
    to: ReplyTo,
    topics: Vec<TxnOffsetCommitResponseTopic<'static>>,
}

impl PendingResponse {
    fn send(self, result: CoordinatorResult, out: &mut Vec<Effect<'_>>) {
        let PendingResponse { to, mut topics } = self;
        let result = result.map_err(|code| error_for::<TxnOffsetCommit>(to.version, code));
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        fill_pending(partitions.map(|partition| &mut partition.error_code), result);
        to.reply(&TxnOffsetCommitResponse { topics, ..Default::default() }, out);
    }
}

/// A valid request. While it waits for its verification, it blocks later transactional requests on its connection.
struct PendingCommit {
    response: PendingResponse,
    group: String,
    commit: Commit,
    producer: TxnProducer,
    /// `None` if the transaction coordinator need not be asked.
    guard: Option<VerificationGuard>,
}

impl PendingCommit {
    /// The memory that the offsets and the response take.
    fn bytes(&self) -> usize {
        let offsets = |topic: &CommitTopic| {
            topic.name.len() + topic.partitions.iter().map(|offset| size_of_val(offset) + offset.3.len()).sum::<usize>()
        };
        let results = |topic: &TxnOffsetCommitResponseTopic<'_>| {
            size_of_val(topic) + topic.name.len() + size_of_val(topic.partitions.as_slice())
        };
        self.commit.topics.iter().map(offsets).chain(self.response.topics.iter().map(results)).sum()
    }

    fn submit(self, broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
        let PendingCommit { response, group, commit, producer, guard } = self;
        let send = respond(move |_, result, out| response.send(result, out));
        let cx = cx!(broker, out);
        broker.groups.commit_transactional(cx, &mut broker.replicas, (group.as_str(), commit), (producer, guard), send);
    }
}

impl Delayed<Vec<ErrorCode>> for PendingCommit {
    fn complete(self: Box<Self>, broker: &mut Broker, codes: Vec<ErrorCode>, out: &mut Vec<Effect<'_>>) {
        let pending = *self;
        let to = pending.response.to;
        if !release_ordering(broker, to, out) {
            return;
        }
        let code = codes.first().copied().unwrap_or(ErrorCode::UnknownServerError);
        match verification_error::<TxnOffsetCommit>(to.version, code) {
            ErrorCode::None => pending.submit(broker, out),
            // Clients do not expect a network error here. This one makes them retry at the same group coordinator.
            ErrorCode::NetworkException => pending.response.send(Err(ErrorCode::CoordinatorLoadInProgress), out),
            code => pending.response.send(Err(code), out),
        }
    }
}
