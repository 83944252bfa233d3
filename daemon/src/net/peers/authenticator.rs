//! Authenticates a connection to another node before its first frame, and again before its session expires (KIP-368).

use crate::kerberos;
use crate::oauth::Tokens;
use kq::client::{Connection, Login, LoginError, LoginStep};
use kq_base::types::Millis;
use kq_config::security::{ClientSecurity, Credentials};
use kq_connect::client::{NODE_CLIENT_ID, new_login};

/// A session is used for this share of its lifetime. The rest allows for frames that are still in transit.
const SESSION_PERCENT: i64 = 85;
/// A broker closes a connection that re-authenticates more than once a second.
const REAUTHENTICATION_INTERVAL_MS: Millis = 1100;
/// How often a login checks whether the node's first OAuth token or its Kerberos ticket has arrived.
const TOKEN_POLL_MS: Millis = 20;

/// The authentication state of one connection.
#[derive(Debug)]
pub(crate) struct Authenticator {
    phase: Phase,
    /// When the latest login was due. Its timeout and its session's lifetime count from then.
    started: Millis,
    timeout_ms: Millis,
    has_succeeded: bool,
    /// The question for the peer's identity, which precedes the first login.
    identity_request: Option<Vec<u8>>,
}

#[derive(Debug)]
enum Phase {
    /// The first request is sent at this time.
    Due {
        at: Millis,
    },
    /// TLS without SASL. Only a response shows that the handshake has succeeded and that the other node accepts this
    /// node's certificate, so ApiVersions takes the place of a login.
    AwaitingApiVersions,
    AwaitingIdentity {
        logs_in: bool,
    },
    AwaitingResponse(Exchange),
    /// A [`LoginJob`] has the exchange.
    DerivingKey,
    Succeeded {
        session_lifetime_ms: Option<Millis>,
    },
    /// Frames may be sent before `until`.
    Ready {
        until: Millis,
        next_login_not_before: Millis,
    },
}

/// A SASL exchange in progress.
#[derive(Debug)]
struct Exchange {
    login: Box<Login>,
    is_scram: bool,
    responses: u32,
}

/// SCRAM's key derivation, which takes too long for the event loop.
#[derive(Debug)]
pub(crate) struct LoginJob {
    connection: u64,
    exchange: Exchange,
    response: Vec<u8>,
}

/// The result of a [`LoginJob`].
pub(crate) struct LoginResult {
    pub(super) connection: u64,
    exchange: Exchange,
    step: Result<LoginStep, LoginError>,
}

impl LoginJob {
    pub(crate) fn run(mut self) -> LoginResult {
        let step = self.exchange.login.on_response(&self.response);
        LoginResult { connection: self.connection, exchange: self.exchange, step }
    }
}

impl Authenticator {
    pub(crate) fn new(
        now: Millis,
        security: &ClientSecurity,
        timeout_ms: Millis,
        identity_request: Option<Vec<u8>>,
    ) -> Authenticator {
        let phase = match (&security.tls, &security.sasl, &identity_request) {
            (None, None, None) => Phase::Succeeded { session_lifetime_ms: None },
            _ => Phase::Due { at: now },
        };
        Authenticator { phase, started: now, timeout_ms, has_succeeded: false, identity_request }
    }

    fn is_identifying(&self) -> bool {
        matches!(self.phase, Phase::AwaitingIdentity { .. })
    }

    /// Whether the connection has been authenticated at least once.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.has_succeeded
    }

    /// Whether the core's frames may be sent.
    pub(crate) fn may_send(&self, now: Millis) -> bool {
        matches!(self.phase, Phase::Ready { until, .. } if now < until)
    }

    /// Whether the next response belongs to a login.
    pub(crate) fn expects_response(&self) -> bool {
        matches!(self.phase, Phase::AwaitingApiVersions | Phase::AwaitingIdentity { .. } | Phase::AwaitingResponse(_))
    }

    /// When the login must continue, or times out.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        match self.phase {
            Phase::Ready { .. } => None,
            Phase::Due { at } => Some(at),
            _ => Some(self.started.saturating_add(self.timeout_ms)),
        }
    }

    /// Schedules a login if the session is about to expire. No request may be in flight.
    pub(crate) fn reauthenticate_if_due(&mut self, now: Millis) {
        if let Phase::Ready { until, next_login_not_before } = self.phase
            && now >= until
        {
            self.started = now.max(next_login_not_before);
            self.phase = Phase::Due { at: self.started };
        }
    }

    /// Starts a login that is due. Returns true once after each login, when the held frames must be sent.
    ///
    /// # Errors
    /// Fails if the login has timed out or cannot start.
    pub(crate) fn poll(
        &mut self,
        now: Millis,
        credentials: Option<&Credentials>,
        host: &str,
        tokens: &mut Tokens,
        out: &mut Vec<Vec<u8>>,
    ) -> Result<bool, String> {
        match self.phase {
            Phase::Ready { .. } => Ok(false),
            Phase::Succeeded { session_lifetime_ms } => {
                let usable_ms = session_lifetime_ms.map(|ms| ms.saturating_mul(SESSION_PERCENT) / 100);
                self.phase = Phase::Ready {
                    until: usable_ms.map_or(Millis::MAX, |ms| self.started.saturating_add(ms)),
                    next_login_not_before: if self.has_succeeded { now + REAUTHENTICATION_INTERVAL_MS } else { now },
                };
                self.has_succeeded = true;
                Ok(true)
            }
            _ if now >= self.started.saturating_add(self.timeout_ms) => {
                let step = if self.is_identifying() { "the first request" } else { "authentication" };
                Err(format!("{step} timed out after {} ms", self.timeout_ms))
            }
            Phase::Due { at } if now >= at => {
                self.phase = match self.identity_request.take() {
                    Some(request) => {
                        out.push(request);
                        Phase::AwaitingIdentity { logs_in: credentials.is_some() }
                    }
                    None => start(now, credentials, host, tokens, out)?,
                };
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// Handles the response for which [`Authenticator::expects_response`] is true. A slow step is returned as a job for
    /// `connection`, unless that is `None`.
    ///
    /// # Errors
    /// Fails if the other node rejects the login.
    pub(crate) fn on_response(
        &mut self,
        response: &[u8],
        connection: Option<u64>,
        out: &mut Vec<Vec<u8>>,
    ) -> Result<Option<LoginJob>, String> {
        if let Phase::AwaitingIdentity { logs_in } = self.phase {
            super::identity::check(response)?;
            if logs_in {
                self.phase = Phase::Due { at: self.started };
                return Ok(None);
            }
        }
        let Phase::AwaitingResponse(mut exchange) = std::mem::replace(&mut self.phase, Phase::DerivingKey) else {
            self.phase = Phase::Succeeded { session_lifetime_ms: None };
            return Ok(None);
        };
        exchange.responses += 1;
        // The response after SaslHandshake's brings the salt and the iteration count.
        if let Some(connection) = connection.filter(|_| exchange.is_scram && exchange.responses == 2) {
            return Ok(Some(LoginJob { connection, exchange, response: response.to_vec() }));
        }
        let step = exchange.login.on_response(response);
        self.advance(exchange, step, out).map(|()| None)
    }

    /// Continues after a [`LoginJob`].
    ///
    /// # Errors
    /// Fails if the other node rejects the login.
    pub(crate) fn on_result(&mut self, result: LoginResult, out: &mut Vec<Vec<u8>>) -> Result<(), String> {
        self.advance(result.exchange, result.step, out)
    }

    fn advance(
        &mut self,
        exchange: Exchange,
        step: Result<LoginStep, LoginError>,
        out: &mut Vec<Vec<u8>>,
    ) -> Result<(), String> {
        self.phase = match step.map_err(|error| error.to_string())? {
            LoginStep::Send(frame) => {
                send(out, frame);
                Phase::AwaitingResponse(exchange)
            }
            LoginStep::Done { session_lifetime_ms } => Phase::Succeeded { session_lifetime_ms },
        };
        Ok(())
    }
}

fn start(
    now: Millis,
    credentials: Option<&Credentials>,
    host: &str,
    tokens: &mut Tokens,
    out: &mut Vec<Vec<u8>>,
) -> Result<Phase, String> {
    let Some(credentials) = credentials else {
        send(out, Connection::new(NODE_CLIENT_ID, ("kqd", env!("CARGO_PKG_VERSION"))).negotiate());
        return Ok(Phase::AwaitingApiVersions);
    };
    let login = match credentials {
        Credentials::Password { password, .. } | Credentials::DelegationToken { hmac: password, .. } => {
            Some(new_login(credentials, password, NODE_CLIENT_ID)?)
        }
        Credentials::OAuth(client) => {
            tokens.current(client)?.map(|token| new_login(credentials, &token, NODE_CLIENT_ID)).transpose()?
        }
        Credentials::Kerberos(login) => kerberos::poll_login(login, host, NODE_CLIENT_ID)?,
    };
    let Some(mut login) = login.map(Box::new) else { return Ok(Phase::Due { at: now + TOKEN_POLL_MS }) };
    send(out, login.first_frame());
    Ok(Phase::AwaitingResponse(Exchange { login, is_scram: credentials.mechanism().is_scram(), responses: 0 }))
}

/// Queues a frame from `kq::client` without its length prefix, because the processor adds one.
fn send(out: &mut Vec<Vec<u8>>, mut frame: Vec<u8>) {
    out.push(frame.split_off(4));
}
