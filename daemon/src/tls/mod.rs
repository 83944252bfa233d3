//! TLS: key stores and trust stores, rustls configurations, and the threads that encrypt connections.
//!
//! A TLS thread performs a connection's handshake and then relays between the TCP socket and one end of a Unix socket
//! pair. The event loop uses the other end like any socket, so handshakes and encryption never stall it.

mod certificate;
mod config;
mod contexts;
mod der;
mod error;
mod jks;
mod pem;
mod pkcs12;
mod relay;
mod store;
#[cfg(test)]
mod tests;
mod threads;
mod verifier;

pub use certificate::subject;
pub use config::client_config;
pub use error::{TlsError, explain};

pub(crate) use contexts::{Contexts, Target};
pub(crate) use store::{load_identity, load_trusted};
pub(crate) use threads::{Relays, failed_handshakes};
