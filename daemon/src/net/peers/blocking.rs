//! Blocking connections to other nodes, with TLS and SASL, for the requests that precede the event loop and for
//! the sources of mirrors.

use super::authenticator::{CLIENT_ID, new_login};
use crate::{kerberos, oauth, tls};
use kq::client::{LoginStep, frame_length};
use kq::config::BrokerSettings;
use kq::config::security::{ClientSecurity, Credentials, EndpointOptions, Secret};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

const RESERVED_BYTES_MAX: usize = 16 << 20;

/// A plaintext or TLS connection.
pub trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

/// The stores and credentials for connections to one kind of listener.
pub struct Connector {
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<Credentials>,
    /// The password or the token.
    secret: Option<Secret>,
}

impl Connector {
    /// # Errors
    /// Fails if a store cannot be loaded or no OAuth token can be obtained.
    pub fn new(security: &ClientSecurity) -> Result<Connector, String> {
        Connector::with_options(security, &EndpointOptions::default())
    }

    /// Like [`Connector::new`], for a connection to brokers or controllers, whose OAuth options are in `settings`.
    pub fn for_node(settings: &BrokerSettings, security: &ClientSecurity) -> Result<Connector, String> {
        match &security.sasl {
            Some(Credentials::OAuth(client)) => Connector::with_options(security, &settings.token_options(client)),
            _ => Connector::new(security),
        }
    }

    pub(crate) fn with_options(security: &ClientSecurity, options: &EndpointOptions) -> Result<Connector, String> {
        let tls = security.tls.as_ref().map(tls::client_config).transpose().map_err(|error| error.to_string())?;
        let secret = match &security.sasl {
            Some(Credentials::Password { password, .. } | Credentials::DelegationToken { hmac: password, .. }) => {
                Some(password.clone())
            }
            Some(Credentials::OAuth(client)) => Some(oauth::fetch_token_with(client, options)?),
            Some(Credentials::Kerberos(_)) | None => None,
        };
        Ok(Connector { tls, sasl: security.sasl.clone(), secret })
    }

    /// A connector that performs only the TLS handshake.
    pub fn with_tls(config: Arc<ClientConfig>) -> Connector {
        Connector { tls: Some(config), sasl: None, secret: None }
    }

    /// Whether connections use TLS or SASL.
    pub fn is_secure(&self) -> bool {
        self.tls.is_some() || self.sasl.is_some()
    }

    /// Performs the TLS handshake and the login on a new connection to `host`.
    ///
    /// # Errors
    /// Returns the reason why one of them failed.
    pub fn authenticate(&self, mut tcp: TcpStream, host: &str) -> Result<Box<dyn Stream>, String> {
        let mut stream: Box<dyn Stream> = match &self.tls {
            Some(config) => {
                let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
                    .map_err(|_| "the hostname is not valid for TLS")?;
                let mut session = ClientConnection::new(Arc::clone(config), name).map_err(|e| tls::explain(&e))?;
                session.complete_io(&mut tcp).map_err(|e| format!("the TLS handshake failed: {}", describe(&e)))?;
                Box::new(StreamOwned::new(session, tcp))
            }
            None => Box::new(tcp),
        };
        let login = match (&self.sasl, &self.secret) {
            (Some(Credentials::Kerberos(login)), _) => Some(kerberos::start_login(login, host, CLIENT_ID)?),
            (Some(credentials), Some(secret)) => Some(new_login(credentials, secret)?),
            _ => None,
        };
        if let Some(mut login) = login {
            let mut step = LoginStep::Send(login.first_frame());
            while let LoginStep::Send(frame) = step {
                step = login.on_response(&exchange(&mut *stream, &frame)?).map_err(|error| error.to_string())?;
            }
        }
        Ok(stream)
    }
}

/// Sends a frame and reads the next one.
///
/// # Errors
/// Fails if the connection closes or times out first.
pub fn exchange(stream: &mut dyn Stream, frame: &[u8]) -> Result<Vec<u8>, String> {
    stream.write_all(frame).map_err(|e| describe(&e))?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).map_err(|e| describe(&e))?;
    let length = frame_length(length).map_err(|error| error.to_string())?;
    // The length may be a stranger's bytes, so memory beyond this is taken only as the response arrives.
    let mut response = Vec::with_capacity(length.min(RESERVED_BYTES_MAX));
    Read::take(stream, length as u64).read_to_end(&mut response).map_err(|e| describe(&e))?;
    if response.len() == length { Ok(response) } else { Err(describe(&io::Error::from(ErrorKind::UnexpectedEof))) }
}

fn describe(error: &io::Error) -> String {
    match (error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()), error.kind()) {
        (Some(inner), _) => tls::explain(inner),
        (None, ErrorKind::UnexpectedEof) => "the connection was closed".to_owned(),
        (None, ErrorKind::WouldBlock) => "no response arrived in time".to_owned(),
        (None, _) => error.to_string(),
    }
}
