//! ConsumerGroupHeartbeat: joining, heartbeating and leaving with the consumer protocol (KIP-848).

use super::assign::Assignor;
use super::member::{
    Held, JOIN_EPOCH, LEAVE_EPOCH, Member, Partitions, STATIC_LEAVE_EPOCH, holds, with_epoch, without_epochs,
};
use super::record::{Current, Record};
use super::soft::Timer;
use super::update::{MemberUpdate, check_instance, check_released, check_size, find, find_static};
use super::{Answer, ConsumerGroup, Decision};
use crate::{Cx, Refusal};
use kq_base::types::{Epoch, ErrorCode};
use std::collections::BTreeSet;

/// A ConsumerGroupHeartbeat request. `None` means unchanged since the last request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Heartbeat {
    /// May be empty only before [`check_heartbeat`].
    pub member_id: String,
    /// 0 to join, -1 to leave, -2 for a static member that leaves temporarily.
    pub member_epoch: Epoch,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    /// Maximum time the member may take to revoke partitions, or -1 if unchanged.
    pub rebalance_timeout_ms: i32,
    /// Subscribed topic names.
    pub topic_names: Option<BTreeSet<String>>,
    /// Subscribed regular expression, or empty if none.
    pub topic_regex: Option<String>,
    /// The preferred server-side assignor.
    pub assignor: Option<String>,
    /// The partitions that the member owns.
    pub owned: Option<Partitions>,
    pub client_id: String,
    pub client_host: String,
}

/// The response to a [`Heartbeat`].
#[derive(Clone, Debug, PartialEq)]
pub struct HeartbeatReply {
    pub member_id: String,
    /// The epoch that the member must use next.
    pub member_epoch: Epoch,
    /// Time until the next heartbeat, or 0 if the member left.
    pub heartbeat_interval_ms: i32,
    /// The member's full assignment, or `None` if it is unchanged.
    pub assignment: Option<Partitions>,
}

/// Validates a heartbeat without consulting the group. `version` is the request version.
///
/// # Errors
/// `INVALID_REQUEST`, `UNSUPPORTED_ASSIGNOR`.
pub(crate) fn check_heartbeat(cx: &Cx<'_>, version: i16, group_id: &str, request: &Heartbeat) -> Result<(), Refusal> {
    let blank = |text: &str| text.trim().is_empty();
    let is_blank = |text: &Option<String>| text.as_deref().is_some_and(blank);
    let epoch = request.member_epoch;
    // From version 1, the client generates its member id (KIP-1082).
    let needs_id = version >= 1 || epoch > JOIN_EPOCH || epoch == LEAVE_EPOCH;
    let reason = if needs_id && blank(&request.member_id) {
        "MemberId can't be empty."
    } else if blank(group_id) {
        "GroupId can't be empty."
    } else if is_blank(&request.instance_id) {
        "InstanceId can't be empty."
    } else if is_blank(&request.rack_id) {
        "RackId can't be empty."
    } else if epoch == JOIN_EPOCH && request.rebalance_timeout_ms == -1 {
        "RebalanceTimeoutMs must be provided in first request."
    } else if epoch == JOIN_EPOCH && !request.owned.as_ref().is_some_and(Partitions::is_empty) {
        "TopicPartitions must be empty when (re-)joining."
    } else if epoch == JOIN_EPOCH && request.topic_names.is_none() && request.topic_regex.is_none() {
        "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
    } else if epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none() {
        "InstanceId can't be null."
    } else if epoch < STATIC_LEAVE_EPOCH {
        "MemberEpoch is invalid."
    } else {
        ""
    };
    if !reason.is_empty() {
        return Err(Refusal::new(ErrorCode::InvalidRequest, reason));
    }
    let supported = &cx.settings.consumer.assignors;
    match &request.assignor {
        Some(name) if !supported.contains(name) || Assignor::from_name(name).is_none() => {
            let supported = supported.join(", ");
            let text = format!("ServerAssignor {name} is not supported. Supported assignors: {supported}.");
            Err(Refusal::new(ErrorCode::UnsupportedAssignor, text))
        }
        _ => Ok(()),
    }
}

impl ConsumerGroup {
    /// Handles a heartbeat that passed [`check_heartbeat`] and has a non-empty member id. Changes only soft state.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `FENCED_MEMBER_EPOCH`, `FENCED_INSTANCE_ID`, `UNRELEASED_INSTANCE_ID`,
    /// `GROUP_MAX_SIZE_REACHED`, `INVALID_REGULAR_EXPRESSION`.
    pub(crate) fn heartbeat(&mut self, cx: &Cx<'_>, request: &Heartbeat) -> Result<Decision<HeartbeatReply>, Refusal> {
        match request.member_epoch {
            LEAVE_EPOCH | STATIC_LEAVE_EPOCH => self.leave_with_heartbeat(cx, request),
            _ => self.join_or_heartbeat(cx, request),
        }
    }

    fn join_or_heartbeat(&mut self, cx: &Cx<'_>, request: &Heartbeat) -> Result<Decision<HeartbeatReply>, Refusal> {
        let state = &self.state;
        check_size(state, cx, &request.member_id, request.instance_id.as_deref())?;
        let joins = request.member_epoch == JOIN_EPOCH;
        let mut update = MemberUpdate::new(state, cx, &self.seen, &request.member_id);
        match &request.instance_id {
            None if joins => {}
            None => check_epoch(find(state, &self.id, &request.member_id)?, request)?,
            Some(instance_id) if joins => match state.static_member(instance_id) {
                None => {}
                // The same member rejoins: its first response was lost, or it was fenced.
                Some(old)
                    if old.id == request.member_id && old.classic.is_none() && old.epoch != STATIC_LEAVE_EPOCH => {}
                Some(old) => {
                    if old.classic.is_none() {
                        check_released(old, &request.member_id, instance_id)?;
                    }
                    update.replace(old);
                }
            },
            Some(instance_id) => {
                let member = find_static(state, instance_id)?;
                check_instance(member, &request.member_id, instance_id)?;
                check_epoch(member, request)?;
            }
        }
        let member = &mut update.member;
        set_if_present(&mut member.instance_id, &request.instance_id);
        set_if_present(&mut member.rack_id, &request.rack_id);
        set_if_present(&mut member.assignor, &request.assignor);
        if request.rebalance_timeout_ms != -1 {
            member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if let Some(names) = &request.topic_names {
            member.topic_names.clone_from(names);
        }
        if let Some(regex) = &request.topic_regex {
            member.topic_regex.clone_from(regex);
        }
        member.client_id.clone_from(&request.client_id);
        member.client_host.clone_from(&request.client_host);
        member.classic = None;
        update.run(request.owned.as_ref())?;

        let is_full = request.rebalance_timeout_ms != -1
            && (request.topic_names.is_some() || request.topic_regex.is_some())
            && request.owned.is_some();
        let reply = HeartbeatReply {
            member_id: update.member.id.clone(),
            member_epoch: update.member.epoch,
            heartbeat_interval_ms: cx.settings.consumer.heartbeat_interval_ms,
            assignment: (joins || is_full || update.assignment_changed())
                .then(|| without_epochs(&update.member.assigned)),
        };
        let session = i64::from(cx.settings.consumer.session_timeout_ms);
        update.timers.push((reply.member_id.clone(), Timer::Session(session)));
        let MemberUpdate { records, timers, new_seen, .. } = update;
        self.seen = new_seen;
        Ok(self.decided(cx, records, &timers, Answer::plain(reply)))
    }

    fn leave_with_heartbeat(&mut self, cx: &Cx<'_>, request: &Heartbeat) -> Result<Decision<HeartbeatReply>, Refusal> {
        let reply = HeartbeatReply {
            member_id: request.member_id.clone(),
            member_epoch: request.member_epoch,
            heartbeat_interval_ms: 0,
            assignment: None,
        };
        let member = match &request.instance_id {
            None => find(&self.state, &self.id, &request.member_id)?,
            Some(instance_id) => {
                let member = find_static(&self.state, instance_id)?;
                check_instance(member, &request.member_id, instance_id)?;
                member
            }
        };
        if request.member_epoch == STATIC_LEAVE_EPOCH {
            // The member keeps its assignment until it returns or its session expires. Partitions pending revocation
            // are released.
            let departed = Member {
                epoch: STATIC_LEAVE_EPOCH,
                revoking: Held::new(),
                assigned: with_epoch(&without_epochs(&member.assigned), 0),
                ..member.clone()
            };
            let records = vec![Record::Current(departed.id.clone(), Some(Current::from(&departed)))];
            return Ok(self.decided(cx, records, &[], Answer::plain(reply)));
        }
        let ids = BTreeSet::from([member.id.clone()]);
        Ok(self.fence(cx, &ids, reply))
    }
}

fn set_if_present(field: &mut Option<String>, requested: &Option<String>) {
    if requested.is_some() {
        field.clone_from(requested);
    }
}

/// A response may be lost, so the previous epoch is accepted if the member owns only partitions assigned to it.
fn check_epoch(member: &Member, request: &Heartbeat) -> Result<(), Refusal> {
    let received = request.member_epoch;
    let known = member.epoch;
    let owns_only_assigned = || {
        let is_assigned = |owned: &Partitions| {
            owned.iter().all(|(topic, of)| {
                // As in Kafka, listing an unassigned topic fails the check even with an empty partition set.
                member.assigned.contains_key(topic) && of.iter().all(|p| holds(&member.assigned, *topic, *p))
            })
        };
        request.owned.as_ref().is_some_and(is_assigned)
    };
    let side = if received > known {
        "greater"
    } else if received < known && !(received == member.previous_epoch && owns_only_assigned()) {
        "smaller"
    } else {
        return Ok(());
    };
    let text = format!(
        "The consumer group member has a {side} member epoch ({received}) than the one known by the group coordinator \
         ({known}). The member must abandon all its partitions and rejoin."
    );
    Err(Refusal::new(ErrorCode::FencedMemberEpoch, text))
}
