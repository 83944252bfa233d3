//! AssignReplicasToDirs (73), v0. A broker reports the log directory of each replica to the active controller
//! (KIP-858), so that the controller knows which replicas a directory failure affects.

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Partition, TopicId, Uuid};
use kq_meta::{Command, DirectoryAssignment, Refusal, Reply};
use kq_step::Effect;
use std::collections::BTreeMap;

pub(crate) enum AssignReplicasToDirs {}

impl Api for AssignReplicasToDirs {
    const KEY: i16 = 73;
    const NAME: &'static str = "AssignReplicasToDirs";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = AssignReplicasToDirsRequest;
    type Response<'a> = AssignReplicasToDirsResponse;
}

message! {
    AssignReplicasToDirsRequest: key 73, versions 0..=0, flexible 0;
    struct AssignReplicasToDirsRequest {
        broker_id: i32 [0..],
        broker_epoch: i64 [0.., default -1],
        directories: Vec<DirectoryData> [0..],
    }
    struct DirectoryData {
        id: Uuid [0..],
        topics: Vec<TopicData> [0..],
    }
    struct TopicData {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionData> [0..],
    }
    struct PartitionData {
        partition_index: i32 [0..],
    }
}

message! {
    AssignReplicasToDirsResponse: key 73, versions 0..=0, flexible 0;
    struct AssignReplicasToDirsResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        directories: Vec<DirectoryResult> [0..],
    }
    struct DirectoryResult {
        id: Uuid [0..],
        topics: Vec<TopicResult> [0..],
    }
    struct TopicResult {
        topic_id: Uuid [0..],
        partitions: Vec<PartitionResult> [0..],
    }
    struct PartitionResult {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}

/// Per-replica values, grouped by directory and topic.
type Grouped<T> = BTreeMap<Uuid, BTreeMap<TopicId, Vec<T>>>;

fn group<T>(items: impl Iterator<Item = (DirectoryAssignment, T)>) -> Grouped<T> {
    let mut grouped = Grouped::new();
    for (assignment, item) in items {
        grouped.entry(assignment.directory).or_default().entry(assignment.topic).or_default().push(item);
    }
    grouped
}

/// Builds the request for these replicas.
pub(crate) fn request(broker: i32, epoch: i64, replicas: &[DirectoryAssignment]) -> AssignReplicasToDirsRequest {
    let part =
        |assignment: &DirectoryAssignment| (*assignment, PartitionData { partition_index: assignment.partition });
    let topic = |(topic_id, partitions)| TopicData { topic_id, partitions };
    let directories = group(replicas.iter().map(part)).into_iter();
    AssignReplicasToDirsRequest {
        broker_id: broker,
        broker_epoch: epoch,
        directories: directories
            .map(|(id, topics)| DirectoryData { id, topics: topics.into_iter().map(topic).collect() })
            .collect(),
    }
}

/// Extracts the result for each of these replicas, in order.
pub(crate) fn results(
    replicas: &[DirectoryAssignment],
    response: AssignReplicasToDirsResponse,
) -> Vec<Result<(), ErrorCode>> {
    let mut error_codes: BTreeMap<(TopicId, Partition), i16> = BTreeMap::new();
    for topic in response.directories.into_iter().flat_map(|directory| directory.topics) {
        error_codes
            .extend(topic.partitions.iter().map(|part| ((topic.topic_id, part.partition_index), part.error_code)));
    }
    let one =
        |assignment: &DirectoryAssignment| match error_codes.get(&(assignment.topic, assignment.partition)).copied() {
            Some(0) => Ok(()),
            Some(code) => Err(ErrorCode::from_code(code)),
            None => Err(ErrorCode::UnknownServerError),
        };
    replicas.iter().map(one).collect()
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AssignReplicasToDirsRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let mut replicas = Vec::new();
    for DirectoryData { id: directory, topics } in request.directories {
        for TopicData { topic_id: topic, partitions } in topics {
            let assignment =
                |part: PartitionData| DirectoryAssignment { topic, partition: part.partition_index, directory };
            replicas.extend(partitions.into_iter().map(assignment));
        }
    }
    let to = cx.to;
    let requested = replicas.clone();
    let command = Command::AssignDirectories { broker: request.broker_id, epoch: request.broker_epoch, replicas };
    let send = respond(move |_, reply, out| send_response(to, requested, reply, out));
    broker.command(command, send, out);
}

fn send_response(to: ReplyTo, requested: Vec<DirectoryAssignment>, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Assigned(results)) => {
            AssignReplicasToDirsResponse { directories: directories(&requested, &results), ..Default::default() }
        }
        other => AssignReplicasToDirsResponse { error_code: Refusal::of(other).code.code(), ..Default::default() },
    };
    to.reply(&response, out);
}

fn directories(replicas: &[DirectoryAssignment], results: &[Result<(), ErrorCode>]) -> Vec<DirectoryResult> {
    let part = |(assignment, result): (&DirectoryAssignment, &Result<(), ErrorCode>)| {
        let error_code = result.err().unwrap_or(ErrorCode::None).code();
        (*assignment, PartitionResult { partition_index: assignment.partition, error_code })
    };
    let topic = |(topic_id, partitions)| TopicResult { topic_id, partitions };
    let grouped = group(replicas.iter().zip(results).map(part)).into_iter();
    grouped.map(|(id, topics)| DirectoryResult { id, topics: topics.into_iter().map(topic).collect() }).collect()
}
