//! TLS: key stores and trust stores, rustls configurations, and the encryption of connections.
//!
//! An accepted connection has a [`Session`], which the event loop lends to other threads for the handshake and for bulk
//! data. A connection to another node has a relay: a TLS thread copies between the TCP socket and a Unix socket pair,
//! whose other end the event loop uses like any socket.

mod certificate;
mod config;
mod contexts;
mod der;
mod error;
mod failures;
mod jks;
mod pem;
mod pkcs12;
mod relay;
mod session;
mod store;
#[cfg(test)]
mod tests;
mod threads;
mod verifier;

pub use certificate::subject;
pub use config::client_config;
pub use error::{TlsError, explain};

pub(crate) use contexts::{Contexts, Target};
pub(crate) use failures::failed_handshakes;
pub(crate) use session::{Received, Session};
pub(crate) use store::{load_identity, load_trusted};
pub(crate) use threads::Relays;
