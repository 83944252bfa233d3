//! The exchanges that precede a connection's requests: version negotiation and the SASL login.
//!
//! The caller's `exchange` sends a frame, and returns the response without its length prefix.

use crate::random::Random;
use kq::client::{ClientError, Connection, Handshake, Login, LoginError, LoginStep};
use kq_base::types::Millis;
use kq_config::security::{Credentials, Secret};
use kq_security::sasl::scram::token_extensions;

/// Negotiates the API versions of the `connection` in `link`, with an older ApiVersions if needed (KIP-511).
///
/// # Errors
/// The outer error is that of `exchange`. The inner one is a refusal or a malformed response.
pub fn negotiate<L, E>(
    link: &mut L,
    connection: impl Fn(&mut L) -> &mut Connection,
    mut exchange: impl FnMut(&mut L, &[u8]) -> Result<Vec<u8>, E>,
) -> Result<Result<(), ClientError>, E> {
    let mut request = connection(link).negotiate();
    loop {
        let response = exchange(link, &request)?;
        match connection(link).negotiated(response) {
            Ok(Handshake::Resend(older)) => request = older,
            Ok(Handshake::Ready) => return Ok(Ok(())),
            Err(error) => return Ok(Err(error)),
        }
    }
}

/// Performs a login, and returns the session's lifetime if it has one (KIP-368).
///
/// # Errors
/// The outer error is that of `exchange`. The inner one is a refusal or a malformed response.
pub fn log_in<E>(
    mut login: Login,
    mut exchange: impl FnMut(&[u8]) -> Result<Vec<u8>, E>,
) -> Result<Result<Option<Millis>, LoginError>, E> {
    let mut request = login.first_frame();
    loop {
        let response = match exchange(&request) {
            Ok(response) => response,
            Err(error) => return login.refusal_by_disconnect().map(Err).ok_or(error),
        };
        match login.on_response(&response) {
            Ok(LoginStep::Send(next)) => request = next,
            Ok(LoginStep::Done { session_lifetime_ms }) => return Ok(Ok(session_lifetime_ms)),
            Err(error) => return Ok(Err(error)),
        }
    }
}

/// Creates the client side of a login whose `secret` is a password or a token.
///
/// # Errors
/// Fails if no random nonce is available.
pub fn new_login(credentials: &Credentials, secret: &Secret, client_id: &str) -> Result<Login, String> {
    let (username, extensions) = match credentials {
        Credentials::Password { username, .. } => (username.as_str(), Vec::new()),
        Credentials::DelegationToken { id, .. } => (id.as_str(), token_extensions()),
        Credentials::OAuth(client) => ("", client.extensions.clone()),
        Credentials::Kerberos(_) => unreachable!("a Kerberos login has no secret"),
    };
    let nonce = Random::open()?.bytes::<24>()?;
    Ok(Login::new(credentials.mechanism(), username, secret.expose(), &extensions, nonce, client_id))
}
