//! Forwards clients' metrics (KIP-714) to an OTLP/HTTP collector. A task decompresses, labels and sends each push.
//!
//! A push is sent once: its sums are deltas, which a retry after a timeout could count twice.

mod otlp;

use crate::logging::LogLimit;
use crate::metrics::page::Page;
use crate::oauth::{async_http_client, with_causes};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::record::compress::decompress;
use kq_config::BrokerSettings;
use kq_config::security::EndpointOptions;
use kq_step::TelemetryPush;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::{Client, Response, Url};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Maximum number of concurrent requests to the collector.
const REQUESTS_MAX: usize = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// What a queued push is charged in addition to its metrics and attribute values.
const PUSH_OVERHEAD_BYTES: usize = 1024;
/// Maximum size of a push after decompression, and again with the broker's attributes.
const BODY_BYTES_MAX: usize = 16 << 20;
const RESPONSE_BYTES_MAX: usize = 64 << 10;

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

pub(crate) struct Exporter {
    collector: Arc<Collector>,
    queue: UnboundedSender<TelemetryPush>,
}

struct Collector {
    client: Client,
    url: Url,
    headers: HeaderMap,
    queued_bytes: AtomicUsize,
}

impl Exporter {
    /// Returns `None` if no collector is configured. It does not connect, so a broker starts without its collector.
    pub(crate) fn start(settings: &BrokerSettings) -> Result<Option<Exporter>, String> {
        let Some(endpoint) = &settings.otlp_endpoint else { return Ok(None) };
        let mut url =
            Url::parse(endpoint).map_err(|error| format!("telemetry.otlp.endpoint is not a valid URL: {error}"))?;
        if url.path() == "/" {
            url.set_path("/v1/metrics");
        }
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        if let Some(secret) = &settings.otlp_authorization {
            let mut value = HeaderValue::from_str(secret.expose())
                .map_err(|_| "telemetry.otlp.authorization contains a control character".to_owned())?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let client = async_http_client(&url, &EndpointOptions::default())
            .map_err(|why| format!("cannot use telemetry.otlp.endpoint: {why}"))?;
        let collector = Arc::new(Collector { client, url, headers, queued_bytes: AtomicUsize::new(0) });
        let runtime =
            kq_connect::tasks::runtime().map_err(|e| format!("cannot start the threads for telemetry: {e}"))?;
        let (queue, pushes) = unbounded_channel();
        runtime.spawn(forward_all(Arc::clone(&collector), pushes));
        Ok(Some(Exporter { collector, queue }))
    }

    /// Queues a push, or drops it if the queue is full.
    pub(crate) fn export(&self, push: TelemetryPush) {
        let bytes = charged_bytes(&push);
        let bytes_max = crate::runtime::memory::limit().of(kq_base::limits::Pool::TelemetryQueue);
        if self.collector.queued_bytes.load(Ordering::Relaxed) + bytes > bytes_max {
            return QUEUE_FULL.record(|message| message.field("limit_bytes", bytes_max));
        }
        self.collector.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        // The receiver lives as long as this sender.
        let _ = self.queue.send(push);
    }
}

pub(crate) fn add_metrics(page: &mut Page) {
    page.counter("kqd_telemetry_forwarded_total", "Pushes of client metrics that the collector has accepted.")
        .add(&[], FORWARDED.load(Ordering::Relaxed) as f64);
    let family = page.counter("kqd_telemetry_dropped_total", "Pushes of client metrics that were dropped, by reason.");
    for drops in [&COLLECTOR_ERROR, &INVALID, &PARTIAL_SUCCESS, &QUEUE_FULL] {
        family.add(&[("reason", drops.reason)], drops.count.load(Ordering::Relaxed) as f64);
    }
}

/// A push's share of the queue's memory.
fn charged_bytes(push: &TelemetryPush) -> usize {
    let value_bytes: usize = push.attributes.iter().map(|(_, value)| value.len()).sum();
    PUSH_OVERHEAD_BYTES + value_bytes + push.metrics.len()
}

/// Each push gets a task of its own, so a panic loses only that push.
async fn forward_all(collector: Arc<Collector>, mut pushes: UnboundedReceiver<TelemetryPush>) {
    let requests = Arc::new(Semaphore::new(REQUESTS_MAX));
    while let Some(push) = pushes.recv().await {
        let permit = Arc::clone(&requests).acquire_owned().await.expect("the semaphore is never closed");
        collector.queued_bytes.fetch_sub(charged_bytes(&push), Ordering::Relaxed);
        let collector = Arc::clone(&collector);
        tokio::spawn(async move {
            collector.forward(push).await;
            drop(permit);
        });
    }
}

/// Decompresses and labels a push. Returns `None` if there is nothing to send.
fn request_body(push: &TelemetryPush) -> Option<Vec<u8>> {
    let body = decompress(push.codec, &push.metrics, BODY_BYTES_MAX)
        .map_err(|error| error.to_string())
        .and_then(|metrics| otlp::with_attributes(&metrics, &push.attributes, BODY_BYTES_MAX));
    match body {
        // No metric of the client has a subscribed prefix.
        Ok(body) if body.is_empty() => None,
        Ok(body) => Some(body),
        Err(why) => {
            INVALID.record(|message| {
                let message = message.field("error", why);
                push.attributes.iter().fold(message, |message, (name, value)| message.field(name, value))
            });
            None
        }
    }
}

/// Returns `None` if the body is incomplete or too large.
async fn response_body(mut response: Response) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.ok()? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return None;
        }
        body.extend_from_slice(&chunk);
    }
    Some(body)
}

impl Collector {
    async fn forward(&self, push: TelemetryPush) {
        let Some(body) = kq_connect::tasks::blocking(move || request_body(&push)).await else { return };
        match self.post(body).await {
            Ok(response) => self.count_response(&response),
            Err(why) => COLLECTOR_ERROR.record(|message| {
                message.field("collector", self.url.origin().ascii_serialization()).field("error", why)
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

    async fn post(&self, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let request = self.client.post(self.url.clone()).headers(self.headers.clone()).timeout(REQUEST_TIMEOUT);
        let response = request.body(body).send().await.map_err(|error| with_causes(&error.without_url()))?;
        let status = response.status();
        // The connection is reused only if the response has been read.
        let body = response_body(response).await.unwrap_or_default();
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

#[cfg(test)]
mod tests {
    use super::{RESPONSE_BYTES_MAX, response_body};

    #[test]
    fn a_response_is_read_up_to_the_limit() {
        for (bytes, expected) in [(RESPONSE_BYTES_MAX, Some(RESPONSE_BYTES_MAX)), (RESPONSE_BYTES_MAX + 1, None)] {
            let response = hyper::Response::new(vec![0_u8; bytes]);
            let body = kq_connect::tasks::runtime().unwrap().block_on(response_body(response.into()));
            assert_eq!(body.map(|body| body.len()), expected);
        }
    }
}
