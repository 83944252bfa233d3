//! Heartbeat (12), v0–v4. Keeps a classic group member's session alive and notifies it of rebalances.
//!
//! v3 adds static membership (KIP-345).

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::command::Identity;
use kq_group::{CoordinatorResult, GroupCommand};
use kq_step::Effect;

pub enum Heartbeat {}

impl Api for Heartbeat {
    const KEY: i16 = 12;
    const NAME: &'static str = "Heartbeat";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = HeartbeatRequest<'a>;
    type Response<'a> = HeartbeatResponse;

    required_fields! { Heartbeat(request):
        group_instance_id [3..] if request.group_instance_id.is_some(),
    }
}

message! {
    HeartbeatRequest<'a>: key 12, versions 0..=4, flexible 4;
    struct HeartbeatRequest<'a> {
        group_id: Str<'a> [0..],
        generation_id: i32 [0..],
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
    }
}

message! {
    HeartbeatResponse: key 12, versions 0..=4, flexible 4;
    struct HeartbeatResponse {
        throttle_time_ms: i32 [1..],
        error_code: i16 [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: HeartbeatRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if request.group_id.is_empty() {
        return send_response(to, ErrorCode::InvalidGroupId, out);
    }
    let identity = Identity {
        member_id: request.member_id.into_owned(),
        instance_id: request.group_instance_id.map(|id| id.into_owned()),
        generation: request.generation_id,
    };
    let command = GroupCommand::Heartbeat(identity);
    let send = respond(move |_, result: CoordinatorResult, out| send_response(to, heartbeat_code(&result), out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &request.group_id, command, send);
}

fn heartbeat_code(result: &CoordinatorResult) -> ErrorCode {
    match code_of(result) {
        // Sessions cannot expire while the coordinator is loading, so report success, as Kafka does.
        ErrorCode::CoordinatorLoadInProgress => ErrorCode::None,
        code => code,
    }
}

fn send_response(to: ReplyTo, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
    to.reply(&HeartbeatResponse { error_code: code.code(), ..Default::default() }, out);
}
