//! Applies a consumer's Fetch request to its fetch session (KIP-227).

use super::consumer::SessionMode;
use super::{FetchPartition, FetchRequest};
use crate::broker::{Broker, Caller, PartitionKey, PartitionSet, ReadOptions, SessionPart, SessionRequest, SetRef};
use kq_base::types::ErrorCode;
use kq_meta::TOPIC_NAME_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A session that grows beyond this many partitions is closed.
const SESSION_PARTS_MAX: usize = 200_000;

/// The partitions to fetch: those in the request, or those in its session after applying the request's changes.
pub(super) fn start(
    broker: &mut Broker,
    caller: Option<&Caller>,
    options: ReadOptions,
    request: &FetchRequest<'_>,
) -> Result<(SessionMode, SetRef), ErrorCode> {
    let consumers = &mut broker.fetch.consumers;
    let principal = caller.map(|caller| &caller.principal);
    let id = request.session_id;
    if request.session_epoch <= 0 {
        if id != 0 {
            consumers.close_session(id, principal, &mut broker.readers);
        }
        let partitions = distinct_partitions(request);
        let opens = request.session_epoch == 0 && options.version >= 7 && partitions.len() <= SESSION_PARTS_MAX;
        let session = if opens { SessionMode::Open } else { SessionMode::None };
        return Ok((session, consumers.begin(PartitionSet::new(options, partitions))));
    }

    let session = SessionRequest { id, epoch: request.session_epoch, principal, options };
    let held = consumers.resume(broker.state.now, session, &mut broker.readers)?;
    let set = consumers.set_mut(held);
    for (key, wanted) in requested(request) {
        set.update(key, wanted);
    }
    for forgotten in &request.forgotten_topics_data {
        let topic: Arc<str> = Arc::from(&*forgotten.topic);
        for &partition in &forgotten.partitions {
            set.forget(&PartitionKey { topic: Arc::clone(&topic), topic_id: forgotten.topic_id, partition });
        }
    }
    if set.len() > SESSION_PARTS_MAX {
        consumers.close_session(id, principal, &mut broker.readers);
        return Err(ErrorCode::FetchSessionIdNotFound);
    }
    Ok((SessionMode::Continue(id), held))
}

fn requested(request: &FetchRequest<'_>) -> impl Iterator<Item = (PartitionKey, SessionPart)> {
    let possible = request.topics.iter().filter(|topic| topic.topic.len() <= TOPIC_NAME_BYTES_MAX);
    possible.flat_map(|topic| {
        let name: Arc<str> = Arc::from(&*topic.topic);
        topic.partitions.iter().map(move |wanted| {
            let key = PartitionKey { topic: Arc::clone(&name), topic_id: topic.topic_id, partition: wanted.partition };
            (key, part(wanted))
        })
    })
}

/// The partitions of a full fetch. Only the first occurrence of each counts.
fn distinct_partitions(request: &FetchRequest<'_>) -> Vec<(PartitionKey, SessionPart)> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let mut partitions = Vec::with_capacity(count.min(SESSION_PARTS_MAX));
    if count > 1 && has_duplicates(request, count) {
        let mut seen = BTreeSet::new();
        partitions.extend(requested(request).filter(|(key, _)| seen.insert(key.clone())));
    } else {
        partitions.extend(requested(request));
    }
    partitions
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

fn part(wanted: &FetchPartition) -> SessionPart {
    SessionPart {
        fetch_offset: wanted.fetch_offset,
        max_bytes: wanted.partition_max_bytes,
        current_epoch: wanted.current_leader_epoch,
        last_fetched_epoch: wanted.last_fetched_epoch,
        sent_high_watermark: -1,
        sent_log_start: -1,
        turn: 0,
    }
}
