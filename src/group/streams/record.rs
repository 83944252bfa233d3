//! Streams group records in `__consumer_offsets`: key types 17 and 19 to 23, as in Apache Kafka 4.4.

use super::task::{ROLES, Role, TaskId, Tasks, from_lists, to_lists};
use super::wire::{Endpoint, KeyValue, TaskIds, Topology, owned, owned_pairs};
use super::{INITIAL_EPOCH, MemberId};
use crate::record::{BadRecord, decode_value, encode_key, encode_value};
use kq_base::message;
use kq_base::types::{Epoch, Millis};
use kq_base::wire::{Message, Reader, Str};
use std::collections::BTreeMap;
use std::sync::Arc;

message! {
    StreamsGroupMetadataKey<'a>: key 17, versions 0..=0, flexible none;
    struct StreamsGroupMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    StreamsGroupMetadataValue<'a>: key 17, versions 0..=0, flexible 0;
    struct StreamsGroupMetadataValue<'a> {
        epoch: i32 [0..],
        metadata_hash: i64 [0..],
        validated_topology_epoch: i32 [0.., tag 0, default -1],
        last_assignment_configs: Option<Vec<KeyValue<'a>>> [0.., null 0.., tag 1, default Some(Vec::new())],
        stored_description_topology_epoch: i32 [0.., tag 2, default -1],
        failed_description_topology_epoch: i32 [0.., tag 3, default -1],
    }
}

message! {
    StreamsGroupMemberMetadataKey<'a>: key 19, versions 0..=0, flexible none;
    struct StreamsGroupMemberMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    StreamsGroupMemberMetadataValue<'a>: key 19, versions 0..=0, flexible 0;
    struct StreamsGroupMemberMetadataValue<'a> {
        instance_id: Option<Str<'a>> [0.., null 0..],
        rack_id: Option<Str<'a>> [0.., null 0..],
        client_id: Str<'a> [0..],
        client_host: Str<'a> [0..],
        rebalance_timeout_ms: i32 [0.., default -1],
        topology_epoch: i32 [0..],
        process_id: Str<'a> [0..],
        user_endpoint: Option<Endpoint<'a>> [0.., null 0..],
        client_tags: Vec<KeyValue<'a>> [0..],
    }
}

message! {
    StreamsGroupTargetAssignmentMetadataKey<'a>: key 20, versions 0..=0, flexible none;
    struct StreamsGroupTargetAssignmentMetadataKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

message! {
    StreamsGroupTargetAssignmentMetadataValue: key 20, versions 0..=0, flexible 0;
    struct StreamsGroupTargetAssignmentMetadataValue {
        assignment_epoch: i32 [0..],
        assignment_timestamp: i64 [0.., tag 0],
    }
}

message! {
    StreamsGroupTargetAssignmentMemberKey<'a>: key 21, versions 0..=0, flexible none;
    struct StreamsGroupTargetAssignmentMemberKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    StreamsGroupTargetAssignmentMemberValue<'a>: key 21, versions 0..=0, flexible 0;
    struct StreamsGroupTargetAssignmentMemberValue<'a> {
        active_tasks: Vec<TaskIds<'a>> [0..],
        standby_tasks: Vec<TaskIds<'a>> [0..],
        warmup_tasks: Vec<TaskIds<'a>> [0..],
    }
}

message! {
    StreamsGroupCurrentMemberAssignmentKey<'a>: key 22, versions 0..=0, flexible none;
    struct StreamsGroupCurrentMemberAssignmentKey<'a> {
        group_id: Str<'a> [0..=0],
        member_id: Str<'a> [0..=0],
    }
}

message! {
    StreamsGroupCurrentMemberAssignmentValue<'a>: key 22, versions 0..=0, flexible 0;
    struct StreamsGroupCurrentMemberAssignmentValue<'a> {
        member_epoch: i32 [0..],
        previous_member_epoch: i32 [0..],
        state: i8 [0..],
        active_tasks: Vec<TaskIdsWithEpochs<'a>> [0..],
        standby_tasks: Vec<TaskIdsWithEpochs<'a>> [0..],
        warmup_tasks: Vec<TaskIdsWithEpochs<'a>> [0..],
        active_tasks_pending_revocation: Vec<TaskIdsWithEpochs<'a>> [0..],
        standby_tasks_pending_revocation: Vec<TaskIdsWithEpochs<'a>> [0..],
        warmup_tasks_pending_revocation: Vec<TaskIdsWithEpochs<'a>> [0..],
    }
    struct TaskIdsWithEpochs<'a> {
        subtopology_id: Str<'a> [0..],
        partitions: Vec<i32> [0..],
        assignment_epochs: Option<Vec<i32>> [0.., null 0.., tag 0, default Some(Vec::new())],
    }
}

message! {
    StreamsGroupTopologyKey<'a>: key 23, versions 0..=0, flexible none;
    struct StreamsGroupTopologyKey<'a> {
        group_id: Str<'a> [0..=0],
    }
}

/// The validated topology epoch of a group whose topics are not ready.
pub(crate) const NOT_VALIDATED: Epoch = -1;

pub(crate) type MemberMetadata = StreamsGroupMemberMetadataValue<'static>;

/// Tasks, each with the epoch in which the member got it as an active task, or else 0.
pub(crate) type TaskEpochs = BTreeMap<(Role, TaskId), Epoch>;

/// The group epoch, and the inputs of the assignment other than the members. A change to these starts a new epoch.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupEpoch {
    pub number: Epoch,
    pub metadata_hash: i64,
    pub validated_topology_epoch: Epoch,
    pub assignment_configs: Vec<KeyValue<'static>>,
}

impl Default for GroupEpoch {
    fn default() -> GroupEpoch {
        GroupEpoch {
            number: INITIAL_EPOCH,
            metadata_hash: 0,
            validated_topology_epoch: NOT_VALIDATED,
            assignment_configs: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    #[default]
    Stable = 1,
    /// The member must revoke tasks before it moves to the next epoch.
    UnrevokedTasks = 2,
    /// The member waits for tasks that others have yet to revoke.
    UnreleasedTasks = 3,
}

/// A member's epoch and current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Current {
    pub epoch: Epoch,
    /// The epoch before the last change. It equals `epoch` after a change within one epoch.
    pub previous_epoch: Epoch,
    pub state: MemberState,
    pub assigned: TaskEpochs,
    pub revoking: TaskEpochs,
}

impl Current {
    /// The tasks that the member may be running, in any role.
    pub fn held(&self) -> impl Iterator<Item = &TaskId> {
        self.assigned.keys().chain(self.revoking.keys()).map(|(_, task)| task)
    }

    /// The epoch since which the member has held a task as active.
    pub(crate) fn active_since(&self, task: &TaskId) -> Option<Epoch> {
        let key = (Role::Active, task.clone());
        self.assigned.get(&key).or_else(|| self.revoking.get(&key)).copied()
    }
}

/// A streams group record. A `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// Type 17. Its tombstone deletes the group.
    Epoch(Option<GroupEpoch>),
    /// Type 19.
    Member(MemberId, Option<Box<MemberMetadata>>),
    /// Type 20: the epoch and timestamp of the target assignment.
    TargetEpoch(Option<(Epoch, Millis)>),
    /// Type 21: a member's target assignment.
    Target(MemberId, Option<Tasks>),
    /// Type 22.
    Current(MemberId, Option<Current>),
    /// Type 23.
    Topology(Option<Topology<'static>>),
}

impl Record {
    /// The records that delete an empty group.
    pub(crate) const GROUP_TOMBSTONES: [Record; 3] =
        [Record::TargetEpoch(None), Record::Topology(None), Record::Epoch(None)];

    /// Serializes the key and value.
    pub fn encode(&self, group: &str) -> (Vec<u8>, Option<Vec<u8>>) {
        let group_id = Str::Borrowed(group);
        match self {
            Record::Epoch(value) => {
                (encode_key(&StreamsGroupMetadataKey { group_id }), value.as_ref().map(encode_epoch))
            }
            Record::Member(id, value) => (
                encode_key(&StreamsGroupMemberMetadataKey { group_id, member_id: Str::from(&**id) }),
                value.as_deref().map(|metadata| encode_value(metadata, 0)),
            ),
            Record::TargetEpoch(value) => (
                encode_key(&StreamsGroupTargetAssignmentMetadataKey { group_id }),
                value.map(|(assignment_epoch, assignment_timestamp)| {
                    let value = StreamsGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp };
                    encode_value(&value, 0)
                }),
            ),
            Record::Target(id, value) => (
                encode_key(&StreamsGroupTargetAssignmentMemberKey { group_id, member_id: Str::from(&**id) }),
                value.as_ref().map(encode_target),
            ),
            Record::Current(id, value) => (
                encode_key(&StreamsGroupCurrentMemberAssignmentKey { group_id, member_id: Str::from(&**id) }),
                value.as_ref().map(encode_current),
            ),
            Record::Topology(value) => (
                encode_key(&StreamsGroupTopologyKey { group_id }),
                value.as_ref().map(|topology| encode_value(topology, 0)),
            ),
        }
    }

    /// Decodes a record along with its group id. Returns `None` if it is not a streams group record.
    ///
    /// # Errors
    /// [`BadRecord`] if the record is malformed.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<(String, Record)>, BadRecord> {
        let mut reader = Reader::new(key);
        let kind = reader.i16()?;
        let key = &key[reader.position()..];
        let (group, record) = match kind {
            17 => {
                (StreamsGroupMetadataKey::read(key, 0)?.group_id, Record::Epoch(value.map(decode_epoch).transpose()?))
            }
            19 => {
                let key = StreamsGroupMemberMetadataKey::read(key, 0)?;
                (
                    key.group_id,
                    Record::Member(key.member_id.into(), value.map(decode_member).transpose()?.map(Box::new)),
                )
            }
            20 => {
                let value: Option<StreamsGroupTargetAssignmentMetadataValue> = value.map(decode_value).transpose()?;
                let value = value.map(|value| (value.assignment_epoch, value.assignment_timestamp));
                (StreamsGroupTargetAssignmentMetadataKey::read(key, 0)?.group_id, Record::TargetEpoch(value))
            }
            21 => {
                let key = StreamsGroupTargetAssignmentMemberKey::read(key, 0)?;
                let value: Option<StreamsGroupTargetAssignmentMemberValue<'_>> = value.map(decode_value).transpose()?;
                let target =
                    value.map(|value| from_lists([value.active_tasks, value.standby_tasks, value.warmup_tasks]));
                (key.group_id, Record::Target(key.member_id.into(), target))
            }
            22 => {
                let key = StreamsGroupCurrentMemberAssignmentKey::read(key, 0)?;
                (key.group_id, Record::Current(key.member_id.into(), value.map(decode_current).transpose()?))
            }
            23 => {
                let value: Option<Topology<'_>> = value.map(decode_value).transpose()?;
                (StreamsGroupTopologyKey::read(key, 0)?.group_id, Record::Topology(value.map(Topology::into_owned)))
            }
            _ => return Ok(None),
        };
        Ok(Some((group.into_owned(), record)))
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        matches!(
            self,
            Record::Epoch(None)
                | Record::Member(_, None)
                | Record::TargetEpoch(None)
                | Record::Target(_, None)
                | Record::Current(_, None)
                | Record::Topology(None)
        )
    }
}

fn encode_epoch(epoch: &GroupEpoch) -> Vec<u8> {
    let value = StreamsGroupMetadataValue {
        epoch: epoch.number,
        metadata_hash: epoch.metadata_hash,
        validated_topology_epoch: epoch.validated_topology_epoch,
        last_assignment_configs: Some(epoch.assignment_configs.clone()),
        ..Default::default()
    };
    encode_value(&value, 0)
}

fn decode_epoch(bytes: &[u8]) -> Result<GroupEpoch, BadRecord> {
    let value: StreamsGroupMetadataValue<'_> = decode_value(bytes)?;
    Ok(GroupEpoch {
        number: value.epoch,
        metadata_hash: value.metadata_hash,
        validated_topology_epoch: value.validated_topology_epoch,
        assignment_configs: owned_pairs(value.last_assignment_configs.unwrap_or_default()),
    })
}

fn decode_member(bytes: &[u8]) -> Result<MemberMetadata, BadRecord> {
    let value: StreamsGroupMemberMetadataValue<'_> = decode_value(bytes)?;
    Ok(MemberMetadata {
        instance_id: value.instance_id.map(owned),
        rack_id: value.rack_id.map(owned),
        client_id: owned(value.client_id),
        client_host: owned(value.client_host),
        rebalance_timeout_ms: value.rebalance_timeout_ms,
        topology_epoch: value.topology_epoch,
        process_id: owned(value.process_id),
        user_endpoint: value.user_endpoint.map(Endpoint::into_owned),
        client_tags: owned_pairs(value.client_tags),
    })
}

fn encode_target(target: &Tasks) -> Vec<u8> {
    let [active_tasks, standby_tasks, warmup_tasks] = to_lists(target);
    encode_value(&StreamsGroupTargetAssignmentMemberValue { active_tasks, standby_tasks, warmup_tasks }, 0)
}

fn encode_current(current: &Current) -> Vec<u8> {
    let [active_tasks, standby_tasks, warmup_tasks] = to_epoch_lists(&current.assigned);
    let [active, standby, warmup] = to_epoch_lists(&current.revoking);
    let value = StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: current.epoch,
        previous_member_epoch: current.previous_epoch,
        state: current.state as i8,
        active_tasks,
        standby_tasks,
        warmup_tasks,
        active_tasks_pending_revocation: active,
        standby_tasks_pending_revocation: standby,
        warmup_tasks_pending_revocation: warmup,
    };
    encode_value(&value, 0)
}

fn decode_current(bytes: &[u8]) -> Result<Current, BadRecord> {
    let value: StreamsGroupCurrentMemberAssignmentValue<'_> = decode_value(bytes)?;
    let revoking = [
        value.active_tasks_pending_revocation,
        value.standby_tasks_pending_revocation,
        value.warmup_tasks_pending_revocation,
    ];
    Ok(Current {
        epoch: value.member_epoch,
        previous_epoch: value.previous_member_epoch,
        state: match value.state {
            1 => MemberState::Stable,
            3 => MemberState::UnreleasedTasks,
            // This is also safe for an unknown state, because the member keeps its tasks until it has revoked them.
            _ => MemberState::UnrevokedTasks,
        },
        assigned: from_epoch_lists([value.active_tasks, value.standby_tasks, value.warmup_tasks], value.member_epoch),
        revoking: from_epoch_lists(revoking, value.member_epoch),
    })
}

fn to_epoch_lists(tasks: &TaskEpochs) -> [Vec<TaskIdsWithEpochs<'static>>; 3] {
    // Only active tasks have epochs, and they come first.
    let mut epochs = tasks.iter().filter(|((role, _), _)| *role == Role::Active).map(|(_, epoch)| *epoch);
    to_lists(tasks.keys()).map(|list| {
        let list = list.into_iter().map(|TaskIds { subtopology_id, partitions }| {
            let assignment_epochs = Some(epochs.by_ref().take(partitions.len()).collect());
            TaskIdsWithEpochs { subtopology_id, partitions, assignment_epochs }
        });
        list.collect()
    })
}

/// An active task without a stored epoch counts as assigned in the member's epoch.
fn from_epoch_lists(lists: [Vec<TaskIdsWithEpochs<'_>>; 3], member_epoch: Epoch) -> TaskEpochs {
    let mut tasks = TaskEpochs::new();
    for (role, list) in ROLES.into_iter().zip(lists) {
        for ids in list {
            let subtopology: Arc<str> = Arc::from(&*ids.subtopology_id);
            let mut epochs = ids.assignment_epochs.into_iter().flatten();
            for partition in ids.partitions {
                let epoch = if role == Role::Active { epochs.next().unwrap_or(member_epoch) } else { 0 };
                tasks.insert((role, (Arc::clone(&subtopology), partition)), epoch);
            }
        }
    }
    tasks
}
