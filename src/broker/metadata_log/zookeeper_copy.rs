//! Keeps a copy of the metadata in ZooKeeper in the local metadata log, from which a loss is detected and recovered.
//!
//! ZooKeeper has committed the entries already, so nothing waits for the copy, and a full disk only delays it.

use super::MetadataLog;
use crate::broker::context::{Cx, Event, StartupState};
use kq_base::event::{Level, Opened, StorageError};
use kq_base::monitoring::health::Problem;
use kq_base::types::Millis;
use kq_meta::quorum::{Entry, Index, Write};
use kq_meta::zookeeper::CopyRecord;
use kq_meta::{MetaLog, encode_records};

/// Progress of writing the copy.
#[derive(Debug, Default)]
pub(super) struct CopyWriter {
    log: LogState,
    /// The index of the last write. `None` if the next write must be a snapshot, as the first of each run is.
    written: Option<Index>,
    /// The data of the entries after `written`.
    unwritten: Vec<u8>,
    /// The end of the backoff after a failure.
    retry_at: Option<Millis>,
}

/// The state of the local log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LogState {
    #[default]
    Open,
    Reopening,
    Closed,
}

impl CopyWriter {
    /// Collects committed entries for the next write. It keeps none with a Raft quorum, which never writes a copy.
    pub(super) fn collect(&mut self, follows_snapshot: bool, entries: &[Entry]) {
        if follows_snapshot {
            self.request_snapshot();
        }
        if self.written.is_some() {
            self.unwritten.extend(entries.iter().flat_map(|entry| &entry.data));
        }
    }

    pub(super) fn request_snapshot(&mut self) {
        self.written = None;
        self.unwritten.clear();
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        self.retry_at
    }
}

impl MetadataLog {
    /// Brings the copy up to the image, once the image has every entry that was read.
    pub(super) fn write_copy(&mut self, cx: &mut Cx<'_, '_>) {
        let Some(MetaLog::Ensemble(backend)) = &self.log else { return };
        let position = backend.position();
        let is_applied = cx.status.startup != StartupState::Metadata && self.applied == position.index;
        let is_writable = self.copy.log == LogState::Open && self.copy.retry_at.is_none();
        if !is_applied || !is_writable || position.index == 0 || self.copy.written == Some(position.index) {
            return;
        }

        let is_snapshot_due = self.bytes >= cx.settings.cluster.metadata_snapshot_bytes && self.snapshot.is_none();
        let previous = self.copy.written.replace(position.index).filter(|_| !is_snapshot_due);
        let entries = std::mem::take(&mut self.copy.unwritten);
        let batch = match previous {
            Some(previous) => CopyRecord::Entries { previous, data: &entries }.encode(cx.now, position),
            None => {
                let records = cx.image.snapshot();
                let data = if records.is_empty() { Vec::new() } else { encode_records(cx.now, &records) };
                CopyRecord::Snapshot(&data).encode(cx.now, position)
            }
        };

        let write_id = self.end as u64 + 1;
        self.write_raft_log(cx, Write { batch, count: 1, write_id, replaces_all: previous.is_none() });
    }

    /// Reopens the log after a failed append. A snapshot follows after a backoff.
    pub(super) fn copy_append_failed(&mut self, cx: &mut Cx<'_, '_>, fault: &StorageError) {
        if self.snapshot_backoff_ms == 0 {
            let message = format!("cannot write the local copy of the metadata: {}; trying again", fault.message);
            cx.log(Level::Warn, message);
        }

        self.writing.clear();
        self.snapshot = None;
        self.copy.request_snapshot();
        self.reopen_copy(cx);
    }

    pub(super) fn copy_reopened(&mut self, now: Millis, result: Result<Opened, StorageError>) {
        match result {
            Ok(opened) => {
                self.end = opened.end;
                self.copy.log = LogState::Open;
            }
            Err(_) => self.copy.log = LogState::Closed,
        }
        self.copy.retry_at = Some(self.extend_snapshot_backoff(now));
    }

    pub(super) fn tick_copy(&mut self, cx: &mut Cx<'_, '_>) {
        if self.copy.retry_at.take_if(|at| *at <= cx.now).is_none() {
            return;
        }
        if self.copy.log == LogState::Closed {
            self.reopen_copy(cx);
        } else {
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Reports that ZooKeeper no longer has this broker's metadata.
    pub(super) fn zookeeper_problem(&self) -> Option<Problem> {
        let Some(MetaLog::Ensemble(backend)) = &self.log else { return None };
        let discontinuity = backend.discontinuity()?;

        let is_on_disk = self.copy.written == Some(self.applied) && self.writing.is_empty();
        let hint = match is_on_disk {
            true => discontinuity.hint(),
            false => "keep this broker running until it has written its copy of the metadata; check its disk",
        };
        Some(Problem {
            node: backend.node(),
            kind: "metadata_lost",
            is_warning: false,
            cause: discontinuity.cause(),
            hint: hint.to_owned(),
        })
    }

    fn reopen_copy(&mut self, cx: &mut Cx<'_, '_>) {
        self.copy.log = LogState::Reopening;
        self.generation += 1;
        self.open_metadata(cx);
    }
}
