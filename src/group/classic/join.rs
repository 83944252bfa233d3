//! JoinGroup: admits members and decides whether to start a rebalance.

use super::{ClassicGroup, Member, NEW_MEMBER_JOIN_TIMEOUT_MS, PENDING_MEMBERS_MAX, State, arm};
use crate::command::{Join, Joined, JoinedMember, Synced, Token};
use crate::{Alarm, Cause, Cx, GroupOutcome, GroupReply, Refusal};
use kq_base::types::{ErrorCode, Millis, Uuid};
use std::sync::Arc;

impl ClassicGroup {
    /// Handles JoinGroup. The response is sent once all members have joined or the rebalance timeout expires.
    pub(crate) fn handle_join(&mut self, cx: &Cx<'_>, token: Token, request: Join, out: &mut GroupOutcome) {
        let refuse = |out: &mut GroupOutcome, code, member_id: &str| {
            out.replies.push((token, GroupReply::join_refused(code, member_id)))
        };
        if request.protocols.iter().any(|(_, metadata)| metadata.len() > super::size::uncompressed_bytes_max(cx)) {
            self.completed = Some(super::size::TOO_LARGE);
            return refuse(out, ErrorCode::UnknownServerError, &request.member_id);
        }
        // A returning static member does not count as an additional member.
        let statics = request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance)).cloned();
        let known = if request.member_id.is_empty() { statics.as_deref() } else { None };
        if !self.has_capacity_for(cx, known.unwrap_or(&request.member_id)) {
            self.note_eviction("the group has reached group.max.size", &request.member_id);
            self.remove(&request.member_id);
            refuse(out, ErrorCode::GroupMaxSizeReached, "");
            // The removed member may have been the last one the rebalance was waiting for.
            return self.maybe_complete_join(cx, out);
        }
        if !self.supports(&request.protocol_type, &request.protocols) {
            return refuse(out, ErrorCode::InconsistentGroupProtocol, &request.member_id);
        }
        if request.member_id.is_empty() {
            return self.join_new(cx, token, request, out);
        }
        if self.pending.contains_key(&*request.member_id) {
            if request.instance_id.is_some() {
                // A static member is never given a pending member id.
                return refuse(out, ErrorCode::InvalidRequest, &request.member_id);
            }
            let id: Arc<str> = request.member_id.as_str().into();
            return self.add(cx, token, id, request, out);
        }
        match self.check_member(&request.member_id, request.instance_id.as_deref()) {
            Ok(id) => self.rejoin(cx, token, id, request, out),
            Err(code) => refuse(out, code, &request.member_id),
        }
    }

    fn has_capacity_for(&self, cx: &Cx<'_>, member_id: &str) -> bool {
        let max = cx.settings.max_size.max(1) as usize;
        let known = self.members.get(member_id);
        match self.state {
            State::Empty => true,
            // Count only members that have rejoined, so that an oversized group rejects the last ones to arrive.
            State::PreparingRebalance => known.is_some_and(|m| m.joining.is_some()) || self.joining < max,
            State::CompletingRebalance | State::Stable => known.is_some() || self.members.len() < max,
        }
    }

    fn join_new(&mut self, cx: &Cx<'_>, token: Token, request: Join, out: &mut GroupOutcome) {
        let name = request.instance_id.as_ref().unwrap_or(&request.client_id);
        let id: Arc<str> = format!("{name}-{}", hyphenated(cx.fresh)).into();
        if let Some(known) =
            request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance)).cloned()
        {
            return self.replace_static(cx, token, &known, id, request, out);
        }
        if request.instance_id.is_some() || !request.needs_member_id {
            return self.add(cx, token, id, request, out);
        }
        if self.pending.len() >= PENDING_MEMBERS_MAX {
            return out.replies.push((token, GroupReply::join_refused(ErrorCode::GroupMaxSizeReached, "")));
        }
        let until = cx.now.saturating_add(Millis::from(request.session_timeout_ms));
        self.pending.insert(Arc::clone(&id), until);
        out.alarms.push((until, Alarm::Member(Arc::clone(&id))));
        out.replies.push((token, GroupReply::join_refused(ErrorCode::MemberIdRequired, &id)));
    }

    /// Handles JoinGroup from an existing member.
    fn rejoin(&mut self, cx: &Cx<'_>, token: Token, id: Arc<str>, request: Join, out: &mut GroupOutcome) {
        let same = self.members[&id].protocols == request.protocols;
        let is_leader = self.leader.as_ref() == Some(&id);
        match self.state {
            State::Empty => out.replies.push((token, GroupReply::join_refused(ErrorCode::UnknownMemberId, &id))),
            // The member missed the JoinGroup response for the current generation.
            State::CompletingRebalance if same => {
                self.renew_session(cx, &id, out);
                out.replies.push((token, self.join_response(&id, is_leader)));
            }
            // A rejoining leader always triggers a rebalance, because topic metadata may have changed.
            State::Stable if same && !is_leader => {
                self.renew_session(cx, &id, out);
                out.replies.push((token, self.join_response(&id, false)));
            }
            State::PreparingRebalance | State::CompletingRebalance | State::Stable => {
                let reason = if same { "the leader rejoined" } else { "a member rejoined with new metadata" };
                let cause = join_cause(reason, &id, &request);
                self.update(&id, token, request, out);
                self.rebalance_or_complete(cx, cause, out);
            }
        }
    }

    fn add(&mut self, cx: &Cx<'_>, token: Token, id: Arc<str>, request: Join, out: &mut GroupOutcome) {
        self.new_member_added |= self.state == State::PreparingRebalance && self.was_empty;
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        self.pending.remove(&id);
        let cause = join_cause("a member joined", &id, &request);
        let mut member = Member {
            instance_id: request.instance_id,
            protocols: request.protocols,
            is_new: true,
            joining: Some(token),
            deadline: cx.now.saturating_add(NEW_MEMBER_JOIN_TIMEOUT_MS),
            ..Member::new(
                request.client_id,
                request.client_host,
                request.session_timeout_ms,
                request.rebalance_timeout_ms,
            )
        };
        arm(&mut member, &id, out);
        self.leader.get_or_insert_with(|| Arc::clone(&id));
        self.insert(id, member);
        self.rebalance_or_complete(cx, cause, out);
    }

    fn update(&mut self, id: &Arc<str>, token: Token, request: Join, out: &mut GroupOutcome) {
        let mut member = self.members.remove(id).expect("the caller checked the member");
        self.uncount(&member.protocols);
        self.joining -= usize::from(member.joining.is_some());
        // A retried JoinGroup supersedes the earlier request.
        Self::reply(out, member.joining.replace(token), || {
            GroupReply::join_refused(ErrorCode::RebalanceInProgress, id)
        });
        member.protocols = request.protocols;
        member.session_timeout_ms = request.session_timeout_ms;
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        self.insert(Arc::clone(id), member);
    }

    /// Replaces a restarted static member (KIP-345). It gets a new member id, and the old id is fenced.
    fn replace_static(
        &mut self,
        cx: &Cx<'_>,
        token: Token,
        old: &Arc<str>,
        id: Arc<str>,
        request: Join,
        out: &mut GroupOutcome,
    ) {
        let Some(mut member) = self.members.remove(old) else { return };
        self.uncount(&member.protocols);
        self.joining -= usize::from(member.joining.is_some());
        Self::reply(out, member.joining.take(), || GroupReply::join_refused(ErrorCode::FencedInstanceId, old));
        let fenced = || GroupReply::Refused(Refusal::from(ErrorCode::FencedInstanceId));
        Self::reply(out, member.syncing.take(), fenced);
        let was_leader = self.leader.as_ref() == Some(old);
        if was_leader {
            self.leader = Some(Arc::clone(&id));
        }
        self.unsynced.remove(old);
        let cause = join_cause("a static member restarted", &id, &request);
        let may_skip = request.may_skip_assignment;
        member.joining = Some(token);
        member.protocols = request.protocols;
        member.session_timeout_ms = request.session_timeout_ms;
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        member.armed = Millis::MAX;
        self.insert(Arc::clone(&id), member);
        self.renew_session(cx, &id, out);
        match self.state {
            State::Stable if self.elect_protocol() == self.protocol => {
                out.records.push(self.to_record());
                let mut joined = self.joined(&id, was_leader && may_skip);
                joined.skip_assignment = was_leader && may_skip;
                if was_leader && !may_skip {
                    // An older client would run the assignor if it were the leader, so report the old id as leader.
                    joined.leader = old.to_string();
                }
                self.take_join(&id);
                out.replies.push((token, GroupReply::Join(joined)));
            }
            State::Stable => self.rebalance_or_complete(cx, cause, out),
            // The leader may already have the old id, and an assignment to that id would be lost.
            State::CompletingRebalance => self.prepare_rebalance(cx, cause, out),
            State::Empty | State::PreparingRebalance => self.maybe_complete_join(cx, out),
        }
    }

    /// Takes the token of the member's pending JoinGroup. The caller must respond to it.
    pub(super) fn take_join(&mut self, id: &str) -> Option<Token> {
        let token = self.members.get_mut(id)?.joining.take();
        self.joining -= usize::from(token.is_some());
        token
    }

    /// Builds a member's JoinGroup response for the current generation.
    pub(super) fn join_response(&self, id: &str, with_members: bool) -> GroupReply {
        GroupReply::Join(self.joined(id, with_members))
    }

    fn joined(&self, id: &str, with_members: bool) -> Box<Joined> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let member = |(id, m): (&Arc<str>, &Member)| JoinedMember {
            member_id: id.to_string(),
            instance_id: m.instance_id.clone(),
            metadata: m.metadata(protocol).to_vec(),
        };
        Box::new(Joined {
            code: ErrorCode::None,
            member_id: id.to_owned(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.as_deref().unwrap_or_default().to_owned(),
            skip_assignment: false,
            members: if with_members { self.members.iter().map(member).collect() } else { Vec::new() },
        })
    }

    /// Builds a SyncGroup response.
    pub(super) fn sync_response(&self, assignment: &[u8]) -> GroupReply {
        GroupReply::Sync(Synced {
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: assignment.to_vec(),
        })
    }
}

fn join_cause(reason: &'static str, id: &str, request: &Join) -> Cause {
    Cause::member(reason, id).with_client(&request.client_id, &request.client_host, &request.reason)
}

/// Formats a UUID like Java's `UUID.toString`.
fn hyphenated(id: Uuid) -> String {
    let hex = |range: std::ops::Range<usize>| id.0[range].iter().map(|b| format!("{b:02x}")).collect::<String>();
    format!("{}-{}-{}-{}-{}", hex(0..4), hex(4..6), hex(6..8), hex(8..10), hex(10..16))
}
