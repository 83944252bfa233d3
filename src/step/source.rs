//! The connections to the sources of mirrors.

use kq_config::security::{ClientSecurity, EndpointOptions};
use std::sync::Arc;

/// Identifies one connection to a source's broker. Ids are not reused while the node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceId(pub u64);

/// How to authenticate to a source.
#[derive(Debug)]
pub struct SourceSecurity {
    pub client: ClientSecurity,
    pub token_options: EndpointOptions,
}

/// What the node needs done.
#[derive(Debug)]
pub enum SourceRequest {
    /// Connect and log in. Only a failure is reported, and a `Send` may follow at once.
    Connect { id: SourceId, host: String, port: u16, security: Arc<SourceSecurity> },
    /// Send a frame, which has its length prefix. A connection has one request in flight at most.
    Send { id: SourceId, frame: Vec<u8> },
    /// Close the connection. Later events of it are ignored.
    Close { id: SourceId },
}

/// An event of a connection.
#[derive(Debug)]
pub enum SourceEvent<'a> {
    /// The response, without its length prefix, and the result of `kq::mirror::check_response` for it.
    Response { bytes: &'a [u8], check: ResponseCheck },
    /// The connection has failed or closed. The reason has no secret.
    Lost { reason: String },
    /// A part of the response has arrived.
    Progress,
}

/// Whether the checksums in a response are known to be right. By default they are not, and the node computes them.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResponseCheck {
    pub is_intact: bool,
}
