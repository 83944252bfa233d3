//! A program that is written against release 0.3.0, and uses no newer item.

use crate::node::parse_settings;
use kq::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use kq::api::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq::broker::Endpoint;
use kq::event::{CloseKind, Effect, Input, Peer};
use kq::log::DiskFile;
use kq::log::memory::MemoryDisk;
use kq::node::{Node, NodeConfig};
use kq::record::{Builder, Codec};
use kq::storage::{LogDir, LogManager, Pass};
use kq::types::{ConnId, Millis, Uuid};
use kq::wire::header::RequestHeader;
use kq::wire::{Chunk, Message, Records, Writer};

const NOW: Millis = 1_000;

struct Program {
    node: Node,
    logs: LogManager<MemoryDisk>,
    slot: u64,
    response: Vec<u8>,
    closed: Option<String>,
}

impl Program {
    fn start() -> Program {
        let settings = parse_settings("node.id=1\nauto.create.topics.enable=false\n");
        let dir = LogDir::load("/data".into(), MemoryDisk::new(), None).expect("a working disk");
        let logs = LogManager::new(vec![dir], Vec::new(), Vec::new(), &settings);
        let endpoints = vec![Endpoint { host: "h".to_owned(), port: 9092 }];
        let mut node = Node::new(NodeConfig { settings, cluster_id: Uuid([1; 16]), endpoints, seed: [1, 2] });
        node.set_log_dirs(vec![Uuid([2; 16])]);
        let mut effects = Vec::new();
        node.start(&mut effects);
        let mut program = Program { node, logs, slot: 0, response: Vec::new(), closed: None };
        program.perform(effects);
        assert!(program.node.is_ready());
        program
    }

    fn perform(&mut self, mut effects: Vec<Effect<'_>>) {
        while !effects.is_empty() {
            let mut pass = Pass::default();
            for effect in effects.drain(..) {
                match self.logs.submit(NOW, effect, &mut pass) {
                    Some(Effect::Reply { chunks, .. }) => chunks.into_iter().for_each(|chunk| self.receive(chunk)),
                    Some(Effect::Close { conn: _, reason }) => self.closed = Some(reason),
                    _ => {}
                }
            }
            self.logs.end_pass(NOW, &mut pass);
            while !self.logs.output().jobs.is_empty() {
                let job = self.logs.output().jobs.remove(0);
                self.logs.complete(NOW, job.run());
            }
            for input in self.logs.output().inputs.drain(..) {
                self.node.step(NOW, input, &mut effects);
            }
        }
    }

    fn receive(&mut self, chunk: Chunk) {
        match chunk {
            Chunk::Bytes(bytes) => self.response.extend(bytes),
            Chunk::Range(range) => {
                let mut bytes = vec![0; range.len as usize];
                self.logs.file_of(&range).expect("a segment").read_at(&mut bytes, range.position).expect("its bytes");
                self.response.extend(bytes);
            }
        }
    }

    /// Returns the body of the response. The version must not be a flexible one.
    fn call<'m, M: Message<'m>>(&mut self, version: i16, request: &M) -> Vec<u8> {
        let mut frame = Writer::new();
        RequestHeader { api_key: M::KEY, api_version: version, correlation_id: 7, client_id: None }
            .encode(&mut frame, false);
        request.write(&mut frame, version);
        let peer = Peer { listener: 0, host: "h".to_owned() };
        let mut effects = Vec::new();
        self.node.step(
            NOW,
            Input::Frame { conn: ConnId(1), slot: self.slot, peer: &peer, bytes: frame.as_bytes() },
            &mut effects,
        );
        self.slot += 1;
        self.perform(effects);
        self.response.drain(..).skip(4).collect()
    }
}

fn produce_request(acks: i16) -> ProduceRequest<'static> {
    let mut batch = Builder::new(Codec::None, None);
    batch.push(NOW, None, Some(b"released"), &[]);
    let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(batch.finish().into())) };
    let topic = TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
    ProduceRequest { acks, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() }
}

#[test]
fn the_released_node_stores_and_serves_a_record() {
    let mut program = Program::start();
    let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    program.call(4, &CreateTopicsRequest { topics: vec![topic], ..Default::default() });

    let body = program.call(8, &produce_request(-1));
    let produced = &ProduceResponse::read(&body, 8).expect("a response").responses[0].partition_responses[0];
    assert_eq!((produced.error_code, produced.base_offset), (0, 0));

    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let body = program.call(11, &FetchRequest { topics, ..Default::default() });
    let fetched = &FetchResponse::read(&body, 11).expect("a response").responses[0].partitions[0];
    assert_eq!((fetched.error_code, fetched.high_watermark), (0, 1));
    assert!(fetched.records.as_ref().expect("records").bytes().ends_with(b"released\0"));
}

#[test]
fn the_text_of_a_close_names_its_kind() {
    let mut program = Program::start();
    program.call(8, &produce_request(0));
    assert_eq!(CloseKind::of(&program.closed.expect("a close")), Some(CloseKind::FailedProduce));
}

const _: fn(&LogManager<MemoryDisk>) -> &dyn Sync = |manager| manager;
