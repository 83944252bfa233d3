//! [`Channel`]: the kinds of requests between nodes.

/// The purpose of a connection to another node. Each channel has its own connection and its own timeout, so a slow
/// request neither delays nor fails requests of another kind. A connection is opened by its first request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// One-way Raft messages of the metadata quorum.
    Quorum,
    /// An observer's long polls of the quorum.
    Observe,
    /// Requests to the active controller: registration, heartbeats, ISR changes and forwarded client requests.
    Control,
    /// Replica fetches.
    Fetch,
    /// A partition leader's requests to a transaction coordinator.
    Verify,
    /// A transaction coordinator's markers for a partition leader.
    Markers,
    /// Requests to a share coordinator, from partition leaders and group coordinators.
    Share,
    /// Records that a share-partition's leader produces to a dead-letter topic.
    DeadLetters,
    /// Queries for the log end offsets of partitions, for the lag of groups.
    EndOffsets,
    /// A damaged replica's requests to the other replicas.
    Repair,
    /// Queries for the lag of groups in seconds, which may wait for the leader's disk.
    LagTimes,
    /// Queries for the offset at which a leader epoch ends.
    EpochQueries,
}

impl Channel {
    /// The channels for calls between brokers. They are silent while there are no calls, and the core times out their
    /// requests.
    pub const CALLS: [Channel; 8] = [
        Channel::Verify,
        Channel::Markers,
        Channel::Share,
        Channel::DeadLetters,
        Channel::EndOffsets,
        Channel::Repair,
        Channel::LagTimes,
        Channel::EpochQueries,
    ];
}
