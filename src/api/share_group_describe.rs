//! ShareGroupDescribe (77), v1. Returns the epochs, members and assignments of share groups (KIP-932).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum ShareGroupDescribe {}

impl Api for ShareGroupDescribe {
    const KEY: i16 = 77;
    const NAME: &'static str = "ShareGroupDescribe";
    const SERVED: (i16, i16) = (1, 1);
    type Request<'a> = ShareGroupDescribeRequest<'a>;
    type Response<'a> = ShareGroupDescribeResponse<'a>;
}

message! {
    ShareGroupDescribeRequest<'a>: key 77, versions 1..=1, flexible 0;
    struct ShareGroupDescribeRequest<'a> {
        group_ids: Vec<Str<'a>> [0..],
        include_authorized_operations: bool [0..],
    }
}

message! {
    ShareGroupDescribeResponse<'a>: key 77, versions 1..=1, flexible 0;
    struct ShareGroupDescribeResponse<'a> {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribedGroup<'a>> [0..],
    }
    struct DescribedGroup<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        group_id: Str<'a> [0..],
        group_state: Str<'a> [0..],
        group_epoch: i32 [0..],
        assignment_epoch: i32 [0..],
        assignor_name: Str<'a> [0..],
        members: Vec<Member<'a>> [0..],
        authorized_operations: i32 [0.., default i32::MIN],
    }
    struct Member<'a> {
        member_id: Str<'a> [0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        member_epoch: i32 [0..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        subscribed_topic_names: Vec<Str<'a>> [0..],
        assignment: Assignment<'a> [0..],
    }
    struct Assignment<'a> {
        topic_partitions: Vec<TopicPartitions<'a>> [0..],
    }
    struct TopicPartitions<'a> {
        topic_id: Uuid [0..],
        topic_name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}
