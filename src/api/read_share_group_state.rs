//! ReadShareGroupState (84), v0. A partition leader reads the state of share-partitions, and fences earlier leaders.

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum ReadShareGroupState {}

impl Api for ReadShareGroupState {
    const KEY: i16 = 84;
    const NAME: &'static str = "ReadShareGroupState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ReadShareGroupStateRequest<'a>;
    type Response<'a> = ReadShareGroupStateResponse<'a>;
}

message! {
    ReadShareGroupStateRequest<'a>: key 84, versions 0..=0, flexible 0;
    struct ReadShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<ReadStateData> [0..],
    }
    struct ReadStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        leader_epoch: i32 [0..],
    }
}

message! {
    ReadShareGroupStateResponse<'a>: key 84, versions 0..=0, flexible 0;
    struct ReadShareGroupStateResponse<'a> {
        results: Vec<ReadStateResult<'a>> [0..],
    }
    struct ReadStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default None],
        state_epoch: i32 [0..],
        start_offset: i64 [0..],
        state_batches: Vec<StateBatch> [0..],
    }
    struct StateBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}
