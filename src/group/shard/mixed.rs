//! Requests to consumer groups (KIP-848), including those of classic protocol members, and online migration.

use super::{ConsumerGroup, Group, Shard, classic_group_tombstone, consumer, not_a_consumer_group, not_found};
use crate::classic::State;
use crate::command::{Identity, Join, Leaver, Sync};
use crate::{Cx, GroupId, GroupOutcome, GroupRecord, GroupReply, Refusal};
use kq_base::types::ErrorCode;
use std::sync::Arc;

impl Shard {
    /// Handles ConsumerGroupHeartbeat. The first one creates the group, converts an empty classic group, or upgrades an
    /// active classic group if the settings allow it.
    pub(super) fn consumer_heartbeat(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        mut request: consumer::Heartbeat,
        version: i16,
        all: &mut GroupOutcome,
    ) -> Result<GroupReply, Refusal> {
        consumer::check_heartbeat(cx, version, id, &request)?;
        if request.member_id.is_empty() {
            request.member_id = cx.fresh.to_text();
        }
        if let Some(Group::Consumer(group)) = self.groups.get_mut(id) {
            let decision = group.heartbeat(cx, &request)?;
            let reply = self.apply_decision(cx, id, decision, all);
            return Ok(GroupReply::Consuming(Box::new(reply)));
        }
        let joins = request.member_epoch == consumer::JOIN_EPOCH;
        let (records, mut waiting) = match self.groups.get_mut(id) {
            None if joins => (Vec::new(), Vec::new()),
            None if request.member_epoch < consumer::JOIN_EPOCH => return Err(not_found(id)),
            Some(Group::Classic(old)) if joins => {
                let is_empty = old.state() == State::Empty;
                let records = if is_empty { Vec::new() } else { consumer::upgrade(cx, id, old)? };
                (records, vec![old])
            }
            Some(Group::Share(_) | Group::Streams(_)) => return Err(not_a_consumer_group(id)),
            Some(_) if request.member_epoch < consumer::JOIN_EPOCH => return Err(not_a_consumer_group(id)),
            // The member timed out, and its group has since been deleted or downgraded. Kafka returns
            // GROUP_ID_NOT_FOUND, which is fatal to clients. UNKNOWN_MEMBER_ID makes them rejoin.
            None | Some(_) => {
                let message = format!("Member {} is not a member of group {id}.", request.member_id);
                return Err(Refusal::new(ErrorCode::UnknownMemberId, message));
            }
        };
        // Build the group separately, so that a rejected heartbeat changes nothing.
        let mut group = ConsumerGroup::new(id);
        records.iter().for_each(|record| group.replay(record));
        let mut alarms = if records.is_empty() { Vec::new() } else { group.loaded(cx) };
        let decision = group.heartbeat(cx, &request)?;
        decision.records.iter().for_each(|record| group.replay(record));
        alarms.extend(decision.alarms);
        let mut out = GroupOutcome::default();
        if let Some(old) = waiting.pop() {
            out.records.push(classic_group_tombstone(id));
            let rebalance_in_progress = ErrorCode::RebalanceInProgress;
            let refuse = |token| (token, GroupReply::Refused(rebalance_in_progress.into()));
            out.replies.extend(old.abandon().into_iter().map(refuse));
        }
        let records = records.into_iter().chain(decision.records);
        out.records.extend(records.map(|record| GroupRecord::Consumer(Arc::clone(id), record)));
        all.append(out);
        self.set_alarms(id, alarms);
        self.groups.insert(Arc::clone(id), Group::Consumer(Box::new(group)));
        self.note_rebalance(id);
        Ok(GroupReply::Consuming(Box::new(decision.reply.reply)))
    }

    /// Applies a consumer group's decision, including a downgrade to a classic group.
    pub(super) fn apply_decision<A>(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        decision: consumer::Decision<A>,
        all: &mut GroupOutcome,
    ) -> A {
        let records = decision.records.into_iter().map(|record| GroupRecord::Consumer(Arc::clone(id), record));
        let out = GroupOutcome { records: records.collect(), replies: Vec::new(), alarms: decision.alarms };
        self.apply_outcome(id, out, all);
        if let Some(mut group) = decision.reply.becomes {
            all.records.push(group.to_record());
            let mut out = GroupOutcome::default();
            group.activate(cx, &mut out);
            self.groups.insert(Arc::clone(id), Group::Classic(group));
            self.apply_outcome(id, out, all);
        }
        decision.reply.reply
    }

    /// JoinGroup to a consumer group.
    pub(super) fn join_mixed(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        request: Join,
        all: &mut GroupOutcome,
    ) -> GroupReply {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else {
            unreachable!("the caller checked the group type")
        };
        match group.join(cx, &request) {
            Err(refusal) => GroupReply::join_refused(refusal.code, ""),
            Ok(decision) => GroupReply::Join(Box::new(self.apply_decision(cx, id, decision, all))),
        }
    }

    /// SyncGroup to a consumer group.
    pub(super) fn sync_mixed(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        request: Sync,
        all: &mut GroupOutcome,
    ) -> GroupReply {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else {
            unreachable!("the caller checked the group type")
        };
        match group.classic_sync(cx, &request) {
            Err(refusal) => GroupReply::Refused(refusal),
            Ok(decision) => self.apply_decision(cx, id, decision, all),
        }
    }

    /// Classic protocol Heartbeat to a consumer group.
    pub(super) fn heartbeat_mixed(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        identity: Identity,
        all: &mut GroupOutcome,
    ) -> GroupReply {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else {
            unreachable!("the caller checked the group type")
        };
        match group.classic_heartbeat(cx, &identity) {
            Err(refusal) => GroupReply::Refused(refusal),
            Ok(decision) => self.apply_decision(cx, id, decision, all).into(),
        }
    }

    /// LeaveGroup to a consumer group.
    pub(super) fn leave_mixed(
        &mut self,
        cx: &Cx<'_>,
        id: &GroupId,
        leavers: &[Leaver],
        all: &mut GroupOutcome,
    ) -> GroupReply {
        let Some(Group::Consumer(group)) = self.groups.get_mut(id) else {
            unreachable!("the caller checked the group type")
        };
        let decision = group.leave(cx, leavers);
        GroupReply::Leave(self.apply_decision(cx, id, decision, all))
    }
}
