//! The kinds of reasons in [`Effect::Close`](super::Effect::Close). The effect has only a text, so a reason starts with
//! the name of its kind.

use std::fmt;

/// Why the node closes a connection, if not for an invalid request. It displays as the start of the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CloseKind {
    /// A Produce request with acks=0 has failed, and there is no response to say so.
    FailedProduce,
    /// The controller has not answered a forwarded request.
    ForwardingTimeout,
    /// SASL authentication has failed.
    FailedLogin,
}

impl CloseKind {
    /// The kind of a reason, or `None` for an invalid request.
    pub fn of(reason: &str) -> Option<CloseKind> {
        let all = [CloseKind::FailedProduce, CloseKind::ForwardingTimeout, CloseKind::FailedLogin];
        all.into_iter().find(|kind| reason.starts_with(kind.prefix()))
    }

    fn prefix(self) -> &'static str {
        match self {
            CloseKind::FailedProduce => "produce with acks=0 failed",
            CloseKind::ForwardingTimeout => "forwarded request timed out",
            CloseKind::FailedLogin => "SASL authentication failed",
        }
    }
}

impl fmt::Display for CloseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.prefix())
    }
}
