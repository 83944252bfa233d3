//! ShareAcknowledge (79), v1–v2. Acknowledges records that a member of a share group holds (KIP-932).
//!
//! v2 adds the renewal of locks (KIP-1222).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum ShareAcknowledge {}

impl Api for ShareAcknowledge {
    const KEY: i16 = 79;
    const NAME: &'static str = "ShareAcknowledge";
    const SERVED: (i16, i16) = (1, 2);
    type Request<'a> = ShareAcknowledgeRequest<'a>;
    type Response<'a> = ShareAcknowledgeResponse<'a>;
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
