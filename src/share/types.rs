//! The state of a share-partition, as its leader, the group coordinator and the share coordinator exchange it.

use kq_base::types::{Epoch, ErrorCode, Offset, Partition, TopicId};
use std::sync::Arc;

/// The topic that holds the state of all share-partitions.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// Identifies a share-partition: one group's view of one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharePartitionKey {
    pub group: Arc<str>,
    pub topic_id: TopicId,
    pub partition: Partition,
}

/// The delivery state of a record, with Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordState {
    Available = 0,
    Acquired = 1,
    Acknowledged = 2,
    /// The record is being written to the dead-letter topic.
    Archiving = 3,
    Archived = 4,
}

impl RecordState {
    pub fn from_code(code: i8) -> Option<RecordState> {
        use RecordState::*;
        [Available, Acquired, Acknowledged, Archiving, Archived].into_iter().find(|state| *state as i8 == code)
    }

    pub(crate) fn is_final(self) -> bool {
        matches!(self, RecordState::Acknowledged | RecordState::Archived)
    }
}

/// A range of offsets with one state and delivery count. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateBatch {
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub state: RecordState,
    pub delivery_count: i16,
}

/// The stored state of a share-partition, or a change to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareState {
    pub state_epoch: i32,
    pub leader_epoch: Epoch,
    /// -1 if it is not resolved yet or, in a change, unchanged.
    pub start_offset: Offset,
    /// The number of final records at or above the start offset; -1 if unknown.
    pub delivery_complete_count: i32,
    pub batches: Vec<StateBatch>,
}

/// A request to the share coordinator about one share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateCommand {
    Initialize {
        state_epoch: i32,
        start_offset: Offset,
    },
    /// Reads the state, and fences leaders with an older epoch.
    Read {
        leader_epoch: Epoch,
    },
    Write(ShareState),
    Delete,
    /// Reads the state without its batches.
    Summary,
}

/// The error with which a request about a share-partition is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareError {
    pub code: ErrorCode,
    pub message: Option<String>,
}

impl ShareError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        ShareError { code, message: Some(message.into()) }
    }
}

impl From<ErrorCode> for ShareError {
    fn from(code: ErrorCode) -> Self {
        ShareError { code, message: None }
    }
}

/// The result of a [`StateCommand`]. Only `Read` and `Summary` return a state; the others return the default.
pub type StateResult = Result<ShareState, ShareError>;

/// The leader epochs of a partition's log, as a new leader has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEpochs {
    pub leader_epoch: Epoch,
    /// The first offset of each epoch that has records, in ascending order.
    pub starts: Vec<(Epoch, Offset)>,
    pub end: Offset,
}

/// What a broker can ask of the share coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateRequest {
    Command(StateCommand),
    /// Forgets the state of records that the log has lost, so that new records at their offsets are delivered.
    Reconcile(LogEpochs),
}

impl From<StateCommand> for StateRequest {
    fn from(command: StateCommand) -> Self {
        StateRequest::Command(command)
    }
}
