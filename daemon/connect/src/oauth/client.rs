//! Obtains tokens with the client credentials grant (RFC 6749, section 4.4), and keeps a node's own tokens fresh.

use super::endpoint::{Endpoint, ReadError, backoff, parse_json};
use crate::clock::wall_us;
use crate::tasks;
use kq_base::types::Millis;
use kq_config::BrokerSettings;
use kq_config::security::{EndpointOptions, OAuthClient, Secret};
use kq_config::text::{decode_secret, suspicious_value};
use reqwest::Url;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use serde_json::Value;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// A token is replaced after this share of its remaining lifetime, as by Kafka's `sasl.login.refresh.window.factor`.
const REFRESH_PERCENT: i64 = 80;
/// The shortest interval between two token requests, unless the first one failed for a temporary reason.
const REFRESH_MS_MIN: Millis = 1000;
/// The longest interval. It also limits the outage after the identity provider withdraws a signing key.
const REFRESH_MS_MAX: Millis = 300_000;

/// Requests an access token, or reads it from a `file:` URL. As in Kafka, a temporary failure is retried until the
/// maximum backoff has passed. It blocks, and must not be called from an asynchronous task.
///
/// # Errors
/// Returns a one-line message that contains no secret.
pub fn fetch_token(client: &OAuthClient, options: &EndpointOptions) -> Result<Secret, String> {
    let start = Instant::now();
    let mut failures = 0;
    loop {
        let error = match request_token(client, options) {
            Ok(token) => return Ok(token),
            Err(error) => error,
        };
        let left = Duration::from_millis(options.retry_backoff_max_ms).saturating_sub(start.elapsed());
        if !error.is_temporary || left.is_zero() {
            return Err(error.message);
        }
        failures += 1;
        thread::sleep(backoff(options, failures).min(left));
    }
}

fn request_token(client: &OAuthClient, options: &EndpointOptions) -> Result<Secret, ReadError> {
    let endpoint = Endpoint::parse("sasl.oauthbearer.token.endpoint.url", &client.token_endpoint_url)
        .map_err(ReadError::permanent)?;
    let body = endpoint.read(options, |http, url| {
        let encode =
            |text: &str| if options.urlencode_header { form_encode(url.clone(), text) } else { text.to_owned() };
        http.post(url.clone())
            .basic_auth(encode(&client.client_id), Some(encode(client.client_secret.expose())))
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(request_form(url.clone(), client.scope.as_deref()))
    });
    body.and_then(|body| parse_token(&endpoint, &body).map_err(ReadError::permanent)).map_err(|error| {
        let hint = failure_hint(client, options);
        let message = format!("cannot get an OAuth token from {endpoint}: {} (hint: {hint})", error.message);
        ReadError { message, ..error }
    })
}

fn parse_token(endpoint: &Endpoint, body: &[u8]) -> Result<Secret, String> {
    let token = match endpoint {
        Endpoint::File(_) => decode_secret(body).map_err(|error| error.message)?,
        Endpoint::Http(_) => {
            let response = parse_json(body).map_err(|_| "the response is not JSON")?;
            let token = response["access_token"].as_str().or(response["id_token"].as_str());
            token.ok_or("the response has no access_token")?.to_owned()
        }
    };
    match token.trim() {
        "" => Err("the token is empty".to_owned()),
        token if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(Secret::new(token)),
        _ => Err("the token contains white space, or characters other than visible ASCII".to_owned()),
    }
}

fn failure_hint(client: &OAuthClient, options: &EndpointOptions) -> String {
    const CHECK: &str = "check sasl.oauthbearer.token.endpoint.url and the client's credentials";
    let id = client.client_id.as_str();
    let secret = client.client_secret.expose();
    // A provider that decodes the credentials changes these characters.
    let is_altered = id.contains([':', '+', '%']) || secret.contains(['+', '%']);
    match (suspicious_value(id), suspicious_value(secret)) {
        (Some(why), _) => format!("{CHECK}; the client id {why}"),
        (_, Some(why)) => format!("{CHECK}; the client secret {why}"),
        _ if is_altered && !options.urlencode_header => {
            format!("{CHECK}, which may need sasl.oauthbearer.header.urlencode=true")
        }
        _ => CHECK.to_owned(),
    }
}

/// The body of a token request. A form is encoded like a query, so any URL serves as the encoder.
fn request_form(mut url: Url, scope: Option<&str>) -> String {
    let scope = scope.map(|scope| ("scope", scope));
    url.query_pairs_mut().clear().append_pair("grant_type", "client_credentials").extend_pairs(scope);
    url.query().unwrap_or_default().to_owned()
}

/// Encodes one value as [`request_form`] and Java's `URLEncoder` do.
fn form_encode(mut url: Url, text: &str) -> String {
    url.query_pairs_mut().clear().append_key_only(text);
    url.query().unwrap_or_default().to_owned()
}

/// The newest token, or the reason why there is none. `None` until the first request ends.
type Latest = Mutex<Option<Result<Secret, String>>>;

/// The tokens with which this node logs in to other nodes. Each OAuth client has a task, which starts on first use.
#[derive(Debug, Default)]
pub struct Tokens {
    options: Vec<(OAuthClient, EndpointOptions)>,
    clients: Vec<(OAuthClient, Arc<Latest>)>,
}

impl Tokens {
    pub fn new(settings: &BrokerSettings) -> Tokens {
        Tokens { options: settings.security.token_options.clone(), clients: Vec::new() }
    }

    /// Returns the current token without blocking, or `None` while the first request is in progress.
    ///
    /// # Errors
    /// Fails if the last request failed and no earlier token is still valid.
    pub fn current(&mut self, client: &OAuthClient) -> Result<Option<Secret>, String> {
        if let Some((_, latest)) = self.clients.iter().find(|(known, _)| known == client) {
            return latest.lock().unwrap_or_else(PoisonError::into_inner).clone().transpose();
        }
        let latest: Arc<Latest> = Arc::default();
        let settings = client.clone();
        let shared = Arc::downgrade(&latest);
        let options = self.options.iter().find(|(known, _)| known == client);
        let options = options.map(|(_, options)| options.clone()).unwrap_or_default();
        let runtime = tasks::runtime().map_err(|e| format!("cannot start the thread for OAuth tokens: {e}"))?;
        runtime.spawn(refresh(settings, options, shared));
        self.clients.push((client.clone(), latest));
        Ok(None)
    }
}

/// Replaces the token before it expires, until [`Tokens`] is dropped.
async fn refresh(client: OAuthClient, options: EndpointOptions, latest: Weak<Latest>) {
    let millis = |ms: Millis| Duration::from_millis(ms.unsigned_abs());
    let mut valid_until = Millis::MIN;
    let mut failures = 0_u32;
    while let Some(shared) = latest.upgrade() {
        let fetched = {
            let client = client.clone();
            let options = options.clone();
            tasks::blocking(move || request_token(&client, &options)).await
        };
        let now = wall_us() / 1000;
        let delay = match &fetched {
            Ok(token) => {
                valid_until = expiry(token);
                failures = 0;
                millis(refresh_delay_ms(valid_until, now))
            }
            Err(error) => {
                if failures == 0 {
                    tracing::warn!("{}; trying again", error.message);
                }
                failures = failures.saturating_add(1);
                backoff(&options, failures).max(millis(if error.is_temporary { 0 } else { REFRESH_MS_MIN }))
            }
        };
        if fetched.is_ok() || now >= valid_until {
            *shared.lock().unwrap_or_else(PoisonError::into_inner) = Some(fetched.map_err(|error| error.message));
        }
        drop(shared);
        tokio::time::sleep(delay).await;
    }
}

/// The wall-clock time at which a token expires, if it is a JWT. It only schedules the refresh, so it is not verified.
pub(super) fn expiry(token: &Secret) -> Millis {
    let claims: Value = jsonwebtoken::dangerous::insecure_decode_claims(token.expose()).unwrap_or_default();
    claims["exp"].as_f64().map_or(Millis::MAX, |seconds| (seconds * 1000.0) as Millis)
}

pub(super) fn refresh_delay_ms(expires_at: Millis, now: Millis) -> Millis {
    (expires_at.saturating_sub(now) / 100 * REFRESH_PERCENT).clamp(REFRESH_MS_MIN, REFRESH_MS_MAX)
}
