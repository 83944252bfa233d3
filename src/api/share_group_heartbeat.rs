//! ShareGroupHeartbeat (76), v1. Joins, maintains, updates or ends membership in a share group (KIP-932).

use super::{Api, Context};
use crate::broker::procedures::share_groups::{StateResults, ensure_enabled, initialize};
use crate::broker::{Broker, ReplyTo, cx, respond, then};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::share::{Command, CommandResult, Heartbeat, Reply, Settings, check_heartbeat};
use kq_group::{GroupId, Refusal};
use kq_meta::feature;
use kq_step::Effect;
use std::sync::Arc;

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

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ShareGroupHeartbeatRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if feature::SHARE.level(&broker.state.image) == 0 {
        return refuse(to, ErrorCode::UnsupportedVersion.into(), out);
    }
    let group = GroupId::from(&*request.group_id);
    let heartbeat = Heartbeat {
        member_id: request.member_id.into_owned(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id.map(Str::into_owned),
        topic_names: request.subscribed_topic_names.map(|names| names.into_iter().map(Str::into_owned).collect()),
        client_id: cx.client_id.to_owned(),
        client_host: cx.client_host(),
    };
    if let Err(refusal) = check_heartbeat(&group, &heartbeat) {
        return refuse(to, refusal, out);
    }
    let next = then(move |broker, enabled: Result<(), Refusal>, out| match enabled {
        Ok(()) => submit(broker, to, group, heartbeat, out),
        Err(refusal) => refuse(to, refusal, out),
    });
    ensure_enabled(broker, next, out);
}

fn submit(broker: &mut Broker, to: ReplyTo, group: GroupId, heartbeat: Heartbeat, out: &mut Vec<Effect<'_>>) {
    let settings = Settings::new(&broker.state.settings.share, &broker.state.share_group_settings(&group));
    let id = Arc::clone(&group);
    let member_id = heartbeat.member_id.clone();
    let answer = then(move |broker, result, out| respond_and_initialize(broker, to, id, member_id, result, out));
    let command = Command::Heartbeat(Box::new(heartbeat), settings);
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, command, answer);
}

fn respond_and_initialize(
    broker: &mut Broker,
    to: ReplyTo,
    id: GroupId,
    member_id: String,
    result: CommandResult,
    out: &mut Vec<Effect<'_>>,
) {
    let reply = match result {
        Ok(Reply::Heartbeat(reply)) => reply,
        Ok(other) => unreachable!("the reply to Heartbeat is {other:?}"),
        Err(refusal) => return refuse(to, refusal, out),
    };
    let assignment = reply.assignment.map(|assigned| Assignment {
        topic_partitions: assigned
            .into_iter()
            .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions: partitions.into_iter().collect() })
            .collect(),
    });
    let response = ShareGroupHeartbeatResponse {
        member_id: Some(member_id.into()),
        member_epoch: reply.member_epoch,
        heartbeat_interval_ms: reply.heartbeat_interval_ms,
        assignment,
        ..Default::default()
    };
    to.reply(&response, out);
    if let Some(initialization) = reply.initialization {
        // No request waits for the result. A later heartbeat assigns the partitions or tries again.
        initialize(broker, id, initialization, respond(|_, _: Result<StateResults, Refusal>, _| {}), out);
    }
}

fn refuse(to: ReplyTo, refusal: Refusal, out: &mut Vec<Effect<'_>>) {
    let response = ShareGroupHeartbeatResponse {
        error_code: refusal.code.code(),
        error_message: refusal.message.map(Into::into),
        ..Default::default()
    };
    to.reply(&response, out);
}
