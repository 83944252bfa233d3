//! Produce (0), v3–v13. Appends record batches to partitions.
//!
//! v0 to v2 are advertised but rejected, because librdkafka disables compression if the minimum is above 0
//! (KAFKA-18659). v10 adds leader hints (KIP-951), and v13 topic ids (KIP-516).

mod validate;

use super::metadata::is_internal;
use super::{Api, Context};
use crate::broker::{Broker, LiveBroker, ReplyTo, SequenceRange, TopicRef};
use crate::config::{TimestampType, TopicSettings};
use crate::error::ErrorCode;
use crate::event::Effect;
use crate::message;
use crate::purgatory::{PartitionStatus, wait_ms};
use crate::record::RecordError;
use crate::record::batch::{self, BatchHeader};
use crate::record::inspect::{ValidationError, ValidationResult};
use crate::replica::Accepted;
use crate::types::{LogId, Millis, Offset, TopicId, Uuid};
use crate::wire::{Bytes, Records, Str};
use validate::ValidationResults;

pub enum Produce {}

impl Api for Produce {
    const KEY: i16 = 0;
    const NAME: &'static str = "Produce";
    const SERVED: (i16, i16) = (3, 13);
    const ADVERTISED_MIN: i16 = 0;
    type Request<'a> = ProduceRequest<'a>;
    type Response<'a> = ProduceResponse<'a>;
}

message! {
    ProduceRequest<'a>: key 0, versions 3..=13, flexible 9;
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
    ProduceResponse<'a>: key 0, versions 3..=13, flexible 9;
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

/// The result for one partition, once its batch has been processed.
struct Outcome {
    response: PartitionProduceResponse<'static>,
    /// The log and offset that the response waits for.
    wait: Option<(LogId, Offset)>,
}

/// A batch whose acknowledgment is pending.
#[derive(Clone, Copy)]
struct Wait {
    log: LogId,
    /// The offset that the log has to reach.
    until: Offset,
    /// The indexes of its topic and partition in the request.
    place: (usize, usize),
    batch: Option<SequenceRange>,
}

/// The reason that a batch is rejected.
struct BatchRejection {
    code: ErrorCode,
    message: Option<String>,
    /// Indexes of the offending records, if the error is not about the whole batch (KIP-467).
    records: Vec<i32>,
}

impl From<ErrorCode> for BatchRejection {
    fn from(code: ErrorCode) -> Self {
        BatchRejection { code, message: None, records: Vec::new() }
    }
}

impl BatchRejection {
    fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        BatchRejection { code, message: Some(message.into()), records: Vec::new() }
    }
}

impl From<RecordError> for BatchRejection {
    fn from(error: RecordError) -> Self {
        BatchRejection::new(error.code(), error.to_string())
    }
}

/// The origin of a request.
#[derive(Clone, Copy)]
struct Sender {
    to: ReplyTo,
    listener: usize,
    /// The client may write to internal topics.
    is_admin: bool,
}

pub(super) fn handle<'a>(
    broker: &mut Broker,
    cx: Context<'_>,
    mut request: ProduceRequest<'a>,
    out: &mut Vec<Effect<'a>>,
) {
    for data in request.topic_data.iter_mut().flat_map(|topic| &mut topic.partition_data) {
        if let Some(Records::Bytes(Bytes::Borrowed(bytes))) = &mut data.records {
            *bytes = batch::without_partial_tail(bytes);
        }
    }
    let sender = Sender { to: cx.to, listener: cx.peer.listener, is_admin: cx.client_id == ADMIN_CLIENT };
    validate::validate_and_append(broker, sender, request, ValidationResults::new(), out);
}

fn topic_of(broker: &Broker, version: i16, topic: &TopicProduceData<'_>) -> Result<TopicId, ErrorCode> {
    match version {
        ..=12 => broker.image.topic(&topic.name).map(|known| known.id).ok_or(ErrorCode::UnknownTopicOrPartition),
        _ => broker.image.topic_by_id(topic.topic_id).map(|known| known.id).ok_or(ErrorCode::UnknownTopicId),
    }
}

/// Appends the valid batches, then responds or delays the request.
fn append_and_respond<'a>(
    broker: &mut Broker,
    sender: Sender,
    request: ProduceRequest<'a>,
    mut findings: ValidationResults,
    out: &mut Vec<Effect<'a>>,
) {
    let (now, to, acks) = (broker.now, sender.to, request.acks);
    let mut response = ProduceResponse::default();
    let mut waits = Vec::new();
    for (t, topic) in request.topic_data.into_iter().enumerate() {
        let known = topic_of(broker, to.version, &topic);
        let name = known.ok().and_then(|id| broker.image.topic_by_id(id)).map(|known| known.name.as_str());
        let is_refused = name.is_some_and(is_internal) && !sender.is_admin;
        let mut partition_responses = Vec::with_capacity(topic.partition_data.len());
        for (p, data) in topic.partition_data.into_iter().enumerate() {
            let log = known.and_then(|id| broker.log_of(id, data.index));
            if let (Err(_), Some(Records::Bytes(bytes))) = (log, &data.records) {
                let named = match to.version {
                    ..=12 => TopicRef::Name(topic.name.to_string()),
                    _ => TopicRef::Id(topic.topic_id),
                };
                broker.record_unhosted_batch(now, named, data.index, bytes);
            }
            let batch =
                data.records.as_ref().and_then(|records| SequenceRange::of(known.ok(), data.index, records.bytes()));
            let result = match (log, acks) {
                (_, ..=-2 | 2..) => Err(ErrorCode::InvalidRequiredAcks.into()),
                _ if is_refused => {
                    Err(BatchRejection::new(ErrorCode::InvalidTopicException, "Cannot append to internal topic"))
                }
                (Err(code), _) => Err(code.into()),
                (Ok(log), _) => append(broker, now, log, acks, data.records, findings.remove(&(t, p)), out),
            };
            let result = result.map_err(|refused| track_sequence_gap(broker, batch, refused));
            let outcome = result.unwrap_or_else(|refused: BatchRejection| Outcome {
                response: PartitionProduceResponse {
                    error_code: refused.code.code(),
                    base_offset: -1,
                    record_errors: refused
                        .records
                        .into_iter()
                        .map(|batch_index| BatchIndexAndErrorMessage {
                            batch_index,
                            batch_index_error_message: Some(record_error(refused.code).into()),
                        })
                        .collect(),
                    error_message: refused.message.map(Into::into),
                    ..Default::default()
                },
                wait: None,
            });
            waits.extend(outcome.wait.map(|(log, until)| Wait { log, until, place: (t, p), batch }));
            partition_responses.push(PartitionProduceResponse { index: data.index, ..outcome.response });
        }
        response.responses.push(TopicProduceResponse {
            name: topic.name.into_owned().into(),
            topic_id: topic.topic_id,
            partition_responses,
        });
    }
    match acks {
        0 => finish_without_ack(to, &response, out),
        _ if waits.is_empty() => {
            add_leader_hints(broker, sender.listener, &mut response);
            broker.reply(to, &response, out);
        }
        _ => {
            let is_local = acks == 1 || waits.iter().any(|wait| broker.is_only_in_sync_replica(wait.log));
            park(broker, sender, acks, wait_ms(request.timeout_ms, is_local), response, waits, out);
        }
    }
}

/// Tracks the sequence gap left by a retriable error, and makes the next batch's sequence error retriable too.
fn track_sequence_gap(
    broker: &mut Broker,
    batch: Option<SequenceRange>,
    mut refused: BatchRejection,
) -> BatchRejection {
    let Some(batch) = batch else { return refused };
    if refused.code == ErrorCode::OutOfOrderSequenceNumber && broker.rejected_sequences.take_if_follows_rejected(batch)
    {
        // Every client treats this error as "nothing was written, retry".
        refused = BatchRejection::new(ErrorCode::NotEnoughReplicas, "the previous batch was rejected; retry both");
    }
    if refused.code.is_retriable() {
        broker.rejected_sequences.record(batch);
    }
    refused
}

/// acks=0 has no response. The only way to signal an error is to close the connection.
fn finish_without_ack(to: ReplyTo, response: &ProduceResponse<'_>, out: &mut Vec<Effect<'_>>) {
    let parts = response.responses.iter().flat_map(|topic| topic.partition_responses.iter());
    match parts.map(|part| part.error_code).find(|code| *code != 0) {
        Some(code) => {
            let reason = format!("produce with acks=0 failed: {}", ErrorCode::from_code(code));
            out.push(Effect::Close { conn: to.conn, reason });
        }
        None => out.push(Effect::Reply { conn: to.conn, slot: to.slot, chunks: Vec::new(), throttle_ms: 0 }),
    }
}

fn park(
    broker: &mut Broker,
    Sender { to, listener, .. }: Sender,
    acks: i16,
    timeout_ms: Millis,
    mut response: ProduceResponse<'static>,
    waits: Vec<Wait>,
    out: &mut Vec<Effect<'_>>,
) {
    let places = waits.clone();
    let then = move |broker: &mut Broker, parts: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>| {
        for (part, Wait { log, place: (t, p), batch, .. }) in parts.into_iter().zip(places) {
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
            answer.error_code = track_sequence_gap(broker, batch, code.into()).code.code();
            answer.base_offset = -1;
            answer.log_append_time_ms = -1;
        }
        add_leader_hints(broker, listener, &mut response);
        broker.reply(to, &response, out);
    };
    let deadline = broker.now.saturating_add(timeout_ms);
    let token = broker.delay_until_all(vec![PartitionStatus::Open; waits.len()], Some(deadline), Box::new(then));
    for (index, Wait { log, until, .. }) in waits.into_iter().enumerate() {
        let Some(hosted) = broker.hosted_mut(log) else { continue };
        let reached = match hosted.leader() {
            Ok(leader) if acks == 1 => leader.appended(),
            Ok(leader) => leader.high_watermark(),
            Err(_) => continue,
        };
        if reached >= until {
            broker.complete_part(token, index, PartitionStatus::Done, out);
        } else if acks == 1 {
            hosted.until_appended.push_back((until, token, index));
        } else {
            hosted.until_committed.push_back((until, token, index));
        }
    }
}

/// Adds the current leader and its endpoint for partitions that this node no longer leads (KIP-951).
fn add_leader_hints(broker: &Broker, listener: usize, response: &mut ProduceResponse<'_>) {
    let mut elsewhere = broker.leader_hints(listener);
    for topic in &mut response.responses {
        let parts = topic.partition_responses.iter_mut();
        for part in parts.filter(|part| part.error_code == ErrorCode::NotLeaderOrFollower.code()) {
            let by_name = || broker.image.topic(&topic.name).map(|known| known.id);
            let id = if topic.topic_id.is_zero() { by_name() } else { Some(topic.topic_id) };
            if let Some((leader_id, leader_epoch)) = id.and_then(|id| elsewhere.leader_of(id, part.index)) {
                part.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
    }
    response.node_endpoints = elsewhere.referenced().map(endpoint).collect();
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}

fn is_under_min_isr(broker: &Broker, log: LogId) -> bool {
    let leader = broker.hosted(log).and_then(|hosted| hosted.leader().ok());
    leader.is_some_and(|leader| leader.is_under_min_isr())
}

/// Validates one partition's batch, assigns its offsets and requests the append.
fn append<'a>(
    broker: &mut Broker,
    now: Millis,
    log: LogId,
    acks: i16,
    records: Option<Records<'a>>,
    finding: Option<ValidationResult>,
    out: &mut Vec<Effect<'a>>,
) -> Result<Outcome, BatchRejection> {
    let issued = broker.image.next_producer_id();
    let (earliest, latest) = validate::clocks(broker);
    let hosted = broker.hosted_mut(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let settings = hosted.settings.clone();
    let generation = hosted.generation;
    if let Some(Records::Bytes(bytes)) = &records {
        hosted.record_pre_leadership_batch(now, bytes);
    }
    let leader = hosted.leader_mut()?;
    if acks == -1 && leader.is_under_min_isr() {
        if let Some(Records::Bytes(bytes)) = &records {
            leader.record_retriable_rejection(now, bytes);
        }
        return Err(ErrorCode::NotEnoughReplicas.into());
    }
    let Some(Records::Bytes(bytes)) = records else {
        return Err(BatchRejection::new(ErrorCode::InvalidRecord, "no record batch for this partition"));
    };
    let header = batch::check_produced(&bytes)?;
    if header.is_transactional() {
        return Err(BatchRejection::new(
            ErrorCode::InvalidTxnState,
            "transactions are not supported by this version of kq",
        ));
    }
    if bytes.len() > settings.max_message_bytes as usize {
        // The producer may split the batch and send the parts after batches that are already in flight.
        if header.count > 1 {
            hosted.leader_mut()?.record_retriable_rejection(now, &bytes);
        }
        return Err(too_large(bytes.len(), &settings));
    }
    let demands = validate::validation_rules(&settings, &header, (earliest, latest));
    if finding.is_none() && demands.need_codec(&header) {
        hosted.leader_mut()?.record_retriable_rejection(now, &bytes);
        return Err(BatchRejection::new(
            ErrorCode::RequestTimedOut,
            "too many batches are waiting for decompression; retry the request",
        ));
    }
    let finding = finding.unwrap_or_else(|| demands.validate(&bytes, &mut 0));
    let (bytes, header) = prepare(latest, &settings, bytes, header, finding)?;
    // Ids that were never allocated skip the check: Kafka accepts any sequence from an unknown producer.
    if header.producer_id < issued
        && let Some(code) = hosted.check_first_batch_order(now, &header)
    {
        return Err(code.into());
    }
    let leader = hosted.leader_mut()?;
    let append_time = if settings.timestamp_type == TimestampType::LogAppendTime { latest } else { -1 };
    let mut error_code = ErrorCode::None;
    let (base, end, time) = match leader.accept(now, &header)? {
        Accepted::Duplicate { base, end, timestamp } => (base, end, if append_time == -1 { -1 } else { timestamp }),
        // Clients treat this error as a success without an offset.
        Accepted::Past { end } => {
            error_code = ErrorCode::DuplicateSequenceNumber;
            (-1, end, -1)
        }
        Accepted::Append { base, end, new_epoch } => {
            let epoch = leader.epoch;
            if new_epoch {
                let epochs = leader.epochs().entries().to_vec();
                out.push(Effect::SaveEpochs { log, generation, epochs });
            }
            out.push(Effect::Append { log, generation, base_offset: base, epoch, batch: bytes });
            (base, end, append_time)
        }
    };
    let response = PartitionProduceResponse {
        error_code: error_code.code(),
        base_offset: base,
        log_append_time_ms: time,
        log_start_offset: leader.start(),
        ..Default::default()
    };
    Ok(Outcome { response, wait: (acks != 0).then_some((log, end)) })
}

fn too_large(bytes: usize, settings: &TopicSettings) -> BatchRejection {
    let text = format!("the batch of {bytes} bytes is larger than max.message.bytes = {}", settings.max_message_bytes);
    BatchRejection::new(ErrorCode::MessageTooLarge, text)
}

/// Applies the validation result, and stamps `now` on the batch if the topic uses LogAppendTime.
fn prepare<'a>(
    now: Millis,
    settings: &TopicSettings,
    mut bytes: Bytes<'a>,
    mut header: BatchHeader,
    finding: ValidationResult,
) -> Result<(Bytes<'a>, BatchHeader), BatchRejection> {
    match finding {
        Ok(None) => {}
        Ok(Some(other)) => (header, bytes) = (BatchHeader::peek(&other)?, other.into()),
        // Clients retry CORRUPT_MESSAGE, but the checksum was valid, so a retry would send the same bytes.
        Err(ValidationError::Unreadable(error)) if error.code() == ErrorCode::CorruptMessage => {
            return Err(BatchRejection::new(ErrorCode::InvalidRecord, error.to_string()));
        }
        Err(ValidationError::Unreadable(error)) => return Err(error.into()),
        Err(ValidationError::TooLarge(bytes)) => return Err(too_large(bytes, settings)),
        Err(ValidationError::Keyless(records)) => {
            let refused =
                BatchRejection::new(ErrorCode::InvalidRecord, "a compacted topic cannot accept records without a key");
            return Err(BatchRejection { records, ..refused });
        }
        Err(ValidationError::Timestamps(records)) => {
            let message = "One or more records have been rejected due to invalid timestamp";
            return Err(BatchRejection { records, ..BatchRejection::new(ErrorCode::InvalidTimestamp, message) });
        }
    }
    if settings.timestamp_type == TimestampType::LogAppendTime {
        batch::stamp_append_time(bytes.to_mut(), now);
        header.max_timestamp = now;
    }
    Ok((bytes, header))
}

/// The message for each record listed in a rejection.
fn record_error(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidTimestamp => "The timestamp is outside message.timestamp.before.max.ms or after.max.ms.",
        _ => "Compacted topic cannot accept message without key.",
    }
}
