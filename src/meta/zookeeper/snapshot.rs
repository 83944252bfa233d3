//! Snapshots in ZooKeeper. The controller writes one when the log has grown, and deletes the znodes that it replaces.
//!
//! The chunks are written first, then the pointer to the latest snapshot, and then old znodes are deleted. A crash in
//! between never exposes a partial snapshot, and the next snapshot cleans up the leftovers.

use super::znodes::SnapshotPointer;
use super::{Index, Position, Purpose, SnapshotData, ZkMetadataLog, ZkResponse, znodes};
use kq_base::event::{ZkCreateMode, ZkOp, ZkRequest};
use std::collections::{BTreeMap, VecDeque};

/// A znode holds at most 1 MiB, including overhead.
pub(super) const CHUNK_BYTES_MAX: usize = 512 << 10;
/// Maximum number of chunks in a snapshot (4 GiB).
const CHUNKS_MAX: u32 = 8_192;
/// Number of log chunks that triggers a snapshot. ZooKeeper keeps all of them in memory.
const LOG_CHUNKS_MAX: u64 = 10_000;
/// Maximum number of concurrent znode deletions.
const DELETES_IN_FLIGHT_MAX: usize = 64;

/// Progress of writing a snapshot.
#[derive(Debug)]
pub(super) enum SnapshotJob {
    Idle,
    /// Writing the chunks. Holds the number in flight.
    WritingChunks(SnapshotPointer, u32),
    /// Updating the pointer to the latest snapshot.
    WritingPointer(SnapshotPointer),
    /// Listing the chunks of older snapshots.
    Listing,
    /// Deleting old znodes. Holds the remaining paths and the number of deletions in flight.
    Trimming(VecDeque<String>, usize),
}

impl ZkMetadataLog {
    /// Whether the log has grown enough that a snapshot is due.
    pub fn wants_snapshot(&self, bytes_max: i64) -> bool {
        let due = self.bytes_since >= bytes_max || self.chunks_since >= LOG_CHUNKS_MAX;
        due && self.active().is_some() && matches!(self.snapshot_job, SnapshotJob::Idle) && self.append_queue.is_empty()
    }

    /// Writes a snapshot of the state at `index`, the last entry delivered. Does nothing unless that is also the end of
    /// the log.
    pub fn compact(&mut self, index: Index, data: impl FnOnce() -> Vec<u8>) {
        let Some(claim) = self.claim else { return };
        // A partial entry was left by a former controller.
        if index != self.known || index != self.delivered || self.partial_entry.is_some() || self.active().is_none() {
            return;
        }
        let data = data();
        let chunks = data.chunks(CHUNK_BYTES_MAX);
        let chunk_count = chunks.len() as u32;
        let first = self.pointer.first.max(1);
        let pointer = SnapshotPointer { index, term: claim.term, chunk_count, bytes: data.len() as u64, first };
        self.bytes_since = 0;
        self.chunks_since = 0;
        for (number, chunk) in (0..).zip(chunks) {
            let make =
                ZkOp::Make { path: pointer.chunk_path(number), data: chunk.to_vec(), life: ZkCreateMode::Lasting };
            self.write_fenced(Purpose::PutChunk, vec![make]);
        }
        self.snapshot_job = SnapshotJob::WritingChunks(pointer, chunk_count);
        if chunk_count == 0 {
            self.put_pointer();
        }
    }

    fn put_pointer(&mut self) {
        let SnapshotJob::WritingChunks(pointer, _) = std::mem::replace(&mut self.snapshot_job, SnapshotJob::Idle)
        else {
            return;
        };
        // The pointer's version is unknown, but the epoch check excludes other writers.
        let set = ZkOp::Set { path: znodes::SNAPSHOT.to_owned(), data: pointer.encode(), version: -1 };
        self.snapshot_job = SnapshotJob::WritingPointer(pointer);
        self.write_fenced(Purpose::PutPointer, vec![set]);
    }

    pub(super) fn advance_snapshot_job(&mut self, found: ZkResponse) {
        match (&mut self.snapshot_job, found) {
            (SnapshotJob::WritingChunks(_, left), _) => {
                *left = left.saturating_sub(1);
                if *left == 0 {
                    self.put_pointer();
                }
            }
            (SnapshotJob::WritingPointer(pointer), _) => {
                self.pointer = pointer.clone();
                self.snapshot_job = SnapshotJob::Listing;
                self.send(Purpose::ListOld, |id| ZkRequest::List { id, path: znodes::SNAPSHOT.to_owned() });
            }
            (SnapshotJob::Listing, ZkResponse::Names(names)) => {
                let prefix = self.pointer.prefix();
                let old = names.into_iter().filter(|name| !name.starts_with(&prefix));
                let mut paths: VecDeque<String> = old.map(|name| format!("{}/{name}", znodes::SNAPSHOT)).collect();
                paths.extend((self.pointer.first..=self.pointer.index).map(znodes::log_path));
                self.snapshot_job = SnapshotJob::Trimming(paths, 0);
                self.trim();
            }
            _ => {}
        }
    }

    fn trim(&mut self) {
        loop {
            let SnapshotJob::Trimming(paths, in_flight) = &mut self.snapshot_job else { return };
            if *in_flight >= DELETES_IN_FLIGHT_MAX {
                return;
            }
            let Some(path) = paths.pop_front() else { break };
            *in_flight += 1;
            self.write_fenced(Purpose::Trim, vec![ZkOp::Remove { path }]);
        }
        if let SnapshotJob::Trimming(_, 0) = self.snapshot_job {
            // The next snapshot does not need to delete these again.
            self.pointer.first = self.pointer.index + 1;
            self.snapshot_job = SnapshotJob::Idle;
        }
    }

    pub(super) fn trimmed(&mut self) {
        if let SnapshotJob::Trimming(_, in_flight) = &mut self.snapshot_job {
            *in_flight -= 1;
            self.trim();
        }
    }

    /// Handles a change of the snapshot pointer.
    pub(super) fn snapshot_changed(&mut self) {
        let appends = self.claim.is_some_and(|claim| claim.caught_up.is_some());
        if appends {
            self.watch(Purpose::OwnPointer, znodes::SNAPSHOT.to_owned());
        } else if !self.is_pending(&[Purpose::Pointer]) && self.broken.is_none() {
            // The znodes being read may have been deleted.
            self.restart_reading();
        }
    }

    pub(super) fn on_pointer_read(&mut self, found: ZkResponse) {
        let ZkResponse::Node { data, .. } = found else {
            self.check_continuity(0);
            return self.schedule_resync();
        };
        match SnapshotPointer::decode(&data).filter(|pointer| pointer.chunk_count <= CHUNKS_MAX) {
            Some(pointer) => self.pointer = pointer,
            None => {
                return self
                    .fail(&format!("{} cannot be read (it may have been written by a newer kqd)", znodes::SNAPSHOT));
            }
        }
        if !self.check_continuity(self.pointer.index) {
            return;
        }
        if self.known == 0 && self.pointer.index > 0 {
            return self.read_snapshot();
        }
        self.read_next();
    }

    pub(super) fn read_snapshot(&mut self) {
        self.stop_reading();
        // The pointer to this snapshot has been checked.
        self.reading.continuity.has_passed = true;
        self.reading.snapshot_chunks = Some(BTreeMap::new());
        for number in 0..self.pointer.chunk_count {
            self.read(Purpose::SnapshotChunk(number), self.pointer.chunk_path(number));
        }
        self.install_snapshot_if_complete();
    }

    pub(super) fn on_snapshot_chunk_read(&mut self, number: u32, found: ZkResponse) {
        let ZkResponse::Node { data, .. } = found else {
            // A newer snapshot replaced this one, and its watch event is on the way.
            self.stop_reading();
            return self.schedule_resync();
        };
        if let Some(chunks) = &mut self.reading.snapshot_chunks {
            chunks.insert(number, data);
            self.install_snapshot_if_complete();
        }
    }

    fn install_snapshot_if_complete(&mut self) {
        let complete = self.reading.snapshot_chunks.take_if(|chunks| chunks.len() == self.pointer.chunk_count as usize);
        let Some(chunks) = complete else { return };
        let data: Vec<u8> = chunks.into_values().collect::<Vec<_>>().concat();
        if data.len() as u64 != self.pointer.bytes {
            return self.fail(&format!("snapshot {} is incomplete", self.pointer.prefix()));
        }
        self.known = self.pointer.index;
        self.advance_position(Position::of_snapshot(self.known));
        self.partial_entry = None;
        self.committed.clear();
        self.bytes_since = 0;
        self.chunks_since = 0;
        self.installed = Some(SnapshotData { index: self.known, data });
        self.read_next();
    }
}
