//! Snapshot transfer in chunks of at most [`CHUNK_BYTES`]. The receiver requests each chunk and retries on timeout, so
//! at most one chunk is in flight per receiver.

use super::message::{BadMessage, ChunkPosition};
use super::{Index, Peer, Quorum, raft_index_of};
use kq_base::types::Millis;
use raft::eraftpb::{Message, Snapshot};
use raft::{ProgressState, SnapshotStatus, StateRole};

/// Maximum amount of snapshot data in one message.
pub(super) const CHUNK_BYTES: usize = 1 << 20;
/// Maximum size of a snapshot.
const SNAPSHOT_BYTES_MAX: usize = 1 << 30;

/// A partially received snapshot.
pub(super) struct IncomingSnapshot {
    /// The raft message that carries the snapshot, without the data.
    message: Message,
    size: usize,
    received: Vec<u8>,
    /// When to request the next chunk again.
    pub retry_at: Millis,
}

impl IncomingSnapshot {
    fn next_position(&self, from: Peer) -> ChunkPosition {
        ChunkPosition { from, index: raft_index_of(&self.message), position: self.received.len() }
    }
}

impl Quorum {
    /// Encodes a raft message. For a large snapshot, only the first chunk is included and the rest is kept for later
    /// requests.
    pub(super) fn encode(&mut self, message: &Message) -> Vec<u8> {
        let size = message.get_snapshot().data.len();
        if size <= CHUNK_BYTES {
            return self.codec.raft(message);
        }
        let full_snapshot = message.get_snapshot().clone();
        let first = full_snapshot.data[..CHUNK_BYTES].to_vec();
        self.outgoing_snapshot = Some(full_snapshot);
        let mut offer = message.clone();
        offer.mut_snapshot().data = first.into();
        self.codec.offer(size, &offer)
    }

    /// Handles the first chunk of a snapshot.
    pub(super) fn handle_offer(&mut self, size: usize, mut message: Message) -> Result<(), BadMessage> {
        let first = std::mem::take(&mut message.mut_snapshot().data).to_vec();
        if size > SNAPSHOT_BYTES_MAX || first.len() >= size {
            return Err(BadMessage::new(format!(
                "invalid snapshot size: {size} bytes with a first chunk of {} bytes",
                first.len()
            )));
        }
        let last = self.node.raft.raft_log.last_index();
        if !self.admit(&message, last, Index::MAX)? || message.term < self.node.raft.term {
            return Ok(());
        }
        let same = |one: &IncomingSnapshot| {
            let a = one.message.get_snapshot().get_metadata();
            let b = message.get_snapshot().get_metadata();
            one.message.from == message.from && one.size == size && (a.index, a.term) == (b.index, b.term)
        };
        let have = match self.incoming.take().filter(same) {
            Some(before) => before.received,
            None => first,
        };
        self.incoming = Some(IncomingSnapshot { message, size, received: have, retry_at: 0 });
        self.request_next_chunk();
        Ok(())
    }

    /// Handles a snapshot chunk, ignoring it unless it is the expected one.
    pub(super) fn handle_chunk(&mut self, at: ChunkPosition, data: &[u8]) -> Result<(), BadMessage> {
        let Some(mut incoming) = self.incoming.take() else { return Ok(()) };
        // A chunk that was requested twice arrives twice.
        let fits = at == incoming.next_position(incoming.message.from);
        if fits {
            if data.is_empty() || incoming.received.len() + data.len() > incoming.size {
                return Err(BadMessage::new("a snapshot chunk is empty or exceeds the snapshot size"));
            }
            incoming.received.extend_from_slice(data);
        }
        if incoming.received.len() < incoming.size {
            self.incoming = Some(incoming);
            if fits {
                self.request_next_chunk();
            }
            return Ok(());
        }
        incoming.message.mut_snapshot().data = incoming.received.into();
        self.handle_raft_message(incoming.message)
    }

    /// Requests an overdue chunk again.
    pub(super) fn retry_chunk_if_due(&mut self, now: Millis) {
        // Drop a snapshot from an earlier term. The new leader offers its own if one is needed.
        self.incoming.take_if(|incoming| incoming.message.term < self.node.raft.term);
        if self.incoming.as_ref().is_some_and(|incoming| incoming.retry_at <= now) {
            self.request_next_chunk();
        }
    }

    fn request_next_chunk(&mut self) {
        let Some(incoming) = &mut self.incoming else { return };
        incoming.retry_at = self.clock.saturating_add(self.config.election_ms.max(1));
        let to = incoming.message.from;
        let position = incoming.next_position(self.peer);
        self.send(to, self.codec.fetch_chunk(position));
    }

    /// Handles a request for the next chunk of an offered snapshot.
    pub(super) fn handle_fetch_chunk(&mut self, want: ChunkPosition) {
        let is_requested = |outgoing: &&Snapshot| outgoing.get_metadata().index == want.index;
        let Some(outgoing) = self.outgoing_snapshot.as_ref().filter(is_requested) else {
            // A newer snapshot has replaced it and is offered next.
            return self.snapshot_lost(want.from);
        };
        let end = want.position.saturating_add(CHUNK_BYTES).min(outgoing.data.len());
        if want.position < end {
            let chunk = self.codec.chunk(ChunkPosition { from: self.peer, ..want }, &outgoing.data[want.position..end]);
            self.installing.insert(want.from, self.clock);
            self.send(want.from, chunk);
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
            self.outgoing_snapshot = None;
        }
    }
}
