//! Authenticates a node's blocking connections with TLS and SASL.

use super::blocking::exchange;
use super::frame::describe;
use super::{Stream, log_in, negotiate, new_login, tls_session};
use crate::{kerberos, oauth, tls};
use kq::client::Connection;
use kq_config::BrokerSettings;
use kq_config::security::{ClientSecurity, Credentials, EndpointOptions, OAuthClient, Secret};
use rustls::ClientConfig;
use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use kq::api::old_peers::NODE_CLIENT_ID;

/// The stores and credentials for connections to one kind of listener.
pub struct Connector {
    tls: Option<Arc<ClientConfig>>,
    sasl: Option<Credentials>,
    /// The password or the token.
    secret: Option<Secret>,
}

impl Connector {
    /// Like [`Connector::new`], for a connection to brokers or controllers, whose OAuth options are in `settings`.
    pub fn for_node(settings: &BrokerSettings, security: &ClientSecurity) -> Result<Connector, String> {
        let is_own = |client: &OAuthClient| matches!(&security.sasl, Some(Credentials::OAuth(own)) if own == client);
        match settings.security.token_options.iter().find(|(client, _)| is_own(client)) {
            Some((_, options)) => Connector::new(security, options),
            None => Connector::new(security, &EndpointOptions::default()),
        }
    }

    /// # Errors
    /// Fails if a store cannot be loaded or no OAuth token can be obtained.
    pub fn new(security: &ClientSecurity, options: &EndpointOptions) -> Result<Connector, String> {
        let tls = security.tls.as_ref().map(tls::client_config).transpose().map_err(|error| error.to_string())?;
        let secret = match &security.sasl {
            Some(Credentials::Password { password, .. } | Credentials::DelegationToken { hmac: password, .. }) => {
                Some(password.clone())
            }
            Some(Credentials::OAuth(client)) => Some(oauth::fetch_token(client, options)?),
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

    /// Performs the TLS handshake and the login on a new connection to `host`. `timeout` limits the handshake, and
    /// each later read and write.
    ///
    /// # Errors
    /// Returns the reason why one of them failed.
    pub fn authenticate(&self, socket: TcpStream, host: &str, timeout: Duration) -> Result<Stream, String> {
        socket.set_write_timeout(Some(timeout)).map_err(unconfigured)?;
        let mut stream = Stream::new(socket, self.tls.as_ref().map(|config| tls_session(config, host)).transpose()?);
        let finished = stream.finish_handshake(Instant::now() + timeout).and_then(|()| stream.flush());
        finished.map_err(|error| format!("the TLS handshake failed: {}", describe(&error)))?;
        stream.socket().set_read_timeout(Some(timeout)).map_err(unconfigured)?;
        let login = match (&self.sasl, &self.secret) {
            (Some(Credentials::Kerberos(login)), _) => kerberos::start_login(login, host, NODE_CLIENT_ID)?,
            (Some(credentials), Some(secret)) => new_login(credentials, secret, NODE_CLIENT_ID)?,
            _ => return Ok(stream),
        };

        // A mirror's source may be too old for the usual versions of a login.
        let mut connection = Connection::new(NODE_CLIENT_ID, ("kqd", env!("CARGO_PKG_VERSION")));
        negotiate(&mut connection, |connection| connection, |_, frame| exchange(&mut stream, frame))?
            .map_err(|error| error.to_string())?;

        let login = login.with_versions_of(&connection);
        log_in(login, |frame| exchange(&mut stream, frame))?.map_err(|error| error.to_string())?;
        Ok(stream)
    }
}

pub(super) fn unconfigured(error: io::Error) -> String {
    format!("cannot configure the socket: {error}")
}
