//! OAUTHBEARER (KIP-768): validates clients' tokens against a JWKS, and obtains tokens from an identity provider.

mod client;
mod endpoint;
mod jwk;
mod jwks;
mod signature;
#[cfg(test)]
mod tests;
mod validator;

pub use client::{fetch_token, fetch_token_with};

pub(crate) use client::Tokens;
pub(crate) use endpoint::{http_client, with_causes};
pub(crate) use validator::start_validator;
