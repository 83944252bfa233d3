//! ListOffsets (2), v0–v11. Looks up offsets by timestamp.
//!
//! The special timestamps are -1 for latest, -2 for earliest and, from v7, -3 for the largest timestamp (KIP-734).
//! Tiered storage adds -4 (KIP-405), -5 (KIP-1005) and -6 (KIP-1023). v4 adds leader epoch fencing (KIP-320).
//! From v2, `read_committed` limits a consumer's lookups to the last stable offset (KIP-98).
//!
//! v0 returns a list of offsets in descending order. Kafka lists segment boundaries, and compares a timestamp with the
//! segments' modification times. kq lists the exact offset, and then the log start offset.

use super::old_errors::error_for;
use super::{Api, Context, required_fields};
use crate::broker::{Broker, Delayed, Reader, ReplyTo, WAIT_MS_MAX, cx};
use kq_base::event::{QueryResult, StorageQuery};
use kq_base::message;
use kq_base::types::{ErrorCode, LogId, Millis, Offset};
use kq_base::wire::Str;
use kq_meta::TOPIC_NAME_BYTES_MAX;
use kq_replica::ReplicaView;
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum ListOffsets {}

impl Api for ListOffsets {
    const KEY: i16 = 2;
    const NAME: &'static str = "ListOffsets";
    const SERVED: (i16, i16) = (0, 11);
    type Request<'a> = ListOffsetsRequest<'a>;
    type Response<'a> = ListOffsetsResponse<'a>;

    required_fields! { ListOffsets(request):
        isolation_level [2..] if request.isolation_level != 0,
    }
}

message! {
    ListOffsetsRequest<'a>: key 2, versions 0..=11, flexible 6;
    struct ListOffsetsRequest<'a> {
        replica_id: i32 [0..],
        isolation_level: i8 [2..],
        topics: Vec<ListOffsetsTopic<'a>> [0..],
        timeout_ms: i32 [10..],
    }
    struct ListOffsetsTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<ListOffsetsPartition> [0..],
    }
    struct ListOffsetsPartition {
        partition_index: i32 [0..],
        current_leader_epoch: i32 [4.., default -1],
        timestamp: i64 [0..],
        max_num_offsets: i32 [0..=0, default 1],
    }
}

message! {
    ListOffsetsResponse<'a>: key 2, versions 0..=11, flexible 6;
    struct ListOffsetsResponse<'a> {
        throttle_time_ms: i32 [2..],
        topics: Vec<ListOffsetsTopicResponse<'a>> [0..],
    }
    struct ListOffsetsTopicResponse<'a> {
        name: Str<'a> [0..],
        partitions: Vec<ListOffsetsPartitionResponse> [0..],
    }
    struct ListOffsetsPartitionResponse {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        old_style_offsets: Vec<i64> [0..=0],
        timestamp: i64 [1.., default -1],
        offset: i64 [1.., default -1],
        leader_epoch: i32 [4.., default -1],
    }
}

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// A request whose storage lookups run sequentially.
struct Lookups {
    to: ReplyTo,
    /// The time that a lookup in the remote store may take, or 0 for the broker's default.
    timeout_ms: Millis,
    response: ListOffsetsResponse<'static>,
    /// The remaining queries, each with its topic and partition index in the response. The last runs next.
    queries: Vec<((usize, usize), LogId, StorageQuery)>,
}

/// The replica id that tools use to query any replica, leader or not.
const DEBUGGING_REPLICA: i32 = -2;

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: ListOffsetsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    // Replicas may see uncommitted offsets.
    let reader = match request.replica_id {
        id @ (0.. | DEBUGGING_REPLICA) => Reader::Replica(id),
        _ => Reader::Consumer,
    };
    let committed_only = request.isolation_level == 1;
    let timeout_ms = Millis::from(request.timeout_ms).clamp(0, WAIT_MS_MAX);
    let mut lookups = Lookups { to: cx.to, timeout_ms, response: ListOffsetsResponse::default(), queries: Vec::new() };
    let mut named = BTreeSet::new();
    let possible = request.topics.into_iter().filter(|topic| topic.name.len() <= TOPIC_NAME_BYTES_MAX);
    for (t, topic) in possible.enumerate() {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (p, wanted) in topic.partitions.iter().enumerate() {
            // Timestamp lookups can be expensive, so duplicate partitions are rejected.
            // A v0 request may ask for both ends of a partition.
            let may_repeat = cx.to.version == 0 && matches!(wanted.timestamp, LATEST | EARLIEST);
            let (answer, query) = match may_repeat || named.insert((topic.name.to_string(), wanted.partition_index)) {
                true => list_partition_offset(broker, cx.to.version, reader, committed_only, &topic.name, wanted),
                false => (refused(wanted, ErrorCode::InvalidRequest), None),
            };
            partitions.push(answer);
            lookups.queries.extend(query.map(|(log, query)| ((t, p), log, query)));
        }
        lookups.response.topics.push(ListOffsetsTopicResponse { name: topic.name.into_owned().into(), partitions });
    }
    next(broker, lookups, out);
}

/// Runs the next query, or responds if none remain.
fn next(broker: &mut Broker, mut lookups: Lookups, out: &mut Vec<Effect<'_>>) {
    let Some(((t, p), log, query)) = lookups.queries.pop() else {
        return lookups.to.reply(&lookups.response, out);
    };
    let timeout_ms = lookups.timeout_ms;
    let operation = Box::new(DelayedListOffsets { lookups, position: (t, p), log, query: query.clone() });
    let is_tiered = broker.replicas.table().leader_at(log, -1).is_ok_and(|leader| leader.is_tiered());
    match query {
        StorageQuery::FindTime { timestamp, upto, .. } if is_tiered => {
            broker.remote.find_time(
                cx!(broker, out),
                broker.replicas.table(),
                (log, timestamp, upto),
                timeout_ms,
                operation,
            );
        }
        query => broker.query_storage(query, operation, out),
    }
}

/// A request that waits for the lookup of the partition at `place` in the response.
struct DelayedListOffsets {
    lookups: Lookups,
    position: (usize, usize),
    log: LogId,
    query: StorageQuery,
}

impl Delayed<QueryResult> for DelayedListOffsets {
    fn complete(self: Box<Self>, broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>) {
        let DelayedListOffsets { mut lookups, position: (t, p), log, query } = *self;
        let partition = &mut lookups.response.topics[t].partitions[p];
        match answer {
            QueryResult::Found(Ok(found)) if lookups.to.version == 0 => match (query, found) {
                // No record is that recent. The end is the answer only if the records have timestamps.
                (StorageQuery::FindTime { upto, .. }, None) => {
                    lookups.queries.push(((t, p), log, StorageQuery::MaxTimestamp { log, upto }));
                }
                (StorageQuery::FindTime { .. }, Some((offset, _))) => set_first_offset(partition, offset),
                (_, Some((_, 0..))) => {}
                (_, _) => match broker.replicas.table().hosted(log).and_then(|hosted| hosted.log_start()) {
                    Some(start) => set_first_offset(partition, start.offset()),
                    None => partition.error_code = ErrorCode::NotLeaderOrFollower.code(),
                },
            },
            QueryResult::Found(Ok(Some((offset, timestamp)))) => {
                partition.offset = offset;
                partition.timestamp = timestamp;
                let leader = broker.replicas.table().hosted(log).and_then(|hosted| hosted.leader().ok());
                partition.leader_epoch = leader.map_or(-1, |leader| leader.epochs().of(offset));
            }
            QueryResult::Found(Ok(None)) => {}
            QueryResult::Found(Err(fault)) => partition.error_code = fault.code.code(),
            _ => partition.error_code = ErrorCode::UnknownServerError.code(),
        }
        if partition.error_code != 0 {
            partition.old_style_offsets.clear();
        }
        next(broker, lookups, out);
    }
}

fn set_first_offset(partition: &mut ListOffsetsPartitionResponse, offset: Offset) {
    if let Some(first) = partition.old_style_offsets.first_mut() {
        *first = offset;
        partition.old_style_offsets.dedup();
    }
}

fn refused(wanted: &ListOffsetsPartition, code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index: wanted.partition_index,
        error_code: code.code(),
        ..Default::default()
    }
}

fn list_partition_offset(
    broker: &Broker,
    version: i16,
    reader: Reader,
    committed_only: bool,
    topic: &str,
    wanted: &ListOffsetsPartition,
) -> (ListOffsetsPartitionResponse, Option<(LogId, StorageQuery)>) {
    let mut answer = refused(wanted, ErrorCode::None);
    let found = broker.cache().log_of_name(topic, wanted.partition_index);
    let found = found.and_then(|log| {
        match wanted.timestamp == EARLIEST && broker.replicas.table().serves_committed_only(log) {
            true => Ok(log),
            false => broker.replicas.table().check_not_suspended(log).map(|()| log),
        }
    });
    let found = found.and_then(|log| match reader {
        Reader::Replica(DEBUGGING_REPLICA) => {
            Ok((log, broker.replicas.table().replica_at(broker.state.node, log, wanted.current_leader_epoch)?))
        }
        _ => Ok((log, ReplicaView::Leader(broker.replicas.table().leader_at(log, wanted.current_leader_epoch)?))),
    });
    let (log, copy) = match found {
        Ok(found) => found,
        Err(code) => {
            answer.error_code = code.code();
            return (answer, None);
        }
    };
    let (upto, is_known, current_epoch, epochs) = match (&copy, reader) {
        (ReplicaView::Leader(leader), Reader::Consumer) => {
            let upto = if committed_only { leader.last_stable_offset() } else { leader.high_watermark() };
            (upto, leader.knows_high_watermark(), leader.epoch, leader.epochs())
        }
        (ReplicaView::Leader(leader), Reader::Replica(_)) => (leader.appended(), true, leader.epoch, leader.epochs()),
        (ReplicaView::Follower(follower), _) => (follower.appended(), true, follower.epoch, follower.epochs()),
    };
    let known_from = match wanted.timestamp {
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL => 8,
        LATEST_TIERED => 9,
        EARLIEST_PENDING_UPLOAD => 11,
        timestamp if timestamp < EARLIEST_PENDING_UPLOAD => i16::MAX,
        _ => 0,
    };
    if version < known_from {
        answer.error_code = ErrorCode::UnsupportedVersion.code();
        return (answer, None);
    }
    let is_earliest = matches!(wanted.timestamp, EARLIEST | EARLIEST_LOCAL);
    let manifest = broker.replicas.table().hosted(log).and_then(|hosted| hosted.remote.manifest.as_deref());
    let awaits_manifest = matches!(copy, ReplicaView::Leader(leader) if leader.is_tiered()) && manifest.is_none();
    let needs_log_start = wanted.timestamp == EARLIEST || wanted.max_num_offsets > 1;
    // A new leader's high watermark may lag, so an offset returned at this point could go backwards (KIP-207).
    if (!is_known && !is_earliest) || (needs_log_start && awaits_manifest && copy.start() > 0) {
        answer.error_code = error_for::<ListOffsets>(version, ErrorCode::OffsetNotAvailable).code();
        return (answer, None);
    }
    let with_epoch = |offset| (offset, Some(epochs.of(offset)).filter(|epoch| *epoch >= 0).unwrap_or(current_epoch));
    let query = match wanted.timestamp {
        LATEST => {
            answer.offset = upto;
            answer.leader_epoch = current_epoch;
            None
        }
        EARLIEST | EARLIEST_LOCAL => {
            let start = if wanted.timestamp == EARLIEST { copy.log_start() } else { copy.start() };
            (answer.offset, answer.leader_epoch) = with_epoch(start);
            None
        }
        LATEST_TIERED => {
            let uploaded = manifest.filter(|manifest| !manifest.segments.is_empty());
            (answer.offset, answer.leader_epoch) = uploaded.map_or((-1, -1), |manifest| with_epoch(manifest.end - 1));
            None
        }
        EARLIEST_PENDING_UPLOAD => {
            (answer.offset, answer.leader_epoch) = manifest.map_or((-1, -1), |manifest| with_epoch(manifest.end));
            None
        }
        MAX_TIMESTAMP => Some(StorageQuery::MaxTimestamp { log, upto }),
        timestamp => Some(StorageQuery::FindTime { log, timestamp, upto }),
    };
    if version == 0 {
        // The end stays in the list if the query finds no record.
        let first = if query.is_some() { upto } else { answer.offset };
        answer.old_style_offsets = vec![first, copy.log_start().min(first)];
        answer.old_style_offsets.dedup();
        answer.old_style_offsets.truncate(usize::try_from(wanted.max_num_offsets).unwrap_or(0));
    }
    (answer, query.map(|query| (log, query)))
}
