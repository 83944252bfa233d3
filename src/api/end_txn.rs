//! EndTxn (26), v0–v5. Commits or aborts a transaction (KIP-98).
//!
//! v5 bumps the producer's epoch and returns it (KIP-890). The response is sent once the decision is committed to the
//! state log, before the markers are written.

use super::old_errors::error_for;
use super::{Api, Context, refusal_of, submit_txn};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_step::Effect;
use kq_txn::{Command, Protocol, Reply};

pub enum EndTxn {}

impl Api for EndTxn {
    const KEY: i16 = 26;
    const NAME: &'static str = "EndTxn";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = EndTxnRequest<'a>;
    type Response<'a> = EndTxnResponse;
}

message! {
    EndTxnRequest<'a>: key 26, versions 0..=5, flexible 3;
    struct EndTxnRequest<'a> {
        transactional_id: Str<'a> [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        committed: bool [0..],
    }
}

message! {
    EndTxnResponse: key 26, versions 0..=5, flexible 3;
    struct EndTxnResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        producer_id: i64 [5.., default -1],
        producer_epoch: i16 [5.., default -1],
    }
}

/// The first version whose transactions use the second protocol.
const PROTOCOL_V2_FROM: i16 = 5;

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: EndTxnRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let command = Command::End {
        producer_id: request.producer_id,
        epoch: request.producer_epoch,
        commit: request.committed,
        protocol: if to.version >= PROTOCOL_V2_FROM { Protocol::V2 } else { Protocol::V1 },
    };
    let send = respond(move |_, reply, out| send_response(to, reply, out));
    submit_txn(broker, &request.transactional_id, command, send, out);
}

fn send_response(to: ReplyTo, reply: Reply, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Reply::Producer { id, epoch } => {
            EndTxnResponse { producer_id: id, producer_epoch: epoch, ..Default::default() }
        }
        other => {
            let error_code = error_for::<EndTxn>(to.version, refusal_of(&other)).code();
            EndTxnResponse { error_code, ..Default::default() }
        }
    };
    to.reply(&response, out);
}
