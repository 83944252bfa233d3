//! Writes transaction markers to the partitions that this broker leads.

use crate::broker::purgatory::{Callback, PartitionStatus, map};
use crate::broker::replica_manager::delay_until_all;
use crate::broker::{Cx, GroupCoordinator, ReplicaManager, WaitFor};
use kq_base::record::Marker;
use kq_base::types::{ErrorCode, LogId, Millis, Offset};
use kq_group::OFFSETS_TOPIC;
use kq_txn::{Protocol, TopicPartition};

/// How long to wait for markers to be committed. Later responses to the same coordinator wait behind this one.
const COMMIT_TIMEOUT_MS: Millis = 5_000;

/// One marker for several partitions.
#[derive(Clone, Debug)]
pub(crate) struct MarkerWrite {
    pub marker: Marker,
    pub protocol: Protocol,
    pub partitions: Vec<TopicPartition>,
}

/// Appends the markers. `operation` gets one code for each partition, once they are committed or have failed.
pub(crate) fn write_markers(
    cx: &mut Cx<'_, '_>,
    replicas: &mut ReplicaManager,
    groups: &mut GroupCoordinator,
    write: &MarkerWrite,
    operation: Callback<Vec<ErrorCode>>,
) {
    let mut append = |(topic, index): &TopicPartition| -> Result<(LogId, Offset), ErrorCode> {
        let id = cx.image.topic(topic).map(|topic| topic.id).filter(|id| cx.image.partition(*id, *index).is_some());
        let log = replicas.table().find(id.ok_or(ErrorCode::UnknownTopicOrPartition)?, *index);
        let log = log.ok_or(ErrorCode::NotLeaderOrFollower)?;
        let end = match topic.as_str() {
            OFFSETS_TOPIC => groups.write_marker(cx, replicas, *index, &write.marker, write.protocol),
            _ => replicas.append_marker(cx, log, &write.marker, write.protocol),
        };
        match end {
            Err(ErrorCode::LeaderNotAvailable) => Err(ErrorCode::NotLeaderOrFollower),
            end => Ok((log, end?)),
        }
    };
    let appended: Vec<_> = write.partitions.iter().map(&mut append).collect();
    let waits: Vec<_> = appended.iter().flatten().map(|(log, end)| (*log, WaitFor::Committed(*end))).collect();
    let operation = map(operation, move |statuses: Vec<PartitionStatus>| {
        let mut statuses = statuses.into_iter();
        let code = |appended: Result<_, ErrorCode>| match appended.map(|_| statuses.next()) {
            Ok(Some(PartitionStatus::Done)) => ErrorCode::None,
            Ok(Some(PartitionStatus::Failed(code))) | Err(code) => code,
            Ok(_) => ErrorCode::RequestTimedOut,
        };
        appended.into_iter().map(code).collect()
    });
    if waits.is_empty() {
        return cx.complete(operation, Vec::new());
    }
    delay_until_all(cx, replicas.table_mut(), waits.into_iter(), cx.now.saturating_add(COMMIT_TIMEOUT_MS), operation);
}
