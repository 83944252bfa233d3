//! The kinds of reasons for closing a connection.

use std::fmt;

/// Why the node closes a connection. It displays as the start of the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseKind {
    /// A Produce request with acks=0 has failed, and there is no response to say so.
    FailedProduce,
    /// The controller has not answered a forwarded request.
    ForwardingTimeout,
    /// SASL authentication has failed.
    FailedLogin,
    /// A request is malformed, or cannot be answered.
    InvalidRequest,
    /// The broker's metadata may be stale, and the client keeps asking for it.
    StaleMetadata,
    /// The SCRAM user of the connection was deleted, or its delegation token has expired.
    RevokedLogin,
}

impl fmt::Display for CloseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CloseKind::FailedProduce => "produce with acks=0 failed",
            CloseKind::ForwardingTimeout => "forwarded request timed out",
            CloseKind::FailedLogin => "SASL authentication failed",
            CloseKind::InvalidRequest => "invalid request",
            CloseKind::StaleMetadata => "metadata may be stale",
            CloseKind::RevokedLogin => "the login was revoked",
        })
    }
}
