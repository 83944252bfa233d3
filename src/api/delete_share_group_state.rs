//! DeleteShareGroupState (86), v0. A group coordinator deletes the state of share-partitions.

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum DeleteShareGroupState {}

impl Api for DeleteShareGroupState {
    const KEY: i16 = 86;
    const NAME: &'static str = "DeleteShareGroupState";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DeleteShareGroupStateRequest<'a>;
    type Response<'a> = DeleteShareGroupStateResponse<'a>;
}

message! {
    DeleteShareGroupStateRequest<'a>: key 86, versions 0..=0, flexible 0;
    struct DeleteShareGroupStateRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<DeleteStateData> [0..],
    }
    struct DeleteStateData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition: i32 [0..],
    }
}

message! {
    DeleteShareGroupStateResponse<'a>: key 86, versions 0..=0, flexible 0;
    struct DeleteShareGroupStateResponse<'a> {
        results: Vec<DeleteStateResult<'a>> [0..],
    }
    struct DeleteStateResult<'a> {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult<'a>> [0..],
    }
    struct PartitionResult<'a> {
        partition: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default None],
    }
}
