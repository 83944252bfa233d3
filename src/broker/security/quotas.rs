//! Quota usage on this node, and the requests in progress that are subject to a quota.

use crate::broker::{NodeState, ReplyTo};
use kq_base::types::{ConnId, Millis};
use kq_security::quota::{QuotaWindow, SampledRate, Sensors, TokenBucket};
use kq_security::quota_config::QuotaKind;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Client ids that agree in this many leading bytes share a sensor. It bounds the size of a sensor's key.
const CLIENT_ID_BYTES_MAX: usize = 256;
/// How often expired sensors are dropped, in milliseconds.
const EXPIRY_INTERVAL_MS: Millis = 30_000;
/// A request is no longer tracked after this time, in milliseconds. One that outlives its connection may get no reply.
const REQUEST_AGE_MS_MAX: Millis = 600_000;
/// `request_percentage` is a rate of hundredths of a second.
const MICROS_PER_PERCENT: f64 = 10_000.0;

/// Identifies the clients that share a quota. A name is absent if the quota does not depend on it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SensorKey {
    kind: u8,
    user: Option<Arc<str>>,
    client_id: Option<Arc<[u8]>>,
}

/// A quota as it applies to one client.
#[derive(Clone, Debug)]
struct Limit {
    key: SensorKey,
    per_second: f64,
    window: QuotaWindow,
}

impl Limit {
    fn resolve(state: &NodeState, kind: QuotaKind, user: &str, client_id: &str) -> Option<Limit> {
        let quota = state.image.quotas().resolve(kind, user, client_id)?;
        let settings = &state.settings.security;
        let window = match kind {
            QuotaKind::ControllerMutationRate => {
                QuotaWindow::new(settings.controller_quota_window_count, settings.controller_quota_window_ms)
            }
            _ => QuotaWindow::new(settings.quota_window_count, settings.quota_window_ms),
        };
        let client_id = &client_id.as_bytes()[..client_id.len().min(CLIENT_ID_BYTES_MAX)];
        let key = SensorKey {
            kind: kind as u8,
            user: quota.per_user.then(|| Arc::from(user)),
            client_id: quota.per_client.then(|| Arc::from(client_id)),
        };
        Some(Limit { key, per_second: quota.limit, window })
    }

    fn record(&self, rates: &mut ClientRates, now: Millis, amount: f64) {
        rates.get(self.key.clone()).record(now, self.window, amount);
    }

    fn delay_ms(&self, rates: &mut ClientRates, now: Millis, extra: f64) -> Millis {
        rates.get(self.key.clone()).delay_ms(now, self.window, self.per_second, extra)
    }

    /// Half of what an idle consumer may read at once. A larger response would fit only into a nearly empty window.
    fn fetch_bytes_max(&self) -> f64 {
        self.window.allowance(self.per_second) / 2.0
    }
}

type ClientRates = Sensors<SensorKey, SampledRate>;

/// What a request uses besides time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    TimeOnly,
    /// `bytes` is the size of the whole request.
    Produce {
        bytes: usize,
    },
    Fetch,
    /// `is_strict`: mutations are refused while the quota is exceeded. Otherwise the client is only delayed.
    Mutations {
        is_strict: bool,
    },
}

/// A client's request that may be subject to quotas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientRequest<'a> {
    pub to: ReplyTo,
    pub api_key: i16,
    pub user: &'a str,
    pub client_id: &'a str,
    pub usage: Usage,
}

/// How a response is throttled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseThrottle {
    pub api_key: i16,
    pub version: i16,
    /// 0 if the client is within its quotas on this node.
    pub delay_ms: Millis,
}

#[derive(Debug)]
struct TrackedRequest {
    received_at: Millis,
    api_key: i16,
    version: i16,
    usage: Usage,
    usage_limit: Option<Limit>,
    time_limit: Option<Limit>,
    /// Set when a fetch is emptied or a mutation exceeds its quota.
    throttled_until: Option<Millis>,
}

impl TrackedRequest {
    /// As in Kafka, the delay for request time is at most one sample long, so that one slow request has a small effect.
    fn time_delay_ms(&self, rates: &mut ClientRates, now: Millis) -> Millis {
        self.time_limit.as_ref().map_or(0, |limit| limit.delay_ms(rates, now, 0.0).min(limit.window.sample_ms()))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Quotas {
    /// By connection and slot. Requests without a quota have no entry.
    requests: BTreeMap<(ConnId, u64), TrackedRequest>,
    /// The latest request's connection, time and request quota, until the daemon reports how long it took.
    measured: Option<(ConnId, Millis, Limit)>,
    rates: ClientRates,
    mutations: Sensors<SensorKey, TokenBucket>,
    connections_by_ip: Sensors<IpAddr, SampledRate>,
    connections_by_listener: BTreeMap<usize, SampledRate>,
    connections: SampledRate,
    next_expiry: Millis,
}

impl Quotas {
    /// Tracks a request until its response, if a quota applies to it.
    pub(crate) fn begin(&mut self, state: &NodeState, request: ClientRequest<'_>) {
        let ClientRequest { to, api_key, user, client_id, usage } = request;
        let resolve = |kind: QuotaKind| Limit::resolve(state, kind, user, client_id);
        let time_limit = resolve(QuotaKind::RequestPercentage);
        let usage_limit = match usage {
            Usage::TimeOnly => None,
            Usage::Produce { .. } => resolve(QuotaKind::ProducerByteRate),
            Usage::Fetch => resolve(QuotaKind::ConsumerByteRate),
            Usage::Mutations { .. } => resolve(QuotaKind::ControllerMutationRate),
        };
        if time_limit.is_none() && usage_limit.is_none() {
            return;
        }
        // Counted now, because the records are appended even if the client does not wait for the response.
        if let (Usage::Produce { bytes }, Some(limit)) = (usage, &usage_limit) {
            limit.record(&mut self.rates, state.now, bytes as f64);
        }
        self.measured = time_limit.clone().map(|limit| (to.conn, state.now, limit));
        let tracked = TrackedRequest {
            received_at: state.now,
            api_key,
            version: to.version,
            usage,
            usage_limit,
            time_limit,
            throttled_until: None,
        };
        self.requests.insert((to.conn, to.slot), tracked);
    }

    pub(crate) fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Ends the tracking of a request whose response has `response_bytes`. `None` if no quota applies to it.
    pub(crate) fn finish(
        &mut self,
        now: Millis,
        conn: ConnId,
        slot: u64,
        response_bytes: usize,
    ) -> Option<ResponseThrottle> {
        let request = self.requests.remove(&(conn, slot))?;
        let usage_delay_ms = match (request.throttled_until, request.usage, &request.usage_limit) {
            (Some(until), _, _) => until - now,
            (None, Usage::Produce { .. }, Some(limit)) => limit.delay_ms(&mut self.rates, now, 0.0),
            (None, Usage::Fetch, Some(limit)) => {
                limit.record(&mut self.rates, now, response_bytes as f64);
                limit.delay_ms(&mut self.rates, now, 0.0)
            }
            _ => 0,
        };
        // As in Kafka, a Produce request with acks=0 is delayed only for its bytes.
        let time_delay_ms = if response_bytes == 0 { 0 } else { request.time_delay_ms(&mut self.rates, now) };
        Some(ResponseThrottle {
            api_key: request.api_key,
            version: request.version,
            delay_ms: usage_delay_ms.max(time_delay_ms),
        })
    }

    /// The limit that the consumer's quota puts on the records in one Fetch response.
    pub(crate) fn fetch_bytes_max(&self, to: ReplyTo) -> i32 {
        let limit = self.requests.get(&(to.conn, to.slot)).and_then(|request| request.usage_limit.as_ref());
        limit.map_or(i32::MAX, |limit| limit.fetch_bytes_max() as i32)
    }

    /// Whether a Fetch response with `record_bytes` must be replaced by an empty one, which is then not counted.
    pub(crate) fn throttles_fetch(&mut self, now: Millis, to: ReplyTo, record_bytes: u64) -> bool {
        let Some(request) = self.requests.get_mut(&(to.conn, to.slot)) else { return false };
        let mut delay_ms = request.time_delay_ms(&mut self.rates, now);
        if let Some(limit) = &request.usage_limit {
            // A single batch above the limit might never fit. It is sent first and paid for afterwards.
            let bytes = record_bytes as f64;
            let extra = if bytes > limit.fetch_bytes_max() { 0.0 } else { bytes };
            delay_ms = delay_ms.max(limit.delay_ms(&mut self.rates, now, extra));
        }
        request.throttled_until = (delay_ms > 0).then(|| now.saturating_add(delay_ms));
        delay_ms > 0
    }

    /// Counts the partitions that a request creates or deletes in one topic. Returns false if the topic is refused.
    pub(crate) fn admit_mutations(&mut self, now: Millis, to: ReplyTo, partitions: usize) -> bool {
        let Some(request) = self.requests.get_mut(&(to.conn, to.slot)) else { return true };
        let (Usage::Mutations { is_strict }, Some(limit)) = (request.usage, &request.usage_limit) else { return true };
        let bucket = self.mutations.get(limit.key.clone());
        let is_admitted = !is_strict || bucket.delay_ms(now, limit.window, limit.per_second) == 0;
        if is_admitted {
            bucket.take(now, limit.per_second, partitions as f64);
        }
        // A strict quota delays the client only once it has refused something.
        if !is_strict || !is_admitted {
            request.throttled_until = Some(now.saturating_add(bucket.delay_ms(now, limit.window, limit.per_second)));
        }
        is_admitted
    }

    /// Whether the time of requests must be measured: a quota is configured.
    pub(crate) fn measures_request_time(state: &NodeState) -> bool {
        !state.image.quotas().is_empty()
    }

    /// Counts the time that the step of the connection's latest request took.
    pub(crate) fn record_request_time(&mut self, conn: ConnId, micros: u64) {
        if let Some((measured, at, limit)) = self.measured.take()
            && measured == conn
        {
            limit.record(&mut self.rates, at, micros as f64 / MICROS_PER_PERCENT);
        }
    }

    /// Counts a new connection, unless it exceeds the rate of its address, its listener or the broker (KIP-612). In
    /// that case the result is the time after which to ask again.
    pub(crate) fn connection_delay_ms(&mut self, state: &NodeState, listener: usize, ip: IpAddr) -> Option<Millis> {
        let now = state.now;
        let settings = &state.settings;
        let ip = ip.to_canonical();
        if settings.is_controller_listener(listener) {
            return None;
        }
        let window = QuotaWindow::new(settings.security.quota_window_count, settings.security.quota_window_ms);
        let broker_rate = settings.security.max_connection_creation_rate;
        let broker_limit =
            (broker_rate < i32::MAX && !settings.is_for_nodes(listener)).then_some(f64::from(broker_rate));
        let listener_rate = settings.security.listeners.get(listener).and_then(|own| own.max_connection_creation_rate);
        let listener_limit = listener_rate.map(f64::from);
        let mut limits = [
            state.image.quotas().connection_rate(ip).map(|limit| (self.connections_by_ip.get(ip), limit)),
            listener_limit.map(|limit| (self.connections_by_listener.entry(listener).or_default(), limit)),
            broker_limit.map(|limit| (&mut self.connections, limit)),
        ];
        let delay_ms = limits.iter().flatten().map(|(rate, limit)| rate.delay_ms(now, window, *limit, 1.0)).max()?;
        if delay_ms > 0 {
            return Some(delay_ms.min(window.sample_ms()));
        }
        for (rate, _) in limits.iter_mut().flatten() {
            rate.record(now, window, 1.0);
        }
        None
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        while let Some(key) = self.requests.range((conn, 0)..=(conn, u64::MAX)).next().map(|(key, _)| *key) {
            self.requests.remove(&key);
        }
    }

    /// Drops idle sensors and abandoned requests, at most once per interval.
    pub(crate) fn expire(&mut self, now: Millis) {
        if now < self.next_expiry {
            return;
        }
        self.next_expiry = now.saturating_add(EXPIRY_INTERVAL_MS);
        self.requests.retain(|_, request| now - request.received_at < REQUEST_AGE_MS_MAX);
        self.rates.expire(now);
        self.mutations.expire(now);
        self.connections_by_ip.expire(now);
    }
}
