//! ShareGroupDescribe (77), v1. Returns the epochs, members and assignments of share groups (KIP-932).

use super::{Api, Context, GROUP_OPERATIONS, dedup_names};
use crate::broker::{Broker, ReplyTo, cx, fan_out, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::Refusal;
use kq_group::consumer::Partitions;
use kq_group::share::{ASSIGNOR_NAME, Command, CommandResult, Description, Reply};
use kq_meta::feature;
use kq_step::Effect;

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

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: ShareGroupDescribeRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let names = dedup_names(request.group_ids);
    if names.is_empty() || feature::SHARE.level(&broker.state.image) == 0 {
        let groups = names.into_iter().map(|name| refused(name, ErrorCode::UnsupportedVersion.into())).collect();
        return to.reply(&ShareGroupDescribeResponse { groups, ..Default::default() }, out);
    }
    let operations = if request.include_authorized_operations { GROUP_OPERATIONS } else { i32::MIN };
    let ids = names.clone();
    let answer = respond(move |broker, results, out| send_response(broker, to, ids, operations, results, out));
    for (part, name) in fan_out(names.len(), answer).zip(names) {
        if name.is_empty() {
            part.complete(broker, Err(ErrorCode::InvalidGroupId.into()), out);
            continue;
        }
        broker.groups.submit(cx!(broker, out), &mut broker.replicas, &name, Command::Describe, part);
    }
}

fn send_response(
    broker: &Broker,
    to: ReplyTo,
    ids: Vec<String>,
    operations: i32,
    results: Vec<CommandResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let groups = ids.into_iter().zip(results).map(|(name, result)| match result {
        Ok(Reply::Described(group)) => {
            DescribedGroup { authorized_operations: operations, ..described(broker, name, group) }
        }
        Ok(other) => unreachable!("the reply to Describe is {other:?}"),
        Err(refusal) => refused(name, refusal),
    });
    to.reply(&ShareGroupDescribeResponse { groups: groups.collect(), ..Default::default() }, out);
}

fn refused(name: String, refusal: Refusal) -> DescribedGroup<'static> {
    DescribedGroup {
        group_id: name.into(),
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    }
}

fn described(broker: &Broker, name: String, group: Description) -> DescribedGroup<'static> {
    let members = group.members.into_iter().map(|(id, member)| Member {
        member_id: id.into(),
        rack_id: member.subscription.rack_id.map(Into::into),
        member_epoch: member.current.epoch,
        client_id: member.subscription.client_id.into(),
        client_host: member.subscription.client_host.into(),
        subscribed_topic_names: member.subscription.topic_names.into_iter().map(Into::into).collect(),
        assignment: with_topic_names(broker, member.current.assigned),
    });
    DescribedGroup {
        group_id: name.into(),
        group_state: group.state.into(),
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: ASSIGNOR_NAME.into(),
        members: members.collect(),
        ..Default::default()
    }
}

/// Adds topic names. Deleted topics are omitted.
fn with_topic_names(broker: &Broker, partitions: Partitions) -> Assignment<'static> {
    let topics = partitions.into_iter().filter_map(|(topic_id, partitions)| {
        let topic_name = broker.state.image.topic_by_id(topic_id)?.name.clone().into();
        Some(TopicPartitions { topic_id, topic_name, partitions: partitions.into_iter().collect() })
    });
    Assignment { topic_partitions: topics.collect() }
}
