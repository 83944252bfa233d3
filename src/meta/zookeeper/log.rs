//! Reading and appending chunks of the metadata log.
//!
//! At the end of the log, a node watches for the next chunk. When it is behind, it reads in batches that double in size
//! as long as every chunk exists. A node that is too far behind finds the next chunk deleted and loads the snapshot.

use super::continuity::{ContinuityCheck, Discontinuity, Position};
use super::znodes::LogChunk;
use super::{Entry, Index, Level, NotLeader, Purpose, Term, ZkMetadataLog, ZkResponse, term_of, znodes};
use kq_base::event::{ZkCreateMode, ZkOp};
use std::collections::BTreeMap;

/// A znode holds at most 1 MiB, including overhead.
const CHUNK_BYTES_MAX: usize = 512 << 10;
/// Maximum number of chunks read at a time.
const READ_BATCH_MAX: u64 = 64;

/// Read progress.
#[derive(Debug, Default)]
pub(super) struct ReadState {
    /// Number of chunks requested at a time. At 1, the read sets a watch.
    pub batch_size: u64,
    /// Responses waiting for an earlier index.
    responses: BTreeMap<Index, ZkResponse>,
    /// Chunks of the snapshot being read.
    pub snapshot_chunks: Option<BTreeMap<u32, Vec<u8>>>,
    pub continuity: ContinuityCheck,
}

impl ZkMetadataLog {
    /// Abandons pending reads and resumes after the last known chunk, if ZooKeeper still has it.
    pub(super) fn restart_reading(&mut self) {
        self.stop_reading();
        self.read(Purpose::LastChunk, znodes::log_path(self.position.index));
        self.watch(Purpose::Pointer, znodes::SNAPSHOT.to_owned());
    }

    pub(super) fn stop_reading(&mut self) {
        self.pending.retain(|_, purpose| {
            !matches!(
                purpose,
                Purpose::LastChunk
                    | Purpose::Barrier
                    | Purpose::Pointer
                    | Purpose::Entry(_)
                    | Purpose::SnapshotChunk(_)
            )
        });
        self.reading = ReadState { batch_size: 1, ..ReadState::default() };
    }

    /// Requests the next chunks unless a read is already pending.
    pub(super) fn read_next(&mut self) {
        if !self.reading.continuity.has_passed {
            return;
        }
        let appends = self.claim.is_some_and(|claim| claim.caught_up.is_some());
        let is_reading = self.pending.values().any(|purpose| matches!(purpose, Purpose::Entry(_) | Purpose::Pointer));
        if appends || is_reading || self.reading.snapshot_chunks.is_some() || self.broken.is_some() {
            return;
        }
        if self.reading.batch_size == 1 {
            return self.watch(Purpose::Entry(self.known + 1), znodes::log_path(self.known + 1));
        }
        for index in self.known + 1..=self.known + self.reading.batch_size {
            self.read(Purpose::Entry(index), znodes::log_path(index));
        }
    }

    pub(super) fn on_entry_read(&mut self, index: Index, found: ZkResponse) {
        self.reading.responses.insert(index, found);
        while let Some(found) = self.reading.responses.remove(&(self.known + 1)) {
            let ZkResponse::Node { data, .. } = found else {
                return self.on_entry_missing();
            };
            self.add_chunk(&data);
        }
        if self.reading.responses.is_empty() && !self.pending.values().any(|p| matches!(p, Purpose::Entry(_))) {
            self.reading.batch_size = (self.reading.batch_size * 2).clamp(1, READ_BATCH_MAX);
            self.read_next();
        }
    }

    /// Handles a missing next chunk: it was deleted after a snapshot, or has not been appended yet.
    fn on_entry_missing(&mut self) {
        if self.pointer.index > self.known {
            return self.read_snapshot();
        }
        if self.reading.batch_size > 1 {
            self.pending.retain(|_, purpose| !matches!(purpose, Purpose::Entry(_)));
            self.reading.responses.clear();
            self.reading.batch_size = 1;
            return self.read_next();
        }
        if self.known < self.position.index {
            return self.suspect(Discontinuity::Lost(self.position.index));
        }
        let first = !std::mem::replace(&mut self.loaded, true);
        match &mut self.claim {
            Some(claim) if claim.verified => claim.caught_up = Some(self.known),
            _ if first => self.check_controller(),
            _ => {}
        }
    }

    /// Adds the chunk that follows the last known one.
    fn add_chunk(&mut self, bytes: &[u8]) {
        let index = self.known + 1;
        let Some(chunk) = LogChunk::decode(bytes) else {
            return self.fail(&format!(
                "{} cannot be read (it may have been written by a newer kqd)",
                znodes::log_path(index)
            ));
        };
        let before = self.partial_entry.take();
        let mut data = match before {
            Some((term, data)) if chunk.is_continuation && term == chunk.term => data,
            _ if chunk.is_continuation => {
                return self
                    .fail(&format!("{} continues an entry whose first chunk is missing", znodes::log_path(index)));
            }
            // Any partial entry is dropped: the controller that started it is gone.
            _ => Vec::new(),
        };
        data.extend_from_slice(chunk.data);
        self.known = index;
        self.advance_position(Position::of_chunk(index, bytes));
        self.bytes_since += bytes.len() as i64;
        self.chunks_since += 1;
        if chunk.continues {
            self.partial_entry = Some((chunk.term, std::mem::take(&mut data)));
        }
        self.committed.push(Entry { index, term: term_of(chunk.term), data });
    }

    pub(super) fn fail(&mut self, why: &str) {
        self.log(Level::Error, &format!("cannot read the metadata log in ZooKeeper: {why}"));
        self.broken = Some(why.to_owned());
        self.stop_reading();
    }

    /// Proposes non-empty `data` and returns the index and term it will have once appended.
    ///
    /// # Errors
    /// [`NotLeader`].
    pub fn propose(&mut self, data: &[u8]) -> Result<(Index, Term), NotLeader> {
        assert!(!data.is_empty(), "an entry must not be empty");
        assert!(self.append_queue.is_empty(), "only one entry may be in flight");
        self.active().ok_or(NotLeader)?;
        let Some(claim) = self.claim else { return Err(NotLeader) };
        let count = data.len().div_ceil(CHUNK_BYTES_MAX);
        for (at, data) in data.chunks(CHUNK_BYTES_MAX).enumerate() {
            let chunk = LogChunk { continues: at + 1 < count, is_continuation: at > 0, term: claim.term, data };
            self.append_queue.push_back(chunk.encode());
        }
        self.append();
        Ok((self.known + count as Index, term_of(claim.term)))
    }

    fn append(&mut self) {
        let Some(data) = self.append_queue.front().cloned() else { return };
        // Check that the previous chunk exists, because readers stop at a gap. It can be missing if ZooKeeper was
        // restored from a backup. Any version will do, since a tool that copies znodes may have written it twice.
        let before = ZkOp::Check { path: znodes::log_path(self.known), version: -1 };
        let make = ZkOp::Make { path: znodes::log_path(self.known + 1), data, life: ZkCreateMode::Lasting };
        let changes = if self.known > self.pointer.index { vec![before, make] } else { vec![make] };
        self.write_fenced(Purpose::Append, changes);
    }

    pub(super) fn appended(&mut self) {
        if let Some(chunk) = self.append_queue.pop_front() {
            self.add_chunk(&chunk);
            self.append();
        }
    }
}
