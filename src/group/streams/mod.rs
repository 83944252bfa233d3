//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams topology.
//!
//! Epochs, fencing and reconciliation are those of KIP-848, over tasks instead of partitions. A member is a stream
//! thread. The members of one process share a state directory, so a process holds a task at most once.
//!
//! An operation first validates its request, then applies its records at once and adds them to the group's
//! [`Outcome`]. As for every group, the caller replies only after they are committed.
//!
//! - `command`: commands and replies.
//! - `heartbeat`: the steps of a heartbeat, and the target assignment.
//! - `membership`: fencing, static members, leaving and timeouts.
//! - `topology`: the number of tasks, and the partition counts of internal topics.
//! - `assign`: the sticky assignor.
//! - `reconcile`: moving a member to its target.
//! - `offsets`: the checks of offset commits and fetches.
//! - `describe`: the group's state as clients and metrics see it.
//! - `invariants`: the rules that hold between operations.
//! - `task`, `wire` and `record`: sets of tasks, and the formats of requests and of the log.

mod assign;
mod command;
mod describe;
mod heartbeat;
mod invariants;
mod membership;
mod offsets;
mod reconcile;
mod record;
mod task;
mod topology;
pub mod wire;

#[cfg(test)]
mod tests;

pub use assign::ASSIGNOR_NAME;
pub use command::{Command, CommandResult, Heartbeat, HeartbeatReply, Reply, StatusCode};
pub use describe::Description;
pub(crate) use record::Record;
pub use task::{Tasks, from_lists, to_lists};
pub use topology::{TASKS_MAX, summarize};

use super::{Alarm, Cause};
use kq_base::types::{Epoch, Millis};
use membership::Session;
use record::{Current, GroupEpoch, MemberMetadata};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use task::TaskId;
use topology::Configured;
use wire::Topology;

/// The memory of a member, and of a task in the target, the assignment and the index of holders.
const MEMBER_BYTES: usize = 1_300;
const TASK_BYTES: usize = 450;

/// The group epoch and assignment epoch of a new group.
const INITIAL_EPOCH: Epoch = 1;

pub type MemberId = Arc<str>;

/// The records and alarms that the operations on a group have produced.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Records to append. The group has already applied them.
    pub records: Vec<Record>,
    pub alarms: Vec<(Millis, Alarm)>,
}

#[derive(Debug, Default)]
struct Member {
    metadata: MemberMetadata,
    current: Current,
    session: Session,
}

#[derive(Debug, Default)]
pub struct StreamsGroup {
    id: String,
    epoch: GroupEpoch,
    topology: Option<Topology<'static>>,
    members: BTreeMap<MemberId, Member>,
    assignment_epoch: Epoch,
    /// When the target assignment was computed; 0 if the next one need not wait.
    assigned_at: Millis,
    targets: BTreeMap<MemberId, Tasks>,

    // Indexes of the fields above.
    /// The subtopology that reads each topic.
    readers: BTreeMap<String, Arc<str>>,
    /// Static members by instance id.
    instances: BTreeMap<String, MemberId>,
    /// The members that have each task in any role, or have yet to revoke it.
    holders: BTreeMap<TaskId, BTreeSet<MemberId>>,

    // The remaining fields are soft state.
    configured: Option<Arc<Configured>>,
    /// Changes with the members' endpoints and their tasks.
    endpoint_epoch: Epoch,
    /// The end of the initial rebalance delay, while it lasts.
    delayed_until: Option<Millis>,
    /// The member that has asked the application to shut down. The request lasts until the group is empty.
    shutdown_requester: Option<MemberId>,
    /// The time of the last epoch. For an empty group, that is when its last member left.
    pub(super) epoch_written_at: Option<Millis>,
    rebalance: Option<Cause>,
    outcome: Outcome,
}

impl StreamsGroup {
    pub fn new(id: &str) -> StreamsGroup {
        StreamsGroup { id: id.to_owned(), assignment_epoch: INITIAL_EPOCH, ..Default::default() }
    }

    /// Applies a record. After compaction, records may come in any order, and a task may reach its new owner before the
    /// previous one has released it.
    pub fn replay(&mut self, record: Record) {
        match record {
            Record::Epoch(value) => self.epoch = value.unwrap_or_default(),
            Record::Topology(value) => {
                self.readers = value.as_ref().map(topology::readers).unwrap_or_default();
                self.topology = value;
                self.configured = None;
            }
            Record::Member(id, Some(metadata)) => self.set_metadata(&id, *metadata),
            Record::Member(id, None) => {
                self.set_current(&id, Current::default());
                self.set_metadata(&id, MemberMetadata::default());
                self.members.remove(&id);
            }
            Record::TargetEpoch(value) => {
                (self.assignment_epoch, self.assigned_at) = value.unwrap_or((INITIAL_EPOCH, 0));
            }
            Record::Target(id, Some(target)) => {
                self.targets.insert(id, target);
            }
            Record::Target(id, None) => {
                self.targets.remove(&id);
            }
            // Compaction has removed the member's earlier records, and a tombstone must not create it.
            Record::Current(id, None) if !self.members.contains_key(&id) => {}
            Record::Current(id, value) => self.set_current(&id, value.unwrap_or_default()),
        }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch.number
    }

    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Estimates the memory of the members and their tasks.
    pub(crate) fn member_bytes(&self) -> usize {
        self.members.len() * MEMBER_BYTES + self.holders.len() * TASK_BYTES
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn take_outcome(&mut self) -> Outcome {
        std::mem::take(&mut self.outcome)
    }

    /// Takes the cause of the group epoch that the last operation has started.
    pub(super) fn take_rebalance(&mut self) -> Option<Cause> {
        self.rebalance.take()
    }

    fn write(&mut self, record: Record) {
        self.outcome.records.push(record.clone());
        self.replay(record);
    }

    /// Starts the next group epoch, with the other fields of `inputs`.
    fn bump_epoch(&mut self, written_at: Millis, inputs: GroupEpoch, cause: Cause) {
        self.write(Record::Epoch(Some(GroupEpoch { number: self.epoch.number.saturating_add(1), ..inputs })));
        self.rebalance = Some(cause);
        self.epoch_written_at = Some(written_at);
    }

    fn set_metadata(&mut self, id: &MemberId, metadata: MemberMetadata) {
        let member = self.members.entry(Arc::clone(id)).or_default();
        if let Some(instance) = member.metadata.instance_id.as_deref()
            && self.instances.get(instance) == Some(id)
        {
            self.instances.remove(instance);
        }
        if let Some(instance) = &metadata.instance_id {
            self.instances.insert(instance.to_string(), Arc::clone(id));
        }
        if member.metadata.user_endpoint != metadata.user_endpoint {
            self.endpoint_epoch = self.endpoint_epoch.wrapping_add(1);
        }
        member.metadata = metadata;
    }

    fn set_current(&mut self, id: &MemberId, current: Current) {
        let member = self.members.entry(Arc::clone(id)).or_default();
        // A member holds a task in two roles while it is demoted to a standby.
        let held: BTreeSet<&TaskId> = member.current.held().collect();
        for task in held {
            let holders = self.holders.get_mut(task).expect("a held task is indexed");
            let was_holder = holders.remove(id);
            assert!(was_holder, "the index lists every holder of a task");
            if holders.is_empty() {
                self.holders.remove(task);
            }
        }
        for task in current.held() {
            self.holders.entry(task.clone()).or_default().insert(Arc::clone(id));
        }
        if member.metadata.user_endpoint.is_some() && !member.current.assigned.keys().eq(current.assigned.keys()) {
            self.endpoint_epoch = self.endpoint_epoch.wrapping_add(1);
        }
        member.current = current;
    }
}
