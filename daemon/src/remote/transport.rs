//! The HTTP layer below `object_store`, for the handling of requests that the library has no option for.

use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::BoxFuture;
use hyper::body::Body;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Method, StatusCode};
use kq_base::monitoring::metrics::{Metric, Sink};
use object_store::ClientOptions;
use object_store::azure::{AzureAuthorizer, AzureCredential};
use object_store::client::{
    DnsFuture, DnsResolver, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpService, ReqwestConnector,
};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// GCS and R2 allow one write per second to a name. The library's own retries can all fall within that second.
const THROTTLE_PAUSE: Duration = Duration::from_millis(1100);
/// The library does not report how much of a body it has sent, so a request gets one more timeout for this many bytes.
/// A connection that stops accepting bytes ends sooner, through the `TCP_USER_TIMEOUT` that `reqwest` sets.
const BYTES_PER_TIMEOUT: usize = 512 << 10;

const OPERATIONS: [&str; 4] = ["copy", "fetch", "delete", "metadata"];
static REQUESTS: [AtomicU64; 4] = [const { AtomicU64::new(0) }; 4];

/// Passes the core's samples on, with the number of HTTP requests. The core knows only its jobs, each of which takes
/// any number of requests.
pub(crate) struct WithSentRequests<'a, S>(pub &'a mut S);

impl<S: Sink> Sink for WithSentRequests<'_, S> {
    fn sample(&mut self, metric: &'static Metric, labels: &[(&'static str, &str)], value: f64) {
        let operation = labels.first().filter(|_| metric.name == "kqd_remote_requests_total");
        let sent = operation.and_then(|(_, operation)| sent_requests(operation));
        self.0.sample(metric, labels, sent.map_or(value, |sent| sent as f64));
    }
}

/// The HTTP requests of one operation, retries included. `None` for a directory, which takes none.
fn sent_requests(operation: &str) -> Option<u64> {
    let counts = REQUESTS.each_ref().map(|count| count.load(Ordering::Relaxed));
    OPERATIONS.iter().position(|known| *known == operation).filter(|_| counts != [0; 4]).map(|index| counts[index])
}

fn count(request: &HttpRequest) {
    let method = request.method();
    let uri = request.uri();
    let is_batch = uri.query().is_some_and(|query| query.starts_with("delete") || query.contains("comp=batch"));
    let index = match uri.path().ends_with("segment") {
        _ if method == Method::DELETE || is_batch => 2,
        true => usize::from(method.is_safe()),
        false => 3,
    };
    REQUESTS[index].fetch_add(1, Ordering::Relaxed);
}

#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub timeout: Duration,
    /// Whether writes get a `Content-MD5` header. The library has checksums only for S3.
    pub adds_md5: bool,
    /// Azure's account and its key, whose signature covers that header.
    pub shared_key: Option<(String, Arc<AzureCredential>)>,
}

#[derive(Debug)]
struct Transport {
    settings: Connector,
    /// Times out when no byte of the response arrives.
    client: HttpClient,
    /// Has no timeout, because a read timeout also runs while the request is being sent.
    upload_client: HttpClient,
}

/// Gives the library the addresses that the process shares. Each connection begins with another one, which spreads the
/// load over the store's servers.
#[derive(Debug, Default)]
struct Resolver {
    connections: AtomicUsize,
}

impl DnsResolver for Resolver {
    fn resolve(&self, host: &str) -> DnsFuture {
        let host = host.to_owned();
        let turn = self.connections.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            let found = tokio::task::spawn_blocking(move || kq_connect::client::resolve(&host)).await??;
            let mut addresses: Vec<IpAddr> = found.iter().map(SocketAddr::ip).collect();
            addresses.rotate_left(turn % found.len());
            Ok(addresses)
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let options = options.clone().with_timeout_disabled().with_read_timeout_disabled();
        let options = options.with_dns_resolver(Arc::new(Resolver::default()));
        let upload_client = ReqwestConnector::default().connect(&options)?;
        let client = ReqwestConnector::default().connect(&options.with_read_timeout(self.timeout))?;
        Ok(HttpClient::new(Transport { settings: self.clone(), client, upload_client }))
    }
}

impl Transport {
    async fn with_checksum(&self, mut request: HttpRequest) -> Result<HttpRequest, HttpError> {
        if !self.settings.adds_md5 || request.method() != Method::PUT {
            return Ok(request);
        }
        let mut body = request.body().clone();
        let mut digest = md5::Context::new();
        while let Some(frame) = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            digest.consume(frame?.into_data().unwrap_or_default());
            // Other services share this thread.
            tokio::task::yield_now().await;
        }
        let value = HeaderValue::from_str(&BASE64_STANDARD.encode(digest.compute().0)).expect("Base64 is ASCII");
        request.headers_mut().insert("content-md5", value);
        if let Some((account, key)) = &self.settings.shared_key
            && request.headers().get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"SharedKey"))
        {
            request.headers_mut().remove(AUTHORIZATION);
            let signed = AzureAuthorizer::new(key, account).try_authorize(&mut request);
            signed.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        }
        Ok(request)
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        count(&request);
        let timeouts = u32::try_from(1 + request.body().content_length() / BYTES_PER_TIMEOUT).unwrap_or(u32::MAX);
        if timeouts == 1 {
            return self.client.execute(request).await;
        }
        let sent = tokio::time::timeout(self.settings.timeout.saturating_mul(timeouts), self.upload(request)).await;
        sent.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?
    }

    /// Reads the whole response, so that the caller's timeout covers it.
    async fn upload(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = self.upload_client.execute(request).await?.into_parts();
        let bytes = body.bytes().await?;
        Ok(HttpResponse::from_parts(head, bytes.into()))
    }
}

impl HttpService for Transport {
    // This is the signature that `async_trait` generates.
    fn call<'a, 'future>(&'a self, request: HttpRequest) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'a: 'future,
        Self: 'future,
    {
        Box::pin(async move {
            let request = self.with_checksum(request).await?;
            let response = self.send(request.clone()).await?;
            if response.status() != StatusCode::TOO_MANY_REQUESTS {
                return Ok(response);
            }
            drop(response);
            tokio::time::sleep(THROTTLE_PAUSE).await;
            self.send(request).await
        })
    }
}
