//! GetTelemetrySubscriptions (71), v0. Returns which metrics a client should push, and how often (KIP-714).

use super::{Api, Context};
use crate::broker::Broker;
use crate::broker::telemetry::TelemetryClient;
use kq_base::message;
use kq_base::record::Codec;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_step::Effect;

/// In order of preference.
const CODECS: [Codec; 4] = [Codec::Zstd, Codec::Lz4, Codec::Gzip, Codec::Snappy];

pub enum GetTelemetrySubscriptions {}

impl Api for GetTelemetrySubscriptions {
    const KEY: i16 = 71;
    const NAME: &'static str = "GetTelemetrySubscriptions";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = GetTelemetrySubscriptionsRequest;
    type Response<'a> = GetTelemetrySubscriptionsResponse<'a>;
}

message! {
    GetTelemetrySubscriptionsRequest: key 71, versions 0..=0, flexible 0;
    struct GetTelemetrySubscriptionsRequest {
        client_instance_id: Uuid [0..],
    }
}

message! {
    GetTelemetrySubscriptionsResponse<'a>: key 71, versions 0..=0, flexible 0;
    struct GetTelemetrySubscriptionsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        client_instance_id: Uuid [0..],
        subscription_id: i32 [0..],
        accepted_compression_types: Vec<i8> [0..],
        push_interval_ms: i32 [0..],
        telemetry_max_bytes: i32 [0..],
        delta_temporality: bool [0..],
        requested_metrics: Vec<Str<'a>> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: GetTelemetrySubscriptionsRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let requested = request.client_instance_id;
    let instance_id = if requested.is_zero() { broker.telemetry.new_instance_id() } else { requested };
    let client = TelemetryClient { conn: cx.to.conn, instance_id, client_id: cx.client_id, host: &cx.peer.host };
    let response = match broker.telemetry.subscribe(&broker.state, client) {
        Ok(subscription) => GetTelemetrySubscriptionsResponse {
            client_instance_id: instance_id,
            subscription_id: subscription.id,
            accepted_compression_types: CODECS.iter().map(|codec| codec.id() as i8).collect(),
            push_interval_ms: subscription.interval_ms,
            telemetry_max_bytes: broker.state.settings.telemetry_max_bytes,
            delta_temporality: true,
            requested_metrics: subscription.metrics.into_iter().map(Str::Owned).collect(),
            ..Default::default()
        },
        Err(code) => GetTelemetrySubscriptionsResponse { error_code: code.code(), ..Default::default() },
    };
    cx.to.reply(&response, out);
}
