//! [`Shard`]: the commands on stored share-partitions, their fences, and the snapshots that let the log be pruned.
//!
//! Every command that succeeds, except a summary, produces a record even if it changes nothing. Its reply waits for
//! the commit, which a deposed coordinator cannot achieve, so no caller acts on outdated state.

use super::batches::{clip, combine, count_final};
use super::record::{Record, Snapshot, Value};
use crate::{LogEpochs, ShareError, SharePartitionKey, ShareState, StateBatch, StateCommand};
use kq_base::types::{Epoch, ErrorCode, Millis, Offset, TopicId};
use std::collections::BTreeMap;
use std::ops::Bound;

/// Maximum number of stored batches per share-partition. A snapshot of this size fits the default `max.message.bytes`.
pub(super) const BATCHES_MAX: usize = 40_000;
/// The longest group id that a record's key can hold.
const GROUP_ID_BYTES_MAX: usize = i16::MAX as usize;

/// The number of a log's epochs that are stored with the state.
const LOG_EPOCHS_MAX: usize = 16;

/// The context of one operation.
#[derive(Clone, Copy, Debug)]
pub struct Cx {
    pub now: Millis,
    /// The log end offset: a lower bound on the offsets of the records that the operation produces.
    pub log_end: Offset,
    pub updates_per_snapshot: i32,
    /// The partition's leader epoch in the metadata, if every broker reconciles the state before it reads it.
    pub partition_epoch: Option<Epoch>,
    pub is_compacted: bool,
}

#[derive(Debug, Default)]
pub struct Shard {
    entries: BTreeMap<SharePartitionKey, Entry>,
}

#[derive(Debug)]
struct Entry {
    /// The latest snapshot, with the updates after it applied.
    current: Snapshot,
    /// A lower bound on the offset of the latest snapshot.
    snapshot_offset: Offset,
    /// The number of updates after it.
    updates: i32,
}

impl Shard {
    /// The number of share-partitions.
    pub fn partition_count(&self) -> usize {
        self.entries.len()
    }

    /// The share-partitions in the order of their keys, beginning with those of `group`.
    pub fn states_from(&self, group: &str) -> impl Iterator<Item = (&SharePartitionKey, &ShareState)> {
        self.states_at(Some(SharePartitionKey { group: group.into(), topic_id: TopicId::ZERO, partition: 0 }))
    }

    /// The same, beginning with the share-partition `first`.
    pub fn states_at(
        &self,
        first: Option<SharePartitionKey>,
    ) -> impl Iterator<Item = (&SharePartitionKey, &ShareState)> {
        self.entries
            .range((first.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded))
            .map(|(key, entry)| (key, &entry.current.state))
    }

    /// Applies a record whose offset is at least `offset`.
    pub fn replay(&mut self, offset: Offset, Record { key, value }: Record) {
        match value {
            Value::Snapshot(current) => {
                self.entries.insert(key, Entry { current, snapshot_offset: offset, updates: 0 });
            }
            Value::Update { change, .. } => {
                // If the update's snapshot has been pruned, a newer snapshot or a tombstone follows.
                if let Some(entry) = self.entries.get_mut(&key) {
                    entry.apply(merge(&entry.current.state, &change));
                }
            }
            Value::Tombstone => {
                self.entries.remove(&key);
            }
        }
    }

    /// Runs a command. Returns the record to append, which is already applied, and the reply.
    pub fn submit(
        &mut self,
        cx: Cx,
        key: &SharePartitionKey,
        command: StateCommand,
    ) -> Result<(Option<Record>, ShareState), ShareError> {
        if key.group.is_empty() || key.group.len() > GROUP_ID_BYTES_MAX {
            return Err(invalid(&format!("The group id must have 1 to {GROUP_ID_BYTES_MAX} bytes.")));
        }
        let mut reply = ShareState::default();
        let value = match command {
            StateCommand::Initialize { state_epoch, start_offset } => {
                self.initialize(cx, key, state_epoch, start_offset.max(-1))?
            }
            StateCommand::Read { leader_epoch } => {
                let entry = self.entry_for_leader(key, leader_epoch, "Read")?;
                let is_new_leader = leader_epoch > entry.current.state.leader_epoch;
                let mut value = entry.write(cx, &no_change(leader_epoch))?;
                // Kafka's ReadShareGroupState lets a new leader read without reconciling, so its log's epochs are unknown.
                if is_new_leader && !std::mem::take(&mut entry.current.log_epochs).is_empty() {
                    value = entry.snapshot(cx);
                }
                reply = entry.current.state.clone();
                value
            }
            StateCommand::Write(change) => {
                let entry = self.entry_for_leader(key, change.leader_epoch, "Write")?;
                // A leader learns the epoch by reading it, so a higher one belongs to state that has been deleted.
                if change.state_epoch != entry.current.state.state_epoch {
                    return Err(fenced_state_epoch(change.state_epoch, entry));
                }
                entry.write(cx, &change)?
            }
            StateCommand::Delete => {
                self.entries.remove(key);
                Value::Tombstone
            }
            StateCommand::Summary => return Ok((None, self.summarize(key))),
        };
        Ok((Some(Record { key: key.clone(), value }), reply))
    }

    /// Fences earlier leaders, and cuts the state where the log differs from the one that it refers to. Any state there
    /// belongs to records that an unclean election or a power cut has removed.
    pub fn reconcile(&mut self, cx: Cx, key: &SharePartitionKey, log: &LogEpochs) -> Result<Record, ShareError> {
        let entry = self.entry_for_leader(key, log.leader_epoch, "Read")?;
        let Snapshot { state, log_epochs, .. } = &mut entry.current;
        let start_of = |epoch: Epoch| log.starts.iter().find(|start| start.0 >= epoch).map_or(log.end, |start| start.1);
        // A repeated request, which may arrive after its leader's writes, has no later epoch.
        if let Some(covered) =
            log_epochs.last().map(|last| last.0.max(state.leader_epoch)).filter(|it| *it < log.leader_epoch)
        {
            // An earlier leader can return with records that the next one never had. Compaction can also move an epoch's start.
            let has_older = |epoch: Epoch| !cx.is_compacted && log.starts.first().is_some_and(|first| first.0 < epoch);
            let replaced = log_epochs.iter().find(|(epoch, start)| has_older(*epoch) && start_of(*epoch) > *start);
            let end = start_of(covered + 1).min(replaced.map_or(Offset::MAX, |(_, start)| *start)).max(0);
            if state.start_offset > end || state.batches.last().is_some_and(|batch| batch.last_offset >= end) {
                state.start_offset = state.start_offset.min(end);
                state.batches = clip(&state.batches, end);
                state.delivery_complete_count = count_final(&state.batches);
            }
        }
        let earlier = &log.starts[..log.starts.partition_point(|start| start.0 < log.leader_epoch)];
        *log_epochs = earlier[earlier.len().saturating_sub(LOG_EPOCHS_MAX - 1)..].to_vec();
        log_epochs.push((log.leader_epoch, start_of(log.leader_epoch)));
        state.leader_epoch = log.leader_epoch;
        Ok(Record { key: key.clone(), value: entry.snapshot(cx) })
    }

    /// Deletes the share-partitions of deleted topics.
    pub fn remove_topics(&mut self, is_deleted: &dyn Fn(TopicId) -> bool) -> Vec<Record> {
        let mut tombstones = Vec::new();
        self.entries.retain(|key, _| {
            let is_removed = is_deleted(key.topic_id);
            if is_removed {
                tombstones.push(Record { key: key.clone(), value: Value::Tombstone });
            }
            !is_removed
        });
        tombstones
    }

    /// The offset below which no record is needed, once all records produced so far are committed.
    pub fn redundant_below(&self, cx: Cx) -> Offset {
        self.entries.values().map(|entry| entry.snapshot_offset).min().unwrap_or(cx.log_end)
    }

    /// Rewrites the snapshots that are at least `age_ms` old, so that idle share-partitions do not prevent pruning.
    /// Writes nothing if the needed part of the log holds only the latest snapshots, so an idle log does not grow.
    pub fn snapshot_cold(&mut self, cx: Cx, age_ms: Millis) -> Vec<Record> {
        if cx.log_end - self.redundant_below(cx) <= self.entries.len() as i64 {
            return Vec::new();
        }
        let mut records = Vec::new();
        for (key, entry) in &mut self.entries {
            // A timestamp far in the future, from a broker with a wrong clock, counts as old.
            if cx.now.abs_diff(entry.current.written_at) >= age_ms.unsigned_abs() {
                records.push(Record { key: key.clone(), value: entry.snapshot(cx) });
            }
        }
        records
    }

    fn initialize(
        &mut self,
        cx: Cx,
        key: &SharePartitionKey,
        state_epoch: i32,
        start_offset: Offset,
    ) -> Result<Value, ShareError> {
        let mut epoch = 0;
        let mut leader_epoch = -1;
        if let Some(entry) = self.entries.get_mut(key) {
            let stored_epoch = entry.current.state.state_epoch;
            if state_epoch < stored_epoch {
                return Err(fenced_state_epoch(state_epoch, entry));
            }
            // A delayed retry must not discard what a leader has stored since the first attempt.
            if state_epoch == stored_epoch {
                return entry.write(cx, &no_change(-1));
            }
            epoch = entry.current.epoch.wrapping_add(1);
            leader_epoch = entry.current.state.leader_epoch;
        }
        let delivery_complete_count = if start_offset < 0 { -1 } else { 0 };
        // The offset at which that epoch begins is not known here.
        let log_epochs = Vec::from_iter(cx.partition_epoch.map(|epoch| (epoch, Offset::MAX)));
        let state =
            ShareState { state_epoch, leader_epoch, start_offset, delivery_complete_count, batches: Vec::new() };
        let value = Value::Snapshot(Snapshot { epoch, created_at: cx.now, written_at: cx.now, log_epochs, state });
        self.replay(cx.log_end, Record { key: key.clone(), value: value.clone() });
        Ok(value)
    }

    fn entry_for_leader(
        &mut self,
        key: &SharePartitionKey,
        leader_epoch: Epoch,
        operation: &str,
    ) -> Result<&mut Entry, ShareError> {
        let Some(entry) = self.entries.get_mut(key) else {
            return Err(invalid(&format!("{operation} operation on uninitialized share partition not allowed.")));
        };
        let stored = entry.current.state.leader_epoch;
        if leader_epoch < stored {
            let message = format!("Leader epoch {leader_epoch} is older than the stored leader epoch {stored}.");
            return Err(ShareError::new(ErrorCode::FencedLeaderEpoch, message));
        }
        Ok(entry)
    }

    fn summarize(&self, key: &SharePartitionKey) -> ShareState {
        let Some(entry) = self.entries.get(key) else { return no_change(0) };
        let state = &entry.current.state;
        // The count in a write may lack the records of another write that was in flight at the same time.
        let stored_final = if state.start_offset < 0 { -1 } else { count_final(&state.batches) };
        let delivery_complete_count = state.delivery_complete_count.max(stored_final);
        ShareState { delivery_complete_count, batches: Vec::new(), ..*state }
    }
}

impl Entry {
    fn write(&mut self, cx: Cx, change: &ShareState) -> Result<Value, ShareError> {
        let is_valid = |batch: &StateBatch| (0..=batch.last_offset).contains(&batch.first_offset);
        if !change.batches.iter().all(is_valid) {
            return Err(invalid("A state batch must have a first offset between 0 and its last offset."));
        }
        let merged = merge(&self.current.state, change);
        if merged.batches.len() > BATCHES_MAX {
            return Err(invalid(&format!("A share-partition may have at most {BATCHES_MAX} state batches.")));
        }
        let is_snapshot_due = self.updates >= cx.updates_per_snapshot;
        self.apply(merged);
        if is_snapshot_due {
            self.current.created_at = cx.now;
            return Ok(self.snapshot(cx));
        }
        let state = &self.current.state;
        let start_offset = if change.start_offset < 0 { -1 } else { state.start_offset };
        let batches = combine(&[], &change.batches, state.start_offset);
        let change = ShareState { state_epoch: 0, start_offset, batches, ..*state };
        Ok(Value::Update { snapshot_epoch: self.current.epoch, change })
    }

    fn apply(&mut self, merged: ShareState) {
        self.current.state = merged;
        self.updates = self.updates.saturating_add(1);
    }

    fn snapshot(&mut self, cx: Cx) -> Value {
        self.current.epoch = self.current.epoch.wrapping_add(1);
        self.current.written_at = cx.now;
        self.snapshot_offset = cx.log_end;
        self.updates = 0;
        Value::Snapshot(self.current.clone())
    }
}

/// Applies a change. Retries may reorder a leader's writes, so nothing moves backwards.
fn merge(stored: &ShareState, change: &ShareState) -> ShareState {
    let start_offset = stored.start_offset.max(change.start_offset);
    // A count refers to the start offset that it was written with.
    let keeps_count = (0..stored.start_offset).contains(&change.start_offset)
        || (change.delivery_complete_count < 0 && start_offset == stored.start_offset);
    let counted = if keeps_count { stored } else { change };
    ShareState {
        state_epoch: stored.state_epoch,
        leader_epoch: stored.leader_epoch.max(change.leader_epoch),
        start_offset,
        delivery_complete_count: counted.delivery_complete_count,
        batches: combine(&stored.batches, &change.batches, start_offset),
    }
}

/// A state without a start offset, a count or batches.
fn no_change(leader_epoch: Epoch) -> ShareState {
    ShareState { leader_epoch, start_offset: -1, delivery_complete_count: -1, ..ShareState::default() }
}

fn invalid(message: &str) -> ShareError {
    ShareError::new(ErrorCode::InvalidRequest, message)
}

fn fenced_state_epoch(state_epoch: i32, entry: &Entry) -> ShareError {
    let stored = entry.current.state.state_epoch;
    let message = format!("State epoch {state_epoch} does not match the stored state epoch {stored}.");
    ShareError::new(ErrorCode::FencedStateEpoch, message)
}
