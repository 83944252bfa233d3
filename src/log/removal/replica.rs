//! The removal of a whole replica, after the deletion of its topic or a reassignment.

use super::{Cause, Deletion, Removal};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, NodeId, Offset, Partition, TopicId};

/// What the committed metadata knows of replicas.
pub trait ReplicaHistory {
    fn has_topic(&self, topic: TopicId) -> bool;

    fn was_deleted(&self, topic: TopicId) -> bool;

    fn replicas(&self, topic: TopicId, partition: Partition) -> Option<&[NodeId]>;

    fn has_moved_from(&self, topic: TopicId, partition: Partition, node: NodeId) -> bool;

    /// The last leader epoch that began with an unclean election, a leader that had crashed, or an incomplete handover.
    fn unverified_epoch(&self, topic: TopicId, partition: Partition) -> Option<Epoch>;

    /// The highest offset below which another replica than that of `node` lacks records that the partition has not deleted.
    fn shortened_start_of_others(&self, topic: TopicId, partition: Partition, node: NodeId) -> Option<Offset>;
}

/// A log on this broker that the metadata may no longer want there.
#[derive(Clone, Copy, Debug)]
pub struct FormerReplica {
    pub topic: TopicId,
    pub partition: Partition,
    pub node: NodeId,
    /// The last leader epoch in which the log got records or was in sync, or -1.
    pub verified_epoch: Epoch,
    /// It has kept records below its leader's log start offset.
    pub has_older_records: bool,
    /// The log start offset, or a lower bound of it.
    pub start: Offset,
}

impl Removal {
    /// For a replica that this process has hosted, and whose assignment it has therefore seen. `None` while that lasts.
    pub fn of_replica(history: &impl ReplicaHistory, replica: FormerReplica) -> Option<Removal> {
        match history.replicas(replica.topic, replica.partition) {
            Some(nodes) if nodes.contains(&replica.node) => None,
            Some(_) => Some(Removal::of_moved_replica(history, replica)),
            None if history.has_topic(replica.topic) => Some(Removal::setting_aside(Cause::UnknownReplica)),
            None => Some(Removal::deleting(Deletion::DeletedTopic)),
        }
    }

    /// For a partition directory that this process has only found, if the metadata records its move.
    pub fn of_directory(history: &impl ReplicaHistory, replica: FormerReplica) -> Option<Removal> {
        let has_moved = history.has_moved_from(replica.topic, replica.partition, replica.node);
        has_moved.then(|| Removal::of_moved_replica(history, replica))
    }

    /// For any records of a topic, if the metadata records its deletion.
    pub fn of_deleted_topic(history: &impl ReplicaHistory, topic: TopicId) -> Option<Removal> {
        history.was_deleted(topic).then_some(Removal::deleting(Deletion::DeletedTopic))
    }

    /// The new replicas have copied the leader, which need not have had all records of this one.
    fn of_moved_replica(history: &impl ReplicaHistory, replica: FormerReplica) -> Removal {
        let has_missed_election =
            history.unverified_epoch(replica.topic, replica.partition) > Some(replica.verified_epoch);
        let others_start = history.shortened_start_of_others(replica.topic, replica.partition, replica.node);
        if has_missed_election && !Flaw::MovedReplicaDeleted.is_planted() {
            Removal::setting_aside(Cause::Election)
        } else if replica.has_older_records || others_start > Some(replica.start) {
            Removal::setting_aside(Cause::LogStart)
        } else {
            Removal::deleting(Deletion::Reassigned)
        }
    }
}
