//! Reading and appending chunks of the metadata log.
//!
//! At the end of the log, a node watches for the next chunk. When it is behind, it reads in batches that double in size
//! as long as every chunk exists. A node that is too far behind finds the next chunk deleted and loads the snapshot.

use super::text::{self, Piece};
use super::{Ensemble, Entry, Found, Index, Level, NotLeader, Purpose, Term, term_of};
use crate::event::{Change, Life};
use std::collections::BTreeMap;

/// A znode holds at most 1 MiB, including overhead.
const PIECE_BYTES_MAX: usize = 512 << 10;
/// Maximum number of chunks read at a time.
const RUN_MAX: u64 = 64;

/// Read progress.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// Number of chunks requested at a time. At 1, the read sets a watch.
    pub run: u64,
    /// Responses waiting for an earlier index.
    found: BTreeMap<Index, Found>,
    /// Chunks of the snapshot being read.
    pub pieces: Option<BTreeMap<u32, Vec<u8>>>,
}

impl Ensemble {
    /// Abandons pending reads and resumes after the last known chunk.
    pub(super) fn look_at_log(&mut self) {
        self.stop_reading();
        self.watch(Purpose::Pointer, text::SNAPSHOT.to_owned());
    }

    pub(super) fn stop_reading(&mut self) {
        self.pending.retain(|_, purpose| !matches!(purpose, Purpose::Pointer | Purpose::Entry(_) | Purpose::Piece(_)));
        self.reading = Reading { run: 1, ..Reading::default() };
    }

    /// Requests the next chunks unless a read is already pending.
    pub(super) fn read_on(&mut self) {
        let appends = self.claim.is_some_and(|claim| claim.caught_up.is_some());
        let asked = self.pending.values().any(|purpose| matches!(purpose, Purpose::Entry(_) | Purpose::Pointer));
        if appends || asked || self.reading.pieces.is_some() || self.broken.is_some() {
            return;
        }
        if self.reading.run == 1 {
            return self.watch(Purpose::Entry(self.known + 1), text::log_path(self.known + 1));
        }
        for index in self.known + 1..=self.known + self.reading.run {
            self.read(Purpose::Entry(index), text::log_path(index));
        }
    }

    pub(super) fn entry_seen(&mut self, index: Index, found: Found) {
        self.reading.found.insert(index, found);
        while let Some(found) = self.reading.found.remove(&(self.known + 1)) {
            let Found::Node { data, .. } = found else {
                return self.nothing_there();
            };
            self.take_piece(&data);
        }
        if self.reading.found.is_empty() && !self.pending.values().any(|p| matches!(p, Purpose::Entry(_))) {
            self.reading.run = (self.reading.run * 2).clamp(1, RUN_MAX);
            self.read_on();
        }
    }

    /// Handles a missing next chunk: it was deleted after a snapshot, or has not been appended yet.
    fn nothing_there(&mut self) {
        if self.pointer.index > self.known {
            return self.read_snapshot();
        }
        if self.reading.run > 1 {
            self.pending.retain(|_, purpose| !matches!(purpose, Purpose::Entry(_)));
            self.reading.found.clear();
            self.reading.run = 1;
            return self.read_on();
        }
        let first = !std::mem::replace(&mut self.loaded, true);
        match &mut self.claim {
            Some(claim) if claim.sure => claim.caught_up = Some(self.known),
            _ if first => self.look_at_controller(),
            _ => {}
        }
    }

    /// Adds the chunk that follows the last known one.
    fn take_piece(&mut self, bytes: &[u8]) {
        let index = self.known + 1;
        let Some(piece) = Piece::decode(bytes) else {
            return self.breaks(&format!(
                "{} cannot be read (it may have been written by a newer kqd)",
                text::log_path(index)
            ));
        };
        let before = self.begun.take();
        let mut data = match before {
            Some((term, data)) if piece.began_before && term == piece.term => data,
            _ if piece.began_before => {
                return self
                    .breaks(&format!("{} continues an entry whose first chunk is missing", text::log_path(index)));
            }
            // Any partial entry is dropped: the controller that started it is gone.
            _ => Vec::new(),
        };
        data.extend_from_slice(piece.data);
        self.known = index;
        self.bytes_since += bytes.len() as i64;
        self.pieces_since += 1;
        if piece.goes_on {
            self.begun = Some((piece.term, std::mem::take(&mut data)));
        }
        self.committed.push(Entry { index, term: term_of(piece.term), data });
    }

    pub(super) fn breaks(&mut self, why: &str) {
        self.note(Level::Error, &format!("cannot read the metadata log in ZooKeeper: {why}"));
        self.broken = Some(why.to_owned());
        self.stop_reading();
    }

    /// Proposes non-empty `data` and returns the index and term it will have once appended.
    ///
    /// # Errors
    /// [`NotLeader`].
    pub fn propose(&mut self, data: &[u8]) -> Result<(Index, Term), NotLeader> {
        assert!(!data.is_empty(), "an entry must not be empty");
        assert!(self.flight.is_empty(), "only one entry may be in flight");
        self.active().ok_or(NotLeader)?;
        let Some(claim) = self.claim else { return Err(NotLeader) };
        let count = data.len().div_ceil(PIECE_BYTES_MAX);
        for (at, data) in data.chunks(PIECE_BYTES_MAX).enumerate() {
            let piece = Piece { goes_on: at + 1 < count, began_before: at > 0, term: claim.term, data };
            self.flight.push_back(piece.encode());
        }
        self.append();
        Ok((self.known + count as Index, term_of(claim.term)))
    }

    fn append(&mut self) {
        let Some(data) = self.flight.front().cloned() else { return };
        // Check that the previous chunk exists, because readers stop at a gap. It can be missing if ZooKeeper was
        // restored from a backup.
        let before = Change::Check { path: text::log_path(self.known), version: 0 };
        let make = Change::Make { path: text::log_path(self.known + 1), data, life: Life::Lasting };
        let changes = if self.known > self.pointer.index { vec![before, make] } else { vec![make] };
        self.write_fenced(Purpose::Append, changes);
    }

    pub(super) fn appended(&mut self) {
        if let Some(piece) = self.flight.pop_front() {
            self.take_piece(&piece);
            self.append();
        }
    }
}
