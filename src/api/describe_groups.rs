//! DescribeGroups (15), v0–v6. Returns the state and members of classic groups.
//!
//! v3 adds authorized operations (KIP-430), and v4 static members (KIP-345). From v6 an unknown group is an error with
//! a message (KIP-1043). From v5, kq can ask for the recent rebalances and evictions in a tagged field.

use super::{Api, Context, GROUP_OPERATIONS, code_of, dedup_names, required_fields};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_group::history::{Event, EventKind};
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_step::Effect;

pub enum DescribeGroups {}

impl Api for DescribeGroups {
    const KEY: i16 = 15;
    const NAME: &'static str = "DescribeGroups";
    const SERVED: (i16, i16) = (0, 6);
    type Request<'a> = DescribeGroupsRequest<'a>;
    type Response<'a> = DescribeGroupsResponse<'a>;

    required_fields! { DescribeGroups(request):
        include_authorized_operations [3..] if request.include_authorized_operations,
    }
}

message! {
    DescribeGroupsRequest<'a>: key 15, versions 0..=6, flexible 5;
    struct DescribeGroupsRequest<'a> {
        groups: Vec<Str<'a>> [0..],
        include_authorized_operations: bool [3..],
        kq_include_history: bool [5.., tag 27505],
    }
}

message! {
    DescribeGroupsResponse<'a>: key 15, versions 0..=6, flexible 5;
    struct DescribeGroupsResponse<'a> {
        throttle_time_ms: i32 [1..],
        groups: Vec<DescribedGroup<'a>> [0..],
    }
    struct DescribedGroup<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [6.., null 6..],
        group_id: Str<'a> [0..],
        group_state: Str<'a> [0..],
        protocol_type: Str<'a> [0..],
        protocol_data: Str<'a> [0..],
        members: Vec<DescribedGroupMember<'a>> [0..],
        authorized_operations: i32 [3.., default i32::MIN],
        /// Oldest first.
        kq_history: Vec<GroupEvent<'a>> [5.., tag 27505],
    }
    /// An event of a group. A text is empty if it is unknown or does not apply.
    struct GroupEvent<'a> {
        time_ms: i64 [0..],
        /// `rebalance`, `eviction` or `leave`.
        kind: Str<'a> [0..],
        /// The generation or group epoch after a rebalance, and its number of members. -1 for other events.
        generation: i32 [0..],
        members: i32 [0..],
        reason: Str<'a> [0..],
        member_id: Str<'a> [0..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        client_reason: Str<'a> [0..],
    }
    struct DescribedGroupMember<'a> {
        member_id: Str<'a> [0..],
        group_instance_id: Option<Str<'a>> [4.., null 4..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        member_metadata: Bytes<'a> [0..],
        member_assignment: Bytes<'a> [0..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeGroupsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let names = dedup_names(request.groups);
    let operations = if request.include_authorized_operations { GROUP_OPERATIONS } else { i32::MIN };
    let commands = names.iter().map(|name| (name.clone(), GroupCommand::Describe)).collect();
    let include_history = request.kq_include_history;
    let send = respond(move |broker, results: Vec<CoordinatorResult>, out| {
        let mut groups = Vec::with_capacity(names.len());
        for (name, result) in names.into_iter().zip(results) {
            let has_history = include_history && matches!(result, Ok(GroupReply::Described(_)));
            let kq_history = if has_history { history(broker, &name) } else { Vec::new() };
            let group = described_group(name, result, to.version);
            groups.push(DescribedGroup { authorized_operations: operations, kq_history, ..group });
        }
        to.reply(&DescribeGroupsResponse { groups, ..Default::default() }, out);
    });
    broker.groups.submit_all(cx!(broker, out), &mut broker.replicas, commands, send);
}

/// The recent rebalances and evictions of a group. Only for a response that describes the group, so that they need the
/// same rights.
pub(super) fn history(broker: &Broker, group: &str) -> Vec<GroupEvent<'static>> {
    broker.groups.history(&broker.state.image, group).iter().map(group_event).collect()
}

fn group_event(event: &Event) -> GroupEvent<'static> {
    let (kind, generation, members) = match event.kind {
        EventKind::Rebalance { generation, members } => {
            ("rebalance", generation, i32::try_from(members).unwrap_or(i32::MAX))
        }
        EventKind::Eviction => ("eviction", -1, -1),
        EventKind::Leave => ("leave", -1, -1),
    };
    GroupEvent {
        time_ms: event.at,
        kind: Str::Borrowed(kind),
        generation,
        members,
        reason: Str::Borrowed(event.reason),
        member_id: event.member_id.to_string().into(),
        client_id: event.client.id.to_string().into(),
        client_host: event.client.host.to_string().into(),
        client_reason: event.client.reason.to_string().into(),
    }
}

fn described_group(name: String, result: CoordinatorResult, version: i16) -> DescribedGroup<'static> {
    let group_id = name.into();
    match result {
        Ok(GroupReply::Described(group)) => {
            let members = group.members.into_iter().map(|m| DescribedGroupMember {
                member_id: m.member_id.into(),
                group_instance_id: m.instance_id.map(Into::into),
                client_id: m.client_id.into(),
                client_host: m.client_host.into(),
                member_metadata: m.metadata.into(),
                member_assignment: m.assignment.into(),
            });
            DescribedGroup {
                group_id,
                group_state: group.state.into(),
                protocol_type: group.protocol_type.into(),
                protocol_data: group.protocol.into(),
                members: members.collect(),
                ..Default::default()
            }
        }
        // Before v6 an unknown group is reported as Dead, without an error.
        Ok(GroupReply::Refused(refusal)) if refusal.code == ErrorCode::GroupIdNotFound => DescribedGroup {
            group_id,
            group_state: "Dead".into(),
            error_code: if version >= 6 { refusal.code.code() } else { 0 },
            error_message: refusal.message.map(Into::into),
            ..Default::default()
        },
        other => DescribedGroup { group_id, error_code: code_of(&other).code(), ..Default::default() },
    }
}
