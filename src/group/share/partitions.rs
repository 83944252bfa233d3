//! The life cycle of a group's share-partitions: initializing, initialized and deleting.
//!
//! Each change takes three steps: the group records its intent, the caller sends commands to the share coordinator once
//! that record is committed, and the group records the result. After a crash between the steps, the next heartbeat
//! repeats an initialization, and the administrator repeats a deletion.
//!
//! The state epoch is the group epoch. A partition counts as initialized only after the call with the highest epoch has
//! succeeded, so that no delayed call can reset the state of a partition that is in use.
//!
//! `share.auto.offset.reset` applies to the partitions that a topic has when the group first meets it. They are all
//! recorded as initializing at that moment. A partition that is in neither set was therefore added later, and starts at
//! offset 0 (KAFKA-20742), whichever coordinator initializes it.

use super::record::{Record, StatePartitions};
use super::{INITIAL_EPOCH, ShareGroup, TopicPartition};
use crate::consumer::Partitions;
use crate::{Cx, Refusal};
use kq_base::types::{Epoch, ErrorCode, Millis, Offset, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};

/// The start offset that the partition's leader resolves at the first fetch.
const UNRESOLVED_OFFSET: Offset = -1;
/// How long new assignments wait for partitions that are being initialized.
const INITIALIZE_WAIT_MS_MAX: Millis = 5_000;
/// Delay before a failed initialization is repeated.
const INITIALIZE_BACKOFF_MS: Millis = 1_000;
/// An administrator's change has ended after this long, even if its result never reaches the group.
const CHANGE_MS_MAX: Millis = 30_000;

/// Share-partitions for the share coordinator to initialize.
#[derive(Debug, PartialEq)]
pub struct Initialization {
    pub state_epoch: Epoch,
    pub start_offsets: BTreeMap<TopicPartition, Offset>,
}

/// Why a mirror sets start offsets.
#[derive(Clone, Copy, Debug)]
pub enum MirrorWrite {
    /// They are the source's. `epoch` is the group's epoch when the mirror saw it empty, if it existed.
    Copy { epoch: Option<Epoch> },
    /// The log has become shorter, which concerns a group with members too.
    Clamp,
}

/// A call to initialize one share-partition.
#[derive(Debug)]
pub(super) struct Attempt {
    state_epoch: Epoch,
    retry_at: Millis,
    /// The start offset, if a mirror sets it.
    mirrored: Option<Offset>,
}

impl ShareGroup {
    /// Begins to set start offsets. The new group epoch fences leaders that still cache the old state.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP, or a retriable error while the state of one of the topics is being deleted.
    pub(crate) fn alter_offsets(
        &mut self,
        cx: &Cx<'_>,
        start_offsets: BTreeMap<TopicPartition, Offset>,
    ) -> Result<Initialization, Refusal> {
        self.check_empty()?;
        self.begin_alteration(cx, start_offsets)
    }

    /// Begins to set start offsets for a mirror.
    ///
    /// # Errors
    /// As for `alter_offsets`, or a retriable error if the group has changed since the mirror looked at it.
    pub(crate) fn alter_mirrored(
        &mut self,
        cx: &Cx<'_>,
        write: MirrorWrite,
        start_offsets: BTreeMap<TopicPartition, Offset>,
    ) -> Result<Initialization, Refusal> {
        if let MirrorWrite::Copy { epoch } = write {
            self.check_empty()?;
            if epoch.unwrap_or(INITIAL_EPOCH) != self.epoch {
                return Err(self.concurrent_change());
            }
        }
        let initialization = self.begin_alteration(cx, start_offsets)?;
        for (key, offset) in &initialization.start_offsets {
            self.attempts.get_mut(key).expect("each partition has just got an attempt").mirrored = Some(*offset);
        }
        Ok(initialization)
    }

    /// The start offset that a mirror has last set.
    pub fn mirrored_offset(&self, key: TopicPartition) -> Option<Offset> {
        self.state.mirrored.get(&key).copied()
    }

    fn begin_alteration(
        &mut self,
        cx: &Cx<'_>,
        start_offsets: BTreeMap<TopicPartition, Offset>,
    ) -> Result<Initialization, Refusal> {
        if start_offsets.keys().any(|(topic, _)| self.is_deleting(cx.now, *topic)) {
            return Err(self.concurrent_change());
        }
        self.bump_epoch(cx);
        Ok(self.begin_initialization(cx, start_offsets, CHANGE_MS_MAX))
    }

    /// Records the share coordinator's answers to an [`Initialization`].
    ///
    /// # Errors
    /// A retriable error if a later change, or a reload of the group, has superseded it.
    pub(crate) fn end_initialization(
        &mut self,
        now: Millis,
        state_epoch: Epoch,
        results: &[(TopicPartition, ErrorCode)],
    ) -> Result<(), Refusal> {
        let mut state = self.state.clone();
        let mut is_superseded = false;
        let mut is_fenced = false;
        for &(key, code) in results {
            let Some(attempt) = self.attempts.get_mut(&key).filter(|attempt| attempt.state_epoch == state_epoch) else {
                is_superseded = true;
                continue;
            };
            if code.is_none() {
                match attempt.mirrored {
                    Some(offset) => state.mirrored.insert(key, offset),
                    None => state.mirrored.remove(&key),
                };
                self.attempts.remove(&key);
                let (topic, partition) = key;
                state.initializing.entry(topic).or_default().remove(&partition);
                state.initialized.entry(topic).or_default().insert(partition);
            } else {
                attempt.retry_at = now.saturating_add(INITIALIZE_BACKOFF_MS);
                is_fenced |= code == ErrorCode::FencedStateEpoch;
            }
        }
        self.write_state(state);
        if is_fenced {
            // A deleted group with the same id has left state behind. Doubling passes its epoch in a few attempts.
            let record = Record::Epoch(Some((self.epoch.saturating_mul(2), self.metadata_hash)));
            self.write(record);
        }
        if is_superseded { Err(self.concurrent_change()) } else { Ok(()) }
    }

    /// Begins to delete the state of some topics, or of all. Returns the partitions of those that may have state.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP, or a retriable error while another deletion is in progress.
    pub fn begin_deletion(&mut self, cx: &Cx<'_>, topics: Option<&BTreeSet<TopicId>>) -> Result<Partitions, Refusal> {
        self.check_empty()?;
        if cx.now < self.deleting_until {
            return Err(self.concurrent_change());
        }
        let mut state = self.state.clone();
        let mut partitions = Partitions::new();
        for &topic in self.state.names.keys().filter(|topic| topics.is_none_or(|topics| topics.contains(*topic))) {
            // The record does not list the partitions of a deleting topic, so each attempt covers them all.
            partitions.insert(topic, all_partitions(cx, topic));
            state.initializing.remove(&topic);
            state.initialized.remove(&topic);
            state.deleting.insert(topic);
        }
        self.attempts.retain(|(topic, _), _| !partitions.contains_key(topic));
        self.deleting_until = cx.now.saturating_add(CHANGE_MS_MAX);
        self.write_state(state);
        Ok(partitions)
    }

    /// Ends a deletion. The topics that are not in `deleted` stay marked, so that another deletion covers them.
    pub(crate) fn end_deletion(&mut self, deleted: &BTreeSet<TopicId>) {
        let mut state = self.state.clone();
        state.deleting.retain(|topic| !deleted.contains(topic));
        self.deleting_until = 0;
        self.write_state(state);
    }

    /// Allows for a deletion that the previous coordinator may still be sending. Call this after a load.
    pub(crate) fn resume_deletion(&mut self, now: Millis) {
        if !self.state.deleting.is_empty() {
            self.deleting_until = now.saturating_add(CHANGE_MS_MAX);
        }
    }

    /// Forgets deleted topics. The share coordinator deletes their state by itself.
    pub(crate) fn retain_topics(&mut self, exists: &dyn Fn(TopicId) -> bool) {
        if self.state.names.keys().all(|topic| exists(*topic)) {
            return;
        }
        let mut state = self.state.clone();
        state.initializing.retain(|topic, _| exists(*topic));
        state.initialized.retain(|topic, _| exists(*topic));
        state.deleting.retain(|topic| exists(*topic));
        self.attempts.retain(|(topic, _), _| exists(*topic));
        self.write_state(state);
    }

    /// Begins to initialize the subscribed partitions that have no state and no call in progress.
    pub(super) fn initialize_subscribed(&mut self, cx: &Cx<'_>, retry_ms: Millis) -> Option<Initialization> {
        let mut start_offsets = BTreeMap::new();
        if self.uninitialized.as_ref().is_none_or(|(version, _)| *version != cx.topics.version()) {
            let topics =
                self.subscribed.keys().filter_map(|name| cx.topics.id_of(name).zip(cx.topics.partitions_of(name)));
            let initialized = |topic: &TopicId| self.state.initialized.get(topic).map_or(0, BTreeSet::len);
            let topics = topics.filter(|(topic, count)| initialized(topic) < usize::try_from(*count).unwrap_or(0));
            self.uninitialized = Some((cx.topics.version(), topics.collect()));
        }
        for &(topic, count) in self.uninitialized.iter().flat_map(|(_, topics)| topics) {
            if self.is_deleting(cx.now, topic) {
                continue;
            }
            for partition in 0..count {
                let is_due = self.attempts.get(&(topic, partition)).is_none_or(|attempt| attempt.retry_at <= cx.now);
                if is_due && !self.is_initialized(topic, partition) {
                    let start_offset = if self.is_added(topic, partition) { 0 } else { UNRESOLVED_OFFSET };
                    start_offsets.insert((topic, partition), start_offset);
                }
            }
        }
        if start_offsets.is_empty() {
            return None;
        }
        Some(self.begin_initialization(cx, start_offsets, retry_ms))
    }

    /// Whether a partition without state has a call in progress, or one that is to be repeated.
    pub(super) fn has_uninitialized_attempts(&self) -> bool {
        self.attempts.keys().any(|&(topic, partition)| !self.is_initialized(topic, partition))
    }

    fn begin_initialization(
        &mut self,
        cx: &Cx<'_>,
        start_offsets: BTreeMap<TopicPartition, Offset>,
        retry_ms: Millis,
    ) -> Initialization {
        let mut state = self.state.clone();
        let state_epoch = self.epoch;
        let mut extends_topic = false;
        for &(topic, partition) in start_offsets.keys() {
            let attempt = Attempt { state_epoch, retry_at: cx.now.saturating_add(retry_ms), mirrored: None };
            let is_first_attempt = self.attempts.insert((topic, partition), attempt).is_none();
            // An initialized partition stays so. If altering it fails, no heartbeat may reset its start offset.
            if self.state.initialized.contains_key(&topic) {
                extends_topic |= is_first_attempt && !self.is_initialized(topic, partition);
            } else {
                state.initializing.entry(topic).or_insert_with(|| all_partitions(cx, topic));
            }
            state.deleting.remove(&topic);
            state.names.entry(topic).or_insert_with(|| cx.topics.name_of(topic).unwrap_or_default().to_owned());
        }
        if extends_topic || state.initializing != self.state.initializing {
            self.initializing_until = cx.now.saturating_add(INITIALIZE_WAIT_MS_MAX);
        }
        self.write_state(state);
        Initialization { state_epoch, start_offsets }
    }

    pub fn is_initialized(&self, topic: TopicId, partition: Partition) -> bool {
        self.state.initialized.get(&topic).is_some_and(|partitions| partitions.contains(&partition))
    }

    /// Whether a partition without state was added after the group first met its topic.
    fn is_added(&self, topic: TopicId, partition: Partition) -> bool {
        match self.state.initializing.get(&topic) {
            Some(partitions) => !partitions.contains(&partition),
            None => self.state.initialized.contains_key(&topic),
        }
    }

    /// Whether a call that deletes the topic's state may still arrive, and would remove any new state.
    fn is_deleting(&self, now: Millis, topic: TopicId) -> bool {
        now < self.deleting_until && self.state.deleting.contains(&topic)
    }

    /// Writes `state` unless it is unchanged.
    fn write_state(&mut self, mut state: StatePartitions) {
        let StatePartitions { initializing, initialized, deleting, mirrored, names } = &mut state;
        mirrored.retain(|(topic, _), _| initialized.contains_key(topic));
        initializing.retain(|_, partitions| !partitions.is_empty());
        names.retain(|id, _| initializing.contains_key(id) || initialized.contains_key(id) || deleting.contains(id));
        if state != self.state {
            self.write(Record::State(Some(state)));
        }
    }
}

fn all_partitions(cx: &Cx<'_>, topic: TopicId) -> BTreeSet<Partition> {
    let count = cx.topics.name_of(topic).and_then(|name| cx.topics.partitions_of(name));
    (0..count.unwrap_or(0)).collect()
}
