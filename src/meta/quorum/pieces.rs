//! Snapshot transfer in chunks of at most [`CHUNK_BYTES`]. The receiver requests each chunk and retries on timeout, so
//! at most one chunk is in flight per receiver.

use super::message::{BadMessage, Place, check};
use super::{Index, Peer, Quorum, raft_index_of};
use crate::types::Millis;
use raft::eraftpb::{Message, Snapshot};
use raft::{ProgressState, SnapshotStatus, StateRole};

/// Maximum amount of snapshot data in one message.
pub(super) const PIECE_BYTES: usize = 1 << 20;
/// Maximum size of a snapshot.
const SNAPSHOT_BYTES_MAX: usize = 1 << 30;

/// A partially received snapshot.
pub(super) struct Incoming {
    /// The raft message that carries the snapshot, without the data.
    message: Message,
    size: usize,
    have: Vec<u8>,
    /// When to request the next chunk again.
    pub ask_at: Millis,
}

impl Incoming {
    fn place(&self, from: Peer) -> Place {
        Place { from, index: raft_index_of(&self.message), position: self.have.len() }
    }
}

impl Quorum {
    /// Encodes a raft message. For a large snapshot, only the first chunk is included and the rest is kept for later
    /// requests.
    pub(super) fn encode(&mut self, message: &Message) -> Vec<u8> {
        let size = message.get_snapshot().data.len();
        if size <= PIECE_BYTES {
            return self.codec.raft(message);
        }
        let whole = message.get_snapshot().clone();
        let first = whole.data[..PIECE_BYTES].to_vec();
        self.lent = Some(whole);
        let mut offer = message.clone();
        offer.mut_snapshot().data = first.into();
        self.codec.offer(size, &offer)
    }

    /// Handles the first chunk of a snapshot.
    pub(super) fn hear_offer(&mut self, size: usize, mut message: Message) -> Result<(), BadMessage> {
        let first = std::mem::take(&mut message.mut_snapshot().data).to_vec();
        if size > SNAPSHOT_BYTES_MAX || first.len() >= size {
            return Err(BadMessage::new(format!(
                "invalid snapshot size: {size} bytes with a first chunk of {} bytes",
                first.len()
            )));
        }
        let last = self.node.raft.raft_log.last_index();
        check(&message, self.peer, last, Index::MAX)?;
        if message.term < self.node.raft.term {
            return Ok(());
        }
        let same = |one: &Incoming| {
            let (a, b) = (one.message.get_snapshot().get_metadata(), message.get_snapshot().get_metadata());
            one.message.from == message.from && one.size == size && (a.index, a.term) == (b.index, b.term)
        };
        let have = match self.incoming.take().filter(same) {
            Some(before) => before.have,
            None => first,
        };
        self.incoming = Some(Incoming { message, size, have, ask_at: 0 });
        self.want_more();
        Ok(())
    }

    /// Handles a snapshot chunk, ignoring it unless it is the expected one.
    pub(super) fn hear_piece(&mut self, at: Place, data: &[u8]) -> Result<(), BadMessage> {
        let Some(mut incoming) = self.incoming.take() else { return Ok(()) };
        // A chunk that was requested twice arrives twice.
        let fits = at == incoming.place(incoming.message.from);
        if fits {
            if data.is_empty() || incoming.have.len() + data.len() > incoming.size {
                return Err(BadMessage::new("a snapshot chunk is empty or exceeds the snapshot size"));
            }
            incoming.have.extend_from_slice(data);
        }
        if incoming.have.len() < incoming.size {
            self.incoming = Some(incoming);
            if fits {
                self.want_more();
            }
            return Ok(());
        }
        incoming.message.mut_snapshot().data = incoming.have.into();
        self.hear_raft(incoming.message)
    }

    /// Requests an overdue chunk again.
    pub(super) fn ask_if_late(&mut self, now: Millis) {
        // Drop a snapshot from an earlier term. The new leader offers its own if one is needed.
        self.incoming.take_if(|incoming| incoming.message.term < self.node.raft.term);
        if self.incoming.as_ref().is_some_and(|incoming| incoming.ask_at <= now) {
            self.want_more();
        }
    }

    fn want_more(&mut self) {
        let Some(incoming) = &mut self.incoming else { return };
        incoming.ask_at = self.clock.saturating_add(self.config.election_ms.max(1));
        let (to, place) = (incoming.message.from, incoming.place(self.peer));
        self.send(to, self.codec.want(place));
    }

    /// Handles a request for the next chunk of an offered snapshot.
    pub(super) fn hear_want(&mut self, want: Place) {
        let is_lent = |lent: &&Snapshot| lent.get_metadata().index == want.index;
        let Some(lent) = self.lent.as_ref().filter(is_lent) else {
            // A newer snapshot has replaced it and is offered next.
            return self.snapshot_lost(want.from);
        };
        let end = want.position.saturating_add(PIECE_BYTES).min(lent.data.len());
        if want.position < end {
            let piece = self.codec.piece(Place { from: self.peer, ..want }, &lent.data[want.position..end]);
            self.installing.insert(want.from, self.clock);
            self.send(want.from, piece);
        }
    }

    fn is_installing(&self, peer: Peer) -> bool {
        let raft = &self.node.raft;
        raft.state == StateRole::Leader && raft.prs().get(peer).is_some_and(|p| p.state == ProgressState::Snapshot)
    }

    /// Reports a failed snapshot transfer so that raft-rs starts again.
    pub(super) fn snapshot_lost(&mut self, peer: Peer) {
        if self.installing.remove(&peer).is_some() || self.is_installing(peer) {
            self.node.report_snapshot(peer, SnapshotStatus::Failure);
        }
    }

    /// Times out snapshot transfers. raft-rs would wait forever if the snapshot or its acknowledgement were lost.
    pub(super) fn retry_snapshots(&mut self, now: Millis) {
        let all: Vec<Peer> = self.node.raft.prs().iter().map(|(peer, _)| *peer).collect();
        self.installing.retain(|peer, _| all.contains(peer));
        for peer in all {
            if !self.is_installing(peer) {
                self.installing.remove(&peer);
                continue;
            }
            let since = *self.installing.entry(peer).or_insert(now);
            if now.saturating_sub(since) >= self.snapshot_retry_ms {
                self.snapshot_lost(peer);
            }
        }
        if self.installing.is_empty() {
            self.lent = None;
        }
    }
}
