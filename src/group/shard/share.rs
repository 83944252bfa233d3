//! The share groups of a shard.

use super::{Group, Shard, not_found};
use crate::consumer::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::share::{Command, CommandResult, Outcome, Record, ShareGroup};
use crate::{Cx, GroupId, GroupOutcome, GroupRecord, Refusal};
use kq_base::types::{ErrorCode, Millis};
use std::sync::Arc;

impl Shard {
    /// Handles a command to a share group. A command that creates the group does so only if it succeeds.
    pub(super) fn execute_share(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        command: Command,
        all: &mut GroupOutcome,
    ) -> CommandResult {
        let is_new = !self.groups.contains_key(id);
        if is_new {
            match &command {
                Command::Heartbeat(request, _) if request.member_epoch == JOIN_EPOCH => self.insert_share_group(id),
                Command::Heartbeat(request, _) if request.member_epoch != LEAVE_EPOCH => {
                    return Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Share group {id} not found.")));
                }
                Command::AlterOffsets(_) | Command::AlterMirrored(..) => self.insert_share_group(id),
                _ => return Err(not_found(id)),
            }
        }
        let Some(Group::Share(group)) = self.groups.get_mut(id) else {
            return Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {id} is not a share group.")));
        };
        let result = group.execute(cx, command);
        let out = group.take_outcome();
        self.apply_share_outcome(id, out, all);
        if is_new && result.is_err() {
            self.remove_group(id);
        }
        result
    }

    pub fn is_share_group(&self, id: &str) -> bool {
        matches!(self.groups.get(id), Some(Group::Share(_)))
    }

    /// Gives every member of a share group a full session timeout, after a load or a pause. `timeout_ms` gives the
    /// timeout of a group.
    pub fn begin_share_sessions(&mut self, now: Millis, timeout_ms: &dyn Fn(&str) -> Millis) -> GroupOutcome {
        let mut all = GroupOutcome::default();
        self.for_each_share_group(&mut all, &|id, group| {
            group.begin_sessions(now.saturating_add(timeout_ms(id)));
            group.resume_deletion(now);
        });
        all
    }

    /// Applies a record loaded from the log.
    pub(super) fn load_share_record(&mut self, id: &str, record: Record) {
        if !record.is_tombstone() && !self.is_share_group(id) {
            self.insert_share_group(id);
        }
        let Some(Group::Share(group)) = self.groups.get_mut(id) else { return };
        if matches!(record, Record::Epoch(None)) {
            self.remove_group(id);
        } else {
            group.replay(record);
        }
    }

    pub(super) fn for_each_share_group(&mut self, all: &mut GroupOutcome, operation: &dyn Fn(&str, &mut ShareGroup)) {
        let mut outcomes = Vec::new();
        for (id, group) in &mut self.groups {
            if let Group::Share(group) = group {
                operation(id, group);
                outcomes.push((Arc::clone(id), group.take_outcome()));
            }
        }
        for (id, out) in outcomes {
            self.apply_share_outcome(&id, out, all);
        }
    }

    /// Sets the alarms in `out`, and adds its records to `all`.
    pub(super) fn apply_share_outcome(&mut self, id: &GroupId, out: Outcome, all: &mut GroupOutcome) {
        all.records.extend(out.records.into_iter().map(|record| GroupRecord::Share(Arc::clone(id), record)));
        self.set_alarms(id, out.alarms);
        self.note_rebalance(id);
        self.recount_members(id);
    }

    fn insert_share_group(&mut self, id: &str) {
        let id = GroupId::from(id);
        let group = Group::Share(Box::new(ShareGroup::new(&id)));
        self.groups.insert(id, group);
    }
}
