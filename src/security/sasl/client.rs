//! The client's side of a SASL exchange, for every mechanism.

use super::scram::{self, ClientExchange};
use super::{GssContext, gssapi, oauthbearer, plain};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kq_config::security::Mechanism;

/// One exchange. It holds secrets, and therefore does not implement `Debug`.
pub struct Client(State);

enum State {
    Plain,
    ScramFirst(ClientExchange),
    ScramFinal { server_signature: Vec<u8> },
    OAuth,
    OAuthRejected,
    GssapiReply(Box<dyn GssContext>),
    GssapiOffer(Box<dyn GssContext>),
    GssapiEnd,
}

impl Client {
    /// Returns the client and its first token. `secret` is the password, or the token for OAUTHBEARER. Of the
    /// `extensions`, SCRAM sends only [`scram::token_extensions`]. Only SCRAM uses `nonce`, which must be random.
    ///
    /// # Errors
    /// The reason why the mechanism cannot carry these credentials.
    pub fn start(
        mechanism: Mechanism,
        username: &str,
        secret: &str,
        extensions: &[(String, String)],
        nonce: [u8; 24],
    ) -> Result<(Client, Vec<u8>), String> {
        Ok(match mechanism {
            Mechanism::Plain => (Client(State::Plain), plain::message(username, secret)?),
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => {
                let (exchange, token) =
                    ClientExchange::start(mechanism, username, secret, extensions, &URL_SAFE_NO_PAD.encode(nonce));
                (Client(State::ScramFirst(exchange)), token)
            }
            Mechanism::OAuthBearer => (Client(State::OAuth), oauthbearer::message(secret, extensions)?),
            Mechanism::Gssapi => return Err("GSSAPI needs a Kerberos ticket, not a password".to_owned()),
        })
    }

    /// A client whose context has made the first token, which asks for mutual authentication.
    pub fn gssapi(context: Box<dyn GssContext>) -> Client {
        Client(State::GssapiReply(context))
    }

    /// Whether the server has no token to send after this client's last one, not even an empty one.
    pub fn expects_no_token(&self) -> bool {
        matches!(self.0, State::GssapiEnd)
    }

    /// Processes the server's token. Returns the client and its next token, or `None` if the exchange has succeeded.
    ///
    /// # Errors
    /// The reason why the server's token is unacceptable.
    pub fn step(self, token: &[u8]) -> Result<Option<(Client, Vec<u8>)>, String> {
        match self.0 {
            State::Plain | State::OAuth | State::GssapiEnd if token.is_empty() => Ok(None),
            State::Plain => Err("the broker sent a challenge, which PLAIN does not have".to_owned()),
            State::ScramFirst(exchange) => {
                let (server_signature, token) = exchange.prove(token)?;
                Ok(Some((Client(State::ScramFinal { server_signature }), token)))
            }
            State::ScramFinal { server_signature } if scram::has_signature(token, &server_signature) => Ok(None),
            State::ScramFinal { .. } => {
                Err("the broker's SCRAM signature is wrong, so it does not have this user's credential".to_owned())
            }
            State::OAuth => Ok(Some((Client(State::OAuthRejected), vec![oauthbearer::SEPARATOR as u8]))),
            State::OAuthRejected => Err("the broker continued the exchange after rejecting the token".to_owned()),
            State::GssapiReply(mut context) => {
                context.verify_reply(token)?;
                Ok(Some((Client(State::GssapiOffer(context)), Vec::new())))
            }
            State::GssapiOffer(context) => Ok(Some((Client(State::GssapiEnd), gssapi::choose(&*context, token)?))),
            State::GssapiEnd => Err("the broker sent a challenge after the end of the GSSAPI exchange".to_owned()),
        }
    }
}
