//! WriteShareGroupState (85), v0–v1. A partition leader stores changes to the state of share-partitions.
//!
//! v1 adds the number of completed deliveries, from which lag is computed (KIP-1226).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum WriteShareGroupState {}

impl Api for WriteShareGroupState {
    const KEY: i16 = 85;
    const NAME: &'static str = "WriteShareGroupState";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = WriteShareGroupStateRequest<'a>;
    type Response<'a> = WriteShareGroupStateResponse<'a>;
}

message! {
    WriteShareGroupStateRequest<'a>: key 85, versions 0..=1, flexible 0;
    struct WriteShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<WriteStateData> [0..],
    }
    struct WriteStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        state_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        start_offset: i64 [0..],
        delivery_complete_count: i32 [1.., default -1],
        state_batches: Vec<StateBatch> [0..],
    }
    struct StateBatch {
        first_offset: i64 [0..],
        last_offset: i64 [0..],
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}

message! {
    WriteShareGroupStateResponse<'a>: key 85, versions 0..=1, flexible 0;
    struct WriteShareGroupStateResponse<'a> {
        results: Vec<WriteStateResult<'a>> [0..],
    }
    struct WriteStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default None],
    }
}
