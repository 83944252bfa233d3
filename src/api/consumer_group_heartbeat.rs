//! ConsumerGroupHeartbeat (68), v0–v1. Joins, maintains, updates or ends membership in a consumer protocol group
//! (KIP-848).
//!
//! v1 adds regular expression subscriptions and client-generated member ids (KIP-1082).

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::consumer::{Heartbeat, Partitions};
use kq_group::{CoordinatorResult, GroupCommand, GroupReply, Refusal};
use kq_meta::feature;
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum ConsumerGroupHeartbeat {}

impl Api for ConsumerGroupHeartbeat {
    const KEY: i16 = 68;
    const NAME: &'static str = "ConsumerGroupHeartbeat";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = ConsumerGroupHeartbeatRequest<'a>;
    type Response<'a> = ConsumerGroupHeartbeatResponse<'a>;

    required_fields! { ConsumerGroupHeartbeat(request):
        subscribed_topic_regex [1..] if request.subscribed_topic_regex.is_some(),
    }
}

message! {
    ConsumerGroupHeartbeatRequest<'a>: key 68, versions 0..=1, flexible 0;
    struct ConsumerGroupHeartbeatRequest<'a> {
        group_id: Str<'a> [0..],
        member_id: Str<'a> [0..],
        member_epoch: i32 [0..],
        instance_id: Option<Str<'a>> [0.., null 0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        rebalance_timeout_ms: i32 [0.., default -1],
        subscribed_topic_names: Option<Vec<Str<'a>>> [0.., null 0..],
        subscribed_topic_regex: Option<Str<'a>> [1.., null 1..],
        server_assignor: Option<Str<'a>> [0.., null 0..],
        topic_partitions: Option<Vec<TopicPartitions>> [0.., null 0..],
    }
    struct TopicPartitions {
        topic_id: Uuid [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    ConsumerGroupHeartbeatResponse<'a>: key 68, versions 0..=1, flexible 0;
    struct ConsumerGroupHeartbeatResponse<'a> {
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
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ConsumerGroupHeartbeatRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if !broker.state.settings.groups.consumer_protocol || feature::GROUP.level(&broker.state.image) == 0 {
        let refusal = Refusal::from(ErrorCode::UnsupportedVersion);
        return refuse(to, refusal, out);
    }
    let owned = |text: Option<Str<'_>>| text.map(|text| text.into_owned());
    let heartbeat = Heartbeat {
        member_id: request.member_id.into_owned(),
        member_epoch: request.member_epoch,
        instance_id: owned(request.instance_id),
        rack_id: owned(request.rack_id),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topic_names: request.subscribed_topic_names.map(|names| names.into_iter().map(|n| n.into_owned()).collect()),
        topic_regex: owned(request.subscribed_topic_regex),
        assignor: owned(request.server_assignor),
        owned: request.topic_partitions.map(by_id),
        client_id: cx.client_id.to_owned(),
        client_host: cx.client_host(),
    };
    let command = GroupCommand::Consume(Box::new(heartbeat), to.version);
    let caller = broker.security.caller(to.conn, to.slot, cx.peer);
    let send = respond(move |_, result, out| send_response(to, result, out));
    broker.groups.submit_as(cx!(broker, out), &mut broker.replicas, Some(&caller), &request.group_id, command, send);
}

fn send_response(to: ReplyTo, result: CoordinatorResult, out: &mut Vec<Effect<'_>>) {
    let reply = match result {
        Ok(GroupReply::Consuming(reply)) => reply,
        Ok(GroupReply::Refused(refusal)) => return refuse(to, refusal, out),
        other => return refuse(to, code_of(&other).into(), out),
    };
    let assignment = reply.assignment.map(|assigned| {
        let topic = |(topic_id, partitions): (Uuid, BTreeSet<i32>)| TopicPartitions {
            topic_id,
            partitions: partitions.into_iter().collect(),
        };
        Assignment { topic_partitions: assigned.into_iter().map(topic).collect() }
    });
    let response = ConsumerGroupHeartbeatResponse {
        member_id: Some(reply.member_id.into()),
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: reply.heartbeat_interval_ms,
        assignment,
        ..Default::default()
    };
    to.reply(&response, out);
}

fn by_id(topics: Vec<TopicPartitions>) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics {
        partitions.entry(topic.topic_id).or_default().extend(topic.partitions);
    }
    partitions
}

fn refuse(to: ReplyTo, refusal: Refusal, out: &mut Vec<Effect<'_>>) {
    let response = ConsumerGroupHeartbeatResponse {
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    };
    to.reply(&response, out);
}
