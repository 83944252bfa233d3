//! Writes as jobs, for a driver that [uses writers](super::StorageManager::use_writers).
//!
//! A log has one write in flight, and its later operations are [queued](super::in_flight). The appends that accumulate
//! meanwhile form its next write. Readers, syncs and checkpoints see the log as it was before, until the completion
//! commits the write. A log's index writes go ahead of everything else, so a log without a job has none left.

use super::batch::PendingAppend;
use super::context::Cx;
use super::detach::DetachedMemory;
use super::in_flight::Awaited;
use super::job::{Blocking, SharedJob, Work, Worker, WriteInfo};
use kq_base::types::LogId;
use kq_log::{AppendBatch, Disk, DiskResult, Log, SegmentWrite, SideResult, SideWrites, WrittenBatches};

/// Batches, and where they go.
type Appends<F> = (SegmentWrite<F>, Vec<PendingAppend<'static>>);

pub(crate) struct WriteJob<D: Disk> {
    side: Option<SideWrites<D>>,
    appends: Option<Appends<D::File>>,
}

pub(crate) struct WriteResult<D: Disk> {
    pub side: Option<SideResult<D::File>>,
    pub appended: Option<DiskResult<WrittenBatches>>,
}

impl<D: Disk> WriteJob<D> {
    pub(crate) fn detach(&mut self, memory: &DetachedMemory) {
        if let Some((_, batches)) = &mut self.appends {
            memory.take(batches);
        }
    }
}

impl<D: Disk> Blocking for WriteJob<D> {
    type Output = WriteResult<D>;

    /// The result refers to no batch, so their buffers are released here.
    fn run(self) -> WriteResult<D> {
        let side = self.side.map(SideWrites::perform);
        let appended = self.appends.map(|(write, batches)| -> DiskResult<WrittenBatches> {
            side.as_ref().map_or(Ok(()), |side| side.result.clone())?;
            let list: Vec<AppendBatch<'_>> = batches.iter().map(PendingAppend::as_batch).collect();
            write.perform(&list)?;
            Ok(WrittenBatches::of(&list))
        });
        WriteResult { side, appended }
    }
}

/// Writes what a log has queued for its indexes: at once, or as its next job.
pub(super) fn write_side_files<D: Disk>(cx: &mut Cx<'_, D>, log: LogId) -> DiskResult<()> {
    if !cx.options.uses_writers {
        return cx.log_mut(log).map_or(Ok(()), Log::write_side_files);
    }
    if !cx.in_flight.contains(log) {
        spawn_write(cx, log, None);
    }
    Ok(())
}

/// Starts a job for the appends and the log's queued index writes, if there are any.
pub(super) fn spawn_write<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, appends: Option<Appends<D::File>>) {
    // Queued operations are also released for a log that is deleted or closed. Its appends have failed by now.
    let Some(generation) = cx.entry(log).map(|entry| entry.generation()) else { return };
    let Ok((dir, open)) = cx.open_log(log, generation) else { return };
    let side = open.side_writes.take(&open.segments);
    if side.is_none() && appends.is_none() {
        return;
    }
    let bytes = appends.iter().flat_map(|(_, batches)| batches).map(|append| append.as_batch().bytes.len()).sum();
    let job = SharedJob::new(WriteJob { side, appends });
    let id = cx.in_flight.begin(log, generation, Awaited::Write(job.clone()));
    cx.spawn(Worker::Roller(dir), Work::Write { info: WriteInfo { dir, log, bytes }, id, job });
}

#[cfg(test)]
mod tests;
