//! Produce (0), v0–v13. Appends record batches to partitions.
//!
//! v0 to v2 carry messages of formats 0 and 1, which are converted on arrival. v10 adds leader hints (KIP-951), v12 the
//! second transaction protocol (KIP-890), and v13 topic ids (KIP-516).

mod admit;
mod append;
mod convert;
mod single;
mod summarize;
mod validate;
mod verify;

pub use summarize::summarize;

use super::old_errors::adapt_error;
use super::{Api, Context};
use crate::broker::replica_manager::delay_until_all;
use crate::broker::{
    AppendInfo, BatchRejection, Broker, Callback, Delayed, LiveBroker, PartitionStatus, ReplyTo, SequenceRange,
    WaitFor, cx, wait_ms,
};
use append::Appender;
use kq_base::event::CloseKind;
use kq_base::message;
use kq_base::record::batch;
use kq_base::types::{ErrorCode, LogId, Offset, Uuid};
use kq_base::wire::{Bytes, Records, Str};
use kq_step::Effect;
use single::TopicName;
use validate::Checks;

pub enum Produce {}

impl Api for Produce {
    const KEY: i16 = 0;
    const NAME: &'static str = "Produce";
    const SERVED: (i16, i16) = (0, 13);
    type Request<'a> = ProduceRequest<'a>;
    type Response<'a> = ProduceResponse<'a>;
}

message! {
    ProduceRequest<'a>: key 0, versions 0..=13, flexible 9;
    struct ProduceRequest<'a> {
        transactional_id: Option<Str<'a>> [3.., null 3..],
        acks: i16 [0..],
        timeout_ms: i32 [0..],
        topic_data: Vec<TopicProduceData<'a>> [0..],
    }
    struct TopicProduceData<'a> {
        name: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partition_data: Vec<PartitionProduceData<'a>> [0..],
    }
    struct PartitionProduceData<'a> {
        index: i32 [0..],
        records: Option<Records<'a>> [0.., null 0..],
    }
}

message! {
    ProduceResponse<'a>: key 0, versions 0..=13, flexible 9;
    struct ProduceResponse<'a> {
        responses: Vec<TopicProduceResponse<'a>> [0..],
        throttle_time_ms: i32 [1..],
        node_endpoints: Vec<NodeEndpoint<'a>> [10.., tag 0],
    }
    struct TopicProduceResponse<'a> {
        name: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partition_responses: Vec<PartitionProduceResponse<'a>> [0..],
    }
    struct PartitionProduceResponse<'a> {
        index: i32 [0..],
        error_code: i16 [0..],
        base_offset: i64 [0..],
        log_append_time_ms: i64 [2.., default -1],
        log_start_offset: i64 [5.., default -1],
        record_errors: Vec<BatchIndexAndErrorMessage<'a>> [8..],
        error_message: Option<Str<'a>> [8.., null 8..],
        current_leader: LeaderIdAndEpoch [10.., tag 0],
    }
    struct BatchIndexAndErrorMessage<'a> {
        batch_index: i32 [8..],
        batch_index_error_message: Option<Str<'a>> [8.., null 8..],
    }
    struct LeaderIdAndEpoch {
        leader_id: i32 [10.., default -1],
        leader_epoch: i32 [10.., default -1],
    }
    struct NodeEndpoint<'a> {
        node_id: i32 [10..],
        host: Str<'a> [10..],
        port: i32 [10..],
        rack: Option<Str<'a>> [10.., null 10..],
    }
}

/// The only client id that may write to internal topics, as in Kafka.
const ADMIN_CLIENT: &str = "__admin_client";

/// With this client id and [`CONDITIONAL_ACKS`], a batch is appended only if its base offset is the log's end, and is
/// otherwise refused with OFFSET_OUT_OF_RANGE. The schema registry relies on it to give out each ID once.
pub const CONDITIONAL_CLIENT: &str = "__schema_registry";
/// It means acks=all. A broker that would ignore the condition refuses this value.
pub const CONDITIONAL_ACKS: i16 = -2;

/// A batch whose acknowledgment is pending.
#[derive(Clone, Copy)]
struct Wait {
    log: LogId,
    /// The offset that the log has to reach.
    until: Offset,
    /// The indexes of its topic and partition in the request.
    position: (usize, usize),
    batch: Option<SequenceRange>,
}

/// The origin of a request.
#[derive(Clone, Copy)]
struct Sender {
    to: ReplyTo,
    listener: usize,
    /// The client may write to internal topics.
    is_admin: bool,
    /// See [`CONDITIONAL_CLIENT`].
    is_conditional: bool,
}

pub fn handle<'a>(broker: &mut Broker, cx: Context<'_>, mut request: ProduceRequest<'a>, out: &mut Vec<Effect<'a>>) {
    for data in request.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
        if let Some(Records::Bytes(Bytes::Borrowed(bytes))) = &mut data.records {
            *bytes = batch::without_partial_tail(bytes);
        }
    }
    let is_conditional = request.acks == CONDITIONAL_ACKS && cx.client_id == CONDITIONAL_CLIENT;
    if is_conditional {
        request.acks = -1;
    }
    let sender =
        Sender { to: cx.to, listener: cx.peer.listener, is_admin: cx.client_id == ADMIN_CLIENT, is_conditional };
    if cx.to.version < convert::BATCHES_FROM {
        return convert::convert_and_append(broker, sender, request, out);
    }
    let mut checks = Checks { summary: broker.connections.take_summary(cx.to.conn, cx.to.slot), ..Checks::default() };
    if broker.state.settings.security.authorizer.is_some() && cx.to.version >= 13 {
        let topics = request.topic_data.iter().enumerate();
        let unknown = topics.filter(|(_, topic)| broker.state.image.topic_by_id(topic.topic_id).is_none());
        checks.unknown_topics.extend(unknown.map(|(t, _)| t));
    }
    validate::validate_and_append(broker, sender, request, checks, out);
}

/// Takes each batch through the steps of [`Appender`], then responds or delays the request.
fn append_and_respond<'a>(
    broker: &mut Broker,
    sender: Sender,
    request: ProduceRequest<'a>,
    mut checks: Checks,
    out: &mut Vec<Effect<'a>>,
) {
    let acks = request.acks;
    let appender = Appender::new(sender, &request);
    // A request with one batch needs none of these vectors, unless it fails.
    let is_single = matches!(&request.topic_data[..], [topic] if topic.partition_data.len() == 1);
    let capacity = |length: usize| if is_single { 0 } else { length };
    let mut response =
        ProduceResponse { responses: Vec::with_capacity(capacity(request.topic_data.len())), ..Default::default() };
    let mut waits = Vec::new();

    for (t, topic) in request.topic_data.into_iter().enumerate() {
        let target = appender.resolve_topic(broker, &checks, t, &topic);
        let mut partition_responses = Vec::with_capacity(capacity(topic.partition_data.len()));
        for (p, data) in topic.partition_data.into_iter().enumerate() {
            let index = data.index;
            let log = appender.find_log(broker, target, &topic.name, topic.topic_id, &data);
            let batch = data.records.as_ref().and_then(|it| SequenceRange::of(target.id.ok(), index, it.bytes()));
            let appended = match appender.check_access(broker, target, log, data.records.as_ref()) {
                Ok(log) => appender
                    .append(broker, &mut checks, (t, p), log, data.records, out)
                    .map(|info| (info, Wait { log, until: info.end, position: (t, p), batch })),
                Err(rejection) => Err(rejection),
            };

            let partition = match appended {
                Ok((info, _)) if is_single && acks == 0 && info.base_offset.is_some() => {
                    return finish_without_ack(sender.to, &response, out);
                }
                Ok((info, wait)) if is_single && acks != 0 => {
                    let name = TopicName::new(&topic.name);
                    let topic_id = topic.topic_id;
                    let delayed = Box::new(DelayedBatch { sender, acks, name, topic_id, index, info, wait });
                    return delay(broker, acks, request.timeout_ms, &[(wait.log, wait.until)], delayed, out);
                }
                Ok((info, wait)) => {
                    waits.push(wait);
                    accepted(info)
                }
                Err(rejection) => rejected(broker.replicas.parts_mut().rejections.track_sequence_gap(batch, rejection)),
            };
            partition_responses.push(PartitionProduceResponse { index, ..partition });
        }
        response.responses.push(TopicProduceResponse {
            name: topic.name.into_owned().into(),
            topic_id: topic.topic_id,
            partition_responses,
        });
    }

    match acks {
        0 => finish_without_ack(sender.to, &response, out),
        _ if waits.is_empty() => respond(broker, sender, &mut response, out),
        _ => {
            let offsets: Vec<_> = waits.iter().map(|wait| (wait.log, wait.until)).collect();
            let delayed = Box::new(DelayedProduce { sender, acks, response, waits });
            delay(broker, acks, request.timeout_ms, &offsets, delayed, out);
        }
    }
}

/// Delays a request until each log has reached its offset.
fn delay(
    broker: &mut Broker,
    acks: i16,
    timeout_ms: i32,
    offsets: &[(LogId, Offset)],
    operation: Callback<Vec<PartitionStatus>>,
    out: &mut Vec<Effect<'_>>,
) {
    let is_local = acks == 1 || offsets.iter().any(|&(log, _)| broker.replicas.table().is_only_in_sync_replica(log));
    let deadline = broker.state.now.saturating_add(wait_ms(timeout_ms, is_local));
    let handovers = broker.replicas.handovers();
    let is_offered =
        || offsets.iter().any(|(log, _)| handovers.has_open_offer(&broker.state, broker.replicas.table(), *log));
    let is_draining = handovers.is_draining(broker.state.now);
    let wait_for = if acks == 1 && !is_draining && !is_offered() { WaitFor::Appended } else { WaitFor::Committed };
    let waits = offsets.iter().map(|&(log, until)| (log, wait_for(until)));
    delay_until_all(cx!(broker, out), broker.replicas.table_mut(), waits, deadline, operation);
}

/// acks=0 has no response. The only way to signal an error is to close the connection.
fn finish_without_ack(to: ReplyTo, response: &ProduceResponse<'_>, out: &mut Vec<Effect<'_>>) {
    let parts = response.responses.iter().flat_map(|topic| topic.partition_responses.iter());
    match parts.map(|part| part.error_code).find(|code| *code != 0) {
        Some(code) => {
            let code = ErrorCode::from_code(code);
            out.push(Effect::RequestFailed { conn: to.conn, api: Produce::NAME, code, count: 1 });
            out.push(Effect::close(to.conn, CloseKind::FailedProduce, code));
        }
        None => out.push(Effect::Reply { conn: to.conn, slot: to.slot, chunks: Vec::new(), throttle_ms: 0 }),
    }
}

fn accepted(info: AppendInfo) -> PartitionProduceResponse<'static> {
    PartitionProduceResponse {
        // Clients treat this error as a success without an offset.
        error_code: if info.base_offset.is_some() { 0 } else { ErrorCode::DuplicateSequenceNumber.code() },
        base_offset: info.base_offset.unwrap_or(-1),
        log_append_time_ms: info.timestamp,
        log_start_offset: info.log_start,
        ..Default::default()
    }
}

fn rejected(BatchRejection { code, message, records }: BatchRejection) -> PartitionProduceResponse<'static> {
    let record = |batch_index| BatchIndexAndErrorMessage {
        batch_index,
        batch_index_error_message: Some(record_error(code).into()),
    };
    PartitionProduceResponse {
        error_code: code.code(),
        base_offset: -1,
        record_errors: records.into_iter().map(record).collect(),
        error_message: message.map(Into::into),
        ..Default::default()
    }
}

/// A request whose batches are appended, waiting until they are written or committed.
struct DelayedProduce {
    sender: Sender,
    acks: i16,
    response: ProduceResponse<'static>,
    waits: Vec<Wait>,
}

impl Delayed<Vec<PartitionStatus>> for DelayedProduce {
    fn complete(self: Box<Self>, broker: &mut Broker, parts: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>) {
        let DelayedProduce { sender, acks, response, waits } = *self;
        respond_after_wait(broker, sender, acks, response, &waits, parts, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

/// A [`DelayedProduce`] with one batch. Its response is built last, because allocations that many waiting requests hold
/// at once cost far more than those that are freed right away.
struct DelayedBatch {
    sender: Sender,
    acks: i16,
    name: TopicName,
    topic_id: Uuid,
    index: i32,
    info: AppendInfo,
    wait: Wait,
}

impl Delayed<Vec<PartitionStatus>> for DelayedBatch {
    fn complete(self: Box<Self>, broker: &mut Broker, parts: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>) {
        let DelayedBatch { sender, acks, name, topic_id, index, info, wait } = *self;
        let to = sender.to;
        let name = name.as_str();
        let partition = PartitionProduceResponse { index, ..accepted(info) };
        if parts == [PartitionStatus::Done] && partition.error_code == 0 {
            broker.purgatory.recycle_parts(parts);
            let chunks = single::encode(to, name, topic_id, &partition);
            return out.push(Effect::Reply { conn: to.conn, slot: to.slot, chunks, throttle_ms: 0 });
        }
        let partition_responses = vec![partition];
        let responses = vec![TopicProduceResponse { name: name.into(), topic_id, partition_responses }];
        let response = ProduceResponse { responses, ..Default::default() };
        respond_after_wait(broker, sender, acks, response, &[wait], parts, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

/// Sends the response of a delayed request, with an error for each batch that failed or timed out.
fn respond_after_wait(
    broker: &mut Broker,
    sender: Sender,
    acks: i16,
    mut response: ProduceResponse<'_>,
    waits: &[Wait],
    parts: Vec<PartitionStatus>,
    out: &mut Vec<Effect<'_>>,
) {
    for (part, &Wait { log, position: (t, p), batch, .. }) in parts.into_iter().zip(waits) {
        let code = match part {
            PartitionStatus::Done => continue,
            // The batch is in the log and may still be committed once the ISR recovers.
            PartitionStatus::Open if acks == -1 && is_under_min_isr(broker, log) => {
                ErrorCode::NotEnoughReplicasAfterAppend
            }
            PartitionStatus::Open => ErrorCode::RequestTimedOut,
            PartitionStatus::Failed(code) => code,
        };
        let answer = &mut response.responses[t].partition_responses[p];
        answer.error_code = broker.replicas.parts_mut().rejections.track_sequence_gap(batch, code.into()).code.code();
        answer.base_offset = -1;
        answer.log_append_time_ms = -1;
    }
    respond(broker, sender, &mut response, out);
}

#[inline]
fn respond(broker: &Broker, sender: Sender, response: &mut ProduceResponse<'_>, out: &mut Vec<Effect<'_>>) {
    for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses) {
        adapt_error::<Produce>(sender.to.version, &mut partition.error_code);
    }
    add_leader_hints(broker, sender.listener, response);
    sender.to.reply(&*response, out);
}

/// Adds the current leader and its endpoint for partitions that this node no longer leads (KIP-951).
fn add_leader_hints(broker: &Broker, listener: usize, response: &mut ProduceResponse<'_>) {
    let mut parts = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    if parts.all(|part| part.error_code != ErrorCode::NotLeaderOrFollower.code()) {
        return;
    }
    let mut hints = broker.cache().leader_hints(listener);
    for topic in &mut response.responses {
        let parts = topic.partition_responses.iter_mut();
        for part in parts.filter(|part| part.error_code == ErrorCode::NotLeaderOrFollower.code()) {
            let by_name = || broker.state.image.topic(&topic.name).map(|known| known.id);
            let id = if topic.topic_id.is_zero() { by_name() } else { Some(topic.topic_id) };
            if let Some((leader_id, leader_epoch)) = id.and_then(|id| hints.leader_of(id, part.index)) {
                part.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
    }
    response.node_endpoints = hints.referenced().map(endpoint).collect();
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}

fn is_under_min_isr(broker: &Broker, log: LogId) -> bool {
    let leader = broker.replicas.table().hosted(log).and_then(|hosted| hosted.leader().ok());
    leader.is_some_and(|leader| leader.is_under_min_isr())
}

/// The message for each record listed in a rejection.
fn record_error(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidTimestamp => "The timestamp is outside message.timestamp.before.max.ms or after.max.ms.",
        _ => "Compacted topic cannot accept message without key.",
    }
}
