//! The share groups of a shard. Their records have a type of their own, so they are collected in the shard until the
//! caller takes them, after every operation.

use super::{Group, Shard, not_found};
use crate::error::ErrorCode;
use crate::group::consumer::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::group::share::{Heartbeat, HeartbeatReply, Initialization, Record, Settings, ShareGroup, TopicPartition};
use crate::group::{Cx, GroupId, Refusal};
use crate::types::{Millis, Offset};
use std::collections::BTreeMap;
use std::sync::Arc;

impl Shard {
    /// ShareGroupHeartbeat. The first join creates the group.
    pub(crate) fn share_heartbeat(
        &mut self,
        cx: &Cx<'_>,
        settings: &Settings,
        id: &str,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Refusal> {
        match request.member_epoch {
            JOIN_EPOCH => self.with_new_share_group(id, |group| group.heartbeat(cx, settings, request)),
            epoch if epoch != LEAVE_EPOCH && !self.groups.contains_key(id) => {
                Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Share group {id} not found.")))
            }
            _ => self.with_share_group(id, |group| group.heartbeat(cx, settings, request)),
        }
    }

    /// AlterShareGroupOffsets. It creates a missing group.
    pub(crate) fn alter_share_offsets(
        &mut self,
        cx: &Cx<'_>,
        id: &str,
        start_offsets: BTreeMap<TopicPartition, Offset>,
    ) -> Result<Initialization, Refusal> {
        self.with_new_share_group(id, |group| group.alter_offsets(cx, start_offsets))
    }

    /// Runs an operation on a share group.
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND if the group is missing or of another type, or the operation's error.
    pub(crate) fn with_share_group<T>(
        &mut self,
        id: &str,
        operation: impl FnOnce(&mut ShareGroup) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let id = GroupId::from(id);
        let result = match self.groups.get_mut(&id) {
            Some(Group::Share(group)) => operation(group),
            Some(_) => Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a share group."))),
            None => Err(not_found(&id)),
        };
        self.collect_share_outcome(&id);
        result
    }

    pub(crate) fn is_share_group(&self, id: &str) -> bool {
        matches!(self.groups.get(id), Some(Group::Share(_)))
    }

    /// Gives every member of a share group a full session timeout, after a load or a pause. `timeout_ms` gives the
    /// timeout of a group.
    pub(crate) fn begin_share_sessions(&mut self, now: Millis, timeout_ms: &dyn Fn(&str) -> Millis) {
        self.for_each_share_group(&|id, group| {
            group.begin_sessions(now.saturating_add(timeout_ms(id)));
            group.resume_deletion(now);
        });
    }

    /// Takes the keys and values to append for share groups.
    pub(crate) fn take_share_records(&mut self) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        std::mem::take(&mut self.share_records)
    }

    /// Applies a record loaded from the log.
    pub(in crate::group) fn load_share_record(&mut self, id: &str, record: Record) {
        if !record.is_tombstone() && !self.is_share_group(id) {
            self.insert_share_group(id);
        }
        let Some(Group::Share(group)) = self.groups.get_mut(id) else { return };
        if matches!(record, Record::Epoch(None)) {
            self.groups.remove(id);
        } else {
            group.replay(record);
        }
    }

    /// DeleteGroups, after the state of the group's share-partitions has been deleted.
    pub(super) fn delete_share_group(&mut self, id: &str) -> Result<(), Refusal> {
        self.with_share_group(id, ShareGroup::delete)?;
        self.groups.remove(id);
        Ok(())
    }

    pub(super) fn for_each_share_group(&mut self, operation: &dyn Fn(&str, &mut ShareGroup)) {
        let mut ids = Vec::new();
        for (id, group) in &mut self.groups {
            if let Group::Share(group) = group {
                operation(id, group);
                ids.push(Arc::clone(id));
            }
        }
        for id in &ids {
            self.collect_share_outcome(id);
        }
    }

    pub(super) fn collect_share_outcome(&mut self, id: &GroupId) {
        let Some(Group::Share(group)) = self.groups.get_mut(id) else { return };
        let outcome = group.take_outcome();
        self.share_records.extend(outcome.records.iter().map(|record| record.encode(id)));
        self.alarms.extend(outcome.alarms.into_iter().map(|(at, alarm)| (at, Arc::clone(id), alarm)));
        self.note_rebalance(id);
    }

    /// Like [`Shard::with_share_group`], but creates a missing group, unless the operation fails.
    fn with_new_share_group<T>(
        &mut self,
        id: &str,
        operation: impl FnOnce(&mut ShareGroup) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let is_new = !self.groups.contains_key(id);
        if is_new {
            self.insert_share_group(id);
        }
        let result = self.with_share_group(id, operation);
        if is_new && result.is_err() {
            self.groups.remove(id);
        }
        result
    }

    fn insert_share_group(&mut self, id: &str) {
        let id = GroupId::from(id);
        let group = Group::Share(Box::new(ShareGroup::new(&id)));
        self.groups.insert(id, group);
    }
}
