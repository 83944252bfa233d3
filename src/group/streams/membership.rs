//! The membership of a streams group: admitting and fencing members, static members, leaving, and timeouts.

use super::record::{Current, MemberState, Record, TaskEpochs};
use super::wire::TaskOffset;
use super::{Heartbeat, HeartbeatReply, Member, MemberId, StreamsGroup};
use crate::consumer::{JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use crate::{Alarm, Cause, Cx, Refusal};
use kq_base::types::{Epoch, ErrorCode, Millis};
use std::sync::Arc;

/// The soft state of a member.
#[derive(Debug, Default)]
pub(super) struct Session {
    expires_at: Millis,
    /// The epoch in which the member revokes tasks, and the deadline for that.
    revocation: Option<(Epoch, Millis)>,
    /// The time of the alarm that will check the deadlines.
    alarm_at: Option<Millis>,
    /// The member has had a reply from this coordinator, whose endpoint epochs need not continue those of the last one.
    pub has_endpoints: bool,
    pub task_offsets: Vec<TaskOffset<'static>>,
    pub task_end_offsets: Vec<TaskOffset<'static>>,
}

impl Session {
    /// Whether an alarm is set for each deadline. A session that has not begun, after a load, has neither.
    pub(crate) fn has_timely_alarm(&self) -> bool {
        match self.alarm_at {
            Some(at) => at <= self.deadline(),
            None => self.expires_at == 0,
        }
    }

    fn deadline(&self) -> Millis {
        self.revocation.map_or(self.expires_at, |(_, at)| at.min(self.expires_at))
    }

    /// Returns the time of a new alarm, unless an earlier one is set.
    fn next_alarm(&mut self) -> Option<Millis> {
        let deadline = self.deadline();
        if self.alarm_at.is_some_and(|at| at <= deadline) {
            return None;
        }
        self.alarm_at = Some(deadline);
        self.alarm_at
    }
}

impl StreamsGroup {
    /// Restarts the timeouts of all members, after a load or a pause.
    pub fn begin_sessions(&mut self, now: Millis, timeout_ms: Millis) {
        let ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for id in ids {
            self.session(&id).revocation = None;
            self.extend_session(&id, now, timeout_ms);
        }
    }

    pub(crate) fn alarm(&mut self, cx: &Cx<'_>, alarm: &Alarm) {
        let Alarm::Member(id) = alarm else { return self.end_initial_delay(cx.now) };
        // Alarms are never cancelled, so the member may have left.
        let Some(Member { session, .. }) = self.members.get_mut(id) else { return };
        if session.alarm_at.take_if(|at| *at <= cx.now).is_none() {
            // Another alarm has replaced this one.
            return;
        }
        if session.expires_at <= cx.now {
            self.remove_member(cx, id, "a member timed out");
        } else if session.revocation.is_some_and(|(_, at)| at <= cx.now) {
            self.remove_member(cx, id, "a member did not revoke its tasks in time");
        } else {
            self.outcome.alarms.extend(session.next_alarm().map(|at| (at, alarm.clone())));
        }
    }

    /// Extends a member's session, and starts or stops its rebalance timeout.
    pub(super) fn extend_session(&mut self, id: &MemberId, now: Millis, timeout_ms: Millis) {
        let Member { metadata, current, session } = self.members.get_mut(id).expect("the member was admitted");
        session.expires_at = now.saturating_add(timeout_ms);
        let running = session.revocation.filter(|(epoch, _)| *epoch == current.epoch);
        let new = (current.epoch, now.saturating_add(metadata.rebalance_timeout_ms.into()));
        session.revocation = (!current.revoking.is_empty()).then_some(running.unwrap_or(new));
        self.outcome.alarms.extend(session.next_alarm().map(|at| (at, Alarm::Member(Arc::clone(id)))));
    }

    pub(super) fn session(&mut self, id: &str) -> &mut Session {
        &mut self.members.get_mut(id).expect("the member was admitted").session
    }

    pub(super) fn member(&self, id: &str) -> Result<&Member, Refusal> {
        self.members.get(id).ok_or_else(|| self.unknown_member(id))
    }

    pub(super) fn unknown_member(&self, id: &str) -> Refusal {
        Refusal::new(ErrorCode::UnknownMemberId, format!("Member {id} is not a member of group {}.", self.id))
    }

    /// Checks the sender of a heartbeat. Returns the static member that it replaces, if any.
    pub(super) fn admit(&self, request: &Heartbeat, max_size: usize) -> Result<Option<MemberId>, Refusal> {
        if request.member_epoch != JOIN_EPOCH {
            return check_epoch(&self.sender(request)?.current, request).map(|()| None);
        }
        let is_member = self.members.contains_key(&request.member_id);
        match request.instance_id.as_deref().and_then(|instance| self.instances.get_key_value(instance)) {
            // A member that was fenced rejoins under its own id.
            Some((_, holder)) if *holder == request.member_id => Ok(None),
            Some((instance, holder)) if is_member || self.members[holder].current.epoch != STATIC_LEAVE_EPOCH => {
                let message = format!("Instance id {instance} is still in use by member {holder}.");
                Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message))
            }
            Some((_, holder)) => Ok(Some(Arc::clone(holder))),
            None if !is_member && self.members.len() >= max_size => {
                let message = format!("The streams group has reached its maximum capacity of {max_size} members.");
                Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
            }
            None => Ok(None),
        }
    }

    /// Gives the tasks of a static member to its successor. The caller writes the successor's metadata.
    pub(super) fn replace_member(&mut self, old: &MemberId, new: &MemberId) {
        assert!(!self.members.contains_key(new), "a successor is not a member yet");
        let current = Current { epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..self.members[old].current.clone() };
        // A member that has left before its first assignment has no target.
        let target = self.targets.get(old).cloned().unwrap_or_default();
        self.write_tombstones(old);
        self.write(Record::Target(Arc::clone(new), Some(target)));
        self.write(Record::Current(Arc::clone(new), Some(current)));
    }

    /// Handles a heartbeat with a negative epoch. With -2, a static member keeps its tasks until its session expires.
    pub(super) fn leave(&mut self, cx: &Cx<'_>, request: &Heartbeat) -> Result<HeartbeatReply, Refusal> {
        let id = &request.member_id;
        let mut current = self.sender(request)?.current.clone();
        self.note_shutdown(request);
        if request.member_epoch == STATIC_LEAVE_EPOCH {
            current.epoch = STATIC_LEAVE_EPOCH;
            current.state = MemberState::Stable;
            current.revoking = TaskEpochs::new();
            // The successor holds these tasks from its first epoch on.
            current.assigned.values_mut().for_each(|epoch| *epoch = JOIN_EPOCH);
            self.write(Record::Current(Arc::clone(id), Some(current)));
            self.session(id).revocation = None;
        } else {
            self.remove_member(cx, id, "a member left");
        }
        Ok(HeartbeatReply { member_epoch: request.member_epoch, ..HeartbeatReply::default() })
    }

    pub(super) fn note_shutdown(&mut self, request: &Heartbeat) {
        if request.shutdown_application && self.shutdown_requester.is_none() {
            self.shutdown_requester = Some(Arc::clone(&request.member_id));
        }
    }

    /// The member that has sent a heartbeat other than a join.
    fn sender(&self, request: &Heartbeat) -> Result<&Member, Refusal> {
        let Some(instance) = request.instance_id.as_deref() else { return self.member(&request.member_id) };
        match self.instances.get(instance) {
            Some(holder) if *holder == request.member_id => {
                Ok(self.members.get(holder).expect("an instance id belongs to a member"))
            }
            Some(holder) => {
                let message = format!("Instance id {instance} now belongs to member {holder}.");
                Err(Refusal::new(ErrorCode::FencedInstanceId, message))
            }
            None => Err(Refusal::new(ErrorCode::UnknownMemberId, format!("Instance id {instance} is unknown."))),
        }
    }

    fn remove_member(&mut self, cx: &Cx<'_>, id: &MemberId, reason: &'static str) {
        assert!(self.members.contains_key(id), "only a member is removed");
        self.write_tombstones(id);
        self.bump_epoch(cx.written_at, self.epoch.clone(), Cause::member(reason, id));
        if self.members.is_empty() {
            self.write(Record::TargetEpoch(Some((self.epoch.number, 0))));
            self.shutdown_requester = None;
        }
    }

    fn write_tombstones(&mut self, id: &MemberId) {
        self.write(Record::Current(Arc::clone(id), None));
        self.write(Record::Target(Arc::clone(id), None));
        self.write(Record::Member(Arc::clone(id), None));
    }
}

/// A member that has missed a response may send its previous epoch, if it owns no task that it has lost since.
fn check_epoch(current: &Current, request: &Heartbeat) -> Result<(), Refusal> {
    let received = request.member_epoch;
    let known = current.epoch;
    let is_subset =
        || request.owned.as_ref().is_some_and(|owned| owned.iter().all(|task| current.assigned.contains_key(task)));
    if received == known || (received < known && received == current.previous_epoch && is_subset()) {
        return Ok(());
    }
    let relation = if received > known { "greater" } else { "smaller" };
    let message = format!(
        "The streams group member has a {relation} member epoch ({received}) than the one known by the group \
         coordinator ({known}). The member must abandon all its partitions and rejoin."
    );
    Err(Refusal::new(ErrorCode::FencedMemberEpoch, message))
}
