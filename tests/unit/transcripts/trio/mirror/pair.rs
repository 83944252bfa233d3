//! A source, a target, and the connections of the target's mirror. Each cluster has its own clock: a request to one of
//! them leaves the other and the connections between them standing still.

use super::requests::{self, Log};
use crate::trio::transactions::producer::result_of;
use crate::trio::world::{World, call};
use kq::api::Api;
use kq::api::alter_mirror::{AlterMirror, AlterMirrorRequest, MirrorAction, MirrorSetting, MirrorSkip};
use kq::api::describe_mirrors::*;
use kq::api::fetch::{Fetch, PartitionData};
use kq::mirror::check_response;
use kq_base::record::{BatchHeader, batches};
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId, Offset, Uuid};
use kq_base::wire::header::{RequestHeader, decode_response, encode_response};
use kq_base::wire::{Message, Reader, Records, Writer};
use kq_step::{Input, SourceEvent, SourceId, SourceRequest};
use std::collections::BTreeMap;

pub const NAME: &str = "old";
/// Long enough for several syncs and reports.
pub const SYNC_MS: Millis = 3_000;
const STEP_MS: Millis = 10;

pub type Settings<'a> = &'a [(&'static str, &'static str)];
/// Changes a response frame of the given version.
type Rewrite = Box<dyn FnMut(i16, Vec<u8>) -> Vec<u8>>;

/// How the source looks from the target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Network {
    Up,
    Refusing,
    /// Responses wait.
    Silent,
}

/// A request of the mirror.
pub struct Sent {
    /// The target's time.
    pub at: Millis,
    pub key: i16,
    pub version: i16,
    frame: Vec<u8>,
}

struct Connection {
    /// `None` if it was refused.
    conn: Option<ConnId>,
    /// The index of the request in flight.
    request: Option<usize>,
}

pub struct Pair {
    pub source: World,
    pub target: World,
    pub network: Network,
    pub sent: Vec<Sent>,
    /// By the node, the number of its starts, and its id for the connection.
    connections: BTreeMap<(NodeId, u64, SourceId), Connection>,
    rewrites: BTreeMap<i16, Rewrite>,
}

pub fn start_cluster(ids: &[NodeId], properties: &str, id: u8) -> World {
    let mut world = World::with_cluster_id(ids, properties, Uuid([id; 16]));
    world.await_ready(ids);
    world
}

pub fn settings(pairs: Settings<'_>) -> Vec<MirrorSetting<'static>> {
    pairs.iter().map(|&(name, value)| MirrorSetting { name: name.into(), value: Some(value.into()) }).collect()
}

pub fn request(action: MirrorAction) -> AlterMirrorRequest<'static> {
    AlterMirrorRequest { name: NAME.into(), action: action as i8, ..Default::default() }
}

pub fn create_request(more: Settings<'_>) -> AlterMirrorRequest<'static> {
    let base = [("bootstrap.servers", "n1:9092,n2:9092"), ("sync.interval.ms", "500")];
    AlterMirrorRequest { settings: settings(&[&base[..], more].concat()), ..request(MirrorAction::Create) }
}

impl Sent {
    pub fn decode<'a, M: Message<'a>>(&'a self) -> Option<M> {
        if self.key != M::KEY {
            return None;
        }
        let mut reader = Reader::new(&self.frame[4..]);
        RequestHeader::decode(&mut reader, self.version >= M::FLEXIBLE_FROM).expect("a header");
        Some(M::read(&self.frame[4 + reader.position()..], self.version).expect("a valid request"))
    }
}

impl Pair {
    /// Two clusters with the same node ids. The source has the topic `t`.
    pub fn new(ids: &[NodeId]) -> Pair {
        Pair::with_properties(ids, "", "")
    }

    pub fn with_properties(ids: &[NodeId], of_source: &str, of_target: &str) -> Pair {
        let mut source = start_cluster(ids, of_source, 2);
        source.create_on("t", ids, &[]);
        Pair::between(source, start_cluster(ids, of_target, 3))
    }

    pub fn between(source: World, target: World) -> Pair {
        let connections = BTreeMap::new();
        let rewrites = BTreeMap::new();
        Pair { source, target, network: Network::Up, sent: Vec::new(), connections, rewrites }
    }

    /// A pair whose mirror has copied these values of `t`.
    pub fn mirroring(ids: &[NodeId], values: &[&str]) -> Pair {
        let mut pair = Pair::new(ids);
        pair.write(values);
        pair.create(&[]);
        pair.await_copy("t");
        pair
    }

    /// Writes one batch for each value to `t` at the source.
    pub fn write(&mut self, values: &[&str]) {
        for value in values {
            requests::write(&mut self.source, "t", value).expect("an accepted record");
        }
    }

    /// Changes the source's responses of one API from now on, as another broker or a faulty network would.
    pub fn rewrite<A: Api + 'static>(&mut self, mut change: impl FnMut(&mut A::Response<'static>) + 'static) {
        let rewrite = move |version: i16, frame: Vec<u8>| {
            let frame: &'static [u8] = frame.leak();
            let is_flexible = version >= <A::Response<'static> as Message<'static>>::FLEXIBLE_FROM;
            let mut reader = Reader::new(frame);
            let correlation_id = decode_response(&mut reader, A::KEY, is_flexible).expect("a header");
            let body = &frame[reader.position()..];
            let mut response = <A::Response<'static> as Message<'static>>::read(body, version).expect("a response");
            change(&mut response);
            let mut writer = Writer::new();
            encode_response(&mut writer, A::KEY, correlation_id, is_flexible);
            response.write(&mut writer, version);
            writer.into_bytes()
        };
        self.rewrites.insert(A::KEY, Box::new(rewrite));
    }

    /// Changes each fetched batch.
    pub fn rewrite_batches(&mut self, mut change: impl FnMut(BatchHeader, &mut Vec<u8>) + 'static) {
        self.rewrite_partitions(move |data| {
            let mut changed = Vec::new();
            for batch in batches(data.records.as_ref().map_or(&[][..], Records::bytes)) {
                let (header, bytes) = batch.expect("a batch");
                let mut bytes = bytes.to_vec();
                change(header, &mut bytes);
                changed.extend(bytes);
            }
            data.records = Some(Records::Bytes(changed.into()));
        });
    }

    pub fn rewrite_partitions(&mut self, mut change: impl FnMut(&mut PartitionData<'static>) + 'static) {
        self.rewrite::<Fetch>(move |response| {
            response.responses.iter_mut().flat_map(|topic| &mut topic.partitions).for_each(&mut change);
        });
    }

    /// Makes the source report this many records beyond those that it serves, as with a backlog.
    pub fn fall_behind(&mut self, records: Offset) {
        self.rewrite_partitions(move |data| data.high_watermark += records);
    }

    pub fn end_rewrites(&mut self) {
        self.rewrites.clear();
    }

    /// Replaces the source by another cluster at the same addresses.
    pub fn replace_source(&mut self, source: World) {
        self.source = source;
        self.connections.values_mut().for_each(|connection| connection.conn = None);
    }

    /// Runs both clusters and the connections between them.
    pub fn run(&mut self, ms: Millis) {
        for _ in 0..ms / STEP_MS {
            let is_quiet = (0..10_000).any(|_| !self.exchange());
            assert!(is_quiet, "the mirror sends requests without a pause: {:#?}", self.target.log_lines);
            self.source.run(STEP_MS, |_| false);
            self.target.run(STEP_MS, |_| false);
        }
    }

    /// Carries out the nodes' requests and delivers one event. Returns whether there was one.
    fn exchange(&mut self) -> bool {
        let running = self.target.running();
        for (node, starts) in running.iter().copied() {
            for request in self.target.take_source_requests(node) {
                self.perform((node, starts), request);
            }
        }
        self.source.run(0, |_| false);
        let keys: Vec<_> = self.connections.keys().copied().collect();
        for key in keys {
            let (node, starts, id) = key;
            let conn = self.connections[&key].conn;
            let is_open = self.network != Network::Refusing && conn.is_some_and(|conn| self.source.is_open(conn));
            if !running.contains(&(node, starts)) {
                self.close(key);
            } else if !is_open {
                self.close(key);
                self.deliver(node, id, SourceEvent::Lost { reason: "connection refused".to_owned() });
                return true;
            } else if let Some(conn) = conn.filter(|conn| self.network == Network::Up && self.source.has_reply(*conn)) {
                let request = self.connections.get_mut(&key).and_then(|connection| connection.request.take());
                let sent = &self.sent[request.expect("a request in flight")];
                let mut bytes = self.source.next_frame(conn).expect("a response");
                if let Some(rewrite) = self.rewrites.get_mut(&sent.key) {
                    bytes = rewrite(sent.version, bytes);
                }
                let check = check_response(&sent.frame, &bytes);
                self.deliver(node, id, SourceEvent::Response { bytes: &bytes, check });
                return true;
            }
        }
        false
    }

    fn perform(&mut self, (node, starts): (NodeId, u64), request: SourceRequest) {
        match request {
            SourceRequest::Connect { id, host, .. } => {
                let to = self.source.running().into_iter().map(|(to, _)| to).find(|to| host == format!("n{to}"));
                let to = to.filter(|to| self.source.is_ready(*to) && self.network != Network::Refusing);
                let conn = to.map(|to| requests::connect_as(&mut self.source, to, "mirror"));
                self.connections.insert((node, starts, id), Connection { conn, request: None });
            }
            SourceRequest::Send { id, frame } => {
                let connection = self.connections.get_mut(&(node, starts, id)).expect("an open connection");
                assert!(connection.request.replace(self.sent.len()).is_none(), "two requests in flight on {id:?}");
                if let Some(conn) = connection.conn.filter(|conn| self.source.is_open(*conn)) {
                    self.source.send_frame(conn, frame[4..].to_vec());
                }
                let (key, version, _) = RequestHeader::peek(&frame[4..]).expect("a header");
                self.sent.push(Sent { at: self.target.now, key, version, frame });
            }
            SourceRequest::Close { id } => self.close((node, starts, id)),
        }
    }

    fn close(&mut self, key: (NodeId, u64, SourceId)) {
        let conn = self.connections.remove(&key).and_then(|connection| connection.conn);
        if let Some(conn) = conn.filter(|conn| self.source.is_open(*conn)) {
            self.source.disconnect(conn);
        }
    }

    fn deliver(&mut self, node: NodeId, id: SourceId, event: SourceEvent<'_>) {
        let now = self.target.now;
        let mut effects = Vec::new();
        self.target.node(node).step(now, Input::Source { id, event }, &mut effects);
        self.target.perform(node, effects);
        self.target.run(0, |_| false);
    }

    /// Runs until `attempt` has a result, for at most 100 s.
    #[track_caller]
    pub fn until<T>(&mut self, mut attempt: impl FnMut(&mut Pair) -> Option<T>) -> T {
        for _ in 0..1_000 {
            if let Some(result) = attempt(self) {
                return result;
            }
            self.run(100);
        }
        let mirrors = self.mirrors();
        panic!("no result: {mirrors:#?}\n{:#?}", self.target.log_lines);
    }

    pub fn alter(&mut self, request: &AlterMirrorRequest<'_>) -> Result<(), ErrorCode> {
        let conn = requests::connect(&mut self.target);
        result_of(call::<AlterMirror>(&mut self.target, conn, 0, request).error_code)
    }

    #[track_caller]
    pub fn create(&mut self, more: Settings<'_>) {
        assert_eq!(self.alter(&create_request(more)), Ok(()));
    }

    #[track_caller]
    pub fn update(&mut self, pairs: Settings<'_>) {
        let request = AlterMirrorRequest { settings: settings(pairs), ..request(MirrorAction::Update) };
        assert_eq!(self.alter(&request), Ok(()));
    }

    /// Applies an action to these topics, or with none to the whole mirror.
    #[track_caller]
    pub fn act(&mut self, action: MirrorAction, topics: &[&'static str]) {
        let topics = topics.iter().map(|topic| (*topic).into()).collect();
        assert_eq!(self.alter(&AlterMirrorRequest { topics, ..request(action) }), Ok(()));
    }

    /// Resumes the first partition of `t` at a later offset.
    #[track_caller]
    pub fn skip_to(&mut self, offset: Offset) {
        let topics = vec!["t".into()];
        let skips = vec![MirrorSkip { topic: "t".into(), partition: 0, offset }];
        assert_eq!(self.alter(&AlterMirrorRequest { topics, skips, ..request(MirrorAction::Resume) }), Ok(()));
    }

    pub fn mirrors(&mut self) -> Vec<DescribedMirror<'static>> {
        let conn = requests::connect(&mut self.target);
        call::<DescribeMirrors>(&mut self.target, conn, 0, &DescribeMirrorsRequest::default()).mirrors
    }

    #[track_caller]
    pub fn status(&mut self) -> DescribedMirror<'static> {
        self.mirrors().pop().expect("a mirror")
    }

    pub fn topic(&mut self, name: &str) -> Option<DescribedMirrorTopic<'static>> {
        self.mirrors().pop()?.topics.into_iter().find(|topic| topic.name == name)
    }

    /// The status of the first partition of `t`.
    #[track_caller]
    pub fn partition(&mut self) -> DescribedMirrorPartition<'static> {
        self.topic("t").expect("a mirrored topic").partitions.remove(0)
    }

    #[track_caller]
    pub fn await_state(&mut self, topic: &str, state: &str) {
        self.until(|pair| pair.topic(topic).filter(|topic| topic.state == state));
    }

    /// Waits until a topic or its first partition has failed, and returns the reason.
    #[track_caller]
    pub fn await_failure(&mut self, topic: &str) -> String {
        self.until(|pair| {
            let topic = pair.topic(topic)?;
            topic.failure.or(topic.partitions.first()?.failure.clone()).map(String::from)
        })
    }

    /// Waits until the mirror reports a problem that contains `text`.
    #[track_caller]
    pub fn await_problem(&mut self, text: &str) {
        self.until(|pair| pair.mirrors().pop()?.problems.into_iter().find(|problem| problem.contains(text)));
    }

    /// Waits until both clusters have the same batches in a topic's first partition, and returns the copy.
    #[track_caller]
    pub fn await_copy(&mut self, topic: &str) -> Log {
        self.until(|pair| {
            let source = requests::log(&mut pair.source, topic, 0)?;
            let copy = requests::log(&mut pair.target, topic, 0)?;
            ((source.start, source.end, source.checksummed()) == (copy.start, copy.end, copy.checksummed()))
                .then_some(copy)
        })
    }

    /// The target's first partition of `t`.
    #[track_caller]
    pub fn copy(&mut self) -> Log {
        self.until(|pair| requests::log(&mut pair.target, "t", 0))
    }

    /// Promotes or fails over the whole mirror, and waits until `t` has stopped.
    #[track_caller]
    pub fn cut_over(&mut self, action: MirrorAction) {
        self.act(action, &[]);
        self.await_state("t", "stopped");
        self.run(100);
    }
}
