//! OAUTHBEARER (KIP-768): validates clients' tokens against a JWKS, and obtains tokens from an identity provider.

mod client;
mod endpoint;
mod jwk;
mod jwks;
mod signature;
#[cfg(test)]
mod tests;
mod validator;

pub use client::fetch_token;

pub use client::Tokens;
pub use endpoint::{async_http_client, with_causes};
pub use validator::start_validator;
