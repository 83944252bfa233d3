//! Storage of the metadata log: loading it at startup, write completions and failure handling.

use super::{Broker, META_LOG, StartupState};
use crate::event::{Appended, Effect, Level, LogName, Opened, StorageError, Tombstones};
use crate::log::LogConfig;
use crate::meta::quorum::{self, Quorum, Restored};
use crate::meta::record::BadRecord;
use crate::meta::{METADATA_TOPIC, MetaLog};
use crate::types::{Millis, Offset, Partition, TopicId, Uuid};
use std::borrow::Cow;
use std::sync::Arc;

/// Segment size of the metadata log. Records covered by a snapshot are deleted in whole segments.
const SEGMENT_BYTES: u32 = 8 << 20;

/// The metadata log has no retention and is only trimmed explicitly.
pub(super) fn meta_log_config() -> LogConfig {
    LogConfig {
        retention_ms: -1,
        retention_bytes: -1,
        segment_ms: i64::MAX,
        segment_bytes: SEGMENT_BYTES,
        delete: false,
        ..LogConfig::default()
    }
}

/// Range of the exponential backoff after a failed snapshot write, in milliseconds. It starts low because observers get
/// no updates from a leader without a snapshot.
const SNAPSHOT_BACKOFF_MS: std::ops::RangeInclusive<Millis> = 250..=30_000;

impl Broker {
    /// Accepts the remains of a damaged metadata log. Call before startup.
    pub fn accept_damaged_metadata(&mut self) {
        self.meta.accept_damaged = true;
    }

    pub(super) fn open_metadata(&mut self, out: &mut Vec<Effect<'_>>) {
        out.push(Effect::Open {
            log: META_LOG,
            generation: self.meta.generation,
            name: LogName { topic: METADATA_TOPIC.to_owned(), topic_id: Uuid::ZERO, partition: 0 },
            dir: None,
            config: Arc::new(meta_log_config()),
            replay: true,
            must_exist: false,
        });
    }

    pub(super) fn opened_metadata(
        &mut self,
        now: Millis,
        result: Result<Opened, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let unreadable = |e: BadRecord| StorageError::new(e.to_string());
        if self.meta.fault.is_some() {
            return;
        }
        if self.settings.cluster.zookeeper.is_some() {
            return self.opened_zookeeper_marker(now, result, out);
        }
        let starts = self.start == StartupState::Metadata;
        let read = result.and_then(|opened| {
            let (quorum, restored) = self.open_quorum(now, &opened).map_err(unreadable)?;
            if starts {
                self.load_image(&restored).map_err(unreadable)?;
            }
            Ok((opened, quorum, restored))
        });
        let (opened, quorum, restored) = match read {
            Ok(read) => read,
            Err(fault) if starts => {
                let reason = format!("cannot read the metadata log: {}", fault.message);
                return out.push(Effect::Fatal { reason });
            }
            Err(fault) => return self.metadata_failed(fault, out),
        };
        self.install_quorum(&opened, quorum, &restored);
        self.stopped_cleanly &= !starts || (!opened.unclean && opened.end > 0);
        if !starts {
            self.queue_restored(restored);
            self.apply_committed(out);
            return self.drive_quorum(now, out);
        }
        self.open_logs(now, out);
    }

    /// In ZooKeeper mode the metadata log holds only a marker. Any other content is an error and must not be ignored.
    fn opened_zookeeper_marker(
        &mut self,
        now: Millis,
        result: Result<Opened, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let read = result.map_err(|fault| fault.message).and_then(|opened| {
            let marked = quorum::has_zookeeper_marker(&opened.content).map_err(|e| e.to_string())?;
            Ok((opened, marked))
        });
        let (opened, marked) = match read {
            Ok(read) => read,
            Err(why) => {
                return out.push(Effect::Fatal { reason: format!("cannot use the metadata log: {why}") });
            }
        };
        // A directory without the marker is new, so any earlier data of this node is lost.
        self.stopped_cleanly &= !opened.unclean && marked;
        if !marked {
            let (generation, base_offset) = (self.meta.generation, opened.end);
            let batch = Cow::Owned(quorum::zookeeper_marker(now));
            out.push(Effect::Append { log: META_LOG, generation, base_offset, epoch: 0, batch });
        }
        self.meta.log = Some(MetaLog::Ensemble(Box::new(self.open_zookeeper_log(now))));
        self.drive_quorum(now, out);
    }

    /// Opens the logs listed in the loaded metadata.
    pub(super) fn open_logs(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.apply_broker_settings(out);
        self.configure_groups();
        let partitions: Vec<(TopicId, Partition)> = self.all_partitions();
        self.start = StartupState::Logs(0);
        for (id, index) in &partitions {
            self.add_replica(*id, *index, out);
        }
        if self.start == StartupState::Logs(0) {
            self.logs_are_open(now, out);
        }
    }

    fn install_quorum(&mut self, opened: &Opened, quorum: Quorum, restored: &Restored) {
        let snapshot = restored.snapshot.as_ref().map_or(0, |snapshot| snapshot.data.len());
        self.meta.end = opened.end;
        self.meta.bytes = opened.content.len().saturating_sub(snapshot) as i64;
        self.meta.log = Some(MetaLog::Quorum(Box::new(quorum)));
    }

    /// Starts registration, once all logs are open.
    pub(super) fn logs_are_open(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.enter_controller_election();
        self.begin_registration(now, out);
        self.catch_up(now, out);
    }

    /// Applies the entries committed while the logs were being opened.
    fn catch_up(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.apply_committed(out);
        self.drive_quorum(now, out);
    }

    pub(super) fn appended_metadata(
        &mut self,
        generation: u32,
        result: Result<Appended, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if generation != self.meta.generation || self.meta.fault.is_some() {
            return;
        }
        match result {
            Ok(_) => out.push(Effect::Sync { log: META_LOG, generation }),
            Err(fault) => self.metadata_append_failed(&fault, out),
        }
    }

    pub(super) fn synced_metadata(
        &mut self,
        now: Millis,
        generation: u32,
        result: Result<Offset, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if generation != self.meta.generation || self.meta.fault.is_some() {
            return;
        }
        let end = match result {
            Ok(end) => end,
            // The marker has been read, and the log is never written again.
            Err(_) if self.settings.cluster.zookeeper.is_some() => return,
            Err(fault) => return self.metadata_failed(fault, out),
        };
        while let Some((_, mark)) = self.meta.writing.pop_front_if(|(until, _)| *until <= end) {
            if let Some(quorum) = self.meta.log.as_mut().and_then(MetaLog::quorum) {
                quorum.persisted(mark);
            }
            if let Some((_, start)) = self.meta.snapshot.take_if(|(snapshot, _)| *snapshot <= mark) {
                self.meta.snapshot_backoff_ms = 0;
                out.push(Effect::Trim { log: META_LOG, generation, start });
            }
        }
        self.drive_quorum(now, out);
    }

    /// The log start offset has moved to a flushed snapshot: deletes the segments before it.
    pub(super) fn trimmed_metadata(
        &mut self,
        generation: u32,
        result: Result<Offset, StorageError>,
        out: &mut Vec<Effect<'_>>,
    ) {
        match result {
            Ok(upto) if generation == self.meta.generation => {
                out.push(Effect::Retain { log: META_LOG, generation, upto, tombstones: Tombstones::Stay });
            }
            // The next snapshot tries again.
            _ => {}
        }
    }

    /// Handles a failed append, for example on a full disk. Its commands fail, and the log is reopened. Entries found
    /// on reopening are flushed and take effect, even if their requests got an error. Later commands are still
    /// attempted, because a topic deletion may free the space.
    fn metadata_append_failed(&mut self, fault: &StorageError, out: &mut Vec<Effect<'_>>) {
        if self.settings.cluster.zookeeper.is_some() {
            let reason = format!("cannot write the metadata log: {}", fault.message);
            return out.push(Effect::Fatal { reason });
        }
        if self.meta.snapshot.is_some() {
            self.meta.snapshot_backoff_ms =
                (2 * self.meta.snapshot_backoff_ms).clamp(*SNAPSHOT_BACKOFF_MS.start(), *SNAPSHOT_BACKOFF_MS.end());
            self.meta.snapshot_not_before = self.now.saturating_add(self.meta.snapshot_backoff_ms);
        }
        if self.start == StartupState::Joining {
            // Startup may never finish unless retention frees space.
            self.begin_retention();
        }
        let message = format!("append to the metadata log failed: {}; reopening the log", fault.message);
        out.push(Effect::Note { level: Level::Error, message });
        self.meta.generation += 1;
        self.open_metadata(out);
        self.close_metadata_log(out);
    }

    /// Handles the loss of the metadata log. A standalone broker keeps serving its data and rejects all changes. A
    /// cluster node exits, because it would miss leader changes.
    pub(super) fn metadata_failed(&mut self, fault: StorageError, out: &mut Vec<Effect<'_>>) {
        if self.settings.cluster.is_cluster() {
            let reason = format!("the metadata log is offline: {}", fault.message);
            return out.push(Effect::Fatal { reason });
        }
        let message = format!("the metadata log is offline: {}; topics cannot be changed until restart", fault.message);
        out.push(Effect::Note { level: Level::Error, message });
        self.meta.fault = Some(fault);
        self.close_metadata_log(out);
    }

    fn close_metadata_log(&mut self, out: &mut Vec<Effect<'_>>) {
        self.meta.log = None;
        self.meta.writing.clear();
        self.meta.snapshot = None;
        self.deactivate_controller(out);
    }
}
