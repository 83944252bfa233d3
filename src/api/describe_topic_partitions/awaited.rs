//! The complete response of kqd. It names the brokers that a partition without a leader waits for, in a tagged field that
//! other clients skip. This module is internal to kq's own crates, and is no interface.

use super::{
    DescribeTopicPartitions, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponseTopic, ResponseCursor,
};
use crate::api::Api;
use crate::message;
use crate::meta::Image;
use crate::types::Uuid;

/// [`DescribeTopicPartitions`] with the awaited brokers.
pub enum DescribeWithAwaited {}

impl Api for DescribeWithAwaited {
    const KEY: i16 = DescribeTopicPartitions::KEY;
    const NAME: &'static str = DescribeTopicPartitions::NAME;
    const SERVED: (i16, i16) = DescribeTopicPartitions::SERVED;
    type Request<'a> = DescribeTopicPartitionsRequest<'a>;
    type Response<'a> = DescribeTopicPartitionsResponse<'a>;
}

message! {
    DescribeTopicPartitionsResponse<'a>: key 75, versions 0..=0, flexible 0;
    struct DescribeTopicPartitionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<DescribeTopicPartitionsResponseTopic<'a>> [0..],
        next_cursor: Option<ResponseCursor<'a>> [0.., null 0..],
        kq_awaited: Vec<AwaitedBrokers> [0.., tag 27505],
    }
    struct AwaitedBrokers {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        broker_ids: Vec<i32> [0..],
    }
}

pub(super) fn add_awaited<'a>(
    image: &Image,
    response: super::DescribeTopicPartitionsResponse<'a>,
) -> DescribeTopicPartitionsResponse<'a> {
    let super::DescribeTopicPartitionsResponse { throttle_time_ms, topics, next_cursor } = response;
    let mut kq_awaited = Vec::new();
    for topic in &topics {
        for partition in &topic.partitions {
            let partition_index = partition.partition_index;
            let broker_ids = image.awaited_brokers(topic.topic_id, partition_index);
            if !broker_ids.is_empty() {
                kq_awaited.push(AwaitedBrokers { topic_id: topic.topic_id, partition_index, broker_ids });
            }
        }
    }
    DescribeTopicPartitionsResponse { throttle_time_ms, topics, next_cursor, kq_awaited }
}
