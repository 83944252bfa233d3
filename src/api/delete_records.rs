//! DeleteRecords (21), v0–v2. Advances the log start offset of partitions (KIP-107).
//!
//! Offset -1 means the high watermark.

use super::{Api, Context};
use crate::broker::replica_manager::{delay_until_all, holds, log_start};
use crate::broker::{Broker, Delayed, PartitionStatus, ReplyTo, WaitFor, cx, wait_ms};
use kq_base::message;
use kq_base::types::{ErrorCode, LogId, Offset};
use kq_base::wire::Str;
use kq_config::guard_rails::is_protected;
use kq_log::removal::Trim;
use kq_meta::ResourceType;
use kq_step::Effect;

pub enum DeleteRecords {}

impl Api for DeleteRecords {
    const KEY: i16 = 21;
    const NAME: &'static str = "DeleteRecords";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = DeleteRecordsRequest<'a>;
    type Response<'a> = DeleteRecordsResponse<'a>;
}

message! {
    DeleteRecordsRequest<'a>: key 21, versions 0..=2, flexible 2;
    struct DeleteRecordsRequest<'a> {
        topics: Vec<DeleteRecordsTopic<'a>> [0..],
        timeout_ms: i32 [0..],
    }
    struct DeleteRecordsTopic<'a> {
        name: Str<'a> [0..],
        partitions: Vec<DeleteRecordsPartition> [0..],
    }
    struct DeleteRecordsPartition {
        partition_index: i32 [0..],
        offset: i64 [0..],
    }
}

message! {
    DeleteRecordsResponse<'a>: key 21, versions 0..=2, flexible 2;
    struct DeleteRecordsResponse<'a> {
        throttle_time_ms: i32 [0..],
        topics: Vec<DeleteRecordsTopicResult<'a>> [0..],
    }
    struct DeleteRecordsTopicResult<'a> {
        name: Str<'a> [0..],
        partitions: Vec<DeleteRecordsPartitionResult> [0..],
    }
    struct DeleteRecordsPartitionResult {
        partition_index: i32 [0..],
        low_watermark: i64 [0..],
        error_code: i16 [0..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DeleteRecordsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let mut response = DeleteRecordsResponse::default();
    let mut waits = Vec::new();
    for (t, topic) in request.topics.into_iter().enumerate() {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (p, wanted) in topic.partitions.iter().enumerate() {
            let result = check(broker, &topic.name, wanted);
            let (low_watermark, code) = match result {
                Ok((log, start)) => {
                    let start = holds::limit_deletion(&broker.state, broker.replicas.table_mut(), log, start);
                    waits.push((log, start, (t, p)));
                    (start, ErrorCode::None)
                }
                Err(code) => (-1, code),
            };
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: wanted.partition_index,
                low_watermark,
                error_code: code.code(),
            });
        }
        response.topics.push(DeleteRecordsTopicResult { name: topic.name.into_owned().into(), partitions });
    }
    if waits.is_empty() {
        return cx.to.reply(&response, out);
    }

    let positions: Vec<(usize, usize)> = waits.iter().map(|(_, _, position)| *position).collect();
    let is_local = waits.iter().any(|(log, ..)| broker.replicas.table().is_only_in_sync_replica(*log));
    let deadline = cx.now.saturating_add(wait_ms(request.timeout_ms, is_local));
    let offsets = waits.iter().map(|(log, start, _)| (*log, WaitFor::LogStart(*start)));
    let delayed = Box::new(DelayedDeleteRecords { to: cx.to, response, positions });
    delay_until_all(cx!(broker, out), broker.replicas.table_mut(), offsets, deadline, delayed);
    for (log, start, _) in waits {
        let Some(leader) =
            broker.replicas.table().leader_at(log, -1).ok().filter(|_| agreed_start(broker, log) < start)
        else {
            continue;
        };
        let trim = Trim::of_request(start, leader.high_watermark());
        match leader.is_tiered() {
            true => broker.remote.delete_records(cx.now, log, trim.start()),
            false => log_start::trim(cx!(broker, out), broker.replicas.table(), log, trim),
        }
    }
}

/// Followers may keep records from this offset on, even if the leader's log starts later.
fn agreed_start(broker: &Broker, log: LogId) -> Offset {
    broker.replicas.table().hosted(log).and_then(|hosted| hosted.log_start()).unwrap_or_default().agreed()
}

/// A request that waits until every in-sync replica has deleted the records.
struct DelayedDeleteRecords {
    to: ReplyTo,
    response: DeleteRecordsResponse<'static>,
    /// The topic and partition index in the response of each waiting partition.
    positions: Vec<(usize, usize)>,
}

impl Delayed<Vec<PartitionStatus>> for DelayedDeleteRecords {
    fn complete(self: Box<Self>, _: &mut Broker, parts: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>) {
        let DelayedDeleteRecords { to, mut response, positions } = *self;
        for (part, (t, p)) in parts.into_iter().zip(positions) {
            let code = match part {
                PartitionStatus::Done => continue,
                PartitionStatus::Open => ErrorCode::RequestTimedOut,
                PartitionStatus::Failed(code) => code,
            };
            let answer = &mut response.topics[t].partitions[p];
            answer.low_watermark = -1;
            answer.error_code = code.code();
        }
        to.reply(&response, out);
    }
}

fn check(broker: &Broker, topic: &str, wanted: &DeleteRecordsPartition) -> Result<(LogId, Offset), ErrorCode> {
    let log = broker.cache().log_of_name(topic, wanted.partition_index)?;
    let hosted = broker.replicas.table().hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let is_protected = is_protected(broker.state.image.overrides(ResourceType::Topic, topic));
    if (hosted.settings.compact && !hosted.settings.delete) || hosted.is_read_only() || is_protected {
        return Err(ErrorCode::PolicyViolation);
    }
    let leader = hosted.leader()?;
    broker.replicas.table().check_not_suspended(log)?;
    let start = if wanted.offset == -1 { leader.high_watermark() } else { wanted.offset };
    if start < 0 || start > leader.high_watermark() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok((log, start.max(agreed_start(broker, log))))
}
