//! ExpireDelegationToken (40), v0–v2. Sets a token's expiry, or deletes it if the period is negative (KIP-48).

use super::delegation_tokens::{self, Outcome, expiry_fields};
use super::{Api, Context, ServedBy};
use crate::broker::Broker;
use kq_base::message;
use kq_base::wire::Bytes;
use kq_step::Effect;

pub enum ExpireDelegationToken {}

impl Api for ExpireDelegationToken {
    const KEY: i16 = 40;
    const NAME: &'static str = "ExpireDelegationToken";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = ExpireDelegationTokenRequest<'a>;
    type Response<'a> = ExpireDelegationTokenResponse;
}

message! {
    ExpireDelegationTokenRequest<'a>: key 40, versions 0..=2, flexible 2;
    struct ExpireDelegationTokenRequest<'a> {
        hmac: Bytes<'a> [0..],
        expiry_time_period_ms: i64 [0..],
    }
}

message! {
    ExpireDelegationTokenResponse: key 40, versions 0..=2, flexible 2;
    struct ExpireDelegationTokenResponse {
        error_code: i16 [0..],
        expiry_timestamp_ms: i64 [0..],
        throttle_time_ms: i32 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ExpireDelegationTokenRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    delegation_tokens::submit(
        broker,
        &cx,
        ExpireDelegationToken::NAME,
        |tokens, caller| tokens.expire(caller, &request.hmac, request.expiry_time_period_ms),
        move |outcome, out| to.reply(&response(outcome), out),
        out,
    );
}

pub(super) fn response(outcome: Outcome) -> ExpireDelegationTokenResponse {
    let (error_code, expiry_timestamp_ms) = expiry_fields(outcome);
    ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, throttle_time_ms: 0 }
}
