//! BrokerRegistration (62), v0–v4. Registers a broker process with the active controller (KIP-500).
//!
//! v2 adds log directories (KIP-858), and v3 the broker epoch of the last clean shutdown (KIP-966).

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::{Command, Refusal, Registration, Reply};
use kq_step::Effect;

pub enum BrokerRegistration {}

impl Api for BrokerRegistration {
    const KEY: i16 = 62;
    const NAME: &'static str = "BrokerRegistration";
    const SERVED: (i16, i16) = (0, 4);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = BrokerRegistrationRequest<'a>;
    type Response<'a> = BrokerRegistrationResponse;
}

message! {
    BrokerRegistrationRequest<'a>: key 62, versions 0..=4, flexible 0;
    struct BrokerRegistrationRequest<'a> {
        broker_id: i32 [0..],
        cluster_id: Str<'a> [0..],
        incarnation_id: Uuid [0..],
        listeners: Vec<Listener<'a>> [0..],
        features: Vec<Feature<'a>> [0..],
        rack: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        is_migrating_zk_broker: bool [1..],
        log_dirs: Vec<Uuid> [2..],
        previous_broker_epoch: i64 [3.., default -1],
    }
    struct Listener<'a> {
        name: Str<'a> [0..],
        host: Str<'a> [0..],
        port: u16 [0..],
        security_protocol: i16 [0..],
    }
    struct Feature<'a> {
        name: Str<'a> [0..],
        min_supported_version: i16 [0..],
        max_supported_version: i16 [0..],
    }
}

message! {
    BrokerRegistrationResponse: key 62, versions 0..=4, flexible 0;
    struct BrokerRegistrationResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        broker_epoch: i64 [0.., default -1],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: BrokerRegistrationRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    if request.cluster_id != broker.state.cluster_id {
        let error_code = ErrorCode::InconsistentClusterId.code();
        return to.reply(&BrokerRegistrationResponse { error_code, ..Default::default() }, out);
    }
    if super::old_peers::shows_old_features(&request) {
        return super::old_peers::refuse(to, out);
    }
    let listener = |l: Listener<'_>| (l.name.into_owned(), l.host.into_owned(), l.port);
    let feature = |f: Feature<'_>| (f.name.into_owned(), f.min_supported_version, f.max_supported_version);
    let registration = Registration {
        id: request.broker_id,
        incarnation: request.incarnation_id,
        endpoints: request.listeners.into_iter().map(listener).collect(),
        rack: request.rack.map(|rack| rack.into_owned()),
        previous_epoch: request.previous_broker_epoch,
        log_dirs: request.log_dirs,
        features: request.features.into_iter().map(feature).collect(),
    };
    broker.connections.mark_broker_connection(to.conn, request.broker_id);
    let send = respond(move |_, reply, out| send_response(to, reply, out));
    broker.command(Command::RegisterBroker(registration), send, out);
}

fn send_response(to: ReplyTo, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Registered { epoch }) => BrokerRegistrationResponse { broker_epoch: epoch, ..Default::default() },
        other => {
            let error_code = Refusal::of(other).code.code();
            BrokerRegistrationResponse { error_code, ..Default::default() }
        }
    };
    to.reply(&response, out);
}
