//! Describes share groups (KIP-932), and fetches, sets and deletes their start offsets.

use super::describe::{SHARE, sorted, sorted_by_id};
use super::{GroupDescription, GroupState, Member, check, none_found};
use crate::connection::coordinator::{GroupError, GroupResults, explain};
use crate::connection::{Kafka, To, TopicPartition};
use crate::records::commits::{Committed, Offsets, call_coordinator};
use kq::api::alter_share_group_offsets::{
    AlterShareGroupOffsets, AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};
use kq::api::delete_share_group_offsets::{
    DeleteShareGroupOffsets, DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use kq::api::describe_share_group_offsets::{
    DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup,
};
use kq::api::import_share_state::{ImportShareState, ImportShareStateRequest, ImportedSharePartition};
use kq::api::share_group_describe::{self, DescribedGroup, ShareGroupDescribe, ShareGroupDescribeRequest};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};

/// The stored state of a share group's partitions.
#[derive(Debug, Default)]
pub struct ShareOffsets {
    /// All partitions for which the group has state. One that no member has fetched from has no start offset yet.
    pub partitions: BTreeSet<TopicPartition>,
    pub start_offsets: Offsets,
    /// The lag of each partition for which the coordinator reports it (KIP-1226).
    pub lags: BTreeMap<TopicPartition, i64>,
    /// The error of the first partition whose start offset could not be fetched.
    pub failure: Option<Failure>,
}

/// Fetches the start offsets and the lag of share groups.
///
/// # Errors
/// If a coordinator is unreachable. Other errors are returned per group.
pub(crate) fn share_offsets(
    kafka: &mut Kafka,
    groups: &[String],
) -> Result<BTreeMap<String, Result<ShareOffsets, Failure>>, Failure> {
    kafka.call_coordinators(groups, |kafka, id, groups| {
        let all_topics = groups
            .iter()
            .map(|group| DescribeShareGroupOffsetsRequestGroup { group_id: group.as_str().into(), topics: None });
        let request = DescribeShareGroupOffsetsRequest { groups: all_topics.collect() };
        let answer = kafka.call::<DescribeShareGroupOffsets>(To::Broker(id), &request)?;
        let response = answer.read()?;
        Ok(response.groups.iter().map(|group| (group.group_id.to_string(), read_offsets(group))).collect())
    })
}

/// Like [`share_offsets`], for one group.
///
/// # Errors
/// If the coordinator is unreachable or returns a group-level error.
pub fn share_offsets_of(kafka: &mut Kafka, group: &str) -> Result<ShareOffsets, Failure> {
    Ok(share_offsets(kafka, &[group.to_string()])?.remove(group).transpose()?.unwrap_or_default())
}

/// Sets start offsets of a share group without members, and creates the group if it does not exist. The partitions
/// lose their acknowledgements and delivery counts.
///
/// # Errors
/// If the coordinator is unreachable or returns a group-level error. Other errors are returned per partition.
pub fn set_start_offsets(
    kafka: &mut Kafka,
    group: &str,
    offsets: &Offsets,
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let mut by_topic: BTreeMap<&str, Vec<AlterShareGroupOffsetsRequestPartition>> = BTreeMap::new();
    for ((topic, index), start) in offsets {
        let partition = AlterShareGroupOffsetsRequestPartition { partition_index: *index, start_offset: start.offset };
        by_topic.entry(topic.as_str()).or_default().push(partition);
    }
    let topics = by_topic
        .into_iter()
        .map(|(name, partitions)| AlterShareGroupOffsetsRequestTopic { topic_name: name.into(), partitions });
    let request = AlterShareGroupOffsetsRequest { group_id: group.into(), topics: topics.collect() };
    call_coordinator(kafka, group, |kafka, id| {
        let answer = kafka.call::<AlterShareGroupOffsets>(To::Broker(id), &request)?;
        let response = answer.read()?;
        let mut codes: Vec<(TopicPartition, i16)> = Vec::new();
        for topic in &response.responses {
            for partition in &topic.partitions {
                codes.push(((topic.topic_name.to_string(), partition.partition_index), partition.error_code));
            }
        }
        Ok(check(response.error_code, response.error_message.as_deref()).map(|()| codes))
    })
}

/// Like [`set_start_offsets`], with the states of the records up to each partition's end. A backup has them
/// in an offset's metadata.
pub(crate) fn import_share_state(
    kafka: &mut Kafka,
    group: &str,
    offsets: &Offsets,
    end_of: impl Fn(&TopicPartition) -> i64,
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    if offsets.values().all(|start| start.metadata.is_empty())
        || kafka.link(To::Any)?.connection().version_of::<ImportShareState>().is_err()
    {
        return set_start_offsets(kafka, group, offsets);
    }
    let partitions = offsets.iter().map(|(place, start)| ImportedSharePartition {
        topic: place.0.as_str().into(),
        partition_index: place.1,
        start_offset: start.offset,
        end_offset: end_of(place),
        states: start.metadata.as_str().into(),
    });
    let request = ImportShareStateRequest { group_id: group.into(), partitions: partitions.collect() };
    call_coordinator(kafka, group, |kafka, id| {
        let code = kafka.call::<ImportShareState>(To::Broker(id), &request)?.read()?.error_code;
        Ok(Ok(offsets.keys().map(|place| (place.clone(), code)).collect()))
    })
}

/// Deletes the state that a share group without members has for the whole topics of these partitions.
///
/// # Errors
/// If the coordinator is unreachable or returns a group-level error. A topic's error is returned for each of its
/// `partitions`.
pub fn delete_share_offsets(
    kafka: &mut Kafka,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let names: BTreeSet<&str> = partitions.iter().map(|(topic, _)| topic.as_str()).collect_set();
    let topics = names.into_iter().map(|name| DeleteShareGroupOffsetsRequestTopic { topic_name: name.into() });
    let request = DeleteShareGroupOffsetsRequest { group_id: group.into(), topics: topics.collect() };
    call_coordinator(kafka, group, |kafka, id| {
        let answer = kafka.call::<DeleteShareGroupOffsets>(To::Broker(id), &request)?;
        let response = answer.read()?;
        let mut codes: Vec<(TopicPartition, i16)> = Vec::new();
        let by_topic: BTreeMap<&str, i16> =
            response.responses.iter().map(|topic| (&*topic.topic_name, topic.error_code)).collect_map();
        for partition in partitions {
            let code = by_topic.get(partition.0.as_str()).copied().unwrap_or(ErrorCode::UnknownServerError.code());
            codes.push((partition.clone(), code));
        }
        Ok(check(response.error_code, response.error_message.as_deref()).map(|()| codes))
    })
}

/// Describes share groups at their coordinator. A broker without share groups finds none.
pub(super) fn describe_share_groups(
    kafka: &mut Kafka,
    id: NodeId,
    groups: &[String],
) -> Result<GroupResults<GroupDescription>, Failure> {
    if kafka.link(To::Broker(id))?.connection().version_of::<ShareGroupDescribe>().is_err() {
        return Ok(none_found(groups));
    }
    let request = ShareGroupDescribeRequest {
        group_ids: groups.iter().map(|group| group.as_str().into()).collect(),
        include_authorized_operations: false,
    };
    let answer = kafka.call::<ShareGroupDescribe>(To::Broker(id), &request)?;
    let response = answer.read()?;
    if response.groups.iter().any(|group| ErrorCode::from_code(group.error_code) == ErrorCode::UnsupportedVersion) {
        return Ok(none_found(groups));
    }
    Ok(response.groups.iter().map(|group| (group.group_id.to_string(), read_group(group, id))).collect())
}

fn read_group(group: &DescribedGroup<'_>, coordinator: NodeId) -> Result<GroupDescription, GroupError> {
    check(group.error_code, group.error_message.as_deref())?;
    Ok(GroupDescription {
        group: group.group_id.to_string(),
        kind: SHARE,
        protocol_type: "share".into(),
        state: GroupState::from(&*group.group_state),
        assignor: group.assignor_name.to_string(),
        epoch: Some(group.group_epoch),
        assignment_epoch: Some(group.assignment_epoch),
        coordinator,
        members: sorted_by_id(group.members.iter().map(read_member)),
        topology: None,
    })
}

fn read_member(member: &share_group_describe::Member<'_>) -> Member {
    let topics = member.assignment.topic_partitions.iter();
    Member {
        id: member.member_id.to_string(),
        instance: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        subscribed: member.subscribed_topic_names.iter().map(|name| name.to_string()).collect(),
        assigned: sorted(topics.map(|topic| (topic.topic_name.to_string(), topic.partitions.clone()))),
        target: None,
        upgraded: None,
        response_index: 0,
    }
}

fn read_offsets(group: &DescribeShareGroupOffsetsResponseGroup<'_>) -> Result<ShareOffsets, GroupError> {
    check(group.error_code, group.error_message.as_deref())?;
    let mut offsets = ShareOffsets::default();
    for topic in &group.topics {
        for partition in &topic.partitions {
            let key = (topic.topic_name.to_string(), partition.partition_index);
            match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None if partition.start_offset < 0 => {}
                ErrorCode::None => {
                    offsets.start_offsets.insert(key.clone(), Committed::at(partition.start_offset));
                    offsets.lags.extend((partition.lag >= 0).then(|| (key.clone(), partition.lag)));
                }
                code => {
                    let what = format!("group {}, topic {}, partition {}", group.group_id, key.0, key.1);
                    offsets.failure.get_or_insert_with(|| explain(code, what, partition.error_message.as_deref()));
                }
            }
            offsets.partitions.insert(key);
        }
    }
    Ok(offsets)
}
