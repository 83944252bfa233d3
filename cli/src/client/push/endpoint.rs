//! The HTTP side of `kq push`: headers, the signature, and the meaning of each response.
//!
//! URLs, header values and response bodies may contain credentials, so messages show none of them.

use super::message::Message;
use aws_lc_rs::hmac;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::tz::Offset;
use kq_cli_base::failure::Failure;
use kq_cli_base::password;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::now_ms;
use kq_config::security::Secret;
use kq_config::text::{Legacy, typographic_name};
use reqwest::Url;
use reqwest::blocking::Client;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER};
use reqwest::redirect::Policy;
use std::error::Error;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

/// A longer `Retry-After` is shortened to this, so that one wrong response cannot stop delivery for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(15 * 60);
/// The forms of RFC 850 and of `asctime`, which a recipient must also accept (RFC 9110, section 5.6.7).
const OBSOLETE_DATE_FORMATS: [&str; 2] = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];
/// A response body is read and discarded so that its connection can be reused. A longer one closes the connection.
const RESPONSE_BYTES_MAX: u64 = 64 << 10;
const HEADER_FILE_BYTES_MAX: u64 = 64 << 10;
/// Headers that determine how a request is framed.
const RESERVED_HEADERS: [&str; 2] = ["content-length", "transfer-encoding"];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Accepted,
    /// An exit code with which the command declares the record invalid.
    Invalid,
    /// A status that rejects records. A receiver that is set up wrongly may return it for every request.
    Refused,
    /// An error or a timeout, caused by either the request or the receiver.
    Failed,
    /// A status that concerns the credentials, the URL or the receiver's state.
    Unavailable,
    /// There is no connection or TLS has failed, so the receiver has not seen the request.
    Unreachable,
}

pub struct Response {
    pub outcome: Outcome,
    pub status: Option<u16>,
    pub retry_after: Option<Duration>,
    /// The status or the error, for messages.
    pub description: String,
}

impl Response {
    /// Whether the receiver is down or overloaded, which says nothing about the record.
    pub(crate) fn is_outage(&self) -> bool {
        match self.outcome {
            Outcome::Accepted | Outcome::Invalid | Outcome::Refused => false,
            Outcome::Unreachable => true,
            Outcome::Failed | Outcome::Unavailable => {
                self.retry_after.is_some() || matches!(self.status, Some(429 | 502..=504))
            }
        }
    }
}

/// The receiver's URL, and what every request to it contains.
pub struct Endpoint {
    client: Client,
    url: Url,
    headers: HeaderMap,
    key: Option<hmac::Key>,
    timeout: Duration,
    reject_statuses: Vec<u16>,
}

impl Endpoint {
    /// # Errors
    /// The URL is invalid, or the system's CA certificates cannot be loaded.
    pub fn new(
        url: &Secret,
        headers: HeaderMap,
        key: Option<hmac::Key>,
        timeout: Duration,
        reject_statuses: Vec<u16>,
    ) -> Result<Self, Failure> {
        let expected = "--url: expected an http:// or https:// URL";
        let url = Url::parse(url.expose()).map_err(|error| Failure::usage(expected).because(error))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(Failure::usage(expected));
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(Failure::usage("--url contains credentials, which other users can see in the process list")
                .hint("put an Authorization header in a file, and pass it with --header-file"));
        }
        // Records and credentials go to the given host only.
        let builder = Client::builder()
            .dns_resolver(kq_connect::client::http_resolver())
            .http1_only()
            .user_agent(concat!("kq/", env!("CARGO_PKG_VERSION")))
            .redirect(Policy::none())
            .no_proxy();
        // A host that is down must show as a failure to connect, not as a request that timed out.
        let builder = builder.connect_timeout(timeout / 2);
        if url.scheme() == "https" {
            kq_connect::tls::check_cert_file_size().map_err(|why| Failure::new("HTTP", why))?;
        }
        // A machine without CA certificates can still use an http URL.
        let client = if url.scheme() == "http" { builder.tls_certs_only([]).build() } else { builder.build() };
        let client = client.map_err(|error| {
            Failure::new("HTTP", "cannot create the HTTP client")
                .because(root_cause(error))
                .hint("install the system's CA certificates, or name a PEM file in SSL_CERT_FILE")
        })?;
        Ok(Endpoint { client, url, headers, key, timeout, reject_statuses })
    }

    /// The scheme, host and port.
    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Sends one request, and waits for its response or its timeout.
    pub fn post(&self, messages: &[Message], is_batch: bool) -> Response {
        let body = messages.iter().map(|message| message.body.as_slice()).collect::<Vec<_>>().concat();
        let record_headers = messages.first().map(|message| message.headers.as_slice()).unwrap_or_default();
        let mut headers = self.headers.clone();
        let content_type = match messages.first() {
            _ if is_batch => "application/x-ndjson",
            Some(message) if message.is_json => "application/json",
            _ => "application/octet-stream",
        };
        headers.entry(CONTENT_TYPE).or_insert(HeaderValue::from_static(content_type));
        let mut request = self.client.post(self.url.clone()).timeout(self.timeout).headers(headers);
        for (name, value) in record_headers {
            request = request.header(name.as_str(), value.as_str());
        }
        if let Some(key) = &self.key {
            request = request.header("kq-signature", signature(key, now_ms() / 1000, record_headers, &body));
        }
        match request.body(body).send() {
            Ok(response) => {
                let status = response.status();
                let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
                let retry_after = retry_after.and_then(|text| parse_retry_after(text, now_ms()));
                let _ = std::io::copy(&mut response.take(RESPONSE_BYTES_MAX), &mut std::io::sink());
                let outcome = classify(status.as_u16(), retry_after.is_some(), &self.reject_statuses);
                let advice = if outcome == Outcome::Unavailable { advice(status.as_u16()) } else { "" };
                Response {
                    outcome,
                    status: Some(status.as_u16()),
                    retry_after,
                    description: format!("the receiver answered {status}{advice}"),
                }
            }
            Err(error) => {
                // In TLS 1.3, a server refuses a client only after the client's handshake has ended.
                let is_tls = is_tls_error(&error);
                let outcome = if is_tls || error.is_connect() { Outcome::Unreachable } else { Outcome::Failed };
                let what = if is_tls { "TLS failed with" } else { "no response from" };
                let description = format!("{what} {}: {}", self.origin(), root_cause(error));
                Response { outcome, status: None, retry_after: None, description }
            }
        }
    }
}

/// Parses the values of `--header` and the lines of `--header-file`.
///
/// # Errors
/// The file cannot be read, or a header is invalid or reserved.
pub fn extra_headers(reporter: &dyn Reporter, flags: &[Secret], file: Option<&Path>) -> Result<HeaderMap, Failure> {
    let mut headers = HeaderMap::new();
    for flag in flags {
        add_header(&mut headers, flag.expose()).map_err(|why| Failure::usage(format!("--header: {why}")))?;
    }
    if let Some(path) = file {
        let text = kq_connect::input::read_text(path, HEADER_FILE_BYTES_MAX, Legacy::Refuse)
            .map_err(|error| Failure::usage(format!("--header-file: cannot read {}", path.display())).because(error))?;
        if text.trim().is_empty() {
            reporter.warn(&format!("--header-file: {} is empty", path.display()));
        } else if header_lines(&text).next().is_none() {
            reporter.warn(&format!("--header-file: {} has only comments", path.display()));
        }
        for (index, line) in header_lines(&text) {
            add_header(&mut headers, line)
                .map_err(|why| Failure::usage(format!("{}: line {}: {why}", path.display(), index + 1)))?;
        }
    }
    Ok(headers)
}

/// The lines that are neither blank nor comments, with their indexes. HTTP would accept `#` as part of a header's name.
fn header_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
}

fn add_header(headers: &mut HeaderMap, line: &str) -> Result<(), String> {
    if let Some(character) = line.chars().find_map(typographic_name) {
        return Err(format!("it contains {character}; remove it, or type the plain character"));
    }
    let (name, value) = line.split_once(':').ok_or("expected NAME: VALUE")?;
    let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|_| "not a valid header name")?;
    if name.as_str().starts_with("kq-") || RESERVED_HEADERS.contains(&name.as_str()) {
        return Err(format!("{name} is reserved for kq"));
    }
    let mut value =
        HeaderValue::from_str(value.trim()).map_err(|_| format!("the value of {name} has a control character"))?;
    value.set_sensitive(true);
    headers.append(name, value);
    Ok(())
}

/// Reads the HMAC key from a file or from an environment variable. It is one line of text.
///
/// # Errors
/// The key is missing, empty or not such a line.
pub fn signing_key(
    reporter: &dyn Reporter,
    file: Option<&Path>,
    variable: Option<&str>,
) -> Result<Option<hmac::Key>, Failure> {
    let secret = match (file, variable) {
        (Some(path), _) => kq_connect::input::read_secret(path)
            .map_err(|error| Failure::usage(format!("--hmac-file: cannot use {}", path.display())).because(error))?,
        (None, Some(name)) => {
            // The name is not shown, in case it is the key itself.
            let value = std::env::var_os(name).ok_or_else(|| {
                Failure::usage("--hmac-env: no environment variable has this name")
                    .hint("pass the name of the variable, not its value")
            })?;
            kq_connect::input::read_secret_from(value.as_bytes())
                .map_err(|error| Failure::usage("--hmac-env: cannot use the variable").because(error))?
        }
        (None, None) => return Ok(None),
    };
    password::warn_about_spaces(reporter, "the HMAC key", &secret);
    Ok(Some(hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes())))
}

/// Signs the time, a `name:value` line for each of the record's headers, an empty line and the body. The time lets
/// the receiver refuse replays.
fn signature(key: &hmac::Key, unix_seconds: i64, headers: &[(String, String)], body: &[u8]) -> String {
    let mut context = hmac::Context::with_key(key);
    context.update(format!("{unix_seconds}\n").as_bytes());
    headers.iter().for_each(|(name, value)| context.update(format!("{name}:{value}\n").as_bytes()));
    context.update(b"\n");
    context.update(body);
    let digits: Vec<String> = context.sign().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("t={unix_seconds},v1={}", digits.concat())
}

/// `Retry-After` marks any failure as temporary (RFC 9110, section 15.5.14).
fn classify(status: u16, has_retry_after: bool, reject_statuses: &[u16]) -> Outcome {
    match status {
        200..=299 => Outcome::Accepted,
        _ if has_retry_after => Outcome::Unavailable,
        _ if reject_statuses.contains(&status) => Outcome::Refused,
        300..=499 | 501..=503 | 505 | 507 | 511 => Outcome::Unavailable,
        _ => Outcome::Failed,
    }
}

fn advice(status: u16) -> &'static str {
    match status {
        300..=399 => " (redirects are not followed, so correct --url)",
        401 | 403 | 407 | 511 => " (check the credentials; kq reads them at start)",
        404 | 405 | 410 | 501 => " (check --url)",
        _ => "",
    }
}

/// Parses a number of seconds or an HTTP date (RFC 9110, section 10.2.3).
fn parse_retry_after(text: &str, now_ms: i64) -> Option<Duration> {
    let delay = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        Duration::from_secs(text.parse().unwrap_or(u64::MAX))
    } else {
        let at_ms = parse_http_date(text)?.as_millisecond();
        Duration::from_millis(u64::try_from(at_ms.saturating_sub(now_ms)).unwrap_or(0))
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

fn parse_http_date(text: &str) -> Option<Timestamp> {
    DateTimeParser::new().parse_timestamp(text).ok().or_else(|| {
        let time = OBSOLETE_DATE_FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok())?;
        Offset::UTC.to_timestamp(time).ok()
    })
}

fn is_tls_error(error: &(dyn Error + 'static)) -> bool {
    // The source of an `io::Error` is not the error that it wraps, but that one's source.
    let cause = match error.downcast_ref::<std::io::Error>() {
        Some(error) => error.get_ref().map(|wrapped| wrapped as &(dyn Error + 'static)),
        None => error.source(),
    };
    error.is::<rustls::Error>() || cause.is_some_and(is_tls_error)
}

fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Accepted, Failed, Refused, Unavailable};
    use super::*;

    #[test]
    fn only_the_named_statuses_refuse_a_record() {
        let outcome = |status| classify(status, false, &[413, 422]);
        assert_eq!([204, 413, 422, 500, 504].map(outcome), [Accepted, Refused, Refused, Failed, Failed]);
        for status in [307, 400, 401, 403, 404, 405, 407, 408, 410, 421, 425, 429, 501, 502, 503, 507, 511] {
            assert_eq!(outcome(status), Unavailable, "{status}");
        }
        assert_eq!([200, 413, 500].map(|status| classify(status, true, &[413])), [Accepted, Unavailable, Unavailable]);
    }

    #[test]
    fn a_typographic_character_in_a_header_is_named() {
        for (line, code) in [("Authorization: Bearer\u{a0}x", "U+00A0"), ("X-Key: \u{201c}x\u{201d}", "U+201C")] {
            let why = add_header(&mut HeaderMap::new(), line).unwrap_err();
            assert!(why.contains(code), "{why}");
        }
    }

    #[test]
    fn a_tls_error_is_found_within_io_errors() {
        let alert = rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired);
        assert!(is_tls_error(&std::io::Error::other(std::io::Error::other(alert))));
        assert!(!is_tls_error(&std::io::Error::other("connection reset")));
    }

    #[test]
    fn retry_after_is_seconds_or_a_date_and_has_a_limit() {
        for (text, seconds) in [
            ("7", Some(7)),
            ("99999999999999999999999", Some(900)),
            ("Thu, 01 Jan 1970 00:02:00 GMT", Some(60)),
            ("Thu, 01 Jan 1970 00:00:01 GMT", Some(0)),
            ("Thursday, 01-Jan-70 00:03:00 GMT", Some(120)),
            ("Thu Jan  1 00:04:00 1970", Some(180)),
            ("Sunday, 27-Dec-26 00:00:00 GMT", Some(900)),
            ("Sun Dec 27 00:00:00 2026", Some(900)),
            ("-1", None),
            ("", None),
        ] {
            assert_eq!(parse_retry_after(text, 60_000), seconds.map(Duration::from_secs), "{text}");
        }
    }

    #[test]
    fn a_comment_is_not_a_header() {
        let lines: Vec<_> = header_lines("#Authorization: old\n\n  # note\nX-Key: a#b\n").collect();
        assert_eq!(lines, [(3, "X-Key: a#b")]);
    }
}
