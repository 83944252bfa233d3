//! DescribeLogDirs (35), v0–v5. Returns the log directories and the size of each replica in them (KIP-113).
//!
//! v4 adds total and usable bytes (KIP-827), and v5 whether a directory is cordoned (KIP-1066).

use super::{Api, Context};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::event::{DirUse, QueryResult, StorageQuery};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

pub enum DescribeLogDirs {}

impl Api for DescribeLogDirs {
    const KEY: i16 = 35;
    const NAME: &'static str = "DescribeLogDirs";
    const SERVED: (i16, i16) = (0, 5);
    type Request<'a> = DescribeLogDirsRequest<'a>;
    type Response<'a> = DescribeLogDirsResponse<'a>;
}

message! {
    DescribeLogDirsRequest<'a>: key 35, versions 0..=5, flexible 2;
    struct DescribeLogDirsRequest<'a> {
        topics: Option<Vec<DescribableLogDirTopic<'a>>> [0.., null 0.., default Some(Vec::new())],
    }
    struct DescribableLogDirTopic<'a> {
        topic: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    DescribeLogDirsResponse<'a>: key 35, versions 0..=5, flexible 2;
    struct DescribeLogDirsResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [3..],
        results: Vec<DescribeLogDirsResult<'a>> [0..],
    }
    struct DescribeLogDirsResult<'a> {
        error_code: i16 [0..],
        log_dir: Str<'a> [0..],
        topics: Vec<DescribeLogDirsTopic<'a>> [0..],
        total_bytes: i64 [4.., default -1],
        usable_bytes: i64 [4.., default -1],
        is_cordoned: bool [5..],
    }
    struct DescribeLogDirsTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<DescribeLogDirsPartition> [0..],
    }
    struct DescribeLogDirsPartition {
        partition_index: i32 [0..],
        partition_size: i64 [0..],
        offset_lag: i64 [0..],
        is_future_key: bool [0..],
    }
}

/// The requested partitions; `None` means all.
type PartitionFilter = Option<BTreeMap<String, BTreeSet<i32>>>;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeLogDirsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let wanted: PartitionFilter = request.topics.map(|topics| {
        let mut wanted: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
        for topic in topics {
            wanted.entry(topic.topic.into_owned()).or_default().extend(topic.partitions);
        }
        wanted
    });
    let to = cx.to;
    let send = respond(move |broker, answer, out| send_response(broker, to, wanted, answer, out));
    broker.query_storage(StorageQuery::Dirs, send, out);
}

fn send_response(
    broker: &Broker,
    to: ReplyTo,
    wanted: PartitionFilter,
    answer: QueryResult,
    out: &mut Vec<Effect<'_>>,
) {
    let response = match answer {
        QueryResult::Dirs(dirs) => {
            let listed =
                dirs.into_iter().enumerate().filter(|(index, _)| broker.replicas.dirs().is_for_partitions(*index));
            let results = listed.map(|(_, dir)| describe(broker, dir, &wanted)).collect();
            DescribeLogDirsResponse { results, ..Default::default() }
        }
        _ => DescribeLogDirsResponse { error_code: ErrorCode::UnknownServerError.code(), ..Default::default() },
    };
    to.reply(&response, out);
}

fn describe(broker: &Broker, dir: DirUse, wanted: &PartitionFilter) -> DescribeLogDirsResult<'static> {
    if !dir.online {
        let error_code = ErrorCode::KafkaStorageError.code();
        return DescribeLogDirsResult { error_code, log_dir: dir.path.into(), ..Default::default() };
    }
    let mut topics: Vec<DescribeLogDirsTopic<'static>> = Vec::new();
    // The progress of a future replica is unknown, so it is reported as empty.
    let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
    let future_logs = dir.coming.into_iter().map(|log| (log, 0, true));
    for (log, size, is_future_key) in dir.logs.into_iter().map(|(log, size)| (log, size, false)).chain(future_logs) {
        let Some(hosted) = broker.replicas.table().hosted(log) else { continue };
        let name = &hosted.name;
        let is_requested = wanted.as_ref().is_none_or(|wanted| {
            wanted.get(&name.topic).is_some_and(|partitions| partitions.contains(&name.partition))
        });
        if !is_requested {
            continue;
        }
        let partition = DescribeLogDirsPartition {
            partition_index: name.partition,
            partition_size: size,
            offset_lag: if is_future_key { hosted.known_high_watermark() } else { 0 },
            is_future_key,
        };
        let position = *positions.entry(name.topic.as_str()).or_insert(topics.len());
        if position == topics.len() {
            topics.push(DescribeLogDirsTopic { name: name.topic.clone().into(), partitions: Vec::new() });
        }
        topics[position].partitions.push(partition);
    }
    DescribeLogDirsResult {
        error_code: 0,
        is_cordoned: broker.replicas.dirs().is_cordoned(&broker.state.settings, &dir.path),
        log_dir: dir.path.into(),
        topics,
        total_bytes: dir.total_bytes,
        usable_bytes: dir.usable_bytes,
    }
}
