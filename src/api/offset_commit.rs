//! OffsetCommit (8), v1–v10. Stores a group's committed offsets.
//!
//! v6 adds the leader epoch (KIP-320), v7 static members (KIP-345), v9 consumer protocol members (KIP-848), and v10
//! topic ids (KIP-516). v0 stores offsets in ZooKeeper and is not served. The commit timestamp of v1 is ignored:
//! retention counts from the broker's time of the commit, as in all later versions.

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{Epoch, ErrorCode, Offset, Partition, Uuid};
use kq_base::wire::Str;
use kq_group::command::{Commit, CommitTopic, Identity};
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_meta::TopicImage;
use kq_step::Effect;

pub enum OffsetCommit {}

impl Api for OffsetCommit {
    const KEY: i16 = 8;
    const NAME: &'static str = "OffsetCommit";
    const SERVED: (i16, i16) = (1, 10);
    type Request<'a> = OffsetCommitRequest<'a>;
    type Response<'a> = OffsetCommitResponse<'a>;

    required_fields! { OffsetCommit(request):
        group_instance_id [7..] if request.group_instance_id.is_some(),
    }
}

message! {
    OffsetCommitRequest<'a>: key 8, versions 1..=10, flexible 8;
    struct OffsetCommitRequest<'a> {
        group_id: Str<'a> [0..],
        generation_id_or_member_epoch: i32 [1.., default -1],
        member_id: Str<'a> [1..],
        group_instance_id: Option<Str<'a>> [7.., null 7..],
        retention_time_ms: i64 [2..=4, default -1],
        topics: Vec<OffsetCommitRequestTopic<'a>> [0..],
    }
    struct OffsetCommitRequestTopic<'a> {
        name: Str<'a> [0..=9],
        topic_id: Uuid [10..],
        partitions: Vec<OffsetCommitRequestPartition<'a>> [0..],
    }
    struct OffsetCommitRequestPartition<'a> {
        partition_index: i32 [0..],
        committed_offset: i64 [0..],
        committed_leader_epoch: i32 [6.., default -1],
        commit_timestamp: i64 [1..=1, default -1],
        committed_metadata: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    OffsetCommitResponse<'a>: key 8, versions 1..=10, flexible 8;
    struct OffsetCommitResponse<'a> {
        throttle_time_ms: i32 [3..],
        topics: Vec<OffsetCommitResponseTopic<'a>> [0..],
    }
    struct OffsetCommitResponseTopic<'a> {
        name: Str<'a> [0..=9],
        topic_id: Uuid [10..],
        partitions: Vec<OffsetCommitResponsePartition> [0..],
    }
    struct OffsetCommitResponsePartition {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: OffsetCommitRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut commits = Vec::new();
    for topic in request.topics {
        let (known, unknown) = match to.version {
            ..=9 => (broker.state.image.topic(&topic.name), ErrorCode::UnknownTopicOrPartition),
            _ => (broker.state.image.topic_by_id(topic.topic_id), ErrorCode::UnknownTopicId),
        };
        let offsets = topic
            .partitions
            .into_iter()
            .map(|p| (p.partition_index, p.committed_offset, p.committed_leader_epoch, p.committed_metadata));
        let partitions = check_offsets(known.ok_or(unknown), offsets, &mut commits, |partition_index, error_code| {
            OffsetCommitResponsePartition { partition_index, error_code }
        });
        topics.push(OffsetCommitResponseTopic {
            name: topic.name.into_owned().into(),
            topic_id: topic.topic_id,
            partitions,
        });
    }
    let response = OffsetCommitResponse { topics, ..Default::default() };
    if commits.is_empty() {
        return to.reply(&response, out);
    }
    let commit = Commit {
        who: Identity {
            member_id: request.member_id.into_owned(),
            instance_id: request.group_instance_id.map(|id| id.into_owned()),
            generation: request.generation_id_or_member_epoch,
        },
        retention_ms: request.retention_time_ms,
        version: to.version,
        topics: commits,
    };
    let send = respond(move |_, result, out| send_response(to, response, result, out));
    broker.groups.submit(cx!(broker, out), &mut broker.replicas, &request.group_id, GroupCommand::Commit(commit), send);
}

fn send_response(
    to: ReplyTo,
    mut response: OffsetCommitResponse<'static>,
    result: CoordinatorResult,
    out: &mut Vec<Effect<'_>>,
) {
    let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    fill_pending(partitions.map(|partition| &mut partition.error_code), result);
    to.reply(&response, out);
}

/// Placeholder for an error code that the coordinator will supply. Kafka does not use this value.
const PENDING: i16 = i16::MIN;

/// Adds the offsets of a topic's existing partitions to `commits`. Returns a response entry for each offset, built by
/// `entry` from the partition and its error code. [`fill_pending`] supplies the codes of the added offsets.
pub fn check_offsets<'a, T>(
    topic: Result<&TopicImage, ErrorCode>,
    offsets: impl Iterator<Item = (Partition, Offset, Epoch, Option<Str<'a>>)>,
    commits: &mut Vec<CommitTopic>,
    entry: impl Fn(Partition, i16) -> T,
) -> Vec<T> {
    let topic = match topic {
        Ok(topic) => topic,
        Err(code) => return offsets.map(|(index, ..)| entry(index, code.code())).collect(),
    };
    let mut entries = Vec::new();
    let mut partitions = Vec::new();
    for (index, offset, leader_epoch, metadata) in offsets {
        if usize::try_from(index).is_ok_and(|index| index < topic.partitions.len()) {
            partitions.push((index, offset, leader_epoch, metadata.map(Str::into_owned).unwrap_or_default()));
            entries.push(entry(index, PENDING));
        } else {
            entries.push(entry(index, ErrorCode::UnknownTopicOrPartition.code()));
        }
    }
    if !partitions.is_empty() {
        commits.push(CommitTopic { name: topic.name.clone(), id: topic.id, partitions });
    }
    entries
}

/// Replaces the placeholders among a response's error codes with the coordinator's result.
pub(super) fn fill_pending<'a>(error_codes: impl Iterator<Item = &'a mut i16>, result: CoordinatorResult) {
    let (mut codes, otherwise) = match result {
        Ok(GroupReply::Committed(codes)) => (codes.into_iter(), ErrorCode::UnknownServerError),
        other => (Vec::new().into_iter(), code_of(&other)),
    };
    for error_code in error_codes.filter(|error_code| **error_code == PENDING) {
        *error_code = codes.next().unwrap_or(otherwise).code();
    }
}
