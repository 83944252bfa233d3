//! [`Client`]: a standalone broker with one topic, and the connections to it.

use crate::allocations;
use crate::node::{Node, Output};
use crate::trio::{PASSES_PER_MS, START_MS};
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::{Api, find};
use kq::broker::MetricsCursor;
use kq_base::event::Peer;
use kq_base::monitoring::metrics::{MEMORY_POOL, Metric, Sink};
use kq_base::types::{ConnId, ErrorCode, Millis, Uuid};
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};
use kq_step::Input;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

pub const TOPIC: &str = "events";
pub const PARTITIONS: i32 = 32;
/// The indexes of the listeners.
pub const PLAINTEXT: usize = 0;
pub const SASL: usize = 1;
/// A timeout that does not pass during a run.
pub const LONG_MS: i32 = 600_000;

/// The longest time that anything may take which is expected to finish.
const PATIENCE_MS: Millis = 5_000;
/// The time for work that follows a response, such as loading a coordinator or writing markers.
pub const SETTLE_MS: Millis = 100;

const PROPERTIES: &str = "listeners=PLAINTEXT://node1:9092,SASL_PLAINTEXT://node1:9094\n\
    sasl.enabled.mechanisms=PLAIN\n\
    listener.name.sasl_plaintext.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"alice-secret\";\n\
    connection.failed.authentication.delay.ms=0\n\
    telemetry.otlp.endpoint=http://collector.invalid:4318\n\
    auto.create.topics.enable=false\n\
    group.initial.rebalance.delay.ms=0\n\
    group.streams.initial.rebalance.delay.ms=0\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n\
    share.coordinator.state.topic.num.partitions=1\n";

pub struct Measurement {
    pub live_bytes: i64,
    pub counted_bytes: i64,
}

pub struct Client {
    pub node: Node,
    /// The client ID of the next request.
    pub id: String,
    pub topic_id: Uuid,
    pub sent_apis: BTreeSet<&'static str>,
    passes: u64,
    /// The newest connection, which all requests use.
    conn: ConnId,
    peer: Peer,
    next_slot: u64,
    /// The last response on the newest connection, and why the broker has closed it.
    response: Option<Vec<u8>>,
    close_reason: Option<String>,
    /// The open connections that must get no response.
    waiting: BTreeSet<ConnId>,
}

/// Sums the pools of a scrape. On a standalone broker, the state's pool is the sum of all kinds of state.
struct PoolBytes(f64);

impl Sink for PoolBytes {
    fn sample(&mut self, metric: &'static Metric, _: &[(&'static str, &str)], value: f64) {
        if metric.name == MEMORY_POOL.name {
            self.0 += value;
        }
    }
}

impl Client {
    pub fn start() -> Client {
        let mut client = Client {
            node: Node::new(1, PROPERTIES),
            id: "setup".to_owned(),
            topic_id: Uuid::ZERO,
            sent_apis: BTreeSet::new(),
            passes: 0,
            conn: ConnId(0),
            peer: Peer { listener: PLAINTEXT, host: Ipv4Addr::LOCALHOST.to_string() },
            next_slot: 0,
            response: None,
            close_reason: None,
            waiting: BTreeSet::new(),
        };
        client.pass(vec![Input::Start]);
        client.run_until("the start", |client| client.node.engine.status().is_ready());
        client.connect(PLAINTEXT);
        client.create_topics();
        client.sent_apis.clear();
        client
    }

    /// Creates the topic, and those of the group and transaction coordinators.
    fn create_topics(&mut self) {
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: PARTITIONS,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let created = self.call::<CreateTopics>(7, &request).topics.remove(0);
        expect(created.error_code, ErrorCode::None);
        let topic_id = created.topic_id;
        self.topic_id = topic_id;

        for key_type in [0, 1] {
            let request = FindCoordinatorRequest { key: "setup".into(), key_type, ..Default::default() };
            self.retry(|client| client.call::<FindCoordinator>(3, &request).error_code);
        }
        self.run_for(SETTLE_MS);
    }

    pub fn now(&self) -> Millis {
        START_MS + (self.passes / PASSES_PER_MS) as Millis
    }

    /// Opens a connection, and leaves the previous one as it is.
    pub fn connect(&mut self, listener: usize) {
        self.conn = ConnId(self.conn.0 + 1);
        self.peer.listener = listener;
        self.next_slot = 0;
        self.close_reason = None;
        self.pass(vec![Input::Accepted { conn: self.conn, listener, ip: Ipv4Addr::LOCALHOST.into() }]);
    }

    pub fn disconnect(&mut self) {
        self.waiting.remove(&self.conn);
        self.pass(vec![Input::Disconnected { conn: self.conn }]);
    }

    pub fn reconnect(&mut self, listener: usize) {
        self.disconnect();
        self.connect(listener);
    }

    pub fn call<A: Api>(&mut self, version: i16, request: &A::Request<'_>) -> A::Response<'_> {
        self.send::<A>(version, request);
        self.run_until(A::NAME, |client| client.response.is_some());
        let bytes = self.response.as_deref().expect("a response");
        let mut reader = Reader::new(bytes);
        decode_response(&mut reader, A::KEY, is_flexible::<A>(version)).expect("a response header");
        Message::read(&bytes[reader.position()..], version).expect("a response body")
    }

    /// Sends a request that must not be answered while its connection is open.
    pub fn begin_wait<A: Api>(&mut self, version: i16, request: &A::Request<'_>) {
        self.waiting.insert(self.conn);
        self.send::<A>(version, request);
        self.run_for(1);
    }

    /// Sends a request for which the broker must close the connection.
    pub fn expect_close<A: Api>(&mut self, version: i16, request: &A::Request<'_>) {
        self.send::<A>(version, request);
        self.run_until("the close", |client| client.close_reason.is_some());
    }

    /// Repeats a request while its coordinator is not ready for it. `attempt` returns the error code.
    #[track_caller]
    pub fn retry(&mut self, mut attempt: impl FnMut(&mut Client) -> i16) {
        let temporary = [
            ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::NotCoordinator,
            ErrorCode::ConcurrentTransactions,
        ];
        let deadline = self.now() + PATIENCE_MS;
        loop {
            let code = attempt(self);
            if !temporary.contains(&ErrorCode::from_code(code)) || self.now() >= deadline {
                return expect(code, ErrorCode::None);
            }
            self.run_for(1);
        }
    }

    pub fn run_for(&mut self, ms: Millis) {
        let end = self.now() + ms;
        self.run_until("a pause", |client| client.now() >= end);
    }

    /// Reads the account as an operator does, and then drops the broker.
    pub fn measure(mut self) -> Measurement {
        self.run_for(SETTLE_MS);
        if !self.node.is_flusher_paused {
            self.empty_copy_ring();
        }
        self.pass(vec![Input::MemoryMeasured { bytes: 0, pools: Vec::new() }]);
        let mut pools = PoolBytes(0.0);
        let mut cursor = MetricsCursor::default();
        loop {
            let now = self.now();
            if self.node.engine.collect_metrics(now, &mut cursor, &mut pools).is_none() {
                break;
            }
            self.pass(Vec::new());
        }
        // The daemon takes these from the pool for requests.
        let deferred_bytes = self.node.engine.status().deferred_request_bytes();

        // The files stay allocated as long as one handle of the disk does.
        let _disk = self.node.disk.clone();
        let live_bytes = allocations::bytes_held_by(self.node);
        Measurement { live_bytes, counted_bytes: pools.0 as i64 + deferred_bytes as i64 }
    }

    /// Storage keeps up to 2 MiB of recent writes, which would look like growth. Deleting any log drops them.
    fn empty_copy_ring(&mut self) {
        self.connect(PLAINTEXT);
        let topic =
            CreatableTopic { name: "scratch".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        expect(self.call::<CreateTopics>(7, &request).topics[0].error_code, ErrorCode::None);
        let request = DeleteTopicsRequest { topic_names: vec!["scratch".into()], ..Default::default() };
        expect(self.call::<DeleteTopics>(3, &request).responses[0].error_code, ErrorCode::None);
        self.run_for(SETTLE_MS);
    }

    fn send<A: Api>(&mut self, version: i16, request: &A::Request<'_>) {
        let client_id = Some(self.id.clone().into());
        let header = RequestHeader { api_key: A::KEY, api_version: version, correlation_id: 1, client_id };
        let mut writer = Writer::new();
        header.encode(&mut writer, is_flexible::<A>(version));
        request.write(&mut writer, version);
        let bytes = writer.into_bytes();

        let peer = self.peer.clone();
        let slot = self.next_slot;
        self.next_slot += 1;
        self.response = None;
        self.sent_apis.insert(A::NAME);
        self.pass(vec![Input::Frame { conn: self.conn, slot, peer: &peer, bytes: &bytes, summary: None }]);
    }

    fn run_until(&mut self, awaited: &str, is_done: impl Fn(&Client) -> bool) {
        let deadline = self.now() + PATIENCE_MS;
        while !is_done(self) {
            assert!(self.now() < deadline, "{awaited} does not finish; closed: {:?}", self.close_reason);
            self.pass(Vec::new());
        }
    }

    fn pass(&mut self, inputs: Vec<Input<'_>>) {
        self.passes += 1;
        let now = self.now();
        self.node.pass(now, inputs);
        for output in std::mem::take(&mut self.node.outputs) {
            match output {
                Output::Response { conn, frame, .. } => {
                    assert!(!self.waiting.contains(&conn), "a request that should wait is answered: {frame:?}");
                    if conn == self.conn {
                        self.response = Some(frame);
                    }
                }
                Output::Close { conn, reason } => {
                    assert!(!self.waiting.contains(&conn), "a request that should wait is invalid: {reason}");
                    if conn == self.conn {
                        self.close_reason = Some(reason);
                    }
                }
                Output::Request { .. } | Output::Address { .. } => {}
            }
        }
    }
}

#[track_caller]
pub fn expect(code: i16, expected: ErrorCode) {
    assert_eq!(ErrorCode::from_code(code), expected);
}

fn is_flexible<A: Api>(version: i16) -> bool {
    version >= find(A::KEY).expect("the API is in the table").flexible_from
}
