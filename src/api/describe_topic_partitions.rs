//! DescribeTopicPartitions (75), v0. Returns the partitions of topics, with pagination (KIP-966).
//!
//! The cursor in the response marks the start of the next page. Topics without DESCRIBE are removed before paging,
//! so the cursor never names one.

use super::metadata::is_internal;
use super::{Api, Context};
use crate::broker::{Access, Broker, LiveBroker};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::{Image, TopicImage, check_topic_name};
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;
use std::ops::Range;

pub enum DescribeTopicPartitions {}

impl Api for DescribeTopicPartitions {
    const KEY: i16 = 75;
    const NAME: &'static str = "DescribeTopicPartitions";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeTopicPartitionsRequest<'a>;
    type Response<'a> = DescribeTopicPartitionsResponse<'a>;
}

message! {
    DescribeTopicPartitionsRequest<'a>: key 75, versions 0..=0, flexible 0;
    struct DescribeTopicPartitionsRequest<'a> {
        topics: Vec<TopicRequest<'a>> [0..],
        response_partition_limit: i32 [0.., default 2000],
        cursor: Option<Cursor<'a>> [0.., null 0..],
    }
    struct TopicRequest<'a> {
        name: Str<'a> [0..],
    }
    struct Cursor<'a> {
        topic_name: Str<'a> [0..],
        partition_index: i32 [0..],
    }
}

message! {
    DescribeTopicPartitionsResponse<'a>: key 75, versions 0..=0, flexible 0;
    struct DescribeTopicPartitionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<DescribeTopicPartitionsResponseTopic<'a>> [0..],
        next_cursor: Option<ResponseCursor<'a>> [0.., null 0..],
        kq_awaited: Vec<AwaitedBrokers> [0.., tag 27505],
    }
    /// The brokers that a partition without a leader waits for.
    struct AwaitedBrokers {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        broker_ids: Vec<i32> [0..],
    }
    struct DescribeTopicPartitionsResponseTopic<'a> {
        error_code: i16 [0..],
        name: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        topic_id: Uuid [0..],
        is_internal: bool [0..],
        partitions: Vec<DescribeTopicPartitionsResponsePartition> [0..],
        topic_authorized_operations: i32 [0.., default i32::MIN],
    }
    struct DescribeTopicPartitionsResponsePartition {
        error_code: i16 [0..],
        partition_index: i32 [0..],
        leader_id: i32 [0..],
        leader_epoch: i32 [0.., default -1],
        replica_nodes: Vec<i32> [0..],
        isr_nodes: Vec<i32> [0..],
        eligible_leader_replicas: Option<Vec<i32>> [0.., null 0..],
        last_known_elr: Option<Vec<i32>> [0.., null 0..],
        offline_replicas: Vec<i32> [0..],
    }
    struct ResponseCursor<'a> {
        topic_name: Str<'a> [0..],
        partition_index: i32 [0..],
    }
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeTopicPartitionsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(DescribeTopicPartitions::NAME, cx.peer.listener);
    let mut response = build_response(broker, &access, &request, &broker.cache().live_brokers(cx.peer.listener));
    response.kq_awaited = awaited_brokers(&broker.state.image, &response.topics);
    cx.to.reply(&response, out);
}

fn awaited_brokers(image: &Image, topics: &[DescribeTopicPartitionsResponseTopic<'_>]) -> Vec<AwaitedBrokers> {
    let mut awaited = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            let partition_index = partition.partition_index;
            let broker_ids = image.awaited_brokers(topic.topic_id, partition_index);
            if !broker_ids.is_empty() {
                awaited.push(AwaitedBrokers { topic_id: topic.topic_id, partition_index, broker_ids });
            }
        }
    }
    awaited
}

fn build_response(
    broker: &Broker,
    access: &Access<'_>,
    request: &DescribeTopicPartitionsRequest<'_>,
    live_brokers: &[LiveBroker],
) -> DescribeTopicPartitionsResponse<'static> {
    let limit = broker.state.settings.max_request_partition_size_limit.max(1);
    let mut remaining = request.response_partition_limit.clamp(1, limit) as usize;
    let (from_topic, from_partition) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.to_string(), cursor.partition_index.max(0) as usize),
        None => (String::new(), 0),
    };
    let mut names: Vec<String> = if request.topics.is_empty() {
        let all = broker.state.image.topics_from(&from_topic).map(|topic| &topic.name);
        // Each topic but the cursor's takes at least one partition of the limit, and one more is the next cursor.
        all.filter(|name| access.permits(Operation::Describe, ResourceKind::Topic, name))
            .take(remaining + 2)
            .cloned()
            .collect()
    } else {
        request.topics.iter().map(|topic| topic.name.to_string()).filter(|name| *name >= from_topic).collect()
    };
    names.sort();
    names.dedup();
    let is_allowed =
        |name: &String| request.topics.is_empty() || access.allows(Operation::Describe, ResourceKind::Topic, name);
    let (names, denied): (Vec<String>, Vec<String>) = names.into_iter().partition(is_allowed);

    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names {
        if remaining == 0 {
            response.next_cursor = Some(ResponseCursor { topic_name: name.into(), partition_index: 0 });
            break;
        }
        let Some(topic) = broker.state.image.topic(&name) else {
            let code = check_topic_name(&name).err().map_or(ErrorCode::UnknownTopicOrPartition, |r| r.code);
            response.topics.push(DescribeTopicPartitionsResponseTopic {
                error_code: code.code(),
                name: Some(name.into()),
                ..Default::default()
            });
            continue;
        };
        let first = if name == from_topic { from_partition } else { 0 };
        let last = topic.partitions.len().min(first.saturating_add(remaining));
        response.topics.push(describe(broker, access, topic, first..last, live_brokers));
        remaining -= last.saturating_sub(first);
        if last < topic.partitions.len() {
            response.next_cursor = Some(ResponseCursor { topic_name: name.into(), partition_index: last as i32 });
            break;
        }
    }
    response.topics.extend(denied.into_iter().map(|name| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: Some(name.into()),
        ..Default::default()
    }));
    response
}

fn describe(
    broker: &Broker,
    access: &Access<'_>,
    topic: &TopicImage,
    range: Range<usize>,
    live_brokers: &[LiveBroker],
) -> DescribeTopicPartitionsResponseTopic<'static> {
    let partitions = (0..).zip(&topic.partitions).take(range.end).skip(range.start).map(|(index, partition)| {
        let metadata = broker.cache().partition_metadata(topic, index, partition, live_brokers);
        DescribeTopicPartitionsResponsePartition {
            error_code: metadata.code.code(),
            partition_index: index,
            leader_id: metadata.leader,
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            eligible_leader_replicas: Some(partition.elr.clone()),
            last_known_elr: Some(partition.last_known_elr.clone()),
            offline_replicas: metadata.offline,
        }
    });
    DescribeTopicPartitionsResponseTopic {
        error_code: 0,
        name: Some(topic.name.clone().into()),
        topic_id: topic.id,
        is_internal: is_internal(&topic.name),
        partitions: partitions.collect(),
        topic_authorized_operations: access.operations(ResourceKind::Topic, &topic.name),
    }
}
