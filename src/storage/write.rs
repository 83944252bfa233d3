//! Writes as jobs, for a driver that [uses writers](StorageManager::use_writers).
//!
//! A log has one write in flight, and its later operations are [held](super::hold). The appends that accumulate
//! meanwhile form its next write. Readers, syncs and checkpoints see the log as it was before, until the completion
//! commits the write. A log's index writes go ahead of everything else, so a log without a job has none left.

use super::batch::PendingAppend;
use super::detach::DetachedMemory;
use super::hold::{Awaited, Held};
use super::job::{Blocking, SharedJob, Work, Worker, WriteInfo};
use super::{Entry, StorageManager};
use crate::log::{AppendBatch, Disk, DiskResult, Log, SegmentWrite, SideResult, SideWrites, WrittenBatches};
use crate::step::Input;
use crate::types::{LogId, Millis};
use std::collections::VecDeque;

/// Batches, and where they go.
type Appends<F> = (SegmentWrite<F>, Vec<PendingAppend<'static>>);

pub(super) struct WriteJob<D: Disk> {
    side: Option<SideWrites<D>>,
    appends: Option<Appends<D::File>>,
}

pub(super) struct WriteResult<D: Disk> {
    side: Option<SideResult<D::File>>,
    appended: Option<DiskResult<WrittenBatches>>,
}

impl<D: Disk> WriteJob<D> {
    pub fn detach(&mut self, memory: &DetachedMemory) {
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

impl<D: Disk> StorageManager<D> {
    /// Returns appends and index writes as jobs from now on, instead of doing them at once. The driver must start a job
    /// that has [`Job::as_write`](super::Job::as_write) on a thread for writes, whatever its worker.
    ///
    /// Appends then wait in memory for as long as their disk stalls. The driver must limit the memory of the buffers
    /// that it [shares](super::Pass::share), and [`StorageManager::unshared_bytes`].
    pub fn use_writers(&mut self) {
        self.uses_writers = true;
    }

    /// Writes what a log has queued for its indexes: at once, or as its next job.
    pub(super) fn write_side_files(&mut self, log: LogId) -> DiskResult<()> {
        if !self.uses_writers {
            return self.log_mut(log).map_or(Ok(()), Log::write_side_files);
        }
        if !self.holds.contains(log) {
            self.spawn_write(log, None);
        }
        Ok(())
    }

    /// Starts the job that a log without one needs next: a write of its indexes and of the leading appends of `held`,
    /// or a roll for those. If it starts none, `held` no longer begins with appends.
    pub(super) fn start_write(&mut self, now: Millis, log: LogId, held: &mut VecDeque<Held>) {
        while let Some(Held::Appends(first)) = held.front() {
            let generation = first[0].generation;
            let position = self.out.inputs.len();
            let open = match self.check_append(&first[0]) {
                Ok((_, open)) => open,
                Err(error) => {
                    self.holds.forget(first);
                    held.pop_front();
                    self.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
                    continue;
                }
            };
            let count = open.run_length(now, mergeable(held, generation).map(PendingAppend::as_batch));
            if count > 0 {
                let position = open.write_position();
                let write = open.plan_write(now);
                let batches = take_appends(held, count);
                self.copy_write(position, &batches);
                self.holds.forget(&batches);
                return self.spawn_write(log, Some((write, batches)));
            } else if !open.has_side_writes() {
                return self.start_roll(log, generation);
            }
            break;
        }
        self.spawn_write(log, None);
    }

    /// Starts a job for the appends and the log's queued index writes, if there are any.
    fn spawn_write(&mut self, log: LogId, appends: Option<Appends<D::File>>) {
        // Held operations are also released for a log that is deleted or closed. Its appends have failed by now.
        let Some(generation) = self.entry(log).map(|entry| entry.generation) else { return };
        let Ok((dir, open)) = self.open_log(log, generation) else { return };
        let side = open.take_side_writes();
        if side.is_none() && appends.is_none() {
            return;
        }
        let bytes = appends.iter().flat_map(|(_, batches)| batches).map(|append| append.as_batch().bytes.len()).sum();
        let job = SharedJob::new(WriteJob { side, appends });
        let id = self.holds.begin(log, generation, Awaited::Write(job.clone()));
        self.spawn(Worker::Roller(dir), Work::Write { info: WriteInfo { dir, log, bytes }, id, job });
    }

    pub(super) fn commit_write(&mut self, log: LogId, generation: u32, done: WriteResult<D>) {
        // If the directory fails, the node learns that after the result of the append.
        let position = self.out.inputs.len();
        let Some(Entry { dir, log: Some(open), .. }) = self.entry(log) else {
            return self.out.report_bug(log, "the log was closed during a write");
        };
        let dir = *dir;
        let side = done.side.map_or(Ok(()), |side| open.commit_side_writes(side));
        let error = match done.appended {
            Some(Ok(written)) => {
                open.commit_write(&written);
                let end = open.end();
                if self.dirs[dir].online {
                    return self.report_appended(log, generation, written.count(), end);
                }
                self.dirs[dir].offline_error()
            }
            // This is also the error of the index writes, if they have failed.
            Some(Err(error)) => self.append_failed(dir, &error),
            None => return side.unwrap_or_else(|error| self.disk_failed(dir, &error)),
        };
        self.out.inputs.insert(position, Input::Appended { log, generation, result: Err(error) });
    }
}

/// The leading appends of `held`. A sync between two of them does not split the write: it follows both.
fn mergeable(held: &VecDeque<Held>, generation: u32) -> impl Iterator<Item = &PendingAppend<'static>> {
    let groups = held.iter().map_while(move |operation| match operation {
        Held::Appends(batches) if batches[0].generation == generation => Some(batches.as_slice()),
        Held::Sync { .. } => Some(Default::default()),
        _ => None,
    });
    groups.flatten()
}

/// Removes the first `count` batches. The syncs between them keep their place ahead of the other batches.
fn take_appends(held: &mut VecDeque<Held>, count: usize) -> Vec<PendingAppend<'static>> {
    let mut taken = Vec::new();
    let mut i = 0;
    while taken.len() < count {
        let Held::Appends(batches) = &mut held[i] else {
            i += 1;
            continue;
        };
        let wanted = batches.len().min(count - taken.len());
        if taken.is_empty() && wanted == batches.len() {
            std::mem::swap(&mut taken, batches);
        } else {
            taken.extend(batches.drain(..wanted));
        }
        if batches.is_empty() {
            held.remove(i);
        }
    }
    taken
}

#[cfg(test)]
mod tests;
