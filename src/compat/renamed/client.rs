//! Deprecated names that released code still uses. Each is exported at its original path.

#[deprecated(note = "renamed to `Response`")]
pub use crate::client::Response as Answer;
