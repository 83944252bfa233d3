//! TxnOffsetCommit (28), v0–v5. Commits a group's offsets as part of a transaction (KIP-98).
//!
//! v2 adds the leader epoch (KIP-320), and v3 the member's identity (KIP-447). From v5 the request also adds the
//! group's partition of `__consumer_offsets` to the transaction (KIP-890).

use super::Api;
use crate::message;
use crate::wire::Str;

pub enum TxnOffsetCommit {}

impl Api for TxnOffsetCommit {
    const KEY: i16 = 28;
    const NAME: &'static str = "TxnOffsetCommit";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = TxnOffsetCommitRequest<'a>;
    type Response<'a> = TxnOffsetCommitResponse<'a>;
}

message! {
    TxnOffsetCommitRequest<'a>: key 28, versions 0..=5, flexible 3;
    struct TxnOffsetCommitRequest<'a> {
        transactional_id: Str<'a> [0..],
        group_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        generation_id: i32 [3.., default -1],
        member_id: Str<'a> [3..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        topics: Vec<TxnOffsetCommitRequestTopic<'a>> [0..],
    }
    struct TxnOffsetCommitRequestTopic<'a> {
        name: Str<'a> [0..],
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
    TxnOffsetCommitResponse<'a>: key 28, versions 0..=5, flexible 3;
    struct TxnOffsetCommitResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<TxnOffsetCommitResponseTopic<'a>> [0..],
    }
    struct TxnOffsetCommitResponseTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<TxnOffsetCommitResponsePartition> [0..],
    }
    struct TxnOffsetCommitResponsePartition {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}
