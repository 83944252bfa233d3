//! LeaveGroup (13), v0–v5. Removes members from a classic group.
//!
//! Up to v2 a request has one member, and from v3 a batch that may include static members (KIP-345). v5 adds a reason
//! (KIP-800).

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::command::Leaver;
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_step::Effect;

pub enum LeaveGroup {}

impl Api for LeaveGroup {
    const KEY: i16 = 13;
    const NAME: &'static str = "LeaveGroup";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = LeaveGroupRequest<'a>;
    type Response<'a> = LeaveGroupResponse<'a>;

    required_fields! { LeaveGroup(request):
        member_id [0..=2] if !request.member_id.is_empty() && request.members.is_empty(),
        members [3..]
            if request.members.iter().any(|one| one.member_id != request.member_id || one.group_instance_id.is_some()),
    }
}

message! {
    LeaveGroupRequest<'a>: key 13, versions 0..=5, flexible 4;
    struct LeaveGroupRequest<'a> {
        group_id: Str<'a> [0..],
        member_id: Str<'a> [0..=2],
        members: Vec<MemberIdentity<'a>> [3..],
    }
    struct MemberIdentity<'a> {
        member_id: Str<'a> [3..],
        group_instance_id: Option<Str<'a>> [3.., null 3..],
        reason: Option<Str<'a>> [5.., null 5..],
    }
}

message! {
    LeaveGroupResponse<'a>: key 13, versions 0..=5, flexible 4;
    struct LeaveGroupResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [0..],
        members: Vec<MemberResponse<'a>> [3..],
    }
    struct MemberResponse<'a> {
        member_id: Str<'a> [3..],
        group_instance_id: Option<Str<'a>> [3.., null 3.., default Some(Str::Borrowed(""))],
        error_code: i16 [3..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: LeaveGroupRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    if request.group_id.is_empty() {
        return send_response(to, ErrorCode::InvalidGroupId, Vec::new(), out);
    }
    let leavers: Vec<Leaver> = if to.version <= 2 {
        vec![Leaver { member_id: request.member_id.into_owned(), ..Leaver::default() }]
    } else {
        let leaver = |m: MemberIdentity<'_>| Leaver {
            member_id: m.member_id.into_owned(),
            instance_id: m.group_instance_id.map(|id| id.into_owned()),
            reason: m.reason.unwrap_or_default().into_owned(),
        };
        request.members.into_iter().map(leaver).collect()
    };
    let requested = leavers.clone();
    let send = respond(move |_, result, out| send_result(to, requested, result, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &request.group_id, GroupCommand::Leave(leavers), send);
}

fn send_result(to: ReplyTo, requested: Vec<Leaver>, result: CoordinatorResult, out: &mut Vec<Effect<'_>>) {
    match result {
        Ok(GroupReply::Leave(codes)) => {
            let members = requested.into_iter().zip(codes).map(|(leaver, code)| MemberResponse {
                member_id: leaver.member_id.into(),
                group_instance_id: leaver.instance_id.map(Into::into),
                error_code: code.code(),
            });
            send_response(to, ErrorCode::None, members.collect(), out);
        }
        other => send_response(to, code_of(&other), Vec::new(), out),
    }
}

fn send_response(to: ReplyTo, code: ErrorCode, members: Vec<MemberResponse<'_>>, out: &mut Vec<Effect<'_>>) {
    // Up to v2 the single member's error is the top-level error.
    let one = members.first().filter(|_| to.version <= 2).map(|member| member.error_code);
    let error_code = one.unwrap_or(code.code());
    to.reply(&LeaveGroupResponse { error_code, members, ..Default::default() }, out);
}
