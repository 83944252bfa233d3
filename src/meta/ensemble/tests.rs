//! Scenario tests and randomized fault tests against an in-memory ZooKeeper.

use super::{Ensemble, EnsembleConfig, text};
use crate::event::{Ask, Change, EnsembleFault, Found, Heard, Life};
use crate::meta::splitmix;
use crate::types::NodeId;
use std::collections::{BTreeMap, VecDeque};
use tree::Tree;

#[path = "../../../tests/sim/ensemble/tree.rs"]
mod tree;

/// A node and the messages in flight between it and ZooKeeper.
struct Seat {
    ensemble: Ensemble,
    session: Option<i64>,
    /// No messages are delivered in either direction.
    deaf: bool,
    forth: VecDeque<Ask>,
    back: VecDeque<Heard>,
    state: Vec<u8>,
    applied: u64,
    /// The last confirmed leadership check.
    confirmed: u64,
}

struct World {
    tree: Tree,
    seats: Vec<Seat>,
    now: i64,
    /// The entry at each index, as first delivered by any node.
    decided: BTreeMap<u64, (u64, Vec<u8>)>,
    /// The state after applying all entries up to each index.
    states: BTreeMap<u64, Vec<u8>>,
}

impl World {
    fn new(nodes: NodeId) -> World {
        let seat = |node| Seat {
            ensemble: Ensemble::new(EnsembleConfig { node, endpoints: Vec::new(), rack: None }, 0),
            session: None,
            deaf: false,
            forth: VecDeque::new(),
            back: VecDeque::new(),
            state: Vec::new(),
            applied: 0,
            confirmed: 0,
        };
        World {
            tree: Tree::default(),
            seats: (1..=nodes).map(seat).collect(),
            now: 0,
            decided: BTreeMap::new(),
            states: BTreeMap::from([(0, Vec::new())]),
        }
    }

    /// Processes a node's pending work.
    fn drive(&mut self, at: usize) {
        let seat = &mut self.seats[at];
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
            seat.ensemble.stand();
        }
        if seat.ensemble.wants_snapshot(600) {
            let (applied, state) = (seat.applied, seat.state.clone());
            seat.ensemble.compact(applied, || state);
        }
        assert_eq!(seat.ensemble.broken(), None);
        let asks = seat.ensemble.take_asks();
        if seat.session.is_some() && !seat.deaf {
            seat.forth.extend(asks);
        }
    }

    /// Delivers one of the node's requests to ZooKeeper.
    fn forth(&mut self, at: usize) -> bool {
        let seat = &mut self.seats[at];
        let (Some(session), Some(ask)) = (seat.session, seat.forth.pop_front()) else { return false };
        if !self.tree.lives(session) {
            return true;
        }
        let heard = self.tree.ask(session, &ask);
        // Watch events are delivered before any later response.
        for (session, path) in self.tree.take_fired() {
            if let Some(seat) = self.seats.iter_mut().find(|seat| seat.session == Some(session)) {
                seat.back.push_back(Heard::Changed { path });
            }
        }
        self.seats[at].back.extend(heard);
        true
    }

    fn back(&mut self, at: usize) -> bool {
        let Some(heard) = self.seats[at].back.pop_front() else { return false };
        let now = self.now;
        self.seats[at].ensemble.hear(now, heard);
        self.drive(at);
        true
    }

    /// Connects to ZooKeeper, resuming the previous session if it is still alive.
    fn connect(&mut self, at: usize) {
        let session = match self.seats[at].session.filter(|session| self.tree.lives(*session)) {
            Some(session) => session,
            None => {
                if self.seats[at].session.is_some() {
                    self.seats[at].ensemble.hear(self.now, Heard::Expired);
                }
                self.tree.open()
            }
        };
        let seat = &mut self.seats[at];
        (seat.session, seat.deaf) = (Some(session), false);
        seat.ensemble.take_asks();
        let now = self.now;
        seat.ensemble.hear(now, Heard::Session { id: session });
        self.drive(at);
    }

    /// Breaks the connection. `done` of the in-flight requests still reach ZooKeeper, but no response comes back.
    fn cut(&mut self, at: usize, done: usize) {
        for _ in 0..done {
            self.forth(at);
        }
        let seat = &mut self.seats[at];
        seat.forth.clear();
        seat.back.clear();
        seat.deaf = true;
        let now = self.now;
        seat.ensemble.hear(now, Heard::Silence);
        self.drive(at);
    }

    /// Expires a session without notifying its node.
    fn expire(&mut self, at: usize) {
        if let Some(session) = self.seats[at].session {
            self.tree.expire(session);
            for (session, path) in self.tree.take_fired() {
                if let Some(seat) = self.seats.iter_mut().find(|seat| seat.session == Some(session)) {
                    seat.back.push_back(Heard::Changed { path });
                }
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..200 {
            self.now += 1_000;
            let mut went = false;
            for at in 0..self.seats.len() {
                let now = self.now;
                if self.seats[at].ensemble.deadline().is_some_and(|due| due <= now) {
                    self.seats[at].ensemble.tick(now);
                }
                self.drive(at);
                while !self.seats[at].deaf && (self.forth(at) || self.back(at)) {
                    went = true;
                }
            }
            if !went && self.seats.iter().all(|seat| seat.ensemble.deadline().is_none()) {
                return;
            }
        }
        panic!("the nodes did not settle: {:?}", self.seats.iter().map(|seat| &seat.ensemble).collect::<Vec<_>>());
    }

    fn data(&self, path: &str) -> Option<&[u8]> {
        self.tree.nodes.get(path).map(|node| node.data.as_slice())
    }

    fn paths(&self) -> impl Iterator<Item = &str> {
        self.tree.nodes.keys().map(String::as_str)
    }

    fn controller(&self) -> Option<usize> {
        let active: Vec<usize> =
            (0..self.seats.len()).filter(|at| self.seats[*at].ensemble.active().is_some()).collect();
        assert!(active.len() < 2, "two active controllers after settling");
        active.first().copied()
    }

    fn propose(&mut self, at: usize, data: &[u8]) -> bool {
        let proposed = self.seats[at].ensemble.propose(data).is_ok();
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
    assert!(world.seats.iter().all(|seat| seat.ensemble.leader() == Some(1)));
    for word in ["a", "b", "c"] {
        assert!(world.propose(0, word.as_bytes()));
        world.settle();
    }
    assert!(world.seats.iter().all(|seat| seat.state == b"abc"));
    assert!(world.seats[1].ensemble.propose(b"x").is_err());
    let ids: Vec<&str> = world.paths().filter(|path| path.starts_with("/brokers/ids/")).collect();
    assert_eq!(ids, ["/brokers/ids/1", "/brokers/ids/2", "/brokers/ids/3"]);
}

#[test]
fn a_controller_of_the_past_changes_nothing() {
    let mut world = started(3);
    world.propose(0, b"a");
    world.seats[0].ensemble.confirm(4);
    world.settle();
    assert_eq!(world.seats[0].confirmed, 4);
    // The controller is paused and its session expires.
    world.seats[0].deaf = true;
    world.expire(0);
    world.settle();
    assert_eq!(world.seats[1].ensemble.leader(), Some(2));
    world.propose(1, b"b");
    world.settle();
    // It resumes and acts as the controller until it learns otherwise.
    world.seats[0].deaf = false;
    assert!(world.propose(0, b"x"));
    world.seats[0].ensemble.confirm(5);
    world.settle();
    world.connect(0);
    world.settle();
    assert!(world.seats.iter().all(|seat| seat.state == b"ab"), "{:?}", world.seats[0].state);
    assert_eq!(world.seats[0].confirmed, 4, "a former controller's leadership check must not be confirmed");
    assert_eq!((world.controller(), world.data("/controller_epoch")), (Some(1), Some(&b"2"[..])));
}

#[test]
fn a_change_checks_the_epoch_even_in_a_session_that_lives() {
    let mut world = started(2);
    let session = world.tree.open();
    let gone = Change::Remove { path: "/controller".into() };
    let raise = Change::Set { path: "/controller_epoch".into(), data: b"9".to_vec(), version: -1 };
    world.propose(0, b"x");
    world.tree.ask(session, &Ask::Write { id: 1, changes: vec![gone, raise] });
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
        world.cut(0, done);
        assert_eq!((world.seats[0].ensemble.active(), world.seats[0].ensemble.leader()), (None, None));
        world.connect(0);
        world.settle();
        assert_eq!(world.controller(), Some(0));
        assert_eq!(world.seats[0].state.len(), done);
    }
    // The same applies to a lost election response.
    let mut world = World::new(1);
    world.connect(0);
    while !world.seats[0].forth.iter().any(|ask| matches!(ask, Ask::Write { changes, .. } if changes.len() == 2)) {
        assert!(world.forth(0) || world.back(0));
    }
    world.cut(0, 100);
    world.connect(0);
    world.settle();
    assert_eq!((world.controller(), world.data("/controller_epoch")), (Some(0), Some(&b"1"[..])));
}

#[test]
fn the_controller_hears_of_brokers_that_go() {
    let mut world = started(3);
    world.seats[0].ensemble.watch_brokers([1, 2, 3].into_iter());
    world.settle();
    assert_eq!(world.seats[0].ensemble.take_gone(), []);
    for _ in 0..2 {
        world.expire(1);
        world.settle();
        assert_eq!(world.seats[0].ensemble.take_gone(), [2]);
        world.connect(1);
        world.settle();
        assert_eq!(world.seats[0].ensemble.take_gone(), []);
    }
    world.seats[1].ensemble.watch_brokers([1, 3].into_iter());
    world.expire(2);
    world.settle();
    assert_eq!(world.seats[1].ensemble.take_gone(), [], "only the controller watches brokers");
}

#[test]
fn who_stops_hands_over() {
    let mut world = started(2);
    world.seats[0].ensemble.hand_over();
    world.settle();
    assert_eq!((world.controller(), world.seats[0].ensemble.leader()), (Some(1), Some(2)));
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
    let mut late = World::new(3).seats.pop().unwrap();
    late.ensemble.take_asks();
    world.seats.push(late);
    world.connect(2);
    world.settle();
    assert_eq!(world.seats[2].state, world.seats[0].state);
    assert_eq!(world.seats[2].state.len(), 4_000);
}

#[test]
fn a_large_entry_goes_in_pieces() {
    let mut world = started(2);
    let large: Vec<u8> = (0..1_500_000u32).map(|at| at as u8).collect();
    world.propose(0, &large);
    world.settle();
    assert!(world.seats.iter().all(|seat| seat.applied == 3 && seat.state == large));
    // The controller dies between two chunks, so the entry is discarded.
    world.propose(0, &large);
    world.cut(0, 1);
    world.expire(0);
    world.settle();
    assert_eq!((world.controller(), world.seats[1].applied), (Some(1), 4));
    world.propose(1, b"b");
    world.connect(0);
    world.settle();
    let whole = [&large[..], b"b"].concat();
    assert!(world.seats.iter().all(|seat| seat.applied == 5 && seat.state == whole));
}

#[test]
fn what_cannot_be_read_stops_the_node() {
    let mut world = started(1);
    let session = world.tree.open();
    let bad = Change::Make { path: text::log_path(1), data: b"?".to_vec(), life: Life::Lasting };
    world.tree.ask(session, &Ask::Write { id: 1, changes: vec![bad] });
    let mut late = World::new(2).seats.pop().unwrap();
    late.ensemble.take_asks();
    late.ensemble.hear(0, Heard::Session { id: session });
    let mut broken = None;
    for _ in 0..50 {
        for ask in late.ensemble.take_asks() {
            if let Some(heard) = world.tree.ask(session, &ask) {
                late.ensemble.hear(0, heard);
            }
        }
        broken = late.ensemble.broken().map(str::to_owned);
    }
    assert!(broken.expect("a fatal error").contains("/kq/log/00000000000000000001 cannot be read"));
}

/// Randomized runs: connections break with requests partly applied, sessions expire unnoticed, and messages interleave
/// arbitrarily. All nodes must deliver the same entries, and at the end there must be a controller that can append.
#[test]
fn many_lives() {
    for seed in 0..3_000u64 {
        let mut state = seed;
        let mut below = |n: u64| splitmix(&mut state) % n;
        let mut world = World::new(3);
        let mut number = 0u32;
        for _ in 0..400 {
            let at = below(3) as usize;
            match below(40) {
                0 => world.cut(at, below(4) as usize),
                1 => world.expire(at),
                2 => world.seats[at].ensemble.tick(world.now),
                3..8 if world.seats[at].deaf || world.seats[at].session.is_none() => world.connect(at),
                8..12 => {
                    if world.seats[at].ensemble.active().is_some() && world.seats[at].ensemble.flight.is_empty() {
                        number += 1;
                        world.propose(at, &[&number.to_be_bytes()[..], &[b'.'; 60]].concat());
                    }
                }
                12..26 => {
                    world.forth(at);
                }
                _ => {
                    world.back(at);
                }
            }
            world.now += 30;
        }
        for at in 0..3 {
            world.cut(at, 0);
            world.connect(at);
        }
        world.settle();
        let controller = world.controller().unwrap_or_else(|| panic!("seed {seed}: no controller"));
        assert!(world.propose(controller, b"the end"), "seed {seed}");
        world.settle();
        let first = world.seats[0].state.clone();
        assert!(first.ends_with(b"the end"), "seed {seed}");
        assert!(world.seats.iter().all(|seat| seat.state == first), "seed {seed}");
    }
}
