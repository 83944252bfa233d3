//! Request frames, sent to a standalone node on an in-memory disk. A request gets at most one response, which decodes.
//! A SASL listener serves nothing before the password, and the node can restart from whatever the requests stored.
//!
//! Each part of the input is a byte of options and a frame. The lowest bit selects the listener, and the others are the
//! seconds that pass first.

use super::node::{node_config, parse_settings};
use super::{contains, split};
use kq::api::api_versions::ApiVersions;
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest, CreateTopicsResponse};
use kq::api::sasl_authenticate::SaslAuthenticate;
use kq::api::sasl_handshake::SaslHandshake;
use kq::api::{self, Api, Visitor};
use kq::engine::Engine;
use kq_base::event::Peer;
use kq_base::types::{ConnId, Millis, Uuid};
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Chunk, Message, Reader, WireError, Writer};
use kq_config::BrokerSettings;
use kq_log::memory::MemoryDisk;
use kq_step::{Effect, Input};
use kq_storage::{LogDir, Pass, StorageManager};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, LazyLock};

/// The authorizer allows everything until a request creates ACLs. Low partition counts keep each run short.
const PROPERTIES: &str = "node.id=1\n\
    listeners=PLAINTEXT://n1:9092,SECURE://n1:9094\n\
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT\n\
    sasl.enabled.mechanisms=PLAIN\n\
    listener.name.secure.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"alice-secret\";\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    allow.everyone.if.no.acl.found=true\n\
    max.partitions.per.log.dir=32\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n\
    group.initial.rebalance.delay.ms=0\n";
const PASSWORD: &str = "alice-secret";
const LISTENERS: usize = 2;
const SASL_LISTENER: usize = 1;
/// In a frame, these bytes stand for the id of the topic `t`, which exists from the start.
const TOPIC_ID: &[u8] = b"id-of-the-topic.";
const START_TIME: Millis = 1_700_000_000_000;
const STARTUP_MS_MAX: Millis = 30_000;

static SETTINGS: LazyLock<Arc<BrokerSettings>> = LazyLock::new(|| parse_settings(PROPERTIES));

pub fn check(input: &[u8]) -> bool {
    let disk = MemoryDisk::new();
    let mut harness = Harness::start(disk.clone(), START_TIME, 1);
    let topic_id = harness.create_topic();
    for part in split(input) {
        let Some((&options, frame)) = part.split_first() else { continue };
        let mut frame = frame.to_vec();
        for at in 0..frame.len() {
            if frame[at..].starts_with(TOPIC_ID) {
                frame[at..at + TOPIC_ID.len()].copy_from_slice(&topic_id.0);
            }
        }
        check_round_trip(&frame);
        harness.wait(Millis::from(options >> 1) * 1000);
        harness.send(usize::from(options & 1), frame);
        let is_authenticated = harness.node.status().is_authenticated(harness.connections[SASL_LISTENER].0);
        assert!(!is_authenticated || contains(input, PASSWORD), "a login without the password");
    }
    // Delayed requests time out.
    harness.wait(60_000);
    Harness::start(disk.kill(), harness.now, 2);
    !harness.responses.is_empty()
}

/// Encoding a decoded request is stable. This also covers the internal APIs, which a standalone node does not serve.
fn check_round_trip(frame: &[u8]) {
    let Ok((key, version, _)) = RequestHeader::peek(frame) else { return };
    let Some(row) = api::find(key).filter(|row| row.serves(version)) else { return };
    let mut reader = Reader::new(frame);
    if RequestHeader::decode(&mut reader, version >= row.flexible_from).is_ok()
        && let Some(Ok(body)) = api::visit(key, RecodeRequest { body: &frame[reader.position()..], version })
    {
        let again = api::visit(key, RecodeRequest { body: &body, version });
        assert_eq!(again, Some(Ok(body)), "{} v{version}", row.name);
    }
}

/// A node and the production `StorageManager`. Storage jobs run as soon as they are created.
struct Harness {
    node: Engine,
    logs: StorageManager<MemoryDisk>,
    now: Millis,
    /// The connection to each listener, and its next slot. A closed connection is replaced.
    connections: [(ConnId, u64); LISTENERS],
    /// The API key, version and correlation id of each request that may still get a response.
    pending: BTreeMap<(ConnId, u64), (i16, i16, i32)>,
    inputs: VecDeque<Input<'static>>,
    frames: VecDeque<(ConnId, u64, Peer, Vec<u8>)>,
    /// The response bodies so far.
    responses: Vec<Vec<u8>>,
}

impl Harness {
    fn start(disk: MemoryDisk, now: Millis, incarnation: u64) -> Harness {
        let dir = LogDir::load("/data".into(), disk, None).expect("a working disk");
        let mut config = node_config(&SETTINGS, Uuid([1; 16]), [1, incarnation]);
        config.log_dirs.ids = vec![Uuid([1; 16])];
        let node = Engine::new(config);
        let mut harness = Harness {
            node,
            logs: StorageManager::new(vec![dir], Vec::new(), Vec::new(), &SETTINGS),
            now,
            connections: [0, 1].map(|id| (ConnId(id), 0)),
            pending: BTreeMap::new(),
            inputs: VecDeque::new(),
            frames: VecDeque::new(),
            responses: Vec::new(),
        };
        let mut effects = Vec::new();
        harness.node.step(harness.now, Input::Start, &mut effects);
        harness.perform(effects);
        harness.drain();
        while !harness.node.status().is_ready() {
            assert!(harness.now < now + STARTUP_MS_MAX, "start {incarnation}: the node does not become ready");
            harness.wait(100);
        }
        harness
    }

    fn create_topic(&mut self) -> Uuid {
        let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
        let mut writer = Writer::new();
        RequestHeader { api_key: CreateTopics::KEY, api_version: 7, ..Default::default() }.encode(&mut writer, true);
        CreateTopicsRequest { topics: vec![topic], ..Default::default() }.write(&mut writer, 7);
        self.send(0, writer.into_bytes());
        let body = self.responses.pop().expect("a CreateTopics response");
        let response = CreateTopicsResponse::read(&body, 7).expect("a valid response");
        assert_eq!(response.topics[0].error_code, 0);
        response.topics[0].topic_id
    }

    fn wait(&mut self, ms: Millis) {
        self.now += ms;
        if self.node.deadline().is_some_and(|deadline| deadline <= self.now) {
            self.inputs.push_back(Input::Tick);
            self.drain();
        }
    }

    fn send(&mut self, listener: usize, frame: Vec<u8>) {
        let (conn, slot) = self.connections[listener];
        self.connections[listener].1 += 1;
        if let Ok(header) = RequestHeader::peek(&frame) {
            let is_login = [ApiVersions::KEY, SaslHandshake::KEY, SaslAuthenticate::KEY].contains(&header.0);
            if is_login || listener != SASL_LISTENER || self.node.status().is_authenticated(conn) {
                self.pending.insert((conn, slot), header);
            }
        }
        self.frames.push_back((conn, slot, Peer { listener, host: "127.0.0.1".to_owned() }, frame));
        self.drain();
    }

    /// Steps the node until no input is left.
    fn drain(&mut self) {
        loop {
            if let Some(input) = self.inputs.pop_front() {
                self.step(input);
            } else if let Some((conn, slot, peer, bytes)) = self.frames.pop_front() {
                self.step(Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None });
            } else {
                return;
            }
        }
    }

    fn step(&mut self, input: Input<'_>) {
        let mut effects = Vec::new();
        self.node.step(self.now, Input::WallClock(self.now), &mut effects);
        self.node.step(self.now, input, &mut effects);
        self.perform(effects);
    }

    fn perform(&mut self, effects: Vec<Effect<'_>>) {
        let mut pass = Pass::default();
        self.logs.set_record_clock(self.now);
        for effect in effects {
            match self.logs.submit(self.now, effect, &mut pass) {
                Some(Effect::Reply { conn, slot, chunks, .. }) => self.check_response(conn, slot, &chunks),
                Some(Effect::Redispatch { conn, slot, peer, bytes }) => {
                    self.frames.push_back((conn, slot, peer, bytes))
                }
                Some(Effect::Close { conn, .. }) => {
                    if let Some(open) = self.connections.iter_mut().find(|open| open.0 == conn) {
                        *open = (ConnId(conn.0 + LISTENERS as u64), 0);
                        self.inputs.push_back(Input::Disconnected { conn });
                    }
                }
                Some(Effect::Fatal { reason }) => panic!("the node stopped: {reason}"),
                _ => {}
            }
            self.logs.end_pass(self.now, &mut pass);
        }
        while !self.logs.output().jobs.is_empty() {
            let job = self.logs.output().jobs.remove(0);
            self.logs.complete(self.now, job.run());
        }
        self.logs.drop_loaded();
        self.logs.output().log_events.clear();
        self.inputs.extend(self.logs.output().inputs.drain(..));
    }

    fn check_response(&mut self, conn: ConnId, slot: u64, chunks: &[Chunk]) {
        let mut frame = Vec::new();
        for chunk in chunks {
            match chunk {
                Chunk::Bytes(bytes) => frame.extend_from_slice(bytes),
                // The codec does not look into record batches.
                Chunk::Range(range) => frame.resize(frame.len() + range.len as usize, 0),
            }
        }
        let request = self.pending.remove(&(conn, slot));
        // A Produce request with acks=0 has no response, and a bare PLAIN token has an empty one.
        if frame.is_empty() {
            return;
        }
        let (key, version, correlation_id) = request.expect("no second response, and none before the login");
        let Some(row) = api::find(key) else { return };
        // ApiVersions rejects an unsupported version in v0 (KIP-511).
        let version = if row.serves(version) { version } else { 0 };
        let mut reader = Reader::new(&frame);
        assert_eq!(decode_response(&mut reader, key, version >= row.flexible_from), Ok(correlation_id));
        let body = &frame[reader.position()..];
        if let Some(Err(error)) = api::visit(key, DecodeResponse { body, version }) {
            panic!("cannot decode the {} v{version} response: {error}", row.name);
        }
        self.responses.push(body.to_vec());
    }
}

struct RecodeRequest<'a> {
    body: &'a [u8],
    version: i16,
}

impl<'a> Visitor for RecodeRequest<'a> {
    type Output = Result<Vec<u8>, WireError>;

    fn visit<A: Api>(self) -> Self::Output {
        let mut writer = Writer::new();
        A::Request::<'a>::read_prefix(self.body, self.version)?.write(&mut writer, self.version);
        Ok(writer.into_bytes())
    }
}

struct DecodeResponse<'a> {
    body: &'a [u8],
    version: i16,
}

impl<'a> Visitor for DecodeResponse<'a> {
    type Output = Result<(), WireError>;

    fn visit<A: Api>(self) -> Self::Output {
        A::Response::<'a>::read(self.body, self.version).map(drop)
    }
}
