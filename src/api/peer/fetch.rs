//! The wire format of the fetch channel: encodes follower fetches, which always use sessions, and decodes the
//! responses.

use super::{request, response};
use crate::api::fetch::{
    Fetch, FetchPartition, FetchRequest, FetchTopic, PartitionData, PartitionProducers, REPORT_EPOCH, ReplicaState,
    SyncedOffset, completes_fetch, leader_start,
};
use crate::broker::replica_manager::{ProducerListing, set_producer_listing, set_synced_by_all};
use crate::broker::{Broker, FetchPart, ResponseFreshness, SentFetch, State, SyncedPart, cx};
use kq_base::record::batch;
use kq_base::types::{ErrorCode, Millis, NodeId};
use kq_base::wire::{Reader, Records};
use kq_log::removal::LogStart;
use kq_replica::FetchPartitionResponse;
use kq_step::{Channel, Effect, VerifiedFetch};
use std::borrow::Cow;

/// The correlation id of a sync report. No other request has a negative one.
const REPORT_CORRELATION_ID: i32 = -1;

/// Whether the other node responds to a frame of `Effect::Send`.
pub fn expects_response(channel: Channel, frame: &[u8]) -> bool {
    match channel {
        Channel::Quorum => false,
        Channel::Fetch => frame.get(4..8) != Some(&REPORT_CORRELATION_ID.to_be_bytes()),
        _ => true,
    }
}

/// Checks the batches of a response on [`Channel::Fetch`], for `Input::PeerReply`. It needs no state, so
/// any thread can run it. `frame` has no length prefix. Returns `None` if the frame is not a Fetch response, or if a
/// batch is damaged.
pub fn verify_fetch_response(frame: &[u8]) -> Option<VerifiedFetch> {
    let correlation_id = Reader::new(frame).i32().ok()?;
    let fetched = response::<Fetch>(correlation_id, frame).ok()?;
    let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
    for records in partitions.filter_map(|data| data.records.as_ref()) {
        for found in batch::batches(records.bytes()) {
            batch::check(found.ok()?.1).ok()?;
        }
    }
    Some(VerifiedFetch { correlation_id, frame_bytes: frame.len() })
}

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((node, frame)) = next(broker, out) {
        out.push(Effect::Send { node, channel: Channel::Fetch, frame });
    }
    while let Some(report) = broker.fetch.fetcher.next_report() {
        let body = FetchRequest {
            kq_synced: report.syncs.into_iter().map(synced_offset).collect(),
            session_id: report.session_id,
            session_epoch: REPORT_EPOCH,
            ..common_fields(broker)
        };
        let frame = request::<Fetch>(REPORT_CORRELATION_ID, &body);
        out.push(Effect::Send { node: report.leader, channel: Channel::Fetch, frame });
    }
}

fn common_fields(broker: &Broker) -> FetchRequest<'static> {
    FetchRequest {
        replica_state: ReplicaState { replica_id: broker.state.node, replica_epoch: broker.status().broker_epoch },
        kq_lagging_dirs: broker.replicas.flow().lagging_dirs(broker.replicas.dirs()),
        ..FetchRequest::default()
    }
}

fn synced_offset(part: SyncedPart) -> SyncedOffset {
    SyncedOffset {
        topic_id: part.topic,
        partition_index: part.partition,
        leader_epoch: part.epoch,
        offset: part.offset,
    }
}

fn next(broker: &mut Broker, out: &mut Vec<Effect<'_>>) -> Option<(NodeId, Vec<u8>)> {
    let (node, sent, (parts, syncs)) =
        broker.fetch.fetcher.next_fetch(cx!(broker, out), &broker.replicas, &broker.cluster.peers)?;
    let &SentFetch { correlation_id, session, .. } = sent;
    let settings = &broker.state.settings.cluster.replica;
    // The first response carries the session id, so it must not wait for data.
    let begins = session.0 == 0;
    let unsynced = parts.iter().filter(|part| part.synced < part.position.offset).map(|part| SyncedPart {
        topic: part.topic,
        partition: part.partition,
        epoch: part.position.epoch,
        offset: part.synced,
    });
    let body = FetchRequest {
        kq_synced: unsynced.chain(syncs).map(synced_offset).collect(),
        max_wait_ms: if begins { 0 } else { settings.fetch_wait_max_ms },
        min_bytes: settings.fetch_min_bytes,
        max_bytes: settings.fetch_response_max_bytes,
        session_id: session.0,
        session_epoch: session.1,
        topics: by_topic(&parts),
        ..common_fields(broker)
    };
    Some((node, request::<Fetch>(correlation_id, &body)))
}

/// Groups consecutive partitions of the same topic, preserving their order.
fn by_topic(parts: &[FetchPart]) -> Vec<FetchTopic<'static>> {
    let mut topics: Vec<FetchTopic<'static>> = Vec::new();
    for part in parts {
        let position = &part.position;
        let wanted = FetchPartition {
            partition: part.partition,
            current_leader_epoch: position.epoch,
            fetch_offset: position.offset,
            last_fetched_epoch: position.last_epoch,
            log_start_offset: position.start,
            high_watermark: position.high_watermark,
            partition_max_bytes: part.max_bytes,
            ..FetchPartition::default()
        };
        match topics.last_mut() {
            Some(last) if last.topic_id == part.topic => last.partitions.push(wanted),
            _ => topics.push(FetchTopic { topic_id: part.topic, partitions: vec![wanted], ..FetchTopic::default() }),
        }
    }
    topics
}

pub(crate) fn reply<'a>(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    bytes: &'a [u8],
    verified: Option<VerifiedFetch>,
    out: &mut Vec<Effect<'a>>,
) {
    let Some(sent) = broker.fetch.fetcher.take_sent_fetch(now, node) else {
        return broker.on_invalid_response(node, Channel::Fetch, "no request is in flight", out);
    };
    broker.fetch.fetcher.note_response_size(now, node, bytes.len());
    let is_verified = verified == Some(VerifiedFetch { correlation_id: sent.correlation_id, frame_bytes: bytes.len() });
    if let Err(reason) = handle_response(broker, now, node, &sent, bytes, is_verified, out) {
        broker.on_invalid_response(node, Channel::Fetch, &reason, out);
    }
}

fn handle_response<'a>(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    sent: &SentFetch,
    bytes: &'a [u8],
    is_verified: bool,
    out: &mut Vec<Effect<'a>>,
) -> Result<(), String> {
    let fetched = response::<Fetch>(sent.correlation_id, bytes)?;
    if fetched.error_code != 0 {
        broker.background.schedule();
        let code = ErrorCode::from_code(fetched.error_code);
        if matches!(code, ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed) {
            broker.security.report_peer_denial(now, node, Channel::Fetch, out);
        }
        broker.fetch.fetcher.on_fetch_error(cx!(broker, out), node, code);
        return Ok(());
    }
    broker.fetch.fetcher.set_fetch_session_id(node, sent, fetched.session_id, fetched.kq_takes_reports);
    let mut starts = fetched.kq_log_starts.into_iter().peekable();
    let mut synced_ends = fetched.kq_synced_by_all.into_iter().peekable();
    let mut producer_lists = fetched.kq_producers.into_iter().peekable();
    for topic in fetched.responses {
        for data in topic.partitions {
            let key = (topic.topic_id, data.partition_index);
            let given = starts.next_if(|start| (start.topic_id, start.partition_index) == key);
            let start = leader_start(data.log_start_offset, given);
            let synced = synced_ends.next_if(|synced| (synced.topic_id, synced.partition_index) == key);
            let producers = producer_lists.next_if(|list| (list.topic_id, list.partition_index) == key);
            match broker.fetch.fetcher.match_fetch_response(node, sent, key) {
                Some(ResponseFreshness::Current(part)) => {
                    if let Some(synced) = synced {
                        set_synced_by_all(broker.replicas.table_mut(), part.log, part.position.epoch, synced.offset);
                    }
                    if data.records.as_ref().is_some_and(|records| !records.bytes().is_empty()) {
                        let listing = producer_listing(producers);
                        set_producer_listing(broker.replicas.table_mut(), part.log, part.position.epoch, listing);
                    }
                    handle_partition(broker, node, &part, data, start, is_verified, out)
                }
                Some(ResponseFreshness::Stale) => {}
                None => return Err(format!("partition {} of {} was not requested", key.1, key.0)),
            }
        }
    }
    Ok(())
}

fn producer_listing(given: Option<PartitionProducers>) -> ProducerListing {
    let Some(given) = given else { return ProducerListing::Absent };
    match given.producer_ids {
        Some(ids) => ProducerListing::New { below: given.below_offset, ids },
        None => ProducerListing::Repeated { below: given.below_offset },
    }
}

fn handle_partition<'a>(
    broker: &mut Broker,
    node: NodeId,
    part: &FetchPart,
    data: PartitionData<'a>,
    start: LogStart,
    is_verified: bool,
    out: &mut Vec<Effect<'a>>,
) {
    let now = broker.state.now;
    let ends = completes_fetch(&data);
    let batches: &'a [u8] = match data.records {
        Some(Records::Bytes(Cow::Borrowed(bytes))) => bytes,
        _ => &[],
    };
    let error = ErrorCode::from_code(data.error_code);
    if error == ErrorCode::TopicAuthorizationFailed {
        broker.security.report_peer_denial(now, node, Channel::Fetch, out);
    } else if matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicId) {
        broker.fetch.fetcher.on_refusal(node);
    }
    let diverging = &data.diverging_epoch;
    let partition = FetchPartitionResponse {
        error,
        high_watermark: data.high_watermark,
        start: data.log_start_offset,
        diverging: (diverging.epoch >= 0 || diverging.end_offset >= 0)
            .then_some((diverging.epoch, diverging.end_offset)),
        batches,
    };
    // A log that is being reopened or written ignores the response, so it has to fetch again.
    let is_accepted = broker.replicas.table().hosted(part.log).is_some_and(|hosted| match &hosted.state {
        State::Following(follower) => follower.position_ahead(now).is_some(),
        _ => false,
    });
    broker.replicas.apply_fetch_response(cx!(broker, out), part.log, part.position, partition, start, is_verified);
    if ends || !is_accepted {
        broker.fetch.fetcher.reschedule_fetch(now, broker.replicas.table(), node, part, ends);
    }
}
