//! Appends and syncs. The batches that one pass of the event loop appends to a log are written with one call.

use super::batch::{Buffers, PendingAppend, SharedBytes};
use super::flush::Task;
use super::hold::Held;
use super::{StorageManager, storage_error};
use crate::event::{Appended, StorageError};
use crate::log::{AppendBatch, CopyRing, Disk, DiskError, DiskErrorKind, Log};
use crate::step::Input;
use crate::types::{LogId, META_LOG, Millis, Offset};

/// The appends and syncs of one pass of the event loop. Record bytes may be borrowed from the requests of that pass.
#[derive(Default)]
pub struct Pass<'a> {
    pub(super) appends: Vec<PendingAppend<'a>>,
    pub(super) syncs: Vec<(LogId, u32)>,
    buffers: Buffers<'a>,
}

impl<'a> Pass<'a> {
    /// Declares that borrowed batches of this pass may lie in `buffer`. Those that must outlive the pass then keep a
    /// reference to it until they are written, instead of being copied. Call it before [`StorageManager::submit`].
    pub fn share(&mut self, buffer: &'a SharedBytes) {
        self.buffers.add(buffer);
    }

    /// Copies the borrowed batches that are not shared, so that the pass can outlive its requests.
    pub fn into_owned(self) -> Pass<'static> {
        let Pass { appends, syncs, mut buffers } = self;
        let appends = appends.into_iter().map(|mut append| append.keep(&mut buffers)).collect();
        Pass { appends, syncs, buffers: Buffers::default() }
    }
}

impl<D: Disk> StorageManager<D> {
    /// Writes the appends of a pass or starts their jobs, and starts a flush job for each directory that has work.
    pub fn end_pass(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.holds.last_pass = now;
        self.write_appends(now, pass);
        for (log, generation) in pass.syncs.drain(..) {
            let dir = if log == META_LOG { None } else { self.entry(log).map(|entry| entry.dir) };
            if !dir.is_some_and(|dir| self.dirs[dir].gathering.hold(now, log, generation)) {
                self.run_or_hold(now, log, Held::Sync { generation });
            }
        }
        self.run_gathered_syncs(now);
        self.start_flushes();
    }

    pub(super) fn run_gathered_syncs(&mut self, now: Millis) {
        for dir in 0..self.dirs.len() {
            for (log, generation) in self.dirs[dir].gathering.take_due(now, &self.tuning.gather) {
                self.run_or_hold(now, log, Held::Sync { generation });
            }
        }
    }

    pub(super) fn write_appends(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.holds.now = now;
        // The sort is stable, so the batches of one log stay in order.
        pass.appends.sort_by_key(|append| append.log);
        for batches in pass.appends.chunk_by_mut(|a, b| a.log == b.log && a.generation == b.generation) {
            let log = batches[0].log;
            if let Some(dir) = self.entry(log).map(|entry| entry.dir) {
                let bytes = batches.iter().map(|append| append.as_batch().bytes.len() as u64).sum();
                self.count_appended(dir, bytes);
                self.dirs[dir].gathering.note_append(now, bytes);
            }
            self.append_or_hold(now, batches, &mut pass.buffers);
            if !self.uses_writers && self.holds.is_over_limit(self.memory_limit()) {
                self.wait_for_jobs(now, log);
            }
        }
        pass.appends.clear();
    }

    /// Without writers, appends the batches that fit into the active segment. The others are kept for a write job, or
    /// until the log has rolled. `batches` is not empty and belongs to one log.
    pub(super) fn append_or_hold(&mut self, now: Millis, batches: &mut [PendingAppend<'_>], buffers: &mut Buffers<'_>) {
        let log = batches[0].log;
        let generation = batches[0].generation;
        let mut written = 0;
        if !self.uses_writers && !self.holds.contains(log) {
            // If the directory fails, the node learns that after the result of the append.
            let position = self.out.inputs.len();
            let (count, end) = match self.append(now, batches) {
                Ok(appended) => appended,
                Err(error) => {
                    return self.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
                }
            };
            if count > 0 {
                self.report_appended(log, generation, count, end);
            }
            if count == batches.len() {
                return;
            }
            written = count;
            self.start_roll(log, generation);
        }
        let rest = self.holds.keep(&mut batches[written..], buffers);
        self.run_or_hold(now, log, rest);
    }

    /// Returns the number of batches that were appended, and the new log end offset.
    fn append(&mut self, now: Millis, batches: &[PendingAppend<'_>]) -> Result<(usize, Offset), StorageError> {
        let (dir, open) = self.check_append(&batches[0])?;
        let list: Vec<AppendBatch<'_>> = batches.iter().map(PendingAppend::as_batch).collect();
        let position = open.write_position();
        let result = open.append_until_roll(now, &list).map(|written| (written, open.end()));
        let (written, end) = result.map_err(|error| self.append_failed(dir, &error))?;
        self.copy_write(position, &batches[..written]);
        Ok((written, end))
    }

    /// Keeps a copy of a small write. `batches` belong to one log. The metadata log has no use for copies.
    pub(super) fn copy_write(&mut self, position: u32, batches: &[PendingAppend<'_>]) {
        let Some(first) = batches.first().filter(|first| first.log != META_LOG) else { return };
        if let Some((open, copies)) = self.log_with_copies(first.log) {
            open.copy_write(copies, position, batches.iter().map(PendingAppend::as_batch));
        }
    }

    pub(super) fn log_with_copies(&mut self, log: LogId) -> Option<(&mut Log<D>, &mut CopyRing)> {
        let open = self.entries.get_mut(log.0 as usize)?.as_mut()?.log.as_mut()?;
        Some((open, &mut self.copies))
    }

    /// The log of a batch and its directory, if the batch can be appended next.
    pub(super) fn check_append(&mut self, first: &PendingAppend<'_>) -> Result<(usize, &mut Log<D>), StorageError> {
        let PendingAppend { log, generation, base_offset, .. } = *first;
        let (dir, open) = self.open_log(log, generation)?;
        if open.end() != base_offset {
            // These offsets were assigned before the node learned that an earlier append failed.
            let name = open.name().dir_name();
            let end = open.end();
            return Err(StorageError::new(format!("{name} ends at offset {end}, not {base_offset}")));
        }
        if let Err(error) = self.dirs[dir].mark_in_use() {
            return Err(self.append_failed(dir, &error));
        }
        self.open_log(log, generation)
    }

    pub(super) fn report_appended(&mut self, log: LogId, generation: u32, batches: usize, end: Offset) {
        self.counters.append_writes += 1;
        self.counters.batches_appended += batches as u64;
        self.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: false }) });
        self.request_checkpoint_if_due(log, generation);
    }

    /// Returns the error for the node, which itself logs an append that failed for lack of space.
    pub(super) fn append_failed(&mut self, dir: usize, error: &DiskError) -> StorageError {
        if error.kind != DiskErrorKind::Full {
            self.disk_failed(dir, error);
        }
        self.make_room_after(dir, error);
        storage_error(error)
    }

    /// Writes the transaction checkpoint, and then has the flusher write a producer snapshot.
    pub(super) fn save_producers(&mut self, now: Millis, log: LogId, generation: u32, offset: Offset, bytes: Vec<u8>) {
        let Ok((dir, open)) = self.open_log(log, generation) else { return };
        if offset > open.end() {
            // The snapshot includes batches whose append has failed. Others will take their offsets.
            return;
        }
        open.queue_txn_checkpoint();
        match self.write_side_files(log) {
            Ok(()) => self.run_or_hold(now, log, Held::Snapshot { generation, offset, bytes }),
            Err(error) => self.disk_failed(dir, &error),
        }
    }

    pub(super) fn sync(&mut self, log: LogId, generation: u32) {
        let bytes_max = if log == META_LOG { 0 } else { self.wal_limits.append_bytes() };
        let result = match self.open_log(log, generation) {
            Ok((_, open)) if open.recovery_point() == open.end() => Ok(open.end()),
            Ok((dir, open)) => {
                let Some(mut append) = open.take_tail(bytes_max) else {
                    let record = if log == META_LOG {
                        Some(Task::RecordSynced(open.name().dir_name(), open.end()))
                    } else {
                        None
                    };
                    self.dirs[dir].tasks.extend(record);
                    return self.sync_files(log, generation);
                };
                let (open, copies) = self.log_with_copies(log).expect("the log is open");
                append.copy = open.read_copy(copies, append.base, append.positions.clone());
                self.dirs[dir].wal.note_append(&append);
                return self.dirs[dir].tasks.push(Task::Append { log, generation, append });
            }
            Err(error) => Err(error),
        };
        self.out.inputs.push(Input::Synced { log, generation, result });
    }

    /// Queues a sync that the node did not ask for, if the log has unsynced files.
    pub(super) fn sync_if_dirty(&mut self, log: LogId, generation: u32) {
        if self.open_log(log, generation).is_ok_and(|(_, open)| open.is_dirty()) {
            self.sync_files(log, generation);
        }
    }

    fn sync_files(&mut self, log: LogId, generation: u32) {
        let (dir, open) = self.expect_open(log, generation);
        let bytes = open.untaken_bytes();
        let (dirty, staging) = open.take_dirty_deferred();
        let tail = open.unsynced_tail();
        self.dirs[dir].tasks.extend(staging.map(Task::Deferred));
        self.dirs[dir].tasks.push(Task::Sync { log, generation, dirty, tail, bytes });
    }

    /// Preallocates the active segment of the metadata log, so that a topic can still be deleted on a full disk.
    pub(super) fn reserve_metadata_space(&mut self) {
        let entry = self.entry(META_LOG).expect("the metadata log was just opened or rolled");
        let open = entry.log.as_ref().expect("the metadata log was just opened or rolled");
        let (base, _) = open.segments().last().expect("a log has an active segment");
        let dir = entry.dir;
        let path = format!("{}/{base:020}.log", open.name().dir_name());
        let bytes = u64::from(open.config().segment_bytes);
        self.dirs[dir].tasks.push(Task::Reserve { path, bytes });
    }
}
