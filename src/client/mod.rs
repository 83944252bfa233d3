//! Sans-I/O client side of the Kafka protocol.
//!
//! A [`Connection`] encodes requests at the highest common version and decodes responses in request order. A
//! [`Cluster`] caches brokers, topics and leaders. [`Retry`] computes the retry backoff. [`Login`] authenticates with
//! SASL. The caller owns the socket and the clock: `kq` uses blocking sockets and the daemon uses its event loop.

mod cluster;
mod connection;
mod login;
mod retry;

pub use cluster::{Broker, Cluster, Partition, Topic};
pub use connection::{Connection, Handshake, Response, Version};
pub use login::{Login, LoginError, LoginStep};
pub use retry::{Retry, Verdict, verdict};

use kq_base::types::ErrorCode;
use kq_base::wire::{STRING_BYTES_MAX, WireError};
use std::fmt;

/// Maximum response frame size in bytes. A larger length means that the port speaks another protocol.
pub(crate) const FRAME_BYTES_MAX: usize = 512 << 20;

/// An error encoding a request or decoding a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The broker does not support the API.
    NotServed {
        /// Kafka's name for the API.
        api: &'static str,
    },
    /// The client and the broker have no version in common that can carry the request.
    NoCommonVersion {
        /// Kafka's name for the API. If a field of the request limits the versions, its name follows.
        api: &'static str,
        /// The client's minimum and maximum version.
        ours: (i16, i16),
        /// The broker's minimum and maximum version.
        theirs: (i16, i16),
    },
    /// The broker rejected the ApiVersions request.
    Refused(ErrorCode),
    /// The response does not match the oldest in-flight request.
    OutOfOrder {
        /// The expected correlation id, or `None` if no request is in flight.
        expected: Option<i32>,
        /// The correlation id received.
        got: i32,
    },
    /// The frame length is negative or exceeds [`FRAME_BYTES_MAX`]. Usually the port is not a Kafka listener.
    FrameLength(i32),
    /// The response is malformed, or the request has a string that is too long.
    Wire {
        /// Kafka's name for the API.
        api: &'static str,
        error: WireError,
    },
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::NotServed { api } => write!(f, "the broker does not support {api}"),
            ClientError::NoCommonVersion { api, ours, theirs } => write!(
                f,
                "no common version of {api}: this client supports {} to {}, the broker supports {} to {}",
                ours.0, ours.1, theirs.0, theirs.1
            ),
            ClientError::Refused(code) => write!(f, "the broker refused to negotiate versions: {code}"),
            ClientError::OutOfOrder { expected: Some(expected), got } => {
                write!(f, "received a response with correlation id {got}, expected {expected}")
            }
            ClientError::OutOfOrder { expected: None, got } => {
                write!(f, "unexpected response with correlation id {got}")
            }
            ClientError::FrameLength(n) => {
                write!(f, "invalid frame length {n}: the port does not appear to be a Kafka listener")
            }
            ClientError::Wire { api, error: WireError::BadLength(bytes) } if *bytes > STRING_BYTES_MAX as i64 => {
                write!(f, "{api}: a name or value of {bytes} bytes exceeds the limit of {STRING_BYTES_MAX} bytes")
            }
            ClientError::Wire { api, error } => write!(f, "cannot decode the {api} response: {error}"),
        }
    }
}

impl std::error::Error for ClientError {}

/// Decodes and validates the length prefix of a frame.
///
/// # Errors
/// [`ClientError::FrameLength`].
pub fn frame_length(bytes: [u8; 4]) -> Result<usize, ClientError> {
    let length = i32::from_be_bytes(bytes);
    match usize::try_from(length) {
        Ok(n) if n <= FRAME_BYTES_MAX => Ok(n),
        _ => Err(ClientError::FrameLength(length)),
    }
}

#[cfg(test)]
mod tests;
