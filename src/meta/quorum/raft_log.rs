//! The quorum's Raft log: the append-only on-disk format of the metadata log.
//!
//! Each write is one record batch, so it is atomic across a crash. A record's key is one byte:
//!
//! ```text
//! key           value (big-endian)
//! 1 entry       index i64, term i64, data: batches of metadata records; empty for a leader's first entry in its term
//! 2 hard state  term i64, vote i64 (0 for none), commit i64, count i32 and that many ids i32 (none, see below)
//! 3 snapshot    index i64, term i64, data: batches of metadata records that rebuild the state at index
//! 4 zookeeper   empty, or part of a copy of the metadata in ZooKeeper; this Raft log never holds another type
//! 5 change      index i64, term i64, data: an entry that changes the voters (protobuf, raft-rs' ConfChange)
//! 6 base        this Raft log's peer id i64, index i64, term i64, the voters (see `voters`), data as in a snapshot.
//!               At index 0 it has the cluster's initial voters and no data
//! ```
//!
//! The Raft log is read from start to end. An entry replaces the entry at its index and all later ones, the last hard
//! state wins, and a base replaces everything before it. The batch of a base also contains all entries after the base,
//! so earlier batches can be deleted once it is on disk.
//!
//! Raft logs of older versions store a fixed voter set in the hard state and have snapshots without voters. The oldest
//! Raft logs have metadata records without keys. Those are all committed, and are read as a base at index 1 and term 1
//! with a single voter.

use super::store::Base;
use super::voters::{self, Peer, Voter, initial_peer_id};
use super::{Index, Term};
use crate::record::BadRecord;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::record::{batch, records};
use kq_base::types::{Millis, NodeId};
use kq_base::wire::{Reader, WireError, Writer};
use raft::eraftpb::{Entry, EntryType, HardState};

/// Maximum size of a Raft log batch. Batches are not compressed.
const BATCH_BYTES_MAX: usize = 1 << 30;

const ENTRY: u8 = 1;
const HARD_STATE: u8 = 2;
const SNAPSHOT: u8 = 3;
const ZOOKEEPER_MARKER: u8 = 4;
const CHANGE: u8 = 5;
const BASE: u8 = 6;
/// Size of the index and term that precede the data of an entry or snapshot.
const INDEX_AND_TERM_BYTES: usize = 16;

/// The decoded contents of a Raft log.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// The last entry whose predecessor is missing, unless a later snapshot covers it.
    pub orphan_index: Option<Index>,
    pub hard: HardState,
    pub base: Base,
    pub entries: Vec<Entry>,
    /// This Raft log's peer id. 0 if the Raft log is new or predates peer ids.
    pub peer: Peer,
    /// The voter set from the hard state of an older version.
    legacy_voters: Vec<NodeId>,
    /// Whether the Raft log has only the oldest, keyless format.
    pub keyless: bool,
    /// Whether the metadata is in ZooKeeper.
    pub in_zookeeper: bool,
}

/// The first batch in the Raft log of a node whose metadata is in ZooKeeper.
pub fn zookeeper_marker(now: Millis) -> Vec<u8> {
    zookeeper_marker_with(now, &[])
}

pub(crate) fn zookeeper_marker_with(now: Millis, value: &[u8]) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.push(now, Some(&[ZOOKEEPER_MARKER]), Some(value), &[]);
    builder.finish()
}

/// Passes the value of each ZooKeeper marker to `visit`, in order.
pub(crate) fn read_zookeeper_markers(content: &[u8], mut visit: impl FnMut(&[u8])) -> Result<(), BadRecord> {
    for batch in batch::batches(content) {
        let (_, bytes) = batch?;
        let decoded = records::decode(bytes, BATCH_BYTES_MAX)?;
        for record in decoded.iter() {
            let record = record?;
            if matches!(record.key, Some(&[ZOOKEEPER_MARKER])) {
                visit(record.value.unwrap_or_default());
            }
        }
    }
    Ok(())
}

/// Whether a Raft log contains the ZooKeeper marker. False for an empty Raft log.
///
/// # Errors
/// The Raft log cannot be read, or contains metadata.
pub fn has_zookeeper_marker(content: &[u8]) -> Result<bool, BadRecord> {
    let content = decode(content)?;
    if content.keyless || !content.base.voters.is_empty() {
        return Err(BadRecord::new(
            "it contains the metadata of an embedded quorum, but zookeeper.connect is set; a cluster cannot be \
             migrated to ZooKeeper (hint: remove zookeeper.connect, or start with empty directories)",
        ));
    }
    Ok(content.in_zookeeper)
}

/// Encodes one write as a record batch.
pub(super) fn encode(now: Millis, base: Option<(Peer, &Base)>, entries: &[Entry], hard: &HardState) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    let mut put = |kind: u8, w: Writer| builder.push(now, Some(&[kind]), Some(&w.into_bytes()), &[]);
    if let Some((me, base)) = base {
        let mut w = Writer::with_capacity(64 + base.data.len());
        for number in [me, base.index, base.term] {
            w.i64(number as i64);
        }
        voters::put(&mut w, &base.voters);
        w.put(&base.data);
        put(BASE, w);
    }
    for e in entries {
        let kind = if e.entry_type == EntryType::EntryNormal { ENTRY } else { CHANGE };
        put(kind, entry(e.index, e.term, &e.data));
    }
    let mut w = Writer::new();
    for number in [hard.term, hard.vote, hard.commit] {
        w.i64(number as i64);
    }
    w.i32(0);
    put(HARD_STATE, w);
    builder.finish()
}

fn entry(index: u64, term: u64, data: &[u8]) -> Writer {
    let mut w = Writer::with_capacity(16 + data.len());
    w.i64(index as i64);
    w.i64(term as i64);
    w.put(data);
    w
}

/// The number of records, and therefore log offsets, in a write.
pub(super) fn count(write: &[u8]) -> i64 {
    batch::BatchHeader::peek(write).map_or(0, |header| i64::from(header.last_offset_delta) + 1)
}

/// Decodes a whole Raft log.
///
/// # Errors
/// [`BadRecord`] if the Raft log is corrupt or has an unknown format.
pub(super) fn decode(content: &[u8]) -> Result<Content, BadRecord> {
    let all = decode_remains(content)?;
    match all.orphan_index {
        Some(index) => Err(BadRecord::new(format!("the entries before entry {index} are missing"))),
        None => Ok(all),
    }
}

/// Like [`decode`], for a Raft log that may have lost its first segments.
pub(super) fn decode_remains(content: &[u8]) -> Result<Content, BadRecord> {
    let mut all = Content::default();
    let mut old = Vec::new();
    for batch in batch::batches(content) {
        let (_, bytes) = batch?;
        let decoded = records::decode(bytes, BATCH_BYTES_MAX)?;
        for (at, record) in decoded.iter().enumerate() {
            let record = record?;
            match record.key {
                Some(&[key]) => all.apply(JournalRecord::read(key, record.value.unwrap_or_default())?)?,
                None if all.legacy_voters.is_empty() && all.peer == 0 => {
                    if at == 0 {
                        old.extend_from_slice(bytes);
                        all.base = Base { index: 1, term: 1, ..Base::default() };
                    }
                }
                _ => {
                    return Err(BadRecord::new(
                        "the metadata log mixes record formats (it may have been written by a newer kqd)",
                    ));
                }
            }
        }
    }

    if all.base.index == 1 && !old.is_empty() && all.base.data.is_empty() {
        all.base.data = old;
        all.keyless = all.legacy_voters.is_empty() && all.peer == 0;
    }
    if all.base.voters.is_empty() {
        let named = all.legacy_voters.iter().map(|id| Voter { peer: initial_peer_id(*id), ..Voter::default() });
        all.base.voters = named.collect();
    }
    all.hard.term = all.hard.term.max(all.base.term);
    // The commit index may be beyond the last entry, if the remaining entries were to be written in the next batch.
    let last = all.base.index + all.entries.len() as u64;
    all.hard.commit = all.hard.commit.clamp(all.base.index, last);
    Ok(all)
}

/// A decoded Raft log record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalRecord<'a> {
    /// A log entry. It replaces the entry at its index and all later ones.
    Entry {
        index: Index,
        /// The term of the leader that proposed it.
        term: Term,
        /// Batches of metadata records. Empty for a leader's first entry in its term.
        data: &'a [u8],
    },
    /// An entry that changes the voters.
    Change {
        index: Index,
        /// The term of the leader that proposed it.
        term: Term,
        /// A raft-rs `ConfChange`, encoded as protobuf.
        data: &'a [u8],
    },
    /// The Raft hard state, which must survive a restart.
    Promises {
        term: Term,
        /// The peer voted for in this term, or 0.
        vote: Peer,
        /// The last entry known to be committed.
        commit: Index,
        /// The voter set. Only older versions write it.
        voters: Vec<NodeId>,
    },
    /// The state at `index`. It replaces everything before it.
    Snapshot {
        /// This Raft log's peer id. 0 in Raft logs of older versions.
        me: Peer,
        /// The last entry included.
        index: Index,
        /// That entry's term.
        term: Term,
        /// The voter set. Empty in Raft logs of older versions.
        voters: Vec<Voter>,
        /// Batches of metadata records.
        data: &'a [u8],
    },
    /// Marks that the metadata is in ZooKeeper.
    Elsewhere,
}

impl<'a> JournalRecord<'a> {
    /// Decodes a record from its key and value.
    ///
    /// # Errors
    /// [`BadRecord`] if the value is malformed or the key is unknown.
    pub fn read(key: u8, value: &'a [u8]) -> Result<Self, BadRecord> {
        let bad = |e: WireError| BadRecord::new(format!("journal record {key}: {e}"));
        let mut r = Reader::new(value);
        let mut number = || r.i64().map(|number| number as u64).map_err(bad);
        match key {
            ENTRY => {
                Ok(JournalRecord::Entry { index: number()?, term: number()?, data: &value[INDEX_AND_TERM_BYTES..] })
            }
            CHANGE => {
                Ok(JournalRecord::Change { index: number()?, term: number()?, data: &value[INDEX_AND_TERM_BYTES..] })
            }
            SNAPSHOT => {
                let index = number()?;
                let term = number()?;
                let data = &value[INDEX_AND_TERM_BYTES..];
                Ok(JournalRecord::Snapshot { me: 0, index, term, voters: Vec::new(), data })
            }
            BASE => {
                let me = number()?;
                let index = number()?;
                let term = number()?;
                let voters = voters::take(&mut r).map_err(bad)?;
                Ok(JournalRecord::Snapshot { me, index, term, voters, data: &value[r.position()..] })
            }
            HARD_STATE => {
                let term = number()?;
                let vote = number()?;
                let commit = number()?;
                let count = r.i32().map_err(bad)?;
                let voters = (0..count).map(|_| r.i32()).collect::<Result<_, _>>().map_err(bad)?;
                r.finish().map_err(bad)?;
                Ok(JournalRecord::Promises { term, vote, commit, voters })
            }
            ZOOKEEPER_MARKER => Ok(JournalRecord::Elsewhere),
            other => Err(BadRecord::new(format!(
                "unknown journal record type {other} (it may have been written by a newer kqd)"
            ))),
        }
    }
}

impl Content {
    fn apply(&mut self, record: JournalRecord<'_>) -> Result<(), BadRecord> {
        match record {
            JournalRecord::Snapshot { me, index, term, voters, data } => {
                self.peer = me;
                self.base = Base { index, term, voters, data: data.to_vec() };
                self.entries.clear();
                self.orphan_index = None;
            }
            JournalRecord::Entry { index, term, data } => self.put(index, term, data, EntryType::EntryNormal)?,
            JournalRecord::Change { index, term, data } => self.put(index, term, data, EntryType::EntryConfChange)?,
            JournalRecord::Promises { term, vote, commit, voters } => {
                self.hard = HardState { term, vote, commit, ..HardState::default() };
                self.legacy_voters = voters;
            }
            JournalRecord::Elsewhere => self.in_zookeeper = true,
        }
        Ok(())
    }

    /// Adds an entry, replacing the entry at its index and all later ones.
    fn put(&mut self, index: Index, term: Term, data: &[u8], entry_type: EntryType) -> Result<(), BadRecord> {
        let have = self.entries.len() as u64;
        let position = index.checked_sub(self.base.index + 1).filter(|position| *position <= have);
        let Some(position) = position else {
            if self.base.index == 0 && self.entries.is_empty() {
                // If the log start offset was lost, the log may begin with entries that a later snapshot covers.
                self.orphan_index = Some(index);
                return Ok(());
            }
            let last = self.base.index + have;
            return Err(BadRecord::new(format!("entries are missing: entry {index} follows entry {last}")));
        };
        self.entries.truncate(position as usize);
        self.entries.push(Entry { index, term, entry_type, data: data.to_vec().into(), ..Entry::default() });
        Ok(())
    }
}
