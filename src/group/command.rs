//! The contents of commands to classic groups and consumer groups, and of their replies.

use kq_base::types::{Epoch, ErrorCode, Millis, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies a request that is waiting for a reply.
pub type Token = u64;

/// Identifies the member that sent a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Identity {
    /// Empty if the sender has no member id.
    pub member_id: String,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<String>,
    /// The sender's generation, or its member epoch under KIP-848. -1 if it has none.
    pub generation: i32,
}

/// A JoinGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Join {
    /// Empty for a new member.
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// The member is removed after this long without a heartbeat.
    pub session_timeout_ms: i32,
    /// Maximum time the member may take to rejoin.
    pub rebalance_timeout_ms: i32,
    /// `consumer`, `connect`, …
    pub protocol_type: String,
    /// Names and metadata of the supported protocols, in order of preference.
    pub protocols: Vec<(String, Vec<u8>)>,
    /// A new member must first obtain a member id and then rejoin with it (KIP-394).
    pub needs_member_id: bool,
    /// The client supports being the leader without computing an assignment (KIP-814).
    pub may_skip_assignment: bool,
    /// Why the client joins (KIP-800). Empty if it does not say.
    pub reason: String,
}

/// A SyncGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sync {
    /// The member's id, instance id and generation.
    pub who: Identity,
    /// The protocol type that the member expects (KIP-559).
    pub protocol_type: Option<String>,
    /// The protocol that the member expects.
    pub protocol: Option<String>,
    /// Assignments by member id. Only the leader sends them.
    pub assignments: Vec<(String, Vec<u8>)>,
}

/// A member listed in a LeaveGroup request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Leaver {
    /// Empty if the member is identified by its instance id alone.
    pub member_id: String,
    pub instance_id: Option<String>,
    /// Why the member leaves (KIP-800). Empty if the client does not say.
    pub reason: String,
}

/// An OffsetCommit request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Commit {
    /// The member's id, instance id and generation.
    pub who: Identity,
    /// Retention time of the offsets, or -1 for the broker's default.
    pub retention_ms: Millis,
    /// Request version. Clients understand GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH from version 9.
    pub version: i16,
    pub topics: Vec<CommitTopic>,
}

/// The offsets to commit for one topic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CommitTopic {
    pub name: String,
    /// Zero if the topic id is unknown.
    pub id: TopicId,
    /// Partition, offset, leader epoch (-1 if none) and metadata.
    pub partitions: Vec<(Partition, Offset, Epoch, String)>,
}

/// An OffsetFetch request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FetchOffsets {
    /// Id of a KIP-848 member. The id and epoch are validated unless they are `None` and -1.
    pub member_id: Option<String>,
    pub member_epoch: i32,
    /// Partitions by topic, or `None` for all.
    pub topics: Option<Vec<(String, Vec<Partition>)>>,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The offset to read next.
    pub offset: Offset,
    /// Leader epoch of the last consumed record, or -1.
    pub leader_epoch: Epoch,
    /// Opaque metadata from the client.
    pub metadata: String,
}

/// Offsets of one topic by partition, with `None` where no offset is committed.
pub type TopicOffsets = (String, Vec<(Partition, Option<Committed>)>);

/// The partitions, by topic, for which a group has offsets in an open transaction.
pub type UnstablePartitions = BTreeMap<String, BTreeSet<Partition>>;

/// A JoinGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct Joined {
    pub code: ErrorCode,
    pub member_id: String,
    /// -1 if the join failed.
    pub generation: i32,
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol: Option<String>,
    /// The leader's member id.
    pub leader: String,
    /// The leader must not compute an assignment.
    pub skip_assignment: bool,
    /// All members. Only the leader receives them.
    pub members: Vec<JoinedMember>,
}

/// A member as listed in the leader's JoinGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinedMember {
    pub member_id: String,
    pub instance_id: Option<String>,
    /// The member's metadata for the selected protocol.
    pub metadata: Vec<u8>,
}

/// A SyncGroup response.
#[derive(Clone, Debug, PartialEq)]
pub struct Synced {
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol: Option<String>,
    /// The member's serialized assignment.
    pub assignment: Vec<u8>,
}

/// A group in a DescribeGroups response.
#[derive(Clone, Debug, PartialEq)]
pub struct Described {
    /// The state's name.
    pub state: &'static str,
    pub protocol_type: String,
    /// The selected protocol. Empty unless the group is stable.
    pub protocol: String,
    pub members: Vec<DescribedMember>,
}

/// A member in a DescribeGroups response.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribedMember {
    pub member_id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// The member's metadata for the selected protocol. Empty unless the group is stable.
    pub metadata: Vec<u8>,
    /// The member's serialized assignment.
    pub assignment: Vec<u8>,
}

/// A group in a ListGroups response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub id: String,
    /// `consumer`, `connect`, … Empty for a group that only commits offsets.
    pub protocol_type: String,
    /// The state's name.
    pub state: &'static str,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: &'static str,
}
