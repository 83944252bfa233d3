//! TransferQuorumLeader (16002, kq only), v0. Makes another voter the quorum leader and active controller, for example
//! during a rolling restart. Kafka has no equivalent.

use super::add_raft_voter::{error_fields, result_of};
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, VoterChange, cx, respond};
use kq_base::message;
use kq_base::types::NodeId;
use kq_base::wire::Str;
use kq_meta::Reply;
use kq_step::Effect;

/// Timeout for the transfer, in milliseconds.
const CHANGE_MS: i64 = 30_000;

pub enum TransferQuorumLeader {}

impl Api for TransferQuorumLeader {
    const KEY: i16 = 16002;
    const NAME: &'static str = "TransferQuorumLeader";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = TransferQuorumLeaderRequest;
    type Response<'a> = TransferQuorumLeaderResponse<'a>;
}

message! {
    TransferQuorumLeaderRequest: key 16002, versions 0..=0, flexible 0;
    struct TransferQuorumLeaderRequest {
        voter_id: i32 [0..],
    }
}

message! {
    TransferQuorumLeaderResponse<'a>: key 16002, versions 0..=0, flexible 0;
    struct TransferQuorumLeaderResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: TransferQuorumLeaderRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let voter = request.voter_id;
    let send = respond(move |_, reply, out| send_response(to, voter, reply, out));
    broker.metadata.change_voters(cx!(broker, out), VoterChange::Transfer(voter), CHANGE_MS, send);
}

fn send_response(to: ReplyTo, voter: NodeId, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let late = format!("Node {voter} did not become the quorum leader in time");
    let (error_code, error_message) = error_fields(result_of(reply, late));
    to.reply(&TransferQuorumLeaderResponse { error_code, error_message }, out);
}
