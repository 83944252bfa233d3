//! Reads and rewrites the Raft log of a stopped node, to [recover a lost quorum](crate::recovery).

use super::formation::{initial_term, recovered_term};
use super::store::Base;
use super::voters::{self, Voter, initial_peer_id, new_peer_id, vacate_change};
use super::{Index, Term, raft_log};
use crate::record::BadRecord;
use kq_base::simulation::splitmix;
use kq_base::types::{Millis, NodeId, Uuid};
use protobuf::Message as _;
use raft::eraftpb::{Entry, EntryType, HardState};

/// A Raft log with all its entries taken as committed. The lost nodes may have committed any of them.
pub(crate) struct StoredRaftLog {
    /// The term and the index of the last entry.
    pub term: Term,
    pub index: Index,
    /// The voters after the last entry.
    voters: Vec<Voter>,
    /// Nodes that wait to become voters again.
    vacant: Vec<NodeId>,
    /// The batches of metadata records in the snapshot and the entries.
    pub data: Vec<u8>,
}

impl StoredRaftLog {
    /// Returns `None` for a Raft log without entries, which includes that of a node in ZooKeeper mode.
    ///
    /// # Errors
    /// The Raft log is corrupt or has an unknown format.
    pub(crate) fn read(raft_log: &[u8]) -> Result<Option<StoredRaftLog>, BadRecord> {
        let raft_log::Content { base, entries, .. } = raft_log::decode(raft_log)?;
        let Base { index, term, mut voters, mut data } = base;
        let (term, index) = entries.last().map_or((term, index), |last| (last.term, last.index));
        voters::apply_all(&mut voters, &entries);
        let mut vacancies = voters::Vacancies::default();
        vacancies.apply_all(&entries);
        entries.iter().filter(|e| e.entry_type == EntryType::EntryNormal).for_each(|e| data.extend(&e.data));
        Ok((index > 0).then(|| StoredRaftLog { term, index, voters, vacant: vacancies.nodes().collect(), data }))
    }

    /// The voters' node ids, with those that wait to become voters again, in order.
    pub(crate) fn voter_ids(&self) -> Vec<NodeId> {
        let mut ids: Vec<NodeId> = self.voters.iter().map(Voter::node).chain(self.vacant.iter().copied()).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// The node ids of the voters that have their vote now.
    pub(crate) fn active_voter_ids(&self) -> Vec<NodeId> {
        self.voters.iter().map(Voter::node).collect()
    }

    /// A Raft log that holds `data` as its snapshot, in the same position and with the same voters as this one.
    pub(crate) fn compacted(&self, now: Millis, data: Vec<u8>) -> Vec<u8> {
        let vacant = self.vacant.iter().map(|node| Voter { peer: new_peer_id(*node, 0), ..Voter::default() });
        let voters = self.voters.iter().cloned().chain(vacant).collect();
        let base = Base { index: self.index, term: self.term, voters, data };
        raft_log::encode(now, Some((0, &base)), &[], &HardState { term: self.term, ..HardState::default() })
    }

    /// The Raft log of a new formation, with `data` as its state and `node` as its only voter. The other voters of this
    /// Raft log get a vacancy.
    pub(crate) fn recovered(
        &self,
        now: Millis,
        node: NodeId,
        directory: Uuid,
        mut seed: u64,
        data: Vec<u8>,
    ) -> Vec<u8> {
        let term = recovered_term(self.term, splitmix(&mut seed));
        let voter = Voter { peer: new_peer_id(node, splitmix(&mut seed)), directory, ..Voter::default() };
        let base = Base { index: self.index + 1, term, voters: vec![voter], data };
        let others = self.voter_ids().into_iter().filter(|id| *id != node);
        let vacancy = |(index, id): (Index, NodeId)| Entry {
            entry_type: EntryType::EntryConfChange,
            data: vacate_change(new_peer_id(id, 0)).write_to_bytes().expect("all required fields are set").into(),
            index,
            term,
            ..Entry::default()
        };
        let entries: Vec<Entry> = (base.index + 1..).zip(others).map(vacancy).collect();
        let hard = HardState { term, commit: base.index + entries.len() as Index, ..HardState::default() };
        raft_log::encode(now, Some((base.voters[0].peer, &base)), &entries, &hard)
    }

    /// The Raft log of a new cluster before its first election, with `node` as its only voter.
    pub(crate) fn founding(now: Millis, node: NodeId, seed: u64) -> Vec<u8> {
        let peer = initial_peer_id(node);
        let base = Base { voters: vec![Voter { peer, ..Voter::default() }], ..Base::default() };
        let hard = HardState { term: initial_term(seed), ..HardState::default() };
        raft_log::encode(now, Some((peer, &base)), &[], &hard)
    }

    /// A Raft log without entries for `node`, which never forms a cluster and waits for the quorum of `voter`.
    pub(crate) fn rejoining(now: Millis, node: NodeId, voter: NodeId, mut seed: u64) -> Vec<u8> {
        let base = Base { voters: vec![Voter { peer: new_peer_id(voter, 0), ..Voter::default() }], ..Base::default() };
        raft_log::encode(now, Some((new_peer_id(node, splitmix(&mut seed)), &base)), &[], &HardState::default())
    }
}
