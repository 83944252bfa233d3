//! Scenario tests and randomized fault tests against an in-memory ZooKeeper.

use super::{ZkMetadataLog, ZkMetadataLogConfig, znodes};
use crate::rng::Rng;
use kq_base::event::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};
use kq_base::types::NodeId;
use std::collections::{BTreeMap, VecDeque};
use tree::Tree;

mod lost_metadata;
#[allow(unreachable_pub, reason = "the simulator shares the file")]
#[path = "../../../tests/sim/ensemble/tree.rs"]
mod tree;

/// A node and the messages in flight between it and ZooKeeper.
struct TestNode {
    ensemble: ZkMetadataLog,
    session: Option<i64>,
    /// No messages are delivered in either direction.
    disconnected: bool,
    requests: VecDeque<ZkRequest>,
    events: VecDeque<ZkEvent>,
    state: Vec<u8>,
    applied: u64,
    /// The last confirmed leadership check.
    confirmed: u64,
}

struct Cluster {
    tree: Tree,
    nodes: Vec<TestNode>,
    now: i64,
    /// The entry at each index, as first delivered by any node.
    decided: BTreeMap<u64, (u64, Vec<u8>)>,
    /// The state after applying all entries up to each index.
    states: BTreeMap<u64, Vec<u8>>,
    /// The test takes data from ZooKeeper. No other fault may look like that.
    may_lose_data: bool,
}

impl Cluster {
    fn new(nodes: NodeId) -> Cluster {
        let new_node = |node| TestNode {
            ensemble: ZkMetadataLog::new(ZkMetadataLogConfig { node, endpoints: Vec::new(), rack: None }, 0),
            session: None,
            disconnected: false,
            requests: VecDeque::new(),
            events: VecDeque::new(),
            state: Vec::new(),
            applied: 0,
            confirmed: 0,
        };
        Cluster {
            tree: Tree::default(),
            nodes: (1..=nodes).map(new_node).collect(),
            now: 0,
            decided: BTreeMap::new(),
            states: BTreeMap::from([(0, Vec::new())]),
            may_lose_data: false,
        }
    }

    /// Processes a node's pending work.
    fn drive(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        while let Some(ready) = node.ensemble.ready() {
            node.confirmed = node.confirmed.max(ready.confirmed);
            if let Some(snapshot) = ready.snapshot {
                assert!(snapshot.index > node.applied);
                assert_eq!(
                    self.states.get(&snapshot.index),
                    Some(&snapshot.data),
                    "snapshot at index {}",
                    snapshot.index
                );
                node.applied = snapshot.index;
                node.state = snapshot.data;
            }
            for entry in ready.committed {
                assert_eq!(entry.index, node.applied + 1, "an entry was skipped");
                node.applied = entry.index;
                node.state.extend(&entry.data);
                let decided = self.decided.entry(entry.index).or_insert((entry.term, entry.data.clone()));
                assert_eq!(*decided, (entry.term, entry.data), "conflicting entries at index {}", entry.index);
                let state = self.states.entry(entry.index).or_insert_with(|| node.state.clone());
                assert_eq!(*state, node.state);
            }
        }
        if node.ensemble.is_loaded() {
            node.ensemble.become_candidate();
        }
        if node.ensemble.wants_snapshot(600) {
            let applied = node.applied;
            let state = node.state.clone();
            node.ensemble.compact(applied, || state);
        }
        assert_eq!(node.ensemble.broken(), None);
        assert!(self.may_lose_data || node.ensemble.discontinuity().is_none(), "a loss is reported without one");
        let asks = node.ensemble.take_requests();
        if node.session.is_some() && !node.disconnected {
            node.requests.extend(asks);
        }
    }

    /// Delivers one of the node's requests to ZooKeeper.
    fn deliver_request(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        let (Some(session), Some(request)) = (node.session, node.requests.pop_front()) else { return false };
        if !self.tree.is_alive(session) {
            return true;
        }
        let event = self.tree.ask(session, &request);
        // Watch events are delivered before any later response.
        for (session, path) in self.tree.take_fired() {
            if let Some(node) = self.nodes.iter_mut().find(|node| node.session == Some(session)) {
                node.events.push_back(ZkEvent::Changed { path });
            }
        }
        self.nodes[at].events.extend(event);
        true
    }

    fn deliver_event(&mut self, at: usize) -> bool {
        let Some(event) = self.nodes[at].events.pop_front() else { return false };
        let now = self.now;
        self.nodes[at].ensemble.handle_event(now, event);
        self.drive(at);
        true
    }

    /// Connects to ZooKeeper, resuming the previous session if it is still alive.
    fn connect(&mut self, at: usize) {
        let session = match self.nodes[at].session.filter(|session| self.tree.is_alive(*session)) {
            Some(session) => session,
            None => {
                if self.nodes[at].session.is_some() {
                    self.nodes[at].ensemble.handle_event(self.now, ZkEvent::Expired);
                }
                self.tree.open()
            }
        };
        let node = &mut self.nodes[at];
        node.session = Some(session);
        node.disconnected = false;
        node.ensemble.take_requests();
        let now = self.now;
        node.ensemble.handle_event(now, ZkEvent::Session { id: session });
        self.drive(at);
    }

    /// Breaks the connection. `done` of the in-flight requests still reach ZooKeeper, but no response comes back.
    fn disconnect(&mut self, at: usize, done: usize) {
        for _ in 0..done {
            self.deliver_request(at);
        }
        let node = &mut self.nodes[at];
        node.requests.clear();
        node.events.clear();
        node.disconnected = true;
        let now = self.now;
        node.ensemble.handle_event(now, ZkEvent::Silence);
        self.drive(at);
    }

    /// Expires a session without notifying its node.
    fn expire(&mut self, at: usize) {
        if let Some(session) = self.nodes[at].session {
            self.tree.expire(session);
            for (session, path) in self.tree.take_fired() {
                if let Some(node) = self.nodes.iter_mut().find(|node| node.session == Some(session)) {
                    node.events.push_back(ZkEvent::Changed { path });
                }
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..200 {
            self.now += 1_000;
            let mut progressed = false;
            for at in 0..self.nodes.len() {
                let now = self.now;
                if self.nodes[at].ensemble.deadline().is_some_and(|due| due <= now) {
                    self.nodes[at].ensemble.tick(now);
                }
                self.drive(at);
                while !self.nodes[at].disconnected && (self.deliver_request(at) || self.deliver_event(at)) {
                    progressed = true;
                }
            }
            if !progressed && self.nodes.iter().all(|node| node.ensemble.deadline().is_none()) {
                return;
            }
        }
        panic!("the nodes did not settle: {:?}", self.nodes.iter().map(|node| &node.ensemble).collect::<Vec<_>>());
    }

    fn data(&self, path: &str) -> Option<&[u8]> {
        self.tree.nodes.get(path).map(|node| node.data.as_slice())
    }

    fn paths(&self) -> impl Iterator<Item = &str> {
        self.tree.nodes.keys().map(String::as_str)
    }

    fn controller(&self) -> Option<usize> {
        let active: Vec<usize> =
            (0..self.nodes.len()).filter(|at| self.nodes[*at].ensemble.active().is_some()).collect();
        assert!(active.len() < 2, "two active controllers after settling");
        active.first().copied()
    }

    fn propose(&mut self, at: usize, data: &[u8]) -> bool {
        let proposed = self.nodes[at].ensemble.propose(data).is_ok();
        self.drive(at);
        proposed
    }
}

fn started(nodes: NodeId) -> Cluster {
    let mut cluster = Cluster::new(nodes);
    (0..nodes as usize).for_each(|at| cluster.connect(at));
    cluster.settle();
    cluster
}

#[test]
fn the_first_node_becomes_the_controller_and_the_others_follow() {
    let mut cluster = started(3);
    assert_eq!(cluster.controller(), Some(0));
    assert_eq!(cluster.data("/controller_epoch"), Some(&b"1"[..]));
    assert!(cluster.nodes.iter().all(|node| node.ensemble.leader() == Some(1)));
    for word in ["a", "b", "c"] {
        assert!(cluster.propose(0, word.as_bytes()));
        cluster.settle();
    }
    assert!(cluster.nodes.iter().all(|node| node.state == b"abc"));
    assert!(cluster.nodes[1].ensemble.propose(b"x").is_err());
    let ids: Vec<&str> = cluster.paths().filter(|path| path.starts_with("/brokers/ids/")).collect();
    assert_eq!(ids, ["/brokers/ids/1", "/brokers/ids/2", "/brokers/ids/3"]);
}

#[test]
fn a_deposed_controller_cannot_write() {
    let mut cluster = started(3);
    cluster.propose(0, b"a");
    cluster.nodes[0].ensemble.confirm(4);
    cluster.settle();
    assert_eq!(cluster.nodes[0].confirmed, 4);
    // The controller is paused and its session expires.
    cluster.nodes[0].disconnected = true;
    cluster.expire(0);
    cluster.settle();
    assert_eq!(cluster.nodes[1].ensemble.leader(), Some(2));
    cluster.propose(1, b"b");
    cluster.settle();
    // It resumes and acts as the controller until it learns otherwise.
    cluster.nodes[0].disconnected = false;
    assert!(cluster.propose(0, b"x"));
    cluster.nodes[0].ensemble.confirm(5);
    cluster.settle();
    cluster.connect(0);
    cluster.settle();
    assert!(cluster.nodes.iter().all(|node| node.state == b"ab"), "{:?}", cluster.nodes[0].state);
    assert_eq!(cluster.nodes[0].confirmed, 4, "a former controller's leadership check must not be confirmed");
    assert_eq!((cluster.controller(), cluster.data("/controller_epoch")), (Some(1), Some(&b"2"[..])));
}

#[test]
fn a_write_checks_the_controller_epoch_even_in_a_live_session() {
    let mut cluster = started(2);
    let session = cluster.tree.open();
    let delete = ZkOp::Remove { path: "/controller".into() };
    let raise = ZkOp::Set { path: "/controller_epoch".into(), data: b"9".to_vec(), version: -1 };
    cluster.propose(0, b"x");
    cluster.tree.ask(session, &ZkRequest::Write { id: 1, changes: vec![delete, raise] });
    cluster.settle();
    assert_eq!(cluster.decided.len(), 0, "the proposal from epoch 1 must be rejected");
    assert!(cluster.controller().is_some());
    assert_eq!(cluster.data("/controller_epoch"), Some(&b"10"[..]));
}

#[test]
fn the_log_continues_after_a_chunk_that_was_written_again() {
    let mut cluster = started(2);
    assert!(cluster.propose(0, b"x"));
    cluster.settle();
    let path = znodes::log_path(1);
    let copy = ZkOp::Set { data: cluster.data(&path).unwrap().to_vec(), path, version: -1 };
    let session = cluster.tree.open();
    cluster.tree.ask(session, &ZkRequest::Write { id: 1, changes: vec![copy] });

    assert!(cluster.propose(0, b"y"));
    cluster.settle();
    assert_eq!((cluster.decided.len(), cluster.controller()), (2, Some(0)));
}

#[test]
fn a_write_with_a_lost_response_is_found_in_the_log() {
    let mut cluster = started(2);
    for done in [0, 1] {
        assert!(cluster.propose(0, b"a"));
        cluster.disconnect(0, done);
        assert_eq!((cluster.nodes[0].ensemble.active(), cluster.nodes[0].ensemble.leader()), (None, None));
        cluster.connect(0);
        cluster.settle();
        assert_eq!(cluster.controller(), Some(0));
        assert_eq!(cluster.nodes[0].state.len(), done);
    }
    // The same applies to a lost election response.
    let mut cluster = Cluster::new(1);
    cluster.connect(0);
    while !cluster.nodes[0]
        .requests
        .iter()
        .any(|request| matches!(request, ZkRequest::Write { changes, .. } if changes.len() == 2))
    {
        assert!(cluster.deliver_request(0) || cluster.deliver_event(0));
    }
    cluster.disconnect(0, 100);
    cluster.connect(0);
    cluster.settle();
    assert_eq!((cluster.controller(), cluster.data("/controller_epoch")), (Some(0), Some(&b"1"[..])));
}

#[test]
fn the_controller_detects_expired_broker_sessions() {
    let mut cluster = started(3);
    cluster.nodes[0].ensemble.watch_brokers([1, 2, 3].into_iter());
    cluster.settle();
    assert_eq!(cluster.nodes[0].ensemble.take_gone(), [0; 0]);
    for _ in 0..2 {
        cluster.expire(1);
        cluster.settle();
        assert_eq!(cluster.nodes[0].ensemble.take_gone(), [2]);
        cluster.connect(1);
        cluster.settle();
        assert_eq!(cluster.nodes[0].ensemble.take_gone(), [0; 0]);
    }
    cluster.nodes[1].ensemble.watch_brokers([1, 3].into_iter());
    cluster.expire(2);
    cluster.settle();
    assert_eq!(cluster.nodes[1].ensemble.take_gone(), [0; 0], "only the controller watches brokers");
}

#[test]
fn a_stopping_controller_resigns() {
    let mut cluster = started(2);
    cluster.nodes[0].ensemble.hand_over();
    cluster.settle();
    assert_eq!((cluster.controller(), cluster.nodes[0].ensemble.leader()), (Some(1), Some(2)));
}

#[test]
fn a_snapshot_replaces_the_log() {
    let mut cluster = started(2);
    for _ in 0..200 {
        cluster.propose(0, &[b'x'; 20]);
        cluster.settle();
    }
    let left = cluster.paths().filter(|path| path.starts_with("/kq/log/")).count();
    assert!(left < 50, "{left} chunks remain");
    let snapshots = cluster.paths().filter(|path| path.starts_with("/kq/snapshot/")).count();
    assert_eq!(snapshots, 1);
    let mut late = Cluster::new(3).nodes.pop().unwrap();
    late.ensemble.take_requests();
    cluster.nodes.push(late);
    cluster.connect(2);
    cluster.settle();
    assert_eq!(cluster.nodes[2].state, cluster.nodes[0].state);
    assert_eq!(cluster.nodes[2].state.len(), 4_000);
}

#[test]
fn a_large_entry_is_written_in_chunks() {
    let mut cluster = started(2);
    let large: Vec<u8> = (0..1_500_000u32).map(|at| at as u8).collect();
    cluster.propose(0, &large);
    cluster.settle();
    assert!(cluster.nodes.iter().all(|node| node.applied == 3 && node.state == large));
    // The controller dies between two chunks, so the entry is discarded.
    cluster.propose(0, &large);
    cluster.disconnect(0, 1);
    cluster.expire(0);
    cluster.settle();
    assert_eq!((cluster.controller(), cluster.nodes[1].applied), (Some(1), 4));
    cluster.propose(1, b"b");
    cluster.connect(0);
    cluster.settle();
    let expected = [&large[..], b"b"].concat();
    assert!(cluster.nodes.iter().all(|node| node.applied == 5 && node.state == expected));
}

#[test]
fn an_unreadable_entry_stops_the_node() {
    let mut cluster = started(1);
    let session = cluster.tree.open();
    let bad = ZkOp::Make { path: znodes::log_path(1), data: b"?".to_vec(), life: ZkCreateMode::Lasting };
    cluster.tree.ask(session, &ZkRequest::Write { id: 1, changes: vec![bad] });
    let mut late = Cluster::new(2).nodes.pop().unwrap();
    late.ensemble.take_requests();
    late.ensemble.handle_event(0, ZkEvent::Session { id: session });
    let mut broken = None;
    for _ in 0..50 {
        for request in late.ensemble.take_requests() {
            if let Some(event) = cluster.tree.ask(session, &request) {
                late.ensemble.handle_event(0, event);
            }
        }
        broken = late.ensemble.broken().map(str::to_owned);
    }
    assert!(broken.expect("a fatal error").contains("/kq/log/00000000000000000001 cannot be read"));
}

/// Randomized runs: connections break with requests partly applied, sessions expire unnoticed, and messages interleave
/// arbitrarily. All nodes must deliver the same entries, and at the end there must be a controller that can append.
#[test]
fn randomized_faults() {
    for seed in 0..3_000u64 {
        let mut rng = Rng(seed);
        let mut below = |n: u64| rng.below(n);
        let mut cluster = Cluster::new(3);
        let mut number = 0u32;
        for _ in 0..400 {
            let at = below(3) as usize;
            match below(40) {
                0 => cluster.disconnect(at, below(4) as usize),
                1 => cluster.expire(at),
                2 => cluster.nodes[at].ensemble.tick(cluster.now),
                3..8 if cluster.nodes[at].disconnected || cluster.nodes[at].session.is_none() => cluster.connect(at),
                8..12 => {
                    if cluster.nodes[at].ensemble.active().is_some()
                        && cluster.nodes[at].ensemble.append_queue.is_empty()
                    {
                        number += 1;
                        cluster.propose(at, &[&number.to_be_bytes()[..], &[b'.'; 60]].concat());
                    }
                }
                12..26 => {
                    cluster.deliver_request(at);
                }
                _ => {
                    cluster.deliver_event(at);
                }
            }
            cluster.now += 30;
        }
        for at in 0..3 {
            cluster.disconnect(at, 0);
            cluster.connect(at);
        }
        cluster.settle();
        let controller = cluster.controller().unwrap_or_else(|| panic!("seed {seed}: no controller"));
        assert!(cluster.propose(controller, b"the end"), "seed {seed}");
        cluster.settle();
        let first = cluster.nodes[0].state.clone();
        assert!(first.ends_with(b"the end"), "seed {seed}");
        assert!(cluster.nodes.iter().all(|node| node.state == first), "seed {seed}");
    }
}
