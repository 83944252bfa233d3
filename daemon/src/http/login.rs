//! Logins on an HTTP port, with the users of a listener: Basic for PLAIN and SCRAM users, a bearer token for
//! OAUTHBEARER, or the client's certificate on a listener without SASL.

use super::{Client, lock};
use crate::http::calls::{LoopHandle, Unresponsive};
use crate::runtime::clock::wall_us;
use aws_lc_rs::digest::{SHA256, digest};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_config::BrokerSettings;
use kq_config::security::{ListenerSecurity, Mechanism, SaslSettings, Secret};
use kq_security::principal::Principal;
use kq_security::sasl::TokenValidator;
use kq_security::sasl::scram::{ITERATIONS_MIN, ScramCredential, salted_password};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The most key derivations at once. Each takes milliseconds.
const DERIVATIONS_MAX: usize = 2;
/// The number of remembered logins at which all are forgotten.
const VERIFIED_MAX: usize = 10_000;

/// Why a request has no principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    NeedsTls,
    NeedsLogin,
    Failed,
    Unavailable,
}

impl Refusal {
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Refusal::NeedsTls => StatusCode::BAD_REQUEST,
            Refusal::NeedsLogin | Refusal::Failed => StatusCode::UNAUTHORIZED,
            Refusal::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Refusal::NeedsTls => "This port needs TLS: use an https:// URL.",
            Refusal::NeedsLogin => "This port needs a login: send a user and password, or a bearer token.",
            Refusal::Failed => "Authentication failed.",
            Refusal::Unavailable => "The broker cannot check logins at present.",
        }
    }

    /// Adds the status, and the header that makes a client ask for a password.
    pub(crate) fn respond(self, body: impl IntoResponse) -> Response {
        let mut response = (self.status(), body).into_response();
        if self.status() == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"kq\""));
        }
        response
    }
}

impl From<Unresponsive> for Refusal {
    fn from(_: Unresponsive) -> Refusal {
        Refusal::Unavailable
    }
}

pub(crate) struct Authenticator {
    /// The port's name in the audit log.
    port: &'static str,
    listener: usize,
    security: ListenerSecurity,
    validator: Option<Arc<dyn TokenValidator>>,
    failure_delay: Duration,
    event_loop: LoopHandle,
    /// Digests of a stored key and a password that matches it. They save a key derivation for each request, and stop
    /// matching when the password changes.
    verified: Mutex<BTreeSet<Vec<u8>>>,
    derivations: Arc<Semaphore>,
}

impl Authenticator {
    /// Without a listener, every client is anonymous.
    pub(crate) fn new(
        port: &'static str,
        settings: &BrokerSettings,
        listener: Option<usize>,
        validator: Option<Arc<dyn TokenValidator>>,
        event_loop: LoopHandle,
    ) -> Authenticator {
        let security = &settings.security;
        Authenticator {
            port,
            listener: listener.unwrap_or_default(),
            security: listener.and_then(|index| security.listeners.get(index)).cloned().unwrap_or_default(),
            validator,
            failure_delay: Duration::from_millis(u64::try_from(security.failed_authentication_delay_ms).unwrap_or(0)),
            event_loop,
            verified: Mutex::default(),
            derivations: Arc::new(Semaphore::new(DERIVATIONS_MAX)),
        }
    }

    pub(crate) async fn authenticate(&self, client: &Client, headers: &HeaderMap) -> Result<Principal, Refusal> {
        if self.security.tls.is_some() && !client.uses_tls {
            return Err(Refusal::NeedsTls);
        }
        let Some(sasl) = &self.security.sasl else {
            let Some(subject) = &client.subject else { return Ok(Principal::anonymous()) };
            return match self.security.principal_rules.apply(subject) {
                Some(name) => Ok(Principal::user(&name)),
                None => self.fail(client, subject, "TLS", "no rule in ssl.principal.mapping.rules matches").await,
            };
        };
        let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' '));
        let (scheme, credentials) = header.ok_or(Refusal::NeedsLogin)?;
        if scheme.eq_ignore_ascii_case("Bearer") {
            return match self.check_token(credentials.trim()) {
                Ok(user) => Ok(Principal::user(&user)),
                Err(reason) => self.fail(client, "", "Bearer", &reason).await,
            };
        }
        let decoded = STANDARD.decode(credentials.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let pair = decoded.as_deref().filter(|_| scheme.eq_ignore_ascii_case("Basic"));
        let (user, password) = pair.and_then(|pair| pair.split_once(':')).ok_or(Refusal::NeedsLogin)?;
        if self.check_password(sasl, user, password).await? {
            return Ok(Principal::user(user));
        }
        self.fail(client, user, "Basic", "unknown user or wrong password").await
    }

    fn check_token(&self, token: &str) -> Result<String, String> {
        let validator = self.validator.as_ref().ok_or("the listener does not enable OAUTHBEARER")?;
        let subject = validator.validate(self.listener, token, wall_us() / 1000)?.subject;
        if subject.is_empty() { Err("the token's subject is empty".to_owned()) } else { Ok(subject) }
    }

    async fn check_password(&self, sasl: &SaslSettings, user: &str, password: &str) -> Result<bool, Refusal> {
        if !password.is_empty() && sasl.plain_users.get(user) == Some(&Secret::new(password)) {
            return Ok(true);
        }
        let mechanisms: Vec<Mechanism> = sasl.mechanisms.iter().copied().filter(|it| it.is_scram()).collect();
        if mechanisms.is_empty() {
            return Ok(false);
        }
        let user = user.to_owned();
        let stored = self.event_loop.ask(move |node| node.scram_credentials(&user, &mechanisms)).await?;
        let stored = stored.ok_or(Refusal::Unavailable)?;
        let proof = |credential: &ScramCredential| {
            digest(&SHA256, &[credential.stored_key.as_slice(), password.as_bytes()].concat()).as_ref().to_vec()
        };
        let proofs: Vec<Option<Vec<u8>>> =
            stored.iter().map(|(_, credential)| credential.as_ref().map(proof)).collect();
        if proofs.iter().flatten().any(|proof| lock(&self.verified).contains(proof)) {
            return Ok(true);
        }
        let permit = Arc::clone(&self.derivations).acquire_owned().await.map_err(|_| Refusal::Unavailable)?;
        let password = password.to_owned();
        let derivation = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            stored.iter().position(|(mechanism, credential)| matches(*mechanism, credential.as_ref(), &password))
        });
        let Some(index) = derivation.await.map_err(|_| Refusal::Unavailable)? else { return Ok(false) };
        let mut verified = lock(&self.verified);
        if verified.len() >= VERIFIED_MAX {
            verified.clear();
        }
        verified.extend(proofs[index].clone());
        Ok(true)
    }

    /// Records a failed login, and delays its response.
    async fn fail(
        &self,
        client: &Client,
        user: &str,
        scheme: &'static str,
        reason: &str,
    ) -> Result<Principal, Refusal> {
        let user = user.to_owned();
        let host = client.ip.to_string();
        let port = self.port;
        let reason = reason.to_owned();
        self.event_loop.ask(move |node| node.record_failed_login(&user, &host, port, scheme, &reason)).await?;
        tokio::time::sleep(self.failure_delay).await;
        Err(Refusal::Failed)
    }
}

/// An unknown user costs the same work, so that the time does not reveal which users exist.
fn matches(mechanism: Mechanism, credential: Option<&ScramCredential>, password: &str) -> bool {
    let (salt, iterations) = credential.map_or((Vec::new(), ITERATIONS_MIN), |it| (it.salt.clone(), it.iterations));
    let salted = salted_password(mechanism, password, &salt, iterations);
    credential == Some(&ScramCredential::from_salted_password(mechanism, salt, iterations, &salted))
}
