//! DescribeShareGroupOffsets (90), v0–v1. Returns the start offsets of share-partitions (KIP-932).
//!
//! v1 adds the lag (KIP-1226).

use super::{Api, Context};
use crate::broker::procedures::share_groups::{StateResults, call_share_coordinator};
use crate::broker::procedures::share_summaries::check_against_logs;
use crate::broker::{Broker, Callback, PartitionEnds, ReplyTo, cx, fan_out, map, respond, then};
use kq_base::message;
use kq_base::types::{ErrorCode, Offset, Partition, TopicId, Uuid};
use kq_base::wire::Str;
use kq_group::consumer::Partitions;
use kq_group::share::{Command, CommandResult, Reply};
use kq_group::{GroupId, Refusal};
use kq_meta::feature;
use kq_share::{SHARE_STATE_TOPIC, StateCommand, StateResult};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic<'a>>> [0.., null 0.., default Some(Vec::new())],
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

type Topics = Vec<DescribeShareGroupOffsetsResponseTopic<'static>>;
type GroupOffsets = Result<Topics, Refusal>;

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeShareGroupOffsetsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if request.groups.is_empty() {
        return to.reply(&DescribeShareGroupOffsetsResponse::default(), out);
    }
    let names: Vec<String> = request.groups.iter().map(|group| group.group_id.to_string()).collect();
    let answer = respond(move |_, results, out| send_response(to, names, results, out));
    let mut listed = BTreeSet::new();
    for (part, group) in fan_out(request.groups.len(), answer).zip(request.groups) {
        let id = GroupId::from(&*group.group_id);
        if feature::SHARE.level(&broker.state.image) == 0 {
            part.complete(broker, Err(ErrorCode::UnsupportedVersion.into()), out);
        } else if let Some(topics) = group.topics {
            let topics: Topics = topics
                .into_iter()
                .map(|topic| {
                    let topic_id = broker.state.image.topic(&topic.topic_name).map_or(TopicId::ZERO, |known| known.id);
                    without_offsets(topic.topic_name.into_owned(), topic_id, topic.partitions)
                })
                .collect();
            read_offsets(broker, &id, topics, part, out);
        } else if listed.insert(Arc::clone(&id)) {
            read_all_offsets(broker, id, part, out);
        } else {
            // Repeats would inflate the response.
            let refusal = Refusal::new(ErrorCode::InvalidRequest, "The request names this group more than once.");
            part.complete(broker, Err(refusal), out);
        }
    }
}

fn send_response(to: ReplyTo, names: Vec<String>, results: Vec<GroupOffsets>, out: &mut Vec<Effect<'_>>) {
    let groups = names.into_iter().zip(results).map(|(name, result)| {
        let group = DescribeShareGroupOffsetsResponseGroup { group_id: name.into(), ..Default::default() };
        match result {
            Ok(topics) => DescribeShareGroupOffsetsResponseGroup { topics, ..group },
            Err(Refusal { code, message }) => DescribeShareGroupOffsetsResponseGroup {
                error_code: code.code(),
                error_message: message.map(Into::into),
                ..group
            },
        }
    });
    to.reply(&DescribeShareGroupOffsetsResponse { groups: groups.collect(), ..Default::default() }, out);
}

fn without_offsets(
    name: String,
    topic_id: TopicId,
    partitions: Vec<Partition>,
) -> DescribeShareGroupOffsetsResponseTopic<'static> {
    let partitions = partitions.into_iter().map(|partition_index| DescribeShareGroupOffsetsResponsePartition {
        partition_index,
        start_offset: -1,
        ..Default::default()
    });
    DescribeShareGroupOffsetsResponseTopic { topic_name: name.into(), topic_id, partitions: partitions.collect() }
}

/// Reads the offsets of all initialized partitions. As in Kafka, a missing group has none.
fn read_all_offsets(broker: &mut Broker, group: GroupId, operation: Callback<GroupOffsets>, out: &mut Vec<Effect<'_>>) {
    let id = Arc::clone(&group);
    let next = then(move |broker, result, out| read_listed_offsets(broker, &id, result, operation, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, Command::ListPartitions, next);
}

fn read_listed_offsets(
    broker: &mut Broker,
    group: &GroupId,
    result: CommandResult,
    operation: Callback<GroupOffsets>,
    out: &mut Vec<Effect<'_>>,
) {
    let initialized = match result {
        Ok(Reply::Partitions(initialized)) => initialized,
        Ok(other) => unreachable!("the reply to ListPartitions is {other:?}"),
        Err(refusal) if refusal.code == ErrorCode::GroupIdNotFound => Partitions::new(),
        Err(refusal) => return operation.complete(broker, Err(refusal), out),
    };
    let mut topics = Topics::new();
    for (topic_id, partitions) in initialized {
        if let Some(topic) = broker.state.image.topic_by_id(topic_id) {
            topics.push(without_offsets(topic.name.clone(), topic_id, partitions.into_iter().collect()));
        }
    }
    read_offsets(broker, group, topics, operation, out);
}

/// Fills in `topics` from the share coordinator's summaries and the partitions' end offsets.
fn read_offsets(
    broker: &mut Broker,
    group: &GroupId,
    topics: Topics,
    operation: Callback<GroupOffsets>,
    out: &mut Vec<Effect<'_>>,
) {
    let image = &broker.state.image;
    let mut commands = BTreeMap::new();
    // Without the topic there is no state, and describing a group must not create it.
    if image.topic(SHARE_STATE_TOPIC).is_some() {
        for topic in &topics {
            for partition in &topic.partitions {
                if image.partition(topic.topic_id, partition.partition_index).is_some() {
                    commands.insert((topic.topic_id, partition.partition_index), StateCommand::Summary);
                }
            }
        }
    }
    let next = then(move |broker, summaries, out| check_summaries(broker, topics, summaries, operation, out));
    call_share_coordinator(broker, group, commands, next, out);
}

fn check_summaries(
    broker: &mut Broker,
    topics: Topics,
    summaries: StateResults,
    operation: Callback<GroupOffsets>,
    out: &mut Vec<Effect<'_>>,
) {
    let next = then(move |broker, checked, out| read_end_offsets(broker, topics, checked, operation, out));
    check_against_logs(broker, summaries, next, out);
}

fn read_end_offsets(
    broker: &mut Broker,
    topics: Topics,
    summaries: StateResults,
    operation: Callback<GroupOffsets>,
    out: &mut Vec<Effect<'_>>,
) {
    let started = summaries.iter().filter(|(_, result)| matches!(result, Ok(state) if state.start_offset >= 0));
    let partitions = started.map(|(key, _)| *key).collect();
    let finish = map(operation, move |ends: PartitionEnds| Ok(with_offsets(topics, &summaries, &ends)));
    broker.end_offset_waiters.request(
        cx!(broker, out),
        broker.replicas.table(),
        &mut broker.end_offsets,
        partitions,
        finish,
    );
}

fn with_offsets(mut topics: Topics, summaries: &StateResults, ends: &PartitionEnds) -> Topics {
    for topic in &mut topics {
        for partition in &mut topic.partitions {
            let key = (topic.topic_id, partition.partition_index);
            if let Some(summary) = summaries.get(&key) {
                fill(partition, summary, ends.get(&key).copied());
            }
        }
    }
    topics
}

fn fill(partition: &mut DescribeShareGroupOffsetsResponsePartition<'_>, summary: &StateResult, end: Option<Offset>) {
    match summary {
        Err(error) => {
            partition.error_code = error.code.code();
            partition.error_message = error.message.clone().map(Into::into);
        }
        // Kafka's leader stores a start offset only with the first acknowledgement, so it has none for an empty
        // partition. Without a leader epoch, the offset was set by an administrator.
        Ok(state) if state.start_offset == 0 && end == Some(0) && state.leader_epoch >= 0 => {}
        Ok(state) => {
            partition.start_offset = state.start_offset;
            partition.leader_epoch = state.leader_epoch;
            if let Some(end) = end.filter(|_| state.start_offset >= 0 && state.delivery_complete_count >= 0) {
                let complete = Offset::from(state.delivery_complete_count);
                partition.lag = end.saturating_sub(state.start_offset).saturating_sub(complete).max(0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_share::ShareState;

    #[test]
    fn lag_excludes_completed_records_and_is_unknown_without_its_inputs() {
        for (start_offset, delivery_complete_count, end, expected) in [
            (40, 5, Some(105), (40, 60)),
            (40, -1, Some(105), (40, -1)),
            (40, 5, None, (40, -1)),
            (-1, 0, Some(105), (-1, -1)),
            (200, 0, Some(105), (200, 0)),
            (0, 0, Some(0), (-1, -1)),
        ] {
            let mut partition = without_offsets(String::new(), TopicId::ZERO, vec![0]).partitions.remove(0);
            fill(&mut partition, &Ok(ShareState { start_offset, delivery_complete_count, ..Default::default() }), end);
            assert_eq!((partition.start_offset, partition.lag), expected);
        }
    }
}
