//! UnregisterBroker (64), v0. Removes the registration of a decommissioned broker (KIP-500).

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::{Command, Refusal, Reply};
use kq_step::Effect;

pub enum UnregisterBroker {}

impl Api for UnregisterBroker {
    const KEY: i16 = 64;
    const NAME: &'static str = "UnregisterBroker";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = UnregisterBrokerRequest;
    type Response<'a> = UnregisterBrokerResponse<'a>;
}

message! {
    UnregisterBrokerRequest: key 64, versions 0..=0, flexible 0;
    struct UnregisterBrokerRequest {
        broker_id: i32 [0..],
    }
}

message! {
    UnregisterBrokerResponse<'a>: key 64, versions 0..=0, flexible 0;
    struct UnregisterBrokerResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: UnregisterBrokerRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let send = respond(move |_, reply, out| send_response(to, reply, out));
    broker.command(Command::UnregisterBroker(request.broker_id), send, out);
}

fn send_response(to: ReplyTo, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Done) => UnregisterBrokerResponse { error_message: None, ..Default::default() },
        other => {
            let Refusal { code, message } = Refusal::of(other);
            UnregisterBrokerResponse {
                error_code: code.code(),
                error_message: Some(message.into()),
                ..Default::default()
            }
        }
    };
    to.reply(&response, out);
}
