//! The principal of each connection, and the progress of its SASL login or re-authentication (KIP-368).

use super::Quoted;
use super::token_credentials::{TokenCredentials, valid_token};
use crate::broker::NodeState;
use aws_lc_rs::hmac;
use kq_base::event::{CloseKind, Peer};
use kq_base::types::{ConnId, Millis};
use kq_config::security::{Mechanism, SaslSettings};
use kq_security::principal::Principal;
use kq_security::sasl::scram::ScramCredential;
use kq_security::sasl::{
    AcceptedTicket, Decoys, Entropy, Failure, GssAcceptor, Server, Step, TokenValidator, Users, ValidToken,
};
use kq_step::Effect;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Minimum interval between the starts of two re-authentications on one connection, as in Kafka.
const REAUTHENTICATION_INTERVAL_MS_MIN: Millis = 1_000;

/// The frames that a connection to a SASL listener may send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectedFrame {
    /// SaslHandshake. ApiVersions is allowed too until it has succeeded once.
    Handshake { allows_api_versions: bool },
    /// A token: in SaslAuthenticate, or bare after SaslHandshake v0.
    Token { is_bare: bool },
    /// Any request.
    Request { may_reauthenticate: bool },
    /// The session has expired, so only a re-authentication can continue it.
    Expired { may_reauthenticate: bool },
    /// The connection is about to be closed.
    Nothing,
}

/// One attempt to log in, as the listener sees it.
#[derive(Clone, Copy)]
pub(crate) struct Attempt<'a> {
    pub state: &'a NodeState,
    pub sasl: &'a SaslSettings,
    pub conn: ConnId,
    pub peer: &'a Peer,
}

impl Attempt<'_> {
    pub(crate) fn listener_name(&self) -> &str {
        self.state.listener(self.peer.listener).map_or("", |listener| listener.name.as_str())
    }

    /// Writes a failure to the audit log.
    pub(crate) fn record_failure(&self, mechanism: &str, failure: &Failure) {
        let user = failure.user.as_deref().unwrap_or_default();
        let host = &self.peer.host;
        let mut audit = self.state.audit.borrow_mut();
        audit.record_failed_login(self.state.now, user, host, self.listener_name(), mechanism, &failure.reason);
        audit.failed_login = Some((user.to_owned(), format!("{mechanism:.20} login failed: {}", failure.reason)));
    }

    fn wall_clock(&self) -> Millis {
        self.state.wall_time()
    }
}

struct ListenerUsers<'a> {
    attempt: Attempt<'a>,
    validator: Option<&'a Arc<dyn TokenValidator>>,
    tokens: &'a TokenCredentials,
    acceptor: Option<&'a Arc<dyn GssAcceptor>>,
    entropy: &'a Entropy,
}

impl Users for ListenerUsers<'_> {
    fn plain_password(&self, user: &str) -> Option<&str> {
        self.attempt.sasl.plain_users.get(user).map(|password| password.expose())
    }

    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.attempt.state.image.scram_credential(user, mechanism)
    }

    fn decoys(&self) -> Decoys<'_> {
        let image = &self.attempt.state.image;
        let key = match image.decoy_key() {
            Some(key) => hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()),
            None => self.entropy.decoy_key(),
        };
        Decoys { key, forms: image.credential_forms() }
    }

    fn delegation_token_credential(&self, id: &str, mechanism: Mechanism, salt: &[u8]) -> Option<ScramCredential> {
        self.tokens.get(self.attempt.state, id, mechanism, salt)
    }

    fn accept_ticket(&self, token: &[u8]) -> Result<AcceptedTicket, String> {
        let acceptor = self.acceptor.ok_or("this node has no keytab")?;
        acceptor.accept(self.attempt.peer.listener, token, self.attempt.wall_clock())
    }

    fn validate_token(&self, token: &str) -> Result<ValidToken, String> {
        let validator = self.validator.ok_or_else(|| "this node has no token validator".to_owned())?;
        let valid = validator.validate(self.attempt.peer.listener, token, self.attempt.wall_clock())?;
        if valid.subject.is_empty() { Err("the token's subject is empty".to_owned()) } else { Ok(valid) }
    }
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    New,
    /// ApiVersions has succeeded.
    Negotiated,
    Exchange {
        server: Server,
        is_bare: bool,
    },
    Active,
    /// `at` is set while the response to a failed login is delayed.
    Closing {
        at: Option<Millis>,
    },
}

/// What a connection has logged in with, as far as the cluster's metadata can withdraw it.
#[derive(Debug, Default)]
enum Credential {
    #[default]
    External,
    Scram {
        user: String,
    },
    /// `expires_at` is the token's wall-clock expiry at the login.
    DelegationToken {
        id: String,
        expires_at: Millis,
    },
}

#[derive(Debug, Default)]
struct Session {
    /// It stays through a re-authentication, even one that fails, because queued requests are authorized with it.
    principal: Option<Principal>,
    phase: Phase,
    /// Set once a SASL login has succeeded.
    mechanism: Option<Mechanism>,
    credential: Credential,
    expires_at: Option<Millis>,
    reauthenticated_at: Option<Millis>,
}

/// The connections that have a client certificate or use a SASL listener.
#[derive(Debug)]
pub(crate) struct Sessions {
    by_conn: BTreeMap<ConnId, Session>,
    /// The response to each failed login and the effect that closes its connection, by the time when they are due.
    delayed_failures: BTreeMap<(Millis, ConnId), Vec<Effect<'static>>>,
    /// When the next token expires that was shortened after a connection had logged in with it.
    revocation_at: Option<Millis>,
    entropy: Entropy,
    validator: Option<Arc<dyn TokenValidator>>,
    acceptor: Option<Arc<dyn GssAcceptor>>,
    anonymous: Principal,
    tokens: TokenCredentials,
}

impl Sessions {
    /// Nonces derive from `seed` until [`Sessions::set_entropy`] is called.
    pub(crate) fn new(seed: [u64; 2]) -> Self {
        Sessions {
            by_conn: BTreeMap::new(),
            delayed_failures: BTreeMap::new(),
            revocation_at: None,
            entropy: Entropy::new(seed.map(u64::to_be_bytes).as_flattened()),
            validator: None,
            acceptor: None,
            anonymous: Principal::anonymous(),
            tokens: TokenCredentials::default(),
        }
    }

    pub(crate) fn set_token_validator(&mut self, validator: Arc<dyn TokenValidator>) {
        self.validator = Some(validator);
    }

    pub(crate) fn set_gss_acceptor(&mut self, acceptor: Arc<dyn GssAcceptor>) {
        self.acceptor = Some(acceptor);
    }

    /// Sets the key of the SCRAM nonces. The node's seed is too weak for that, because topic ids reveal it.
    pub(crate) fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.entropy = Entropy::new(&entropy);
    }

    /// Sets the principal of a client certificate, before the connection's first frame. A SASL listener discards it.
    pub(crate) fn set_certificate_principal(&mut self, conn: ConnId, principal: Principal) {
        let session = self.by_conn.entry(conn).or_default();
        if matches!(session.phase, Phase::New) {
            session.principal = Some(principal);
        }
    }

    /// Logs a connection in as the daemon's own, before its first frame.
    pub(crate) fn trust(&mut self, conn: ConnId) {
        let session = Session { principal: Some(Principal::daemon()), phase: Phase::Active, ..Session::default() };
        self.by_conn.insert(conn, session);
    }

    /// The connection's principal, or `User:ANONYMOUS` if it has none.
    pub(crate) fn principal(&self, conn: ConnId) -> &Principal {
        self.by_conn.get(&conn).and_then(|session| session.principal.as_ref()).unwrap_or(&self.anonymous)
    }

    /// Whether a SASL login has succeeded on the connection.
    pub(crate) fn is_authenticated(&self, conn: ConnId) -> bool {
        self.login_mechanism(conn).is_some()
    }

    /// The mechanism with which a SASL login has succeeded on the connection.
    pub(crate) fn login_mechanism(&self, conn: ConnId) -> Option<Mechanism> {
        self.by_conn.get(&conn)?.mechanism
    }

    /// Whether the connection's last login was with a delegation token.
    pub(crate) fn uses_delegation_token(&self, conn: ConnId) -> bool {
        self.by_conn.get(&conn).is_some_and(|session| matches!(session.credential, Credential::DelegationToken { .. }))
    }

    /// A random id for a delegation token.
    pub(crate) fn new_token_id(&mut self) -> String {
        self.entropy.token_id()
    }

    pub(crate) fn remove(&mut self, conn: ConnId) {
        if let Some(Session { phase: Phase::Closing { at: Some(at) }, .. }) = self.by_conn.remove(&conn) {
            self.delayed_failures.remove(&(at, conn));
        }
    }

    /// When the next delayed failure is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.delayed_failures.first_key_value().map(|((at, _), _)| *at)
    }

    /// Answers the failed logins whose delay has passed, and closes their connections.
    pub(crate) fn tick(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while let Some(entry) = self.delayed_failures.first_entry()
            && entry.key().0 <= now
        {
            out.extend(entry.remove());
        }
    }

    /// When [`Sessions::close_revoked`] is due without a change of the metadata.
    pub(crate) fn revocation_deadline(&self) -> Option<Millis> {
        self.revocation_at
    }

    /// The check visits every connection, so it must not run in every step.
    #[inline]
    pub(crate) fn close_revoked_if_due(&mut self, state: &NodeState, out: &mut Vec<Effect<'_>>) {
        if self.revocation_at.is_some_and(|at| at <= state.now) {
            self.close_revoked(state, out);
        }
    }

    /// Closes the connections whose SCRAM user has no credential left, or whose delegation token is no longer valid. Kafka
    /// serves them until they log in again, which by default is never.
    pub(crate) fn close_revoked(&mut self, state: &NodeState, out: &mut Vec<Effect<'_>>) {
        let mut token_expiries: BTreeMap<&str, Option<Millis>> = BTreeMap::new();
        let mut revoked = Vec::new();
        let mut first_expiry: Option<Millis> = None;
        for (conn, session) in self.by_conn.iter().filter(|(_, it)| !matches!(it.phase, Phase::Closing { .. })) {
            match &session.credential {
                Credential::External => {}
                Credential::Scram { user } if state.image.has_scram_user(user) => {}
                Credential::Scram { user } => revoked.push((*conn, format!("user {} was deleted", Quoted(user)))),
                Credential::DelegationToken { id, expires_at } => {
                    let lookup = || valid_token(state, id).map(|token| token.expires_at);
                    match *token_expiries.entry(id).or_insert_with(lookup) {
                        None => revoked.push((*conn, format!("delegation token {id} has expired"))),
                        Some(at) if at < *expires_at => first_expiry = first_expiry.into_iter().chain([at]).min(),
                        Some(_) => {}
                    }
                }
            }
        }

        // A token is still valid in the millisecond of its expiry.
        self.revocation_at = first_expiry.map(|at| state.now.saturating_add(at - state.wall_time() + 1));
        for (conn, reason) in revoked {
            self.close(conn);
            out.push(Effect::close(conn, CloseKind::RevokedLogin, reason));
        }
    }

    /// Called for each new frame on a SASL listener.
    pub(crate) fn expected_frame(&mut self, now: Millis, conn: ConnId) -> ExpectedFrame {
        let session = self.by_conn.entry(conn).or_default();
        match session.phase {
            Phase::New => {
                session.principal = None;
                ExpectedFrame::Handshake { allows_api_versions: true }
            }
            Phase::Negotiated => ExpectedFrame::Handshake { allows_api_versions: false },
            Phase::Exchange { is_bare, .. } => ExpectedFrame::Token { is_bare },
            Phase::Active => {
                let Some(expires_at) = session.expires_at else {
                    return ExpectedFrame::Request { may_reauthenticate: false };
                };
                let may_reauthenticate =
                    session.reauthenticated_at.is_none_or(|at| now - at >= REAUTHENTICATION_INTERVAL_MS_MIN);
                if now <= expires_at {
                    ExpectedFrame::Request { may_reauthenticate }
                } else {
                    ExpectedFrame::Expired { may_reauthenticate }
                }
            }
            Phase::Closing { .. } => ExpectedFrame::Nothing,
        }
    }

    /// Records that ApiVersions has succeeded before the login.
    pub(crate) fn on_api_versions(&mut self, conn: ConnId) {
        self.by_conn.entry(conn).or_default().phase = Phase::Negotiated;
    }

    /// The mechanisms that the connection may choose from. A re-authentication must keep that of the first login.
    pub(crate) fn mechanisms(&self, attempt: Attempt<'_>) -> Vec<Mechanism> {
        let first = self.login_mechanism(attempt.conn);
        attempt.sasl.mechanisms.iter().copied().filter(|offered| first.is_none_or(|first| first == *offered)).collect()
    }

    /// Starts an exchange with one of [`Sessions::mechanisms`].
    pub(crate) fn on_handshake(&mut self, attempt: Attempt<'_>, mechanism: Mechanism, is_bare: bool) {
        let session = self.by_conn.entry(attempt.conn).or_default();
        session.reauthenticated_at = session.mechanism.is_some().then_some(attempt.state.now);
        session.phase = Phase::Exchange { server: Server::new(mechanism, &mut self.entropy), is_bare };
    }

    /// Processes a token. Returns the server's token, and the session's lifetime or 0. After an error, which is the
    /// message for the client, the caller must call [`Sessions::close_after_delay`].
    pub(crate) fn on_token(&mut self, attempt: Attempt<'_>, token: &[u8]) -> Result<(Vec<u8>, Millis), String> {
        let session = self.by_conn.entry(attempt.conn).or_default();
        let Phase::Exchange { server, is_bare } = std::mem::replace(&mut session.phase, Phase::Closing { at: None })
        else {
            return Err("Authentication failed: no SASL exchange is in progress".to_owned());
        };
        let mechanism = server.mechanism();
        let is_recorded = server.pending_failure().is_some();
        let uses_delegation_token = server.uses_delegation_token();
        let users = ListenerUsers {
            attempt,
            validator: self.validator.as_ref(),
            acceptor: self.acceptor.as_ref(),
            tokens: &self.tokens,
            entropy: &self.entropy,
        };
        let failure = match server.step(token, &users) {
            Ok(Step::Challenge(server, token)) => {
                // Recorded now, because the client need not respond to the challenge.
                if let Some(failure) = server.pending_failure() {
                    attempt.record_failure(mechanism.name(), failure);
                }
                session.phase = Phase::Exchange { server, is_bare };
                return Ok((token, 0));
            }
            Ok(Step::Done { user, expires_at, token }) => {
                let (principal, expires_at, credential) = if uses_delegation_token {
                    let valid = valid_token(attempt.state, &user).expect("this step has found the token's credential");
                    let credential = Credential::DelegationToken { id: valid.id, expires_at: valid.expires_at };
                    (valid.owner, Some(valid.expires_at), credential)
                } else if mechanism.is_scram() {
                    (Principal::user(&user), expires_at, Credential::Scram { user: user.clone() })
                } else {
                    (Principal::user(&user), expires_at, Credential::External)
                };
                if session.mechanism.is_none() || session.principal.as_ref() == Some(&principal) {
                    let lifetime_ms = lifetime_ms(attempt, mechanism, expires_at);
                    session.expires_at = lifetime_ms.map(|lifetime_ms| attempt.state.now.saturating_add(lifetime_ms));
                    session.principal = Some(principal);
                    session.mechanism = Some(mechanism);
                    session.credential = credential;
                    session.phase = Phase::Active;
                    return Ok((token, lifetime_ms.unwrap_or(0)));
                }
                Failure::disclosed(Some(&user), "a re-authentication cannot change the principal")
            }
            Err(failure) => failure,
        };
        if !is_recorded {
            attempt.record_failure(mechanism.name(), &failure);
        }
        Err(failure.message)
    }

    /// Stops serving a connection that the caller closes.
    pub(crate) fn close(&mut self, conn: ConnId) {
        self.by_conn.entry(conn).or_default().phase = Phase::Closing { at: None };
    }

    /// Stops serving a connection whose login has failed. The effects in `response` and the close follow after
    /// `connection.failed.authentication.delay.ms`, which slows down clients that retry.
    pub(crate) fn close_after_delay(&mut self, attempt: Attempt<'_>, mut response: Vec<Effect<'static>>) {
        let Attempt { state, conn, .. } = attempt;
        let at = state.now.saturating_add(state.settings.security.failed_authentication_delay_ms.max(0));
        let reason = format!(
            "{} on listener {} (see the failed_login entries of the audit log)",
            CloseKind::FailedLogin,
            attempt.listener_name()
        );
        response.push(Effect::Close { conn, kind: CloseKind::FailedLogin, reason });
        self.delayed_failures.insert((at, conn), response);
        self.by_conn.entry(conn).or_default().phase = Phase::Closing { at: Some(at) };
    }
}

/// The lesser of `connections.max.reauth.ms` and the credential's remaining life. It is at least 1 even for a token
/// that is valid only because of the allowed clock skew, since 0 would mean "no expiry" to the client.
fn lifetime_ms(attempt: Attempt<'_>, mechanism: Mechanism, expires_at: Option<Millis>) -> Option<Millis> {
    let remaining_ms = expires_at.map(|at| at.saturating_sub(attempt.wall_clock()).max(1));
    remaining_ms.into_iter().chain(attempt.sasl.reauth_ms.get(&mechanism).copied()).min()
}
