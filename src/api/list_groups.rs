//! ListGroups (16), v0–v5. Lists the groups that this broker coordinates.
//!
//! v4 can filter by state (KIP-518), and v5 by type (KIP-848).

use super::{Api, Context, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_group::{CoordinatorResult, GroupReply};
use kq_step::Effect;

pub enum ListGroups {}

impl Api for ListGroups {
    const KEY: i16 = 16;
    const NAME: &'static str = "ListGroups";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = ListGroupsRequest<'a>;
    type Response<'a> = ListGroupsResponse<'a>;

    required_fields! { ListGroups(request):
        states_filter [4..] if !request.states_filter.is_empty(),
        types_filter [5..] if !request.types_filter.is_empty(),
    }
}

message! {
    ListGroupsRequest<'a>: key 16, versions 0..=5, flexible 3;
    struct ListGroupsRequest<'a> {
        states_filter: Vec<Str<'a>> [4..],
        types_filter: Vec<Str<'a>> [5..],
    }
}

message! {
    ListGroupsResponse<'a>: key 16, versions 0..=5, flexible 3;
    struct ListGroupsResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [0..],
        groups: Vec<ListedGroup<'a>> [0..],
    }
    struct ListedGroup<'a> {
        group_id: Str<'a> [0..],
        protocol_type: Str<'a> [0..],
        group_state: Str<'a> [4..],
        group_type: Str<'a> [5..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: ListGroupsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let owned = |filter: Vec<Str<'_>>| filter.into_iter().map(|word| word.trim().to_owned()).collect::<Vec<String>>();
    let states = owned(request.states_filter);
    let kinds = owned(request.types_filter);
    let send = respond(move |_, results, out| send_response(to, states, kinds, results, out));
    broker.groups.list(cx!(broker, out), &mut broker.replicas, send);
}

fn send_response(
    to: ReplyTo,
    states: Vec<String>,
    kinds: Vec<String>,
    results: Vec<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let mut groups = Vec::new();
    for result in results {
        match result {
            Ok(GroupReply::Listed(listed)) => groups.extend(listed),
            // Groups whose coordinator has moved meanwhile are omitted.
            Ok(_) | Err(ErrorCode::NotCoordinator) => {}
            Err(code) => {
                return to.reply(&ListGroupsResponse { error_code: code.code(), ..Default::default() }, out);
            }
        }
    }
    let wanted = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|word| word.eq_ignore_ascii_case(value))
    };
    let groups =
        groups.into_iter().filter(|group| wanted(&states, group.state) && wanted(&kinds, group.kind)).map(|group| {
            ListedGroup {
                group_id: group.id.into(),
                protocol_type: group.protocol_type.into(),
                group_state: group.state.into(),
                group_type: group.kind.into(),
            }
        });
    to.reply(&ListGroupsResponse { groups: groups.collect(), ..Default::default() }, out);
}
