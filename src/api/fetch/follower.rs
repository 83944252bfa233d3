//! Handles follower fetches, which always use a session. `broker::feeds` holds the session state.

use super::{EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use crate::api::Context;
use crate::broker::{Ask, Broker, FeedRequest, Opened, agrees, parting};
use crate::error::ErrorCode;
use crate::event::{Answer, Effect, Question, Read};
use crate::parked::Woken;
use crate::replica::Leader;
use crate::types::{LogId, NodeId, Offset};
use crate::wire::Records;

/// Whether this response completes a pending fetch, so that the follower must send its position again. A high watermark
/// update alone does not.
pub fn ends_ask(data: &PartitionData<'_>) -> bool {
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
        topic.partitions.iter().map(|part| Ask {
            topic: topic.topic_id,
            partition: part.partition,
            offset: part.fetch_offset,
            last_epoch: part.last_fetched_epoch,
            epoch: part.current_leader_epoch,
            start: part.log_start_offset,
            told: (part.high_watermark, part.log_start_offset),
            max_bytes: part.partition_max_bytes.max(0) as u32,
        })
    });
    let wanted = FeedRequest {
        to: cx.to,
        node,
        broker_epoch,
        session: (request.session_id, request.session_epoch),
        asks: asks.collect(),
        deadline: cx.now.saturating_add(i64::from(request.max_wait_ms.max(0))),
        min_bytes: request.min_bytes.max(0) as u64,
        max_bytes: request.max_bytes.max(0) as u32,
    };
    if let Some(wanted) = broker.feed(wanted, out) {
        serve(broker, wanted, out);
    }
}

/// Serves a request that has been admitted.
fn serve(broker: &mut Broker, wanted: FeedRequest, out: &mut Vec<Effect<'_>>) {
    let (id, number) = wanted.session;
    let session = match number {
        0 => Ok(broker.feeds.begin(&wanted)),
        1.. if broker.feeds.goes_on(&wanted) => Ok(id),
        1.. if broker.feeds.session(wanted.node) == Some(id) => Err(ErrorCode::InvalidFetchSessionEpoch),
        _ => Err(ErrorCode::FetchSessionIdNotFound),
    };
    let session = match session {
        Ok(session) => session,
        Err(code) => {
            let response = FetchResponse { error_code: code.code(), ..Default::default() };
            return broker.reply(wanted.to, &response, out);
        }
    };
    let mut run = Run { wanted, session, parts: Vec::new(), refused: Vec::new() };
    for ask in std::mem::take(&mut run.wanted.asks) {
        match leader_for(broker, run.wanted.node, &ask) {
            Ok(leader) => {
                let (log, holds) = (leader.log, agrees(leader, &ask));
                broker.feeds.say(run.wanted.node, log, ask);
                if holds {
                    // Only a previous incarnation of the node is rejected here, and sending it data is harmless.
                    let has = (ask.start, ask.offset);
                    let _ = broker.fetched_by(log, run.wanted.node, run.wanted.broker_epoch, has, out);
                }
            }
            Err(code) => {
                // The follower no longer waits for its earlier fetch, which may be from another epoch.
                if let Ok(log) = broker.log_of(ask.topic, ask.partition) {
                    broker.feeds.answered(run.wanted.node, log);
                }
                run.refused.push((ask, code));
            }
        }
    }
    look(broker, run, out);
}

/// The state of a follower fetch that is being served.
struct Run {
    wanted: FeedRequest,
    session: i32,
    parts: Vec<Part>,
    /// Partitions that were rejected on arrival.
    refused: Vec<(Ask, ErrorCode)>,
}

/// The result for one partition.
struct Part {
    log: LogId,
    generation: u32,
    open: Opened,
    data: PartitionData<'static>,
    /// More records may be available than `data` holds.
    more: bool,
}

/// The local leader for a follower's fetch. Both must be in the same leader epoch.
fn leader_for<'b>(broker: &'b Broker, node: NodeId, ask: &Ask) -> Result<&'b Leader, ErrorCode> {
    broker.image.topic_by_id(ask.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let leader = broker.leader_at(broker.log_of(ask.topic, ask.partition)?, ask.epoch)?;
    match ask.epoch {
        ..0 => Err(ErrorCode::UnknownLeaderEpoch),
        _ if !leader.has_replica(node) => Err(ErrorCode::NotLeaderOrFollower),
        _ => Ok(leader),
    }
}

/// Checks every pending fetch that may have changed, then reads the available records or delays the request.
fn look(broker: &mut Broker, mut run: Run, out: &mut Vec<Effect<'_>>) {
    let node = run.wanted.node;
    if broker.feeds.session(node) != Some(run.session) {
        return; // the connection closed, or the follower started a new session
    }
    let mut reads: Vec<Read> = Vec::new();
    let mut places: Vec<usize> = Vec::new();
    for (log, open) in broker.feeds.take_due(node) {
        let (data, read) = check(broker, node, &open.ask);
        let (may_at, at_once) = broker.may_send(log, node);
        let more = read.is_some();
        if may_at > broker.now && more {
            // Throttled: respond when the quota allows more, so that the follower fetches again.
            run.wanted.deadline = run.wanted.deadline.min(may_at);
        } else if let Some(read) = read {
            reads.push(Read {
                at_least_one: reads.is_empty(),
                skip_empty: false,
                max_bytes: read.max_bytes.min(run.wanted.max_bytes).min(at_once),
                ..read
            });
            places.push(run.parts.len());
        }
        let generation = broker.hosted(log).map_or(0, |hosted| hosted.generation);
        run.parts.push(Part { log, generation, open, data, more });
    }
    if reads.is_empty() {
        return settle(broker, run, out);
    }
    broker.feed_reads(node);
    let max_bytes = run.wanted.max_bytes;
    let then = move |broker: &mut Broker, answer: Answer, out: &mut Vec<Effect<'_>>| {
        if let Answer::Located(found) = answer {
            fill(broker, &mut run, &places, found);
        }
        settle(broker, run, out);
    };
    broker.ask(Question::Locate { reads, max_bytes }, Box::new(then), out);
}

type Located = Vec<Result<Option<crate::types::FileRange>, crate::event::StorageFault>>;

fn fill(broker: &Broker, run: &mut Run, places: &[usize], found: Located) {
    let (mut total, max) = (0u64, u64::from(run.wanted.max_bytes));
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

fn check(broker: &Broker, node: NodeId, ask: &Ask) -> (PartitionData<'static>, Option<Read>) {
    let mut data = refusal(ask, ErrorCode::None);
    let leader = match leader_for(broker, node, ask) {
        Ok(leader) => leader,
        Err(code) => return (refusal(ask, code), None),
    };
    (data.high_watermark, data.log_start_offset) = (leader.high_watermark(), leader.start());
    data.last_stable_offset = data.high_watermark;
    if let Some((epoch, end_offset)) = parting(leader, ask) {
        data.diverging_epoch = EpochEndOffset { epoch, end_offset };
        return (data, None);
    }
    let upto = leader.appended();
    if ask.offset < leader.start() || ask.offset > upto {
        // The log start offset tells the follower where to restart.
        data = PartitionData { log_start_offset: leader.start(), ..refusal(ask, ErrorCode::OffsetOutOfRange) };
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

fn refusal(ask: &Ask, code: ErrorCode) -> PartitionData<'static> {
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
fn settle(broker: &mut Broker, run: Run, out: &mut Vec<Effect<'_>>) {
    let node = run.wanted.node;
    if broker.feeds.session(node) != Some(run.session) {
        return;
    }
    let bytes: u64 = run.parts.iter().map(|part| super::bytes_of(&part.data)).sum();
    let odd = !run.refused.is_empty() || run.parts.iter().any(|p| ends_ask(&p.data) && super::bytes_of(&p.data) == 0);
    if bytes >= run.wanted.min_bytes.max(1) || odd || broker.now >= run.wanted.deadline {
        answer(broker, run, out);
    } else {
        wait(broker, run);
    }
    if let Some(next) = broker.feed_next(node) {
        // This request was queued while the previous one was being served.
        if let Some(next) = broker.feed(next, out) {
            serve(broker, next, out);
        }
    }
}

fn wait(broker: &mut Broker, mut run: Run) {
    let node = run.wanted.node;
    for part in run.parts.drain(..) {
        if part.more || part.open.ask.told != told(&part.data) {
            broker.feeds.put_back(node, part.log);
        }
    }
    let deadline = run.wanted.deadline;
    let then = move |broker: &mut Broker, woken: Woken, out: &mut Vec<Effect<'_>>| {
        if woken == Woken::Late {
            run.wanted.deadline = run.wanted.deadline.min(broker.now);
        }
        look(broker, run, out);
    };
    broker.park_feed(node, deadline, Box::new(then));
}

fn told(data: &PartitionData<'_>) -> (Offset, Offset) {
    (data.high_watermark, data.log_start_offset)
}

fn answer(broker: &mut Broker, run: Run, out: &mut Vec<Effect<'_>>) {
    let mut response = FetchResponse { session_id: run.session, ..Default::default() };
    let node = run.wanted.node;
    for (ask, code) in run.refused {
        add(&mut response, &ask, refusal(&ask, code));
    }
    for Part { log, open, data, more, .. } in run.parts {
        if ends_ask(&data) {
            broker.sent(log, node, super::bytes_of(&data));
            broker.feeds.answered(node, log);
            add(&mut response, &open.ask, data);
            continue;
        }
        if more {
            broker.feeds.put_back(node, log);
        }
        if open.ask.told != told(&data) {
            broker.feeds.told(node, log, told(&data));
            add(&mut response, &open.ask, data);
        }
    }
    broker.reply(run.wanted.to, &response, out);
}

fn add(response: &mut FetchResponse<'static>, ask: &Ask, data: PartitionData<'static>) {
    match response.responses.last_mut() {
        Some(last) if last.topic_id == ask.topic => last.partitions.push(data),
        _ => response.responses.push(FetchableTopicResponse {
            topic_id: ask.topic,
            partitions: vec![data],
            ..Default::default()
        }),
    }
}
