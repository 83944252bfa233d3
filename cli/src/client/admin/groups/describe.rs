//! Describes the members and assignments of groups, and reads those of classic and consumer-protocol (KIP-848) groups.

use super::share::describe_share_groups;
use super::streams::{Topology, describe_streams_groups};
use super::{GroupState, OffsetKind};
use crate::connection::coordinator::{GroupError, GroupResults};
use crate::connection::{Kafka, To};
use kq::api::consumer_group_describe::{
    self as consumer, ConsumerGroupDescribe, ConsumerGroupDescribeRequest, DescribedGroup,
};
use kq::api::describe_groups::{self as classic, DescribeGroups, DescribeGroupsRequest};
use kq_base::collections::{CollectSet, SharedSort};
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// First DescribeGroups version that returns an error for an unknown group (KIP-1043).
const NOT_FOUND_FROM: i16 = 6;
/// The `member_type` of a member that uses the consumer protocol. 0 is a classic member, and -1 is unknown.
const MEMBER_TYPE_CONSUMER: i8 = 1;
/// The types of groups.
pub(super) const CLASSIC: &str = "Classic";
pub(super) const CONSUMER: &str = "Consumer";
pub(super) const SHARE: &str = "Share";

/// A group as its coordinator describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// The group id.
    pub group: String,
    /// `Classic`, `Consumer`, `Share` or `Streams`.
    pub kind: &'static str,
    /// `consumer`, `connect`; empty for groups that only commit offsets.
    pub protocol_type: String,
    pub state: GroupState,
    /// The assignor or protocol in use. Empty if there is none.
    pub assignor: String,
    /// The group epoch (not in classic groups).
    pub epoch: Option<i32>,
    /// The target assignment epoch (not in classic groups).
    pub assignment_epoch: Option<i32>,
    pub coordinator: NodeId,
    pub members: Vec<Member>,
    /// Present in every streams group, and in no other.
    pub topology: Option<Topology>,
}

impl GroupDescription {
    /// Whether the group has no members, so that an admin client may change its offsets.
    pub fn is_inactive(&self) -> bool {
        matches!(self.state, GroupState::Empty | GroupState::Dead)
    }

    pub fn is_share(&self) -> bool {
        self.kind == SHARE
    }

    pub fn offset_kind(&self) -> OffsetKind {
        if self.is_share() { OffsetKind::ShareStart } else { OffsetKind::Committed }
    }
}

/// A member as the coordinator describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance: Option<String>,
    pub client_id: String,
    /// The client address in Kafka's format, such as `/127.0.0.1`.
    pub host: String,
    /// The member epoch (not in classic groups).
    pub epoch: Option<i32>,
    /// Subscribed topic names, or the subscription regex.
    pub subscribed: Vec<String>,
    /// Assigned partitions by topic.
    pub assigned: BTreeMap<String, Vec<i32>>,
    /// The target assignment, if it differs from the current one.
    pub target: Option<BTreeMap<String, Vec<i32>>>,
    /// Whether a member of a consumer group uses the consumer protocol, if the coordinator reports it (KIP-1099).
    pub upgraded: Option<bool>,
    /// The member's index in the coordinator's response. Kafka's tools print members in that order.
    pub response_index: usize,
}

impl Member {
    /// Returns the number of assigned partitions.
    pub fn partitions(&self) -> usize {
        self.assigned.values().map(Vec::len).sum()
    }
}

/// Describes groups of any type. Errors are returned per group.
///
/// # Errors
/// If a coordinator is unreachable.
pub fn describe_any_groups(
    kafka: &mut Kafka,
    groups: &[String],
) -> Result<BTreeMap<String, Result<GroupDescription, Failure>>, Failure> {
    let mut results = describe_groups(kafka, groups)?;
    for describe in [describe_share_groups, describe_streams_groups] {
        let not_found = results.iter().filter(|(_, result)| result.as_ref().is_err_and(is_not_found));
        let rest: Vec<String> = not_found.map(|(group, _)| group.clone()).collect();
        results.extend(kafka.call_coordinators(&rest, describe)?);
    }
    Ok(results)
}

/// Like [`describe_any_groups`], for one group. Returns `None` if it does not exist.
///
/// # Errors
/// If the coordinator is unreachable or returns another error.
pub fn find_group(kafka: &mut Kafka, group: &str) -> Result<Option<GroupDescription>, Failure> {
    match describe_any_groups(kafka, &[group.to_string()])?.remove(group) {
        Some(Err(failure)) if is_not_found(&failure) => Ok(None),
        result => result.transpose(),
    }
}

/// Describes classic and consumer groups. Errors are returned per group, and other types are not found.
///
/// # Errors
/// If a coordinator is unreachable.
pub fn describe_groups(
    kafka: &mut Kafka,
    groups: &[String],
) -> Result<BTreeMap<String, Result<GroupDescription, Failure>>, Failure> {
    kafka.call_coordinators(groups, |kafka, id, groups| {
        let speaks = kafka.link(To::Broker(id))?.connection().version_of::<ConsumerGroupDescribe>().is_ok();
        let mut descriptions = if speaks { describe_consumer_groups(kafka, id, groups)? } else { Vec::new() };
        // ConsumerGroupDescribe does not find classic groups, so fall back to DescribeGroups.
        let elsewhere = |result: &Result<GroupDescription, GroupError>| {
            matches!(result, Err(error)
                if matches!(error.code, ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion))
        };
        descriptions.retain(|(_, result)| !elsewhere(result));
        let described: BTreeSet<&String> = descriptions.iter().map(|(name, _)| name).collect_set();
        let rest: Vec<String> = groups.iter().filter(|group| !described.contains(group)).cloned().collect();
        if !rest.is_empty() {
            descriptions.extend(describe_classic_groups(kafka, id, &rest)?);
        }
        Ok(descriptions)
    })
}

fn is_not_found(failure: &Failure) -> bool {
    failure.is(ErrorCode::GroupIdNotFound)
}

fn describe_consumer_groups(
    kafka: &mut Kafka,
    id: NodeId,
    groups: &[String],
) -> Result<GroupResults<GroupDescription>, Failure> {
    let request = ConsumerGroupDescribeRequest {
        group_ids: groups.iter().map(|group| group.as_str().into()).collect(),
        ..Default::default()
    };
    let answer = kafka.call::<ConsumerGroupDescribe>(To::Broker(id), &request)?;
    let response = answer.read()?;
    let one = |group: &DescribedGroup<'_>| match ErrorCode::from_code(group.error_code) {
        ErrorCode::None => Ok(GroupDescription {
            group: group.group_id.to_string(),
            kind: CONSUMER,
            protocol_type: PROTOCOL_TYPE.into(),
            state: GroupState::from(&*group.group_state),
            assignor: group.assignor_name.to_string(),
            epoch: Some(group.group_epoch),
            assignment_epoch: Some(group.assignment_epoch),
            coordinator: id,
            members: sorted_by_id(group.members.iter().map(consumer_member)),
            topology: None,
        }),
        code => Err(GroupError { code, message: group.error_message.as_ref().map(|words| words.to_string()) }),
    };
    Ok(response.groups.iter().map(|group| (group.group_id.to_string(), one(group))).collect())
}

fn consumer_member(member: &consumer::Member<'_>) -> Member {
    let partitions = |assignment: &consumer::Assignment<'_>| -> BTreeMap<String, Vec<i32>> {
        let topics = assignment.topic_partitions.iter();
        sorted(topics.map(|topic| (topic.topic_name.to_string(), topic.partitions.clone())))
    };
    let assigned = partitions(&member.assignment);
    let target = partitions(&member.target_assignment);
    let names = member.subscribed_topic_names.iter().chain(&member.subscribed_topic_regex);
    Member {
        id: member.member_id.to_string(),
        instance: member.instance_id.as_ref().map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        subscribed: names.map(|name| name.to_string()).filter(|name| !name.is_empty()).collect(),
        target: (target != assigned).then_some(target),
        assigned,
        upgraded: (member.member_type >= 0).then_some(member.member_type == MEMBER_TYPE_CONSUMER),
        response_index: 0,
    }
}

fn describe_classic_groups(
    kafka: &mut Kafka,
    id: NodeId,
    groups: &[String],
) -> Result<GroupResults<GroupDescription>, Failure> {
    let request = DescribeGroupsRequest {
        groups: groups.iter().map(|group| group.as_str().into()).collect(),
        ..Default::default()
    };
    let answer = kafka.call::<DescribeGroups>(To::Broker(id), &request)?;
    let response = answer.read()?;
    let missing = |group: &classic::DescribedGroup<'_>| {
        answer.version() < NOT_FOUND_FROM && GroupState::from(&*group.group_state) == GroupState::Dead
    };
    let one = |group: &classic::DescribedGroup<'_>| match ErrorCode::from_code(group.error_code) {
        ErrorCode::None if missing(group) => Err(ErrorCode::GroupIdNotFound.into()),
        ErrorCode::None => Ok(GroupDescription {
            group: group.group_id.to_string(),
            kind: CLASSIC,
            protocol_type: group.protocol_type.to_string(),
            state: GroupState::from(&*group.group_state),
            assignor: group.protocol_data.to_string(),
            epoch: None,
            assignment_epoch: None,
            coordinator: id,
            members: sorted_by_id(group.members.iter().map(|member| classic_member(member, &group.protocol_type))),
            topology: None,
        }),
        code => Err(GroupError { code, message: group.error_message.as_ref().map(|words| words.to_string()) }),
    };
    Ok(response.groups.iter().map(|group| (group.group_id.to_string(), one(group))).collect())
}

/// Metadata and assignments of other protocol types, such as Connect, are opaque and not decoded.
fn classic_member(member: &classic::DescribedGroupMember<'_>, protocol_type: &str) -> Member {
    let ours = protocol_type == PROTOCOL_TYPE;
    let subscription = ConsumerProtocolSubscription::from_bytes(&member.member_metadata);
    let subscription = subscription.ok().filter(|_| ours).map(|(_, subscription)| subscription);
    let assignment = ConsumerProtocolAssignment::from_bytes(&member.member_assignment);
    let assignment = assignment.ok().filter(|_| ours).map(|(_, assignment)| assignment);
    let topics = assignment.iter().flat_map(|assignment| &assignment.assigned_partitions);
    Member {
        id: member.member_id.to_string(),
        instance: member.group_instance_id.as_ref().map(|id| id.to_string()),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: None,
        subscribed: subscription.iter().flat_map(|s| &s.topics).map(|topic| topic.to_string()).collect(),
        assigned: sorted(topics.map(|topic| (topic.topic.to_string(), topic.partitions.clone()))),
        target: None,
        upgraded: None,
        response_index: 0,
    }
}

/// Sorts members by id, because coordinators return them in arbitrary order.
pub(super) fn sorted_by_id(members: impl Iterator<Item = Member>) -> Vec<Member> {
    let mut members: Vec<Member> =
        members.enumerate().map(|(response_index, member)| Member { response_index, ..member }).collect();
    members.shared_sort_by(|a, b| a.id.cmp(&b.id));
    members
}

pub(super) fn sorted(topics: impl Iterator<Item = (String, Vec<i32>)>) -> BTreeMap<String, Vec<i32>> {
    let mut by_name: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (name, partitions) in topics {
        by_name.entry(name).or_default().extend(partitions);
    }
    by_name.values_mut().for_each(|partitions| partitions.sort_unstable());
    by_name.retain(|_, partitions| !partitions.is_empty());
    by_name
}
