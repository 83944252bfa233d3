//! PushTelemetry (72), v0. Takes a client's metrics (KIP-714). The response does not wait for the collector.

use super::get_telemetry_subscriptions::GetTelemetrySubscriptions;
use super::{Api, Context};
use crate::broker::Broker;
use crate::broker::telemetry::{PushRequest, TelemetryClient};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Bytes;
use kq_config::BrokerSettings;
use kq_step::Effect;

pub enum PushTelemetry {}

impl Api for PushTelemetry {
    const KEY: i16 = 72;
    const NAME: &'static str = "PushTelemetry";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = PushTelemetryRequest<'a>;
    type Response<'a> = PushTelemetryResponse;
}

message! {
    PushTelemetryRequest<'a>: key 72, versions 0..=0, flexible 0;
    struct PushTelemetryRequest<'a> {
        client_instance_id: Uuid [0..],
        subscription_id: i32 [0..],
        terminating: bool [0..],
        compression_type: i8 [0..],
        metrics: Bytes<'a> [0..],
    }
}

message! {
    PushTelemetryResponse: key 72, versions 0..=0, flexible 0;
    struct PushTelemetryResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
    }
}

/// Whether ApiVersions omits a key. Without a collector it omits the telemetry APIs, which still answer, as in Kafka.
pub(super) fn is_hidden(key: i16, settings: &BrokerSettings) -> bool {
    matches!(key, GetTelemetrySubscriptions::KEY | PushTelemetry::KEY) && settings.otlp_endpoint.is_none()
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: PushTelemetryRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let conn = cx.to.conn;
    let instance_id = request.client_instance_id;
    let client = TelemetryClient { conn, instance_id, client_id: cx.client_id, host: &cx.peer.host };
    let push = PushRequest {
        principal: broker.security.sessions.principal(conn).as_str(),
        subscription_id: request.subscription_id,
        is_terminating: request.terminating,
        compression_type: request.compression_type,
        metrics: &request.metrics,
    };
    let code = broker.telemetry.push(&broker.state, client, push, out).err().unwrap_or(ErrorCode::None);
    cx.to.reply(&PushTelemetryResponse { error_code: code.code(), ..Default::default() }, out);
}
