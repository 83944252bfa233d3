//! A `read_committed` consumer of the first partition of a topic.

use super::World;
use super::producer::result_of;
use kq::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use kq_base::record::{self, Marker};
use kq_base::types::{ErrorCode, NodeId, Offset, ProducerId};
use kq_base::wire::Message;
use std::collections::{BTreeSet, VecDeque};

pub const FETCH_VERSION: i16 = 12;

#[derive(Debug, PartialEq, Eq)]
pub struct Fetched {
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
    pub aborted: Vec<(ProducerId, Offset)>,
    /// The values that remain after aborted batches and markers are dropped.
    pub values: Vec<String>,
}

pub fn fetch_request(topic: &'static str, fetch_offset: Offset) -> FetchRequest<'static> {
    let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topics = vec![FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() }];
    FetchRequest { isolation_level: 1, max_bytes: 1 << 20, topics, ..Default::default() }
}

pub fn decode(body: &[u8]) -> Result<Fetched, ErrorCode> {
    let response = FetchResponse::read(body, FETCH_VERSION).expect("a response");
    let partition = &response.responses[0].partitions[0];
    result_of(partition.error_code)?;
    let listed = partition.aborted_transactions.as_ref().expect("a list of aborted transactions");
    let aborted: Vec<_> = listed.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
    let mut upcoming = VecDeque::from(aborted.clone());
    let mut dropping = BTreeSet::new();
    let mut values = Vec::new();
    for batch in record::batches(partition.records.as_ref().map_or(&[], |records| records.bytes())) {
        let (header, bytes) = batch.expect("a batch");
        while let Some((producer_id, _)) = upcoming.pop_front_if(|(_, first)| *first <= header.last_offset()) {
            dropping.insert(producer_id);
        }
        if header.is_control() {
            if !Marker::read(bytes).expect("a marker").commit {
                dropping.remove(&header.producer_id);
            }
        } else if !dropping.contains(&header.producer_id) {
            for one in &record::decode(bytes, 1 << 20).expect("records") {
                values.push(String::from_utf8_lossy(one.expect("a record").value.unwrap_or_default()).into_owned());
            }
        }
    }
    let last_stable_offset = partition.last_stable_offset;
    let high_watermark = partition.high_watermark;
    Ok(Fetched { last_stable_offset, high_watermark, aborted, values })
}

/// Fetches until the node answers without an error.
#[track_caller]
pub fn fetch(world: &mut World, (node, topic): (NodeId, &'static str), offset: Offset) -> Fetched {
    world.retry(|world| {
        let conn = world.connect(node);
        world.ask(conn, FETCH_VERSION, &fetch_request(topic, offset), decode).ok()
    })
}

#[track_caller]
pub fn values(world: &mut World, partition: (NodeId, &'static str)) -> Vec<String> {
    fetch(world, partition, 0).values
}

/// The last stable offset and the high watermark.
#[track_caller]
pub fn ends(world: &mut World, partition: (NodeId, &'static str)) -> (Offset, Offset) {
    let fetched = fetch(world, partition, 0);
    (fetched.last_stable_offset, fetched.high_watermark)
}

#[track_caller]
pub fn await_values(world: &mut World, partition: (NodeId, &'static str), expected: &[&str]) {
    world.retry(|world| (values(world, partition) == expected).then_some(()));
}
