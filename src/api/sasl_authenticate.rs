//! SaslAuthenticate (36), v0–v2. The `authenticate` stage serves the requests of a login. The handler here gets the
//! others, and answers ILLEGAL_SASL_STATE as Kafka does.

use super::{Api, Context};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Bytes, Str};
use kq_step::Effect;

pub enum SaslAuthenticate {}

impl Api for SaslAuthenticate {
    const KEY: i16 = 36;
    const NAME: &'static str = "SaslAuthenticate";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = SaslAuthenticateRequest<'a>;
    type Response<'a> = SaslAuthenticateResponse<'a>;
}

message! {
    SaslAuthenticateRequest<'a>: key 36, versions 0..=2, flexible 2;
    struct SaslAuthenticateRequest<'a> {
        auth_bytes: Bytes<'a> [0..],
    }
}

message! {
    SaslAuthenticateResponse<'a>: key 36, versions 0..=2, flexible 2;
    struct SaslAuthenticateResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        auth_bytes: Bytes<'a> [0..],
        session_lifetime_ms: i64 [1..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, _: SaslAuthenticateRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let message = if broker.security.sessions.is_authenticated(cx.to.conn) {
        "This connection is already authenticated; a re-authentication starts with SaslHandshake."
    } else {
        "This listener does not use SASL; set security.protocol=PLAINTEXT."
    };
    let response = SaslAuthenticateResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        error_message: Some(message.into()),
        ..Default::default()
    };
    cx.to.reply(&response, out);
}
