//! The server's side of a SASL exchange, for every mechanism.

use super::scram::{ScramCredential, ServerExchange};
use super::{AcceptedTicket, Decoys, Entropy, ValidToken, oauthbearer, plain};
use kq_base::types::Millis;
use kq_config::security::Mechanism;

/// The credentials that a listener accepts.
pub trait Users {
    /// The password of a PLAIN user.
    fn plain_password(&self, user: &str) -> Option<&str>;

    /// The stored credential of a SCRAM user.
    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential>;

    /// The source of the credentials that unknown SCRAM users are shown.
    fn decoys(&self) -> Decoys<'_>;

    /// The credential of a valid delegation token. Tokens have no stored salt, so `salt` offers one.
    fn delegation_token_credential(&self, _id: &str, _mechanism: Mechanism, _salt: &[u8]) -> Option<ScramCredential> {
        None
    }

    /// Checks an OAUTHBEARER token.
    ///
    /// # Errors
    /// The reason for the audit log.
    fn validate_token(&self, token: &str) -> Result<ValidToken, String>;

    /// Checks the first token of GSSAPI.
    ///
    /// # Errors
    /// The reason, for the client and the audit log.
    fn accept_ticket(&self, _token: &[u8]) -> Result<AcceptedTicket, String> {
        Err("the listener has no keytab".to_owned())
    }
}

/// A failed login. It never contains a password, a proof or a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The user name that the client gave, if the exchange got that far.
    pub user: Option<String>,
    /// The text for the client. It is the same for an unknown user and a wrong password.
    pub message: String,
    /// The text for the audit log.
    pub reason: String,
}

impl Failure {
    /// A failure whose reason the client may see, because it reveals nothing about the stored credentials.
    pub fn disclosed(user: Option<&str>, reason: &str) -> Failure {
        let message = format!("Authentication failed: {reason}");
        Failure { user: user.map(str::to_owned), message, reason: reason.to_owned() }
    }

    pub(super) fn bad_credentials(user: &str, is_known: bool, message: String) -> Failure {
        let reason = if is_known { "wrong password" } else { "unknown user" };
        Failure { user: Some(user.to_owned()), message, reason: reason.to_owned() }
    }

    /// Fails if the client asks to act as another user (CVE-2017-12610).
    pub(super) fn check_authorization_id(authorization_id: &str, user: &str) -> Result<(), Failure> {
        if authorization_id.is_empty() || authorization_id == user {
            return Ok(());
        }
        Err(Failure::disclosed(Some(user), "the authorization id differs from the user name"))
    }
}

/// The server's response to a token.
pub enum Step {
    /// Send the token, and pass the client's response to the server.
    Challenge(Server, Vec<u8>),
    /// The client is authenticated.
    Done {
        user: String,
        /// The wall-clock time at which the credential expires, if it does.
        expires_at: Option<Millis>,
        /// The last token to send. It may be empty.
        token: Vec<u8>,
    },
}

/// One exchange. Each step consumes it, so it cannot continue after a failure.
#[derive(Debug)]
pub struct Server {
    mechanism: Mechanism,
    state: State,
}

#[derive(Debug)]
enum State {
    Plain,
    ScramFirst {
        nonce: String,
    },
    ScramFinal(Box<ServerExchange>),
    OAuth,
    /// The error challenge is sent. The client must respond to it before the exchange fails (RFC 7628, section 3.2.3).
    OAuthRejected(Failure),
    GssapiTicket,
    /// The reply for mutual authentication is sent, to which the client responds with an empty token.
    GssapiReplied(AcceptedTicket),
    GssapiOffered(AcceptedTicket),
}

impl Server {
    /// A server that waits for the client's first token.
    pub fn new(mechanism: Mechanism, entropy: &mut Entropy) -> Server {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => State::ScramFirst { nonce: entropy.nonce() },
            Mechanism::OAuthBearer => State::OAuth,
            Mechanism::Gssapi => State::GssapiTicket,
        };
        Server { mechanism, state }
    }

    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Whether the client has named a delegation token, whose id the next step returns in place of a user name.
    pub fn uses_delegation_token(&self) -> bool {
        matches!(&self.state, State::ScramFinal(exchange) if exchange.is_token)
    }

    /// The failure that the next step will return whatever the client sends, if the client has been sent an error.
    pub fn pending_failure(&self) -> Option<&Failure> {
        if let State::OAuthRejected(failure) = &self.state { Some(failure) } else { None }
    }

    /// Processes the client's next token.
    ///
    /// # Errors
    /// [`Failure`] if the token is malformed or the credentials are wrong.
    pub fn step(self, token: &[u8], users: &dyn Users) -> Result<Step, Failure> {
        let Server { mechanism, state } = self;
        let text = str::from_utf8(token).map_err(|_| Failure::disclosed(None, "the SASL token is not UTF-8"));
        let challenge = |state: State, token: Vec<u8>| Step::Challenge(Server { mechanism, state }, token);
        let offer = |ticket: AcceptedTicket| ticket.offer().map(|token| challenge(State::GssapiOffered(ticket), token));
        match state {
            State::Plain => Ok(Step::Done { user: plain::verify(text?, users)?, expires_at: None, token: Vec::new() }),
            State::ScramFirst { nonce } => {
                let (exchange, token) = ServerExchange::start(mechanism, text?, &nonce, users)?;
                Ok(challenge(State::ScramFinal(Box::new(exchange)), token))
            }
            State::ScramFinal(exchange) => {
                let (user, token) = exchange.finish(mechanism, text?, users)?;
                Ok(Step::Done { user, expires_at: None, token })
            }
            State::OAuth => {
                let malformed = || Failure::disclosed(None, "invalid OAUTHBEARER client response");
                let (authorization_id, token) = oauthbearer::parse(text?).ok_or_else(malformed)?;
                match users.validate_token(token) {
                    Ok(ValidToken { subject, expires_at }) => {
                        Failure::check_authorization_id(&authorization_id, &subject)?;
                        Ok(Step::Done { user: subject, expires_at: Some(expires_at), token: Vec::new() })
                    }
                    Err(reason) => {
                        let failure = Failure { user: None, message: oauthbearer::INVALID_TOKEN.to_owned(), reason };
                        Ok(challenge(State::OAuthRejected(failure), oauthbearer::INVALID_TOKEN.as_bytes().to_vec()))
                    }
                }
            }
            State::OAuthRejected(failure) => Err(failure),
            State::GssapiTicket => {
                let mut ticket = users.accept_ticket(token).map_err(|why| Failure::disclosed(None, &why))?;
                match ticket.reply.take() {
                    Some(reply) => Ok(challenge(State::GssapiReplied(ticket), reply)),
                    None => offer(ticket),
                }
            }
            State::GssapiReplied(ticket) => offer(ticket),
            State::GssapiOffered(ticket) => {
                ticket.check_choice(token)?;
                // As in Kafka, the session outlives the ticket.
                Ok(Step::Done { user: ticket.user, expires_at: None, token: Vec::new() })
            }
        }
    }
}
