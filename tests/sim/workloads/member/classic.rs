//! Client side of the classic group protocol.

use super::assign::{JoinedMember, assign};
use super::{Ids, Member, MemberRequest, Protocol, Stage, Style};
use crate::checks::oracle::groups::{Assignments, Owner, TopicPartition};
use crate::workloads::client::{Cx, read};
use kq::api::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use kq::api::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use kq::api::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use kq::api::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse};
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::consumer_protocol::{
    AssignedPartitions, ConsumerProtocolAssignment, ConsumerProtocolSubscription, OwnedPartitions, PROTOCOL_TYPE,
};
use std::collections::{BTreeMap, BTreeSet};

/// Length of a UUID as text.
const UUID_LENGTH: usize = 36;

impl Member {
    pub(super) fn poll_classic(&mut self, cx: &mut Cx<'_>, style: Style) {
        match self.stage {
            Stage::Out => {
                // Some clients commit before they revoke their partitions.
                if self.epoch >= 0 && cx.rng.one_in(2) {
                    self.commit(cx);
                }
                self.join(cx, style);
            }
            Stage::Leading => self.ask_metadata(cx),
            Stage::In => {
                if self.owned.values().any(Option::is_none) {
                    return self.ask_offsets(cx);
                }
                self.commit_late(cx);
                if cx.rng.one_in(2) {
                    self.commit(cx);
                }
                self.heartbeat(cx);
                if self.leads && cx.rng.one_in(2) {
                    self.ask_metadata(cx);
                }
            }
        }
    }

    /// The group's subscribed topics, as known to its leader.
    pub(super) fn joined_topics(&self) -> BTreeSet<String> {
        let mut topics = self.subscription.clone();
        for known in &self.joined_members {
            let (_, subscription) = ConsumerProtocolSubscription::from_bytes(&known.metadata).expect("a subscription");
            topics.extend(subscription.topics.iter().map(ToString::to_string));
        }
        topics
    }

    fn join(&mut self, cx: &mut Cx<'_>, style: Style) {
        if style == Style::Eager {
            self.remember(&BTreeSet::new());
            self.owned.clear();
        } else if !self.is_mixed {
            self.remember(&BTreeSet::new());
        }
        let owned: BTreeSet<TopicPartition> = self.owned.keys().cloned().collect();
        let owner = self.owner();
        cx.oracle.group(&self.group).reports_owned(&owner, &owned);
        self.record_takeover(cx, Millis::MAX);
        let by_topic = by_topic(&owned).into_iter();
        let subscription = ConsumerProtocolSubscription {
            topics: self.subscription.iter().map(|topic| topic.clone().into()).collect(),
            owned_partitions: by_topic
                .map(|(topic, partitions)| OwnedPartitions { topic: topic.into(), partitions })
                .collect(),
            generation_id: self.epoch,
            ..Default::default()
        };
        let metadata = subscription.to_bytes(if style == Style::Eager { 1 } else { 3 });
        let name = if style == Style::Eager { "range" } else { "cooperative-sticky" };
        let request = JoinGroupRequest {
            group_id: self.group.as_str().into(),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![JoinGroupRequestProtocol { name: name.into(), metadata: metadata.into() }],
            ..Default::default()
        };
        cx.oracle.trace(|| format!("{} {} joins, owning {owned:?} of {}", cx.now, self.label(), self.epoch));
        self.reported_owned = owned;
        self.leads = false;
        self.is_rejected = false;
        self.assigning = None;
        self.joined_members.clear();
        cx.send(self.versions.join, &request);
        self.asked.push_back(MemberRequest::Join);
    }

    /// A static member that joins without a member id replaces any other process with its instance id.
    fn record_takeover(&self, cx: &mut Cx<'_>, until: Millis) {
        if let Some(instance) = self.instance.as_ref().filter(|_| self.member_id.is_empty()) {
            cx.oracle.group(&self.group).takes_over(instance, self.id, until);
        }
    }

    pub(super) fn joined(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.record_takeover(cx, cx.now);
        let response: JoinGroupResponse<'_> = read(bytes, self.versions.join);
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => return self.member_id = response.member_id.into_owned(),
            code => return self.refused(cx, "JoinGroup", code),
        }
        let name = self.label();
        if !self.member_id.is_empty() && self.member_id != response.member_id {
            cx.oracle.violated(format!("{name}: received a different member id, {}", response.member_id));
        }
        self.member_id = response.member_id.into_owned();
        self.epoch = response.generation_id;
        self.protocol_name = response.protocol_name.unwrap_or_default().into_owned();
        self.leads = response.leader == self.member_id;
        let known = response
            .members
            .into_iter()
            .map(|m| JoinedMember { member_id: m.member_id.into_owned(), metadata: m.metadata.into_owned() });
        self.joined_members = known.collect();
        if self.leads && !response.skip_assignment {
            if !self.joined_members.iter().any(|known| known.member_id == self.member_id) {
                cx.oracle.violated(format!("{name}: leads a group that it is not in"));
            }
            self.stage = Stage::Leading;
            return self.ask_metadata(cx);
        }
        self.sync(cx, BTreeMap::new());
    }

    /// Handles a Metadata response on the leader: assigns partitions, or rejoins if the partition counts changed.
    pub(super) fn take_metadata(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let counts = Self::counted(bytes);
        let Protocol::Classic(style) = self.protocol else { return };
        match self.stage {
            Stage::Leading => {
                let shares = assign(style, &self.joined_members, &counts);
                // A member may never report a revocation: a static member that dies before it learns of one returns
                // without a rebalance. The leader therefore forces another round, as if the topics had changed.
                let given: usize = shares.values().map(BTreeSet::len).sum();
                let all: i32 = counts.values().sum();
                self.counts = None;
                self.assigning = (given == all as usize).then_some(counts);
                let named: Assignments = shares.iter().map(|(id, parts)| (owner_of(id), parts.clone())).collect();
                cx.oracle.trace(|| format!("{} {} assigns {named:?} for {}", cx.now, self.label(), self.epoch));
                cx.oracle.group(&self.group).assigning(self.epoch, named);
                self.sync(cx, shares);
            }
            Stage::In if self.leads && self.counts.as_ref() != Some(&counts) => self.stage = Stage::Out,
            Stage::In | Stage::Out => {}
        }
    }

    fn sync(&mut self, cx: &mut Cx<'_>, shares: BTreeMap<String, BTreeSet<TopicPartition>>) {
        let assignments = shares.into_iter().map(|(member_id, parts)| {
            let assigned = by_topic(&parts).into_iter();
            let assigned = assigned.map(|(topic, partitions)| AssignedPartitions { topic: topic.into(), partitions });
            let assignment = ConsumerProtocolAssignment { assigned_partitions: assigned.collect(), user_data: None };
            SyncGroupRequestAssignment { member_id: member_id.into(), assignment: assignment.to_bytes(1).into() }
        });
        let request = SyncGroupRequest {
            group_id: self.group.as_str().into(),
            generation_id: self.epoch,
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(self.protocol_name.clone().into()),
            assignments: assignments.collect(),
        };
        cx.send(self.versions.sync, &request);
        // The member counts as out until the response arrives, so it rejoins if the response is lost.
        self.stage = Stage::Out;
        let age = cx.oracle.group(&self.group).age();
        self.asked.push_back(MemberRequest::Sync { sent_at: cx.now, age, ids: self.ids.clone() });
    }

    /// Handles a SyncGroup response. `ids` and `age` are the topic ids and the group's age when the request was sent.
    pub(super) fn synced(&mut self, cx: &mut Cx<'_>, sent_at: Millis, age: u64, ids: &Ids, bytes: &[u8]) {
        let response: SyncGroupResponse<'_> = read(bytes, self.versions.sync);
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            code => return self.refused(cx, "SyncGroup", code),
        }
        if self.assigning.is_some() {
            self.counts = self.assigning.take();
        }
        let name = self.label();
        let Ok((_, assignment)) = ConsumerProtocolAssignment::from_bytes(&response.assignment) else {
            return cx.oracle.violated(format!("{name}: cannot decode the assignment"));
        };
        let of = assignment.assigned_partitions.iter();
        let parts = of.flat_map(|of| of.partitions.iter().map(|p| (of.topic.to_string(), *p)));
        let parts: BTreeSet<TopicPartition> = parts.collect();
        let is_same_topic = |name: &str| ids.contains_key(name) && ids.get(name) == self.ids.get(name);
        if self.is_mixed && parts.iter().any(|(name, _)| !is_same_topic(name)) {
            // The name may refer to the old or the recreated topic. Retry at the next heartbeat.
            self.waits = true;
            return;
        }
        cx.oracle.trace(|| format!("{} {name} owns {parts:?} in {}", cx.now, self.epoch));
        cx.oracle.assignments += 1;
        let owner = self.owner();
        let until = Self::session_end(cx, sent_at, self.session_timeout_ms.into());
        let known = cx.oracle.group(&self.group);
        let result = if self.is_mixed {
            // The member owns revoked partitions until it reports the revocation.
            let held = parts.iter().chain(self.owned.keys()).cloned().collect();
            known.holds(cx.now, &owner, &held, until)
        } else if age == known.age() && !known.may_be_gone() && self.pace == 1 {
            known.check_assignment(self.epoch, &owner, &parts)
        } else {
            // The group may have been recreated after deletion or, in slow runs, expiry.
            Ok(())
        };
        cx.oracle.check_result(&name, result);
        self.stage = Stage::In;
        let reported = std::mem::take(&mut self.reported_owned);
        self.revocation_acked(&reported);
        if self.is_mixed {
            self.remember(&parts);
        }
        self.owned.retain(|part, _| parts.contains(part));
        if !reported.is_subset(&parts) {
            // Cooperative: rejoin to report the revocation, so that the partitions can be reassigned.
            self.stage = Stage::Out;
        }
        for part in parts {
            self.owned.entry(part).or_insert(None);
        }
    }

    fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        let request = HeartbeatRequest {
            group_id: self.group.as_str().into(),
            generation_id: self.epoch,
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
        };
        cx.send(self.versions.heartbeat, &request);
        self.asked.push_back(MemberRequest::Heartbeat { sent_at: cx.now });
    }

    pub(super) fn on_heartbeat_response(&mut self, cx: &mut Cx<'_>, sent_at: Millis, bytes: &[u8]) {
        let response: HeartbeatResponse = read(bytes, self.versions.heartbeat);
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {
                let owner = self.owner();
                let until = Self::session_end(cx, sent_at, self.session_timeout_ms.into());
                cx.oracle.group(&self.group).extend_session(cx.now, &owner, until);
            }
            code => self.refused(cx, "Heartbeat", code),
        }
    }

    pub(super) fn leave(&mut self, cx: &mut Cx<'_>) {
        cx.oracle.trace(|| format!("{} {} leaves", cx.now, self.label()));
        let identity = MemberIdentity {
            member_id: self.member_id.as_str().into(),
            group_instance_id: self.instance.clone().map(Into::into),
            reason: None,
        };
        let request = LeaveGroupRequest {
            group_id: self.group.as_str().into(),
            member_id: self.member_id.as_str().into(),
            members: vec![identity],
        };
        cx.send(self.versions.leave, &request);
        self.lose_all(cx);
        self.stage = Stage::Out;
        self.epoch = -1;
        self.asked.push_back(MemberRequest::Leave);
    }

    pub(super) fn left(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        let response: LeaveGroupResponse<'_> = read(bytes, self.versions.leave);
        let code = match response.members.first() {
            Some(member) if response.error_code == 0 => member.error_code,
            _ => response.error_code,
        };
        match ErrorCode::from_code(code) {
            ErrorCode::None | ErrorCode::UnknownMemberId => {}
            code => self.refused(cx, "LeaveGroup", code),
        }
        self.member_id.clear();
    }
}

/// Derives the owner from a classic member id. The coordinator prefixes it with the instance id of a static member,
/// which old JoinGroup versions report in no other way.
fn owner_of(member_id: &str) -> Owner {
    match member_id.split_at_checked(member_id.len().wrapping_sub(UUID_LENGTH)) {
        Some((name, _)) if name != "sim-" => name.trim_end_matches('-').to_owned(),
        _ => member_id.to_owned(),
    }
}

/// Partitions by topic.
pub(super) fn by_topic(parts: &BTreeSet<TopicPartition>) -> BTreeMap<String, Vec<i32>> {
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in parts {
        topics.entry(topic.clone()).or_default().push(*partition);
    }
    topics
}
