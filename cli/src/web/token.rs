//! Identifiers that cannot be guessed, and need no escaping in URLs, cookies and pages.

use aws_lc_rs::digest::{Context, SHA256};
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kq_cli_base::failure::Failure;

const TOKEN_BYTES: usize = 18;

/// # Errors
/// If the system has no source of randomness.
pub(super) fn random() -> Result<String, Failure> {
    let mut bytes = [0; TOKEN_BYTES];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| Failure::new("IO", "cannot read random bytes for the console's token"))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// The same texts always give the same identifier.
pub(super) fn digest<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let mut context = Context::new(&SHA256);
    for text in texts {
        context.update(&text.len().to_be_bytes());
        context.update(text.as_bytes());
    }
    URL_SAFE_NO_PAD.encode(context.finish())
}
