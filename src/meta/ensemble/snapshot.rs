//! Snapshots in ZooKeeper. The controller writes one when the log has grown, and deletes the znodes that it replaces.
//!
//! The chunks are written first, then the pointer to the latest snapshot, and then old znodes are deleted. A crash in
//! between never exposes a partial snapshot, and the next snapshot cleans up the leftovers.

use super::text::{self, Pointer};
use super::{Ensemble, Found, Index, Purpose, SnapshotData};
use crate::event::{Ask, Change, Life};
use std::collections::{BTreeMap, VecDeque};

/// A znode holds at most 1 MiB, including overhead.
const PIECE_BYTES_MAX: usize = 512 << 10;
/// Maximum number of chunks in a snapshot (4 GiB).
const PIECES_MAX: u32 = 8_192;
/// Number of log chunks that triggers a snapshot. ZooKeeper keeps all of them in memory.
const LOG_PIECES_MAX: u64 = 10_000;
/// Maximum number of concurrent znode deletions.
const TRIMS_AT_A_TIME: usize = 64;

/// Progress of writing a snapshot.
#[derive(Debug)]
pub(super) enum Job {
    Idle,
    /// Writing the chunks. Holds the number in flight.
    Putting(Pointer, u32),
    /// Updating the pointer to the latest snapshot.
    Pointing(Pointer),
    /// Listing the chunks of older snapshots.
    Listing,
    /// Deleting old znodes. Holds the remaining paths and the number of deletions in flight.
    Trimming(VecDeque<String>, usize),
}

impl Ensemble {
    /// Whether the log has grown enough that a snapshot is due.
    pub fn wants_snapshot(&self, bytes_max: i64) -> bool {
        let due = self.bytes_since >= bytes_max || self.pieces_since >= LOG_PIECES_MAX;
        due && self.active().is_some() && matches!(self.job, Job::Idle) && self.flight.is_empty()
    }

    /// Writes a snapshot of the state at `index`, the last entry delivered. Does nothing unless that is also the end of
    /// the log.
    pub fn compact(&mut self, index: Index, data: impl FnOnce() -> Vec<u8>) {
        let Some(claim) = self.claim else { return };
        // A partial entry was left by a former controller.
        if index != self.known || index != self.handed || self.begun.is_some() || self.active().is_none() {
            return;
        }
        let data = data();
        let chunks = data.chunks(PIECE_BYTES_MAX);
        let (pieces, first) = (chunks.len() as u32, self.pointer.first.max(1));
        let pointer = Pointer { index, term: claim.term, pieces, bytes: data.len() as u64, first };
        (self.bytes_since, self.pieces_since) = (0, 0);
        for (number, chunk) in (0..).zip(chunks) {
            let make = Change::Make { path: pointer.piece(number), data: chunk.to_vec(), life: Life::Lasting };
            self.write_fenced(Purpose::PutPiece, vec![make]);
        }
        self.job = Job::Putting(pointer, pieces);
        if pieces == 0 {
            self.put_pointer();
        }
    }

    fn put_pointer(&mut self) {
        let Job::Putting(pointer, _) = std::mem::replace(&mut self.job, Job::Idle) else { return };
        // The pointer's version is unknown, but the epoch check excludes other writers.
        let set = Change::Set { path: text::SNAPSHOT.to_owned(), data: pointer.encode(), version: -1 };
        self.job = Job::Pointing(pointer);
        self.write_fenced(Purpose::PutPointer, vec![set]);
    }

    pub(super) fn job_goes_on(&mut self, found: Found) {
        match (&mut self.job, found) {
            (Job::Putting(_, left), _) => {
                *left = left.saturating_sub(1);
                if *left == 0 {
                    self.put_pointer();
                }
            }
            (Job::Pointing(pointer), _) => {
                self.pointer = pointer.clone();
                self.job = Job::Listing;
                self.ask(Purpose::ListOld, |id| Ask::List { id, path: text::SNAPSHOT.to_owned() });
            }
            (Job::Listing, Found::Names(names)) => {
                let prefix = self.pointer.prefix();
                let old = names.into_iter().filter(|name| !name.starts_with(&prefix));
                let mut paths: VecDeque<String> = old.map(|name| format!("{}/{name}", text::SNAPSHOT)).collect();
                paths.extend((self.pointer.first..=self.pointer.index).map(text::log_path));
                self.job = Job::Trimming(paths, 0);
                self.trim();
            }
            _ => {}
        }
    }

    fn trim(&mut self) {
        loop {
            let Job::Trimming(paths, under_way) = &mut self.job else { return };
            if *under_way >= TRIMS_AT_A_TIME {
                return;
            }
            let Some(path) = paths.pop_front() else { break };
            *under_way += 1;
            self.write_fenced(Purpose::Trim, vec![Change::Remove { path }]);
        }
        if let Job::Trimming(_, 0) = self.job {
            // The next snapshot does not need to delete these again.
            self.pointer.first = self.pointer.index + 1;
            self.job = Job::Idle;
        }
    }

    pub(super) fn trimmed(&mut self) {
        if let Job::Trimming(_, under_way) = &mut self.job {
            *under_way -= 1;
            self.trim();
        }
    }

    /// Handles a change of the snapshot pointer.
    pub(super) fn snapshot_changed(&mut self) {
        let appends = self.claim.is_some_and(|claim| claim.caught_up.is_some());
        if !appends && !self.is_asked(&[Purpose::Pointer]) && self.broken.is_none() {
            // The znodes being read may have been deleted.
            self.look_at_log();
        }
    }

    pub(super) fn pointer_seen(&mut self, found: Found) {
        let Found::Node { data, .. } = found else { return self.look_again_later() };
        match Pointer::decode(&data).filter(|pointer| pointer.pieces <= PIECES_MAX) {
            Some(pointer) => self.pointer = pointer,
            None => {
                return self
                    .breaks(&format!("{} cannot be read (it may have been written by a newer kqd)", text::SNAPSHOT));
            }
        }
        if self.known == 0 && self.pointer.index > 0 {
            return self.read_snapshot();
        }
        self.read_on();
    }

    pub(super) fn read_snapshot(&mut self) {
        self.stop_reading();
        self.reading.pieces = Some(BTreeMap::new());
        for number in 0..self.pointer.pieces {
            self.read(Purpose::Piece(number), self.pointer.piece(number));
        }
        self.take_snapshot_if_whole();
    }

    pub(super) fn piece_seen(&mut self, number: u32, found: Found) {
        let Found::Node { data, .. } = found else {
            // A newer snapshot replaced this one, and its watch event is on the way.
            self.stop_reading();
            return self.look_again_later();
        };
        if let Some(pieces) = &mut self.reading.pieces {
            pieces.insert(number, data);
            self.take_snapshot_if_whole();
        }
    }

    fn take_snapshot_if_whole(&mut self) {
        let whole = self.reading.pieces.take_if(|pieces| pieces.len() == self.pointer.pieces as usize);
        let Some(pieces) = whole else { return };
        let data: Vec<u8> = pieces.into_values().collect::<Vec<_>>().concat();
        if data.len() as u64 != self.pointer.bytes {
            return self.breaks(&format!("snapshot {} is incomplete", self.pointer.prefix()));
        }
        self.known = self.pointer.index;
        self.begun = None;
        self.committed.clear();
        (self.bytes_since, self.pieces_since) = (0, 0);
        self.installed = Some(SnapshotData { index: self.known, data });
        self.read_on();
    }
}
