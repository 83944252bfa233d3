//! DeleteGroups (42), v0–v3. Deletes empty groups and their offsets (KIP-229), or the state of their
//! share-partitions (KIP-932). v3 adds an error message for each group.

use super::share_groups::{Deletions, delete_state};
use super::{Api, Context, code_of};
use crate::broker::{Broker, Callback, cx, fan_out, respond, then};
use crate::group::{CoordinatorResult, GroupCommand, GroupId, Refusal};
use crate::message;
use crate::step::Effect;
use crate::wire::Str;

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
    let answer = move |_: &Broker, results: Vec<CoordinatorResult>, out: &mut Vec<Effect<'_>>| {
        let results = names.into_iter().zip(&results).map(|(name, result)| DeletableGroupResult {
            group_id: name.into(),
            error_code: code_of(result).code(),
            error_message: None,
        });
        to.reply(&DeleteGroupsResponse { results: results.collect(), ..Default::default() }, out);
    };
    for (part, group) in fan_out(groups.len(), respond(answer)).zip(groups) {
        if broker.groups.is_share_group(&broker.state.image, &group) {
            delete_share_group(broker, group, part, out);
        } else {
            broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, GroupCommand::Delete, part);
        }
    }
}

/// Deletes the state first. If that fails the group is kept, because it is the only list of its share-partitions.
fn delete_share_group(
    broker: &mut Broker,
    group: String,
    operation: Callback<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let id = GroupId::from(group.as_str());
    let delete = then(move |broker, result: Result<Deletions, Refusal>, out| {
        let failure = match result {
            Ok(deletions) => deletions.into_values().flatten().next().map(|error| error.code),
            Err(refusal) => Some(refusal.code),
        };
        match failure {
            Some(code) => operation.complete(broker, Err(code), out),
            None => {
                broker.groups.submit(cx!(broker, out), &mut broker.replicas, &group, GroupCommand::Delete, operation)
            }
        }
    });
    delete_state(broker, id, None, delete, out);
}
