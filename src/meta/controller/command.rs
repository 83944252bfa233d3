//! Controller commands and replies.

use crate::MetadataRecord;
use crate::image::ResourceType;
use kq_base::event::DisconnectReason;
use kq_base::types::{Epoch, ErrorCode, NodeId, Offset, Partition, ProducerId, TopicId, Uuid};
use std::collections::BTreeMap;

/// A topic to create.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    pub name: String,
    /// Partition count, or -1 for the broker default.
    pub partitions: i32,
    /// -1 for the broker default.
    pub replication_factor: i16,
    /// Manual replica assignment. Empty for automatic placement.
    pub assignments: Vec<(Partition, Vec<NodeId>)>,
    /// Topic config overrides.
    pub configs: Vec<(String, Option<String>)>,
}

/// Partitions to add to a topic.
#[derive(Clone, Debug, Default)]
pub struct MorePartitions {
    pub topic: String,
    /// Total partition count after the change.
    pub total: i32,
    /// Manual replica assignment for the new partitions.
    pub assignments: Option<Vec<Vec<NodeId>>>,
}

/// Config overrides to set (`Some`) or delete (`None`) on one resource.
#[derive(Clone, Debug)]
pub struct ConfigChange {
    pub resource: ResourceType,
    pub name: String,
    /// Config names and values.
    pub values: Vec<(String, Option<String>)>,
}

/// A broker registration request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registration {
    pub id: NodeId,
    /// Identifies the broker process. It changes on every start.
    pub incarnation: Uuid,
    /// Name, host and port of each listener that clients and brokers may use.
    pub endpoints: Vec<(String, String, u16)>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The broker epoch at the last clean shutdown, or -1 after an unclean shutdown and on the first start (KIP-966).
    pub previous_epoch: i64,
    /// Log directory ids (KIP-858). A directory that is no longer listed counts as lost. Empty if unknown.
    pub log_dirs: Vec<Uuid>,
    /// Supported features with their minimum and maximum levels (KIP-584).
    pub features: Vec<(String, i16, i16)>,
}

/// A broker heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    pub id: NodeId,
    /// The broker epoch assigned at registration.
    pub epoch: i64,
    /// The broker has replayed all metadata below this offset, as counted by the controller's committed batches.
    pub caught_up: Offset,
    /// The broker is not ready to serve and asks to be fenced.
    pub want_fence: bool,
    /// The broker requests a controlled shutdown, which moves its leaderships away.
    pub want_shutdown: bool,
    /// Log directories that have gone offline since registration (KIP-858).
    pub offline_dirs: Vec<Uuid>,
    /// Log ends of the broker's replicas that may be candidates in an unclean election.
    pub log_ends: LogEnds,
}

/// Leader epoch of the last record and log end offset, by partition.
pub type LogEnds = BTreeMap<(TopicId, Partition), (Epoch, Offset)>;

/// Assignment of a replica to a log directory on its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryAssignment {
    pub topic: TopicId,
    pub partition: Partition,
    /// The log directory; see [`directory`](crate::directory).
    pub directory: Uuid,
}

/// A change of a feature level (KIP-584).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    pub name: String,
    /// The new level. 0 disables the feature.
    pub level: i16,
    /// The upgrade type of the request.
    pub change: LevelChange,
}

/// Upgrade type of a feature update: upgrade (`Up`) or downgrade (`Down`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelChange {
    Up,
    Down,
    /// An unrecognized upgrade type.
    Unknown,
}

/// A proposed ISR for a partition (KIP-497).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    pub topic: TopicId,
    pub partition: Partition,
    /// The proposer's leader epoch.
    pub leader_epoch: Epoch,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: Epoch,
    /// Members and their broker epochs (KIP-903). An epoch of -1 means unknown and is not checked.
    pub isr: Vec<(NodeId, i64)>,
    /// Whether the leader is still recovering from an unclean election (KIP-704).
    pub recovering: bool,
}

/// Partition state after an AlterPartition request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// -1 if there is no leader.
    pub leader: NodeId,
    pub leader_epoch: Epoch,
    pub partition_epoch: Epoch,
    pub isr: Vec<NodeId>,
    /// Whether the leader is recovering from an unclean election.
    pub recovering: bool,
}

/// Leader election type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elect the first replica if it is in sync (KIP-460).
    Preferred,
    /// Elect any live replica if there is no leader. Records may be lost (KIP-106).
    Unclean,
}

/// A requested partition reassignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    pub topic: String,
    pub partition: Partition,
    /// Target replicas, preferred leader first. `None` cancels the reassignment in progress (KIP-455).
    pub replicas: Option<Vec<NodeId>>,
}

/// Whether a reassignment may change the replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FactorChange {
    Allowed,
    Forbidden,
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OngoingReassignment {
    pub topic: String,
    pub partition: Partition,
    /// All replicas, including those being added and removed.
    pub replicas: Vec<NodeId>,
    /// Replicas being added.
    pub adding: Vec<NodeId>,
    /// Replicas being removed.
    pub removing: Vec<NodeId>,
}

/// A selection of partitions by topic name and index. `None` selects all partitions.
pub(crate) type PartitionSelection = Option<Vec<(String, Partition)>>;

/// A committed batch: records to publish, and replies keyed by command token.
pub(crate) type CommittedBatch = (Vec<MetadataRecord>, Vec<(u64, Reply)>);

/// A request to the controller.
#[derive(Clone, Debug)]
pub enum Command {
    /// Create topics.
    CreateTopics {
        topics: Vec<NewTopic>,
        /// Validate only.
        dry_run: DryRun,
    },
    /// Delete topics by id.
    DeleteTopics(Vec<TopicId>),
    /// Add partitions.
    CreatePartitions {
        topics: Vec<MorePartitions>,
        /// Validate only.
        dry_run: DryRun,
    },
    /// Set (`Some`) and delete (`None`) config overrides. The caller validates them.
    SetConfigs(Vec<ConfigChange>),
    /// Allocate a block of producer ids.
    AllocateProducerIds {
        /// The requesting broker.
        broker: NodeId,
        /// Its broker epoch. -1 skips the check and is used by the local broker before it has registered.
        epoch: i64,
    },
    /// Bump the leader epoch of these partitions without changing their leaders. Used after an unclean shutdown.
    BumpLeaderEpochs(Vec<(TopicId, Partition)>),
    /// Register a broker.
    RegisterBroker(Registration),
    /// A broker heartbeat.
    Heartbeat(Heartbeat),
    /// Change ISRs.
    AlterPartition {
        /// The proposing broker.
        broker: NodeId,
        epoch: i64,
        parts: Vec<IsrChange>,
    },
    /// Assign replicas to log directories of their broker (KIP-858).
    AssignDirectories { broker: NodeId, epoch: i64, replicas: Vec<DirectoryAssignment> },
    /// Elect leaders.
    ElectLeaders {
        election: Election,
        /// If all partitions are selected, the reply omits those that need no election.
        partitions: PartitionSelection,
    },
    /// Start or cancel reassignments.
    Reassign {
        partitions: Vec<Reassignment>,
        /// Whether the replication factor may change.
        factor_change: FactorChange,
    },
    /// Update feature levels atomically.
    UpdateFeatures {
        updates: Vec<FeatureUpdate>,
        /// Validate only.
        dry_run: DryRun,
    },
    /// List reassignments in progress.
    ListReassignments(PartitionSelection),
    /// Permanently remove a broker's registration.
    UnregisterBroker(NodeId),
    /// A broker's connection to the controller was lost. The broker is fenced unless it reconnects soon, or immediately
    /// if its port refuses connections.
    BrokerGone(NodeId, DisconnectReason),
}

/// Whether a command only validates and changes nothing (`validate_only`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DryRun {
    Yes,
    No,
}

/// The error for one item of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The error code returned to the client.
    pub code: ErrorCode,
    /// The error message returned to the client.
    pub message: String,
}

impl Refusal {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Refusal { code, message: message.into() }
    }

    /// The error for a command without its usual reply: the whole command was rejected, or the metadata log is offline.
    pub fn of(reply: Option<Reply>) -> Refusal {
        match reply {
            Some(Reply::Refused(refusal)) => refusal,
            _ => Refusal::new(ErrorCode::KafkaStorageError, "the metadata log is offline"),
        }
    }
}

/// A newly created topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    pub id: TopicId,
    /// Partition count.
    pub partitions: i32,
    pub replication_factor: i16,
}

/// Topic, partition and result.
pub type PartitionResult = (String, Partition, Result<(), Refusal>);

/// The controller's reply, with a result for each item.
#[derive(Clone, Debug)]
pub enum Reply {
    /// For `CreateTopics`: name and result.
    Topics(Vec<(String, Result<Created, Refusal>)>),
    /// For `DeleteTopics`: id, name and result.
    Deleted(Vec<(TopicId, Result<String, Refusal>)>),
    /// For `CreatePartitions`: name and result.
    Partitions(Vec<(String, Result<(), Refusal>)>),
    /// For `AllocateProducerIds`: the first id of a block of [`PRODUCER_ID_BLOCK`](super::PRODUCER_ID_BLOCK) ids.
    ProducerIds(ProducerId),
    /// For `RegisterBroker`.
    Registered {
        /// The broker epoch. It increases over the lifetime of the cluster.
        epoch: i64,
    },
    /// For `Heartbeat`.
    Heartbeat {
        /// Whether the broker has replayed its own registration.
        caught_up: bool,
        /// Whether the broker is fenced: it cannot lead or join an ISR.
        fenced: bool,
        /// The broker may shut down: it leads no partition that another broker could lead.
        should_shutdown: bool,
    },
    /// For `AlterPartition`: a result for each proposal, in order.
    Altered(Vec<Result<PartitionState, ErrorCode>>),
    /// For `AssignDirectories`: a result for each replica, in order.
    Assigned(Vec<Result<(), ErrorCode>>),
    /// For `ElectLeaders`.
    Elected(Vec<PartitionResult>),
    /// For `Reassign`.
    Reassigned(Vec<PartitionResult>),
    /// For `UpdateFeatures`: name and result. If any update is rejected, nothing is changed.
    Features(Vec<(String, Result<(), Refusal>)>),
    /// For `ListReassignments`.
    Reassignments(Vec<OngoingReassignment>),
    /// For any command: the whole command was rejected.
    Refused(Refusal),
    /// For all other commands.
    Done,
}
