//! Classic protocol members in a consumer group: JoinGroup, SyncGroup, Heartbeat, LeaveGroup (KIP-848).
//!
//! The group treats them like any other member. There is no leader and no join barrier: JoinGroup responds immediately
//! with the member epoch as the generation, and SyncGroup with the member's assignment. Heartbeat signals a rebalance.
//! A cooperative member revokes the partitions it lost before its next join; an eager member joins owning nothing.

use super::convert::{assignment_bytes, by_id, classic_group, downgrades_by_replacing, tombstones_after, version_of};
use super::member::{ClassicMetadata, Member, MemberState, holds, without_epochs};
use super::soft::Timer;
use super::state::State;
use super::update::{MemberUpdate, check_instance, check_size, find, find_static, is_within_assignment_interval};
use super::{Answer, ConsumerGroup, Decision};
use crate::command::{Identity, Join, Joined, Leaver, Sync, Synced};
use crate::{Cx, GroupReply, Refusal};
use kq_base::types::ErrorCode;
use kq_base::wire::consumer_protocol::{ConsumerProtocolSubscription, PROTOCOL_TYPE};
use kq_config::MigrationPolicy;
use std::collections::BTreeSet;

impl ConsumerGroup {
    /// Handles JoinGroup for a non-empty group. Joining an empty group converts it to a classic group instead (see
    /// [`ConsumerGroup::tombstones`]). The caller validates the session timeout. Changes only soft state.
    ///
    /// # Errors
    /// `INCONSISTENT_GROUP_PROTOCOL`, `GROUP_MAX_SIZE_REACHED`, `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, or
    /// `UNKNOWN_SERVER_ERROR` for a malformed subscription.
    pub(crate) fn join(&mut self, cx: &Cx<'_>, request: &Join) -> Result<Decision<Joined>, Refusal> {
        let state = &self.state;
        let inconsistent = |text| Err(Refusal::new(ErrorCode::InconsistentGroupProtocol, text));
        if cx.settings.consumer.migration_policy == MigrationPolicy::Disabled {
            return inconsistent(format!(
                "Cannot join the consumer group {} with the classic protocol because the group migration is disabled.",
                self.id
            ));
        }
        let is_unknown = request.member_id.is_empty();
        let id = if is_unknown { cx.fresh.to_text() } else { request.member_id.clone() };
        check_size(state, cx, &id, request.instance_id.as_deref())?;
        if !supports(state, request) {
            return inconsistent(format!("Member {id}'s protocols are not supported."));
        }
        let first = request.protocols.first().map(|(name, _)| name.clone()).unwrap_or_default();
        let mut reply = Joined {
            code: ErrorCode::None,
            member_id: id.clone(),
            generation: 0,
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol: Some(first),
            leader: String::new(),
            skip_assignment: false,
            members: Vec::new(),
        };
        let subscription = request.protocols.first().map_or(&[][..], |(_, subscription)| subscription);
        let subscription = ConsumerProtocolSubscription::from_bytes(subscription).map(|(_, subscription)| subscription);
        // A client that has no id but reports owned partitions was already fenced. Making it rejoin with an id would
        // fence it again, forever.
        let may_require_id =
            is_unknown && !subscription.as_ref().is_ok_and(|subscription| !subscription.owned_partitions.is_empty());
        if request.needs_member_id && may_require_id && request.instance_id.is_none() {
            reply.code = ErrorCode::MemberIdRequired;
            reply.generation = -1;
            reply.protocol = Some(String::new());
            return Ok(self.decided(cx, Vec::new(), &[], Answer::plain(reply)));
        }
        let subscription = subscription.map_err(|error| {
            let text = format!("Malformed embedded consumer protocol in subscription deserialization: {error}.");
            Refusal::new(ErrorCode::UnknownServerError, text)
        })?;
        if !is_unknown && request.instance_id.is_none() && !subscription.owned_partitions.is_empty() {
            // If the member's session has expired, its partitions may have been reassigned, and it must learn that
            // before it continues. Kafka instead admits it as a new member.
            find(state, &self.id, &id)?;
        }
        let mut update = MemberUpdate::new(state, cx, &self.seen, &id);
        let before = request.instance_id.as_deref().and_then(|instance| state.static_member(instance));
        match (&request.instance_id, before) {
            (Some(_), Some(old)) if is_unknown => update.replace(old),
            (Some(instance), Some(old)) => check_instance(old, &id, instance)?,
            (Some(instance), None) if !is_unknown => {
                find_static(state, instance)?;
            }
            _ => {}
        }
        let owned = subscription.owned_partitions.iter().map(|of| (&*of.topic, of.partitions.as_slice()));
        let owned = by_id(owned, cx.topics);
        let member = &mut update.member;
        member.instance_id = request.instance_id.clone().or(member.instance_id.take());
        if let Some(rack) = subscription.rack_id.filter(|rack| !rack.is_empty()) {
            member.rack_id = Some(rack.into_owned());
        }
        if request.rebalance_timeout_ms != -1 {
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        member.topic_names = subscription.topics.into_iter().map(|name| name.into_owned()).collect();
        member.topic_regex.clear();
        member.client_id.clone_from(&request.client_id);
        member.client_host.clone_from(&request.client_host);
        let protocols = request.protocols.clone();
        member.classic = Some(ClassicMetadata { session_timeout_ms: request.session_timeout_ms, protocols });

        update.write_member();
        update.write_regexes()?;
        update.write_epoch();
        let mut becomes = None;
        if before.is_some_and(|old| downgrades_by_replacing(state, cx, old)) {
            let is_old = state.target_epoch < update.epoch;
            if !is_old {
                let target = update.old.map(|old| state.target(&old.id)).cloned().unwrap_or_default();
                update.reconcile(state.target_epoch, &target, Some(&owned))?;
            }
            let replaced = before.map(|old| old.id.as_str());
            let others = state.members.values().filter(|member| Some(member.id.as_str()) != replaced);
            let members: Vec<&Member> = others.chain([&update.member]).collect();
            let group = classic_group(cx, &self.id, update.epoch, &members);
            // All members rejoin, because none knows that it is the leader and must watch for new partitions.
            becomes = Some(Box::new(group));
            let tombstones = tombstones_after(state, &update.records);
            update.records.extend(tombstones);
        } else {
            let (target_epoch, target) = update.write_target();
            update.reconcile(target_epoch, &target, Some(&owned))?;
            let ms = i64::from(request.session_timeout_ms);
            update.timers.push((id.clone(), Timer::NoJoin));
            update.timers.push((id.clone(), Timer::NoRebalance));
            update.timers.push((id.clone(), Timer::Session(ms)));
            update.timers.push((id, Timer::Sync(i64::from(request.rebalance_timeout_ms.max(0)))));
        }
        reply.generation = update.member.epoch;
        let MemberUpdate { records, timers, new_seen, .. } = update;
        self.seen = new_seen;
        Ok(self.decided(cx, records, &timers, Answer { reply, becomes }))
    }

    /// Handles SyncGroup, ignoring any assignments in the request. Replies with the member's assignment or
    /// `REBALANCE_IN_PROGRESS`. Updates the member's deadlines and writes no records.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`, `INCONSISTENT_GROUP_PROTOCOL`.
    pub(crate) fn classic_sync(&mut self, cx: &Cx<'_>, request: &Sync) -> Result<Decision<GroupReply>, Refusal> {
        let member = self.classic_member(&request.who)?;
        let classic = member.classic.clone().unwrap_or_default();
        let first = classic.protocols.first().map_or("", |(name, _)| name);
        let other_type = request.protocol_type.as_deref().filter(|name| *name != PROTOCOL_TYPE);
        let other_name = request.protocol.as_deref().filter(|name| *name != first);
        if let Some(name) = other_type {
            let text = format!(
                "The protocol type {name} from member {} request is not equal to the group protocol type consumer.",
                member.id
            );
            return Err(Refusal::new(ErrorCode::InconsistentGroupProtocol, text));
        }
        if let Some(name) = other_name {
            let text = format!(
                "The protocol name {name} from member {} request is not equal to the protocol name {first} returned in \
                 the join response.",
                member.id
            );
            return Err(Refusal::new(ErrorCode::InconsistentGroupProtocol, text));
        }
        let id = member.id.clone();
        if self.state.target_epoch > member.epoch && member.state != MemberState::UnrevokedPartitions {
            let timers = [(id, Timer::Join(i64::from(member.rebalance_timeout_ms.max(0))))];
            let rebalance_in_progress = Answer::plain(ErrorCode::RebalanceInProgress.into());
            return Ok(self.decided(cx, Vec::new(), &timers, rebalance_in_progress));
        }
        let version = classic.protocols.first().map_or(0, |(_, metadata)| version_of(metadata));
        let assignment = assignment_bytes(&without_epochs(&member.assigned), cx.topics, version);
        let session = Timer::Session(i64::from(classic.session_timeout_ms));
        let timers = [(id.clone(), Timer::NoSync), (id, session)];
        let protocol_type = request.protocol_type.clone();
        let protocol = request.protocol.clone();
        let reply = GroupReply::Sync(Synced { protocol_type, protocol, assignment });
        Ok(self.decided(cx, Vec::new(), &timers, Answer::plain(reply)))
    }

    /// Handles Heartbeat. Replies `NONE` or `REBALANCE_IN_PROGRESS`. Updates the member's deadlines and writes no
    /// records.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_INSTANCE_ID`, `ILLEGAL_GENERATION`.
    pub(crate) fn classic_heartbeat(
        &mut self,
        cx: &Cx<'_>,
        identity: &Identity,
    ) -> Result<Decision<ErrorCode>, Refusal> {
        let member = self.classic_member(identity)?;
        let session = member.classic.as_ref().map_or(0, |classic| i64::from(classic.session_timeout_ms));
        let mut timers = vec![(member.id.clone(), Timer::Session(session))];
        let mut error = ErrorCode::None;
        let must_reconcile = match member.state {
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => !self.has_unreleased_partitions(member),
            _ => false,
        };
        let has_target = member.epoch < self.state.target_epoch;
        let id = member.id.clone();
        let rebalance_timeout_ms = member.rebalance_timeout_ms;
        // Kafka leaves the last two checks to consumer protocol members, but the group may have none.
        if has_target || must_reconcile || self.needs_target(cx) || self.is_metadata_stale(cx) {
            error = ErrorCode::RebalanceInProgress;
            timers.push((id, Timer::Join(i64::from(rebalance_timeout_ms.max(0)))));
        } else {
            // Cancel the join deadline: the response that asked for a rejoin may have been lost, and its cause is gone.
            timers.push((id, Timer::NoJoin));
        }
        Ok(self.decided(cx, Vec::new(), &timers, Answer::plain(error)))
    }

    /// Handles LeaveGroup for members of either protocol. Replies with an error code for each.
    pub(crate) fn leave(&mut self, cx: &Cx<'_>, leavers: &[Leaver]) -> Decision<Vec<ErrorCode>> {
        let mut ids = BTreeSet::new();
        let left = leavers
            .iter()
            .map(|leaver| {
                let found = match &leaver.instance_id {
                    None => find(&self.state, &self.id, &leaver.member_id),
                    Some(instance) => find_static(&self.state, instance).and_then(|member| {
                        if !leaver.member_id.is_empty() {
                            check_instance(member, &leaver.member_id, instance)?;
                        }
                        Ok(member)
                    }),
                };
                match found {
                    Ok(member) => {
                        ids.insert(member.id.clone());
                        ErrorCode::None
                    }
                    Err(refusal) => refusal.code,
                }
            })
            .collect();
        self.fence(cx, &ids, left)
    }

    /// Whether another member still holds a partition of this member's target assignment.
    fn has_unreleased_partitions(&self, member: &Member) -> bool {
        self.state.target(&member.id).iter().any(|(topic, partitions)| {
            partitions.iter().any(|partition| {
                !holds(&member.assigned, *topic, *partition) && self.state.owners.contains_key(&(*topic, *partition))
            })
        })
    }

    /// Whether a new target assignment is due. The next join computes it.
    fn needs_target(&self, cx: &Cx<'_>) -> bool {
        self.state.epoch > self.state.target_epoch && !is_within_assignment_interval(&self.state, cx)
    }

    /// Whether topic metadata has changed since the group epoch was last bumped. The next join bumps it.
    fn is_metadata_stale(&mut self, cx: &Cx<'_>) -> bool {
        let version = Some(cx.topics.version());
        if self.seen.metadata == version {
            return false;
        }
        let state = &self.state;
        let is_old = State::hash(&state.names, &state.regexes, &state.resolved, cx.topics) != state.metadata_hash;
        if !is_old {
            self.seen.metadata = version;
        }
        is_old
    }

    fn classic_member(&self, identity: &Identity) -> Result<&Member, Refusal> {
        let id = &*identity.member_id;
        let instance_id = identity.instance_id.as_deref();
        let generation = identity.generation;
        let member = match instance_id {
            None => find(&self.state, &self.id, id)?,
            Some(instance) => {
                let member = self.state.static_member(instance).ok_or_else(|| {
                    let text = format!("Member with instance id {instance} is not a member of group {}.", self.id);
                    Refusal::new(ErrorCode::UnknownMemberId, text)
                })?;
                check_instance(member, id, instance)?;
                member
            }
        };
        if member.classic.is_none() {
            let text = format!("Member {} does not use the classic protocol.", member.id);
            return Err(Refusal::new(ErrorCode::UnknownMemberId, text));
        }
        if member.epoch != generation {
            let text = format!(
                "The request generation id {generation} is not equal to the member epoch {} of member {}.",
                member.epoch, member.id
            );
            return Err(Refusal::new(ErrorCode::IllegalGeneration, text));
        }
        Ok(member)
    }
}

/// Whether all classic members support one of the request's assignors. The first member may use any assignor.
fn supports(state: &State, request: &Join) -> bool {
    let votes = |name: &str| state.protocols.get(name).copied().unwrap_or(0);
    request.protocol_type == PROTOCOL_TYPE
        && request.protocols.iter().any(|(name, _)| state.members.is_empty() || votes(name) == state.classic_members)
}
