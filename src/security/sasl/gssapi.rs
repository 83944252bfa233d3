//! GSSAPI (RFC 4752) without a security layer. The daemon supplies Kerberos, which needs files and randomness.

use super::Failure;
use kq_base::types::Millis;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};

/// The server's offer and the client's choice: the bit for "no security layer", and a maximum message size of 0.
const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

/// One side of a Kerberos security context. Errors are reasons that the other side may see.
pub trait GssContext: fmt::Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Verifies the server's reply to this client's first token.
    ///
    /// # Errors
    /// Fails unless the reply proves that the server has the service's key.
    fn verify_reply(&mut self, token: &[u8]) -> Result<(), String>;

    /// Adds a checksum to a message.
    ///
    /// # Errors
    /// Fails if the key is unusable.
    fn wrap(&self, message: &[u8]) -> Result<Vec<u8>, String>;

    /// Returns the message in a token of the other side.
    ///
    /// # Errors
    /// Fails if the token is malformed or altered.
    fn unwrap(&self, token: &[u8]) -> Result<Vec<u8>, String>;
}

/// Checks Kerberos tickets.
pub trait GssAcceptor: fmt::Debug + Send + Sync {
    /// Checks a client's first token against the keytab of a listener. It must not block.
    ///
    /// # Errors
    /// The reason, for the client and the audit log.
    fn accept(&self, listener: usize, token: &[u8], wall_clock: Millis) -> Result<AcceptedTicket, String>;
}

/// The result of a valid first token.
#[derive(Debug)]
pub struct AcceptedTicket {
    /// The user name to which the client's principal maps.
    pub user: String,
    /// The server's proof, if the client asks for mutual authentication.
    pub reply: Option<Vec<u8>>,
    /// The server's side of the context.
    pub context: Box<dyn GssContext>,
}

impl AcceptedTicket {
    pub(super) fn offer(&self) -> Result<Vec<u8>, Failure> {
        self.context.wrap(&NO_SECURITY_LAYER).map_err(|why| self.failure(&why))
    }

    /// An authorization id may follow the choice. It is ignored, so a client is always the owner of its ticket.
    pub(super) fn check_choice(&self, token: &[u8]) -> Result<(), Failure> {
        match self.context.unwrap(token).map_err(|why| self.failure(&why))?[..] {
            [1, _, _, _, ..] => Ok(()),
            _ => Err(self.failure("the client chose a SASL security layer (hint: use SASL_SSL for encryption)")),
        }
    }

    fn failure(&self, reason: &str) -> Failure {
        Failure::disclosed(Some(&self.user), reason)
    }
}

/// The client's response to the server's offer.
pub(super) fn choose(context: &dyn GssContext, offer: &[u8]) -> Result<Vec<u8>, String> {
    match context.unwrap(offer)?[..] {
        [layers, _, _, _] if layers & 1 != 0 => context.wrap(&NO_SECURITY_LAYER),
        _ => Err("the broker requires a SASL security layer".to_owned()),
    }
}
