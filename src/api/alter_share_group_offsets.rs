//! AlterShareGroupOffsets (91), v0. Sets the start offsets of an empty share group (KIP-932).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum AlterShareGroupOffsets {}

impl Api for AlterShareGroupOffsets {
    const KEY: i16 = 91;
    const NAME: &'static str = "AlterShareGroupOffsets";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = AlterShareGroupOffsetsRequest<'a>;
    type Response<'a> = AlterShareGroupOffsetsResponse<'a>;
}

message! {
    AlterShareGroupOffsetsRequest<'a>: key 91, versions 0..=0, flexible 0;
    struct AlterShareGroupOffsetsRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<AlterShareGroupOffsetsRequestTopic<'a>> [0..],
    }
    struct AlterShareGroupOffsetsRequestTopic<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> [0..],
    }
    struct AlterShareGroupOffsetsRequestPartition {
        partition_index: i32 [0..],
        start_offset: i64 [0..],
    }
}

message! {
    AlterShareGroupOffsetsResponse<'a>: key 91, versions 0..=0, flexible 0;
    struct AlterShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        responses: Vec<AlterShareGroupOffsetsResponseTopic<'a>> [0..],
    }
    struct AlterShareGroupOffsetsResponseTopic<'a> {
        topic_name: Str<'a> [0..],
        topic_id: Uuid [0..],
        partitions: Vec<AlterShareGroupOffsetsResponsePartition<'a>> [0..],
    }
    struct AlterShareGroupOffsetsResponsePartition<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}
