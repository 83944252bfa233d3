//! Builds rustls configurations from settings and stores.
//!
//! Sessions are never resumed, so every connection is checked against the current stores.

use super::store::{StoreFiles, Stores};
use super::verifier::{ClientVerifier, ServerVerifier};
use super::{TlsError, explain};
use kq_config::security::{ClientAuth, TlsSettings};
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection, SupportedCipherSuite,
    SupportedProtocolVersion,
};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// Reads the stores and builds a client's configuration. Without a trust store, it trusts the operating system's CAs.
///
/// # Errors
/// Fails if a store cannot be used, or if no supported cipher suite is enabled.
pub fn client_config(settings: &TlsSettings) -> Result<Arc<ClientConfig>, TlsError> {
    client(settings, &Stores::decode(settings, &StoreFiles::read(settings)?)?)
}

/// Like [`client_config`], but webpki must accept the server as well. A handshake with it explains the failures of a
/// library that verifies with webpki.
pub fn webpki_client_config(settings: &TlsSettings) -> Result<Arc<ClientConfig>, TlsError> {
    client_with(settings, &Stores::decode(settings, &StoreFiles::read(settings)?)?, ServerVerifier::with_webpki)
}

pub(super) fn client(settings: &TlsSettings, stores: &Stores) -> Result<Arc<ClientConfig>, TlsError> {
    client_with(settings, stores, std::convert::identity)
}

fn client_with(
    settings: &TlsSettings,
    stores: &Stores,
    adapt: fn(ServerVerifier) -> ServerVerifier,
) -> Result<Arc<ClientConfig>, TlsError> {
    let provider = provider(settings)?;
    let verifier = adapt(ServerVerifier::new(stores, &provider, settings.verify_hostname)?);
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(&provider))
        .map_err(failure)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match &stores.key {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(key)))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

pub(super) fn server(settings: &TlsSettings, stores: &Stores) -> Result<Arc<ServerConfig>, TlsError> {
    let no_key = || TlsError("a TLS listener needs a key store (hint: set ssl.keystore.location)".into());
    let key = stores.key.clone().ok_or_else(no_key)?;
    let provider = provider(settings)?;
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(&provider))
        .map_err(failure)?;
    let builder = if settings.client_auth == ClientAuth::None {
        builder.with_no_client_auth()
    } else {
        let required = settings.client_auth == ClientAuth::Required;
        builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(stores, &provider, required)?))
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.ignore_client_order = true;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Checks that a node with the stores `from` can connect to a node with the stores `to`, whatever their hostnames.
pub(super) fn check_connection(settings: &TlsSettings, from: &Stores, to: &Stores) -> Result<(), TlsError> {
    let settings = TlsSettings { verify_hostname: false, ..settings.clone() };
    handshake(client(&settings, from)?, server(&settings, to)?, ServerName::from(Ipv4Addr::LOCALHOST))
}

/// Performs a handshake in memory.
pub(super) fn handshake(
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    name: ServerName<'static>,
) -> Result<(), TlsError> {
    let mut sender = Connection::Client(ClientConnection::new(client, name).map_err(failure)?);
    let mut receiver = Connection::Server(ServerConnection::new(server).map_err(failure)?);
    while sender.wants_write() {
        let mut flight: Vec<u8> = Vec::new();
        while sender.wants_write() {
            sender.write_tls(&mut flight).map_err(|error| TlsError(error.to_string()))?;
        }
        let mut rest = flight.as_slice();
        while !rest.is_empty() {
            receiver.read_tls(&mut rest).map_err(|error| TlsError(error.to_string()))?;
            receiver.process_new_packets().map_err(failure)?;
        }
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

/// The crypto provider with the enabled cipher suites, in order of preference.
fn provider(settings: &TlsSettings) -> Result<Arc<CryptoProvider>, TlsError> {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    let supported: Vec<String> = provider.cipher_suites.iter().map(suite_name).collect();
    let rank = |suite: &SupportedCipherSuite| match settings.cipher_suites.as_slice() {
        // AES-128 is the fastest cipher on server processors.
        [] => Some(usize::from(!suite_name(suite).contains("AES_128"))),
        names => names.iter().position(|name| *name == suite_name(suite)),
    };
    provider.cipher_suites.retain(|suite| {
        let protocol = if *suite.version() == TLS13 { "TLSv1.3" } else { "TLSv1.2" };
        rank(suite).is_some() && settings.protocols.iter().any(|enabled| enabled == protocol)
    });
    provider.cipher_suites.sort_by_key(rank);
    if provider.cipher_suites.is_empty() {
        return Err(TlsError(format!(
            "ssl.cipher.suites names no supported suite for ssl.enabled.protocols (hint: choose from {})",
            supported.join(", ")
        )));
    }
    Ok(Arc::new(provider))
}

/// The protocol versions for which a cipher suite is enabled.
fn versions(provider: &CryptoProvider) -> Vec<&'static SupportedProtocolVersion> {
    let mut versions = vec![&TLS13, &TLS12];
    versions.retain(|version| provider.cipher_suites.iter().any(|suite| suite.version() == *version));
    versions
}

/// The IANA name, which Java uses too.
fn suite_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

fn failure(error: rustls::Error) -> TlsError {
    TlsError(explain(&error))
}
