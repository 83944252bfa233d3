//! Single-node simulation: one node, its storage, clients, a virtual clock and injected faults. All activity comes from
//! one event queue and all randomness from the seed.

mod groups;
mod restarts;

pub use restarts::{run, run_groups};

use crate::admin::Admin;
use crate::auditor::Auditor;
use crate::client::{Client, Cx, Topic};
use crate::consumer::Consumer;
use crate::member::Member;
use crate::node::{node_config, parse_settings};
use crate::oracle::shares::waits::WaitChecks;
use crate::oracle::{Cleanup, Durability, Oracle};
use crate::producer::Producer;
use crate::rng::Rng;
use crate::storage::{Shape, Storage, StorageEvent};
use kq::api::produce::ProduceResponse;
use kq::engine::{Effect, Engine, Input};
use kq::event::Peer;
use kq::log::memory::MemoryDisk;
use kq::types::{ConnId, Millis, Uuid};
use kq::wire::Chunk;
use std::collections::BTreeMap;

/// Maximum number of events in a run. Exceeding it indicates a livelock.
const EVENTS_MAX: u64 = 200_000;
/// Time limit for clients to finish after the faults end, in milliseconds.
const SETTLE_MS_MAX: Millis = 20_000;
/// How often recovery points are written, in milliseconds.
const CHECKPOINT_MS: Millis = 60;
/// The longest pause between two moves of a replica to another log directory.
const MOVE_PAUSE_MS: Millis = 80;

enum AnyClient {
    Producer(Producer),
    Consumer(Consumer),
    Admin(Admin),
    Member(Box<Member>),
    Auditor(Auditor),
}

impl AnyClient {
    fn client(&mut self) -> &mut dyn Client {
        match self {
            AnyClient::Producer(client) => client,
            AnyClient::Consumer(client) => client,
            AnyClient::Admin(client) => client,
            AnyClient::Member(client) => &mut **client,
            AnyClient::Auditor(client) => client,
        }
    }
}

#[derive(Default)]
struct Conn {
    id: u64,
    next_slot: u64,
    next_reply: u64,
    /// Responses that wait for earlier ones. `None` for requests without a response.
    ready: BTreeMap<u64, Option<Vec<u8>>>,
    /// Which slots are produce requests with acks=all.
    acks_all: BTreeMap<u64, ()>,
    to_node_at: Millis,
    to_client_at: Millis,
}

enum Event {
    Frame { client: usize, conn: u64, slot: u64, bytes: Vec<u8> },
    Reply { client: usize, conn: u64, bytes: Vec<u8> },
    Wake { client: usize, conn: u64 },
    Storage(StorageEvent),
    MoveReplica,
    Capacity(Option<u64>),
    Connect(usize),
    Gone(u64),
}

/// Statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Hash of all responses to clients, in order.
    pub fingerprint: u64,
    /// Records acknowledged.
    pub acks: u64,
    /// Records read.
    pub reads: u64,
    pub crashes: u64,
    /// Assignments received by members.
    pub assignments: u64,
    /// Offsets committed, or acknowledged by share consumers.
    pub commits: u64,
    /// Transactions committed.
    pub transactions: u64,
    /// Aborted records that `read_committed` consumers dropped.
    pub dropped: u64,
    /// Records of a share group that are in its dead-letter topic.
    pub dead_letters: u64,
    /// Checked deliveries of a share group that waits.
    pub waits: WaitChecks,
    /// Segments uploaded to the remote store.
    pub uploads: u64,
    /// Ranged reads from the remote store.
    pub remote_reads: u64,
    /// The longest recovery time of a cluster after all faults healed, in milliseconds.
    pub slowest_ms: u64,
}

pub struct World {
    rng: Rng,
    shape: Shape,
    now: Millis,
    node: Engine,
    store: Option<Storage>,
    disks: Vec<MemoryDisk>,
    events: BTreeMap<(Millis, u64), Event>,
    event_count: u64,
    clients: Vec<(AnyClient, Option<Conn>)>,
    topics: Vec<Topic>,
    oracle: Oracle,
    next_conn: u64,
    busy: bool,
    stopped: bool,
    /// A log directory failure was reported to the node.
    dir_failed: bool,
    /// Topics cannot be changed until the next start.
    metadata_offline: bool,
    /// A log could not be opened.
    log_closed: bool,
    /// The second disk is not mounted in this run of the node.
    unmounted: bool,
    /// The disk on which a sync is to fail in this run of the node, and the number of that sync.
    failing_sync: Option<(MemoryDisk, u64)>,
    summary: Summary,
    /// The broker's settings.
    settings: String,
    /// Group members are paused.
    silent: bool,
    /// Group members do not commit.
    commits_paused: bool,
    /// Slowdown factor for the timing of group members.
    pace: Millis,
    /// Maximum uptime of the node between restarts, in milliseconds.
    uptime_ms_max: Millis,
}

/// How much a run prints.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verbosity {
    Quiet,
    /// A trace of every event.
    Trace,
}

const SETTINGS: &str = "node.id=1\nauto.create.topics.enable=false\nlog.retention.check.interval.ms=50\n\
    metadata.log.max.record.bytes.between.snapshots=1000\n";
const CLUSTER_ID: Uuid = Uuid([7; 16]);

impl World {
    fn new(seed: u64) -> World {
        let mut rng = Rng::new(seed);
        let shape = Shape::new(seed, &mut rng);
        let disks: Vec<MemoryDisk> = (0..=rng.below(2)).map(|_| MemoryDisk::new()).collect();
        let mut topics = Vec::new();
        let mut clients = vec![(AnyClient::Admin(Admin::default()), None)];
        for index in 0..=rng.below(2) as usize {
            let durability = if rng.one_in(4) { Durability::PageCache } else { Durability::Disk };
            let cleanup = if rng.one_in(4) { Cleanup::Compact } else { Cleanup::Delete };
            let partitions = 1 + rng.below(2);
            topics.push(Topic {
                configs: Vec::new(),
                name: format!("topic-{index}"),
                id: None,
                partitions,
                replicas: 1,
                durability,
                cleanup,
            });
            for partition in 0..partitions {
                for _ in 0..=rng.below(2) {
                    let id = clients.len();
                    let producer = match rng.below(5) {
                        0 => Producer::plain(id, index, partition, 0),
                        1 => Producer::plain(id, index, partition, 1),
                        2 => Producer::plain(id, index, partition, -1),
                        _ => Producer::idempotent(id, index, partition),
                    };
                    clients.push((AnyClient::Producer(producer), None));
                }
                clients.push((AnyClient::Consumer(Consumer::new(index, partition)), None));
            }
        }
        World::of(rng, shape, disks, topics, clients, SETTINGS.to_owned())
    }

    fn of(
        mut rng: Rng,
        shape: Shape,
        disks: Vec<MemoryDisk>,
        topics: Vec<Topic>,
        clients: Vec<(AnyClient, Option<Conn>)>,
        settings: String,
    ) -> World {
        let node = Engine::new(node_config(&parse_settings(&settings), CLUSTER_ID, [rng.bits(), rng.bits()]));
        World {
            rng,
            shape,
            now: 1_000_000,
            node,
            store: None,
            disks,
            events: BTreeMap::new(),
            event_count: 0,
            clients,
            topics,
            oracle: Oracle::default(),
            next_conn: 0,
            busy: true,
            stopped: false,
            dir_failed: false,
            metadata_offline: false,
            log_closed: false,
            unmounted: false,
            failing_sync: None,
            summary: Summary::default(),
            settings,
            silent: false,
            commits_paused: false,
            pace: 1,
            uptime_ms_max: 250,
        }
    }

    fn connect(&mut self, client: usize) {
        self.next_conn += 1;
        self.clients[client].1 = Some(Conn { id: self.next_conn, ..Conn::default() });
        let at = self.now + self.rng.below(5);
        self.at(at, Event::Wake { client, conn: self.next_conn });
    }

    /// Handles a connection closed by the node. That is allowed only for acks=0, which has no other way to report an
    /// error.
    fn closed(&mut self, id: u64, reason: &str) {
        let found = self.clients.iter_mut().position(|(_, conn)| conn.as_ref().is_some_and(|conn| conn.id == id));
        let Some(client) = found else { return };
        let (any_client, conn) = &mut self.clients[client];
        if !matches!(any_client, AnyClient::Producer(producer) if producer.wants_no_reply()) {
            let name = any_client.client().name();
            self.oracle.violated(format!("the connection of {name} was closed: {reason}"));
            return;
        }
        *conn = None;
        any_client.client().disconnected();
        self.at(self.now, Event::Gone(id));
        let again = self.now + 1 + self.rng.below(20);
        self.at(again, Event::Connect(client));
    }

    fn is_frozen(&self) -> bool {
        self.disks.iter().any(MemoryDisk::is_frozen)
    }

    fn is_offline_or_frozen(&self) -> bool {
        self.is_frozen() || self.store.as_ref().is_none_or(Storage::has_offline_dir)
    }

    fn at(&mut self, time: Millis, event: Event) {
        self.event_count += 1;
        self.events.insert((time.max(self.now), self.event_count), event);
    }

    /// Processes all events of the next instant. Returns false if that instant is after `until` or a disk is frozen.
    fn pass(&mut self, until: Millis) -> bool {
        if self.is_frozen() {
            return false;
        }
        assert!(self.event_count < EVENTS_MAX, "livelock: too many events");
        let next = self.events.first_key_value().map(|((at, _), _)| *at);
        let deadline = self.node.deadline().map(|at| at.max(self.now));
        let Some(at) = next.into_iter().chain(deadline).min().filter(|at| *at <= until) else { return false };
        self.now = at;
        if deadline == Some(at) {
            self.event_count += 1;
            self.step(Input::Tick);
        }
        while let Some(entry) = self.events.first_entry()
            && entry.key().0 <= at
        {
            let event = entry.remove();
            self.handle_event(event);
            if self.is_frozen() {
                return false;
            }
        }
        self.flush_appends();
        !self.is_frozen()
    }

    /// Ends the pass and writes its appends.
    fn flush_appends(&mut self) {
        if let Some(store) = &mut self.store {
            store.end_pass(self.now);
        }
        self.after_step();
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Frame { client, conn, slot, bytes } => {
                if self.clients[client].1.as_ref().is_some_and(|c| c.id == conn) {
                    let peer = Peer { listener: 0, host: "127.0.0.1".to_owned() };
                    self.step(Input::Frame { conn: ConnId(conn), slot, peer: &peer, bytes: &bytes, summary: None });
                }
            }
            Event::Reply { client, conn, bytes } => self.call(client, conn, |client, cx| client.reply(cx, &bytes)),
            Event::Wake { client, conn } => self.call(client, conn, |client, cx| client.act(cx)),
            Event::Storage(event) => {
                self.flush_appends();
                if let Some(store) = &mut self.store {
                    store.handle(self.now, event, &mut self.rng);
                }
                self.after_step();
            }
            Event::MoveReplica if self.busy => {
                if let Some(bytes) = self.store.as_ref().and_then(|store| store.move_request(&mut self.rng)) {
                    self.next_conn += 1;
                    let peer = Peer { listener: 0, host: "127.0.0.1".to_owned() };
                    self.step(Input::Frame {
                        conn: ConnId(self.next_conn),
                        slot: 0,
                        peer: &peer,
                        bytes: &bytes,
                        summary: None,
                    });
                    self.at(self.now + 1, Event::Gone(self.next_conn));
                }
                let next = self.now + 1 + self.rng.below(MOVE_PAUSE_MS * self.pace);
                self.at(next, Event::MoveReplica);
            }
            Event::MoveReplica => {}
            Event::Connect(client) => self.connect(client),
            Event::Gone(conn) => self.step(Input::Disconnected { conn: ConnId(conn) }),
            Event::Capacity(bytes) => self.disks.iter().for_each(|disk| disk.set_capacity(bytes)),
        }
    }

    fn step(&mut self, input: Input<'_>) {
        let mut effects = Vec::new();
        self.node.step(self.now, input, &mut effects);
        self.node.check_invariants();
        self.perform(effects);
        // Vary the number of steps per pass.
        if self.rng.one_in(3) {
            self.flush_appends();
        } else {
            self.after_step();
        }
    }

    fn perform(&mut self, effects: Vec<Effect<'_>>) {
        let mut again = Vec::new();
        for effect in effects {
            let Some(store) = &mut self.store else { return };
            self.oracle.trace(|| format!("{}   {}", self.now, brief(&effect)));
            match store.submit(self.now, effect) {
                None => {}
                Some(Effect::Reply { conn, slot, chunks, .. }) => self.replied(conn.0, slot, chunks),
                Some(Effect::Stopped) => self.stopped = true,
                Some(Effect::Fatal { .. }) => self.metadata_offline = true,
                Some(Effect::Note { message, .. }) => {
                    self.metadata_offline |= message.starts_with("the metadata log is offline");
                }
                Some(Effect::Close { conn, reason, .. }) => self.closed(conn.0, &reason),
                Some(Effect::Again { conn, slot, peer, bytes }) => again.push((conn, slot, peer, bytes)),
                Some(_) => {}
            }
        }
        for (conn, slot, peer, bytes) in again {
            self.step(Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None });
        }
    }

    /// Delivers storage's inputs to the node, and schedules its jobs.
    fn after_step(&mut self) {
        loop {
            let Some(store) = &mut self.store else { return };
            store.set_ready(self.node.status().is_ready());
            store.take_log_events().for_each(|line| self.oracle.trace(|| format!("{} {line}", self.now)));
            let inputs = store.take_inputs();
            for (at, event) in store.schedule(self.now, 0, &mut self.rng) {
                self.at(at, Event::Storage(event));
            }
            if inputs.is_empty() {
                return;
            }
            for input in inputs {
                self.oracle.trace(|| format!("{} {input:?}", self.now));
                match &input {
                    // A log that could not be opened, for lack of space, stays closed until the next start.
                    Input::Opened { result: Err(_), .. } => self.log_closed = true,
                    Input::Opened { log, result: Ok(opened), .. } if opened.damaged => {
                        self.oracle.violated(format!("{log:?} lacks records below its recovery point"));
                    }
                    Input::DirFailed { .. } => self.dir_failed = true,
                    _ => {}
                }
                let mut effects = Vec::new();
                self.node.step(self.now, input, &mut effects);
                self.perform(effects);
            }
            if let Some(store) = &mut self.store {
                store.end_pass(self.now);
            }
        }
    }

    /// Queues a response. Responses on a connection are sent in request order.
    fn replied(&mut self, id: u64, slot: u64, chunks: Vec<Chunk>) {
        let bytes = chunks.iter().map(|chunk| match (chunk, &mut self.store) {
            (Chunk::Bytes(bytes), _) => bytes.clone(),
            (Chunk::Range(range), Some(store)) => store.read(range),
            (Chunk::Range(_), None) => Vec::new(),
        });
        let bytes: Vec<u8> = bytes.collect::<Vec<_>>().concat();
        let found = self.clients.iter().position(|(_, conn)| conn.as_ref().is_some_and(|conn| conn.id == id));
        let Some(client) = found else { return };
        let delay = self.rng.below(4);
        let has_failed_dir = self.dir_failed && self.disks.len() == 1;
        let Some(conn) = &mut self.clients[client].1 else { return };
        if has_failed_dir && conn.acks_all.remove(&slot).is_some() && !is_refusal(&bytes) {
            self.oracle.violated("an acks=all request succeeded after a failed sync".to_owned());
        }
        let before = conn.ready.insert(slot, Some(bytes).filter(|bytes| !bytes.is_empty()));
        assert!(before.is_none() && slot >= conn.next_reply, "two responses to one request");
        let mut leaving = Vec::new();
        while let Some(reply) = conn.ready.remove(&conn.next_reply) {
            conn.next_reply += 1;
            conn.to_client_at = conn.to_client_at.max(self.now + delay);
            leaving.extend(reply.map(|bytes| (conn.to_client_at, bytes)));
        }
        for (at, bytes) in leaving {
            for byte in &bytes {
                self.summary.fingerprint = (self.summary.fingerprint ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
            }
            self.at(at, Event::Reply { client, conn: id, bytes });
        }
    }

    fn call(&mut self, client: usize, id: u64, act: impl FnOnce(&mut dyn Client, &mut Cx<'_>)) {
        let (any_client, conn) = &mut self.clients[client];
        let Some(conn) = conn.as_mut().filter(|conn| conn.id == id) else { return };
        if self.silent && matches!(any_client, AnyClient::Member(_)) {
            return;
        }
        let mut cx = Cx {
            now: self.now,
            rng: &mut self.rng,
            oracle: &mut self.oracle,
            topics: &mut self.topics,
            busy: self.busy,
            commits_paused: self.commits_paused,
            pace: self.pace,
            frames: Vec::new(),
            wake_in: None,
            hang_up: None,
            wrong_node: false,
            stale_leader: false,
            began_late: false,
        };
        act(any_client.client(), &mut cx);
        let (frames, wake_in, hang_up) = (cx.frames, cx.wake_in, cx.hang_up);
        if let Some(again_in) = hang_up {
            any_client.client().disconnected();
            self.clients[client].1 = None;
            self.at(self.now, Event::Gone(id));
            self.at(self.now + again_in, Event::Connect(client));
            return;
        }
        let mut leaving = Vec::new();
        for bytes in frames {
            conn.to_node_at = conn.to_node_at.max(self.now + self.rng.below(4));
            if is_produce_to_all(&bytes) {
                conn.acks_all.insert(conn.next_slot, ());
            }
            leaving.push((conn.to_node_at, conn.next_slot, bytes));
            conn.next_slot += 1;
        }
        for (at, slot, bytes) in leaving {
            self.at(at, Event::Frame { client, conn: id, slot, bytes });
        }
        if let Some(wake_in) = wake_in {
            self.at(self.now + wake_in.max(1), Event::Wake { client, conn: id });
        }
    }
}

/// Formats an effect on one line.
pub fn brief(effect: &Effect<'_>) -> String {
    let mut text = match effect {
        Effect::Append { log, base_offset, .. } => format!("Append {log:?} at {base_offset}"),
        Effect::Reply { conn, slot, .. } => format!("Reply {conn:?} {slot}"),
        Effect::Send { node, channel, frame } => format!("Send {channel:?} to {node}: key {:?}", &frame[..2]),
        other => format!("{other:?}"),
    };
    text.truncate(160);
    text
}

/// Whether a frame is a Produce request with acks=all. Assumes a flexible header, a three-letter client id and no
/// transactional id.
fn is_produce_to_all(frame: &[u8]) -> bool {
    frame[..2] == [0, 0] && frame[15..17] == [0xff, 0xff]
}

fn is_refusal(reply: &[u8]) -> bool {
    let response: ProduceResponse<'_> = crate::client::read(reply, 13);
    response.responses.iter().flat_map(|topic| &topic.partition_responses).all(|part| part.error_code != 0)
}
