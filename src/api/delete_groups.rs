//! DeleteGroups (42), v0–v3. Deletes empty groups and their offsets (KIP-229), or the state of their
//! share-partitions (KIP-932). v3 adds an error message for each group.

use super::{Api, Context, code_of};
use crate::broker::procedures::share_groups::delete_share_group;
use crate::broker::{Broker, ReplyTo, cx, fan_out, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_group::{CoordinatorResult, GroupCommand};
use kq_step::Effect;

pub enum DeleteGroups {}

impl Api for DeleteGroups {
    const KEY: i16 = 42;
    const NAME: &'static str = "DeleteGroups";
    const SERVED: (i16, i16) = (0, 3);
    type Request<'a> = DeleteGroupsRequest<'a>;
    type Response<'a> = DeleteGroupsResponse<'a>;
}

message! {
    DeleteGroupsRequest<'a>: key 42, versions 0..=3, flexible 2;
    struct DeleteGroupsRequest<'a> {
        groups_names: Vec<Str<'a>> [0..],
    }
}

message! {
    DeleteGroupsResponse<'a>: key 42, versions 0..=3, flexible 2;
    struct DeleteGroupsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<DeletableGroupResult<'a>> [0..],
    }
    struct DeletableGroupResult<'a> {
        group_id: Str<'a> [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [3.., null 3..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DeleteGroupsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let names: Vec<String> = request.groups_names.into_iter().map(|name| name.into_owned()).collect();
    if names.is_empty() {
        return to.reply(&DeleteGroupsResponse::default(), out);
    }
    let groups = names.clone();
    let send = respond(move |_, results, out| send_response(to, names, results, out));
    for (part, group) in fan_out(groups.len(), send).zip(groups) {
        if broker.groups.is_share_group(&broker.state.image, &group) {
            delete_share_group(broker, group, part, out);
        } else {
            broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, GroupCommand::Delete, part);
        }
    }
}

fn send_response(to: ReplyTo, names: Vec<String>, results: Vec<CoordinatorResult>, out: &mut Vec<Effect<'_>>) {
    let results = names.into_iter().zip(&results).map(|(name, result)| DeletableGroupResult {
        group_id: name.into(),
        error_code: code_of(result).code(),
        error_message: None,
    });
    to.reply(&DeleteGroupsResponse { results: results.collect(), ..Default::default() }, out);
}
