//! ConsumerGroupDescribe (69), v0–v1. Returns the epochs, members and assignments of consumer protocol groups
//! (KIP-848).
//!
//! v1 shows which members still use the classic protocol (KIP-1099). kq can ask for the recent rebalances and
//! evictions in a tagged field.

use super::describe_groups::{GroupEvent, history};
use super::{Api, Context, GROUP_OPERATIONS, code_of, dedup_names};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::consumer::Partitions;
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_meta::feature;
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum ConsumerGroupDescribe {}

impl Api for ConsumerGroupDescribe {
    const KEY: i16 = 69;
    const NAME: &'static str = "ConsumerGroupDescribe";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = ConsumerGroupDescribeRequest<'a>;
    type Response<'a> = ConsumerGroupDescribeResponse<'a>;
}

message! {
    ConsumerGroupDescribeRequest<'a>: key 69, versions 0..=1, flexible 0;
    struct ConsumerGroupDescribeRequest<'a> {
        group_ids: Vec<Str<'a>> [0..],
        include_authorized_operations: bool [0..],
        kq_include_history: bool [0.., tag 27505],
    }
}

message! {
    ConsumerGroupDescribeResponse<'a>: key 69, versions 0..=1, flexible 0;
    struct ConsumerGroupDescribeResponse<'a> {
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
        /// Oldest first.
        kq_history: Vec<GroupEvent<'a>> [0.., tag 27505],
    }
    struct Member<'a> {
        member_id: Str<'a> [0..],
        instance_id: Option<Str<'a>> [0.., null 0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        member_epoch: i32 [0..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        subscribed_topic_names: Vec<Str<'a>> [0..],
        subscribed_topic_regex: Option<Str<'a>> [0.., null 0..],
        assignment: Assignment<'a> [0..],
        target_assignment: Assignment<'a> [0..],
        member_type: i8 [1.., default -1],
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

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ConsumerGroupDescribeRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let names = dedup_names(request.group_ids);
    if !broker.state.settings.groups.consumer_protocol || feature::GROUP.level(&broker.state.image) == 0 {
        let groups =
            names.into_iter().map(|name| described_group(broker, name, Err(ErrorCode::UnsupportedVersion))).collect();
        return to.reply(&ConsumerGroupDescribeResponse { groups, ..Default::default() }, out);
    }
    let operations = if request.include_authorized_operations { GROUP_OPERATIONS } else { i32::MIN };
    let commands = names.iter().map(|name| (name.clone(), GroupCommand::DescribeConsumer)).collect();
    let include_history = request.kq_include_history;
    let send = respond(move |broker, results, out| {
        send_response(broker, to, names, operations, include_history, results, out)
    });
    broker.groups.submit_all(cx!(broker, out), &mut broker.replicas, commands, send);
}

fn send_response(
    broker: &Broker,
    to: ReplyTo,
    names: Vec<String>,
    operations: i32,
    include_history: bool,
    results: Vec<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let groups = names.into_iter().zip(results).map(|(name, result)| {
        let has_history = include_history && matches!(result, Ok(GroupReply::Consumers(_)));
        let kq_history = if has_history { history(broker, &name) } else { Vec::new() };
        DescribedGroup { authorized_operations: operations, kq_history, ..described_group(broker, name, result) }
    });
    to.reply(&ConsumerGroupDescribeResponse { groups: groups.collect(), ..Default::default() }, out);
}

fn described_group(broker: &Broker, name: String, result: CoordinatorResult) -> DescribedGroup<'static> {
    let group_id = name.into();
    let group = match result {
        Ok(GroupReply::Consumers(group)) => group,
        Ok(GroupReply::Refused(refusal)) => {
            return DescribedGroup {
                group_id,
                error_code: refusal.code.code(),
                error_message: refusal.message.map(Into::into),
                ..Default::default()
            };
        }
        other => return DescribedGroup { group_id, error_code: code_of(&other).code(), ..Default::default() },
    };
    let members = group.members.into_iter().map(|m| Member {
        member_id: m.id.into(),
        instance_id: m.instance_id.map(Into::into),
        rack_id: m.rack_id.map(Into::into),
        member_epoch: m.epoch,
        client_id: m.client_id.into(),
        client_host: m.client_host.into(),
        subscribed_topic_names: m.topic_names.into_iter().map(Into::into).collect(),
        subscribed_topic_regex: Some(m.topic_regex.into()),
        assignment: with_topic_names(broker, m.assignment),
        target_assignment: with_topic_names(broker, m.target),
        member_type: if m.is_classic { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    });
    DescribedGroup {
        group_id,
        group_state: group.state.name().into(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor.name().into(),
        members: members.collect(),
        ..Default::default()
    }
}

/// Values of `member_type`.
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

/// Adds topic names. Deleted topics are omitted.
fn with_topic_names(broker: &Broker, partitions: Partitions) -> Assignment<'static> {
    let topic = |(topic_id, partitions): (Uuid, BTreeSet<i32>)| {
        let topic_name = broker.state.image.topic_by_id(topic_id)?.name.clone().into();
        Some(TopicPartitions { topic_id, topic_name, partitions: partitions.into_iter().collect() })
    };
    Assignment { topic_partitions: partitions.into_iter().filter_map(topic).collect() }
}
