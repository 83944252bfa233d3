//! Handles follower fetches, which always use a session. `broker::feeds` holds the session state.

use super::{EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use crate::api::Context;
use crate::broker::{Broker, FetchPosition, FollowerFetchRequest, PendingFetch, diverging_epoch, is_prefix_of_leader};
use crate::error::ErrorCode;
use crate::event::{Effect, QueryResult, Read, StorageQuery};
use crate::purgatory::WakeReason;
use crate::replica::Leader;
use crate::types::{LogId, NodeId, Offset};
use crate::wire::Records;

/// Whether this response completes a pending fetch, so that the follower must send its position again. A high watermark
/// update alone does not.
pub fn completes_fetch(data: &PartitionData<'_>) -> bool {
    let has_records = match &data.records {
        Some(Records::Range(range)) => range.len > 0,
        Some(Records::Bytes(bytes)) => !bytes.is_empty(),
        None => false,
    };
    has_records || data.error_code != 0 || data.diverging_epoch.epoch >= 0 || data.diverging_epoch.end_offset >= 0
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: &Context<'_>,
    (node, broker_epoch): (NodeId, i64),
    request: &FetchRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let asks = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|part| FetchPosition {
            topic: topic.topic_id,
            partition: part.partition,
            offset: part.fetch_offset,
            last_epoch: part.last_fetched_epoch,
            epoch: part.current_leader_epoch,
            start: part.log_start_offset,
            known_offsets: (part.high_watermark, part.log_start_offset),
            max_bytes: part.partition_max_bytes.max(0) as u32,
        })
    });
    let wanted = FollowerFetchRequest {
        to: cx.to,
        node,
        broker_epoch,
        session: (request.session_id, request.session_epoch),
        positions: asks.collect(),
        deadline: cx.now.saturating_add(i64::from(request.max_wait_ms.max(0))),
        min_bytes: request.min_bytes.max(0) as u64,
        max_bytes: request.max_bytes.max(0) as u32,
    };
    if let Some(wanted) = broker.admit_follower_fetch(wanted, out) {
        serve(broker, wanted, out);
    }
}

/// Serves a request that has been admitted.
fn serve(broker: &mut Broker, wanted: FollowerFetchRequest, out: &mut Vec<Effect<'_>>) {
    let (id, number) = wanted.session;
    let session = match number {
        0 => Ok(broker.follower_sessions.begin(&wanted)),
        1.. if broker.follower_sessions.advance(&wanted) => Ok(id),
        1.. if broker.follower_sessions.session(wanted.node) == Some(id) => Err(ErrorCode::InvalidFetchSessionEpoch),
        _ => Err(ErrorCode::FetchSessionIdNotFound),
    };
    let session = match session {
        Ok(session) => session,
        Err(code) => {
            let response = FetchResponse { error_code: code.code(), ..Default::default() };
            return broker.reply(wanted.to, &response, out);
        }
    };
    let mut run = FollowerFetch { request: wanted, session, parts: Vec::new(), refused: Vec::new() };
    for ask in std::mem::take(&mut run.request.positions) {
        match leader_for(broker, run.request.node, &ask) {
            Ok(leader) => {
                let (log, holds) = (leader.log, is_prefix_of_leader(leader, &ask));
                broker.follower_sessions.set_position(run.request.node, log, ask);
                if holds {
                    // Only a previous incarnation of the node is rejected here, and sending it data is harmless.
                    let has = (ask.start, ask.offset);
                    let _ = broker.record_follower_fetch(log, run.request.node, run.request.broker_epoch, has, out);
                }
            }
            Err(code) => {
                // The follower no longer waits for its earlier fetch, which may be from another epoch.
                if let Ok(log) = broker.log_of(ask.topic, ask.partition) {
                    broker.follower_sessions.complete(run.request.node, log);
                }
                run.refused.push((ask, code));
            }
        }
    }
    try_complete(broker, run, out);
}

/// The state of a follower fetch that is being served.
struct FollowerFetch {
    request: FollowerFetchRequest,
    session: i32,
    parts: Vec<PartitionResult>,
    /// Partitions that were rejected on arrival.
    refused: Vec<(FetchPosition, ErrorCode)>,
}

/// The result for one partition.
struct PartitionResult {
    log: LogId,
    generation: u32,
    pending: PendingFetch,
    data: PartitionData<'static>,
    /// More records may be available than `data` holds.
    more: bool,
}

/// The local leader for a follower's fetch. Both must be in the same leader epoch.
fn leader_for<'b>(broker: &'b Broker, node: NodeId, ask: &FetchPosition) -> Result<&'b Leader, ErrorCode> {
    broker.image.topic_by_id(ask.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let leader = broker.leader_at(broker.log_of(ask.topic, ask.partition)?, ask.epoch)?;
    match ask.epoch {
        ..0 => Err(ErrorCode::UnknownLeaderEpoch),
        _ if !leader.has_replica(node) => Err(ErrorCode::NotLeaderOrFollower),
        _ => Ok(leader),
    }
}

/// Checks every pending fetch that may have changed, then reads the available records or delays the request.
fn try_complete(broker: &mut Broker, mut run: FollowerFetch, out: &mut Vec<Effect<'_>>) {
    let node = run.request.node;
    if broker.follower_sessions.session(node) != Some(run.session) {
        return; // the connection closed, or the follower started a new session
    }
    let mut reads: Vec<Read> = Vec::new();
    let mut places: Vec<usize> = Vec::new();
    for (log, open) in broker.follower_sessions.take_due(node) {
        let (data, read) = check(broker, node, &open.position);
        let (may_at, at_once) = broker.follower_quota(log, node);
        let more = read.is_some();
        if may_at > broker.now && more {
            // Throttled: respond when the quota allows more, so that the follower fetches again.
            run.request.deadline = run.request.deadline.min(may_at);
        } else if let Some(read) = read {
            reads.push(Read {
                at_least_one: reads.is_empty(),
                skip_empty: false,
                max_bytes: read.max_bytes.min(run.request.max_bytes).min(at_once),
                ..read
            });
            places.push(run.parts.len());
        }
        let generation = broker.hosted(log).map_or(0, |hosted| hosted.generation);
        run.parts.push(PartitionResult { log, generation, pending: open, data, more });
    }
    if reads.is_empty() {
        return respond_or_delay(broker, run, out);
    }
    broker.mark_follower_fetch_busy(node);
    let max_bytes = run.request.max_bytes;
    let then = move |broker: &mut Broker, answer: QueryResult, out: &mut Vec<Effect<'_>>| {
        if let QueryResult::Located(found) = answer {
            fill(broker, &mut run, &places, found);
        }
        respond_or_delay(broker, run, out);
    };
    broker.query_storage(StorageQuery::Locate { reads, max_bytes }, Box::new(then), out);
}

type Located = Vec<Result<Option<crate::types::FileRange>, crate::event::StorageError>>;

fn fill(broker: &Broker, run: &mut FollowerFetch, places: &[usize], found: Located) {
    let (mut total, max) = (0u64, u64::from(run.request.max_bytes));
    for (place, found) in places.iter().zip(found) {
        let part = &mut run.parts[*place];
        match found {
            // File ranges must not be read from a log that has since been truncated, reopened or deleted.
            _ if broker.hosted(part.log).is_none_or(|hosted| hosted.generation != part.generation) => {
                part.data.error_code = ErrorCode::NotLeaderOrFollower.code();
            }
            // The first batch is always returned. Later ranges that do not fit wait for the next fetch.
            Ok(Some(range)) if total == 0 || total + u64::from(range.len) <= max => {
                total += u64::from(range.len);
                part.data.records = Some(Records::Range(range));
            }
            Ok(_) => {}
            Err(fault) => part.data.error_code = fault.code.code(),
        }
    }
}

fn check(broker: &Broker, node: NodeId, ask: &FetchPosition) -> (PartitionData<'static>, Option<Read>) {
    let mut data = error_partition(ask, ErrorCode::None);
    let leader = match leader_for(broker, node, ask) {
        Ok(leader) => leader,
        Err(code) => return (error_partition(ask, code), None),
    };
    (data.high_watermark, data.log_start_offset) = (leader.high_watermark(), leader.start());
    data.last_stable_offset = data.high_watermark;
    if let Some((epoch, end_offset)) = diverging_epoch(leader, ask) {
        data.diverging_epoch = EpochEndOffset { epoch, end_offset };
        return (data, None);
    }
    let upto = leader.appended();
    if ask.offset < leader.start() || ask.offset > upto {
        // The log start offset tells the follower where to restart.
        data = PartitionData { log_start_offset: leader.start(), ..error_partition(ask, ErrorCode::OffsetOutOfRange) };
        return (data, None);
    }
    let read = Read {
        log: leader.log,
        offset: ask.offset,
        upto,
        max_bytes: ask.max_bytes,
        at_least_one: false,
        skip_empty: false,
    };
    (data, (ask.offset < upto).then_some(read))
}

fn error_partition(ask: &FetchPosition, code: ErrorCode) -> PartitionData<'static> {
    PartitionData {
        partition_index: ask.partition,
        error_code: code.code(),
        high_watermark: -1,
        aborted_transactions: None,
        records: Some(Records::Bytes(Vec::new().into())),
        ..Default::default()
    }
}

/// Responds if there is enough data, an error or a timeout. Otherwise delays the request.
fn respond_or_delay(broker: &mut Broker, run: FollowerFetch, out: &mut Vec<Effect<'_>>) {
    let node = run.request.node;
    if broker.follower_sessions.session(node) != Some(run.session) {
        return;
    }
    let bytes: u64 = run.parts.iter().map(|part| super::bytes_of(&part.data)).sum();
    let odd =
        !run.refused.is_empty() || run.parts.iter().any(|p| completes_fetch(&p.data) && super::bytes_of(&p.data) == 0);
    if bytes >= run.request.min_bytes.max(1) || odd || broker.now >= run.request.deadline {
        answer(broker, run, out);
    } else {
        wait(broker, run);
    }
    if let Some(next) = broker.next_follower_fetch(node) {
        // This request was queued while the previous one was being served.
        if let Some(next) = broker.admit_follower_fetch(next, out) {
            serve(broker, next, out);
        }
    }
}

fn wait(broker: &mut Broker, mut run: FollowerFetch) {
    let node = run.request.node;
    for part in run.parts.drain(..) {
        if part.more || part.pending.position.known_offsets != known_offsets(&part.data) {
            broker.follower_sessions.mark_due(node, part.log);
        }
    }
    let deadline = run.request.deadline;
    let then = move |broker: &mut Broker, woken: WakeReason, out: &mut Vec<Effect<'_>>| {
        if woken == WakeReason::Late {
            run.request.deadline = run.request.deadline.min(broker.now);
        }
        try_complete(broker, run, out);
    };
    broker.delay_follower_fetch(node, deadline, Box::new(then));
}

fn known_offsets(data: &PartitionData<'_>) -> (Offset, Offset) {
    (data.high_watermark, data.log_start_offset)
}

fn answer(broker: &mut Broker, run: FollowerFetch, out: &mut Vec<Effect<'_>>) {
    let mut response = FetchResponse { session_id: run.session, ..Default::default() };
    let node = run.request.node;
    for (ask, code) in run.refused {
        add(&mut response, &ask, error_partition(&ask, code));
    }
    for PartitionResult { log, pending: open, data, more, .. } in run.parts {
        if completes_fetch(&data) {
            broker.record_bytes_sent(log, node, super::bytes_of(&data));
            broker.follower_sessions.complete(node, log);
            add(&mut response, &open.position, data);
            continue;
        }
        if more {
            broker.follower_sessions.mark_due(node, log);
        }
        if open.position.known_offsets != known_offsets(&data) {
            broker.follower_sessions.set_known_offsets(node, log, known_offsets(&data));
            add(&mut response, &open.position, data);
        }
    }
    broker.reply(run.request.to, &response, out);
}

fn add(response: &mut FetchResponse<'static>, ask: &FetchPosition, data: PartitionData<'static>) {
    match response.responses.last_mut() {
        Some(last) if last.topic_id == ask.topic => last.partitions.push(data),
        _ => response.responses.push(FetchableTopicResponse {
            topic_id: ask.topic,
            partitions: vec![data],
            ..Default::default()
        }),
    }
}
