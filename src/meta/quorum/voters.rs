//! Voter identity: a node *and* its Raft log. A node whose disk was replaced gets a new Raft id, so it cannot vote or
//! acknowledge entries on behalf of the lost Raft log. KIP-853 uses directory ids for the same purpose.
//!
//! The initial voters are configured before their Raft logs exist, so they use Raft log number 0. Voter changes are
//! entries in the quorum's log, one voter at a time.

use super::Index;
use super::message::BadMessage;
use kq_base::collections::SharedSort;
use kq_base::types::{NodeId, Uuid};
use kq_base::wire::{Reader, WireError, Writer};
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType};
use std::collections::BTreeMap;

/// The Raft id of a node with one particular Raft log. 0 means none.
pub type Peer = u64;

/// Maximum number of voters, including during a replacement.
pub(super) const VOTERS_MAX: usize = 64;
/// Placeholder voter for a node that does not know its cluster's voters yet.
pub(super) const PLACEHOLDER_VOTER: Peer = u64::MAX;
/// The context of a removal that leaves a vacancy. Earlier releases ignore it.
const VACANCY: &[u8] = b"vacancy";
/// Number of entries for which a vacancy delays snapshots. After that, a restart may forget it.
const VACANCY_ENTRIES_MAX: Index = 10_000;

/// A voter, as recorded in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voter {
    pub peer: Peer,
    /// The id of the directory that holds its Raft log. Zero until the voter reports it.
    pub directory: Uuid,
    /// Its controller listener. Until the voter reports it, this is `None` and the configured address applies.
    pub address: Option<(String, u16)>,
    /// Its peer id before it formed the cluster, or 0 if no other node saw it then.
    pub was: Peer,
}

impl Voter {
    pub fn node(&self) -> NodeId {
        node_of(self.peer).unwrap_or(-1)
    }
}

/// The peer id of an initial voter.
pub(super) fn initial_peer_id(node: NodeId) -> Peer {
    (i64::from(node) + 1) as u64
}

/// The peer id of a node whose Raft log was created when the cluster may already have existed.
pub(super) fn new_peer_id(node: NodeId, random: u64) -> Peer {
    initial_peer_id(node) << 32 | (random >> 32).max(1)
}

/// The node id within a peer id.
pub fn node_of(peer: Peer) -> Option<NodeId> {
    let number = if peer >> 32 == 0 { peer } else { peer >> 32 };
    NodeId::try_from(number.checked_sub(1)?).ok()
}

pub(super) fn put(w: &mut Writer, voters: &[Voter]) {
    w.i32(voters.len() as i32);
    for voter in voters {
        w.i64(voter.peer as i64);
        w.i64(voter.was as i64);
        w.put(&voter.directory.0);
        put_address(w, voter.address.as_ref());
    }
}

pub(super) fn take(r: &mut Reader<'_>) -> Result<Vec<Voter>, WireError> {
    let count = r.i32()?.max(0) as usize;
    let mut voters = Vec::with_capacity(r.reserve(count, size_of::<Voter>())?);
    for _ in 0..count {
        let peer = r.i64()? as u64;
        let was = r.i64()? as u64;
        voters.push(Voter { peer, was, directory: take_uuid(r)?, address: take_address(r)? });
    }
    Ok(voters)
}

pub(super) fn take_uuid(r: &mut Reader<'_>) -> Result<Uuid, WireError> {
    let mut id = Uuid::ZERO;
    id.0.copy_from_slice(r.take(16)?);
    Ok(id)
}

/// Writes the port and host. Port 0 means no address.
pub(super) fn put_address(w: &mut Writer, address: Option<&(String, u16)>) {
    let (host, port) = address.map_or(("", 0), |(host, port)| (host.as_str(), *port));
    w.u16(port);
    w.u16(host.len() as u16);
    w.put(&host.as_bytes()[..usize::from(host.len() as u16)]);
}

pub(super) fn take_address(r: &mut Reader<'_>) -> Result<Option<(String, u16)>, WireError> {
    let port = r.u16()?;
    let length = usize::from(r.u16()?);
    let host = String::from_utf8_lossy(r.take(length)?).into_owned();
    Ok((port > 0 && !host.is_empty()).then_some((host, port)))
}

/// The change that adds a voter or updates its details.
pub(super) fn add_voter_change(voter: &Voter) -> ConfChange {
    let mut context = Writer::new();
    put(&mut context, std::slice::from_ref(voter));
    let context = context.into_bytes().into();
    ConfChange { change_type: ConfChangeType::AddNode, node_id: voter.peer, context, ..ConfChange::default() }
}

/// The change that removes a voter.
pub(super) fn remove_voter_change(peer: Peer) -> ConfChange {
    ConfChange { change_type: ConfChangeType::RemoveNode, node_id: peer, ..ConfChange::default() }
}

/// The change that removes a voter whose Raft log is lost, and leaves a vacancy for its node.
pub(super) fn vacate_change(peer: Peer) -> ConfChange {
    ConfChange { context: VACANCY.to_vec().into(), ..remove_voter_change(peer) }
}

/// The nodes that become voters again once they have caught up, each with the entry that removed it. Snapshots do not
/// hold them, because their format is that of earlier releases.
#[derive(Debug, Default)]
pub(super) struct Vacancies(BTreeMap<NodeId, Index>);

impl Vacancies {
    /// Applies all voter changes in `entries`.
    pub(crate) fn apply_all(&mut self, entries: &[Entry]) {
        for entry in entries {
            let Ok(Some(change)) = change_in(entry) else { continue };
            let node = node_of(change.node_id).expect("the change was validated");
            match change.change_type == ConfChangeType::RemoveNode && change.context == VACANCY {
                true => self.0.insert(node, entry.index),
                false => self.0.remove(&node),
            };
        }
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.0.keys().copied()
    }

    /// Whether a snapshot at `index` should wait for a vacancy to be filled.
    pub(crate) fn delays_snapshot(&self, index: Index) -> bool {
        self.0.values().any(|since| index < since + VACANCY_ENTRIES_MAX)
    }
}

/// Decodes the voter change in an entry, if it has one.
///
/// # Errors
/// The change is malformed or unsupported.
pub(super) fn change_in(entry: &Entry) -> Result<Option<ConfChange>, BadMessage> {
    let bad = |reason: String| BadMessage::new(format!("entry {}: {reason}", entry.index));
    match entry.entry_type {
        EntryType::EntryNormal => return Ok(None),
        EntryType::EntryConfChange => {}
        EntryType::EntryConfChangeV2 => return Err(bad("changing several voters at once is not supported".into())),
    }
    let change = ConfChange::parse_from_bytes(&entry.data).map_err(|e| bad(e.to_string()))?;
    match change.change_type {
        ConfChangeType::RemoveNode if node_of(change.node_id).is_some() => Ok(Some(change)),
        ConfChangeType::AddNode if added(&change).is_some() => Ok(Some(change)),
        _ => Err(bad("invalid voter change".into())),
    }
}

fn added(change: &ConfChange) -> Option<Voter> {
    let mut r = Reader::new(&change.context);
    let voter = take(&mut r).ok()?.pop()?;
    (voter.peer == change.node_id && node_of(voter.peer).is_some()).then_some(voter)
}

/// Applies a committed change. As in raft-rs, the last voter cannot be removed.
pub(super) fn apply(voters: &mut Vec<Voter>, change: &ConfChange) {
    let others = voters.iter().filter(|voter| voter.peer != change.node_id).cloned();
    let mut after: Vec<Voter> = others.chain(added(change)).collect();
    if !after.is_empty() {
        after.shared_sort_by_key(|voter| (voter.node(), voter.peer));
        *voters = after;
    }
}

/// Applies all voter changes in `entries`.
pub(super) fn apply_all(voters: &mut Vec<Voter>, entries: &[Entry]) {
    let changes = entries.iter().filter_map(|entry| change_in(entry).ok().flatten());
    changes.for_each(|change| apply(voters, &change));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_a_new_peer_id_with_each_raft_log() {
        let numbers = [
            initial_peer_id(0),
            initial_peer_id(7),
            new_peer_id(0, 5 << 32),
            new_peer_id(7, 6 << 32),
            new_peer_id(7, 0),
        ];
        assert_eq!(numbers, [1, 8, 1 << 32 | 5, 8 << 32 | 6, 8 << 32 | 1]);
        assert_eq!(numbers.map(node_of), [Some(0), Some(7), Some(0), Some(7), Some(7)]);
        assert_eq!((node_of(0), node_of(PLACEHOLDER_VOTER)), (None, None));
        assert_eq!(node_of(new_peer_id(NodeId::MAX, u64::MAX)), Some(NodeId::MAX));
    }

    #[test]
    fn a_voter_change_round_trips_through_its_entry() {
        let voter = Voter { peer: 9, directory: Uuid([4; 16]), address: Some(("h".into(), 9093)), was: 3 };
        let entry = |change: &ConfChange| Entry {
            entry_type: EntryType::EntryConfChange,
            data: change.write_to_bytes().expect("all required fields are set").into(),
            ..Entry::default()
        };
        let mut voters = vec![Voter { peer: 2, ..Voter::default() }, Voter { peer: 9, ..Voter::default() }];
        let decoded = change_in(&entry(&add_voter_change(&voter))).expect("a valid entry").expect("a change");
        apply(&mut voters, &decoded);
        assert_eq!(voters[1], voter);
        apply_all(&mut voters, &[entry(&remove_voter_change(2)), entry(&remove_voter_change(9))]);
        assert_eq!(voters, [voter], "the last voter stays");
        let mut bad = add_voter_change(&voters[0]);
        bad.node_id = 4;
        assert!(change_in(&entry(&bad)).is_err(), "the peer id must match the voter in the context");
    }
}
