//! PLAIN (RFC 4616): an authorization id, a user name and a password in one message.

use super::{Failure, Users};
use aws_lc_rs::digest::{SHA256, digest};
use subtle::ConstantTimeEq;

/// The client's only message.
pub(super) fn message(user: &str, password: &str) -> Result<Vec<u8>, String> {
    if [user, password].iter().any(|field| field.is_empty() || field.contains('\0')) {
        return Err("PLAIN needs a user name and a password that are not empty and contain no NUL".to_owned());
    }
    Ok(format!("\0{user}\0{password}").into_bytes())
}

/// Checks the client's message and returns the user name.
pub(super) fn verify(message: &str, users: &dyn Users) -> Result<String, Failure> {
    let fields: Vec<&str> = message.splitn(4, '\0').collect();
    let [authorization_id, user, password] = fields[..] else {
        return Err(Failure::disclosed(None, "a PLAIN message must have three fields"));
    };
    if user.is_empty() || password.is_empty() {
        return Err(Failure::disclosed(None, "the user name or the password is empty"));
    }
    Failure::check_authorization_id(authorization_id, user)?;
    let expected = users.plain_password(user);
    // Comparing digests hides the length of the password, and an unknown user costs the same work.
    let hash = |text: &str| digest(&SHA256, text.as_bytes());
    let is_equal = bool::from(hash(password).as_ref().ct_eq(hash(expected.unwrap_or_default()).as_ref()));
    if is_equal && expected.is_some() {
        return Ok(user.to_owned());
    }
    let message = "Authentication failed: Invalid username or password".to_owned();
    Err(Failure::bad_credentials(user, expected.is_some(), message))
}
