//! Applies a consumer's Fetch request to its fetch session (KIP-227).

use super::replication::FetchRequest;
use super::{FetchPartition, SessionMode};
use crate::api::Context;
use crate::broker::{Broker, Caller, SessionKey, SessionPart, next_epoch};
use crate::error::ErrorCode;
use crate::meta::TOPIC_NAME_BYTES_MAX;
use crate::types::Uuid;
use std::collections::BTreeMap;

/// A session that grows beyond this many partitions is closed.
const SESSION_PARTS_MAX: usize = 200_000;

type Started = (SessionMode, Vec<(SessionKey, SessionPart)>);

/// The partitions to fetch: those in the request, or those in its session after applying the request's changes
/// (KIP-227). They are in the order in which they are read.
pub(super) fn start(
    broker: &mut Broker,
    cx: &Context<'_>,
    caller: Option<&Caller>,
    request: &FetchRequest<'_>,
) -> Result<Started, ErrorCode> {
    // Another principal's session counts as unknown, because its responses would reveal that principal's topics.
    let is_foreign =
        caller.is_some_and(|caller| broker.fetch.sessions.is_foreign(request.session_id, &caller.principal));
    let possible = request.topics.iter().filter(|topic| topic.topic.len() <= TOPIC_NAME_BYTES_MAX);
    let requested = possible.flat_map(|topic| {
        topic.partitions.iter().map(move |wanted| (key(&topic.topic, topic.topic_id, wanted.partition), part(wanted)))
    });
    if request.session_epoch <= 0 {
        if request.session_id != 0 && !is_foreign {
            broker.fetch.sessions.close(request.session_id);
        }
        let wanted: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let opens = request.session_epoch == 0 && cx.to.version >= 7 && wanted <= SESSION_PARTS_MAX;
        let session = if opens { SessionMode::Open } else { SessionMode::None };
        let numbered =
            requested.enumerate().map(|(order, (key, part))| (key, SessionPart { turn: order as u64, ..part }));
        let mut parts = Vec::with_capacity(wanted.min(SESSION_PARTS_MAX));
        parts.extend(numbered);
        // Deduplicate, or a repeated partition would be checked once per occurrence on every append.
        if wanted > 1 && has_duplicates(request, wanted) {
            parts.sort_by(|(a, _), (b, _)| a.cmp(b));
            parts.dedup_by(|(later, _), (first, _)| later == first);
            parts.sort_by_key(|(_, part)| part.turn);
        }
        return Ok((session, parts));
    }
    if is_foreign {
        return Err(ErrorCode::FetchSessionIdNotFound);
    }
    let session = broker.fetch.sessions.get_mut(cx.now, request.session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
    if session.epoch != request.session_epoch {
        return Err(ErrorCode::InvalidFetchSessionEpoch);
    }
    // A session uses either topic names or ids throughout. A client that switches must start a new one.
    let by_id = cx.to.version >= 13;
    if session.parts.keys().any(|key| key.topic_id.is_zero() == by_id) {
        return Err(ErrorCode::FetchSessionTopicIdError);
    }
    session.epoch = next_epoch(session.epoch);
    for (key, wanted) in requested {
        let order = session.next_order();
        let known = session.parts.entry(key).or_insert(SessionPart { turn: order, ..wanted });
        *known = SessionPart {
            told_high_watermark: known.told_high_watermark,
            told_start: known.told_start,
            turn: known.turn,
            ..wanted
        };
    }
    for topic in &request.forgotten_topics_data {
        for partition in &topic.partitions {
            session.parts.remove(&key(&topic.topic, topic.topic_id, *partition));
        }
    }
    if session.parts.len() > SESSION_PARTS_MAX {
        broker.fetch.sessions.close(request.session_id);
        return Err(ErrorCode::FetchSessionIdNotFound);
    }
    let mut parts: Vec<_> = session.parts.iter().map(|(key, part)| (key.clone(), *part)).collect();
    parts.sort_by_key(|(_, part)| part.turn);
    Ok((SessionMode::Continue(request.session_id), parts))
}

/// Whether one of the request's `count` partitions is repeated. Sorting numbers is much cheaper than sorting keys.
fn has_duplicates(request: &FetchRequest<'_>, count: usize) -> bool {
    if let [topic] = request.topics.as_slice()
        && topic.partitions.is_sorted_by(|a, b| a.partition < b.partition)
    {
        return false;
    }
    let mut topics = BTreeMap::new();
    let mut numbers: Vec<u64> = Vec::with_capacity(count);
    for (index, topic) in request.topics.iter().enumerate() {
        let name: &str = &topic.topic;
        let first = *topics.entry((topic.topic_id, name)).or_insert(index as u64);
        numbers.extend(topic.partitions.iter().map(|wanted| (first << 32) | u64::from(wanted.partition as u32)));
    }
    // librdkafka rotates a sorted list, which the stable sort merges in one pass.
    numbers.sort();
    numbers.dedup();
    numbers.len() < count
}

fn key(topic: &str, topic_id: Uuid, partition: i32) -> SessionKey {
    SessionKey { topic: topic.to_owned(), topic_id, partition }
}

fn part(wanted: &FetchPartition) -> SessionPart {
    SessionPart {
        fetch_offset: wanted.fetch_offset,
        max_bytes: wanted.partition_max_bytes,
        current_epoch: wanted.current_leader_epoch,
        last_fetched_epoch: wanted.last_fetched_epoch,
        told_high_watermark: -1,
        told_start: -1,
        turn: 0,
    }
}
