//! Counts the work of a leader and two followers for one batch. Unlike times, the counts are the same in every run.
//!
//! A test fails if a count has changed by 3% from [`RECORDED`]. tests/bench/instructions.py sets `KQ_COUNTED_BATCHES`.
//! The module `memory` uses the same node and allocator to check the memory account.

#![allow(clippy::disallowed_methods, reason = "an environment variable sets the length of a run")]

#[path = "../../support/node.rs"]
mod config;

mod allocations;
mod memory;
mod node;
mod trio;

use kq::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Records, Writer};
use trio::{PASSES_PER_MS, Trio};

const NAMES: [&str; 4] = ["allocations", "disk calls", "jobs", "messages"];
/// The counts for a batch on all three nodes, at the light load and at the full one.
const RECORDED: [[f64; 4]; 2] = [[180.25, 9.14, 6.04, 6.14], [49.95, 3.25, 3.13, 0.166]];

const PARTITIONS: usize = 100;
const RECORD_BYTES: usize = 1_000;
const BATCHES: u64 = 1_000;
const PRODUCE_VERSION: i16 = 9;
const CREATE_VERSION: i16 = 7;

#[derive(Clone, Copy)]
struct Load {
    connections: usize,
    in_flight: usize,
    /// The passes from one request to the next on a connection.
    interval: u64,
}

/// 200 batches a second.
const LIGHT: Load = Load { connections: 1, in_flight: 1, interval: 5 * PASSES_PER_MS };
const FULL: Load = Load { connections: 16, in_flight: 5, interval: 1 };

fn frame<'m, M: Message<'m>>(version: i16, request: &M) -> Vec<u8> {
    let header =
        RequestHeader { api_key: M::KEY, api_version: version, correlation_id: 1, client_id: Some("c".into()) };
    let mut writer = Writer::new();
    header.encode(&mut writer, true);
    request.write(&mut writer, version);
    writer.into_bytes()
}

fn read<'m, M: Message<'m>>(version: i16, bytes: &'m [u8]) -> M {
    let mut reader = Reader::new(bytes);
    decode_response(&mut reader, M::KEY, true).expect("a response header");
    M::read(&bytes[reader.position()..], version).expect("a response")
}

/// Node 1 leads all partitions.
fn create_topic(trio: &mut Trio) {
    let assignment = |index| CreatableReplicaAssignment { partition_index: index as i32, broker_ids: vec![1, 2, 3] };
    let topic = CreatableTopic {
        name: "events".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..PARTITIONS).map(assignment).collect(),
        ..Default::default()
    };
    trio.request(0, frame(CREATE_VERSION, &CreateTopicsRequest { topics: vec![topic], ..Default::default() }));
    (0..1_000 * PASSES_PER_MS).for_each(|_| trio.pass());
    let response = trio.take_response(0).expect("the topic is created");
    assert_eq!(read::<CreateTopicsResponse<'_>>(CREATE_VERSION, &response).topics[0].error_code, 0);
}

fn produce_request(partition: usize) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.push(-1, Some(b"key"), Some(&[b'v'; RECORD_BYTES]), &[]);
    let records = Some(Records::Bytes(builder.finish().into()));
    let partition_data = vec![PartitionProduceData { index: partition as i32, records }];
    let topic_data = vec![TopicProduceData { name: "events".into(), partition_data, ..Default::default() }];
    frame(PRODUCE_VERSION, &ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() })
}

/// Sends one batch in each request, to the partitions in turn, until all are acknowledged.
fn produce(trio: &mut Trio, load: Load, batches: u64) {
    let requests: Vec<Vec<u8>> = (0..PARTITIONS).map(produce_request).collect();
    let mut in_flight = vec![0; load.connections];
    let mut sent = 0;
    while sent < batches || in_flight.iter().any(|count| *count > 0) {
        for (connection, count) in in_flight.iter_mut().enumerate() {
            while let Some(response) = trio.take_response(connection) {
                let response: ProduceResponse<'_> = read(PRODUCE_VERSION, &response);
                assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
                *count -= 1;
            }
            if sent < batches && *count < load.in_flight && trio.passes.is_multiple_of(load.interval) {
                trio.request(connection, requests[sent as usize % PARTITIONS].clone());
                *count += 1;
                sent += 1;
            }
        }
        trio.pass();
    }
}

/// In the order of [`NAMES`].
fn totals(trio: &Trio) -> [u64; 4] {
    let sum = |count: fn(&node::Node) -> u64| trio.nodes.iter().map(count).sum();
    [sum(|node| node.allocations), sum(node::Node::disk_calls), sum(|node| node.job_count), trio.messages]
}

fn check(load: Load, recorded: [f64; 4]) {
    let batches = std::env::var("KQ_COUNTED_BATCHES").map_or(BATCHES, |text| text.parse().expect("a number"));
    let mut trio = Trio::start();
    create_topic(&mut trio);
    // The write-ahead log grows, and every log gets its first epoch.
    produce(&mut trio, load, BATCHES);

    let before = totals(&trio);
    produce(&mut trio, load, batches);
    let after = totals(&trio);
    let found: [f64; 4] = std::array::from_fn(|index| (after[index] - before[index]) as f64 / batches as f64);
    for index in (0..NAMES.len()).filter(|_| batches == BATCHES) {
        assert!(
            (found[index] / recorded[index] - 1.0).abs() < 0.03,
            "a batch takes {:.2} {} instead of {} (hint: if that is intended, record {found:.3?})",
            found[index],
            NAMES[index],
            recorded[index]
        );
    }
}

#[test]
fn light_load() {
    check(LIGHT, RECORDED[0]);
}

#[test]
fn full_load() {
    check(FULL, RECORDED[1]);
}
