//! SyncGroup (14), v0–v5. Receives the group leader's assignment and returns each member's share.
//!
//! v3 adds static membership (KIP-345), and v5 validates the protocol type and name (KIP-559).

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_group::command::{Identity, Sync};
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_step::Effect;

pub enum SyncGroup {}

impl Api for SyncGroup {
    const KEY: i16 = 14;
    const NAME: &'static str = "SyncGroup";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = SyncGroupRequest<'a>;
    type Response<'a> = SyncGroupResponse<'a>;

    required_fields! { SyncGroup(request):
        group_instance_id [3..] if request.group_instance_id.is_some(),
    }
}

message! {
    SyncGroupRequest<'a>: key 14, versions 0..=5, flexible 4;
    struct SyncGroupRequest<'a> {
        group_id: Str<'a> [0..],
        generation_id: i32 [0..],
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        protocol_type: Option<Str<'a>> [5.., null 5..],
        protocol_name: Option<Str<'a>> [5.., null 5..],
        assignments: Vec<SyncGroupRequestAssignment<'a>> [0..],
    }
    struct SyncGroupRequestAssignment<'a> {
        member_id: Str<'a> [0..],
        assignment: Bytes<'a> [0..],
    }
}

message! {
    SyncGroupResponse<'a>: key 14, versions 0..=5, flexible 4;
    struct SyncGroupResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [0..],
        protocol_type: Option<Str<'a>> [5.., null 5..],
        protocol_name: Option<Str<'a>> [5.., null 5..],
        assignment: Bytes<'a> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: SyncGroupRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if request.group_id.is_empty() {
        return refuse(to, ErrorCode::InvalidGroupId, out);
    }
    let assignments = request.assignments.into_iter().map(|a| (a.member_id.into_owned(), a.assignment.into_owned()));
    let sync = Sync {
        who: Identity {
            member_id: request.member_id.into_owned(),
            instance_id: request.group_instance_id.map(|id| id.into_owned()),
            generation: request.generation_id,
        },
        protocol_type: request.protocol_type.map(|name| name.into_owned()),
        protocol: request.protocol_name.map(|name| name.into_owned()),
        assignments: assignments.collect(),
    };
    let send = respond(move |_, result, out| send_response(to, result, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &request.group_id, GroupCommand::Sync(sync), send);
}

fn send_response(to: ReplyTo, result: CoordinatorResult, out: &mut Vec<Effect<'_>>) {
    let synced = match result {
        Ok(GroupReply::Sync(synced)) => synced,
        other => {
            let code = match code_of(&other) {
                // The Java consumer does not expect this error from SyncGroup, so make it rejoin, as Kafka does.
                ErrorCode::CoordinatorLoadInProgress => ErrorCode::RebalanceInProgress,
                code => code,
            };
            return refuse(to, code, out);
        }
    };
    let response = SyncGroupResponse {
        protocol_type: synced.protocol_type.map(Into::into),
        protocol_name: synced.protocol.map(Into::into),
        assignment: synced.assignment.into(),
        ..Default::default()
    };
    to.reply(&response, out);
}

fn refuse(to: ReplyTo, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
    to.reply(&SyncGroupResponse { error_code: code.code(), ..Default::default() }, out);
}
