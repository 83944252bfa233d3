//! Checks that the log in ZooKeeper still contains the last chunk that this node has read, also in an earlier run.
//!
//! The check precedes all other reads after a connection, an election or a snapshot. A node that fails it neither
//! follows the log nor becomes the controller, because it would reuse producer ids and epochs.

use super::znodes::{self, SnapshotPointer};
use super::{Index, Purpose, ZkMetadataLog};
use kq_base::event::{Level, ZkOp, ZkResponse};

/// The bits of an index above these count the recoveries, as the formation does in a quorum's term.
const FORMATION_SHIFT: u32 = 40;

pub(super) fn formation_of(index: Index) -> u64 {
    index >> FORMATION_SHIFT
}

/// The index of the snapshot that a recovery writes for a log that has reached `index`.
pub(super) fn recovered_index(index: Index) -> Index {
    index + (1 << FORMATION_SHIFT)
}

/// A place in the log. The default is the start, which every log contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub index: Index,
    /// Distinguishes the chunk from one that took its index after a restore. `None` for a snapshot.
    pub checksum: Option<u64>,
}

/// Why the log in ZooKeeper does not continue a node's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discontinuity {
    /// ZooKeeper lacks the chunk at this index, or has another one there.
    Lost(Index),
    /// The metadata was recovered without this node, whose copy may be later than the recovered one.
    Recovered,
}

/// Progress of the check.
#[derive(Debug, Default)]
pub(super) struct ContinuityCheck {
    /// The response for the chunk at this node's position.
    pub chunk: Option<ZkResponse>,
    /// The reads follow a write, so the server does not lag behind its ensemble.
    is_server_current: bool,
    pub has_passed: bool,
}

impl Position {
    pub(super) fn of_chunk(index: Index, bytes: &[u8]) -> Position {
        Position { index, checksum: Some(crc_fast::checksum(crc_fast::CrcAlgorithm::Crc64Nvme, bytes)) }
    }

    pub(super) fn of_snapshot(index: Index) -> Position {
        Position { index, checksum: None }
    }

    /// Compares this position with ZooKeeper's chunk at its index. `snapshot` is the index of the latest snapshot. It
    /// must have been read after the chunk, which a snapshot may replace at any time.
    pub(super) fn check(self, chunk: &ZkResponse, snapshot: Index) -> Result<(), Discontinuity> {
        if self.index == 0 {
            return Ok(());
        }
        if formation_of(snapshot) > formation_of(self.index) {
            return Err(Discontinuity::Recovered);
        }

        let is_contained = match chunk {
            ZkResponse::Node { data, .. } if self.checksum.is_some() => Position::of_chunk(self.index, data) == self,
            _ => snapshot >= self.index,
        };
        if is_contained { Ok(()) } else { Err(Discontinuity::Lost(self.index)) }
    }
}

impl Discontinuity {
    pub fn cause(self) -> String {
        match self {
            Discontinuity::Lost(index) => format!(
                "ZooKeeper has lost metadata that this broker has read, up to index {index}: it was emptied or \
                 restored from a backup"
            ),
            Discontinuity::Recovered => "the metadata in ZooKeeper was recovered without this broker".to_owned(),
        }
    }

    pub fn hint(self) -> &'static str {
        match self {
            Discontinuity::Lost(_) => {
                "keep the log directories, which hold a copy; bring back ZooKeeper's latest data, or use kqd \
                 --recover-quorum as in the runbook \"Recover from the loss of ZooKeeper's data\""
            }
            Discontinuity::Recovered => "run kqd --recover-quorum on this broker too, while it is stopped",
        }
    }
}

impl ZkMetadataLog {
    /// The furthest position that this node has read.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Records a position that this node has read. A starting node first reads the chunks before its stored position.
    pub fn advance_position(&mut self, position: Position) {
        if position.index > self.position.index {
            self.position = position;
        }
    }

    pub fn discontinuity(&self) -> Option<Discontinuity> {
        self.discontinuity
    }

    /// Completes the check with the index of the latest snapshot. Returns whether reading may go on.
    pub(super) fn check_continuity(&mut self, snapshot: Index) -> bool {
        let Some(chunk) = self.reading.continuity.chunk.take() else {
            // The read of the chunk has failed.
            self.schedule_resync();
            return false;
        };
        if let Err(discontinuity) = self.position.check(&chunk, snapshot) {
            self.suspect(discontinuity);
            return false;
        }

        self.reading.continuity.has_passed = true;
        if self.discontinuity.take().is_some() {
            self.disconnected_since = None;
            self.log(Level::Info, "ZooKeeper has this broker's metadata again");
            self.check_controller();
        }
        true
    }

    /// Handles a failed check. A server may answer reads from old data, so the check is repeated after a write, which
    /// passes through the ensemble's leader whether or not it succeeds.
    pub(super) fn suspect(&mut self, discontinuity: Discontinuity) {
        if !self.reading.continuity.is_server_current {
            self.stop_reading();
            return self.write(Purpose::Barrier, vec![ZkOp::Check { path: znodes::EPOCH.to_owned(), version: 0 }]);
        }

        if self.discontinuity.replace(discontinuity) != Some(discontinuity) && self.loaded {
            let cause = discontinuity.cause();
            self.log(Level::Error, &format!("{cause}; the metadata cannot change (hint: run kq cluster health)"));
        }
        self.clear_pending();
        self.claim = None;
        self.disconnected_since.get_or_insert(self.now);
        // The next round gives up `/controller`, and notices if the data is back.
        self.schedule_resync();
    }

    pub(super) fn on_barrier_passed(&mut self) {
        self.restart_reading();
        self.reading.continuity.is_server_current = true;
    }

    /// The active controller reads no chunks, so only the snapshot pointer shows it that the znodes were deleted.
    pub(super) fn on_own_pointer_read(&mut self, found: ZkResponse) {
        let pointer = match found {
            ZkResponse::Node { data, .. } => SnapshotPointer::decode(&data),
            _ => None,
        };
        // A pointer that has changed names a snapshot, unless it was deleted and created again.
        if pointer.is_none_or(|pointer| pointer.index == 0) {
            self.on_unknown_outcome();
        }
    }
}
