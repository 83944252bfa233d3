//! Appends and syncs. The batches that one pass of the event loop appends to a log are written with one call.

use super::flush::Task;
use super::{LogManager, storage_fault};
use crate::event::{Appended, Input, StorageError};
use crate::log::{AppendBatch, Disk, DiskErrorKind, DiskFile};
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
            self.sync(log, generation);
        }
        self.start_flushes();
    }

    pub(super) fn write_appends(&mut self, now: Millis, pass: &mut Pass<'_>) {
        // The sort is stable, so the batches of one log stay in order.
        pass.appends.sort_by_key(|append| append.log);
        for batches in pass.appends.chunk_by(|a, b| a.log == b.log && a.generation == b.generation) {
            self.counters.append_writes += 1;
            self.counters.batches_appended += batches.len() as u64;
            let (log, generation) = (batches[0].log, batches[0].generation);
            // If the directory fails, the node learns that after the result of the append.
            let position = self.out.inputs.len();
            let result = self.append(now, batches);
            self.out.inputs.insert(position, Input::Appended { log, generation, result });
        }
        pass.appends.clear();
    }

    /// `batches` is not empty and belongs to one log.
    fn append(&mut self, now: Millis, batches: &[PendingAppend<'_>]) -> Result<Appended, StorageError> {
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
            Ok(()) => self.open_log(log, generation)?.1.append(now, &list),
            Err(error) => Err(error),
        };
        match &result {
            Ok(appended) if appended.rolled && log == META_LOG => self.reserve_metadata_space(),
            // The node itself logs an append that failed for lack of space.
            Err(error) if error.kind != DiskErrorKind::Full => self.disk_failed(dir, error),
            _ => {}
        }
        result.map_err(|error| storage_fault(&error))
    }

    fn sync(&mut self, log: LogId, generation: u32) {
        let result = match self.open_log(log, generation) {
            Ok((_, open)) if open.recovery_point() == open.end() => Ok(open.end()),
            Ok((dir, open)) => {
                let dirty = open.take_dirty();
                return self.dirs[dir].tasks.push(Task::Sync { log, generation, dirty });
            }
            Err(fault) => Err(fault),
        };
        self.out.inputs.push(Input::Synced { log, generation, result });
    }

    /// Queues a sync that the node did not ask for, if the log has unsynced files.
    pub(super) fn sync_if_dirty(&mut self, log: LogId, generation: u32) {
        if let Ok((dir, open)) = self.open_log(log, generation)
            && open.is_dirty()
        {
            let dirty = open.take_dirty();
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
        if let Ok(file) = self.dirs[dir].disk.open(&path) {
            file.reserve(bytes);
        }
    }
}
