//! `Engine::step` for one Produce or Fetch request, from frame to reply, including the results from storage.

use crate::build_batch;
use crate::test_node::{node_config, parse_settings};
use divan::{Bencher, black_box};
use kq::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use kq::api::fetch::{FetchPartition, FetchRequest, FetchTopic};
use kq::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use kq::engine::Engine;
use kq_base::event::{Appended, Opened, Peer, QueryResult, StorageQuery};
use kq_base::record::batch::BatchHeader;
use kq_base::types::{ConnId, FileRange, LogId, Millis, Offset, Uuid};
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Message, Records, Writer};
use kq_step::{Effect, Input};
use std::collections::BTreeMap;

const NOW: Millis = 1;
const CONN: ConnId = ConnId(1);
const PRODUCE_VERSION: i16 = 12;
const FETCH_VERSION: i16 = 12;

/// A node whose storage effects complete immediately.
struct Bench {
    node: Engine,
    peer: Peer,
    slot: u64,
    ends: BTreeMap<LogId, Offset>,
    replies: u64,
}

fn frame<'m, M: Message<'m>>(message: &M, version: i16) -> Vec<u8> {
    let header =
        RequestHeader { api_key: M::KEY, api_version: version, correlation_id: 1, client_id: Some("bench".into()) };
    let mut writer = Writer::new();
    header.encode(&mut writer, version >= M::FLEXIBLE_FROM);
    message.write(&mut writer, version);
    writer.into_bytes()
}

impl Bench {
    /// Creates a node with one topic.
    fn new(partitions: i32, settings: &str) -> Bench {
        let text = format!("node.id=1\n{settings}");
        let node = Engine::new(node_config(&parse_settings(&text), Uuid([1; 16]), [1, 2]));
        let peer = Peer { listener: 0, host: "127.0.0.1".to_owned() };
        let mut bench = Bench { node, peer, slot: 0, ends: BTreeMap::new(), replies: 0 };
        let mut effects = Vec::new();
        bench.node.step(NOW, Input::Start, &mut effects);
        bench.perform(effects);
        bench.step(Input::Accepted { conn: CONN, listener: 0, ip: [127, 0, 0, 1].into() });
        let topic = CreatableTopic {
            name: "orders".into(),
            num_partitions: partitions,
            replication_factor: 1,
            ..Default::default()
        };
        bench.frame(&frame(&CreateTopicsRequest { topics: vec![topic], ..Default::default() }, 5));
        assert!(bench.node.status().is_ready() && bench.replies == 1, "the topic was not created");
        bench
    }

    fn frame(&mut self, bytes: &[u8]) {
        let mut effects = Vec::new();
        let peer = self.peer.clone();
        let input = Input::Frame { conn: CONN, slot: self.slot, peer: &peer, bytes, summary: None };
        self.slot += 1;
        self.node.step(NOW, input, &mut effects);
        self.perform(effects);
    }

    fn step(&mut self, input: Input<'_>) {
        let mut effects = Vec::new();
        self.node.step(NOW, input, &mut effects);
        self.perform(effects);
    }

    fn perform(&mut self, effects: Vec<Effect<'_>>) {
        for effect in effects {
            match effect {
                Effect::Open { log, generation, .. } => {
                    self.ends.insert(log, 0);
                    self.step(Input::Opened { log, generation, result: Ok(Opened::default()) });
                }
                Effect::Append { log, generation, base_offset, batch, .. } => {
                    let header = BatchHeader::peek(&batch).expect("a batch");
                    let end = base_offset + i64::from(header.last_offset_delta) + 1;
                    self.ends.insert(log, end);
                    self.step(Input::Appended { log, generation, result: Ok(Appended { end, rolled: false }) });
                }
                Effect::Sync { log, generation } => {
                    let end = self.ends[&log];
                    self.step(Input::Synced { log, generation, result: Ok(end) });
                }
                Effect::Query { token, question: StorageQuery::Locate { reads, .. } } => {
                    let range = |log| FileRange { log, segment: 0, position: 0, len: 170, more: false };
                    let answer = QueryResult::Located(reads.iter().map(|read| Ok(Some(range(read.log)))).collect());
                    self.step(Input::Answer { token, answer });
                }
                Effect::RequestFailed { api, code, .. } => panic!("{api} failed with {code:?}"),
                Effect::Reply { .. } => self.replies += 1,
                _ => {}
            }
        }
    }
}

fn produce_frame(index: i32) -> Vec<u8> {
    let data = PartitionProduceData { index, records: Some(Records::Bytes(build_batch(1, 100).into())) };
    let topic = TopicProduceData { name: "orders".into(), partition_data: vec![data], ..Default::default() };
    let request = ProduceRequest { acks: -1, timeout_ms: 1_000, topic_data: vec![topic], ..Default::default() };
    frame(&request, PRODUCE_VERSION)
}

/// Reads the first partition from its start, without a session.
fn fetch_frame() -> Vec<u8> {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = FetchTopic { topic: "orders".into(), partitions: vec![partition], ..Default::default() };
    frame(&FetchRequest { max_wait_ms: 500, min_bytes: 1, topics: vec![topic], ..Default::default() }, FETCH_VERSION)
}

/// Handles `count` requests for one partition with the default settings, so each Produce request waits for a sync.
pub fn run_steps(request: &str, count: u64) {
    let bytes = match request {
        "produce" => produce_frame(0),
        "fetch" => fetch_frame(),
        _ => panic!("the request must be produce or fetch"),
    };
    let mut bench = Bench::new(1, "");
    bench.frame(&produce_frame(0));
    let before = bench.replies;
    for _ in 0..count {
        bench.frame(black_box(&bytes));
    }
    assert_eq!(bench.replies, before + count, "every request gets a reply");
}

#[divan::bench(args = [1, 1_000, 5_000], sample_size = 200)]
fn produce_to_one_of(bencher: Bencher<'_, '_>, partitions: i32) {
    let mut bench = Bench::new(partitions, &format!("log.flush.interval.messages={}\n", i64::MAX));
    let frames: Vec<Vec<u8>> = (0..partitions).map(produce_frame).collect();
    let mut turn = 0;
    bencher.bench_local(|| {
        turn = (turn + 1) % frames.len();
        let before = bench.replies;
        bench.frame(black_box(&frames[turn]));
        assert_eq!(bench.replies, before + 1, "every request gets a reply");
    });
}
