//! DescribeShareGroupOffsets (90), v0–v1. Returns the start offsets of share-partitions (KIP-932).
//!
//! v1 adds the lag (KIP-1226).

use super::Api;
use crate::message;
use crate::types::Uuid;
use crate::wire::Str;

pub enum DescribeShareGroupOffsets {}

impl Api for DescribeShareGroupOffsets {
    const KEY: i16 = 90;
    const NAME: &'static str = "DescribeShareGroupOffsets";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = DescribeShareGroupOffsetsRequest<'a>;
    type Response<'a> = DescribeShareGroupOffsetsResponse<'a>;
}

message! {
    DescribeShareGroupOffsetsRequest<'a>: key 90, versions 0..=1, flexible 0;
    struct DescribeShareGroupOffsetsRequest<'a> {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup<'a>> [0..],
    }
    struct DescribeShareGroupOffsetsRequestGroup<'a> {
        group_id: Str<'a> [0..],
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic<'a>>> [0.., null 0..],
    }
    struct DescribeShareGroupOffsetsRequestTopic<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    DescribeShareGroupOffsetsResponse<'a>: key 90, versions 0..=1, flexible 0;
    struct DescribeShareGroupOffsetsResponse<'a> {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribeShareGroupOffsetsResponseGroup<'a>> [0..],
    }
    struct DescribeShareGroupOffsetsResponseGroup<'a> {
        group_id: Str<'a> [0..],
        topics: Vec<DescribeShareGroupOffsetsResponseTopic<'a>> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
    struct DescribeShareGroupOffsetsResponseTopic<'a> {
        topic_name: Str<'a> [0..],
        topic_id: Uuid [0..],
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition<'a>> [0..],
    }
    struct DescribeShareGroupOffsetsResponsePartition<'a> {
        partition_index: i32 [0..],
        start_offset: i64 [0..],
        leader_epoch: i32 [0..],
        lag: i64 [1.., default -1],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}
