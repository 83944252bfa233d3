//! DeleteShareGroupOffsets (92), v0. Deletes the state that an empty share group has for some topics (KIP-932).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum DeleteShareGroupOffsets {}

impl Api for DeleteShareGroupOffsets {
    const KEY: i16 = 92;
    const NAME: &'static str = "DeleteShareGroupOffsets";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DeleteShareGroupOffsetsRequest<'a>;
    type Response<'a> = DeleteShareGroupOffsetsResponse<'a>;
}

message! {
    DeleteShareGroupOffsetsRequest<'a>: key 92, versions 0..=0, flexible 0;
    struct DeleteShareGroupOffsetsRequest<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<DeleteShareGroupOffsetsRequestTopic<'a>> [0..],
    }
    struct DeleteShareGroupOffsetsRequestTopic<'a> {
        topic_name: Str<'a> [0..],
    }
}

message! {
    DeleteShareGroupOffsetsResponse<'a>: key 92, versions 0..=0, flexible 0;
    struct DeleteShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        responses: Vec<DeleteShareGroupOffsetsResponseTopic<'a>> [0..],
    }
    struct DeleteShareGroupOffsetsResponseTopic<'a> {
        topic_name: Str<'a> [0..],
        topic_id: Uuid [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}
