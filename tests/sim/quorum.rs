//! Simulation of metadata quorums with three or five voters. Messages are lost, duplicated, delayed and reordered,
//! links are cut in one or both directions, nodes crash and lose unsynced writes, and one node may lose its disk. Two
//! more nodes are observers. One of them sometimes becomes a voter, and voters are removed.
//!
//! Invariants: no two nodes apply different entries at one index, even after losing state; each term has one leader;
//! committed entries stay committed; a leader that passes a leadership check knows everything committed before the
//! check began; and all nodes converge once the faults end.

use crate::rng::Rng;
use kq_base::event::DisconnectReason;
use kq_base::types::{Millis, NodeId, Uuid};
use kq_meta::quorum::{Entry, Index, Peer, Quorum, QuorumConfig, QuorumStatus, Ready, SnapshotData, Term, node_of};
use std::collections::{BTreeMap, BTreeSet};

const ELECTION_MS: i64 = 50;
const HEARTBEAT_MS: i64 = 10;
/// After this time, a majority forms the cluster without the other initial voters.
const FOUNDERS_WAIT_MS: i64 = 4 * ELECTION_MS;
/// Duration of fault injection.
const FAULTS_MS: i64 = 3_000;
/// Time limit for recovery.
const QUIET_MS: i64 = 3_000;
/// Number of initial observers: one controller and one broker.
const OBSERVERS: NodeId = 2;
/// Minimum number of voters, needed to keep a majority when a voter is removed or loses its disk.
const VOTERS_MIN: usize = 3;

/// A disk on which only synced writes are durable.
#[derive(Default)]
struct Disk {
    id: Uuid,
    synced: Vec<Vec<u8>>,
    /// Unsynced writes in order: write_id, batch, and whether it replaces all earlier ones.
    written: Vec<(u64, Vec<u8>, bool)>,
}

impl Disk {
    /// Syncs the first `count` writes; returns the last one's write_id.
    fn sync(&mut self, count: usize) -> Option<u64> {
        let mut last = None;
        for (write_id, batch, replaces_all) in self.written.drain(..count) {
            if replaces_all {
                self.synced.clear();
            }
            self.synced.push(batch);
            last = Some(write_id);
        }
        last
    }
}

/// State machine: a hash chain over all applied entries.
#[derive(Clone, Copy, Default)]
struct State {
    index: Index,
    chain: u64,
}

struct Node {
    quorum: Option<Quorum>,
    disk: Disk,
    state: State,
    /// Index and term of this node's pending proposals.
    waiting: Vec<(Index, Term)>,
}

struct Packet {
    arrives_at: Millis,
    from: NodeId,
    to: NodeId,
    bytes: Vec<u8>,
    /// The sender led before it had committed anything. Its formation may lose, and its messages are then rejected.
    is_from_first_leader: bool,
}

struct World {
    rng: Rng,
    now: Millis,
    nodes: Vec<Node>,
    /// Number of initial voters.
    initial_voters: NodeId,
    disks: u64,
    /// The last node that lost its disk, until it votes again.
    wiped: Option<NodeId>,
    wire: Vec<Packet>,
    /// Links that are cut, from and to.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// A node that has just started, and the time until which only the connections for its own requests are open.
    connecting: Option<(NodeId, Millis)>,
    faulty: bool,
    /// The hash at each index, as computed by the first node to reach it.
    chains: BTreeMap<Index, u64>,
    leaders: BTreeMap<Term, NodeId>,
    /// The highest committed index at the start of each leadership check, by node and check id.
    leadership_checks: BTreeMap<(NodeId, u64), Index>,
    proposals: u64,
    acks: u64,
}

/// Runs the quorum simulation for one seed.
pub fn run(seed: u64) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let count = if rng.one_in(3) { 5 } else { 3 };
    let mut world = World {
        rng,
        now: 1_000,
        nodes: Vec::new(),
        initial_voters: count,
        disks: 0,
        wiped: None,
        wire: Vec::new(),
        cut: BTreeSet::new(),
        connecting: None,
        faulty: true,
        chains: BTreeMap::new(),
        leaders: BTreeMap::new(),
        leadership_checks: BTreeMap::new(),
        proposals: 0,
        acks: 0,
    };
    let all = count + OBSERVERS;
    for _ in 0..all {
        let disk = world.new_disk();
        world.nodes.push(Node { quorum: None, disk, state: State::default(), waiting: Vec::new() });
    }
    world.form()?;
    let faults_end = world.now + FAULTS_MS;
    while world.now < faults_end {
        world.inject_fault()?;
        world.step()?;
    }
    world.faulty = false;
    world.cut.clear();
    for id in 0..all {
        if world.nodes[id as usize].quorum.is_none() {
            world.start(id)?;
        }
    }
    world.recover()
}

impl World {
    fn trace(&self, what: impl FnOnce() -> String) {
        if crate::run::IS_TRACING.get() {
            println!("{:>6} {}", self.now, what());
        }
    }

    /// Starts all nodes. In half of the runs, one initial voter starts just as the others stop waiting for it, so the
    /// founders may see different participants. It must join without the new election that a fault would bring.
    fn form(&mut self) -> Result<(), String> {
        let late = self.rng.below(2 * i64::from(self.initial_voters)) as NodeId;
        if late >= self.initial_voters {
            return (0..self.nodes.len() as NodeId).try_for_each(|id| self.start(id));
        }
        (0..self.nodes.len() as NodeId).filter(|id| *id != late).try_for_each(|id| self.start(id))?;
        let start_at = self.now + FOUNDERS_WAIT_MS - self.rng.below(ELECTION_MS);
        while self.now < start_at {
            self.step()?;
        }
        self.connecting = Some((late, self.now + self.rng.below(4 * ELECTION_MS)));
        self.start(late)?;
        self.agree_on_more()
    }

    fn start(&mut self, id: NodeId) -> Result<(), String> {
        let config = QuorumConfig {
            again: false,
            node: id,
            directory: self.nodes[id as usize].disk.id,
            // The last one is a broker.
            address: (id < self.initial_voters + OBSERVERS - 1).then(|| (format!("n{id}"), 9093)),
            founders: (0..self.initial_voters).collect(),
            election_ms: ELECTION_MS,
            heartbeat_ms: HEARTBEAT_MS,
            seed: self.rng.bits(),
            ..QuorumConfig::default()
        };
        let node = &mut self.nodes[id as usize];
        let raft_log = node.disk.synced.concat();
        let (quorum, restored) = Quorum::open(config, self.now, &raft_log).map_err(|e| format!("node {id}: {e}"))?;
        node.quorum = Some(quorum);
        node.state = State::default();
        self.trace(|| format!("node {id} starts with {} entries", restored.entries.len()));
        self.apply(id, restored.snapshot, restored.entries)?;
        self.drive(id)
    }

    /// Randomly injects a fault.
    fn inject_fault(&mut self) -> Result<(), String> {
        let count = self.nodes.len() as i64;
        let id = self.rng.below(count) as NodeId;
        match self.rng.below(400) {
            0..=1 => self.crash(id),
            23..=29 if self.nodes[id as usize].quorum.is_some() => {
                self.crash(id);
                self.start(id)?;
            }
            2..=11 if self.nodes[id as usize].quorum.is_none() => self.start(id)?,
            12..=13 => {
                let other = self.rng.below(count) as NodeId;
                self.cut.insert((id, other));
                if self.rng.one_in(2) {
                    self.cut.insert((other, id));
                }
                self.trace(|| format!("link from node {id} to node {other} is cut"));
            }
            14 => {
                let all: Vec<NodeId> = (0..count as NodeId).filter(|other| *other != id).collect();
                self.cut.extend(all.iter().flat_map(|other| [(id, *other), (*other, id)]));
                self.trace(|| format!("node {id} is isolated"));
            }
            15..=18 => self.cut.clear(),
            19 => self.now += self.rng.below(200),
            20..=21 => {
                let other = self.rng.below(count) as NodeId;
                if let Some(quorum) = &mut self.nodes[id as usize].quorum {
                    let loss = if self.rng.one_in(2) { DisconnectReason::Refused } else { DisconnectReason::Broken };
                    quorum.unreachable(other, loss);
                    self.drive(id)?;
                }
            }
            22 => {
                if let Some(quorum) = &mut self.nodes[id as usize].quorum {
                    quorum.hand_over();
                    self.drive(id)?;
                }
            }
            30..=31 => self.lose_disk(id)?,
            32..=34 => self.change_voters(id)?,
            _ => {}
        }
        Ok(())
    }

    fn new_disk(&mut self) -> Disk {
        self.disks += 1;
        let mut id = Uuid::ZERO;
        id.0[8..].copy_from_slice(&self.disks.to_be_bytes());
        Disk { id, ..Disk::default() }
    }

    /// The active leader with the highest term.
    fn active(&self) -> Option<(NodeId, QuorumStatus)> {
        let quorums = (0..).zip(&self.nodes).filter_map(|(id, node)| Some((id, node.quorum.as_ref()?)));
        let active = quorums.filter(|(_, quorum)| quorum.active().is_some());
        active.map(|(id, quorum)| (id, quorum.status())).max_by_key(|(_, status)| status.term)
    }

    /// Whether every voter that the leader knows is running, is listed once, has applied entries and has the same voter
    /// set. Until then, a voter change counts as one failure, and the quorum may not tolerate another.
    fn is_healthy(&self) -> bool {
        let Some((leader, status)) = self.active() else { return false };
        if self.nodes[leader as usize].quorum.as_ref().is_none_or(Quorum::is_changing) {
            return false;
        }
        let peers = |quorum: &Quorum| quorum.voters().iter().map(|voter| voter.peer).collect::<BTreeSet<_>>();
        let all = self.nodes[leader as usize].quorum.as_ref().map(peers);
        let knows = |node: &Node| {
            let quorum = node.quorum.as_ref().filter(|quorum| quorum.votes() && quorum.applied() > 0);
            quorum.is_some_and(|quorum| Some(peers(quorum)) == all)
        };
        let nodes: BTreeSet<NodeId> = status.voters.iter().map(|voter| voter.node).collect();
        let there = status.voters.iter().all(|voter| {
            let node = &self.nodes[voter.node as usize];
            node.disk.id == voter.directory && knows(node)
        });
        there && nodes.len() == status.voters.len() && nodes.len() >= VOTERS_MIN && self.cut.is_empty()
    }

    /// Replaces a disk. Losing two at once could lose committed entries, so that never happens.
    fn lose_disk(&mut self, id: NodeId) -> Result<(), String> {
        if self.wiped.is_some() && !self.is_healthy() {
            return Ok(());
        }
        self.wiped = None;
        if self.is_healthy() {
            self.crash(id);
            self.nodes[id as usize].disk = self.new_disk();
            self.wiped = Some(id);
            self.trace(|| format!("node {id} has a new disk"));
            self.start(id)?;
        }
        Ok(())
    }

    /// Adds or removes a voter, even while others are down or have just lost their disk. The leader must reject unsafe
    /// changes.
    fn change_voters(&mut self, id: NodeId) -> Result<(), String> {
        let Some((leader, status)) = self.active() else { return Ok(()) };
        let disk = self.nodes[id as usize].disk.id;
        let Some(quorum) = &mut self.nodes[leader as usize].quorum else { return Ok(()) };
        let nodes: BTreeSet<NodeId> = status.voters.iter().map(|voter| voter.node).collect();
        let votes = nodes.contains(&id);
        let observer =
            status.observers.iter().find(|observer| observer.directory == disk && observer.address.is_some());
        let result = match observer {
            Some(observer) => quorum.add_voter(id, observer.directory, None),
            None if votes && nodes.len() > VOTERS_MIN => quorum.remove_voter(id, Uuid::ZERO),
            None => return Ok(()),
        };
        self.trace(|| format!("node {leader} is asked to add or remove voter {id}: {result:?}"));
        self.drive(leader)
    }

    /// Simulates a power loss. A prefix of the unsynced writes may survive.
    fn crash(&mut self, id: NodeId) {
        let node = &mut self.nodes[id as usize];
        if node.quorum.take().is_none() {
            return;
        }
        let kept = self.rng.below(node.disk.written.len() as i64 + 1) as usize;
        node.disk.sync(kept);
        node.disk.written.clear();
        node.waiting.clear();
        self.trace(|| format!("node {id} crashes and keeps {kept} unsynced writes"));
    }

    fn step(&mut self) -> Result<(), String> {
        self.now += 1 + self.rng.below(3);
        for id in 0..self.nodes.len() as NodeId {
            let Some(quorum) = &mut self.nodes[id as usize].quorum else { continue };
            if quorum.deadline().is_some_and(|at| at <= self.now) {
                quorum.tick(self.now);
                self.drive(id)?;
            }
            let written = self.nodes[id as usize].disk.written.len();
            if written > 0 && self.rng.one_in(3) {
                let synced = 1 + self.rng.below(written as i64) as usize;
                let node = &mut self.nodes[id as usize];
                if let (Some(write_id), Some(quorum)) = (node.disk.sync(synced), &mut node.quorum) {
                    quorum.persisted(write_id);
                }
                self.drive(id)?;
            }
            if self.rng.one_in(10) {
                self.propose(id)?;
            }
            if self.rng.one_in(40) {
                self.check_leadership(id)?;
            }
            if self.rng.one_in(200) {
                self.compact(id)?;
            }
        }
        self.deliver()
    }

    fn deliver(&mut self) -> Result<(), String> {
        let (due, later): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.wire).into_iter().partition(|packet| packet.arrives_at <= self.now);
        self.wire = later;
        for Packet { from, to, bytes, is_from_first_leader, .. } in due {
            if self.cut.contains(&(from, to)) {
                continue;
            }
            if let Some(quorum) = self.nodes.get_mut(to as usize).and_then(|node| node.quorum.as_mut()) {
                if let Err(e) = quorum.receive(self.now, &bytes)
                    && !is_from_first_leader
                {
                    return Err(format!("node {to} rejects a message from node {from}: {e}"));
                }
                self.drive(to)?;
            }
        }
        Ok(())
    }

    fn propose(&mut self, id: NodeId) -> Result<(), String> {
        let node = &mut self.nodes[id as usize];
        let Some(quorum) = node.quorum.as_mut().filter(|quorum| quorum.active().is_some()) else { return Ok(()) };
        self.proposals += 1;
        let data = format!("{id} proposes {}", self.proposals).into_bytes();
        if let Ok(at) = quorum.propose(data) {
            node.waiting.push(at);
        }
        self.drive(id)
    }

    fn compact(&mut self, id: NodeId) -> Result<(), String> {
        let node = &mut self.nodes[id as usize];
        let State { index, chain } = node.state;
        let Some(quorum) = node.quorum.as_mut().filter(|quorum| quorum.applied() == index) else { return Ok(()) };
        if let Some(write) = quorum.compact(self.now, index, || chain.to_be_bytes().to_vec()) {
            node.disk.written.push((write.write_id, write.batch, write.replaces_all));
            self.trace(|| format!("node {id} makes a snapshot at {index}"));
            return self.drive(id);
        }
        Ok(())
    }

    /// Carries out a node's pending writes, messages and commits.
    fn drive(&mut self, id: NodeId) -> Result<(), String> {
        loop {
            let node = &mut self.nodes[id as usize];
            let Some(quorum) = &mut node.quorum else { return Ok(()) };
            if quorum.leader() == Some(id) {
                let term = quorum.status().term;
                if *self.leaders.entry(term).or_insert(id) != id {
                    return Err(format!("term {term} has two leaders"));
                }
            }
            let Some(ready) = quorum.ready(self.now) else {
                let wants_snapshot = quorum.wants_snapshot();
                return if wants_snapshot { self.compact(id) } else { Ok(()) };
            };
            let Ready { journal, messages, asks, answers, snapshot, committed, confirmed } = ready;
            if let Some(write) = journal {
                node.disk.written.push((write.write_id, write.batch, write.replaces_all));
            }
            let answers = answers.into_iter().filter_map(|(peer, bytes): (Peer, _)| Some((node_of(peer)?, bytes)));
            let connecting = self.connecting.filter(|(_, until)| self.now < *until).map(|(node, _)| node);
            let messages = messages.into_iter().filter(|(to, _)| connecting != Some(id) && connecting != Some(*to));
            let asks = asks.into_iter().filter(|(to, _)| connecting != Some(*to));
            for (to, bytes) in messages.chain(asks).chain(answers) {
                self.send(id, to, bytes);
            }
            self.apply(id, snapshot, committed)?;
            let known = self.leadership_checks.get(&(id, confirmed)).copied().unwrap_or(0);
            if self.nodes[id as usize].state.index < known {
                return Err(format!("node {id} confirmed its leadership without having applied index {known}"));
            }
        }
    }

    /// Starts a leadership check on a node that believes it is the leader.
    fn check_leadership(&mut self, id: NodeId) -> Result<(), String> {
        let Some(quorum) = &mut self.nodes[id as usize].quorum else { return Ok(()) };
        if quorum.active().is_some() {
            let number = self.leadership_checks.len() as u64 + 1;
            let known = self.chains.keys().last().copied().unwrap_or(0);
            quorum.confirm(number);
            self.leadership_checks.insert((id, number), known);
        }
        self.drive(id)
    }

    fn send(&mut self, from: NodeId, to: NodeId, bytes: Vec<u8>) {
        let sender = self.nodes[from as usize].quorum.as_ref();
        let is_from_first_leader = sender.is_some_and(|quorum| quorum.leader() == Some(from) && quorum.applied() == 0);
        let mut copies = 1;
        if self.faulty {
            copies = if self.rng.one_in(10) { self.rng.below(3) } else { 1 };
        }
        for _ in 0..copies {
            let late = if self.faulty && self.rng.one_in(10) { 100 } else { 4 };
            let arrives_at = self.now + 1 + self.rng.below(late);
            self.wire.push(Packet { arrives_at, from, to, bytes: bytes.clone(), is_from_first_leader });
        }
    }

    fn apply(&mut self, id: NodeId, snapshot: Option<SnapshotData>, entries: Vec<Entry>) -> Result<(), String> {
        if let Some(SnapshotData { index, data }) = snapshot {
            let chain =
                data.try_into().map(u64::from_be_bytes).map_err(|_| format!("node {id}: malformed snapshot"))?;
            self.trace(|| format!("node {id} receives a snapshot at {index}"));
            if index < self.nodes[id as usize].state.index {
                return Err(format!("node {id} goes back to {index}"));
            }
            self.agree(id, State { index, chain })?;
        }
        for Entry { index, term, data } in entries {
            let node = &mut self.nodes[id as usize];
            if index != node.state.index + 1 {
                return Err(format!("node {id} applies {index} after {}", node.state.index));
            }
            let mut chain = node.state.chain ^ index ^ term.rotate_left(32);
            data.iter().for_each(|byte| chain = (chain ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
            let before = node.waiting.len();
            node.waiting.retain(|at| *at != (index, term));
            self.acks += (before - node.waiting.len()) as u64;
            self.agree(id, State { index, chain })?;
        }
        Ok(())
    }

    fn agree(&mut self, id: NodeId, state: State) -> Result<(), String> {
        self.nodes[id as usize].state = state;
        match *self.chains.entry(state.index).or_insert(state.chain) == state.chain {
            true => Ok(()),
            false => Err(format!("node {id} diverges at index {}", state.index)),
        }
    }

    /// Checks that, without faults, all nodes converge and commit new entries, including after a disk replacement.
    fn recover(&mut self) -> Result<(), String> {
        self.agree_on_more()?;
        self.settle()?;
        let id = self.rng.below(self.nodes.len() as i64) as NodeId;
        self.crash(id);
        self.nodes[id as usize].disk = self.new_disk();
        self.start(id)?;
        self.agree_on_more()?;
        self.settle()?;
        crate::coverage::add(crate::coverage::Counter::Fingerprint, self.nodes[0].state.chain ^ self.now as u64);
        Ok(())
    }

    /// Waits until the voter set is healthy.
    fn settle(&mut self) -> Result<(), String> {
        let until = self.now + QUIET_MS;
        while !self.is_healthy() {
            self.step()?;
            if self.now >= until {
                return Err(format!("the voter set did not recover: {:?}", self.active()));
            }
        }
        Ok(())
    }

    fn agree_on_more(&mut self) -> Result<(), String> {
        let until = self.now + QUIET_MS;
        let known = self.chains.keys().last().copied().unwrap_or(0);
        let acks = self.acks;
        while self.now < until {
            self.step()?;
            let first = self.nodes[0].state.index;
            let same = self.nodes.iter().all(|node| node.state.index == first);
            if same && first > known && self.acks > acks {
                return Ok(());
            }
        }
        let reached: Vec<Index> = self.nodes.iter().map(|node| node.state.index).collect();
        let quorums: Vec<_> = self.nodes.iter().map(|node| &node.quorum).collect();
        Err(format!(
            "{known} entries were committed, and without faults the nodes only reach {reached:?}: {quorums:?}, {:?}",
            self.active()
        ))
    }
}
