//! Storage of the metadata log: loading it at startup, write completions and failure handling.

use super::{MetadataLog, bootstrap_servers};
use crate::broker::context::{Cx, Event, StartupState};
use kq_base::event::{Appended, Level, Opened, StorageError, Tombstones};
use kq_base::limits::Backoff;
use kq_base::types::{META_LOG, Millis, Offset, Uuid};
use kq_log::removal::{Cleanup, Trim};
use kq_meta::quorum::{self, Quorum, QuorumConfig, Restored, Write};
use kq_meta::record::BadRecord;
use kq_meta::zookeeper::LocalCopy;
use kq_meta::{MetaLog, local_log};
use kq_step::Effect;
use std::borrow::Cow;
use std::sync::Arc;

/// Backoff after a failed snapshot write. It starts low because observers get no updates from a leader without a
/// snapshot.
const SNAPSHOT_BACKOFF: Backoff = Backoff::new(250, 30_000);

/// Number of leader heartbeats per election timeout. Each one wakes every node.
const HEARTBEATS_PER_TIMEOUT: i64 = 3;

impl MetadataLog {
    /// Reports whether the directory of the Raft log is stalled.
    pub(crate) fn set_stalled(&mut self, cx: &mut Cx<'_, '_>, is_stalled: bool) {
        if let Some(quorum) = self.quorum_mut() {
            quorum.set_stalled(is_stalled);
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Replaces the log with a snapshot of the image as soon as one can be taken.
    pub(crate) fn request_snapshot(&mut self, cx: &mut Cx<'_, '_>) {
        self.copy.request_snapshot();
        self.bytes = self.bytes.max(cx.settings.cluster.metadata_snapshot_bytes);
        cx.emit(Event::DriveQuorum);
    }

    /// Accepts the remains of a damaged metadata log. Call before startup.
    pub(crate) fn accept_damaged_metadata(&mut self) {
        self.accept_damaged = true;
    }

    pub(crate) fn open_metadata(&mut self, cx: &mut Cx<'_, '_>) {
        cx.out.push(Effect::Open {
            log: META_LOG,
            generation: self.generation,
            name: local_log::name(),
            dir: None,
            config: Arc::new(local_log::config(cx.state.settings.metadata_segment_bytes)),
            replay: true,
            must_exist: false,
        });
    }

    pub(crate) fn opened_metadata(
        &mut self,
        cx: &mut Cx<'_, '_>,
        directory: Uuid,
        result: Result<Opened, StorageError>,
    ) {
        let unreadable = |e: BadRecord| StorageError::new(e.to_string());
        if self.fault.is_some() {
            return;
        }
        if cx.settings.cluster.zookeeper.is_some() {
            return self.opened_zookeeper_marker(cx, result);
        }
        let starts = cx.status.startup == StartupState::Metadata;
        let read = result.and_then(|opened| {
            let (quorum, restored) = self.open_quorum(cx, directory, &opened).map_err(unreadable)?;
            let image = starts.then(|| self.load_image(&restored)).transpose().map_err(unreadable)?;
            Ok((opened, quorum, restored, image))
        });
        let (opened, quorum, restored, image) = match read {
            Ok(read) => read,
            Err(fault) if starts => {
                let reason = format!("cannot read the metadata log: {}", fault.message);
                return cx.out.push(Effect::Fatal { reason });
            }
            Err(fault) => return self.metadata_failed(cx, fault),
        };
        self.install_quorum(&opened, quorum, &restored);
        self.introduce_cluster(cx);
        self.stopped_cleanly &= !starts || (!opened.unclean && opened.end > 0);
        match image {
            Some(image) => cx.emit(Event::ImageLoaded(image)),
            None => {
                self.queue_restored(restored);
                cx.emit(Event::DriveQuorum);
            }
        }
    }

    /// Restores the quorum from the contents of the metadata log.
    fn open_quorum(&self, cx: &Cx<'_, '_>, directory: Uuid, opened: &Opened) -> Result<(Quorum, Restored), BadRecord> {
        let cluster = &cx.state.file_settings.cluster;
        let election_ms = cluster.quorum_fetch_timeout_ms.max(HEARTBEATS_PER_TIMEOUT);
        let config = QuorumConfig {
            node: cx.node,
            cluster: Uuid::from_text(&cx.state.cluster_id).unwrap_or_default(),
            directory,
            damaged: opened.damaged,
            again: cx.status.startup != StartupState::Metadata,
            accepted: self.accept_damaged,
            address: cluster.controller_address.clone().filter(|_| cluster.roles.controller),
            founders: cluster.founders(cx.node),
            servers: bootstrap_servers(cx.settings).into_keys().collect(),
            alone: !cluster.is_cluster(),
            joins: cluster.quorum_auto_join,
            election_ms,
            heartbeat_ms: election_ms / HEARTBEATS_PER_TIMEOUT,
            seed: self.seed,
        };
        let (mut quorum, restored) = Quorum::open(config, cx.now, &opened.content)?;
        quorum.deliver_unsynced_after(cx.state.tuning.queue_ms);
        Ok((quorum, restored))
    }

    pub(crate) fn stopped_cleanly(&self) -> bool {
        self.stopped_cleanly
    }

    pub(crate) fn set_stopped_epoch(&mut self, epoch: Option<i64>) {
        self.stopped_epoch = epoch;
    }

    /// Treats a clean shutdown as a crash if another process has registered since, as when a disk snapshot was restored.
    pub(crate) fn check_stopped_epoch(&mut self, cx: &mut Cx<'_, '_>) {
        let Some(earlier) = cx.image.broker(cx.node).filter(|known| known.incarnation != cx.state.incarnation) else {
            return;
        };
        if let Some(epoch) = self.stopped_epoch.take_if(|epoch| *epoch < earlier.epoch) {
            self.stopped_cleanly = false;
            let message = format!(
                "a log directory was closed in broker epoch {epoch}, but this broker has had epoch {} since; its logs are compared as after a crash",
                earlier.epoch
            );
            cx.log(Level::Info, message);
        }
    }

    /// In ZooKeeper mode the metadata log holds only markers. Any other content is an error and must not be ignored.
    fn opened_zookeeper_marker(&mut self, cx: &mut Cx<'_, '_>, result: Result<Opened, StorageError>) {
        if self.log.is_some() {
            return self.copy_reopened(cx.now, result);
        }
        let read = result.map_err(|fault| fault.message).and_then(|opened| {
            let has_marker = quorum::has_zookeeper_marker(&opened.content).map_err(|e| e.to_string())?;
            let copy = LocalCopy::read(&opened.content).map_err(|e| e.to_string())?;
            Ok((opened, has_marker, copy.position))
        });
        let (opened, has_marker, position) = match read {
            Ok(read) => read,
            Err(error) => {
                return cx.out.push(Effect::Fatal { reason: format!("cannot use the metadata log: {error}") });
            }
        };
        // A directory without the marker is new, so any earlier data of this node is lost.
        self.stopped_cleanly &= !opened.unclean && has_marker;
        self.end = opened.end;
        if !has_marker {
            self.append_zookeeper_marker(cx);
        }
        let mut backend = self.open_zookeeper_log(cx);
        backend.advance_position(position);
        self.log = Some(MetaLog::Ensemble(Box::new(backend)));
        cx.emit(Event::DriveQuorum);
    }

    fn append_zookeeper_marker(&mut self, cx: &mut Cx<'_, '_>) {
        let generation = self.generation;
        let base_offset = self.end;
        let batch = Cow::Owned(quorum::zookeeper_marker(cx.now));
        self.end += 1;
        self.writing.push_back((self.end, 0));
        cx.out.push(Effect::Append { log: META_LOG, generation, base_offset, epoch: 0, batch });
    }

    pub(super) fn write_raft_log(&mut self, cx: &mut Cx<'_, '_>, write: Write) {
        let base_offset = self.end;
        self.end += write.count;
        self.writing.push_back((self.end, write.write_id));
        if write.replaces_all {
            self.bytes = 0;
            self.snapshot = Some((write.write_id, base_offset));
        } else {
            self.bytes += write.batch.len() as i64;
        }
        let generation = self.generation;
        let batch = Cow::Owned(write.batch);
        cx.out.push(Effect::Append { log: META_LOG, generation, base_offset, epoch: 0, batch });
    }

    fn install_quorum(&mut self, opened: &Opened, quorum: Quorum, restored: &Restored) {
        let snapshot = restored.snapshot.as_ref().map_or(0, |snapshot| snapshot.data.len());
        self.end = opened.end;
        self.bytes = opened.content.len().saturating_sub(snapshot) as i64;
        self.log = Some(MetaLog::Quorum(Box::new(quorum)));
    }

    pub(crate) fn appended_metadata(
        &mut self,
        cx: &mut Cx<'_, '_>,
        generation: u32,
        result: Result<Appended, StorageError>,
    ) {
        if generation != self.generation || self.fault.is_some() {
            return;
        }
        match result {
            Ok(_) => cx.out.push(Effect::Sync { log: META_LOG, generation }),
            Err(fault) => self.metadata_append_failed(cx, &fault),
        }
    }

    pub(crate) fn synced_metadata(
        &mut self,
        cx: &mut Cx<'_, '_>,
        generation: u32,
        result: Result<Offset, StorageError>,
    ) {
        if generation != self.generation || self.fault.is_some() {
            return;
        }
        let end = match result {
            Ok(end) => end,
            // The log holds only a copy.
            Err(_) if cx.settings.cluster.zookeeper.is_some() => return,
            Err(fault) => return self.metadata_failed(cx, fault),
        };
        while let Some((_, write_id)) = self.writing.pop_front_if(|(until, _)| *until <= end) {
            if let Some(quorum) = self.log.as_mut().and_then(MetaLog::quorum) {
                quorum.persisted(write_id);
            }
            if let Some((_, start)) = self.snapshot.take_if(|(snapshot, _)| *snapshot <= write_id) {
                self.snapshot_backoff_ms = 0;
                if let Some(trim) = Trim::of_snapshot(start, end) {
                    self.last_trim = Some(trim);
                    cx.out.push(Effect::Trim { log: META_LOG, generation, trim });
                }
            }
        }
        cx.emit(Event::DriveQuorum);
    }

    /// The log start offset has moved to a flushed snapshot: deletes the segments before it.
    pub(crate) fn trimmed_metadata(
        &mut self,
        cx: &mut Cx<'_, '_>,
        generation: u32,
        result: Result<Offset, StorageError>,
    ) {
        match (result, self.last_trim) {
            (Ok(start), Some(trim)) if generation == self.generation => {
                cx.out.push(Effect::Retain {
                    log: META_LOG,
                    generation,
                    cleanup: Cleanup::of_trimmed_segments(trim, start),
                    tombstones: Tombstones::Stay,
                });
            }
            // The next snapshot tries again.
            _ => {}
        }
    }

    /// Handles a failed append, for example on a full disk. Its commands fail, and the log is reopened. Entries found
    /// on reopening are flushed and take effect, even if their requests got an error. Later commands are still
    /// attempted, because a topic deletion may free the space.
    fn metadata_append_failed(&mut self, cx: &mut Cx<'_, '_>, fault: &StorageError) {
        if cx.settings.cluster.zookeeper.is_some() {
            if cx.status.startup != StartupState::Metadata {
                return self.copy_append_failed(cx, fault);
            }
            let reason = format!("cannot write the metadata log: {}", fault.message);
            return cx.out.push(Effect::Fatal { reason });
        }
        if self.snapshot.is_some() {
            self.snapshot_not_before = self.extend_snapshot_backoff(cx.now);
        }
        if cx.status.startup == StartupState::Joining {
            // Startup may never finish unless retention frees space.
            cx.emit(Event::SpaceNeeded);
        }
        let message = format!("append to the metadata log failed: {}; reopening the log", fault.message);
        cx.log(Level::Error, message);
        self.append_failures.on_failure(cx.now, self.applied, self.writing.iter().map(|(end, _)| *end));
        self.generation += 1;
        self.open_metadata(cx);
        self.close_metadata_log(cx);
    }

    /// Whether the image has not advanced since an append failed, so that it may lack the controller's decisions.
    pub(crate) fn is_stuck(&self) -> bool {
        self.append_failures.is_stuck(self.applied)
    }

    /// Whether it is stuck, and has failed to store a change of the quorum at `since` or later. The quorum's leader
    /// repeats such a change until it is stored.
    pub(crate) fn has_missed_changes(&self, since: Millis) -> bool {
        self.append_failures.has_missed_since(self.applied, since)
    }

    /// Doubles the backoff after a failed write, and returns its end.
    pub(super) fn extend_snapshot_backoff(&mut self, now: Millis) -> Millis {
        self.snapshot_backoff_ms = SNAPSHOT_BACKOFF.next_ms(self.snapshot_backoff_ms);
        now.saturating_add(self.snapshot_backoff_ms)
    }

    /// Handles the loss of the metadata log. A standalone broker keeps serving its data and rejects all changes. A
    /// cluster node exits, because it would miss leader changes.
    pub(crate) fn metadata_failed(&mut self, cx: &mut Cx<'_, '_>, fault: StorageError) {
        if cx.settings.cluster.is_cluster() {
            let reason = format!("the metadata log is offline: {}", fault.message);
            return cx.out.push(Effect::Fatal { reason });
        }
        let message = format!("the metadata log is offline: {}; topics cannot be changed until restart", fault.message);
        cx.log(Level::Error, message);
        self.fault = Some(fault);
        self.close_metadata_log(cx);
    }

    fn close_metadata_log(&mut self, cx: &mut Cx<'_, '_>) {
        self.log = None;
        self.writing.clear();
        self.snapshot = None;
        self.deactivate_controller(cx);
    }
}
