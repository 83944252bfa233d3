//! The errors of the REST API. The first three digits of a code are the HTTP status.

use serde_json::{Value, json};
use std::fmt;

/// The most characters of a user's text that a message repeats.
const EXCERPT_CHARS_MAX: usize = 300;

/// A failed request, or a schema that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: u32,
    pub message: String,
}

impl Error {
    pub(crate) const SUBJECT_FORBIDDEN: u32 = 40301;
    pub const SUBJECT_NOT_FOUND: u32 = 40401;
    pub const VERSION_NOT_FOUND: u32 = 40402;
    pub const SCHEMA_NOT_FOUND: u32 = 40403;
    pub const SUBJECT_SOFT_DELETED: u32 = 40404;
    pub const SUBJECT_NOT_SOFT_DELETED: u32 = 40405;
    pub const VERSION_SOFT_DELETED: u32 = 40406;
    pub const VERSION_NOT_SOFT_DELETED: u32 = 40407;
    pub(crate) const CONFIG_NOT_FOUND: u32 = 40408;
    pub(crate) const MODE_NOT_FOUND: u32 = 40409;
    pub(crate) const INCOMPATIBLE: u32 = 40901;
    pub const INVALID_SCHEMA: u32 = 42201;
    pub(crate) const INVALID_VERSION: u32 = 42202;
    pub(crate) const INVALID_LEVEL: u32 = 42203;
    pub(crate) const INVALID_MODE: u32 = 42204;
    pub const NOT_PERMITTED: u32 = 42205;
    pub const REFERENCED: u32 = 42206;
    pub(crate) const INVALID_SUBJECT: u32 = 42208;
    pub const STORE: u32 = 50001;
    pub const TIMEOUT: u32 = 50002;

    pub fn new(code: u32, message: impl Into<String>) -> Error {
        Error { code, message: message.into() }
    }

    pub(crate) fn invalid_schema(why: impl fmt::Display) -> Error {
        Error::new(Error::INVALID_SCHEMA, format!("Invalid schema: {why}"))
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        let status = if self.code >= 10_000 { self.code / 100 } else { self.code };
        u16::try_from(status).unwrap_or(500)
    }

    /// The response body.
    pub fn to_json(&self) -> Value {
        json!({ "error_code": self.code, "message": self.message })
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// The beginning of a text that may be long.
pub(crate) fn excerpt(text: impl fmt::Display) -> String {
    let mut text = text.to_string();
    if let Some((end, _)) = text.char_indices().nth(EXCERPT_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}
