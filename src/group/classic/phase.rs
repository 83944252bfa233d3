//! Rebalance phases and their timeouts.

use super::{ClassicGroup, JoinPhase, State};
use crate::history::{EVENTS_MAX, EventKind};
use crate::{Alarm, Cause, Cx, GroupOutcome, GroupReply, Refusal};
use kq_base::types::{ErrorCode, Millis};
use std::sync::Arc;

impl ClassicGroup {
    /// Takes the cause of the rebalance that has completed since the last call.
    pub(crate) fn take_rebalance(&mut self) -> Option<Cause> {
        self.completed.take()
    }

    /// Takes the removals since the last call.
    pub(crate) fn take_removals(&mut self) -> Vec<(EventKind, Cause)> {
        std::mem::take(&mut self.removals)
    }

    pub(super) fn note_removal(&mut self, kind: EventKind, cause: Cause) {
        if self.removals.len() < EVENTS_MAX {
            self.removals.push((kind, cause));
        }
    }

    /// Notes that a member is about to be evicted. It does nothing for the ID of a pending member.
    pub(super) fn note_eviction(&mut self, reason: &'static str, id: &str) {
        if self.members.contains_key(id) {
            let cause = self.with_client(Cause::member(reason, id), id, "");
            self.note_removal(EventKind::Eviction, cause);
        }
    }

    /// Adds the client of the member `id` to a cause. Call it before the member is removed.
    pub(super) fn with_client(&self, cause: Cause, id: &str, client_reason: &str) -> Cause {
        match self.members.get(id) {
            Some(member) => cause.with_client(&member.client_id, &member.client_host, client_reason),
            None => cause,
        }
    }

    pub(super) fn rebalance_or_complete(&mut self, cx: &Cx<'_>, cause: Cause, out: &mut GroupOutcome) {
        if self.state == State::PreparingRebalance {
            self.maybe_complete_join(cx, out);
        } else {
            self.prepare_rebalance(cx, cause, out);
        }
    }

    /// Starts a rebalance: all members must rejoin.
    pub(super) fn prepare_rebalance(&mut self, cx: &Cx<'_>, cause: Cause, out: &mut GroupOutcome) {
        self.cause = Some(cause);
        // Session timeouts are not enforced while a member waits for its assignment, so restart those timers.
        let unwatched = self.members.iter().filter(|(_, m)| m.syncing.is_some() || m.armed == Millis::MAX);
        for id in unwatched.map(|(id, _)| Arc::clone(id)).collect::<Vec<_>>() {
            self.renew_session(cx, &id, out);
        }
        if self.state == State::CompletingRebalance {
            // Keep the last assignment, but hide it from DescribeGroups. A cooperative member may still hold it, which
            // matters if the group is upgraded to a consumer group.
            for member in self.members.values_mut() {
                member.is_outdated = true;
                let rebalance_in_progress = || GroupReply::Refused(Refusal::from(ErrorCode::RebalanceInProgress));
                Self::reply(out, member.syncing.take(), rebalance_in_progress);
            }
        }
        self.ensure_leader();
        self.unsynced.clear();
        self.sync_until = None;
        let initial = self.state == State::Empty;
        self.transition_to(cx.written_at, State::PreparingRebalance);
        if initial {
            let delay_ms = Millis::from(cx.settings.initial_rebalance_delay_ms.max(0));
            let remaining_ms = (self.rebalance_timeout_ms() - delay_ms).max(0);
            self.new_member_added = false;
            self.set_phase(JoinPhase::Initial { at: cx.now.saturating_add(delay_ms), delay_ms, remaining_ms }, out);
        } else if self.all_joined() {
            self.complete_join(cx, out);
        } else {
            let until = cx.now.saturating_add(self.rebalance_timeout_ms());
            self.set_phase(JoinPhase::Until(until), out);
        }
    }

    /// Ends the join phase if all members have joined, except during the initial rebalance delay.
    pub(super) fn maybe_complete_join(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        if self.state == State::PreparingRebalance && !self.was_empty && self.all_joined() {
            self.complete_join(cx, out);
        }
    }

    fn all_joined(&self) -> bool {
        self.members.len() == self.joining && self.pending.is_empty()
    }

    fn rebalance_timeout_ms(&self) -> Millis {
        Millis::from(self.members.values().map(|member| member.rebalance_timeout_ms).max().unwrap_or(0).max(0))
    }

    fn set_phase(&mut self, phase: JoinPhase, out: &mut GroupOutcome) {
        let (JoinPhase::Until(at) | JoinPhase::Initial { at, .. }) = phase;
        self.phase = Some(phase);
        out.alarms.push((at, Alarm::Group));
    }

    /// Starts the next generation. Dynamic members that have not rejoined are removed.
    fn complete_join(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        self.phase = None;
        let late = self.members.iter().filter(|(_, m)| m.joining.is_none() && m.instance_id.is_none());
        let late: Vec<Arc<str>> = late.map(|(id, _)| Arc::clone(id)).collect();
        for id in &late {
            self.note_eviction("did not rejoin within the rebalance timeout (max.poll.interval.ms)", id);
            self.remove(id);
        }
        if !self.elect_leader() && !self.members.is_empty() {
            // Only static members remain and none has rejoined. Wait for them to rejoin or for their sessions to
            // expire.
            let until = cx.now.saturating_add(self.rebalance_timeout_ms().max(1));
            return self.set_phase(JoinPhase::Until(until), out);
        }
        self.generation = self.generation.wrapping_add(1).max(0);
        self.completed = self.cause.take();
        self.unsynced.clear();
        if self.members.is_empty() {
            self.protocol = None;
            self.leader = None;
            self.transition_to(cx.written_at, State::Empty);
            self.update_subscribed_topics();
            return out.records.push(self.to_record());
        }
        self.protocol = self.elect_protocol();
        self.transition_to(cx.written_at, State::CompletingRebalance);
        self.update_subscribed_topics();
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let is_leader = self.leader.as_ref() == Some(&id);
            if let Some(token) = self.take_join(&id) {
                out.replies.push((token, self.join_response(&id, is_leader)));
            }
            self.renew_session(cx, &id, out);
            if let Some(member) = self.members.get_mut(&id) {
                member.is_new = false;
            }
            self.unsynced.insert(id);
        }
        let until = cx.now.saturating_add(self.rebalance_timeout_ms());
        self.sync_until = Some(until);
        out.alarms.push((until, Alarm::Group));
    }

    /// Replaces a leader that has not rejoined with a member that has. Returns false if there is none.
    fn elect_leader(&mut self) -> bool {
        let has_joined = |id: &Arc<str>| self.members.get(id).is_some_and(|member| member.joining.is_some());
        match &self.leader {
            None => false,
            Some(leader) if has_joined(leader) => true,
            Some(_) => match self.members.iter().find(|(_, member)| member.joining.is_some()) {
                Some((id, _)) => {
                    self.leader = Some(Arc::clone(id));
                    true
                }
                None => false,
            },
        }
    }

    pub(super) fn phase_alarm(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        match self.phase {
            Some(JoinPhase::Until(at)) if at <= cx.now => self.complete_join(cx, out),
            Some(JoinPhase::Initial { at, delay_ms, remaining_ms }) if at <= cx.now => {
                if !self.new_member_added || remaining_ms == 0 {
                    return self.complete_join(cx, out);
                }
                self.new_member_added = false;
                let next_ms = Millis::from(cx.settings.initial_rebalance_delay_ms.max(0)).min(remaining_ms);
                let phase = JoinPhase::Initial {
                    at: cx.now.saturating_add(next_ms),
                    delay_ms: next_ms,
                    remaining_ms: (remaining_ms - delay_ms).max(0),
                };
                self.set_phase(phase, out);
            }
            _ => {}
        }
        if self.sync_until.is_some_and(|until| until <= cx.now) {
            self.sync_until = None;
            let late: Vec<Arc<str>> = std::mem::take(&mut self.unsynced).into_iter().collect();
            if !late.is_empty() && matches!(self.state, State::CompletingRebalance | State::Stable) {
                let cause = Cause::member("a member did not send SyncGroup in time", &late[0]);
                let cause = self.with_client(cause, &late[0], "");
                for id in &late {
                    self.note_eviction("did not send SyncGroup within the rebalance timeout", id);
                    self.remove(id);
                }
                self.prepare_rebalance(cx, cause, out);
            }
        }
    }

    pub(super) fn member_alarm(&mut self, cx: &Cx<'_>, id: &Arc<str>, out: &mut GroupOutcome) {
        if let Some(until) = self.pending.get(id) {
            if *until <= cx.now {
                self.pending.remove(id);
                self.maybe_complete_join_after_removal(cx, out);
            }
            return;
        }
        let Some(member) = self.members.get_mut(id) else { return };
        member.armed = Millis::MAX;
        if member.deadline > cx.now {
            return super::arm(member, id, out);
        }
        if !member.is_waiting() {
            let reason = if member.is_new {
                "timed out while it waited for its first rebalance"
            } else {
                "sent no heartbeat within the session timeout"
            };
            self.note_eviction(reason, id);
            self.remove_and_rebalance(cx, id, out);
        }
    }

    /// Removes a member whose session has expired, and starts or advances the rebalance.
    pub(super) fn remove_and_rebalance(&mut self, cx: &Cx<'_>, id: &Arc<str>, out: &mut GroupOutcome) {
        let cause = self.with_client(Cause::member("a member timed out", id), id, "");
        self.remove_and_fail_requests(id, out);
        match self.state {
            State::Stable | State::CompletingRebalance => self.prepare_rebalance(cx, cause, out),
            State::PreparingRebalance => self.maybe_complete_join_after_removal(cx, out),
            State::Empty => {}
        }
    }

    /// Removes a member and fails its pending requests with UNKNOWN_MEMBER_ID.
    pub(super) fn remove_and_fail_requests(&mut self, id: &Arc<str>, out: &mut GroupOutcome) {
        let join = self.take_join(id);
        Self::reply(out, join, || GroupReply::join_refused(ErrorCode::UnknownMemberId, ""));
        let sync = self.members.get_mut(id).and_then(|member| member.syncing.take());
        Self::reply(out, sync, || GroupReply::Refused(Refusal::from(ErrorCode::UnknownMemberId)));
        self.remove(id);
    }

    /// Ends the join phase if all remaining members have joined. As in Kafka, this also cuts the initial delay short.
    fn maybe_complete_join_after_removal(&mut self, cx: &Cx<'_>, out: &mut GroupOutcome) {
        if self.state == State::PreparingRebalance && self.all_joined() {
            self.complete_join(cx, out);
        }
    }
}
