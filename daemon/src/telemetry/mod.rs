//! Forwards clients' metrics (KIP-714) to an OTLP/HTTP collector. Worker threads decompress, label and send each push.
//!
//! A push is sent once: its sums are deltas, which a retry after a timeout could count twice.

mod otlp;

use crate::admin::page::Page;
use crate::input::read_limited;
use crate::logging::LogLimit;
use crate::oauth::{http_client, with_causes};
use crate::runtime::thread_pool::ThreadPool;
use kq::config::BrokerSettings;
use kq::config::security::EndpointOptions;
use kq::event::Level;
use kq::log_message::LogMessage;
use kq::node::TelemetryPush;
use kq::record::compress::decompress;
use reqwest::Url;
use reqwest::blocking::Client;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// Maximum number of concurrent requests to the collector.
const REQUESTS_MAX: usize = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum memory of the pushes that wait for a thread.
const QUEUE_BYTES_MAX: usize = 32 << 20;
/// What a queued push is charged in addition to its metrics and attribute values.
const PUSH_OVERHEAD_BYTES: usize = 1024;
/// Maximum size of a push after decompression, and again with the broker's attributes.
const BODY_BYTES_MAX: usize = 16 << 20;
const RESPONSE_BYTES_MAX: u64 = 64 << 10;

static FORWARDED: AtomicU64 = AtomicU64::new(0);
static WARNINGS: LogLimit = LogLimit::new();
static PARTIAL_SUCCESS: Drops = Drops::new("partial_success");
static QUEUE_FULL: Drops = Drops::new("queue_full");
static INVALID: Drops = Drops::new("invalid");
static COLLECTOR_ERROR: Drops = Drops::new("collector_error");

/// The pushes that were dropped for one reason.
struct Drops {
    reason: &'static str,
    count: AtomicU64,
    limit: LogLimit,
}

pub struct Exporter {
    collector: Arc<Collector>,
    threads: ThreadPool,
}

struct Collector {
    client: Client,
    url: Url,
    headers: HeaderMap,
    queued_bytes: AtomicUsize,
}

impl Exporter {
    /// Returns `None` if no collector is configured. It does not connect, so a broker starts without its collector.
    pub fn start(settings: &BrokerSettings) -> Result<Option<Exporter>, String> {
        let Some(endpoint) = settings.otlp_endpoint() else { return Ok(None) };
        let mut url =
            Url::parse(endpoint).map_err(|error| format!("telemetry.otlp.endpoint is not a valid URL: {error}"))?;
        if url.path() == "/" {
            url.set_path("/v1/metrics");
        }
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        if let Some(text) = settings.otlp_authorization() {
            let mut value = HeaderValue::from_str(text)
                .map_err(|_| "telemetry.otlp.authorization contains a control character".to_owned())?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let client = http_client(&url, &EndpointOptions::default())
            .map_err(|why| format!("cannot use telemetry.otlp.endpoint: {why}"))?;
        let collector = Arc::new(Collector { client, url, headers, queued_bytes: AtomicUsize::new(0) });
        Ok(Some(Exporter { collector, threads: ThreadPool::new("kqd-telemetry", REQUESTS_MAX) }))
    }

    /// Queues a push, or drops it if the queue is full.
    pub fn export(&self, push: TelemetryPush) {
        let value_bytes: usize = push.attributes.iter().map(|(_, value)| value.len()).sum();
        let bytes = PUSH_OVERHEAD_BYTES + value_bytes + push.metrics.len();
        if self.collector.queued_bytes.load(Ordering::Relaxed) + bytes > QUEUE_BYTES_MAX {
            return QUEUE_FULL.record(|message| message.field("limit_bytes", QUEUE_BYTES_MAX));
        }
        self.collector.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let collector = Arc::clone(&self.collector);
        self.threads.run(move || {
            collector.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            collector.forward(&push);
        });
    }
}

pub fn add_metrics(page: &mut Page) {
    page.counter("kqd_telemetry_forwarded_total", "Pushes of client metrics that the collector has accepted.")
        .add(&[], FORWARDED.load(Ordering::Relaxed) as f64);
    let family = page.counter("kqd_telemetry_dropped_total", "Pushes of client metrics that were dropped, by reason.");
    for drops in [&COLLECTOR_ERROR, &INVALID, &PARTIAL_SUCCESS, &QUEUE_FULL] {
        family.add(&[("reason", drops.reason)], drops.count.load(Ordering::Relaxed) as f64);
    }
}

impl Collector {
    fn forward(&self, push: &TelemetryPush) {
        let body = decompress(push.codec, &push.metrics, BODY_BYTES_MAX)
            .map_err(|error| error.to_string())
            .and_then(|metrics| otlp::with_attributes(&metrics, &push.attributes, BODY_BYTES_MAX));
        match body {
            // No metric of the client has a subscribed prefix.
            Ok(body) if body.is_empty() => {}
            Ok(body) => match self.post(body) {
                Ok(response) => self.count_response(&response),
                Err(why) => COLLECTOR_ERROR.record(|message| {
                    message.field("collector", self.url.origin().ascii_serialization()).field("error", why)
                }),
            },
            Err(why) => INVALID.record(|message| {
                let message = message.field("error", why);
                push.attributes.iter().fold(message, |message, (name, value)| message.field(name, value))
            }),
        }
    }

    fn count_response(&self, response: &[u8]) {
        if let Some((rejected, why)) = otlp::partial_success(response) {
            let fields = |message: LogMessage| {
                message.field("collector", self.url.origin().ascii_serialization()).field("error", why)
            };
            if rejected > 0 {
                return PARTIAL_SUCCESS.record(|message| fields(message).field("rejected_data_points", rejected));
            }
            WARNINGS.log(Level::Warn, &fields(LogMessage::new("client metrics accepted with a warning")).finish());
        }
        FORWARDED.fetch_add(1, Ordering::Relaxed);
    }

    fn post(&self, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let request = self.client.post(self.url.clone()).headers(self.headers.clone()).timeout(REQUEST_TIMEOUT);
        let response = request.body(body).send().map_err(|error| with_causes(&error.without_url()))?;
        let status = response.status();
        // The connection is reused only if the response has been read.
        let body = read_limited(response, RESPONSE_BYTES_MAX).unwrap_or_default();
        if status.is_success() { Ok(body) } else { Err(format!("HTTP status {status}")) }
    }
}

impl Drops {
    const fn new(reason: &'static str) -> Drops {
        Drops { reason, count: AtomicU64::new(0), limit: LogLimit::new() }
    }

    fn record(&self, fields: impl FnOnce(LogMessage) -> LogMessage) {
        let message = fields(LogMessage::new("client metrics dropped").field("reason", self.reason));
        self.limit.log(Level::Warn, &message.finish());
        self.count.fetch_add(1, Ordering::Relaxed);
    }
}
