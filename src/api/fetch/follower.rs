//! Handles follower fetches, which always use a session. `broker::fetch` holds the session state.

use super::{
    EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData, PartitionProducers,
    PartitionStart, REPORT_EPOCH, SyncedByAll, SyncedOffset,
};
use crate::api::Context;
use crate::broker::replica_manager::estimate_bytes;
use crate::broker::{
    Broker, Delayed, FetchPosition, FollowerFetchRequest, PendingFetch, SentProducerList, SyncedPart, WakeReason, cx,
    diverging_epoch, is_prefix_of_leader,
};
use kq_base::event::{QueryResult, Read, StorageQuery};
use kq_base::types::{ErrorCode, LogId, NodeId, Offset, is_coordinator_topic};
use kq_base::wire::Records;
use kq_replica::{Leader, ReplicaView};
use kq_step::Effect;

/// Whether this response completes a pending fetch, so that the follower must send its position again. A high watermark
/// update alone does not.
pub(crate) fn completes_fetch(data: &PartitionData<'_>) -> bool {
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
    let positions = request.topics.iter().flat_map(|topic| {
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
    let part = |it: &SyncedOffset| SyncedPart {
        topic: it.topic_id,
        partition: it.partition_index,
        epoch: it.leader_epoch,
        offset: it.offset,
    };
    let mut syncs = request.kq_synced.iter().map(part).peekable();
    let with_synced = |position: FetchPosition| {
        let synced = syncs.next_if(|it| (it.topic, it.partition) == (position.topic, position.partition));
        (position, synced.map_or(position.offset, |it| it.offset))
    };
    let wanted = FollowerFetchRequest {
        to: cx.to,
        node,
        broker_epoch,
        session: (request.session_id, request.session_epoch),
        positions: positions.map(with_synced).collect(),
        syncs: syncs.collect(),
        deadline: cx.now.saturating_add(i64::from(request.max_wait_ms.max(0))),
        min_bytes: request.min_bytes.max(0) as u64,
        max_bytes: request.max_bytes.max(0) as u32,
    };
    let parts = broker.replicas.parts_mut();
    parts.proposals.set_lagging_dirs(&broker.state.image, parts.table, node, &request.kq_lagging_dirs);
    if request.session_epoch != REPORT_EPOCH {
        return admit(broker, wanted, out);
    }
    out.push(Effect::Reply { conn: cx.to.conn, slot: cx.to.slot, chunks: Vec::new(), throttle_ms: 0 });
    if let Some(report) = broker.fetch.followers.admit_report(wanted) {
        record_report(broker, report, out);
    }
}

fn record_report(broker: &mut Broker, mut report: FollowerFetchRequest, out: &mut Vec<Effect<'_>>) {
    // A new session begins with all positions and their syncs.
    if broker.fetch.followers.session(report.node) != Some(report.session.0) {
        return;
    }
    for synced in std::mem::take(&mut report.syncs) {
        record_sync(broker, &report, synced, out);
    }
}

/// Serves a node's requests in order. If its previous one is still waiting, that one is answered first.
fn admit(broker: &mut Broker, wanted: FollowerFetchRequest, out: &mut Vec<Effect<'_>>) {
    broker.fetch.followers.expire_waiting(cx!(broker, out), wanted.node);
    broker.route(out);
    if let Some(wanted) = broker.fetch.followers.admit(wanted) {
        serve(broker, wanted, out);
    }
}

/// Serves a request that has been admitted.
fn serve(broker: &mut Broker, wanted: FollowerFetchRequest, out: &mut Vec<Effect<'_>>) {
    let (id, number) = wanted.session;
    let session = match number {
        0 => {
            broker.fetch.windows.reset(wanted.node);
            Ok(broker.fetch.followers.begin(&wanted))
        }
        1.. if broker.fetch.followers.advance(&wanted) => Ok(id),
        1.. if broker.fetch.followers.session(wanted.node) == Some(id) => Err(ErrorCode::InvalidFetchSessionEpoch),
        _ => Err(ErrorCode::FetchSessionIdNotFound),
    };
    let session = match session {
        Ok(session) => session,
        Err(code) => {
            let response = FetchResponse { error_code: code.code(), ..Default::default() };
            return wanted.to.reply(&response, out);
        }
    };
    let mut fetch = DelayedFollowerFetch { request: wanted, session, parts: Vec::new(), refused: Vec::new() };
    for synced in std::mem::take(&mut fetch.request.syncs) {
        record_sync(broker, &fetch.request, synced, out);
    }
    for (position, synced) in std::mem::take(&mut fetch.request.positions) {
        match leader_for(broker, fetch.request.node, &position) {
            Ok(leader) => {
                let log = leader.log;
                let is_prefix = is_prefix_of_leader(leader, &position);
                broker.fetch.followers.set_position(fetch.request.node, log, position, synced);
                broker.fetch.windows.on_progress(&broker.state, fetch.request.node, log, Some(position.offset), synced);
                if is_prefix {
                    // Only a previous incarnation of the node is rejected here, and sending it data is harmless.
                    let has = (position.start, synced, position.offset);
                    let _ = broker.replicas.record_follower_fetch(
                        cx!(broker, out),
                        log,
                        fetch.request.node,
                        fetch.request.broker_epoch,
                        has,
                    );
                }
            }
            Err(code) => {
                broker.fetch.followers.forget(fetch.request.node, &position);
                fetch.refused.push((position, code));
            }
        }
    }
    try_complete(broker, fetch, out);
}

fn record_sync(broker: &mut Broker, request: &FollowerFetchRequest, synced: SyncedPart, out: &mut Vec<Effect<'_>>) {
    let log = broker.replicas.table().find(synced.topic, synced.partition);
    let Some(log) = log.filter(|_| synced.epoch >= 0) else { return };
    broker.fetch.followers.set_synced(request.node, log, synced);
    if broker.replicas.table().leader_at(log, synced.epoch).is_ok() {
        broker.fetch.windows.on_progress(&broker.state, request.node, log, None, synced.offset);
        broker.replicas.record_follower_sync(cx!(broker, out), log, request.node, request.broker_epoch, synced.offset);
    }
}

/// The state of a follower fetch that is being served.
struct DelayedFollowerFetch {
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
    /// The records count against the follower's window.
    is_backlog: bool,
}

/// The local leader for a follower's fetch. Both must be in the same leader epoch.
fn leader_for<'b>(broker: &'b Broker, node: NodeId, position: &FetchPosition) -> Result<&'b Leader, ErrorCode> {
    broker.state.image.topic_by_id(position.topic).ok_or(ErrorCode::UnknownTopicId)?;
    let log = broker.cache().log_of(position.topic, position.partition)?;
    let leader = broker.replicas.table().leader_at(log, position.epoch)?;
    match position.epoch {
        ..0 => Err(ErrorCode::UnknownLeaderEpoch),
        _ if !leader.has_replica(node) => Err(ErrorCode::NotLeaderOrFollower),
        _ if broker.replicas.table().is_stalled(leader.log) => Err(ErrorCode::NotLeaderOrFollower),
        _ => Ok(leader),
    }
}

/// Checks every pending fetch that may have changed, then reads the available records or delays the request.
fn try_complete(broker: &mut Broker, mut fetch: DelayedFollowerFetch, out: &mut Vec<Effect<'_>>) {
    let node = fetch.request.node;
    if broker.fetch.followers.session(node) != Some(fetch.session) {
        return; // the connection closed, or the follower started a new session
    }
    let due = broker.fetch.followers.take_due(node);
    fetch.parts.reserve(due.len());
    let mut reads: Vec<Read> = Vec::with_capacity(due.len());
    let mut part_indexes: Vec<usize> = Vec::with_capacity(due.len());
    let mut budget = broker.fetch.windows.budget(&broker.state, node, fetch.request.max_bytes);
    for (log, open) in due {
        let (data, read) = check(broker, node, &open.position);
        let (allowed_at, quota_bytes) =
            broker.replicas.throttles().follower_quota(cx!(broker, out), broker.replicas.table(), log, node);
        let more = read.is_some();
        let lag_bytes = read
            .filter(|_| {
                !is_awaited(broker, node, log)
                    || broker.replicas.table().hosted(log).is_some_and(|it| it.has_overdue_commits())
            })
            .map_or(0, |read| estimate_bytes(&broker.state, broker.replicas.table(), log, read.upto - read.offset));
        let is_backlog = lag_bytes > broker.state.tuning.light_bytes;
        if allowed_at > broker.state.now && more {
            // Throttled: respond when the quota allows more, so that the follower fetches again.
            fetch.request.deadline = fetch.request.deadline.min(allowed_at);
        } else if let Some(read) = read.filter(|_| !is_backlog || budget > 0) {
            budget = budget.saturating_sub(lag_bytes.min(read.max_bytes.into()));
            reads.push(Read {
                at_least_one: reads.is_empty(),
                skip_empty: false,
                max_bytes: read.max_bytes.min(fetch.request.max_bytes).min(quota_bytes),
                ..read
            });
            part_indexes.push(fetch.parts.len());
        }
        let generation = broker.replicas.table().hosted(log).map_or(0, |hosted| hosted.generation());
        fetch.parts.push(PartitionResult { log, generation, pending: open, data, more, is_backlog });
    }
    if reads.is_empty() {
        return respond_or_delay(broker, fetch, out);
    }
    broker.fetch.followers.mark_follower_fetch_busy(node);
    let max_bytes = fetch.request.max_bytes;
    broker.query_storage(
        StorageQuery::Locate { reads, max_bytes },
        Box::new(LocatingFetch { fetch, part_indexes }),
        out,
    );
}

/// A fetch that waits for storage to locate the records of the partitions at `places`.
struct LocatingFetch {
    fetch: DelayedFollowerFetch,
    part_indexes: Vec<usize>,
}

impl Delayed<QueryResult> for LocatingFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, result: QueryResult, out: &mut Vec<Effect<'_>>) {
        let LocatingFetch { mut fetch, part_indexes } = *self;
        if let QueryResult::Located(found) = result {
            fill(broker, &mut fetch, &part_indexes, found);
        }
        respond_or_delay(broker, fetch, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

type Located = Vec<Result<Option<kq_base::types::FileRange>, kq_base::event::StorageError>>;

fn fill(broker: &Broker, fetch: &mut DelayedFollowerFetch, part_indexes: &[usize], found: Located) {
    let mut total = 0u64;
    let max = u64::from(fetch.request.max_bytes);
    for (part_index, found) in part_indexes.iter().zip(found) {
        let part = &mut fetch.parts[*part_index];
        let generation = broker.replicas.table().hosted(part.log).map(|hosted| hosted.generation());
        match found {
            // File ranges must not be read from a log that has since been truncated, reopened or deleted.
            _ if generation != Some(part.generation) => {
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

fn check(broker: &Broker, node: NodeId, position: &FetchPosition) -> (PartitionData<'static>, Option<Read>) {
    let mut data = error_partition(position, ErrorCode::None);
    let leader = match leader_for(broker, node, position) {
        Ok(leader) => leader,
        Err(code) => return (error_partition(position, code), None),
    };
    data.high_watermark = leader.high_watermark();
    data.log_start_offset = leader.log_start();
    data.last_stable_offset = leader.last_stable_offset();
    if let Some((epoch, end_offset)) = diverging_epoch(leader, position) {
        data.diverging_epoch = EpochEndOffset { epoch, end_offset };
        return (data, None);
    }
    let upto = leader.appended();
    if position.offset < leader.start() && leader.log_start() < leader.start() {
        // In place of the high watermark, the follower gets the local log start offset, and needs no ListOffsets.
        let moved = error_partition(position, ErrorCode::OffsetMovedToTieredStorage);
        return (PartitionData { high_watermark: leader.start(), log_start_offset: leader.log_start(), ..moved }, None);
    }
    if position.offset < leader.start() || position.offset > upto {
        // The log start offset tells the follower where to restart.
        data = PartitionData {
            log_start_offset: leader.log_start(),
            ..error_partition(position, ErrorCode::OffsetOutOfRange)
        };
        return (data, None);
    }
    let read = Read {
        log: leader.log,
        offset: position.offset,
        upto,
        max_bytes: position.max_bytes,
        at_least_one: false,
        skip_empty: false,
    };
    (data, (position.offset < upto).then_some(read))
}

fn error_partition(position: &FetchPosition, code: ErrorCode) -> PartitionData<'static> {
    PartitionData {
        partition_index: position.partition,
        error_code: code.code(),
        high_watermark: -1,
        aborted_transactions: None,
        records: Some(Records::Bytes(Vec::new().into())),
        ..Default::default()
    }
}

/// Responds if there is enough data, an error or a timeout. Otherwise delays the request.
fn respond_or_delay(broker: &mut Broker, fetch: DelayedFollowerFetch, out: &mut Vec<Effect<'_>>) {
    let node = fetch.request.node;
    if broker.fetch.followers.session(node) != Some(fetch.session) {
        return;
    }
    let bytes: u64 = fetch.parts.iter().map(|part| super::bytes_of(&part.data)).sum();
    let has_error = !fetch.refused.is_empty()
        || fetch.parts.iter().any(|p| completes_fetch(&p.data) && super::bytes_of(&p.data) == 0);
    let is_due = bytes >= fetch.request.min_bytes.max(1) || broker.state.now >= fetch.request.deadline;
    if is_due || has_error || has_commit_for_consumers(broker, &fetch) {
        send_response(broker, fetch, out);
    } else {
        wait(broker, fetch, out);
    }
    // These requests were queued while the previous one was being served.
    while let Some(next) = broker.fetch.followers.next_follower_fetch(node) {
        if next.session.1 != REPORT_EPOCH {
            return admit(broker, next, out);
        }
        record_report(broker, next, out);
    }
}

/// Whether the follower's own consumers may be waiting for a new high watermark.
fn has_commit_for_consumers(broker: &Broker, fetch: &DelayedFollowerFetch) -> bool {
    let is_awaited_commit = |part: &PartitionResult| {
        part.pending.position.known_offsets.0 < part.data.high_watermark
            && is_awaited(broker, fetch.request.node, part.log)
            && broker.replicas.table().hosted(part.log).is_some_and(|hosted| !is_coordinator_topic(&hosted.name.topic))
    };
    broker.state.do_followers_serve_consumers() && fetch.parts.iter().any(is_awaited_commit)
}

fn wait(broker: &mut Broker, mut fetch: DelayedFollowerFetch, out: &mut Vec<Effect<'_>>) {
    let node = fetch.request.node;
    for part in fetch.parts.drain(..) {
        if part.more || has_news(broker, part.log, &part.pending, &part.data) {
            broker.fetch.followers.mark_due(node, part.log);
        }
    }
    let deadline = fetch.request.deadline;
    broker.fetch.followers.delay_follower_fetch(cx!(broker, out), node, deadline, Box::new(fetch));
}

impl Delayed<WakeReason> for DelayedFollowerFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, reason: WakeReason, out: &mut Vec<Effect<'_>>) {
        let mut fetch = *self;
        if reason == WakeReason::Late {
            fetch.request.deadline = fetch.request.deadline.min(broker.state.now);
        }
        try_complete(broker, fetch, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

fn known_offsets(data: &PartitionData<'_>) -> (Offset, Offset) {
    (data.high_watermark, data.log_start_offset)
}

/// Whether a response without records has new offsets for the follower.
fn has_news(broker: &Broker, log: LogId, pending: &PendingFetch, data: &PartitionData<'_>) -> bool {
    let position = &pending.position;
    // A trim may cover records that only the follower still has.
    let may_delete =
        || start_to_send(broker, log, position, data).is_some_and(|start| start.agreed_offset > position.start);
    position.known_offsets != known_offsets(data)
        || (position.start < data.log_start_offset && may_delete())
        || pending.known_synced_by_all < synced_by_all(broker, log)
}

/// What every member has synced, if the follower needs that to compact the log.
fn synced_by_all(broker: &Broker, log: LogId) -> Option<Offset> {
    let hosted = broker.replicas.table().hosted(log).filter(|hosted| hosted.settings.compact)?;
    ReplicaView::Leader(hosted.leader().ok()?).synced_by_all()
}

/// The leader's producers, for a follower that is sent committed records. It forgets the other producers of those records.
fn producers_to_send(
    broker: &mut Broker,
    node: NodeId,
    log: LogId,
    position: &FetchPosition,
) -> Option<PartitionProducers> {
    let hosted = broker.replicas.table().hosted(log)?;
    let leader = hosted.leader().ok()?;
    // After damage, a producer may be missing although it has not expired.
    if position.offset >= leader.high_watermark() || hosted.holds_producers() {
        return None;
    }
    let new = SentProducerList {
        leadership: (leader.generation, leader.epoch),
        below: leader.high_watermark(),
        sent_at: broker.state.now,
        fetch_offset: position.offset,
    };
    let (below_offset, producer_ids) = match broker.fetch.followers.reuse_producer_list(node, log, new) {
        Some(below) => (below, None),
        None => (new.below, Some(leader.producers().iter().map(|producer| producer.id).collect())),
    };
    Some(PartitionProducers {
        topic_id: position.topic,
        partition_index: position.partition,
        below_offset,
        producer_ids,
    })
}

/// The reason for the log start offset, unless the follower already agrees with it. A follower that gets no reason
/// deletes its records up to that offset unchecked.
fn start_to_send(
    broker: &Broker,
    log: LogId,
    position: &FetchPosition,
    data: &PartitionData<'_>,
) -> Option<PartitionStart<'static>> {
    if data.log_start_offset <= 0 {
        return None;
    }
    let start = broker.replicas.table().hosted(log).and_then(|hosted| hosted.log_start()).unwrap_or_default();
    let is_agreed = data.log_start_offset <= position.start.min(start.agreed());
    (!is_agreed).then(|| PartitionStart::of(position.topic, position.partition, start))
}

fn send_response(broker: &mut Broker, fetch: DelayedFollowerFetch, out: &mut Vec<Effect<'_>>) {
    let is_first = fetch.request.session.1 == 0;
    let mut response = FetchResponse {
        session_id: fetch.session,
        kq_reads_synced: is_first,
        kq_takes_reports: is_first,
        ..Default::default()
    };
    let node = fetch.request.node;
    for (position, code) in fetch.refused {
        add(&mut response, &position, error_partition(&position, code));
    }
    for PartitionResult { log, pending: open, data, more, is_backlog, .. } in fetch.parts {
        let start = start_to_send(broker, log, &open.position, &data);
        let synced_offset = synced_by_all(broker, log);
        let synced = synced_offset.map(|offset| SyncedByAll {
            topic_id: open.position.topic,
            partition_index: open.position.partition,
            offset,
        });
        if completes_fetch(&data) {
            broker.replicas.record_bytes_sent(cx!(broker, out), log, node, super::bytes_of(&data));
            broker.fetch.followers.complete(node, log);
            if is_backlog && super::bytes_of(&data) > 0 {
                let leader = broker.replicas.table().leader_at(log, -1);
                let awaits_sync = !leader.is_ok_and(|leader| leader.spared_member(broker.state.node) == Some(node));
                broker.fetch.windows.on_sent(&broker.state, node, log, super::bytes_of(&data), awaits_sync);
            }
            if super::bytes_of(&data) > 0 {
                response.kq_producers.extend(producers_to_send(broker, node, log, &open.position));
            }
            add(&mut response, &open.position, data);
            response.kq_log_starts.extend(start);
            response.kq_synced_by_all.extend(synced);
            continue;
        }
        if more {
            broker.fetch.followers.mark_due(node, log);
        }
        if has_news(broker, log, &open, &data) {
            broker.fetch.followers.set_known_offsets(node, log, known_offsets(&data));
            broker.fetch.followers.set_known_synced_by_all(node, log, synced_offset);
            add(&mut response, &open.position, data);
            response.kq_log_starts.extend(start);
            response.kq_synced_by_all.extend(synced);
        }
    }
    fetch.request.to.reply(&response, out);
}

/// Whether writes wait for the node's replica.
fn is_awaited(broker: &Broker, node: NodeId, log: LogId) -> bool {
    broker.replicas.table().leader_at(log, -1).is_ok_and(|leader| leader.waits_for(node))
}

fn add(response: &mut FetchResponse<'static>, position: &FetchPosition, data: PartitionData<'static>) {
    match response.responses.last_mut() {
        Some(last) if last.topic_id == position.topic => last.partitions.push(data),
        _ => response.responses.push(FetchableTopicResponse {
            topic_id: position.topic,
            partitions: vec![data],
            ..Default::default()
        }),
    }
}
