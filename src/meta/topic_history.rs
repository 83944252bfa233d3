//! What has happened to a topic's replicas. It is the evidence that a broker needs before it [removes](crate::removal)
//! records for an event that it has missed.

use super::Image;
use super::codec::fields::row;
use crate::removal::ReplicaHistory;
use crate::types::{Epoch, Millis, NodeId, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

row! {
    struct TopicHistory, enum TopicHistoryField {
        deleted_at: Option<Millis> => DeletedAt("deleted.at"),
        /// The partitions that a reassignment has removed from a broker, each with the broker's id.
        moved: BTreeSet<(Partition, i64)> => Moved("moved:"),
        /// The last leader epoch that began with an unclean election, a leader that had crashed, or an incomplete
        /// handover.
        unverified_epochs: BTreeMap<Partition, Epoch> => UnverifiedEpoch("unverified:"),
    }
}

impl ReplicaHistory for Image {
    fn has_topic(&self, topic: TopicId) -> bool {
        self.topic_by_id(topic).is_some()
    }

    fn replicas(&self, topic: TopicId, partition: Partition) -> Option<&[NodeId]> {
        Some(&self.partition(topic, partition)?.replicas)
    }

    fn was_deleted(&self, topic: TopicId) -> bool {
        self.topic_by_id(topic).is_none() && self.tables().topic_history.get_or_default(&topic).deleted_at.is_some()
    }

    fn has_moved_from(&self, topic: TopicId, partition: Partition, node: NodeId) -> bool {
        self.partition(topic, partition).is_some_and(|known| !known.replicas.contains(&node))
            && self.tables().topic_history.get_or_default(&topic).moved.contains(&(partition, node.into()))
    }

    fn unverified_epoch(&self, topic: TopicId, partition: Partition) -> Option<Epoch> {
        // The history follows the record of the election, on which a broker acts at once.
        let unclean = self.partition(topic, partition).filter(|known| known.recovering).map(|known| known.leader_epoch);
        self.tables().topic_history.get_or_default(&topic).unverified_epochs.get(&partition).copied().max(unclean)
    }
}
