//! AlterReplicaLogDirs (34), v0–v2. Moves replicas between this broker's log directories (KIP-113). The response means
//! that the move has started; DescribeLogDirs shows its progress.

use super::{Api, Context};
use crate::broker::{Broker, Delayed, ReplyTo, cx};
use kq_base::event::{DirUse, QueryResult, StorageQuery};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;
use std::sync::Arc;

pub enum AlterReplicaLogDirs {}

impl Api for AlterReplicaLogDirs {
    const KEY: i16 = 34;
    const NAME: &'static str = "AlterReplicaLogDirs";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = AlterReplicaLogDirsRequest<'a>;
    type Response<'a> = AlterReplicaLogDirsResponse<'a>;
}

message! {
    AlterReplicaLogDirsRequest<'a>: key 34, versions 0..=2, flexible 2;
    struct AlterReplicaLogDirsRequest<'a> {
        dirs: Vec<AlterReplicaLogDir<'a>> [0..],
    }
    struct AlterReplicaLogDir<'a> {
        path: Str<'a> [0..],
        topics: Vec<AlterReplicaLogDirTopic<'a>> [0..],
    }
    struct AlterReplicaLogDirTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<i32> [0..],
    }
}

message! {
    AlterReplicaLogDirsResponse<'a>: key 34, versions 0..=2, flexible 2;
    struct AlterReplicaLogDirsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<AlterReplicaLogDirTopicResult<'a>> [0..],
    }
    struct AlterReplicaLogDirTopicResult<'a> {
        topic_name: Str<'a> [0..],
        partitions: Vec<AlterReplicaLogDirPartitionResult> [0..],
    }
    struct AlterReplicaLogDirPartitionResult {
        partition_index: i32 [0..],
        error_code: i16 [0..],
    }
}

/// Directory, topic and partitions.
type RequestedMoves = Vec<(Arc<str>, String, Vec<i32>)>;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: AlterReplicaLogDirsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let mut wanted = RequestedMoves::new();
    for dir in request.dirs {
        let path: Arc<str> = dir.path.into();
        wanted.extend(dir.topics.into_iter().map(|t| (Arc::clone(&path), t.name.into_owned(), t.partitions)));
    }

    broker.query_storage(StorageQuery::Dirs, Box::new(DelayedMoves { to: cx.to, wanted }), out);
}

/// A request that waits for the list of log directories.
struct DelayedMoves {
    to: ReplyTo,
    wanted: RequestedMoves,
}

impl Delayed<QueryResult> for DelayedMoves {
    fn complete(self: Box<Self>, broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>) {
        let DelayedMoves { to, wanted } = *self;
        let dirs = match answer {
            QueryResult::Dirs(dirs) => dirs,
            _ => Vec::new(),
        };
        let results = wanted.into_iter().map(|(path, topic, partitions)| {
            let dir = find(broker, &dirs, &path);
            let one = |partition_index: i32| {
                let moved = dir.and_then(|dir| {
                    let log = broker.cache().log_of_name(&topic, partition_index).map_err(|code| match code {
                        ErrorCode::NotLeaderOrFollower => ErrorCode::ReplicaNotAvailable,
                        code => code,
                    })?;
                    if broker.replicas.dirs().is_cordoned(&broker.state.settings, &path)
                        && broker.replicas.table().hosted(log).is_some_and(|hosted| hosted.dir != Some(dir))
                    {
                        return Err(ErrorCode::InvalidReplicaAssignment);
                    }
                    broker.replicas.dirs().start_log_move(cx!(broker, out), broker.replicas.table(), log, dir)
                });
                let error_code = moved.err().unwrap_or(ErrorCode::None).code();
                AlterReplicaLogDirPartitionResult { partition_index, error_code }
            };
            let partitions = partitions.into_iter().map(one).collect();
            AlterReplicaLogDirTopicResult { topic_name: topic.into(), partitions }
        });
        let response = AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() };
        to.reply(&response, out);
    }
}

/// The index of an online entry of `log.dirs`.
fn find(broker: &Broker, dirs: &[DirUse], path: &str) -> Result<usize, ErrorCode> {
    let at = dirs.iter().position(|dir| dir.path == path);
    let at = at.filter(|at| broker.replicas.dirs().is_for_partitions(*at)).ok_or(ErrorCode::LogDirNotFound)?;
    if dirs[at].online { Ok(at) } else { Err(ErrorCode::KafkaStorageError) }
}
