//! The messages between the event loop and a processor.

use super::Connection;
use crate::disk::RealFile;
use crate::net::admission::Admission;
use crate::net::outbound::Part;
use kq_base::record::ValidationSummary;
use kq_base::types::ConnId;
use kq_config::BrokerSettings;
use kq_step::VerifiedFetch;
use kq_storage::SharedBytes;
use std::ops::Range;
use std::sync::Arc;

/// From the event loop to a processor.
pub(crate) enum Command {
    Adopt(Box<Connection>),
    /// Ignored if the processor does not have the connection.
    For(ConnId, Action),
    Configure(Arc<BrokerSettings>),
}

/// A command for one connection.
#[derive(Debug)]
pub(crate) enum Action {
    /// No parts mean that the request has no response.
    Reply { slot: u64, parts: Vec<Part>, throttle_ms: u32 },
    /// Requests to another node.
    Send(Vec<Vec<u8>>),
    /// Sets the connection's stage. During the login, each of these lets one frame pass.
    Admit(Admission),
    /// Whether compressed batches may be decompressed for validation.
    Decompress(bool),
    /// An authorized follower fetches on this connection, so it never waits behind readers.
    ServeFollower,
    /// Answers [`Event::Cold`]: the range is in the page cache.
    Warmed,
    /// Answers [`Event::Cold`]: the range cannot be read.
    Unreadable,
    /// Send the ready responses, then report [`Event::Sent`].
    ReportSent,
    /// Send the ready responses, then report [`Event::Closed`].
    Close,
    /// Close the socket now.
    Remove,
}

/// From a processor to the event loop.
pub(crate) enum Event {
    Frames(Frames),
    /// A connection that has not logged in is sending a frame that needs more than one read buffer.
    LargeLogin(ConnId),
    /// Another node's response has been arriving for a while.
    Progress(ConnId),
    /// Answers [`Action::ReportSent`].
    Sent(ConnId),
    /// The TLS handshake has succeeded, and the processor gives the connection back.
    Handshaken(Box<Connection>),
    /// The next response waits until this range is in the page cache.
    Cold {
        conn: ConnId,
        file: RealFile,
        position: u64,
        length: u64,
    },
    /// The client has closed its sending side. [`Event::Closed`] follows once its requests are answered.
    HalfClosed {
        conn: ConnId,
        /// The age of its oldest unanswered request.
        waited_ms: u64,
    },
    /// The fetches of a half-closed connection must stop waiting for records.
    FetchesOverdue(ConnId),
    /// The connection's last event. Its socket stays open until [`Action::Remove`], so that the requests before this
    /// event can still be answered.
    Closed(ConnId, CloseReason),
}

/// Consecutive frames of one connection.
pub(crate) struct Frames {
    pub conn: ConnId,
    pub first_slot: u64,
    pub buffer: SharedBytes,
    pub frames: Vec<Frame>,
    /// The other end has closed the connection after these frames.
    pub is_last: bool,
}

#[derive(Clone)]
pub(crate) struct Frame {
    /// The place in the buffer, without the length prefix.
    pub range: Range<usize>,
    pub check: Check,
    /// The time that the check took, which counts against the request quota.
    pub check_micros: u64,
}

/// The checks of a frame's batches that the core need not repeat.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Check {
    None,
    Produce(ValidationSummary),
    Fetch(VerifiedFetch),
}

#[derive(Debug)]
pub(crate) enum CloseReason {
    /// The other end has closed the connection, or [`Action::Close`] is done.
    Ended,
    /// A write has failed.
    Broken(String),
    /// The other end has sent something that is not allowed, or has failed the TLS checks.
    Invalid(String),
    /// A client has failed the TLS checks, which its session has logged.
    Tls(String),
    /// The connection has exceeded a limit on time or memory.
    Limit(String),
    Idle,
}

impl Frames {
    /// The frames after the first `count`.
    pub(crate) fn skip(&self, count: usize) -> Frames {
        let first_slot = self.first_slot + count as u64;
        Frames { first_slot, buffer: Arc::clone(&self.buffer), frames: self.frames[count..].to_vec(), ..*self }
    }

    pub(crate) fn bytes(&self, frame: &Frame) -> &[u8] {
        &(*self.buffer).as_ref()[frame.range.clone()]
    }
}
