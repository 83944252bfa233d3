//! What has happened to a topic's replicas. It is the evidence that a broker needs before it [removes](kq_log::removal)
//! records for an event that it has missed.

use super::Image;
use super::codec::fields::row;
use kq_base::types::{Epoch, Millis, NodeId, Offset, Partition, TopicId};
use kq_log::removal::ReplicaHistory;
use std::collections::{BTreeMap, BTreeSet};

row! {
    struct TopicHistory, enum TopicHistoryField {
        deleted_at: Option<Millis> => DeletedAt("deleted.at"),
        /// The partitions that a reassignment has removed from a broker, each with the broker's id.
        moved: BTreeSet<(Partition, i64)> => Moved("moved:"),
        /// The last leader epoch that began with an unclean election, a leader that had crashed, or an incomplete
        /// handover.
        unverified_epochs: BTreeMap<Partition, Epoch> => UnverifiedEpoch("unverified:"),
        /// Each [`ShortenedStart`], by partition and broker. It outlasts the replica, which others may have copied.
        shortened: BTreeMap<(Partition, i64), Offset> => Shortened("shortened:"),
    }
}

/// A broker's report of whether its replica lacks first records that the partition has not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShortenedStart {
    pub topic: TopicId,
    pub partition: Partition,
    /// The log start offset, or `None` if the replica lacks no such records.
    pub offset: Option<Offset>,
}

impl Image {
    pub fn shortened_replicas(&self, node: NodeId) -> impl Iterator<Item = (TopicId, Partition)> {
        self.tables().topic_history.iter().flat_map(move |(topic, row)| {
            let own = row.shortened.keys().filter(move |(_, broker)| *broker == i64::from(node));
            own.map(|(partition, _)| (*topic, *partition))
        })
    }

    pub fn has_recorded(&self, node: NodeId, start: &ShortenedStart) -> bool {
        let history = self.tables().topic_history.get_or_default(&start.topic);
        history.shortened.get(&(start.partition, node.into())).copied() == start.offset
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

    fn shortened_start_of_others(&self, topic: TopicId, partition: Partition, node: NodeId) -> Option<Offset> {
        let history = self.tables().topic_history.get_or_default(&topic);
        let replicas = history.shortened.range((partition, i64::MIN)..=(partition, i64::MAX));
        replicas.filter(|((_, broker), _)| *broker != i64::from(node)).map(|(_, start)| *start).max()
    }
}
