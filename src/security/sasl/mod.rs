//! SASL mechanisms without I/O: GSSAPI, PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER.
//!
//! A [`Server`] and a [`Client`] exchange opaque tokens. `kq::api::authenticate` and `kq::client::Login` put the tokens
//! into Kafka's frames.

mod client;
mod decoy;
mod entropy;
mod gs2;
mod gssapi;
mod oauthbearer;
mod plain;
pub mod scram;
mod server;

pub use client::Client;
pub use decoy::{CredentialForms, Decoys};
pub use entropy::Entropy;
pub use gssapi::{AcceptedTicket, GssAcceptor, GssContext};
pub use server::{Failure, Server, Step, Users};

use kq_base::types::Millis;
use std::fmt;

/// Checks OAUTHBEARER tokens. The daemon implements it, because the keys come from the network.
pub trait TokenValidator: fmt::Debug + Send + Sync {
    /// Checks a token's signature and claims against the settings of a listener. It must not block.
    ///
    /// # Errors
    /// The reason for the audit log, which must not contain the token. The client does not see it.
    fn validate(&self, listener: usize, token: &str, wall_clock: Millis) -> Result<ValidToken, String>;
}

/// The claims of an accepted OAUTHBEARER token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidToken {
    /// The user name.
    pub subject: String,
    /// The wall-clock time at which the token, and with it the session, expires.
    pub expires_at: Millis,
}

#[cfg(test)]
mod tests;
