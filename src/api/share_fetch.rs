//! ShareFetch (78), v1–v2. Acknowledges records and acquires more, for a member of a share group (KIP-932).
//!
//! v2 adds the acquire mode (KIP-1206) and the renewal of locks (KIP-1222).

use super::{Api, Context, required_fields};
use crate::broker::clients::{Measure, Role};
use crate::broker::{
    Access, Broker, FetchLimits, LiveBroker, PartitionResult, ReplyTo, Requester, ShareRequest, ShareResult,
    WAIT_MS_MAX, cx, then,
};
use kq_base::message;
use kq_base::types::{ErrorCode, FileRange, LogId, Uuid};
use kq_base::wire::{Chunk, Records, Str};
use kq_meta::feature;
use kq_security::acl::{Operation, ResourceKind};
use kq_share::ShareError;
use kq_share::partition::{self, AcquireLimits, AcquireMode, AcquiredRange};
use kq_share::session::{ShareSessionKey, TopicPartition};
use kq_step::Effect;
use std::collections::BTreeMap;
use std::sync::Arc;

pub enum ShareFetch {}

impl Api for ShareFetch {
    const KEY: i16 = 78;
    const NAME: &'static str = "ShareFetch";
    const SERVED: (i16, i16) = (1, 2);
    type Request<'a> = ShareFetchRequest<'a>;
    type Response<'a> = ShareFetchResponse<'a>;

    required_fields! { ShareFetch(request):
        is_renew_ack [2..] if request.is_renew_ack,
    }
}

message! {
    ShareFetchRequest<'a>: key 78, versions 1..=2, flexible 0;
    struct ShareFetchRequest<'a> {
        group_id: Option<Str<'a>> [0.., null 0..],
        member_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        share_session_epoch: i32 [0..],
        max_wait_ms: i32 [0..],
        min_bytes: i32 [0..],
        max_bytes: i32 [0.., default i32::MAX],
        max_records: i32 [1..],
        batch_size: i32 [1..],
        share_acquire_mode: i8 [2..],
        is_renew_ack: bool [2..],
        topics: Vec<FetchTopic> [0..],
        forgotten_topics_data: Vec<ForgottenTopic> [0..],
    }
    struct FetchTopic {
        topic_id: Uuid [0..],
        partitions: Vec<FetchPartition> [0..],
    }
    struct FetchPartition {
        partition_index: i32 [0..],
        acknowledgement_batches: Vec<AcknowledgementBatch> [0..],
    }
    struct AcknowledgementBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        acknowledge_types: Vec<i8> [0..],
    }
    struct ForgottenTopic {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    ShareFetchResponse<'a>: key 78, versions 1..=2, flexible 0;
    struct ShareFetchResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        acquisition_lock_timeout_ms: i32 [1..],
        responses: Vec<ShareFetchableTopicResponse<'a>> [0..],
        node_endpoints: Vec<NodeEndpoint<'a>> [0..],
    }
    struct ShareFetchableTopicResponse<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData<'a>> [0..],
    }
    struct PartitionData<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        acknowledge_error_code: i16 [0..],
        acknowledge_error_message: Option<Str<'a>> [0.., null 0..],
        current_leader: LeaderIdAndEpoch [0..],
        records: Option<Records<'a>> [0.., null 0..=0, default Some(Records::Bytes(Vec::new().into()))],
        acquired_records: Vec<AcquiredRecords> [0..],
    }
    struct LeaderIdAndEpoch {
        leader_id: i32 [0..],
        leader_epoch: i32 [0..],
    }
    struct AcquiredRecords {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_count: i16 [0..],
    }
    struct NodeEndpoint<'a> {
        node_id: i32 [0..],
        host: Str<'a> [0..],
        port: i32 [0..],
        rack: Option<Str<'a>> [0.., null 0..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: ShareFetchRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let listener = cx.peer.listener;
    let session = session_key(broker, request.group_id.as_deref(), request.member_id.as_deref());
    let checked = session.and_then(|session| Ok((session, limits(broker, &cx, &request)?)));
    let (session, limits) = match checked {
        Ok(checked) => checked,
        Err(error) => {
            let (error_code, error_message) = error_fields(Some(error));
            return to.reply(&ShareFetchResponse { error_code, error_message, ..Default::default() }, out);
        }
    };
    let mut partitions: BTreeMap<TopicPartition, Vec<partition::AcknowledgementBatch>> = BTreeMap::new();
    for topic in request.topics {
        for part in topic.partitions {
            let batches = part.acknowledgement_batches.into_iter().map(|batch| partition::AcknowledgementBatch {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                types: batch.acknowledge_types,
            });
            partitions.entry((topic.topic_id, part.partition_index)).or_default().extend(batches);
        }
    }
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        forgotten.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
    }
    let key = session.clone();
    let request = ShareRequest {
        session,
        epoch: request.share_session_epoch,
        requester: requester(broker, &cx, ShareFetch::NAME),
        may_renew: request.is_renew_ack,
        partitions,
        forgotten,
        fetch: Some(limits),
    };
    let group = Arc::clone(&key.group);
    let caller = request.requester.caller.clone();
    let operation = then(move |broker, result: ShareResult, out| {
        let bytes = result.iter().flatten().map(|(_, result)| result.records.len() as u64).sum();
        broker.clients.count(broker.state.now, to.conn, Measure::BytesOut, bytes);
        send(to, response(broker, listener, &group, result), out);
    });
    broker.share_partitions.submit(cx!(broker, out), &mut broker.replicas, request, operation);
    for id in broker.share_partitions.topics_of(&key) {
        let Some(topic) = broker.state.image.topic_by_id(id) else { continue };
        let may_read =
            |caller| Access::new(&broker.state, caller).permits(Operation::Read, ResourceKind::Topic, &topic.name);
        if caller.as_ref().is_none_or(may_read) {
            broker.on_topic_request(to.conn, Role::Reader, id, 0);
        }
    }
}

/// Checks that share groups are enabled and that a request names its session properly.
pub(super) fn session_key(
    broker: &Broker,
    group: Option<&str>,
    member: Option<&str>,
) -> Result<ShareSessionKey, ShareError> {
    if feature::SHARE.level(&broker.state.image) == 0 {
        return Err(ErrorCode::UnsupportedVersion.into());
    }
    let message = "The request needs a group id, and a member id of 1 to 36 characters.";
    ShareSessionKey::new(group, member).ok_or_else(|| ShareError::new(ErrorCode::InvalidRequest, message))
}

pub(super) fn requester(broker: &Broker, cx: &Context<'_>, api: &'static str) -> Requester {
    let is_checked = broker.state.settings.security.authorizer.is_some();
    let caller = is_checked.then(|| broker.security.caller(cx.to.conn, cx.to.slot, cx.peer));
    Requester { conn: cx.to.conn, listener: cx.peer.listener, api, caller }
}

/// The error code and message of a response.
pub(super) fn error_fields(error: Option<ShareError>) -> (i16, Option<Str<'static>>) {
    error.map_or((0, None), |error| (error.code.code(), error.message.map(Into::into)))
}

/// Whether a partition's result should name the current leader (KIP-951).
pub(super) fn needs_leader_hint(result: &PartitionResult) -> bool {
    let mut errors = result.fetch_error.iter().chain(&result.acknowledge_error);
    errors.any(|error| error.code == ErrorCode::NotLeaderOrFollower)
}

fn limits(broker: &mut Broker, cx: &Context<'_>, request: &ShareFetchRequest<'_>) -> Result<FetchLimits, ShareError> {
    let ShareFetchRequest { max_wait_ms, min_bytes, max_bytes, max_records, batch_size, .. } = *request;
    if request.is_renew_ack && [max_wait_ms, min_bytes, max_bytes, max_records] != [0; 4] {
        let message = "With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0.";
        return Err(ShareError::new(ErrorCode::InvalidRequest, message));
    }
    let mode = match request.share_acquire_mode {
        0 => AcquireMode::BatchOptimized,
        1 => AcquireMode::RecordLimit,
        other => return Err(ShareError::new(ErrorCode::InvalidRequest, format!("Unknown ShareAcquireMode {other}."))),
    };
    // Acquired records must be sent, so a client that is over its quota acquires none. Its acknowledgements apply.
    let quotas = &mut broker.security.quotas;
    let quota_bytes = if quotas.throttles_fetch(cx.now, cx.to, 0) { 0 } else { quotas.fetch_bytes_max(cx.to).max(1) };
    Ok(FetchLimits {
        deadline: cx.now.saturating_add(i64::from(max_wait_ms).clamp(0, WAIT_MS_MAX)),
        min_bytes: min_bytes.max(0) as u32,
        max_bytes: max_bytes.min(broker.state.settings.fetch_max_bytes).min(quota_bytes).max(0) as u32,
        acquire: AcquireLimits { mode, max_records, batch_size },
    })
}

fn response(broker: &Broker, listener: usize, group: &str, result: ShareResult) -> ShareFetchResponse<'static> {
    let results = match result {
        Ok(results) => results,
        Err(code) => return ShareFetchResponse { error_code: code.code(), ..Default::default() },
    };
    let mut hints = broker.cache().leader_hints(listener);
    let mut responses: Vec<ShareFetchableTopicResponse<'static>> = Vec::new();
    for ((topic_id, partition_index), result) in results {
        let hint = needs_leader_hint(&result).then(|| hints.leader_of(topic_id, partition_index).unwrap_or((-1, -1)));
        let (leader_id, leader_epoch) = hint.unwrap_or_default();
        let (error_code, error_message) = error_fields(result.fetch_error);
        let (acknowledge_error_code, acknowledge_error_message) = error_fields(result.acknowledge_error);
        let data = PartitionData {
            partition_index,
            error_code,
            error_message,
            acknowledge_error_code,
            acknowledge_error_message,
            current_leader: LeaderIdAndEpoch { leader_id, leader_epoch },
            records: Some(Records::Bytes(result.records.into())),
            acquired_records: result.acquired.into_iter().map(acquired_records).collect(),
        };
        match responses.last_mut() {
            Some(last) if last.topic_id == topic_id => last.partitions.push(data),
            _ => responses.push(ShareFetchableTopicResponse { topic_id, partitions: vec![data] }),
        }
    }
    ShareFetchResponse {
        acquisition_lock_timeout_ms: broker.state.share_group_settings(group).record_lock_duration_ms,
        responses,
        node_endpoints: hints.referenced().map(endpoint).collect(),
        ..Default::default()
    }
}

/// Sends a response without copying its records: each buffer that a storage worker has read becomes a chunk. The
/// encoder splits a message only at file ranges, so a range of the same length holds each buffer's place.
fn send(to: ReplyTo, mut response: ShareFetchResponse<'_>, out: &mut Vec<Effect<'_>>) {
    let mut buffers = Vec::new();
    for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if let Some(Records::Bytes(bytes)) = data.records.take_if(|records| !records.bytes().is_empty()) {
            let len = bytes.len() as u32;
            let placeholder = FileRange { log: LogId(u32::MAX), segment: 0, position: 0, len, more: false };
            data.records = Some(Records::Range(placeholder));
            buffers.push(bytes.into_owned());
        }
    }
    let position = out.len();
    to.reply(&response, out);
    if let Some(Effect::Reply { chunks, .. }) = out.get_mut(position) {
        for (chunk, buffer) in chunks.iter_mut().filter(|chunk| matches!(chunk, Chunk::Range(_))).zip(buffers) {
            *chunk = Chunk::Bytes(buffer);
        }
    }
}

fn acquired_records(range: AcquiredRange) -> AcquiredRecords {
    let AcquiredRange { first_offset, last_offset, delivery_count } = range;
    AcquiredRecords { first_offset, last_offset, delivery_count }
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::ConnId;

    #[test]
    fn records_become_chunks_without_a_copy() {
        let buffers = [vec![1u8; 300], Vec::new(), vec![2; 5]];
        let addresses = [buffers[0].as_ptr(), buffers[2].as_ptr()];
        let data = |bytes: Vec<u8>| PartitionData { records: Some(Records::Bytes(bytes.into())), ..Default::default() };
        let topic = ShareFetchableTopicResponse { topic_id: Uuid([7; 16]), partitions: buffers.map(data).into() };
        let response = ShareFetchResponse { responses: vec![topic], ..Default::default() };
        let to = ReplyTo { conn: ConnId(1), slot: 0, version: 2, correlation_id: 7 };
        let copied = to.encode(&response);
        let mut out = Vec::new();
        send(to, response, &mut out);
        let [Effect::Reply { chunks, .. }] = &out[..] else { panic!("{out:?}") };
        let mut parts: Vec<&[u8]> = Vec::new();
        for chunk in chunks {
            let Chunk::Bytes(bytes) = chunk else { panic!("a placeholder is left: {chunk:?}") };
            parts.push(bytes);
        }
        assert_eq!([parts[1].as_ptr(), parts[3].as_ptr()], addresses);
        assert_eq!(copied, [Chunk::Bytes(parts.concat())]);
    }
}
