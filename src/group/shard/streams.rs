//! The streams groups of a shard.

use super::{Group, Shard, classic_group_tombstone, not_found};
use crate::classic::State;
use crate::consumer::JOIN_EPOCH;
use crate::streams::{Command, CommandResult, Record, StreamsGroup};
use crate::{Cx, GroupId, GroupOutcome, GroupRecord, Refusal};
use kq_base::types::{ErrorCode, Millis};
use std::sync::Arc;

impl Shard {
    /// Handles a command to a streams group. A join that succeeds creates the group, or converts an empty classic group
    /// and keeps its offsets.
    pub(super) fn execute_streams(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        command: Command,
        all: &mut GroupOutcome,
    ) -> CommandResult {
        let joins = matches!(&command, Command::Heartbeat(request, _) if request.member_epoch == JOIN_EPOCH);
        match self.groups.get_mut(id) {
            Some(Group::Streams(group)) => {
                let result = group.execute(cx, command);
                self.apply_streams_outcome(id, all);
                return result;
            }
            Some(Group::Classic(group)) if joins && group.state() == State::Empty => {}
            Some(_) => {
                return Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a streams group.")));
            }
            None if joins => {}
            None => return Err(not_found(id)),
        }
        let mut group = Box::new(StreamsGroup::new(id));
        let reply = group.execute(cx, command)?;
        if self.groups.insert(Arc::clone(id), Group::Streams(group)).is_some() {
            all.records.push(classic_group_tombstone(id));
        }
        self.apply_streams_outcome(id, all);
        Ok(reply)
    }

    pub fn streams_group(&self, id: &str) -> Option<&StreamsGroup> {
        let Group::Streams(group) = self.groups.get(id)? else { return None };
        Some(group.as_ref())
    }

    /// Panics if a streams group of this fully loaded shard breaks an invariant.
    pub fn check_invariants(&self) {
        for group in self.groups.values() {
            if let Group::Streams(group) = group {
                group.check_invariants();
            }
        }
    }

    /// Restarts the timeouts of all members of streams groups, after a load or a pause. `timeout_ms` gives the session
    /// timeout of a group.
    pub fn begin_streams_sessions(&mut self, now: Millis, timeout_ms: &dyn Fn(&str) -> Millis) -> GroupOutcome {
        let mut all = GroupOutcome::default();
        let mut ids = Vec::new();
        for (id, group) in &mut self.groups {
            if let Group::Streams(group) = group {
                group.begin_sessions(now, timeout_ms(id));
                ids.push(Arc::clone(id));
            }
        }
        ids.iter().for_each(|id| self.apply_streams_outcome(id, &mut all));
        all
    }

    /// Applies a record loaded from the log. It replaces a classic group, which the group's offsets create if they come
    /// first.
    pub(super) fn load_streams_record(&mut self, id: &GroupId, record: Record, written_at: Millis) {
        if !record.is_tombstone() && self.streams_group(id).is_none() {
            self.groups.insert(Arc::clone(id), Group::Streams(Box::new(StreamsGroup::new(id))));
        }
        // Compaction can leave a deleted group's tombstones without its other records.
        let Some(Group::Streams(group)) = self.groups.get_mut(id) else { return };
        match record {
            Record::Epoch(None) => {
                self.remove_group(id);
            }
            Record::Epoch(Some(_)) => {
                group.epoch_written_at = Some(written_at);
                group.replay(record);
            }
            _ => group.replay(record),
        }
    }

    /// Sets the alarms of a group's last operation, and adds its records to `all`.
    pub(super) fn apply_streams_outcome(&mut self, id: &GroupId, all: &mut GroupOutcome) {
        let Some(Group::Streams(group)) = self.groups.get_mut(id) else {
            unreachable!("the caller checked the group type")
        };
        let out = group.take_outcome();
        all.records.extend(out.records.into_iter().map(|record| GroupRecord::Streams(Arc::clone(id), record)));
        self.set_alarms(id, out.alarms);
        self.note_rebalance(id);
        self.recount_members(id);
    }

    /// Deletes an empty streams group, but not its offsets.
    pub(super) fn remove_streams_group(&mut self, id: &GroupId, all: &mut GroupOutcome) {
        assert!(self.streams_group(id).is_some_and(StreamsGroup::is_empty), "only an empty streams group is removed");
        all.records.extend(Record::GROUP_TOMBSTONES.map(|record| GroupRecord::Streams(Arc::clone(id), record)));
        self.remove_group(id);
    }
}
