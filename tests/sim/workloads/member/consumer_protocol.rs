//! Client side of the consumer group protocol (KIP-848).

use super::classic::by_topic;
use super::{Member, MemberRequest, Stage};
use crate::checks::oracle::groups::TopicPartition;
use crate::rng::Rng;
use crate::workloads::client::{Cx, read};
use kq::api::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use kq_base::types::{ErrorCode, Millis};
use std::collections::BTreeSet;

/// `group.consumer.session.timeout.ms` of a run. Slow runs multiply it by their pace.
pub const CONSUMER_SESSION_TIMEOUT_MS: Millis = 250;

/// A subscription pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// All topics.
    All,
    /// The first and the third topic.
    Even,
    /// The second topic.
    Second,
}

impl Pattern {
    /// Returns a random pattern.
    pub fn any(rng: &mut Rng) -> Pattern {
        [Pattern::All, Pattern::Even, Pattern::Second][rng.below(3) as usize]
    }

    /// The regular expression sent to the coordinator.
    fn text(self) -> &'static str {
        match self {
            Pattern::All => "topic-.*",
            Pattern::Even => "topic-[02]",
            Pattern::Second => "(topic|another)-1",
        }
    }

    pub fn matches(self, name: &str) -> bool {
        match self {
            Pattern::All => name.starts_with("topic-"),
            Pattern::Even => name == "topic-0" || name == "topic-2",
            Pattern::Second => name == "topic-1",
        }
    }
}

/// Member state specific to the consumer protocol.
#[derive(Default)]
pub struct ConsumerProtocolState {
    /// The owned partitions have not been reported yet.
    owned_unreported: bool,
    /// The next heartbeat includes all fields.
    send_full: bool,
    /// Send time of the oldest heartbeat whose response was not received.
    unanswered_since: Option<Millis>,
    /// The earliest time at which the pending revocation may have begun.
    revoking_since: Option<Millis>,
}

/// A heartbeat in flight.
pub struct SentHeartbeat {
    at: Millis,
    /// It reported the owned partitions.
    owned: bool,
    /// It is a leave request.
    leaves: bool,
}

impl ConsumerProtocolState {
    /// Makes the next heartbeat include all fields.
    pub fn request_full_heartbeat(&mut self) {
        self.send_full = true;
    }

    /// Makes the next heartbeat report the owned partitions.
    pub fn report_owned(&mut self) {
        self.owned_unreported = true;
    }

    /// A response may have been lost, so the next heartbeat includes all fields.
    pub fn disconnected(&mut self) {
        self.send_full = true;
    }

    /// Whether there is unreported state.
    pub fn has_unreported(&self) -> bool {
        self.owned_unreported || self.send_full
    }
}

impl Member {
    pub(super) fn poll_consumer(&mut self, cx: &mut Cx<'_>) {
        if self.stage == Stage::In {
            self.commit_late(cx);
        }
        if self.stage == Stage::In && self.owned.values().any(Option::is_none) {
            self.ask_offsets(cx);
        } else if self.stage == Stage::In && cx.rng.one_in(2) {
            self.commit(cx);
        }
        self.send_consumer_heartbeat(cx);
    }

    fn topic_partitions(&self, cx: &Cx<'_>, parts: &BTreeSet<TopicPartition>) -> Vec<TopicPartitions> {
        let id = |name: &str| cx.topics.iter().find(|topic| topic.name == name).and_then(|topic| topic.id);
        let topics = by_topic(parts).into_iter();
        topics.filter_map(|(topic, partitions)| Some(TopicPartitions { topic_id: id(&topic)?, partitions })).collect()
    }

    fn send_consumer_heartbeat(&mut self, cx: &mut Cx<'_>) {
        let joins = self.stage != Stage::In;
        let whole = joins || self.modern.send_full;
        if self.member_id.is_empty() {
            self.member_id = format!("m{}-{:016x}", self.id, cx.rng.bits());
        }
        let owned: BTreeSet<TopicPartition> =
            if joins { BTreeSet::new() } else { self.owned.keys().cloned().collect() };
        let reports_owned = whole || self.modern.owned_unreported;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: self.member_id.as_str().into(),
            member_epoch: if joins { 0 } else { self.epoch },
            instance_id: self.instance.clone().map(Into::into),
            rebalance_timeout_ms: if whole { self.rebalance_timeout_ms } else { -1 },
            subscribed_topic_names: (whole && self.pattern.is_none())
                .then(|| self.subscription.iter().map(|name| name.clone().into()).collect()),
            subscribed_topic_regex: self.pattern.filter(|_| whole).map(|pattern| pattern.text().into()),
            topic_partitions: reports_owned.then(|| self.topic_partitions(cx, &owned)),
            ..Default::default()
        };
        let owner = self.owner();
        if reports_owned {
            cx.oracle.group(&self.group).reports_owned(&owner, &owned);
        }
        self.modern.send_full = false;
        self.modern.owned_unreported = false;
        self.is_rejected = false;
        self.modern.unanswered_since.get_or_insert(cx.now);
        cx.send(1, &request);
        self.asked.push_back(MemberRequest::ConsumerHeartbeat(SentHeartbeat {
            at: cx.now,
            owned: reports_owned,
            leaves: false,
        }));
    }

    pub(super) fn leave_consumer_group(&mut self, cx: &mut Cx<'_>) {
        cx.oracle.trace(|| format!("{} {} leaves", cx.now, self.label()));
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: self.member_id.as_str().into(),
            member_epoch: if self.instance.is_some() && cx.rng.one_in(2) { -2 } else { -1 },
            instance_id: self.instance.clone().map(Into::into),
            ..Default::default()
        };
        cx.send(1, &request);
        self.lose_all(cx);
        self.asked.push_back(MemberRequest::ConsumerHeartbeat(SentHeartbeat {
            at: cx.now,
            owned: false,
            leaves: true,
        }));
        self.stage = Stage::Out;
    }

    pub(super) fn on_consumer_heartbeat_response(&mut self, cx: &mut Cx<'_>, sent: SentHeartbeat, bytes: &[u8]) {
        let response: ConsumerGroupHeartbeatResponse<'_> = read(bytes, 1);
        let name = self.label();
        let unanswered_since = self.modern.unanswered_since.take().unwrap_or(sent.at);
        if sent.leaves {
            self.reset();
            return match ErrorCode::from_code(response.error_code) {
                // If the member has timed out, its group may since have been deleted or downgraded.
                ErrorCode::None | ErrorCode::GroupIdNotFound => {}
                code => self.refused(cx, "leaving", code),
            };
        }
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::GroupIdNotFound if cx.is_from_deposed() => return cx.wrong_node = true,
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                self.lose_all(cx);
                self.stage = Stage::Out;
                self.epoch = 0;
                return;
            }
            // Another process uses this instance id.
            ErrorCode::UnreleasedInstanceId => {
                self.reset();
                self.is_rejected = true;
                self.silent_until = cx.now + 50 * self.pace;
                return;
            }
            code => {
                self.modern.send_full = true;
                return self.refused(cx, "ConsumerGroupHeartbeat", code);
            }
        }
        if sent.owned {
            self.modern.revoking_since = None;
        }
        // Epoch 0 means joining, so a response must have at least 1.
        let least = if self.stage == Stage::In { self.epoch } else { 1 };
        if response.member_epoch < least {
            let before = self.epoch;
            let now = response.member_epoch;
            cx.oracle.violated(format!("{name}: the epoch went from {before} to {now}"));
        }
        self.stage = Stage::In;
        self.epoch = response.member_epoch;
        let mut held: BTreeSet<TopicPartition> = self.owned.keys().cloned().collect();
        if sent.owned {
            self.revocation_acked(&held);
        }
        if let Some(assignment) = response.assignment {
            let mut parts = BTreeSet::new();
            for of in &assignment.topic_partitions {
                match cx.topics.iter().find(|topic| topic.id == Some(of.topic_id)) {
                    Some(topic) => parts.extend(of.partitions.iter().map(|p| (topic.name.clone(), *p))),
                    // The topic name is not known yet. Request the assignment again.
                    None => self.modern.send_full = true,
                }
            }
            cx.oracle.trace(|| format!("{} {name} owns {parts:?} at {}", cx.now, self.epoch));
            cx.oracle.assignments += 1;
            if held.iter().any(|part| !parts.contains(part)) {
                self.modern.revoking_since.get_or_insert(unanswered_since);
            }
            // Acknowledge every assignment, even an unchanged one, because a topic may have been deleted.
            self.modern.owned_unreported = true;
            self.remember(&parts);
            self.owned.retain(|part, _| parts.contains(part));
            for part in &parts {
                self.owned.entry(part.clone()).or_insert(None);
            }
            held.extend(parts);
        }
        // The member owns revoked partitions until it reports the revocation.
        let until = Self::session_end(cx, sent.at, CONSUMER_SESSION_TIMEOUT_MS * self.pace);
        let revoke_end = |since: Millis| Self::session_end(cx, since, self.rebalance_timeout_ms.into());
        let until = self.modern.revoking_since.map_or(until, |since| revoke_end(since).min(until));
        let owner = self.owner();
        if cx.oracle.group(&self.group).may_be_replaced(&owner, self.id, sent.at) {
            return;
        }
        let result = cx.oracle.group(&self.group).holds(cx.now, &owner, &held, until);
        cx.oracle.check_result(&name, result);
    }
}
