//! SyncGroup, Heartbeat, LeaveGroup and membership checks for offset commits.

use super::{ClassicGroup, State, size};
use crate::command::{Identity, Leaver, Sync, Token};
use crate::history::EventKind;
use crate::{Cause, Cx, GroupOutcome, GroupReply, Refusal};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use std::collections::BTreeMap;
use std::sync::Arc;

impl ClassicGroup {
    /// Handles SyncGroup. Followers get their response once the leader has sent the assignment.
    pub(crate) fn handle_sync(&mut self, cx: &Cx<'_>, token: Token, request: Sync, out: &mut GroupOutcome) {
        let id = match self.check_sync(&request) {
            Ok(id) => id,
            Err(code) => return out.replies.push((token, GroupReply::Refused(code.into()))),
        };
        match self.state {
            State::Empty => out.replies.push((token, ErrorCode::UnknownMemberId.into())),
            State::PreparingRebalance => out.replies.push((token, ErrorCode::RebalanceInProgress.into())),
            State::Stable => {
                let reply = self.sync_response(&self.members[&id].assignment);
                self.unsynced.remove(&id);
                self.renew_session(cx, &id, out);
                out.replies.push((token, reply));
            }
            State::CompletingRebalance => {
                self.unsynced.remove(&id);
                let member = self.members.get_mut(&id).expect("the member was checked above");
                let rebalance_in_progress = || GroupReply::Refused(Refusal::from(ErrorCode::RebalanceInProgress));
                Self::reply(out, member.syncing.replace(token), rebalance_in_progress);
                if self.leader.as_ref() == Some(&id) {
                    self.assign(cx, request.assignments, out);
                }
            }
        }
    }

    fn check_sync(&self, request: &Sync) -> Result<Arc<str>, ErrorCode> {
        let differ = |requested: &Option<String>, known: &Option<String>| matches!((requested, known), (Some(requested), Some(known)) if requested != known);
        let id = self.check_member(&request.who.member_id, request.who.instance_id.as_deref())?;
        if request.who.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        if differ(&request.protocol_type, &self.protocol_type) || differ(&request.protocol, &self.protocol) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(id)
    }

    /// Writes the leader's assignment as a snapshot. Waiting members get their assignments once it is committed.
    fn assign(&mut self, cx: &Cx<'_>, assignments: Vec<(String, Vec<u8>)>, out: &mut GroupOutcome) {
        let shares: BTreeMap<String, Vec<u8>> = assignments.into_iter().collect_map();
        let share = |id: &str| shares.get(id).map_or(&[][..], Vec::as_slice);
        let sizes = self.members.iter().map(|(id, m)| {
            let metadata = m.metadata(self.protocol.as_deref().unwrap_or_default());
            2 * id.len() + m.client_id.len() + m.client_host.len() + metadata.len() + share(id).len() + 32
        });
        let bytes: usize = sizes.sum();
        let fits = bytes <= cx.record_bytes_max
            || (bytes <= size::uncompressed_bytes_max(cx)
                && size::fits_compressed(cx, &self.snapshot(|id, _| share(id))));
        if !fits {
            for member in self.members.values_mut() {
                Self::reply(out, member.syncing.take(), || ErrorCode::UnknownServerError.into());
            }
            self.completed = Some(size::TOO_LARGE);
            return self.prepare_rebalance(cx, Cause::group("the assignment is too large to store"), out);
        }
        self.state_timestamp = Some(cx.written_at);
        out.records.push(self.snapshot(|id, _| share(id)));
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let token = self.members.get_mut(&id).and_then(|member| member.syncing.take());
            if let Some(token) = token {
                out.replies.push((token, self.sync_response(share(&id))));
                self.renew_session(cx, &id, out);
            }
        }
    }

    /// Handles Heartbeat.
    pub(crate) fn handle_heartbeat(&mut self, cx: &Cx<'_>, identity: &Identity, out: &mut GroupOutcome) -> ErrorCode {
        let id = match self.check_member(&identity.member_id, identity.instance_id.as_deref()) {
            Ok(id) => id,
            Err(code) => return code,
        };
        if identity.generation != self.generation {
            return ErrorCode::IllegalGeneration;
        }
        self.renew_session(cx, &id, out);
        match self.state {
            State::Empty => ErrorCode::UnknownMemberId,
            State::PreparingRebalance => ErrorCode::RebalanceInProgress,
            State::CompletingRebalance | State::Stable => ErrorCode::None,
        }
    }

    /// Handles LeaveGroup. Returns an error code for each leaving member.
    pub(crate) fn handle_leave(&mut self, cx: &Cx<'_>, leavers: &[Leaver], out: &mut GroupOutcome) -> Vec<ErrorCode> {
        let left: Vec<Result<Cause, ErrorCode>> = leavers.iter().map(|leaver| self.leave_one(leaver, out)).collect();
        let codes: Vec<ErrorCode> =
            left.iter().map(|result| result.as_ref().err().copied().unwrap_or(ErrorCode::None)).collect();
        if let Some(cause) = left.into_iter().find_map(Result::ok) {
            match self.state {
                State::Stable | State::CompletingRebalance => self.prepare_rebalance(cx, cause, out),
                State::PreparingRebalance => self.maybe_complete_join(cx, out),
                State::Empty => {}
            }
        }
        codes
    }

    /// Removes a member. Returns the cause of the rebalance that may follow.
    fn leave_one(&mut self, leaver: &Leaver, out: &mut GroupOutcome) -> Result<Cause, ErrorCode> {
        let instance = leaver.instance_id.as_deref();
        let cause = Cause::member("a member left", instance.unwrap_or(&leaver.member_id));
        let id = if leaver.member_id.is_empty() {
            // An admin client identifies a static member by its instance id alone.
            match instance.and_then(|instance| self.static_members.get(instance)) {
                Some(id) => Arc::clone(id),
                None => return Err(ErrorCode::UnknownMemberId),
            }
        } else if self.pending.remove(&*leaver.member_id).is_some() {
            return Ok(cause);
        } else {
            self.check_member(&leaver.member_id, instance)?
        };
        let cause = self.with_client(cause, &id, &leaver.reason);
        if self.state == State::PreparingRebalance {
            self.note_removal(EventKind::Leave, Cause { reason: "left during a rebalance", ..cause.clone() });
        }
        self.remove_and_fail_requests(&id, out);
        Ok(cause)
    }

    /// Checks that `who` may commit offsets.
    ///
    /// # Errors
    /// The error code to return to the client.
    pub(crate) fn admit_commit(
        &mut self,
        cx: &Cx<'_>,
        identity: &Identity,
        out: &mut GroupOutcome,
    ) -> Result<(), ErrorCode> {
        let anonymous = identity.generation < 0 && identity.member_id.is_empty() && identity.instance_id.is_none();
        if self.state == State::Empty && identity.generation < 0 {
            return Ok(());
        }
        if anonymous {
            return Err(ErrorCode::UnknownMemberId);
        }
        let id = self.check_member(&identity.member_id, identity.instance_id.as_deref())?;
        if identity.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        if self.state == State::CompletingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        self.renew_session(cx, &id, out);
        Ok(())
    }

    /// Checks that `who` may commit offsets in a transaction. The request comes from a producer, so it need not name a
    /// member, does not renew a session, and is accepted during a rebalance.
    pub(crate) fn check_transactional_commit(&self, identity: &Identity) -> Result<(), ErrorCode> {
        let names_member = !identity.member_id.is_empty() || identity.instance_id.is_some();
        if identity.generation < 0 && (self.state == State::Empty || !names_member) {
            return Ok(());
        }
        self.check_member(&identity.member_id, identity.instance_id.as_deref())?;
        if identity.generation == self.generation { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }
}
