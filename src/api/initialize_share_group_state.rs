//! InitializeShareGroupState (83), v0. A group coordinator creates or resets the state of share-partitions (KIP-932).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum InitializeShareGroupState {}

impl Api for InitializeShareGroupState {
    const KEY: i16 = 83;
    const NAME: &'static str = "InitializeShareGroupState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = InitializeShareGroupStateRequest<'a>;
    type Response<'a> = InitializeShareGroupStateResponse<'a>;
}

message! {
    InitializeShareGroupStateRequest<'a>: key 83, versions 0..=0, flexible 0;
    struct InitializeShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<InitializeStateData> [0..],
    }
    struct InitializeStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
        state_epoch: i32 [0..],
        start_offset: i64 [0..],
    }
}

message! {
    InitializeShareGroupStateResponse<'a>: key 83, versions 0..=0, flexible 0;
    struct InitializeShareGroupStateResponse<'a> {
        results: Vec<InitializeStateResult<'a>> [0..],
    }
    struct InitializeStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default None],
    }
}
