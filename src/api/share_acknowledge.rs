//! ShareAcknowledge (79), v1–v2. Acknowledges records that a member of a share group holds (KIP-932).
//!
//! v2 adds the renewal of locks (KIP-1222).

use super::share_fetch::{error_fields, needs_leader_hint, requester, session_key};
use super::{Api, Context, required_fields};
use crate::broker::{Broker, LiveBroker, ShareRequest, ShareResult, cx, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_share::partition;
use kq_share::session::TopicPartition;
use kq_step::Effect;
use std::collections::BTreeMap;
use std::sync::Arc;

pub enum ShareAcknowledge {}

impl Api for ShareAcknowledge {
    const KEY: i16 = 79;
    const NAME: &'static str = "ShareAcknowledge";
    const SERVED: (i16, i16) = (1, 2);
    type Request<'a> = ShareAcknowledgeRequest<'a>;
    type Response<'a> = ShareAcknowledgeResponse<'a>;

    required_fields! { ShareAcknowledge(request):
        is_renew_ack [2..] if request.is_renew_ack,
    }
}

message! {
    ShareAcknowledgeRequest<'a>: key 79, versions 1..=2, flexible 0;
    struct ShareAcknowledgeRequest<'a> {
        group_id: Option<Str<'a>> [0.., null 0..],
        member_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        share_session_epoch: i32 [0..],
        is_renew_ack: bool [2..],
        topics: Vec<AcknowledgeTopic> [0..],
    }
    struct AcknowledgeTopic {
        topic_id: Uuid [0..],
        partitions: Vec<AcknowledgePartition> [0..],
    }
    struct AcknowledgePartition {
        partition_index: i32 [0..],
        acknowledgement_batches: Vec<AcknowledgementBatch> [0..],
    }
    struct AcknowledgementBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        acknowledge_types: Vec<i8> [0..],
    }
}

message! {
    ShareAcknowledgeResponse<'a>: key 79, versions 1..=2, flexible 0;
    struct ShareAcknowledgeResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        acquisition_lock_timeout_ms: i32 [2..],
        responses: Vec<ShareAcknowledgeTopicResponse<'a>> [0..],
        node_endpoints: Vec<NodeEndpoint<'a>> [0..],
    }
    struct ShareAcknowledgeTopicResponse<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData<'a>> [0..],
    }
    struct PartitionData<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        current_leader: LeaderIdAndEpoch [0..],
    }
    struct LeaderIdAndEpoch {
        leader_id: i32 [0..],
        leader_epoch: i32 [0..],
    }
    struct NodeEndpoint<'a> {
        node_id: i32 [0..],
        host: Str<'a> [0..],
        port: i32 [0..],
        rack: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ShareAcknowledgeRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let listener = cx.peer.listener;
    let session = match session_key(broker, request.group_id.as_deref(), request.member_id.as_deref()) {
        Ok(session) => session,
        Err(error) => {
            let (error_code, error_message) = error_fields(Some(error));
            return to.reply(&ShareAcknowledgeResponse { error_code, error_message, ..Default::default() }, out);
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
    let group = Arc::clone(&session.group);
    let request = ShareRequest {
        session,
        epoch: request.share_session_epoch,
        requester: requester(broker, &cx, ShareAcknowledge::NAME),
        may_renew: request.is_renew_ack,
        partitions,
        forgotten: Vec::new(),
        fetch: None,
    };
    let operation =
        respond(move |broker, result: ShareResult, out| to.reply(&response(broker, listener, &group, result), out));
    broker.share_partitions.submit(cx!(broker, out), &mut broker.replicas, request, operation);
}

fn response(broker: &Broker, listener: usize, group: &str, result: ShareResult) -> ShareAcknowledgeResponse<'static> {
    let results = match result {
        Ok(results) => results,
        Err(code) => return ShareAcknowledgeResponse { error_code: code.code(), ..Default::default() },
    };
    let mut hints = broker.cache().leader_hints(listener);
    let mut responses: Vec<ShareAcknowledgeTopicResponse<'static>> = Vec::new();
    for ((topic_id, partition_index), result) in results {
        let hint = needs_leader_hint(&result).then(|| hints.leader_of(topic_id, partition_index).unwrap_or((-1, -1)));
        let (leader_id, leader_epoch) = hint.unwrap_or_default();
        let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
        let (error_code, error_message) = error_fields(result.acknowledge_error);
        let data = PartitionData { partition_index, error_code, error_message, current_leader };
        match responses.last_mut() {
            Some(last) if last.topic_id == topic_id => last.partitions.push(data),
            _ => responses.push(ShareAcknowledgeTopicResponse { topic_id, partitions: vec![data] }),
        }
    }
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: broker.state.share_group_settings(group).record_lock_duration_ms,
        responses,
        node_endpoints: hints.referenced().map(endpoint).collect(),
        ..Default::default()
    }
}

fn endpoint(of: LiveBroker) -> NodeEndpoint<'static> {
    let LiveBroker { id, endpoint, rack, .. } = of;
    NodeEndpoint { node_id: id, host: endpoint.host.into(), port: i32::from(endpoint.port), rack: rack.map(Into::into) }
}
