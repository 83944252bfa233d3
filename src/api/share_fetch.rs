//! ShareFetch (78), v1–v2. Acknowledges records and acquires more, for a member of a share group (KIP-932).
//!
//! v2 adds the acquire mode (KIP-1206) and the renewal of locks (KIP-1222).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::{Records, Str};

pub enum ShareFetch {}

impl Api for ShareFetch {
    const KEY: i16 = 78;
    const NAME: &'static str = "ShareFetch";
    const SERVED: (i16, i16) = (1, 2);
    type Request<'a> = ShareFetchRequest<'a>;
    type Response<'a> = ShareFetchResponse<'a>;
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
