//! A SASL login on a new or a re-authenticating connection: SaslHandshake, then SaslAuthenticate (KIP-368).

use super::connection::{Connection, write_request};
use crate::api::Api;
use crate::api::api_versions::{ApiVersions, ApiVersionsRequest};
use crate::api::sasl_authenticate::{SaslAuthenticate, SaslAuthenticateRequest};
use crate::api::sasl_handshake::{SaslHandshake, SaslHandshakeRequest};
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::{Message, Reader, WireError, Writer};
use kq_config::excerpt;
use kq_config::security::Mechanism;
use kq_security::sasl::{Client, GssContext};
use std::fmt;

/// The highest version of both APIs that is used. Kafka has served it since 2.2.
const VERSION: i16 = 1;
/// The first of the eight correlation ids that Kafka's clients reserve for SASL. A login uses at most four.
const CORRELATION_ID_MIN: i32 = i32::MAX - 7;

/// The next action of a login.
#[derive(PartialEq, Eq)]
pub enum LoginStep {
    /// Send this frame, which has its length prefix, and pass the response to [`Login::on_response`].
    Send(Vec<u8>),
    /// The connection is authenticated.
    Done {
        /// The broker closes the connection at the first request after this time, unless a new login comes first.
        session_lifetime_ms: Option<Millis>,
    },
}

/// Hides the frame, which may contain a password.
impl fmt::Debug for LoginStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoginStep::Send(_) => f.write_str("Send([hidden])"),
            LoginStep::Done { session_lifetime_ms } => {
                f.debug_struct("Done").field("session_lifetime_ms", session_lifetime_ms).finish()
            }
        }
    }
}

/// A failed login. Text from the broker is shortened and has no control characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginError {
    /// The listener does not offer the mechanism. These are the mechanisms that it offers.
    UnsupportedMechanism(Vec<String>),
    /// The listener does not use SASL. A broker gives the same answer to a re-authentication that it does not expect.
    NotASaslListener,
    /// The broker rejected the credentials with this message.
    Refused(String),
    /// The broker broke the protocol, or the mechanism cannot carry the credentials.
    Protocol(String),
}

impl fmt::Display for LoginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoginError::UnsupportedMechanism(enabled) => {
                write!(f, "the listener does not offer this SASL mechanism; it offers {}", enabled.join(", "))
            }
            LoginError::NotASaslListener => f.write_str("the listener does not use SASL"),
            LoginError::Refused(message) => write!(f, "the broker refused the login: {message}"),
            LoginError::Protocol(reason) => write!(f, "the SASL exchange failed: {reason}"),
        }
    }
}

impl std::error::Error for LoginError {}

/// One login. No other request may be in flight on the connection until it has ended.
pub struct Login {
    mechanism: Mechanism,
    client_id: String,
    correlation_id: i32,
    handshake_version: i16,
    authenticate_version: i16,
    state: State,
}

enum State {
    /// Waits for the SaslHandshake response, with the result of [`Client::start`].
    Handshake(Result<(Client, Vec<u8>), String>),
    /// Waits for a SaslAuthenticate response.
    Exchange(Client),
    /// Waits for a token without a response header, which follows SaslHandshake v0 (before KIP-152).
    BareExchange(Client),
    Ended,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

impl Login {
    /// `secret` is the password, or the token for OAUTHBEARER. `nonce` must be random, and new for each login.
    pub fn new(
        mechanism: Mechanism,
        username: &str,
        secret: &str,
        extensions: &[(String, String)],
        nonce: [u8; 24],
        client_id: &str,
    ) -> Login {
        Login::starting(mechanism, Client::start(mechanism, username, secret, extensions, nonce), client_id)
    }

    /// A Kerberos login. `token` is the first token of `context`, and must ask for mutual authentication.
    pub fn gssapi(context: Box<dyn GssContext>, token: Vec<u8>, client_id: &str) -> Login {
        Login::starting(Mechanism::Gssapi, Ok((Client::gssapi(context), token)), client_id)
    }

    fn starting(mechanism: Mechanism, start: Result<(Client, Vec<u8>), String>, client_id: &str) -> Login {
        Login {
            mechanism,
            client_id: client_id.to_owned(),
            correlation_id: CORRELATION_ID_MIN,
            handshake_version: VERSION,
            authenticate_version: VERSION,
            state: State::Handshake(start),
        }
    }

    /// Keeps to the versions that `connection` has negotiated, which Kafka before 2.2 needs.
    #[must_use]
    pub fn with_versions_of(mut self, connection: &Connection) -> Login {
        self.handshake_version = connection.version_of::<SaslHandshake>().unwrap_or(VERSION).min(VERSION);
        self.authenticate_version = connection.version_of::<SaslAuthenticate>().unwrap_or(VERSION).min(VERSION);
        self
    }

    /// The refusal that a lost connection stands for now, if the broker has no other way to refuse.
    pub fn refusal_by_disconnect(&self) -> Option<LoginError> {
        let message = "the connection ended, which is how Kafka 0.11 rejects credentials";
        matches!(self.state, State::BareExchange(_)).then(|| LoginError::Refused(message.to_owned()))
    }

    /// The SaslHandshake request, with its length prefix.
    pub fn first_frame(&mut self) -> Vec<u8> {
        let request = SaslHandshakeRequest { mechanism: self.mechanism.name().into() };
        write_request::<SaslHandshake>(&request, self.handshake_version, self.correlation_id, &self.client_id)
            .into_bytes()
    }

    /// Handles the response to the last frame. `frame` excludes the length prefix.
    ///
    /// # Errors
    /// [`LoginError`], after which the connection must be closed.
    pub fn on_response(&mut self, frame: &[u8]) -> Result<LoginStep, LoginError> {
        let (client, token) = match std::mem::replace(&mut self.state, State::Ended) {
            State::Handshake(start) => {
                let response = self.read::<SaslHandshake>(frame, self.handshake_version)?;
                match ErrorCode::from_code(response.error_code) {
                    ErrorCode::None => start.map_err(LoginError::Protocol)?,
                    ErrorCode::UnsupportedSaslMechanism => {
                        let enabled = response.mechanisms.iter().map(|name| excerpt(name)).collect();
                        return Err(LoginError::UnsupportedMechanism(enabled));
                    }
                    ErrorCode::IllegalSaslState => return Err(LoginError::NotASaslListener),
                    code => return Err(LoginError::Protocol(format!("SaslHandshake returned {code}"))),
                }
            }
            State::Exchange(client) => {
                let response = self.read::<SaslAuthenticate>(frame, self.authenticate_version)?;
                let message = response.error_message.as_deref().filter(|message| !message.is_empty());
                match ErrorCode::from_code(response.error_code) {
                    ErrorCode::None => {}
                    code @ ErrorCode::SaslAuthenticationFailed => {
                        return Err(LoginError::Refused(excerpt(message.unwrap_or(code.name()))));
                    }
                    code => return Err(LoginError::Protocol(format!("SaslAuthenticate returned {code}"))),
                }
                let Some(next) = client.step(&response.auth_bytes).map_err(LoginError::Protocol)? else {
                    let lifetime_ms = response.session_lifetime_ms;
                    return Ok(LoginStep::Done { session_lifetime_ms: (lifetime_ms > 0).then_some(lifetime_ms) });
                };
                next
            }
            State::BareExchange(client) if client.expects_no_token() => {
                self.read::<ApiVersions>(frame, 0)?;
                return Ok(LoginStep::Done { session_lifetime_ms: None });
            }
            State::BareExchange(client) => match client.step(frame).map_err(LoginError::Protocol)? {
                Some(next) => next,
                None => return Ok(LoginStep::Done { session_lifetime_ms: None }),
            },
            State::Ended => return Err(LoginError::Protocol("a response arrived after the login ended".to_owned())),
        };
        self.correlation_id += 1;
        if self.handshake_version == 0 {
            return Ok(self.send_bare(client, &token));
        }

        self.state = State::Exchange(client);
        let request = SaslAuthenticateRequest { auth_bytes: token.into() };
        let writer = write_request::<SaslAuthenticate>(
            &request,
            self.authenticate_version,
            self.correlation_id,
            &self.client_id,
        );
        Ok(LoginStep::Send(writer.into_bytes()))
    }

    fn send_bare(&mut self, client: Client, token: &[u8]) -> LoginStep {
        let mut writer = Writer::new();
        writer.u32(token.len() as u32);
        writer.put(token);
        if client.expects_no_token() {
            // The broker accepts this token in silence, so only the response to a request shows that it has.
            let request = ApiVersionsRequest::default();
            writer.put(&write_request::<ApiVersions>(&request, 0, self.correlation_id, &self.client_id).into_bytes());
        }

        self.state = State::BareExchange(client);
        LoginStep::Send(writer.into_bytes())
    }

    fn read<'a, A: Api>(&self, frame: &'a [u8], version: i16) -> Result<A::Response<'a>, LoginError> {
        let invalid =
            |error: WireError| LoginError::Protocol(format!("cannot decode the {} response: {error}", A::NAME));
        // These versions have no tagged fields, so the header is only the correlation id.
        let mut reader = Reader::new(frame);
        let received = reader.i32().map_err(invalid)?;
        let expected = self.correlation_id;
        if received != expected {
            let reason = format!("received a response with correlation id {received}, expected {expected}");
            return Err(LoginError::Protocol(reason));
        }
        A::Response::<'a>::read_prefix(&frame[reader.position()..], version).map_err(invalid)
    }
}
