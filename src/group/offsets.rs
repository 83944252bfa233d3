//! Committed offsets: by group, topic and partition. A tombstone also deletes the offsets that open transactions have
//! written for its partition.

use super::GroupId;

use super::command::Committed;
use super::pending::PendingOffsets;
use super::record::{GroupRecord, OffsetCommitKey, OffsetCommitValue, expires_at};
use kq_base::types::{Epoch, Millis, Offset, Partition, ProducerId, TopicId};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// The memory of an offset in a map that is half full, and of the first node of each map.
const OFFSET_BYTES: usize = 160;
const TOPIC_BYTES: usize = 750;
const GROUP_BYTES: usize = 600;

/// The author of a mirrored topic's committed offset. The stored leader epoch records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitAuthor {
    Mirror,
    /// A client of this cluster.
    Client,
}

impl CommitAuthor {
    /// The leader epoch to store for a commit without one.
    pub fn epoch(self) -> Epoch {
        match self {
            CommitAuthor::Mirror => -1,
            CommitAuthor::Client => -2,
        }
    }

    /// A record with an expiry time has no epoch, and only a client writes one.
    fn parse(leader_epoch: Epoch, expires_at: Option<Millis>) -> CommitAuthor {
        if leader_epoch == CommitAuthor::Mirror.epoch() && expires_at.is_none() {
            CommitAuthor::Mirror
        } else {
            CommitAuthor::Client
        }
    }
}

/// One committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The offset to read next.
    pub offset: Offset,
    /// Leader epoch of the last consumed record, or a negative number.
    pub leader_epoch: Epoch,
    /// Opaque metadata from the client.
    pub metadata: Box<str>,
    pub committed_at: Millis,
    /// Expiry time requested by the client, or `None` for the broker's retention.
    pub expires_at: Option<Millis>,
    /// The topic id at commit time, or zero if it was unknown.
    pub topic_id: TopicId,
}

impl Stored {
    fn from_record(value: &OffsetCommitValue<'_>) -> Stored {
        Stored {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            metadata: (*value.metadata).into(),
            committed_at: value.commit_timestamp,
            expires_at: expires_at(value),
            topic_id: value.topic_id,
        }
    }

    fn memory_bytes(&self) -> usize {
        OFFSET_BYTES + self.metadata.len()
    }

    /// Whether a client has committed this offset of a mirrored topic.
    pub fn is_local(&self) -> bool {
        CommitAuthor::parse(self.leader_epoch, self.expires_at) == CommitAuthor::Client
    }

    /// The offset as returned by OffsetFetch.
    pub(crate) fn to_committed(&self) -> Committed {
        let leader_epoch = if self.leader_epoch == CommitAuthor::Client.epoch() { -1 } else { self.leader_epoch };
        Committed { offset: self.offset, leader_epoch, metadata: self.metadata.to_string() }
    }
}

type ByPartition = BTreeMap<Partition, Stored>;
type ByTopic = BTreeMap<Arc<str>, ByPartition>;

/// Which offsets of a group may expire (KIP-211).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// No offsets expire: the group is active and its subscription is unknown.
    Never,
    /// Retention counts from when the group became empty, or from its latest commit if that time is unknown.
    SinceEmpty(Option<Millis>),
    /// Retention counts from each offset's commit time.
    SinceCommit,
}

/// All offsets of a shard.
#[derive(Debug, Default)]
pub struct Offsets {
    groups: BTreeMap<GroupId, ByTopic>,
    /// Interned topic names. A million offsets of a thousand groups typically refer to a few topics.
    names: BTreeMap<Arc<str>, ()>,
    pending: PendingOffsets,
    /// The estimated memory of `groups`.
    bytes: usize,
}

impl Offsets {
    /// Applies an offset record or tombstone.
    pub fn replay(&mut self, key: &OffsetCommitKey<'_>, value: Option<&OffsetCommitValue<'_>>) {
        match value {
            Some(value) => {
                self.pending.supersede(&key.group, &key.topic, key.partition);
                self.put(&key.group, &key.topic, key.partition, Stored::from_record(value));
            }
            None => {
                self.pending.remove(&key.group, &key.topic, key.partition);
                self.remove(&key.group, &key.topic, key.partition);
            }
        }
    }

    /// Applies an offset record of a transaction.
    pub(super) fn replay_pending(
        &mut self,
        producer_id: ProducerId,
        key: &OffsetCommitKey<'_>,
        value: &OffsetCommitValue<'_>,
    ) {
        let key = (key.group.to_string(), key.topic.to_string(), key.partition);
        self.pending.put(producer_id, key, Stored::from_record(value));
    }

    /// Applies a transaction marker.
    pub(super) fn end_transaction(&mut self, producer_id: ProducerId, commit: bool) {
        for ((group, topic, partition), stored) in self.pending.end(producer_id, commit) {
            self.put(&group, &topic, partition, stored);
        }
    }

    pub(super) fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    fn put(&mut self, group: &str, topic: &str, partition: Partition, stored: Stored) {
        self.bytes += stored.memory_bytes();
        if let Some(slot) = self.groups.get_mut(group).and_then(|topics| topics.get_mut(topic)) {
            self.bytes -= slot.insert(partition, stored).map_or(0, |former| former.memory_bytes());
            return;
        }
        self.bytes += TOPIC_BYTES;
        let name = self.name(topic);
        let topics = match self.groups.get_mut(group) {
            Some(topics) => topics,
            None => {
                self.bytes += GROUP_BYTES + group.len();
                self.groups.entry(group.into()).or_default()
            }
        };
        topics.entry(name).or_default().insert(partition, stored);
    }

    fn name(&mut self, topic: &str) -> Arc<str> {
        match self.names.get_key_value(topic) {
            Some((name, ())) => Arc::clone(name),
            None => {
                let name: Arc<str> = topic.into();
                self.names.insert(Arc::clone(&name), ());
                name
            }
        }
    }

    fn remove(&mut self, group: &str, topic: &str, partition: Partition) {
        let Some(topics) = self.groups.get_mut(group) else { return };
        let Some(partitions) = topics.get_mut(topic) else { return };
        self.bytes -= partitions.remove(&partition).map_or(0, |former| former.memory_bytes());
        if partitions.is_empty() {
            self.bytes -= TOPIC_BYTES;
            topics.remove(topic);
            if self.names.get_key_value(topic).is_some_and(|(name, ())| Arc::strong_count(name) == 1) {
                self.names.remove(topic);
            }
        }
        if topics.is_empty() {
            self.bytes -= GROUP_BYTES + group.len();
            self.groups.remove(group);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes + self.pending.memory_bytes()
    }

    pub fn get(&self, group: &str, topic: &str, partition: Partition) -> Option<&Stored> {
        self.groups.get(group)?.get(topic)?.get(&partition)
    }

    /// All offsets of a group, by topic.
    pub fn of_group(&self, group: &str) -> impl Iterator<Item = (&str, &ByPartition)> {
        self.groups.get(group).into_iter().flatten().map(|(topic, partitions)| (&**topic, partitions))
    }

    /// As [`Offsets::of_group`], from the topic `first` on.
    pub(super) fn of_group_from(&self, group: &str, first: &str) -> impl Iterator<Item = (&str, &ByPartition)> {
        let bounds = (Bound::Included(first), Bound::Unbounded);
        let topics = self.groups.get(group).map(|topics| topics.range::<str, _>(bounds));
        topics.into_iter().flatten().map(|(topic, partitions)| (&**topic, partitions))
    }

    /// Whether a group has any offsets.
    pub fn has(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Number of offsets across all groups.
    pub fn len(&self) -> usize {
        self.groups.values().flat_map(BTreeMap::values).map(BTreeMap::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Appends tombstones for all offsets of a group.
    pub(crate) fn delete_group(&self, group: &str, out: &mut Vec<GroupRecord<'static>>) {
        for (topic, partitions) in self.of_group(group) {
            out.extend(partitions.keys().map(|partition| offset_tombstone(group, topic, *partition)));
        }
        for (topic, partition) in self.pending.of_group(group) {
            if self.get(group, topic, partition).is_none() {
                out.push(offset_tombstone(group, topic, partition));
            }
        }
    }

    /// Appends tombstones for a topic's offsets in all groups. Offsets of a newer topic with the same name are kept.
    pub(crate) fn delete_topic(&self, topic: &str, id: TopicId, out: &mut Vec<GroupRecord<'static>>) {
        let is_dead = |at: &Stored| at.topic_id.is_zero() || at.topic_id == id;
        self.forget_pending(|name, at| name == topic && is_dead(at), out);
        if !self.names.contains_key(topic) {
            return;
        }
        for (group, topics) in &self.groups {
            for (partition, at) in topics.get(topic).into_iter().flatten() {
                if is_dead(at) && !self.pending.has_newer(group, topic, *partition) {
                    out.push(offset_tombstone(group, topic, *partition));
                }
            }
        }
    }

    /// Appends tombstones for offsets whose topic id no longer exists. Offsets without a topic id are kept.
    pub(crate) fn delete_dead_topics(
        &self,
        topic_exists: impl Fn(TopicId) -> bool,
        out: &mut Vec<GroupRecord<'static>>,
    ) {
        let is_dead = |at: &Stored| !at.topic_id.is_zero() && !topic_exists(at.topic_id);
        self.forget_pending(|_, at| is_dead(at), out);
        for (group, topics) in &self.groups {
            for (topic, partitions) in topics {
                for (partition, at) in partitions {
                    if is_dead(at) && !self.pending.has_newer(group, topic, *partition) {
                        out.push(offset_tombstone(group, topic, *partition));
                    }
                }
            }
        }
    }

    /// Appends tombstones for the partitions whose newest offset is pending and dead. One tombstone deletes both the
    /// committed and the pending offsets of a partition, so the newest one decides.
    fn forget_pending(&self, is_dead: impl Fn(&str, &Stored) -> bool, out: &mut Vec<GroupRecord<'static>>) {
        for (group, topic, partition) in self.pending.keys_where(is_dead) {
            out.push(offset_tombstone(&group, &topic, partition));
        }
    }

    /// Appends tombstones for a group's expired offsets, except where an offset is pending. Returns true if the group
    /// has no other offsets, committed or pending.
    pub(crate) fn delete_expired(
        &self,
        now: Millis,
        retention_ms: Millis,
        group: &str,
        expiry: Expiry,
        is_subscribed: impl Fn(&str) -> bool,
        out: &mut Vec<GroupRecord<'static>>,
    ) -> bool {
        let latest = || self.of_group(group).flat_map(|(_, of)| of.values()).map(|at| at.committed_at).max();
        let since = match expiry {
            // Clients can commit to an empty group, so a later commit still extends retention.
            Expiry::SinceEmpty(Some(since)) => since,
            // Assume the group was active until its latest commit, so that idle partitions keep their offsets.
            Expiry::SinceEmpty(None) => latest().unwrap_or(Millis::MIN),
            _ => Millis::MIN,
        };
        let base = |at: &Stored| since.max(at.committed_at);
        let mut all = !self.pending.has_group(group);
        for (topic, partitions) in self.of_group(group) {
            let kept = expiry == Expiry::Never || is_subscribed(topic);
            for (partition, at) in partitions {
                let due = at.expires_at.unwrap_or_else(|| base(at).saturating_add(retention_ms));
                if kept || due > now || self.pending.contains(group, topic, *partition) {
                    all = false;
                } else {
                    out.push(offset_tombstone(group, topic, *partition));
                }
            }
        }
        all && expiry != Expiry::Never
    }
}

/// The tombstone for an offset.
pub(crate) fn offset_tombstone(group: &str, topic: &str, partition: Partition) -> GroupRecord<'static> {
    let key = OffsetCommitKey { group: group.to_owned().into(), topic: topic.to_owned().into(), partition };
    GroupRecord::Offset(key, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_commit_without_an_epoch_and_an_expiry_time_is_the_mirrors() {
        assert_eq!(CommitAuthor::Client.epoch(), -2);
        assert_eq!(CommitAuthor::parse(-1, None), CommitAuthor::Mirror);
        for (epoch, expiry) in [(-2, None), (0, None), (-1, Some(5))] {
            assert_eq!(CommitAuthor::parse(epoch, expiry), CommitAuthor::Client);
        }
    }
}
