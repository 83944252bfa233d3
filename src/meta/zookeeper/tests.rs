//! Scenario tests and randomized fault tests against an in-memory ZooKeeper.

use super::{ZkMetadataLog, ZkMetadataLogConfig, znodes};
use crate::event::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};
use crate::rng::Rng;
use crate::types::NodeId;
use std::collections::{BTreeMap, VecDeque};
use tree::Tree;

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

struct World {
    tree: Tree,
    nodes: Vec<TestNode>,
    now: i64,
    /// The entry at each index, as first delivered by any node.
    decided: BTreeMap<u64, (u64, Vec<u8>)>,
    /// The state after applying all entries up to each index.
    states: BTreeMap<u64, Vec<u8>>,
}

impl World {
    fn new(nodes: NodeId) -> World {
        let seat = |node| TestNode {
            ensemble: ZkMetadataLog::new(ZkMetadataLogConfig { node, endpoints: Vec::new(), rack: None }, 0),
            session: None,
            disconnected: false,
            requests: VecDeque::new(),
            events: VecDeque::new(),
            state: Vec::new(),
            applied: 0,
            confirmed: 0,
        };
        World {
            tree: Tree::default(),
            nodes: (1..=nodes).map(seat).collect(),
            now: 0,
            decided: BTreeMap::new(),
            states: BTreeMap::from([(0, Vec::new())]),
        }
    }

    /// Processes a node's pending work.
    fn drive(&mut self, at: usize) {
        let seat = &mut self.nodes[at];
        while let Some(ready) = seat.ensemble.ready() {
            seat.confirmed = seat.confirmed.max(ready.confirmed);
            if let Some(snapshot) = ready.snapshot {
                assert!(snapshot.index > seat.applied);
                assert_eq!(
                    self.states.get(&snapshot.index),
                    Some(&snapshot.data),
                    "snapshot at index {}",
                    snapshot.index
                );
                (seat.applied, seat.state) = (snapshot.index, snapshot.data);
            }
            for entry in ready.committed {
                assert_eq!(entry.index, seat.applied + 1, "an entry was skipped");
                seat.applied = entry.index;
                seat.state.extend(&entry.data);
                let decided = self.decided.entry(entry.index).or_insert((entry.term, entry.data.clone()));
                assert_eq!(*decided, (entry.term, entry.data), "conflicting entries at index {}", entry.index);
                let state = self.states.entry(entry.index).or_insert_with(|| seat.state.clone());
                assert_eq!(*state, seat.state);
            }
        }
        if seat.ensemble.is_loaded() {
            seat.ensemble.become_candidate();
        }
        if seat.ensemble.wants_snapshot(600) {
            let (applied, state) = (seat.applied, seat.state.clone());
            seat.ensemble.compact(applied, || state);
        }
        assert_eq!(seat.ensemble.broken(), None);
        let asks = seat.ensemble.take_requests();
        if seat.session.is_some() && !seat.disconnected {
            seat.requests.extend(asks);
        }
    }

    /// Delivers one of the node's requests to ZooKeeper.
    fn deliver_request(&mut self, at: usize) -> bool {
        let seat = &mut self.nodes[at];
        let (Some(session), Some(ask)) = (seat.session, seat.requests.pop_front()) else { return false };
        if !self.tree.lives(session) {
            return true;
        }
        let event = self.tree.ask(session, &ask);
        // Watch events are delivered before any later response.
        for (session, path) in self.tree.take_fired() {
            if let Some(seat) = self.nodes.iter_mut().find(|seat| seat.session == Some(session)) {
                seat.events.push_back(ZkEvent::Changed { path });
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
        let session = match self.nodes[at].session.filter(|session| self.tree.lives(*session)) {
            Some(session) => session,
            None => {
                if self.nodes[at].session.is_some() {
                    self.nodes[at].ensemble.handle_event(self.now, ZkEvent::Expired);
                }
                self.tree.open()
            }
        };
        let seat = &mut self.nodes[at];
        (seat.session, seat.disconnected) = (Some(session), false);
        seat.ensemble.take_requests();
        let now = self.now;
        seat.ensemble.handle_event(now, ZkEvent::Session { id: session });
        self.drive(at);
    }

    /// Breaks the connection. `done` of the in-flight requests still reach ZooKeeper, but no response comes back.
    fn disconnect(&mut self, at: usize, done: usize) {
        for _ in 0..done {
            self.deliver_request(at);
        }
        let seat = &mut self.nodes[at];
        seat.requests.clear();
        seat.events.clear();
        seat.disconnected = true;
        let now = self.now;
        seat.ensemble.handle_event(now, ZkEvent::Silence);
        self.drive(at);
    }

    /// Expires a session without notifying its node.
    fn expire(&mut self, at: usize) {
        if let Some(session) = self.nodes[at].session {
            self.tree.expire(session);
            for (session, path) in self.tree.take_fired() {
                if let Some(seat) = self.nodes.iter_mut().find(|seat| seat.session == Some(session)) {
                    seat.events.push_back(ZkEvent::Changed { path });
                }
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..200 {
            self.now += 1_000;
            let mut went = false;
            for at in 0..self.nodes.len() {
                let now = self.now;
                if self.nodes[at].ensemble.deadline().is_some_and(|due| due <= now) {
                    self.nodes[at].ensemble.tick(now);
                }
                self.drive(at);
                while !self.nodes[at].disconnected && (self.deliver_request(at) || self.deliver_event(at)) {
                    went = true;
                }
            }
            if !went && self.nodes.iter().all(|seat| seat.ensemble.deadline().is_none()) {
                return;
            }
        }
        panic!("the nodes did not settle: {:?}", self.nodes.iter().map(|seat| &seat.ensemble).collect::<Vec<_>>());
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

fn started(nodes: NodeId) -> World {
    let mut world = World::new(nodes);
    (0..nodes as usize).for_each(|at| world.connect(at));
    world.settle();
    world
}

#[test]
fn the_first_one_is_the_controller_and_the_others_follow() {
    let mut world = started(3);
    assert_eq!(world.controller(), Some(0));
    assert_eq!(world.data("/controller_epoch"), Some(&b"1"[..]));
    assert!(world.nodes.iter().all(|seat| seat.ensemble.leader() == Some(1)));
    for word in ["a", "b", "c"] {
        assert!(world.propose(0, word.as_bytes()));
        world.settle();
    }
    assert!(world.nodes.iter().all(|seat| seat.state == b"abc"));
    assert!(world.nodes[1].ensemble.propose(b"x").is_err());
    let ids: Vec<&str> = world.paths().filter(|path| path.starts_with("/brokers/ids/")).collect();
    assert_eq!(ids, ["/brokers/ids/1", "/brokers/ids/2", "/brokers/ids/3"]);
}

#[test]
fn a_controller_of_the_past_changes_nothing() {
    let mut world = started(3);
    world.propose(0, b"a");
    world.nodes[0].ensemble.confirm(4);
    world.settle();
    assert_eq!(world.nodes[0].confirmed, 4);
    // The controller is paused and its session expires.
    world.nodes[0].disconnected = true;
    world.expire(0);
    world.settle();
    assert_eq!(world.nodes[1].ensemble.leader(), Some(2));
    world.propose(1, b"b");
    world.settle();
    // It resumes and acts as the controller until it learns otherwise.
    world.nodes[0].disconnected = false;
    assert!(world.propose(0, b"x"));
    world.nodes[0].ensemble.confirm(5);
    world.settle();
    world.connect(0);
    world.settle();
    assert!(world.nodes.iter().all(|seat| seat.state == b"ab"), "{:?}", world.nodes[0].state);
    assert_eq!(world.nodes[0].confirmed, 4, "a former controller's leadership check must not be confirmed");
    assert_eq!((world.controller(), world.data("/controller_epoch")), (Some(1), Some(&b"2"[..])));
}

#[test]
fn a_change_checks_the_epoch_even_in_a_session_that_lives() {
    let mut world = started(2);
    let session = world.tree.open();
    let gone = ZkOp::Remove { path: "/controller".into() };
    let raise = ZkOp::Set { path: "/controller_epoch".into(), data: b"9".to_vec(), version: -1 };
    world.propose(0, b"x");
    world.tree.ask(session, &ZkRequest::Write { id: 1, changes: vec![gone, raise] });
    world.settle();
    assert_eq!(world.decided.len(), 0, "the proposal from epoch 1 must be rejected");
    assert!(world.controller().is_some());
    assert_eq!(world.data("/controller_epoch"), Some(&b"10"[..]));
}

#[test]
fn an_answer_that_is_lost_is_found_in_the_log() {
    let mut world = started(2);
    for done in [0, 1] {
        assert!(world.propose(0, b"a"));
        world.disconnect(0, done);
        assert_eq!((world.nodes[0].ensemble.active(), world.nodes[0].ensemble.leader()), (None, None));
        world.connect(0);
        world.settle();
        assert_eq!(world.controller(), Some(0));
        assert_eq!(world.nodes[0].state.len(), done);
    }
    // The same applies to a lost election response.
    let mut world = World::new(1);
    world.connect(0);
    while !world.nodes[0]
        .requests
        .iter()
        .any(|ask| matches!(ask, ZkRequest::Write { changes, .. } if changes.len() == 2))
    {
        assert!(world.deliver_request(0) || world.deliver_event(0));
    }
    world.disconnect(0, 100);
    world.connect(0);
    world.settle();
    assert_eq!((world.controller(), world.data("/controller_epoch")), (Some(0), Some(&b"1"[..])));
}

#[test]
fn the_controller_hears_of_brokers_that_go() {
    let mut world = started(3);
    world.nodes[0].ensemble.watch_brokers([1, 2, 3].into_iter());
    world.settle();
    assert_eq!(world.nodes[0].ensemble.take_gone(), [0; 0]);
    for _ in 0..2 {
        world.expire(1);
        world.settle();
        assert_eq!(world.nodes[0].ensemble.take_gone(), [2]);
        world.connect(1);
        world.settle();
        assert_eq!(world.nodes[0].ensemble.take_gone(), [0; 0]);
    }
    world.nodes[1].ensemble.watch_brokers([1, 3].into_iter());
    world.expire(2);
    world.settle();
    assert_eq!(world.nodes[1].ensemble.take_gone(), [0; 0], "only the controller watches brokers");
}

#[test]
fn a_stopping_controller_hands_over() {
    let mut world = started(2);
    world.nodes[0].ensemble.hand_over();
    world.settle();
    assert_eq!((world.controller(), world.nodes[0].ensemble.leader()), (Some(1), Some(2)));
}

#[test]
fn a_snapshot_takes_the_place_of_the_log() {
    let mut world = started(2);
    for _ in 0..200 {
        world.propose(0, &[b'x'; 20]);
        world.settle();
    }
    let left = world.paths().filter(|path| path.starts_with("/kq/log/")).count();
    assert!(left < 50, "{left} chunks remain");
    let snapshots = world.paths().filter(|path| path.starts_with("/kq/snapshot/")).count();
    assert_eq!(snapshots, 1);
    let mut late = World::new(3).nodes.pop().unwrap();
    late.ensemble.take_requests();
    world.nodes.push(late);
    world.connect(2);
    world.settle();
    assert_eq!(world.nodes[2].state, world.nodes[0].state);
    assert_eq!(world.nodes[2].state.len(), 4_000);
}

#[test]
fn a_large_entry_goes_in_pieces() {
    let mut world = started(2);
    let large: Vec<u8> = (0..1_500_000u32).map(|at| at as u8).collect();
    world.propose(0, &large);
    world.settle();
    assert!(world.nodes.iter().all(|seat| seat.applied == 3 && seat.state == large));
    // The controller dies between two chunks, so the entry is discarded.
    world.propose(0, &large);
    world.disconnect(0, 1);
    world.expire(0);
    world.settle();
    assert_eq!((world.controller(), world.nodes[1].applied), (Some(1), 4));
    world.propose(1, b"b");
    world.connect(0);
    world.settle();
    let whole = [&large[..], b"b"].concat();
    assert!(world.nodes.iter().all(|seat| seat.applied == 5 && seat.state == whole));
}

#[test]
fn what_cannot_be_read_stops_the_node() {
    let mut world = started(1);
    let session = world.tree.open();
    let bad = ZkOp::Make { path: znodes::log_path(1), data: b"?".to_vec(), life: ZkCreateMode::Lasting };
    world.tree.ask(session, &ZkRequest::Write { id: 1, changes: vec![bad] });
    let mut late = World::new(2).nodes.pop().unwrap();
    late.ensemble.take_requests();
    late.ensemble.handle_event(0, ZkEvent::Session { id: session });
    let mut broken = None;
    for _ in 0..50 {
        for ask in late.ensemble.take_requests() {
            if let Some(event) = world.tree.ask(session, &ask) {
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
        let mut world = World::new(3);
        let mut number = 0u32;
        for _ in 0..400 {
            let at = below(3) as usize;
            match below(40) {
                0 => world.disconnect(at, below(4) as usize),
                1 => world.expire(at),
                2 => world.nodes[at].ensemble.tick(world.now),
                3..8 if world.nodes[at].disconnected || world.nodes[at].session.is_none() => world.connect(at),
                8..12 => {
                    if world.nodes[at].ensemble.active().is_some() && world.nodes[at].ensemble.append_queue.is_empty() {
                        number += 1;
                        world.propose(at, &[&number.to_be_bytes()[..], &[b'.'; 60]].concat());
                    }
                }
                12..26 => {
                    world.deliver_request(at);
                }
                _ => {
                    world.deliver_event(at);
                }
            }
            world.now += 30;
        }
        for at in 0..3 {
            world.disconnect(at, 0);
            world.connect(at);
        }
        world.settle();
        let controller = world.controller().unwrap_or_else(|| panic!("seed {seed}: no controller"));
        assert!(world.propose(controller, b"the end"), "seed {seed}");
        world.settle();
        let first = world.nodes[0].state.clone();
        assert!(first.ends_with(b"the end"), "seed {seed}");
        assert!(world.nodes.iter().all(|seat| seat.state == first), "seed {seed}");
    }
}
