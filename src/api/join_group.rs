//! JoinGroup (11), v0–v9. Adds a member to a classic group and returns the generation.
//!
//! From v4 a new member must first obtain its id (KIP-394). v5 adds static membership (KIP-345), v7 the protocol type
//! and name in the response (KIP-559), v8 a reason (KIP-800), and v9 lets the leader skip the assignment (KIP-814).

use super::old_errors::error_for;
use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, STRING_BYTES_MAX, Str};
use kq_group::command::Join;
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_step::Effect;

/// A new member's id is its instance id or client id, followed by a hyphen and a UUID. It must fit in a string.
const MEMBER_NAME_BYTES_MAX: usize = STRING_BYTES_MAX - 37;

pub enum JoinGroup {}

impl Api for JoinGroup {
    const KEY: i16 = 11;
    const NAME: &'static str = "JoinGroup";
    const SERVED: (i16, i16) = (0, 9);
    type Request<'a> = JoinGroupRequest<'a>;
    type Response<'a> = JoinGroupResponse<'a>;

    required_fields! { JoinGroup(request):
        group_instance_id [5..] if request.group_instance_id.is_some(),
    }
}

message! {
    JoinGroupRequest<'a>: key 11, versions 0..=9, flexible 6;
    struct JoinGroupRequest<'a> {
        group_id: Str<'a> [0..],
        session_timeout_ms: i32 [0..],
        rebalance_timeout_ms: i32 [1.., default -1],
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [5.., null 5..],
        protocol_type: Str<'a> [0..],
        protocols: Vec<JoinGroupRequestProtocol<'a>> [0..],
        reason: Option<Str<'a>> [8.., null 8..],
    }
    struct JoinGroupRequestProtocol<'a> {
        name: Str<'a> [0..],
        metadata: Bytes<'a> [0..],
    }
}

message! {
    JoinGroupResponse<'a>: key 11, versions 0..=9, flexible 6;
    struct JoinGroupResponse<'a> {
        throttle_time_ms: i32 [2..],
        error_code: i16 [0..],
        generation_id: i32 [0.., default -1],
        protocol_type: Option<Str<'a>> [7.., null 7..],
        protocol_name: Option<Str<'a>> [0.., null 7.., default Some(Str::Borrowed(""))],
        leader: Str<'a> [0..],
        skip_assignment: bool [9..],
        member_id: Str<'a> [0..],
        members: Vec<JoinGroupResponseMember<'a>> [0..],
    }
    struct JoinGroupResponseMember<'a> {
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [5.., null 5..],
        metadata: Bytes<'a> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: JoinGroupRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let settings = &broker.state.settings.groups;
    let name = request.group_instance_id.as_deref().unwrap_or(cx.client_id);
    let refused = if request.group_id.is_empty() {
        Some(ErrorCode::InvalidGroupId)
    } else if !(settings.min_session_timeout_ms..=settings.max_session_timeout_ms).contains(&request.session_timeout_ms)
    {
        Some(ErrorCode::InvalidSessionTimeout)
    } else if name.len() > MEMBER_NAME_BYTES_MAX {
        Some(ErrorCode::InvalidRequest)
    } else {
        None
    };
    let member_id = request.member_id.into_owned();
    if let Some(code) = refused {
        return refuse(to, code, member_id, out);
    }
    let join = Join {
        member_id,
        instance_id: request.group_instance_id.map(|id| id.into_owned()),
        client_id: cx.client_id.to_owned(),
        client_host: cx.client_host(),
        session_timeout_ms: request.session_timeout_ms,
        // v0 has a single timeout for both.
        rebalance_timeout_ms: if to.version == 0 { request.session_timeout_ms } else { request.rebalance_timeout_ms },
        protocol_type: request.protocol_type.into_owned(),
        protocols: request.protocols.into_iter().map(|p| (p.name.into_owned(), p.metadata.into_owned())).collect(),
        needs_member_id: to.version >= 4,
        may_skip_assignment: to.version >= 9,
        reason: request.reason.unwrap_or_default().into_owned(),
    };
    let caller = broker.security.caller(to.conn, to.slot, cx.peer);
    let send = respond(move |_, result, out| send_response(to, result, out));
    broker.groups.submit_as(
        cx!(broker, out),
        &mut broker.replicas,
        Some(&caller),
        &request.group_id,
        GroupCommand::Join(join),
        send,
    );
}

fn send_response(to: ReplyTo, result: CoordinatorResult, out: &mut Vec<Effect<'_>>) {
    let joined = match result {
        Ok(GroupReply::Join(joined)) => joined,
        other => {
            let code = error_for::<JoinGroup>(to.version, code_of(&other));
            return refuse(to, code, String::new(), out);
        }
    };
    if !joined.code.is_none() {
        return refuse(to, joined.code, joined.member_id, out);
    }
    let members = joined.members.into_iter().map(|m| JoinGroupResponseMember {
        member_id: m.member_id.into(),
        group_instance_id: m.instance_id.map(Into::into),
        metadata: m.metadata.into(),
    });
    let response = JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: joined.protocol_type.map(Into::into),
        protocol_name: Some(joined.protocol.unwrap_or_default().into()),
        leader: joined.leader.into(),
        skip_assignment: joined.skip_assignment,
        member_id: joined.member_id.into(),
        members: members.collect(),
        ..Default::default()
    };
    to.reply(&response, out);
}

fn refuse(to: ReplyTo, code: ErrorCode, member_id: String, out: &mut Vec<Effect<'_>>) {
    let response = JoinGroupResponse { error_code: code.code(), member_id: member_id.into(), ..Default::default() };
    to.reply(&response, out);
}
