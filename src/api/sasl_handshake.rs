//! SaslHandshake (17), v0–v1. The `authenticate` stage serves a handshake that starts a login. The handler here gets
//! the others: on a listener without SASL, or in a session that cannot re-authenticate. As in Kafka, it answers
//! ILLEGAL_SASL_STATE, which makes a SASL client fail at once instead of reconnecting.

use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;

pub enum SaslHandshake {}

impl Api for SaslHandshake {
    const KEY: i16 = 17;
    const NAME: &'static str = "SaslHandshake";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = SaslHandshakeRequest<'a>;
    type Response<'a> = SaslHandshakeResponse<'a>;
}

message! {
    SaslHandshakeRequest<'a>: key 17, versions 0..=1, flexible none;
    struct SaslHandshakeRequest<'a> {
        mechanism: Str<'a> [0..],
    }
}

message! {
    SaslHandshakeResponse<'a>: key 17, versions 0..=1, flexible none;
    struct SaslHandshakeResponse<'a> {
        error_code: i16 [0..],
        mechanisms: Vec<Str<'a>> [0..],
    }
}

pub(super) fn handle(_: &mut Broker, cx: Context<'_>, _: SaslHandshakeRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let response = SaslHandshakeResponse { error_code: ErrorCode::IllegalSaslState.code(), mechanisms: Vec::new() };
    cx.to.reply(&response, out);
}
