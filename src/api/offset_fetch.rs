//! OffsetFetch (9), v1–v10. Returns the committed offsets of groups.
//!
//! From v2 a null topic list means all topics. v5 adds the leader epoch (KIP-320), v7 `require_stable` (KIP-447), v8
//! multiple groups (KIP-709), v9 consumer protocol members (KIP-848), and v10 topic ids (KIP-516).
//!
//! With `require_stable`, a partition that has an offset in an open transaction gets UNSTABLE_OFFSET_COMMIT. As in
//! Kafka, a request for all topics lists only the partitions that have a committed offset.
//!
//! Unlike in Kafka, the coordinator confirms that it still leads before it responds, so the offsets are never stale.

use super::{Api, Context, code_of, required_fields};
use crate::broker::{Broker, ReplyTo, Tenure, Witnesses, cx, fan_out, respond, then};
use kq_base::event::CloseKind;
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_group::command::{FetchOffsets, UnstablePartitions};
use kq_group::{CoordinatorResult, GroupCommand, GroupReply};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

pub enum OffsetFetch {}

impl Api for OffsetFetch {
    const KEY: i16 = 9;
    const NAME: &'static str = "OffsetFetch";
    const SERVED: (i16, i16) = (1, 10);
    type Request<'a> = OffsetFetchRequest<'a>;
    type Response<'a> = OffsetFetchResponse<'a>;

    required_fields! { OffsetFetch(request):
        group_id [0..=7] if !request.group_id.is_empty() && request.groups.is_empty(),
        groups [8..] if request.groups.iter().any(|group| group.group_id != request.group_id),
    }
}

message! {
    OffsetFetchRequest<'a>: key 9, versions 1..=10, flexible 6;
    struct OffsetFetchRequest<'a> {
        group_id: Str<'a> [0..=7],
        topics: Option<Vec<OffsetFetchRequestTopic<'a>>> [0..=7, null 2..=7, default Some(Vec::new())],
        groups: Vec<OffsetFetchRequestGroup<'a>> [8..],
        require_stable: bool [7..],
    }
    struct OffsetFetchRequestTopic<'a> {
        name: Str<'a> [0..=7],
        partition_indexes: Vec<i32> [0..=7],
    }
    struct OffsetFetchRequestGroup<'a> {
        group_id: Str<'a> [8..],
        member_id: Option<Str<'a>> [9.., null 9..],
        member_epoch: i32 [9.., default -1],
        topics: Option<Vec<OffsetFetchRequestTopics<'a>>> [8.., null 8.., default Some(Vec::new())],
    }
    struct OffsetFetchRequestTopics<'a> {
        name: Str<'a> [8..=9],
        topic_id: Uuid [10..],
        partition_indexes: Vec<i32> [8..],
    }
}

message! {
    OffsetFetchResponse<'a>: key 9, versions 1..=10, flexible 6;
    struct OffsetFetchResponse<'a> {
        throttle_time_ms: i32 [3..],
        topics: Vec<OffsetFetchResponseTopic<'a>> [0..=7],
        error_code: i16 [2..=7],
        groups: Vec<OffsetFetchResponseGroup<'a>> [8..],
    }
    struct OffsetFetchResponseTopic<'a> {
        name: Str<'a> [0..=7],
        partitions: Vec<OffsetFetchResponsePartition<'a>> [0..=7],
    }
    struct OffsetFetchResponsePartition<'a> {
        partition_index: i32 [0..=7],
        committed_offset: i64 [0..=7],
        committed_leader_epoch: i32 [5..=7, default -1],
        metadata: Option<Str<'a>> [0..=7, null 0..=7, default Some(Str::Borrowed(""))],
        error_code: i16 [0..=7],
    }
    struct OffsetFetchResponseGroup<'a> {
        group_id: Str<'a> [8..],
        topics: Vec<OffsetFetchResponseTopics<'a>> [8..],
        error_code: i16 [8..],
    }
    struct OffsetFetchResponseTopics<'a> {
        name: Str<'a> [8..=9],
        topic_id: Uuid [10..],
        partitions: Vec<OffsetFetchResponsePartitions<'a>> [8..],
    }
    struct OffsetFetchResponsePartitions<'a> {
        partition_index: i32 [8..],
        committed_offset: i64 [8..],
        committed_leader_epoch: i32 [8.., default -1],
        metadata: Option<Str<'a>> [8.., null 8.., default Some(Str::Borrowed(""))],
        error_code: i16 [8..],
    }
}

/// A request that waits for its groups' offsets. Both lists have one entry for each group.
struct PendingRequest {
    to: ReplyTo,
    answers: Vec<(OffsetFetchResponseGroup<'static>, UnstablePartitions)>,
    tenures: Vec<Option<Tenure>>,
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: OffsetFetchRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let groups = if to.version >= 8 { request.groups } else { vec![old_group(request.group_id, request.topics)] };
    let mut answers = Vec::with_capacity(groups.len());
    let mut commands = Vec::with_capacity(groups.len());
    for group in groups {
        let wants_all_topics = group.topics.is_none();
        let mut answer = OffsetFetchResponseGroup { group_id: group.group_id.to_string().into(), ..Default::default() };
        let mut wanted = Vec::new();
        for topic in group.topics.into_iter().flatten() {
            let name = match to.version {
                10.. => broker.state.image.topic_by_id(topic.topic_id).map(|known| known.name.clone()),
                _ => Some(topic.name.into_owned()),
            };
            match name {
                Some(name) => {
                    if to.version < 2 {
                        let indexes = topic.partition_indexes.iter();
                        let partitions = indexes.map(|partition| no_offset(*partition, ErrorCode::None)).collect();
                        let name = name.clone().into();
                        answer.topics.push(OffsetFetchResponseTopics { name, partitions, ..Default::default() });
                    }
                    wanted.push((name, topic.partition_indexes));
                }
                None => answer.topics.push(OffsetFetchResponseTopics {
                    topic_id: topic.topic_id,
                    partitions: topic
                        .partition_indexes
                        .into_iter()
                        .map(|partition| no_offset(partition, ErrorCode::UnknownTopicId))
                        .collect(),
                    ..Default::default()
                }),
            }
        }
        let command = GroupCommand::FetchOffsets(FetchOffsets {
            member_id: group.member_id.map(|id| id.into_owned()),
            member_epoch: group.member_epoch,
            topics: (!wants_all_topics).then_some(wanted),
        });
        let unstable = match request.require_stable {
            true => broker.groups.unstable_partitions(&broker.state.image, &group.group_id),
            false => UnstablePartitions::new(),
        };
        commands.push((group.group_id.into_owned(), command));
        answers.push((answer, unstable));
    }
    let tenures = commands.iter().map(|(group, _)| tenure_of(broker, group, out)).collect();
    let pending = PendingRequest { to, answers, tenures };
    let next = then(move |broker, results, out| confirm_tenures(broker, pending, results, out));
    broker.groups.submit_all(cx!(broker, out), &mut broker.replicas, commands, next);
}

/// `None` if the group's command is going to be refused.
fn tenure_of(broker: &mut Broker, group: &str, out: &mut Vec<Effect<'_>>) -> Option<Tenure> {
    let cx = cx!(broker, out);
    let (_, log) = broker.groups.locate(cx, broker.replicas.table(), group).ok()?;
    Some(Tenure { log, epoch: broker.replicas.table().leader_at(log, -1).ok()?.epoch })
}

/// Confirms that this broker still leads the partitions from which it has read the results.
fn confirm_tenures(
    broker: &mut Broker,
    pending: PendingRequest,
    results: Vec<CoordinatorResult>,
    out: &mut Vec<Effect<'_>>,
) {
    let answered = pending.tenures.iter().zip(&results).filter(|(_, result)| result.is_ok());
    let asked: BTreeSet<Tenure> = answered.filter_map(|(tenure, _)| *tenure).collect();
    if asked.is_empty() {
        return send_response(broker, pending, results, out);
    }

    let order = asked.clone();
    let send = respond(move |broker, confirmed, out| send_confirmed(broker, pending, results, order, confirmed, out));
    for (part, tenure) in fan_out(asked.len(), send).zip(asked) {
        let cx = cx!(broker, out);
        let witnesses = Witnesses { replicas: broker.replicas.table(), queries: &mut broker.epoch_queries };
        broker.confirmations.confirm(cx, witnesses, tenure, part);
    }
}

/// Replaces each result that was read in a tenure which cannot be confirmed.
fn send_confirmed(
    broker: &Broker,
    pending: PendingRequest,
    results: Vec<CoordinatorResult>,
    asked: BTreeSet<Tenure>,
    confirmed: Vec<bool>,
    out: &mut Vec<Effect<'_>>,
) {
    // Every consumer looks for its coordinator again after a disconnect, but librdkafka passes NOT_COORDINATOR on to
    // the application. Only admin clients ask for several groups.
    if results.len() == 1 && confirmed == [false] {
        let conn = pending.to.conn;
        return out.push(Effect::close(conn, CloseKind::StaleMetadata, "the coordinator may have been replaced"));
    }
    let is_confirmed: BTreeMap<Tenure, bool> = asked.into_iter().zip(confirmed).collect();
    let checked = results.into_iter().zip(&pending.tenures).map(|(result, &tenure)| {
        let reply = result?;
        tenure.filter(|tenure| is_confirmed[tenure]).map(|_| reply).ok_or(ErrorCode::NotCoordinator)
    });
    let checked: Vec<CoordinatorResult> = checked.collect();
    send_response(broker, pending, checked, out);
}

fn send_response(broker: &Broker, pending: PendingRequest, results: Vec<CoordinatorResult>, out: &mut Vec<Effect<'_>>) {
    let PendingRequest { to, answers, .. } = pending;
    let groups = answers.into_iter().zip(results);
    let groups: Vec<_> = groups
        .map(|((answer, unstable), result)| group_response(broker, to.version, answer, &unstable, result))
        .collect();
    if to.version >= 8 {
        return to.reply(&OffsetFetchResponse { groups, ..Default::default() }, out);
    }
    let group = groups.into_iter().next().expect("a request before version 8 has one group");
    to.reply(&old_response(group), out);
}

fn group_response(
    broker: &Broker,
    version: i16,
    mut answer: OffsetFetchResponseGroup<'static>,
    unstable: &UnstablePartitions,
    result: CoordinatorResult,
) -> OffsetFetchResponseGroup<'static> {
    let topics = match result {
        Ok(GroupReply::Offsets(topics)) => topics,
        other => {
            let code = match code_of(&other) {
                // Java consumers before 3.9 treat this error as fatal, but rediscover the coordinator after the
                // substitute.
                ErrorCode::CoordinatorNotAvailable => ErrorCode::NotCoordinator,
                code => code,
            };
            answer.error_code = code.code();
            if version >= 2 {
                answer.topics.clear();
            }
            // v1 has only per-partition error codes.
            for partition in answer.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                *partition = no_offset(partition.partition_index, code);
            }
            return answer;
        }
    };
    if version < 2 {
        answer.topics.clear();
    }
    // Topics with an unknown id come last, as in Kafka.
    let unknown = std::mem::take(&mut answer.topics);
    for (name, partitions) in topics {
        let topic_id = broker.state.image.topic(&name).map(|topic| topic.id).unwrap_or_default();
        if version >= 10 && topic_id.is_zero() {
            continue; // deleted meanwhile, so it has no id
        }
        let unstable = unstable.get(&name);
        let partitions = partitions.into_iter().map(|(partition, committed)| match committed {
            _ if unstable.is_some_and(|unstable| unstable.contains(&partition)) => {
                no_offset(partition, ErrorCode::UnstableOffsetCommit)
            }
            Some(at) => OffsetFetchResponsePartitions {
                partition_index: partition,
                committed_offset: at.offset,
                committed_leader_epoch: at.leader_epoch,
                metadata: Some(at.metadata.into()),
                error_code: 0,
            },
            None => no_offset(partition, ErrorCode::None),
        });
        answer.topics.push(OffsetFetchResponseTopics { name: name.into(), topic_id, partitions: partitions.collect() });
    }
    answer.topics.extend(unknown);
    answer
}

/// A partition entry without a committed offset.
pub(super) fn no_offset(partition_index: i32, code: ErrorCode) -> OffsetFetchResponsePartitions<'static> {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: -1,
        error_code: code.code(),
        ..Default::default()
    }
}

/// Converts the single group of a request up to v7 to the batched form.
fn old_group<'a>(group_id: Str<'a>, topics: Option<Vec<OffsetFetchRequestTopic<'a>>>) -> OffsetFetchRequestGroup<'a> {
    let topic = |topic: OffsetFetchRequestTopic<'a>| OffsetFetchRequestTopics {
        name: topic.name,
        partition_indexes: topic.partition_indexes,
        ..Default::default()
    };
    let topics = topics.map(|topics| topics.into_iter().map(topic).collect());
    OffsetFetchRequestGroup { group_id, topics, ..Default::default() }
}

fn old_response(group: OffsetFetchResponseGroup<'static>) -> OffsetFetchResponse<'static> {
    let partition = |p: OffsetFetchResponsePartitions<'static>| OffsetFetchResponsePartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
    };
    let topics = group.topics.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });
    OffsetFetchResponse { topics: topics.collect(), error_code: group.error_code, ..Default::default() }
}
