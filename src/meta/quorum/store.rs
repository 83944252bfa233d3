//! In-memory raft-rs storage: the hard state, the last snapshot and all later entries. `raft_log` makes it durable.

use super::voters::{self, Peer, Voter};
use super::{Index, Term};
use kq_base::wire::{Reader, Writer};
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot, SnapshotMetadata};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};

/// A snapshot: the state and the voters at `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Base {
    pub index: Index,
    pub term: Term,
    pub voters: Vec<Voter>,
    pub data: Vec<u8>,
}

impl Base {
    /// Encodes the snapshot for another node: the voters, then the data.
    fn to_snapshot(&self, learner: Option<Peer>) -> Snapshot {
        let mut w = Writer::with_capacity(64 + self.data.len());
        voters::put(&mut w, &self.voters);
        w.put(&self.data);
        let mut metadata = SnapshotMetadata { index: self.index, term: self.term, ..Default::default() };
        metadata.set_conf_state(conf(&self.voters, learner));
        let mut snapshot = Snapshot { data: w.into_bytes().into(), ..Snapshot::default() };
        snapshot.set_metadata(metadata);
        snapshot
    }

    /// Decodes a snapshot from another node. Returns `None` if it is invalid.
    pub(crate) fn from_snapshot(snapshot: &Snapshot) -> Option<Base> {
        let mut r = Reader::new(&snapshot.data);
        let voters = voters::take(&mut r).ok()?;
        let metadata = snapshot.get_metadata();
        let mut named: Vec<Peer> = metadata.get_conf_state().voters.clone();
        named.sort_unstable();
        let mut voter_peers: Vec<Peer> = voters.iter().map(|voter| voter.peer).collect();
        voter_peers.sort_unstable();
        let data = snapshot.data[r.position()..].to_vec();
        (named == voter_peers).then_some(Base { index: metadata.index, term: metadata.term, voters, data })
    }
}

/// Builds a raft-rs configuration from the voters and an optional learner.
pub(super) fn conf(voters: &[Voter], learner: Option<Peer>) -> ConfState {
    let learner = learner.filter(|peer| voters.iter().all(|voter| voter.peer != *peer));
    ConfState {
        voters: voters.iter().map(|voter| voter.peer).collect(),
        learners: learner.into_iter().collect(),
        ..ConfState::default()
    }
}

/// The raft-rs storage of one node.
pub(super) struct Store {
    hard: HardState,
    conf: ConfState,
    base: Base,
    entries: Vec<Entry>,
}

impl Store {
    /// `conf` is the configuration after all committed entries are applied.
    pub(crate) fn new(hard: HardState, conf: ConfState, base: Base, entries: Vec<Entry>) -> Self {
        Store { hard, conf, base, entries }
    }

    pub(crate) fn base(&self) -> &Base {
        &self.base
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn last(&self) -> Index {
        self.base.index + self.entries.len() as u64
    }

    /// Appends entries, replacing existing entries at the same or higher indexes.
    pub(crate) fn append(&mut self, new: &[Entry]) {
        let Some(first) = new.first() else { return };
        assert!(self.base.index < first.index && first.index <= self.last() + 1, "appended entries must be contiguous");
        self.entries.truncate((first.index - self.base.index - 1) as usize);
        self.entries.extend_from_slice(new);
    }

    /// Replaces the log with a snapshot.
    pub(crate) fn restart(&mut self, base: Base) {
        self.entries.clear();
        self.base = base;
    }

    /// Replaces the entries up to `index` with a snapshot.
    pub(crate) fn compact(&mut self, index: Index, data: Vec<u8>) {
        assert!(self.base.index < index && index <= self.last(), "the snapshot index must be within the log");
        let count = (index - self.base.index) as usize;
        let term = self.entries[count - 1].term;
        let mut voters = std::mem::take(&mut self.base.voters);
        voters::apply_all(&mut voters, &self.entries[..count]);
        self.entries.drain(..count);
        self.base = Base { index, term, voters, data };
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard.clone(), self.conf.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.base.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if high > self.last() + 1 {
            return Err(Error::Store(StorageError::Unavailable));
        }
        let at = |index: u64| (index - self.base.index - 1) as usize;
        let mut entries = self.entries[at(low)..at(high)].to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.base.index {
            return Ok(self.base.term);
        }
        if index < self.base.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        let at = (index - self.base.index - 1) as usize;
        self.entries.get(at).map(|entry| entry.term).ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        if self.base.index == 0 || self.base.index < request_index {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        Ok(self.base.to_snapshot(Some(to)))
    }
}
