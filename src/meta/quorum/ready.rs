//! The quorum's configuration and output types.

use super::{Index, Peer, Term};
use kq_base::types::{Millis, NodeId, Uuid};

/// Startup parameters of a quorum node.
#[derive(Clone, Debug, Default)]
pub struct QuorumConfig {
    /// This node's id.
    pub node: NodeId,
    /// The cluster id. Messages from other clusters are rejected.
    pub cluster: Uuid,
    /// The id of the directory that holds the Raft log.
    pub directory: Uuid,
    /// The Raft log has lost synced data, possibly votes. If there are other voters, the node rejoins under a new peer
    /// id.
    pub damaged: bool,
    /// The Raft log is being reopened after a failed write. The next write may fail too, so elections are not sped up.
    pub again: bool,
    /// The operator has accepted the damaged Raft log: continue with the remaining records and keep this node's vote.
    pub accepted: bool,
    /// This node's controller listener, or `None` for a broker without one.
    pub address: Option<(String, u16)>,
    /// The initial voters of a new cluster (`controller.quorum.voters`).
    pub founders: Vec<NodeId>,
    /// Bootstrap servers to ask about the quorum, under placeholder ids that no node has.
    pub servers: Vec<NodeId>,
    /// The node is standalone and can never have peers, so no timers run.
    pub alone: bool,
    /// Become a voter automatically (`controller.quorum.auto.join.enable`).
    pub joins: bool,
    /// Election timeout. A silent leader is replaced after one to two times this value.
    pub election_ms: Millis,
    /// The leader's heartbeat interval.
    pub heartbeat_ms: Millis,
    /// Seed for timeouts and for the peer id of a new Raft log.
    pub seed: u64,
}

/// The committed contents of a Raft log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The state before the entries, if any.
    pub snapshot: Option<SnapshotData>,
    pub entries: Vec<Entry>,
}

/// The state at `index`, as batches of metadata records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotData {
    /// The last entry included.
    pub index: Index,
    /// The data passed to [`super::Quorum::compact`].
    pub data: Vec<u8>,
}

/// A committed entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub index: Index,
    /// The term of the leader that proposed it.
    pub term: Term,
    /// The proposed data. Empty for a leader's first entry in its term and for voter changes.
    pub data: Vec<u8>,
}

/// A batch to append to the Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// One record batch. The log assigns its base offset and leader epoch.
    pub batch: Vec<u8>,
    /// Number of records, and therefore offsets.
    pub count: i64,
    /// The value to pass to [`super::Quorum::persisted`] once the batch is on disk.
    pub write_id: u64,
    /// Whether all earlier batches can be deleted once this one is on disk.
    pub replaces_all: bool,
}

/// Pending work, to be done in field order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ready {
    /// A batch to write. The other fields do not have to wait for it.
    pub journal: Option<Write>,
    /// One-way messages to other voters.
    pub messages: Vec<(NodeId, Vec<u8>)>,
    /// Requests from this node while it is not a voter. Messages for it arrive as responses.
    pub asks: Vec<(NodeId, Vec<u8>)>,
    /// Responses to non-voters, by peer id.
    pub answers: Vec<(Peer, Vec<u8>)>,
    /// A snapshot that replaces the state. The entries that it covers are not delivered.
    pub snapshot: Option<SnapshotData>,
    /// Entries to apply.
    pub committed: Vec<Entry>,
    /// The id of the last confirmed [`super::Quorum::confirm`] check, or 0.
    pub confirmed: u64,
}

/// The state of the quorum, as reported by DescribeQuorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    pub term: Term,
    /// The last entry known to be committed.
    pub committed: Index,
    pub voters: Vec<NodeProgress>,
    /// Only the leader knows the observers.
    pub observers: Vec<NodeProgress>,
}

/// The replication progress of a voter or observer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeProgress {
    pub node: NodeId,
    /// The id of the directory that holds its Raft log, or zero if unknown.
    pub directory: Uuid,
    /// Its controller listener, if it has reported one.
    pub address: Option<(String, u16)>,
    /// Its last entry. `None` for other nodes unless this node is the leader.
    pub end: Option<Index>,
    /// The time of the last contact with the leader (`LastFetchTimestamp`), by the leader's clock.
    pub last_contact: Option<Millis>,
    /// When it was last fully caught up, by the leader's clock.
    pub caught_up: Option<Millis>,
}

/// This node is not the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotLeader;

/// Converts an entry for delivery. Voter changes are internal, so their data is dropped.
pub(super) fn entry(e: &raft::eraftpb::Entry) -> Entry {
    let data = if e.entry_type == raft::eraftpb::EntryType::EntryNormal { e.data.to_vec() } else { Vec::new() };
    Entry { index: e.index, term: e.term, data }
}
