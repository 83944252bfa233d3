//! Tests of the quorum's Raft log and safety guarantees. The randomized tests are in `tests/sim`.

mod formations;

use super::*;
use crate::{MetadataRecord, encode_records};
use kq_base::types::Uuid;
use raft::eraftpb::MessageType;

fn config(node: NodeId, founders: &[NodeId]) -> QuorumConfig {
    QuorumConfig {
        again: false,
        node,
        directory: Uuid([node as u8; 16]),
        address: Some((format!("n{node}"), 9093)),
        founders: founders.to_vec(),
        alone: founders == [node],
        election_ms: 100,
        heartbeat_ms: 20,
        seed: 5,
        ..QuorumConfig::default()
    }
}

fn open(node: NodeId, voters: &[NodeId], raft_log: &[u8]) -> (Quorum, Restored) {
    Quorum::open(config(node, voters), 0, raft_log).expect("a valid Raft log")
}

fn data(entries: &[Entry]) -> Vec<&[u8]> {
    entries.iter().map(|entry| entry.data.as_slice()).filter(|data| !data.is_empty()).collect()
}

/// Runs a standalone node until it is idle and returns the committed entries.
fn settle(quorum: &mut Quorum, raft_log: &mut Vec<u8>) -> Vec<Entry> {
    let mut committed = Vec::new();
    while let Some(ready) = quorum.ready(0) {
        committed.extend(ready.committed);
        if let Some(write) = ready.journal {
            if write.replaces_all {
                raft_log.clear();
            }
            raft_log.extend(write.batch);
            quorum.persisted(write.write_id);
        }
    }
    committed
}

#[test]
fn a_single_voter_leads_immediately_without_timers() {
    let mut raft_log = Vec::new();
    let (mut q, restored) = open(3, &[3], &raft_log);
    assert_eq!((restored, q.deadline(), q.active(), q.ready(0)), (Restored::default(), None, None, None));
    assert_eq!(q.propose(b"early".to_vec()), Err(NotLeader));
    q.campaign();
    assert_eq!((q.active(), q.leader()), (Some(1), Some(3)));
    assert_eq!(q.propose(b"one".to_vec()), Ok((2, 1)));
    // The first entry, the proposal and the vote are one write. Nothing is committed until it is on disk.
    let ready = q.ready(0).expect("a write");
    let write = ready.journal.expect("a write");
    assert_eq!(
        (write.count, write.replaces_all, ready.committed.len()),
        (4, false, 0),
        "the write includes the voter set"
    );
    assert_eq!(q.ready(0), None);
    raft_log.extend(write.batch);
    q.persisted(write.write_id);
    let committed = settle(&mut q, &mut raft_log);
    assert_eq!(data(&committed), [b"one"]);
    assert_eq!((q.applied(), q.deadline()), (2, None));

    let (mut q, restored) = open(3, &[3], &raft_log);
    assert_eq!(restored.entries, committed);
    assert_eq!(q.ready(0), None, "restored entries are not delivered again");
    q.campaign();
    assert_eq!((q.active(), q.propose(b"two".to_vec())), (Some(2), Ok((4, 2))));
    assert_eq!(data(&settle(&mut q, &mut raft_log)), [b"two"]);
}

#[test]
fn a_snapshot_replaces_its_entries() {
    let mut raft_log = Vec::new();
    let (mut q, _) = open(1, &[1], &raft_log);
    q.campaign();
    for text in ["one", "two"] {
        q.propose(text.into()).expect("the node is the leader");
    }
    settle(&mut q, &mut raft_log);
    let before = raft_log.len();
    let write = q.compact(0, 2, || b"one so far".to_vec()).expect("entries to compact");
    assert!(write.replaces_all && q.compact(0, 2, Vec::new).is_none());
    raft_log = write.batch;
    q.persisted(write.write_id);
    q.propose(b"three".to_vec()).expect("the node is the leader");
    settle(&mut q, &mut raft_log);
    assert!(before > 0);
    let (_, restored) = open(1, &[1], &raft_log);
    assert_eq!(restored.snapshot, Some(SnapshotData { index: 2, data: b"one so far".to_vec() }));
    assert_eq!(data(&restored.entries), [b"two".as_slice(), b"three"]);
}

#[test]
fn a_log_of_an_older_version_is_committed() {
    let records = [MetadataRecord::topic("a", Uuid([1; 16])), MetadataRecord::partition(Uuid([1; 16]), 0, vec![1])];
    let mut raft_log: Vec<u8> =
        records.iter().flat_map(|record| encode_records(0, std::slice::from_ref(record))).collect();
    let old = raft_log.clone();
    let (mut q, restored) = open(1, &[1], &raft_log);
    assert_eq!(restored.snapshot, Some(SnapshotData { index: 1, data: old.clone() }));
    assert_eq!(crate::decode_records(&old), Ok(records.to_vec()));
    q.campaign();
    q.propose(b"new".to_vec()).expect("the node is the leader");
    settle(&mut q, &mut raft_log);
    let (_, restored) = open(1, &[1], &raft_log);
    assert_eq!(restored.snapshot, Some(SnapshotData { index: 1, data: old.clone() }));
    assert_eq!(data(&restored.entries), [b"new"]);
    let (in_a_cluster, _) = open(1, &[1, 2, 3], &old);
    assert_eq!((in_a_cluster.voters().len(), in_a_cluster.leader()), (1, Some(1)), "the others are yet to be added");
    raft_log.extend(old);
    assert!(Quorum::open(config(1, &[1]), 0, &raft_log).is_err(), "an older version wrote after a newer one");
}

#[test]
fn a_raft_log_truncated_at_any_batch_boundary_is_readable() {
    let mut raft_log = Vec::new();
    let (mut q, _) = open(1, &[1], &raft_log);
    q.campaign();
    let mut ends = vec![0];
    for text in ["one", "two", "three"] {
        q.propose(text.into()).expect("the node is the leader");
        settle(&mut q, &mut raft_log);
        ends.push(raft_log.len());
    }
    for (count, end) in ends.iter().enumerate() {
        let (_, restored) = open(1, &[1], &raft_log[..*end]);
        assert_eq!(data(&restored.entries).len(), count);
    }
    // A gap is an error unless a later snapshot covers it.
    assert!(Quorum::open(config(1, &[1]), 0, &raft_log[ends[1]..]).is_err());
    let write = q.compact(0, 4, || b"all so far".to_vec()).expect("entries to compact");
    let (_, restored) = open(1, &[1], &[&raft_log[ends[1]..], &write.batch].concat());
    assert_eq!(restored.snapshot.map(|snapshot| snapshot.data), Some(b"all so far".to_vec()));
}

/// A group of nodes whose messages and writes complete immediately.
struct Group {
    now: Millis,
    nodes: BTreeMap<NodeId, (Quorum, Vec<u8>)>,
    /// Nodes that are cut off from the network.
    disconnected: Vec<NodeId>,
    /// Nodes whose writes do not complete, with the write_id of their last write.
    stalled: BTreeMap<NodeId, u64>,
    applied: BTreeMap<NodeId, Vec<Vec<u8>>>,
    /// Confirmed leadership checks.
    confirmed: Vec<(NodeId, u64)>,
    notes: Vec<String>,
    /// Why messages were rejected. Only a test that sets this expects any.
    rejections: Option<Vec<String>>,
    largest: usize,
}

impl Group {
    fn new() -> Group {
        let nodes = BTreeMap::new();
        let stalled = BTreeMap::new();
        let applied = BTreeMap::new();
        let disconnected = Vec::new();
        let confirmed = Vec::new();
        let notes = Vec::new();
        Group { now: 0, nodes, disconnected, stalled, applied, confirmed, notes, rejections: None, largest: 0 }
    }

    /// Starts a node on its existing Raft log, or on an empty one.
    fn start(&mut self, id: NodeId, founders: &[NodeId]) {
        let raft_log = self.nodes.remove(&id).map(|(_, raft_log)| raft_log).unwrap_or_default();
        let seed = 100 * self.now as u64 + id as u64;
        let servers = if founders.is_empty() { THREE.to_vec() } else { Vec::new() };
        let config = QuorumConfig { seed, servers, alone: false, ..config(id, founders) };
        let (quorum, restored) = Quorum::open(config, self.now, &raft_log).expect("a valid Raft log");
        self.applied.insert(id, restored.entries.into_iter().map(|entry| entry.data).collect());
        self.nodes.insert(id, (quorum, raft_log));
    }

    fn wipe(&mut self, id: NodeId) {
        self.nodes.remove(&id);
    }

    fn leader(&self) -> Option<NodeId> {
        let active = |(id, (quorum, _)): (&NodeId, &(Quorum, Vec<u8>))| quorum.active().map(|term| (term, *id));
        self.nodes.iter().filter(|(id, _)| !self.disconnected.contains(id)).filter_map(active).max().map(|(_, id)| id)
    }

    fn quorum(&mut self, id: NodeId) -> &mut Quorum {
        &mut self.nodes.get_mut(&id).expect("a node of this group").0
    }

    fn voters(&mut self, id: NodeId) -> Vec<NodeId> {
        self.quorum(id).voters().iter().map(Voter::node).collect()
    }

    /// Advances time until `done` returns true. Returns false if that takes longer than `ms`.
    fn run(&mut self, ms: Millis, done: impl Fn(&mut Group) -> bool) -> bool {
        let until = self.now + ms;
        while self.now < until {
            self.now += 1;
            let mut in_flight = Vec::new();
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                if self.quorum(id).deadline().is_some_and(|at| at <= self.now) {
                    let now = self.now;
                    self.quorum(id).tick(now);
                }
                self.drive(id, &mut in_flight);
            }
            while let Some((to, bytes)) = in_flight.pop() {
                if let Some((quorum, _)) = self.nodes.get_mut(&to).filter(|_| !self.disconnected.contains(&to)) {
                    if let Err(why) = quorum.receive(self.now, &bytes) {
                        self.rejections.as_mut().unwrap_or_else(|| panic!("{why}")).push(why.to_string());
                    }
                    self.drive(to, &mut in_flight);
                }
            }
            if done(self) {
                return true;
            }
        }
        false
    }

    fn drive(&mut self, id: NodeId, in_flight: &mut Vec<(NodeId, Vec<u8>)>) {
        let now = self.now;
        let Some((quorum, raft_log)) = self.nodes.get_mut(&id) else { return };
        loop {
            if quorum.wants_snapshot() {
                let index = quorum.applied();
                let write = quorum.compact(now, index, || vec![7; 5 * snapshot_chunks::CHUNK_BYTES / 2]);
                if let Some(write) = write {
                    *raft_log = write.batch;
                    quorum.persisted(write.write_id);
                }
            }
            let Some(ready) = quorum.ready(now) else { break };
            if let Some(write) = ready.journal {
                if write.replaces_all {
                    raft_log.clear();
                }
                raft_log.extend(write.batch);
                match self.stalled.get_mut(&id) {
                    Some(write_id) => *write_id = write.write_id,
                    None => quorum.persisted(write.write_id),
                }
            }
            self.confirmed.extend((ready.confirmed > 0).then_some((id, ready.confirmed)));
            let applied = self.applied.entry(id).or_default();
            applied.extend(ready.snapshot.map(|snapshot| snapshot.data));
            applied.extend(ready.committed.into_iter().map(|entry| entry.data));
            let answers = ready.answers.into_iter().filter_map(|(peer, bytes)| Some((node_of(peer)?, bytes)));
            let sent: Vec<_> = ready.messages.into_iter().chain(ready.asks).chain(answers).collect();
            self.largest = sent.iter().map(|(_, bytes)| bytes.len()).max().unwrap_or(0).max(self.largest);
            if !self.disconnected.contains(&id) {
                // Messages are popped from the end.
                in_flight.splice(0..0, sent.into_iter().rev());
            }
        }
        self.notes.extend(quorum.take_notes().into_iter().map(|(_, note)| note));
    }
}

const THREE: [NodeId; 3] = [1, 2, 3];

/// A newly formed cluster of three nodes.
fn three() -> Group {
    let mut group = Group::new();
    THREE.iter().for_each(|id| group.start(*id, &THREE));
    assert!(group.run(50, |group| group.leader() == Some(1)), "node 1 must be elected immediately: {:?}", group.notes);
    group
}

#[test]
fn no_election_starts_while_the_leader_is_alive() {
    let mut group = three();
    group.run(500, |_| false);
    let is_missed = |group: &mut Group| THREE.iter().any(|id| group.quorum(*id).leader() != Some(1));
    assert!(!group.run(10_000, is_missed), "{:?}", group.notes);
}

#[test]
fn stalled_disks_delay_commits_but_cause_no_election() {
    let mut group = three();
    group.run(500, |_| false);
    let term = group.quorum(1).active();
    group.stalled = [(2, 0), (3, 0)].into();
    group.quorum(1).propose(b"one".to_vec()).expect("the node is the leader");
    let is_committed = |group: &mut Group| group.applied[&1].contains(&b"one".to_vec());
    assert!(!group.run(2_000, |group| is_committed(group) || group.quorum(1).active() != term), "{:?}", group.notes);
    for (id, write_id) in std::mem::take(&mut group.stalled) {
        group.quorum(id).persisted(write_id);
    }
    assert!(group.run(50, is_committed));
    assert_eq!(group.quorum(1).active(), term);
}

#[test]
fn a_leader_with_a_stalled_disk_is_replaced_without_an_election_timeout() {
    let mut group = three();
    group.run(500, |_| false);
    group.stalled = [(1, 0)].into();
    group.quorum(1).propose(b"one".to_vec()).expect("the node is the leader");
    group.run(20, |_| false);
    group.quorum(1).set_stalled(true);
    assert!(group.run(20, |group| group.quorum(2).leads() || group.quorum(3).leads()), "{:?}", group.notes);
}

#[test]
fn a_vote_waits_for_the_disk() {
    let mut group = three();
    group.run(500, |_| false);
    group.disconnected = vec![1];
    group.stalled = [(3, 0)].into();
    assert!(!group.run(2_000, |group| group.quorum(2).leader() == Some(2) || group.quorum(3).leader() == Some(3)));
    for (id, write_id) in std::mem::take(&mut group.stalled) {
        group.quorum(id).persisted(write_id);
    }
    assert!(group.run(2_000, |group| group.leader().is_some()));
}

#[test]
fn new_nodes_form_a_cluster_without_waiting_for_an_election() {
    let mut group = three();
    let directories: Vec<Uuid> = group.quorum(1).status().voters.iter().map(|voter| voter.directory).collect();
    assert_eq!(directories, [1, 2, 3].map(|id| Uuid([id; 16])));
    group.quorum(1).propose(b"one".to_vec()).expect("the node is the leader");
    assert!(group.run(50, |group| THREE.iter().all(|id| group.applied[id].contains(&b"one".to_vec()))));
    // They keep their identities across a restart.
    THREE.iter().for_each(|id| group.start(*id, &THREE));
    assert!(group.run(500, |group| group.leader().is_some()));
    assert_eq!(group.notes, Vec::<String>::new());
}

#[test]
fn a_majority_forms_a_cluster_after_a_timeout_and_the_third_voter_joins_later() {
    let mut group = Group::new();
    [2, 3].iter().for_each(|id| group.start(*id, &THREE));
    assert!(!group.run(350, |group| group.leader().is_some()), "node 1 may still start");
    assert!(group.run(300, |group| group.leader().is_some()));
    assert!(group.notes[0].contains("without node 1"), "{:?}", group.notes);
    group.start(1, &THREE);
    assert!(group.run(1_000, |group| group.quorum(1).votes()), "{:?}", group.quorum(2).status());
    assert!(group.run(1_000, |group| group.voters(2) == THREE), "node 1's unused initial voter is removed");
    assert!(group.largest < 2 * snapshot_chunks::CHUNK_BYTES, "a message of {} bytes", group.largest);
    assert_eq!(
        group.applied[&1].iter().map(Vec::len).max(),
        Some(5 * snapshot_chunks::CHUNK_BYTES / 2),
        "the whole snapshot arrives"
    );
}

/// Node 3 has acknowledged an entry that node 2 lacks. Then its disk is replaced while node 1 is down, so 2 and 3 would
/// form a majority without the entry.
#[test]
fn a_wiped_disk_does_not_vote_again() {
    let mut group = three();
    group.disconnected = vec![2];
    group.quorum(1).propose(b"one".to_vec()).expect("the node is the leader");
    assert!(group.run(20, |group| group.applied[&1].contains(&b"one".to_vec())));
    group.disconnected = vec![1];
    group.wipe(3);
    group.start(3, &THREE);
    assert!(!group.run(3_000, |group| group.leader().is_some()), "no leader may be elected without node 1");
    group.disconnected = Vec::new();
    assert!(group.run(2_000, |group| group.quorum(3).votes() && group.voters(1) == THREE), "{:?}", group.notes);
    assert!(group.applied[&2].contains(&b"one".to_vec()));
}

/// The voter set at the end of the Raft log counts, not the initial one.
#[test]
fn a_damaged_raft_log_gets_a_new_peer_id_if_other_voters_exist() {
    let reopened = |group: &mut Group, id: NodeId, accepted: bool| {
        let config = QuorumConfig { damaged: true, accepted, alone: false, ..config(id, &THREE) };
        Quorum::open(config, 0, &group.nodes[&id].1).map(|(quorum, _)| quorum)
    };
    let mut group = three();
    let known = group.quorum(3).peer();
    let renewed = reopened(&mut group, 3, false).unwrap();
    assert!(renewed.peer() != known && node_of(renewed.peer()) == Some(3) && !renewed.votes());
    let accepted = reopened(&mut group, 3, true).unwrap();
    assert!(accepted.peer() == known && accepted.votes(), "an accepted Raft log keeps its vote");
    for (id, left) in [(3, vec![1, 2]), (2, vec![1])] {
        assert_eq!(group.quorum(1).remove_voter(id, Uuid::ZERO), Ok(()));
        assert!(group.run(100, |group| group.voters(1) == left), "{:?}", group.notes);
    }
    let known = group.quorum(1).peer();
    let why = reopened(&mut group, 1, false).unwrap_err();
    assert!(why.to_string().contains("no other voter is known to have them"), "{why}");
    let alone = reopened(&mut group, 1, true).unwrap();
    assert!(alone.peer() == known && alone.votes(), "a sole voter must keep its vote");
}

#[test]
fn leadership_is_confirmed_only_while_a_majority_is_reachable() {
    let mut group = three();
    group.quorum(1).confirm(7);
    assert!(group.run(1, |group| group.confirmed == [(1, 7)]), "one round trip is enough: {:?}", group.confirmed);
    // A partitioned leader briefly considers itself the leader, but its check is never confirmed.
    group.disconnected = vec![1];
    group.quorum(1).confirm(8);
    assert_eq!(group.quorum(1).active().map(epoch_of), Some(1));
    assert!(group.run(500, |group| group.leader() == Some(2) || group.leader() == Some(3)));
    group.disconnected.clear();
    assert!(!group.run(500, |group| group.confirmed.len() > 1));
    assert_eq!(group.quorum(1).active(), None);
}

#[test]
fn voters_are_added_and_removed() {
    let mut group = three();
    group.start(4, &[]);
    let observer = |group: &mut Group| group.quorum(1).status().observers.first().cloned();
    assert!(group.run(200, |group| observer(group).is_some_and(|node| node.caught_up.is_some())));
    let progress = observer(&mut group).expect("an observer");
    assert_eq!((progress.node, progress.directory, progress.address), (4, Uuid([4; 16]), Some(("n4".into(), 9093))));
    assert!(!group.quorum(4).votes(), "node 4 has not been added as a voter");
    assert_eq!(group.quorum(1).add_voter(3, Uuid([3; 16]), None), Err(VoterChangeError::Duplicate));
    assert_eq!(group.quorum(1).add_voter(4, Uuid([9; 16]), None), Err(VoterChangeError::NotFound));
    assert_eq!(group.quorum(2).add_voter(4, Uuid([4; 16]), None), Err(VoterChangeError::NotLeader));
    assert_eq!(group.quorum(1).add_voter(4, Uuid([4; 16]), None), Ok(()));
    assert!(group.run(100, |group| group.quorum(4).votes() && group.voters(2) == [1, 2, 3, 4]));
    // When the leader is removed, another voter takes over immediately.
    assert_eq!(group.quorum(1).remove_voter(1, Uuid::ZERO), Ok(()));
    assert!(group.run(60, |group| group.leader().is_some_and(|id| id != 1)), "{:?}", group.nodes[&2].0);
    let leader = group.leader().expect("a new leader");
    assert_eq!(group.voters(leader), [2, 3, 4]);
    group.quorum(leader).propose(b"more".to_vec()).expect("the node is the leader");
    assert!(
        group.run(200, |group| group.applied[&1].contains(&b"more".to_vec())),
        "the removed voter continues as an observer"
    );
    let next = if leader == 4 { 3 } else { 4 };
    assert_eq!(group.quorum(leader).transfer_to(next), Ok(()));
    assert!(group.run(60, |group| group.leader() == Some(next)));
    assert_eq!(group.quorum(next).transfer_to(1), Err(VoterChangeError::NotFound));
    // After a restart, the Raft logs determine the voters.
    [1, 2, 3, 4].iter().for_each(|id| group.start(*id, &THREE));
    assert_eq!(group.voters(4), [2, 3, 4]);
    assert!(group.run(500, |group| group.leader().is_some() && !group.quorum(1).votes()));
}

/// A new leader does not know yet which nodes are reachable.
#[test]
fn voter_removal_requires_a_responsive_majority() {
    let mut group = three();
    group.disconnected = vec![3];
    assert_eq!(group.quorum(1).transfer_to(2), Ok(()));
    assert!(group.run(60, |group| group.leader() == Some(2)));
    let ended = |group: &mut Group| group.quorum(2).remove_voter(1, Uuid::ZERO).is_ok();
    assert!(!group.run(200, ended), "only 2 and 3 would remain and 3 is down, so the quorum could never add a voter");
    group.disconnected = Vec::new();
    assert!(group.run(200, ended));
}

/// The remaining voter has written nothing since the removal.
#[test]
fn voter_removal_survives_a_restart() {
    let mut group = three();
    for removed in [3, 2] {
        assert_eq!(group.quorum(1).remove_voter(removed, Uuid::ZERO), Ok(()));
        assert!(group.run(100, |group| !group.voters(1).contains(&removed)));
    }
    group.disconnected = vec![2, 3];
    group.start(1, &THREE);
    assert_eq!(group.voters(1), [1]);
    assert!(group.run(500, |group| group.leader() == Some(1)));
}

/// The leader is not among the voters that node 5 knows, and has never had contact with node 5.
#[test]
fn a_lagging_observer_finds_a_newly_added_leader() {
    let mut group = three();
    [4, 5].iter().for_each(|id| group.start(*id, &[]));
    let listens = |node: &NodeProgress| node.caught_up.is_some();
    assert!(
        group.run(300, |group| group.quorum(1).status().observers.iter().filter(|node| listens(node)).count() == 2)
    );
    group.disconnected = vec![5];
    assert_eq!(group.quorum(1).add_voter(4, Uuid([4; 16]), None), Ok(()));
    assert!(group.run(100, |group| group.quorum(4).votes()));
    assert_eq!(group.quorum(1).transfer_to(4), Ok(()));
    assert!(group.run(60, |group| group.leader() == Some(4)));
    group.quorum(4).propose(b"late".to_vec()).expect("the node is the leader");
    group.disconnected = Vec::new();
    assert!(group.run(500, |group| group.applied[&5].contains(&b"late".to_vec())), "{:?}", group.nodes[&5].0);
}

#[test]
fn a_vote_is_sent_only_after_it_is_synced() {
    let group = three();
    let raft_logs: Vec<Vec<u8>> = THREE.iter().map(|id| group.nodes[id].1.clone()).collect();
    let (mut candidate, _) = open(1, &THREE, &raft_logs[0]);
    let (mut voter, _) = open(2, &THREE, &raft_logs[1]);
    let at = 250;
    candidate.tick(at);
    let request = candidate.ready(at).expect("a pre-vote request");
    assert!(request.journal.is_none() && request.messages.len() == 2, "a pre-vote needs no write");
    let to_voter = |ready: &Ready| ready.messages.iter().find(|(to, _)| *to == 2).expect("for the voter").1.clone();
    voter.receive(at, &to_voter(&request)).expect("a message");
    let answer = voter.ready(at).expect("a response");
    assert!(answer.journal.is_none());
    candidate.receive(at, &answer.messages[0].1).expect("a message");
    let ready = candidate.ready(at).expect("its own vote");
    let write = ready.journal.expect("its own vote is written");
    assert!(ready.messages.is_empty(), "no message is sent before the vote is on disk");
    candidate.persisted(write.write_id);
    let request = candidate.ready(at).expect("a vote request");
    voter.receive(at, &to_voter(&request)).expect("a message");
    let ready = voter.ready(at).expect("its vote");
    let write = ready.journal.expect("its vote is written");
    assert!(ready.messages.is_empty(), "no message is sent before the vote is on disk");
    voter.persisted(write.write_id);
    let vote = voter.ready(at).expect("the vote is sent");
    candidate.receive(at, &vote.messages[0].1).expect("a message");
    assert_eq!((candidate.leader(), candidate.active()), (Some(1), None), "its first entry is not committed");
    assert!(candidate.propose(b"x".to_vec()).is_ok());
}

#[test]
fn invalid_messages_are_rejected_and_change_nothing() {
    let group = three();
    let mut q = open(1, &THREE, &group.nodes[&1].1).0;
    let mut other = open(2, &THREE, &group.nodes[&2].1).0;
    let codec = Codec::new(Uuid::ZERO);
    other.tick(250);
    let ready = other.ready(200).expect("a pre-vote request");
    let good = &ready.messages.iter().find(|(to, _)| *to == 1).expect("for node 1").1;
    let cluster = [0; 8];
    let raft = |bytes: &[u8]| [&[0], cluster.as_slice(), bytes].concat();
    let mut bad: Vec<Vec<u8>> = vec![vec![], vec![9], raft(&[]), raft(&[0, 255, 255]), good[..good.len() - 1].to_vec()];
    bad.extend((0..7).map(|kind| [&[kind], cluster.as_slice(), &[0, 0, 1]].concat()));
    bad.push(Codec::new(Uuid([9; 16])).hello(&message::Hello::default()));
    let message = |change: &dyn Fn(&mut Message)| {
        let Ok(QuorumMessage::Raft(mut m)) = codec.decode(good) else { panic!("a valid raft message") };
        change(&mut m);
        codec.raft(&m)
    };
    bad.push(message(&|m| m.from = 0));
    bad.push(message(&|m| m.from = m.to));
    bad.push(message(&|m| m.to = 3));
    bad.push(message(&|m| m.term = 0));
    bad.push(message(&|m| m.msg_type = MessageType::MsgPropose));
    bad.push(message(&|m| m.msg_type = MessageType::MsgSnapshot));
    let append = |index, log_term, entries: &[(u64, u64)]| {
        message(&|m| {
            m.msg_type = MessageType::MsgAppend;
            m.term = 5;
            m.index = index;
            m.log_term = log_term;
            let entry =
                |(index, term): &(u64, u64)| raft::eraftpb::Entry { index: *index, term: *term, ..Default::default() };
            m.entries = entries.iter().map(entry).collect::<Vec<_>>().into();
        })
    };
    bad.extend([append(7, 0, &[]), append(0, 0, &[(2, 1)]), append(0, 0, &[(1, 6)]), append(0, 0, &[(1, 3), (2, 2)])]);
    bad.push(message(&|m| {
        m.msg_type = MessageType::MsgAppend;
        let entry_type = EntryType::EntryConfChange;
        m.entries = vec![raft::eraftpb::Entry { index: 1, term: 1, entry_type, ..Default::default() }].into();
    }));

    let before = format!("{q:?}");
    for bytes in bad {
        assert!(q.receive(200, &bytes).is_err(), "{bytes:?}");
        assert_eq!(q.ready(0), None);
    }
    assert_eq!(before, format!("{q:?}"));
    assert_eq!(
        q.receive(200, &message(&|m| m.to = voters::new_peer_id(1, 9))),
        Ok(Some(2)),
        "a message for another Raft log is ignored without an error"
    );
    assert_eq!(q.ready(0), None);
    assert_eq!(q.receive(200, good), Ok(Some(2)));
}
