//! Reads an identity provider's `https:`, `http:` or `file:` URL, with limits on size and time.

use crate::input::{read_bytes, too_large};
use crate::tasks;
use kq_base::limits::Backoff;
use kq_config::security::EndpointOptions;
use kq_config::text::{Legacy, decode};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

/// Maximum size of a key set, a token response or a token file.
pub(crate) const BODY_BYTES_MAX: u64 = 1 << 20;
/// The default read timeout. With the connect timeout, it limits a whole request from the hostname lookup on.
const READ_TIMEOUT_MS: u64 = 10_000;
/// The shortest delay before a retry, whatever the settings.
const BACKOFF_MIN: Duration = Duration::from_millis(10);

/// The location of a key set or of tokens. It is displayed without credentials and query.
#[derive(Clone)]
pub(crate) enum Endpoint {
    File(PathBuf),
    Http(Url),
}

/// Why an endpoint gave no usable answer. The message contains no secret.
#[derive(Debug)]
pub(crate) struct ReadError {
    pub message: String,
    /// Whether the same request may succeed soon.
    pub is_temporary: bool,
}

impl ReadError {
    pub(crate) fn permanent(message: impl Into<String>) -> ReadError {
        ReadError { message: message.into(), is_temporary: false }
    }
}

impl Endpoint {
    /// Parses the value of `setting`. The error does not quote the URL, which may hold a password.
    pub(crate) fn parse(setting: &str, url: &str) -> Result<Endpoint, String> {
        let url = Url::parse(url).map_err(|error| format!("{setting} is not a valid URL: {error}"))?;
        match url.scheme() {
            "http" | "https" => Ok(Endpoint::Http(url)),
            "file" => url
                .to_file_path()
                .map(Endpoint::File)
                .map_err(|()| format!("{setting} does not name a local file (hint: use file:///PATH)")),
            _ => Err(format!("{setting} must be an https:, http: or file: URL")),
        }
    }

    /// Returns the content of the file, or the body of the response to `request`. It makes one attempt, and reads the
    /// stores each time, so that a renewed CA needs no restart. It blocks while the runtime performs the request.
    pub(crate) fn read(
        &self,
        options: &EndpointOptions,
        request: impl FnOnce(&Client, Url) -> RequestBuilder,
    ) -> Result<Vec<u8>, ReadError> {
        let url = match self {
            Endpoint::File(path) => {
                return read_bytes(path, BODY_BYTES_MAX).map_err(|error| ReadError::permanent(error.to_string()));
            }
            Endpoint::Http(url) => url,
        };
        let client = async_http_client(url, options).map_err(ReadError::permanent)?;
        let timeout_ms = options.read_timeout_ms.unwrap_or(READ_TIMEOUT_MS);
        let timeout = Duration::from_millis(timeout_ms.saturating_add(options.connect_timeout_ms.unwrap_or(0)));
        let sent = tasks::wait_for(send(request(&client, url.clone()).timeout(timeout)));
        sent.map_err(|error| ReadError::permanent(error.to_string()))?
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::File(path) => write!(f, "{}", path.display()),
            Endpoint::Http(url) => write!(f, "{}{}", url.origin().ascii_serialization(), url.path()),
        }
    }
}

/// The delay before the next attempt, after `failures` in a row.
pub(crate) fn backoff(options: &EndpointOptions, failures: u32) -> Duration {
    let initial_ms = i64::try_from(options.retry_backoff_ms.max(1)).unwrap_or(i64::MAX);
    let max_ms = i64::try_from(options.retry_backoff_max_ms).unwrap_or(i64::MAX);
    Backoff::new(initial_ms, max_ms).delay(failures.saturating_sub(1)).max(BACKOFF_MIN)
}

/// Parses a response or a file, which may have a byte order mark.
pub(crate) fn parse_json(bytes: &[u8]) -> Result<Value, String> {
    let text = decode(bytes, Legacy::Refuse).map_err(|error| error.to_string())?;
    if text.trim().is_empty() {
        return Err("it is empty".to_owned());
    }
    serde_json::from_str(&text).map_err(|error| {
        let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
        match line.trim_start().starts_with(['/', '#']) {
            true => format!("invalid JSON: line {} is a comment", error.line()),
            false => format!("invalid JSON: {error}"),
        }
    })
}

/// A client for tasks of the runtime. Creating it reads the stores.
pub fn async_http_client(url: &Url, options: &EndpointOptions) -> Result<Client, String> {
    client_builder(url, options)?.build().map_err(|error| with_causes(&error))
}

fn client_builder(url: &Url, options: &EndpointOptions) -> Result<ClientBuilder, String> {
    // Credentials go to the configured host only, and a redirect cannot downgrade https to http.
    let mut builder = Client::builder()
        .dns_resolver(crate::client::http_resolver())
        .user_agent(concat!("kq/", env!("CARGO_PKG_VERSION")))
        .redirect(Policy::none())
        .no_proxy()
        .http1_only();
    if let Some(timeout_ms) = options.connect_timeout_ms {
        builder = builder.connect_timeout(Duration::from_millis(timeout_ms));
    }
    Ok(match &options.tls {
        // A machine without CA certificates can still use an http URL.
        _ if url.scheme() == "http" => builder.tls_certs_only([]),
        Some(settings) => {
            let config = crate::tls::client_config(settings)
                .map_err(|error| format!("cannot use the ssl.* options of the JAAS entry: {error}"))?;
            builder.tls_backend_preconfigured(Arc::unwrap_or_clone(config))
        }
        None => {
            crate::tls::check_cert_file_size()?;
            builder
        }
    })
}

async fn send(request: RequestBuilder) -> Result<Vec<u8>, ReadError> {
    let response = request.send().await.map_err(|error| connection_failure(&error.without_url()))?;
    let status = response.status();
    let body = read_body(response).await;
    if !status.is_success() {
        let message = describe_failure(status, &body.unwrap_or_default());
        return Err(ReadError { message, is_temporary: is_temporary(status) });
    }
    body
}

async fn read_body(mut response: Response) -> Result<Vec<u8>, ReadError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| connection_failure(&error.without_url()))? {
        body.extend_from_slice(&chunk);
        if body.len() as u64 > BODY_BYTES_MAX {
            return Err(ReadError::permanent(format!("cannot read the response: {}", too_large(BODY_BYTES_MAX))));
        }
    }
    Ok(body)
}

/// Kafka's client retries every status but the ones that it knows to be final. Redirects are not followed.
fn is_temporary(status: StatusCode) -> bool {
    !matches!(status.as_u16(), 300..=407 | 409..=415 | 501 | 505)
}

fn connection_failure(error: &(dyn Error + 'static)) -> ReadError {
    let message = with_causes(error);
    match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(_)) => {
            ReadError::permanent(format!("{message}; a private CA goes in the JAAS option ssl.truststore.location"))
        }
        Some(_) => ReadError::permanent(message),
        None => ReadError { message, is_temporary: true },
    }
}

fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    if let Some(found) = error.downcast_ref::<rustls::Error>() {
        return Some(found);
    }
    // The source of an I/O error is not the error that it wraps, but the source of that one.
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => tls_error(wrapped),
        None => tls_error(error.source()?),
    }
}

/// The HTTP status, with the error code of RFC 6749, section 5.2. The rest of the body may repeat a secret.
fn describe_failure(status: StatusCode, body: &[u8]) -> String {
    const CODE_BYTES_MAX: usize = 40;
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let is_code = |code: &&str| code.len() <= CODE_BYTES_MAX && code.bytes().all(|b| matches!(b, b'a'..=b'z' | b'_'));
    match body["error"].as_str().filter(is_code) {
        Some(code) => format!("HTTP status {status}: {code}"),
        None if status.is_redirection() => format!("HTTP status {status}; redirects are not followed"),
        None => format!("HTTP status {status}"),
    }
}

pub fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
