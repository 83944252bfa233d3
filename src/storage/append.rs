//! Appends and syncs. The batches that one pass of the event loop appends to a log are written with one call.

use super::flush::Task;
use super::roll::Held;
use super::{LogManager, storage_error};
use crate::event::{Appended, Input, StorageError};
use crate::log::{AppendBatch, Disk, DiskErrorKind};
use crate::types::{Epoch, LogId, META_LOG, Millis, Offset};
use std::borrow::Cow;

/// The appends and syncs of one pass of the event loop. Record bytes may be borrowed from the requests of that pass.
#[derive(Default)]
pub struct Pass<'a> {
    pub(super) appends: Vec<PendingAppend<'a>>,
    pub(super) syncs: Vec<(LogId, u32)>,
}

impl Pass<'_> {
    /// Copies the borrowed batches, so that the pass can outlive its requests.
    pub fn into_owned(self) -> Pass<'static> {
        let own = |append: PendingAppend<'_>| {
            let PendingAppend { log, generation, base_offset, epoch, batch } = append;
            PendingAppend { log, generation, base_offset, epoch, batch: Cow::Owned(batch.into_owned()) }
        };
        Pass { appends: self.appends.into_iter().map(own).collect(), syncs: self.syncs }
    }
}

pub(super) struct PendingAppend<'a> {
    pub log: LogId,
    pub generation: u32,
    pub base_offset: Offset,
    pub epoch: Epoch,
    pub batch: Cow<'a, [u8]>,
}

impl<D: Disk> LogManager<D> {
    /// Writes the appends of a pass, and starts a flush job for each directory that has work.
    pub fn end_pass(&mut self, now: Millis, pass: &mut Pass<'_>) {
        self.write_appends(now, pass);
        for (log, generation) in pass.syncs.drain(..) {
            self.run_or_hold(now, log, Held::Sync { generation });
        }
        self.start_flushes();
    }

    pub(super) fn write_appends(&mut self, now: Millis, pass: &mut Pass<'_>) {
        // The sort is stable, so the batches of one log stay in order.
        pass.appends.sort_by_key(|append| append.log);
        for batches in pass.appends.chunk_by(|a, b| a.log == b.log && a.generation == b.generation) {
            self.append_or_hold(now, batches);
            if self.rolls.is_over_limit() {
                self.wait_for_roll(now, batches[0].log);
            }
        }
        pass.appends.clear();
    }

    /// Appends the batches that fit into the active segment, and holds the others until the log has rolled. `batches`
    /// is not empty and belongs to one log.
    pub(super) fn append_or_hold(&mut self, now: Millis, batches: &[PendingAppend<'_>]) {
        let (log, generation) = (batches[0].log, batches[0].generation);
        let mut rest = batches;
        if !self.rolls.is_pending(log) {
            // If the directory fails, the node learns that after the result of the append.
            let position = self.out.inputs.len();
            let (written, end) = match self.append(now, batches) {
                Ok(appended) => appended,
                Err(error) => {
                    return self.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
                }
            };
            if written > 0 {
                self.counters.append_writes += 1;
                self.counters.batches_appended += written as u64;
                self.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: false }) });
            }
            rest = &batches[written..];
            if rest.is_empty() {
                return;
            }
            self.start_roll(now, log, generation);
        }
        let copy = |append: &PendingAppend<'_>| -> PendingAppend<'static> {
            let PendingAppend { log, generation, base_offset, epoch, .. } = *append;
            PendingAppend { log, generation, base_offset, epoch, batch: Cow::Owned(append.batch.to_vec()) }
        };
        self.run_or_hold(now, log, Held::Appends(rest.iter().map(copy).collect()));
    }

    /// Returns the number of batches that were appended, and the new log end offset.
    fn append(&mut self, now: Millis, batches: &[PendingAppend<'_>]) -> Result<(usize, Offset), StorageError> {
        let PendingAppend { log, generation, base_offset, .. } = batches[0];
        let (dir, open) = self.open_log(log, generation)?;
        if open.end() != base_offset {
            // These offsets were assigned before the node learned that an earlier append failed.
            let (name, end) = (open.name().dir_name(), open.end());
            return Err(StorageError::new(format!("{name} ends at offset {end}, not {base_offset}")));
        }
        let list: Vec<AppendBatch<'_>> = batches
            .iter()
            .map(|b| AppendBatch { base_offset: b.base_offset, epoch: b.epoch, bytes: &b.batch })
            .collect();
        let result = match self.dirs[dir].mark_in_use() {
            Ok(()) => {
                let open = self.open_log(log, generation)?.1;
                open.append_until_roll(now, &list).map(|written| (written, open.end()))
            }
            Err(error) => Err(error),
        };
        // The node itself logs an append that failed for lack of space.
        if let Err(error) = &result
            && error.kind != DiskErrorKind::Full
        {
            self.disk_failed(dir, error);
        }
        result.map_err(|error| storage_error(&error))
    }

    pub(super) fn sync(&mut self, log: LogId, generation: u32) {
        let result = match self.open_log(log, generation) {
            Ok((_, open)) if open.recovery_point() == open.end() => Ok(open.end()),
            Ok((dir, open)) => {
                let (dirty, staging) = open.take_dirty_deferred();
                self.dirs[dir].tasks.extend(staging.map(Task::Deferred));
                return self.dirs[dir].tasks.push(Task::Sync { log, generation, dirty });
            }
            Err(error) => Err(error),
        };
        self.out.inputs.push(Input::Synced { log, generation, result });
    }

    /// Queues a sync that the node did not ask for, if the log has unsynced files.
    pub(super) fn sync_if_dirty(&mut self, log: LogId, generation: u32) {
        if let Ok((dir, open)) = self.open_log(log, generation)
            && open.is_dirty()
        {
            let (dirty, staging) = open.take_dirty_deferred();
            self.dirs[dir].tasks.extend(staging.map(Task::Deferred));
            self.dirs[dir].tasks.push(Task::Sync { log, generation, dirty });
        }
    }

    /// Preallocates the active segment of the metadata log, so that a topic can still be deleted on a full disk.
    pub(super) fn reserve_metadata_space(&mut self) {
        let Some(entry) = self.entry(META_LOG) else { return };
        let Some(open) = &entry.log else { return };
        let Some((base, _)) = open.segments().last() else { return };
        let (dir, path) = (entry.dir, format!("{}/{base:020}.log", open.name().dir_name()));
        let bytes = u64::from(open.config().segment_bytes);
        self.dirs[dir].tasks.push(Task::Reserve { path, bytes });
    }
}
