//! ShareGroupHeartbeat (76), v1. Joins, maintains, updates or ends membership in a share group (KIP-932).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum ShareGroupHeartbeat {}

impl Api for ShareGroupHeartbeat {
    const KEY: i16 = 76;
    const NAME: &'static str = "ShareGroupHeartbeat";
    const SERVED: (i16, i16) = (1, 1);
    type Request<'a> = ShareGroupHeartbeatRequest<'a>;
    type Response<'a> = ShareGroupHeartbeatResponse<'a>;
}

message! {
    ShareGroupHeartbeatRequest<'a>: key 76, versions 1..=1, flexible 0;
    struct ShareGroupHeartbeatRequest<'a> {
        group_id: Str<'a> [0..],
        member_id: Str<'a> [0..],
        member_epoch: i32 [0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        subscribed_topic_names: Option<Vec<Str<'a>>> [0.., null 0..],
    }
}

message! {
    ShareGroupHeartbeatResponse<'a>: key 76, versions 1..=1, flexible 0;
    struct ShareGroupHeartbeatResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        member_id: Option<Str<'a>> [0.., null 0..],
        member_epoch: i32 [0..],
        heartbeat_interval_ms: i32 [0..],
        assignment: Option<Assignment> [0.., null 0..],
    }
    struct Assignment {
        topic_partitions: Vec<TopicPartitions> [0..],
    }
    struct TopicPartitions {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
    }
}
