//! RemoveRaftVoter (81), v0. Demotes a voter of the metadata quorum to an observer (KIP-853).

use super::add_raft_voter::{check_cluster_id, error_fields, result_of};
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, VoterChange, cx, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_meta::Reply;
use kq_step::Effect;

/// Timeout for the change, in milliseconds. The request has no timeout field.
const CHANGE_MS: i64 = 30_000;

pub enum RemoveRaftVoter {}

impl Api for RemoveRaftVoter {
    const KEY: i16 = 81;
    const NAME: &'static str = "RemoveRaftVoter";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = RemoveRaftVoterRequest<'a>;
    type Response<'a> = RemoveRaftVoterResponse<'a>;
}

message! {
    RemoveRaftVoterRequest<'a>: key 81, versions 0..=0, flexible 0;
    struct RemoveRaftVoterRequest<'a> {
        cluster_id: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        voter_id: i32 [0..],
        voter_directory_id: Uuid [0..],
    }
}

message! {
    RemoveRaftVoterResponse<'a>: key 81, versions 0..=0, flexible 0;
    struct RemoveRaftVoterResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: RemoveRaftVoterRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if let Some(refusal) = check_cluster_id(broker, request.cluster_id.as_deref()) {
        return send_response(to, Some(Reply::Refused(refusal)), out);
    }
    let change = VoterChange::Remove { id: request.voter_id, directory: request.voter_directory_id };
    let send = respond(move |_, reply, out| send_response(to, reply, out));
    broker.metadata.change_voters(cx!(broker, out), change, CHANGE_MS, send);
}

fn send_response(to: ReplyTo, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let late = "A majority of voters did not confirm the change in time; it may still take effect".to_owned();
    let (error_code, error_message) = error_fields(result_of(reply, late));
    to.reply(&RemoveRaftVoterResponse { error_code, error_message, ..Default::default() }, out);
}
