//! ApiVersions (18), v0–v5. The first request on a connection: returns the supported API keys and versions.
//!
//! An unsupported version gets a v0 response with error 35 and the version ranges (KIP-511). The response header is
//! always v0, without tagged fields. In v5 a client can name the cluster and node that it expects (KIP-1242).

use super::{Api, Context, OWN, Row, TABLE, init_producer_id, old_peers, push_telemetry};
use crate::broker::{Broker, ReplyTo};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::feature::{Feature, SUPPORTED};
use kq_step::Effect;

pub enum ApiVersions {}

impl Api for ApiVersions {
    const KEY: i16 = 18;
    const NAME: &'static str = "ApiVersions";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = ApiVersionsRequest<'a>;
    type Response<'a> = ApiVersionsResponse<'a>;
}

message! {
    ApiVersionsResponse<'a>: key 18, versions 0..=5, flexible 3;
    struct ApiVersionsResponse<'a> {
        error_code: i16 [0..],
        api_keys: Vec<ApiVersion> [0..],
        throttle_time_ms: i32 [1..],
        supported_features: Vec<SupportedFeatureKey<'a>> [3.., tag 0],
        finalized_features_epoch: i64 [3.., tag 1, default -1],
        finalized_features: Vec<FinalizedFeatureKey<'a>> [3.., tag 2],
        zk_migration_ready: bool [3.., tag 3],
    }
    struct ApiVersion {
        api_key: i16 [0..],
        min_version: i16 [0..],
        max_version: i16 [0..],
    }
    struct SupportedFeatureKey<'a> {
        name: Str<'a> [3..],
        min_version: i16 [3..],
        max_version: i16 [3..],
    }
    struct FinalizedFeatureKey<'a> {
        name: Str<'a> [3..],
        max_version_level: i16 [3..],
        min_version_level: i16 [3..],
    }
}

message! {
    ApiVersionsRequest<'a>: key 18, versions 0..=5, flexible 3;
    struct ApiVersionsRequest<'a> {
        client_software_name: Str<'a> [3..],
        client_software_version: Str<'a> [3..],
        cluster_id: Option<Str<'a>> [5.., null 5..],
        node_id: i32 [5.., default -1],
    }
}

/// The highest key that kafka-python knows. Its `api_versions()` raises an error for any other.
const KAFKA_PYTHON_KEY_MAX: i16 = 92;

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: ApiVersionsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    if old_peers::shows_old_version(cx.client_id, &request.client_software_name, &request.client_software_version) {
        return old_peers::refuse(cx.to, out);
    }
    let is_named = [&request.client_software_name, &request.client_software_version]
        .iter()
        .all(|name| is_valid_software_name(name));
    let code = match (&request.cluster_id, request.node_id) {
        _ if cx.to.version >= 3 && !is_named => ErrorCode::InvalidRequest,
        (None, -1) => ErrorCode::None,
        (None, _) | (_, -1) => ErrorCode::InvalidRequest,
        (Some(cluster), node) if is_misrouted(broker, cx.peer.listener, cluster, node) => {
            ErrorCode::RebootstrapRequired
        }
        _ => ErrorCode::None,
    };
    if code == ErrorCode::None {
        let name = &request.client_software_name;
        let version = &request.client_software_version;
        broker.telemetry.set_software(&broker.state, cx.to.conn, name, version);
        broker.clients.set_software(cx.to.conn, name, version);
    }
    let key_max = match &*request.client_software_name {
        "kafka-python" => KAFKA_PYTHON_KEY_MAX,
        // Kafka's tools would print kq's own keys as unknown. Requests before v3 have no name.
        "apache-kafka-java" | "" => kafka_key_max(),
        _ => i16::MAX,
    };
    send_response(broker, cx.to, cx.peer.listener, code, key_max, out);
}

/// Responds to an unsupported version with the version ranges (KIP-511).
pub(super) fn refuse(broker: &Broker, to: ReplyTo, listener: usize, out: &mut Vec<Effect<'_>>) {
    send_response(broker, to, listener, ErrorCode::UnsupportedVersion, KAFKA_PYTHON_KEY_MAX, out);
}

fn kafka_key_max() -> i16 {
    TABLE.last().expect("the table has rows").key
}

/// Whether the client expects another cluster or node. As in Kafka, controller listeners do not check that.
fn is_misrouted(broker: &Broker, listener: usize, cluster: &str, node: i32) -> bool {
    let state = &broker.state;
    !state.settings.is_controller_listener(listener)
        && ((cluster != state.shown_cluster_id() && cluster != state.cluster_id) || node != state.settings.node_id)
}

fn send_response(
    broker: &Broker,
    to: ReplyTo,
    listener: usize,
    code: ErrorCode,
    key_max: i16,
    out: &mut Vec<Effect<'_>>,
) {
    let is_served = match broker.state.settings.is_controller_listener(listener) {
        true => Row::is_for_nodes,
        false => Row::is_for_clients,
    };
    let api_keys = match code {
        ErrorCode::InvalidRequest | ErrorCode::RebootstrapRequired => Vec::new(),
        _ => TABLE
            .iter()
            .chain(OWN)
            .take_while(|row| row.key <= key_max)
            .filter(|row| is_served(row) && !push_telemetry::is_hidden(row.key, &broker.state.settings))
            .map(|row| ApiVersion {
                api_key: row.key,
                min_version: row.advertised_min,
                max_version: init_producer_id::unstable_version(broker, row.key).unwrap_or(row.served.1),
            })
            .collect(),
    };
    // Java clients 3.3 to 3.8 fail on a minimum level of 0 (KAFKA-17011). Clients that support it send v4.
    let is_advertised = |f: &Feature| to.version >= 4 || f.min > 0;
    let stale = broker.may_mislead_clients().then_some(STALE_METADATA);
    let supported = |f: Feature| SupportedFeatureKey { name: f.name.into(), min_version: f.min, max_version: f.max };
    let finalized = |f: Feature| {
        let level = f.level(&broker.state.image);
        FinalizedFeatureKey { name: f.name.into(), max_version_level: level, min_version_level: level }
    };
    let response = ApiVersionsResponse {
        error_code: code.code(),
        api_keys,
        supported_features: SUPPORTED.iter().copied().filter(is_advertised).chain(stale).map(supported).collect(),
        finalized_features_epoch: broker.metadata.metadata_end(),
        finalized_features: SUPPORTED.iter().copied().map(finalized).filter(|f| f.max_version_level > 0).collect(),
        ..Default::default()
    };
    to.reply(&response, out);
}

/// Advertised while this broker's metadata may be stale, so that kq's client asks another broker.
pub(crate) const STALE_METADATA: Feature = Feature { name: "kq.metadata.stale", min: 1, max: 1 };

/// KIP-511's rule for client software names and versions: letters and digits, with dashes and dots only inside.
fn is_valid_software_name(name: &str) -> bool {
    let inside = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'.');
    let ends = |c: Option<&u8>| c.is_some_and(u8::is_ascii_alphanumeric);
    ends(name.as_bytes().first()) && ends(name.as_bytes().last()) && name.bytes().all(inside)
}
