//! Committed offsets, and commits by a client that is not a member of the group.

use crate::connection::coordinator::{GroupError, explain};
use crate::connection::{Kafka, OFFSET_COMMIT_VERSION_MAX, To, TopicPartition};
use kq::api::offset_commit::{
    OffsetCommit, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

pub(crate) const NO_METADATA: &str = "";

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch of the preceding record, or -1 if unknown.
    pub leader_epoch: i32,
    /// Metadata that the client committed with the offset.
    pub metadata: String,
}

impl Committed {
    /// Creates an offset without a leader epoch or metadata.
    pub fn at(offset: i64) -> Committed {
        Committed { offset, leader_epoch: -1, metadata: NO_METADATA.into() }
    }
}

/// A group's committed offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, Committed>;

/// Commits offsets as an admin client. The coordinator accepts this only while the group has no members.
///
/// # Errors
/// If the coordinator is unreachable or unavailable. Other errors are returned per partition.
pub fn commit_offsets(
    kafka: &mut Kafka,
    group: &str,
    offsets: &Offsets,
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let topics = commit_topics(offsets);
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    call_coordinator(kafka, group, |kafka, id| {
        let answer = kafka.call_up_to::<OffsetCommit>(To::Broker(id), &request, OFFSET_COMMIT_VERSION_MAX)?;
        let topics = answer.read()?.topics;
        let of = |name: &str, index: i32| (name.to_string(), index);
        Ok(Ok(topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(move |p| (of(&t.name, p.partition_index), p.error_code)))
            .collect()))
    })
}

/// Sends a request with per-partition error codes to one group's coordinator.
pub(crate) fn call_coordinator(
    kafka: &mut Kafka,
    group: &str,
    mut ask: impl FnMut(&mut Kafka, NodeId) -> Result<Result<Vec<(TopicPartition, i16)>, GroupError>, Failure>,
) -> Result<BTreeMap<TopicPartition, Result<(), Failure>>, Failure> {
    let groups = [group.to_string()];
    let mut results = kafka.call_coordinators(&groups, |kafka, id, _| {
        let codes = ask(kafka, id)?.and_then(|codes| {
            // Coordinator errors are reported per partition. Treat them as group errors, so that they are retried.
            let mut all = codes.iter().map(|(_, code)| ErrorCode::from_code(*code));
            match all.find(|code| is_coordinator_error(*code)) {
                Some(code) => Err(code.into()),
                None => Ok(codes),
            }
        });
        Ok(vec![(group.to_string(), codes)])
    })?;
    let codes = results.remove(group).unwrap_or_else(|| Err(Failure::new("BAD_ANSWER", format!("group {group}"))))?;
    let one = |((topic, partition), code): (TopicPartition, i16)| {
        let what = format!("group {group}, topic {topic}, partition {partition}");
        let result = match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(explain(code, what, None)),
        };
        ((topic, partition), result)
    };
    Ok(codes.into_iter().map(one).collect_map())
}

/// Groups offsets by topic for an OffsetCommit request.
pub(crate) fn commit_topics(offsets: &Offsets) -> Vec<OffsetCommitRequestTopic<'_>> {
    let mut topics: Vec<OffsetCommitRequestTopic<'_>> = Vec::new();
    for ((topic, partition_index), committed) in offsets {
        if topics.last().is_none_or(|last| last.name != topic.as_str()) {
            topics.push(OffsetCommitRequestTopic { name: topic.as_str().into(), ..Default::default() });
        }
        let Some(last) = topics.last_mut() else { continue };
        last.partitions.push(OffsetCommitRequestPartition {
            partition_index: *partition_index,
            committed_offset: committed.offset,
            committed_leader_epoch: committed.leader_epoch,
            committed_metadata: Some(committed.metadata.as_str().into()),
            ..Default::default()
        });
    }
    topics
}

/// Whether a per-partition error code is really about the coordinator.
fn is_coordinator_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress
    )
}
