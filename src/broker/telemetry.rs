//! Client telemetry (KIP-714): matches clients with subscriptions, paces their requests, and hands their pushes to the
//! driver, still compressed.
//!
//! A client uses one connection for its telemetry, so each connection keeps only its latest client instance. The
//! connection limits therefore bound the instances, and no client can throttle or terminate another by using its id.

use super::{NodeState, random_uuid};
use kq_base::record::Codec;
use kq_base::record::crc::crc32c;
use kq_base::types::{ConnId, ErrorCode, Millis, Uuid};
use kq_config::client_metrics::{INTERVAL_MS_DEFAULT, MATCH_NAMES, Selectors, Subscription};
use kq_meta::{Image, ResourceType};
use kq_step::{Effect, TelemetryPush};
use std::collections::{BTreeMap, BTreeSet};

const ALL_METRICS: &str = "*";
/// A client's software name and version are cut to this length, because they are kept before it has logged in.
const SOFTWARE_CHARS_MAX: usize = 256;

/// The sender of a telemetry request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TelemetryClient<'a> {
    pub conn: ConnId,
    pub instance_id: Uuid,
    pub client_id: &'a str,
    pub host: &'a str,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PushRequest<'a> {
    pub principal: &'a str,
    pub subscription_id: i32,
    pub is_terminating: bool,
    pub compression_type: i8,
    pub metrics: &'a [u8],
}

/// The union of the subscriptions that match a client.
#[derive(Debug)]
pub(crate) struct ClientSubscription {
    /// A checksum of the other fields, so that every broker accepts it.
    pub id: i32,
    pub interval_ms: i32,
    pub metrics: Vec<String>,
}

#[derive(Debug, Default)]
struct ClientInstance {
    id: Uuid,
    subscription_id: i32,
    /// Requests before these times are throttled.
    get_due: Millis,
    push_due: Millis,
    is_terminated: bool,
}

#[derive(Debug, Default)]
struct ClientConnection {
    software_name: String,
    software_version: String,
    port: u16,
    instance: ClientInstance,
}

#[derive(Debug)]
pub(crate) struct ClientMetricsManager {
    /// Compiled by the first request after a change.
    subscriptions: Option<Vec<Subscription>>,
    connections: BTreeMap<ConnId, ClientConnection>,
    seed: [u64; 2],
}

impl ClientMetricsManager {
    pub(crate) fn new(seed: [u64; 2]) -> Self {
        ClientMetricsManager { subscriptions: None, connections: BTreeMap::new(), seed }
    }

    pub(crate) fn subscriptions_changed(&mut self) {
        self.subscriptions = None;
    }

    pub(crate) fn set_port(&mut self, state: &NodeState, conn: ConnId, port: u16) {
        if state.settings.otlp_endpoint.is_some() {
            self.connections.entry(conn).or_default().port = port;
        }
    }

    /// Records the software that a client has named in ApiVersions. Versions before 3 name none.
    pub(crate) fn set_software(&mut self, state: &NodeState, conn: ConnId, name: &str, version: &str) {
        if !name.is_empty() && state.settings.otlp_endpoint.is_some() {
            let connection = self.connections.entry(conn).or_default();
            connection.software_name = name.chars().take(SOFTWARE_CHARS_MAX).collect();
            connection.software_version = version.chars().take(SOFTWARE_CHARS_MAX).collect();
        }
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.connections.remove(&conn);
    }

    pub(crate) fn new_instance_id(&mut self) -> Uuid {
        random_uuid(&mut self.seed)
    }

    pub(crate) fn subscribe(
        &mut self,
        state: &NodeState,
        client: TelemetryClient<'_>,
    ) -> Result<ClientSubscription, ErrorCode> {
        let (instance, subscription, _) = self.resolve(&state.image, client);
        if state.now < instance.get_due {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        instance.get_due = state.now + Millis::from(subscription.interval_ms);
        // Clients add jitter to their first push, so it may come early.
        instance.push_due = state.now;
        Ok(subscription)
    }

    pub(crate) fn push(
        &mut self,
        state: &NodeState,
        client: TelemetryClient<'_>,
        request: PushRequest<'_>,
        out: &mut Vec<Effect<'_>>,
    ) -> Result<(), ErrorCode> {
        // Kafka reserves the ids 0 and 1.
        if u128::from_be_bytes(client.instance_id.0) <= 1 {
            return Err(ErrorCode::InvalidRequest);
        }
        let (instance, subscription, selectors) = self.resolve(&state.image, client);
        let codec = instance.admit_push(state.now, subscription.interval_ms, request)?;
        if request.metrics.len() > state.settings.telemetry_max_bytes as usize {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        if !request.metrics.is_empty() && state.settings.otlp_endpoint.is_some() {
            let others = [
                ("principal", request.principal.to_owned()),
                ("broker_id", state.node.to_string()),
                ("cluster_id", state.shown_cluster_id().to_owned()),
            ];
            let attributes = MATCH_NAMES.into_iter().zip(selectors).chain(others).collect();
            out.push(Effect::Telemetry(TelemetryPush { attributes, codec, metrics: request.metrics.to_vec() }));
        }
        Ok(())
    }

    /// Finds a client's instance and its current subscription. A new subscription starts the instance afresh.
    fn resolve(
        &mut self,
        image: &Image,
        client: TelemetryClient<'_>,
    ) -> (&mut ClientInstance, ClientSubscription, Selectors) {
        let connection = self.connections.entry(client.conn).or_default();
        let selectors = [
            client.client_id.to_owned(),
            client.instance_id.to_text(),
            connection.software_name.clone(),
            connection.software_version.clone(),
            client.host.to_owned(),
            connection.port.to_string(),
        ];
        let all = self.subscriptions.get_or_insert_with(|| {
            let kind = ResourceType::ClientMetrics;
            image.configured(kind).filter_map(|name| Subscription::read(image.overrides(kind, name))).collect()
        });
        let subscription = ClientSubscription::new(all, &selectors);
        let instance = &mut connection.instance;
        if (instance.id, instance.subscription_id) != (client.instance_id, subscription.id) {
            *instance =
                ClientInstance { id: client.instance_id, subscription_id: subscription.id, ..Default::default() };
        }
        (instance, subscription, selectors)
    }
}

impl ClientSubscription {
    fn new(all: &[Subscription], selectors: &Selectors) -> Self {
        let mut prefixes = BTreeSet::<&str>::new();
        let mut interval_ms = INTERVAL_MS_DEFAULT;
        for subscription in all.iter().filter(|subscription| subscription.matches(selectors)) {
            prefixes.extend(subscription.metrics.iter().map(String::as_str));
            interval_ms = interval_ms.min(subscription.interval_ms);
        }
        if prefixes.contains(ALL_METRICS) {
            prefixes = BTreeSet::from([ALL_METRICS]);
        }
        let metrics: Vec<String> = prefixes.into_iter().map(str::to_owned).collect();
        let id = crc32c(format!("{interval_ms},{}", metrics.join(",")).as_bytes()).cast_signed();
        ClientSubscription { id, interval_ms, metrics }
    }
}

impl ClientInstance {
    fn admit_push(&mut self, now: Millis, interval_ms: i32, request: PushRequest<'_>) -> Result<Codec, ErrorCode> {
        if self.is_terminated {
            return Err(ErrorCode::InvalidRequest);
        }
        if now < self.push_due && !request.is_terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        self.is_terminated = request.is_terminating;
        self.push_due = now + Millis::from(interval_ms);
        let codec = if request.subscription_id == self.subscription_id {
            Codec::from_id(i16::from(request.compression_type)).map_err(|_| ErrorCode::UnsupportedCompressionType)
        } else {
            Err(ErrorCode::UnknownSubscriptionId)
        };
        // After either error, a client asks for its subscription again at once.
        self.get_due = if codec.is_ok() { self.push_due } else { now };
        codec
    }
}
