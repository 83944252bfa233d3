//! TLS: key stores and trust stores, rustls configurations, and the encryption of connections.
//!
//! A connection has a [`Session`], which the event loop lends to other threads for the handshake and for bulk data.

mod aws_lc;
mod certificate;
mod config;
mod contexts;
mod der;
mod error;
mod jks;
mod pem;
mod pkcs12;
mod pkcs7;
mod rules;
mod session;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod trust;
mod verifier;

pub use certificate::{expiries, subject};
pub use config::client_config;
pub use error::{TlsError, explain};
pub use verifier::verify_server_certificate;

pub use config::webpki_client_config;
pub use contexts::{Contexts, Target};
pub use session::{Received, Session, failed_handshakes};
pub use store::{check_cert_file_size, load_identity, load_trusted, webpki_roots};
