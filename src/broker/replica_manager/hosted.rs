//! [`HostedReplicas`]: the table of this node's replicas.
//!
//! A [`LogId`] is never used twice, and only a metadata change removes a replica. So a caller that has found a replica in this
//! step may [expect](HostedReplicas::expect) it. A completion, a response or a timer may come after the removal, and
//! is then dropped.

use super::HostedReplica;
use crate::types::{LogId, Partition, TopicId};
use std::collections::BTreeMap;

#[derive(Debug)]
pub(super) struct HostedReplicas {
    /// Indexed by [`LogId`]. The first entry is reserved for the metadata log.
    slots: Vec<Option<Box<HostedReplica>>>,
    /// Logs by topic and partition; `None` if this node has no replica.
    by_topic: BTreeMap<TopicId, Vec<Option<LogId>>>,
    last_generation: u32,
    /// Counts the changes of any replica's role or availability.
    version: u64,
}

impl Default for HostedReplicas {
    fn default() -> Self {
        HostedReplicas { slots: vec![None], by_topic: BTreeMap::new(), last_generation: 0, version: 0 }
    }
}

impl HostedReplicas {
    #[inline]
    pub fn find(&self, topic: TopicId, partition: Partition) -> Option<LogId> {
        *self.by_topic.get(&topic)?.get(usize::try_from(partition).ok()?)?
    }

    #[inline]
    pub fn get(&self, log: LogId) -> Option<&HostedReplica> {
        self.slots.get(log.0 as usize)?.as_deref()
    }

    #[inline]
    pub fn get_mut(&mut self, log: LogId) -> Option<&mut HostedReplica> {
        self.slots.get_mut(log.0 as usize)?.as_deref_mut()
    }

    /// The replica that a completion is for. `None` if its log has been removed or reopened since the effect.
    #[inline]
    pub fn in_generation(&mut self, log: LogId, generation: u32) -> Option<&mut HostedReplica> {
        self.get_mut(log).filter(|hosted| hosted.generation == generation)
    }

    #[inline]
    #[track_caller]
    pub fn expect(&self, log: LogId) -> &HostedReplica {
        self.get(log).expect("the partition is hosted")
    }

    #[inline]
    #[track_caller]
    pub fn expect_mut(&mut self, log: LogId) -> &mut HostedReplica {
        self.get_mut(log).expect("the partition is hosted")
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (LogId, &HostedReplica)> {
        self.slots.iter().enumerate().filter_map(|(index, slot)| Some((LogId(index as u32), slot.as_deref()?)))
    }

    pub fn iter_mut_from(&mut self, first: LogId) -> impl Iterator<Item = (LogId, &mut HostedReplica)> {
        let slots = self.slots.iter_mut().enumerate().skip(first.0 as usize);
        slots.filter_map(|(index, slot)| Some((LogId(index as u32), slot.as_deref_mut()?)))
    }

    /// All logs, for a caller that goes on to change them.
    pub fn logs(&self) -> Vec<LogId> {
        self.iter().map(|(log, _)| log).collect()
    }

    /// The logs of the replicas that pass a test.
    pub fn select(&self, passes: impl Fn(&HostedReplica) -> bool) -> Vec<LogId> {
        self.iter().filter(|(_, hosted)| passes(hosted)).map(|(log, _)| log).collect()
    }

    /// The logs of a topic, in the order of its partitions.
    pub fn of_topic(&self, topic: TopicId) -> impl Iterator<Item = LogId> {
        self.by_topic.get(&topic).into_iter().flatten().flatten().copied()
    }

    /// The number of ids that have been given out, including those of removed replicas.
    pub fn id_count(&self) -> usize {
        self.slots.len()
    }

    pub fn insert(&mut self, hosted: HostedReplica) -> LogId {
        let log = LogId(self.slots.len() as u32);
        let index = hosted.name.partition as usize;
        let logs = self.by_topic.entry(hosted.name.topic_id).or_default();
        logs.resize(logs.len().max(index + 1), None);
        logs[index] = Some(log);
        self.slots.push(Some(Box::new(hosted)));
        log
    }

    pub fn remove(&mut self, log: LogId) {
        let hosted = self.slots[log.0 as usize].take().expect("the partition is hosted");
        let logs = self.by_topic.get_mut(&hosted.name.topic_id).expect("a hosted partition's topic is listed");
        logs[hosted.name.partition as usize] = None;
    }

    /// Call once the replicas of a deleted topic are removed.
    pub fn forget_topic(&mut self, topic: TopicId) {
        self.by_topic.remove(&topic);
    }

    pub fn next_generation(&mut self) -> u32 {
        self.last_generation += 1;
        self.last_generation
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    /// Call when a replica's role or availability changes.
    pub fn note_change(&mut self) {
        self.version += 1;
    }
}
