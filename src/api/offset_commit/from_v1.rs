//! The OffsetCommit request with the field that only v1 has.

use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

message! {
    OffsetCommitRequest<'a>: key 8, versions 1..=10, flexible 8;
    struct OffsetCommitRequest<'a> {
        group_id: Str<'a> [0..],
        generation_id_or_member_epoch: i32 [1.., default -1],
        member_id: Str<'a> [1..],
        group_instance_id: Option<Str<'a>> [7.., null 7..],
        retention_time_ms: i64 [2..=4, default -1],
        topics: Vec<OffsetCommitRequestTopic<'a>> [0..],
    }
    struct OffsetCommitRequestTopic<'a> {
        name: Str<'a> [0..=9],
        topic_id: Uuid [10..],
        partitions: Vec<OffsetCommitRequestPartition<'a>> [0..],
    }
    struct OffsetCommitRequestPartition<'a> {
        partition_index: i32 [0..],
        committed_offset: i64 [0..],
        committed_leader_epoch: i32 [6.., default -1],
        commit_timestamp: i64 [1..=1, default -1],
        committed_metadata: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}
