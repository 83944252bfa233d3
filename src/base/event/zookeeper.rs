//! Requests to ZooKeeper and events from it.
//!
//! ZooKeeper executes the requests of a session in order, and a session's reads see its earlier writes. The daemon must
//! preserve both guarantees.

/// A request to ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkRequest {
    /// Open a session, and a new one whenever it expires.
    Begin,
    /// Get a znode's data. Returns [`ZkResponse::Node`] or [`ZkResponse::Nothing`].
    Read {
        /// Identifies the request.
        id: u64,
        path: String,
    },
    /// Like [`ZkRequest::Read`], and sets a one-time watch that sends [`ZkEvent::Changed`] when the znode is created,
    /// changed or deleted. Replaces an earlier watch on the same znode.
    Watch {
        /// Identifies the request.
        id: u64,
        path: String,
    },
    /// Get a znode's children. Returns [`ZkResponse::Names`].
    List {
        /// Identifies the request.
        id: u64,
        path: String,
    },
    /// Apply all operations atomically (multi). Returns [`ZkResponse::Written`].
    Write {
        /// Identifies the request.
        id: u64,
        /// The operations, in order.
        changes: Vec<ZkOp>,
    },
}

/// One operation of a ZooKeeper multi.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkOp {
    /// Fail unless the znode has this version.
    Check {
        path: String,
        /// The expected data version.
        version: i32,
    },
    /// Create a znode, which must not exist.
    Make {
        path: String,
        data: Vec<u8>,
        /// The create mode.
        life: ZkCreateMode,
    },
    /// Replace a znode's data if it has this version.
    Set {
        path: String,
        data: Vec<u8>,
        /// The expected data version; -1 matches any.
        version: i32,
    },
    /// Delete a znode that has no children.
    Remove { path: String },
}

/// The lifetime of a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZkCreateMode {
    /// Persistent: exists until it is deleted.
    Lasting,
    /// Ephemeral: deleted when the session that created it ends.
    Session,
}

/// An event from ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkEvent {
    /// Connected, with a new session or a resumed one.
    Session { id: i64 },
    /// Disconnected. Pending requests may or may not have been executed, and the session may or may not have expired.
    Silence,
    /// The session has expired, and its ephemeral znodes are deleted.
    Expired,
    /// The response to a request.
    Answer {
        /// The id of the request.
        id: u64,
        result: Result<ZkResponse, ZkError>,
    },
    /// A watched znode was created, changed or deleted.
    Changed { path: String },
}

/// A successful response from ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkResponse {
    /// The znode does not exist.
    Nothing,
    /// A znode's data and status.
    Node {
        data: Vec<u8>,
        /// The data version.
        version: i32,
        /// The session that owns an ephemeral znode; 0 for a persistent one.
        owner: i64,
    },
    /// The names of children, in any order.
    Names(Vec<String>),
    /// All operations were applied.
    Written,
}

/// A failed ZooKeeper request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZkError {
    /// A required znode does not exist (NoNode).
    Missing,
    /// The znode to create already exists (NodeExists).
    Exists,
    /// A znode has a different version (BadVersion).
    Version,
    /// The connection was lost, so the outcome is unknown (ConnectionLoss).
    Lost,
    /// Any other error, with its message.
    Other(String),
}
