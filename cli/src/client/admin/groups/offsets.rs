//! Fetches and deletes a group's offsets as an admin client.

use super::share::share_offsets_of;
use crate::connection::coordinator::{GroupError, GroupResults};
use crate::connection::{Kafka, OFFSET_FETCH_VERSION_MAX, To, TopicPartition};
use crate::records::commits::{Committed, NO_METADATA, Offsets, call_coordinator};
use kq::api::offset_delete::{
    OffsetDelete, OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kq::api::offset_fetch::{
    OffsetFetch, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse, OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// First OffsetFetch version that accepts multiple groups (KIP-709).
const FETCH_BATCH_FROM: i16 = 8;

/// The kind of offsets that a group stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetKind {
    Committed,
    /// The start offsets of a share group. All records below one are acknowledged or archived.
    ShareStart,
}

impl OffsetKind {
    /// The name of the offsets in messages.
    pub fn plural(self) -> &'static str {
        match self {
            OffsetKind::Committed => "committed offsets",
            OffsetKind::ShareStart => "start offsets",
        }
    }
}

/// Fetches all offsets of one group. An unknown group has none.
///
/// # Errors
/// If the coordinator is unreachable or returns an error.
pub fn group_offsets(kafka: &mut Kafka, group: &str, kind: OffsetKind) -> Result<Offsets, Failure> {
    if kind == OffsetKind::Committed {
        return Ok(fetch_committed(kafka, &[group.to_string()])?.remove(group).transpose()?.unwrap_or_default());
    }
    let offsets = share_offsets_of(kafka, group)?;
    offsets.failure.map_or(Ok(offsets.start_offsets), Err)
}

/// Fetches all committed offsets of each group. An unknown group has none.
///
/// # Errors
/// If a coordinator is unreachable. Other errors are returned per group.
pub fn fetch_committed(
    kafka: &mut Kafka,
    groups: &[String],
) -> Result<BTreeMap<String, Result<Offsets, Failure>>, Failure> {
    kafka.call_coordinators(groups, |kafka, id, groups| {
        let version = kafka.link(To::Broker(id))?.connection().version_of::<OffsetFetch>().unwrap_or(0);
        let batch = if version >= FETCH_BATCH_FROM { groups.len().max(1) } else { 1 };
        let mut results = Vec::new();
        for groups in groups.chunks(batch) {
            results.extend(fetch(kafka, id, groups)?);
        }
        Ok(results)
    })
}

/// Deletes a group's committed offsets for these partitions.
///
/// # Errors
/// If the coordinator is unreachable or returns a group-level error. Other errors are returned per partition.
pub fn delete_offsets(
    kafka: &mut Kafka,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let mut topics: Vec<OffsetDeleteRequestTopic<'_>> = Vec::new();
    for (topic, partition_index) in partitions {
        if topics.last().is_none_or(|last| last.name != topic.as_str()) {
            topics.push(OffsetDeleteRequestTopic { name: topic.as_str().into(), ..Default::default() });
        }
        let partition = OffsetDeleteRequestPartition { partition_index: *partition_index };
        topics.last_mut().into_iter().for_each(|last| last.partitions.push(partition.clone()));
    }
    let request = OffsetDeleteRequest { group_id: group.into(), topics };
    call_coordinator(kafka, group, |kafka, id| {
        let answer = kafka.call::<OffsetDelete>(To::Broker(id), &request)?;
        let response = answer.read()?;
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_none() {
            return Ok(Err(code.into()));
        }
        let of = |name: &str, index: i32| (name.to_string(), index);
        Ok(Ok(response
            .topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(move |p| (of(&t.name, p.partition_index), p.error_code)))
            .collect()))
    })
}

fn fetch(kafka: &mut Kafka, id: NodeId, groups: &[String]) -> Result<GroupResults<Offsets>, Failure> {
    let all_of = |group| OffsetFetchRequestGroup { group_id: group, topics: None, ..Default::default() };
    let request = OffsetFetchRequest {
        group_id: groups[0].as_str().into(),
        topics: None,
        groups: groups.iter().map(|group| all_of(group.as_str().into())).collect(),
        require_stable: false,
    };
    let answer = kafka.call_up_to::<OffsetFetch>(To::Broker(id), &request, OFFSET_FETCH_VERSION_MAX)?;
    let response = answer.read()?;
    if answer.version() < FETCH_BATCH_FROM {
        return Ok(vec![(groups[0].clone(), single(&response))]);
    }
    let one = |group: &kq::api::offset_fetch::OffsetFetchResponseGroup<'_>| match ErrorCode::from_code(group.error_code)
    {
        ErrorCode::None => {
            let mut offsets = Offsets::new();
            for topic in &group.topics {
                let here = topic.partitions.iter().filter_map(batched);
                offsets.extend(here.map(|(index, committed)| ((topic.name.to_string(), index), committed)));
            }
            Ok(offsets)
        }
        ErrorCode::GroupIdNotFound => Ok(Offsets::new()),
        code => Err(code.into()),
    };
    Ok(response.groups.iter().map(|group| (group.group_id.to_string(), one(group))).collect())
}

/// Parses the single-group response of versions before 8.
fn single(response: &OffsetFetchResponse<'_>) -> Result<Offsets, GroupError> {
    let mut offsets = Offsets::new();
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => {}
        ErrorCode::GroupIdNotFound => return Ok(offsets),
        code => return Err(code.into()),
    }
    for topic in &response.topics {
        let here = topic.partitions.iter().filter_map(plain);
        offsets.extend(here.map(|(index, committed)| ((topic.name.to_string(), index), committed)));
    }
    Ok(offsets)
}

fn plain(p: &OffsetFetchResponsePartition<'_>) -> Option<(i32, Committed)> {
    committed_offset(
        p.partition_index,
        p.error_code,
        p.committed_offset,
        p.committed_leader_epoch,
        p.metadata.as_deref(),
    )
}

fn batched(p: &OffsetFetchResponsePartitions<'_>) -> Option<(i32, Committed)> {
    committed_offset(
        p.partition_index,
        p.error_code,
        p.committed_offset,
        p.committed_leader_epoch,
        p.metadata.as_deref(),
    )
}

/// A partition without a committed offset is reported with offset -1.
pub(crate) fn committed_offset(
    index: i32,
    code: i16,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&str>,
) -> Option<(i32, Committed)> {
    let committed = Committed { offset, leader_epoch, metadata: metadata.unwrap_or(NO_METADATA).to_string() };
    (ErrorCode::from_code(code).is_none() && offset >= 0).then_some((index, committed))
}
