//! RenewDelegationToken (39), v0–v2. Moves a token's expiry, within its maximum lifetime (KIP-48).

use super::delegation_tokens::{self, Outcome, expiry_fields};
use super::{Api, Context, ServedBy};
use crate::broker::Broker;
use kq_base::message;
use kq_base::wire::Bytes;
use kq_step::Effect;

pub enum RenewDelegationToken {}

impl Api for RenewDelegationToken {
    const KEY: i16 = 39;
    const NAME: &'static str = "RenewDelegationToken";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = RenewDelegationTokenRequest<'a>;
    type Response<'a> = RenewDelegationTokenResponse;
}

message! {
    RenewDelegationTokenRequest<'a>: key 39, versions 0..=2, flexible 2;
    struct RenewDelegationTokenRequest<'a> {
        hmac: Bytes<'a> [0..],
        renew_period_ms: i64 [0..],
    }
}

message! {
    RenewDelegationTokenResponse: key 39, versions 0..=2, flexible 2;
    struct RenewDelegationTokenResponse {
        error_code: i16 [0..],
        expiry_timestamp_ms: i64 [0..],
        throttle_time_ms: i32 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: RenewDelegationTokenRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    delegation_tokens::submit(
        broker,
        &cx,
        RenewDelegationToken::NAME,
        |tokens, caller| tokens.renew(caller, &request.hmac, request.renew_period_ms),
        move |outcome, out| to.reply(&response(outcome), out),
        out,
    );
}

pub(super) fn response(outcome: Outcome) -> RenewDelegationTokenResponse {
    let (error_code, expiry_timestamp_ms) = expiry_fields(outcome);
    RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, throttle_time_ms: 0 }
}
