//! The write-ahead log's work off the flusher: syncing segments, and creating files. It runs in small jobs with pauses,
//! because a burst would use up the writes that a cloud volume allows, and stall the rounds.

use super::bypass::BackgroundWaits;
use super::format::{BLOCK_BYTES, begin_aligned, file_name, unused_block};
use super::writer::{Request, RoundReport, sync_tails};
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::Millis;
use kq_log::{Disk, DiskErrorKind, DiskFile, DiskResult, TailAppend, UnsyncedTail};
use std::collections::VecDeque;
use std::sync::Arc;

const PAUSE_MS: Millis = 20;
/// What one job syncs. A segment with this many unsynced bytes does not wait for a checkpoint.
const JOB_BYTES: u64 = 512 << 10;
const JOB_FILES: usize = 16;
/// The factor by which jobs are larger while the write-ahead log is nearly full.
const URGENT_FACTOR: usize = 16;
/// The write-ahead log grows only while the file system has this many times its size free.
const FREE_SPACE_FACTOR: u64 = 16;

/// Whether the write-ahead log is about to run out of space. The jobs have no pauses then.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Urgency {
    None,
    /// The next file is late. The jobs stay small, because a round on a slow volume would wait behind a whole file.
    FileLate,
    NearlyFull,
}

pub(crate) enum Step<F> {
    Sync(Arc<UnsyncedTail<F>>),
    /// The end of a checkpoint: see [`Request::Free`].
    Free(i64),
}

/// A file that is being filled, so that a sync of an entry changes no file system metadata.
pub(crate) struct NewFile<F> {
    index: u32,
    bytes: u64,
    /// The size of the other files.
    others_bytes: u64,
    file: Option<F>,
    filled: u64,
}

impl<F: DiskFile> NewFile<F> {
    pub(super) fn new(index: u32, bytes: u64, others_bytes: u64) -> Self {
        NewFile { index, bytes, others_bytes, file: None, filled: 0 }
    }

    /// Returns the request for the flusher once there is nothing more to do.
    fn fill<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<Option<Request<F>>> {
        let wanted = (self.others_bytes + self.bytes) * FREE_SPACE_FACTOR;
        let file = match self.file.take() {
            Some(file) => file,
            None if disk.space()?.is_some_and(|space| space.usable_bytes < wanted) => {
                return Ok(Some(Request::StopGrowing));
            }
            None => disk.create(&file_name(self.index))?,
        };
        let end = self.bytes.min(self.filled + JOB_BYTES);
        let block = unused_block();
        let bytes = (end - self.filled) as usize;
        let mut buffer = Vec::new();
        let padding = begin_aligned(&mut buffer, bytes);
        (0..bytes / BLOCK_BYTES).for_each(|_| buffer.extend_from_slice(&block));
        file.write_uncached(&buffer[padding..], self.filled)?;
        file.sync()?;
        // Without direct I/O, the page cache now has large units, and some file systems write a whole unit for any change.
        file.drop_cache();
        self.filled = end;
        if end < self.bytes {
            self.file = Some(file);
            return Ok(None);
        }
        Ok(Some(Request::Add { file, bytes: self.bytes }))
    }
}

/// The storage manager's view of one directory's write-ahead log.
pub(crate) struct Background<F> {
    steps: VecDeque<Step<F>>,
    new_file: Option<NewFile<F>>,
    is_running: bool,
    urgency: Urgency,
    pause_end: Millis,
    used_bytes: u64,
    overflows: u64,
    bypassed: u64,
    waits: BackgroundWaits,
}

impl<F: DiskFile> Background<F> {
    pub(crate) fn new() -> Self {
        let steps = VecDeque::new();
        let new_file = None;
        Background {
            steps,
            new_file,
            is_running: false,
            urgency: Urgency::None,
            pause_end: 0,
            used_bytes: 0,
            overflows: 0,
            bypassed: 0,
            waits: BackgroundWaits::default(),
        }
    }

    pub(crate) fn note_append(&mut self, append: &TailAppend<F>) {
        if (JOB_BYTES..JOB_BYTES + append.positions.len() as u64).contains(&append.tail.bytes()) {
            self.steps.push_back(Step::Sync(Arc::clone(&append.tail)));
        }
    }

    pub(crate) fn note_round(&mut self, report: RoundReport<F>) {
        self.steps.extend(report.steps);
        self.new_file = self.new_file.take().or(report.new_file);
        self.used_bytes = report.used_bytes;
        self.overflows = report.overflows;
        self.urgency = report.urgency;
        self.bypassed = report.bypassed;
    }

    pub(crate) fn waits(&self) -> BackgroundWaits {
        self.waits
    }

    /// When the next job is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let has_work = !self.steps.is_empty() || self.new_file.is_some();
        if has_work && !self.is_running {
            Some(self.pause_end - if self.urgency == Urgency::None { 0 } else { PAUSE_MS })
        } else {
            None
        }
    }

    /// The job that is due, if there is one. `dir` is the index of the directory on `disk`.
    pub(crate) fn next_job<D: Disk<File = F>>(
        &mut self,
        now: Millis,
        dir: usize,
        disk: &D,
    ) -> Option<Box<BackgroundJob<D>>> {
        self.deadline().filter(|at| *at <= now)?;
        let factor = if self.urgency == Urgency::NearlyFull { URGENT_FACTOR } else { 1 };
        let mut bytes = 0;
        let disk = disk.clone();
        let new_file = self.new_file.take();
        let mut job = BackgroundJob { dir, disk, tails: Vec::new(), requests: Vec::new(), new_file };
        while job.tails.len() < JOB_FILES * factor && bytes < JOB_BYTES * factor as u64 {
            match self.steps.pop_front() {
                Some(Step::Sync(tail)) => {
                    bytes += tail.bytes();
                    job.tails.push(tail);
                }
                Some(Step::Free(number)) => job.requests.push(Request::Free(number)),
                None => break,
            }
        }
        self.is_running = true;
        Some(Box::new(job))
    }

    /// Takes a job back, and returns its requests for the flusher.
    pub(crate) fn job_done<D: Disk<File = F>>(
        &mut self,
        now: Millis,
        done: BackgroundResult<D>,
    ) -> DiskResult<Vec<Request<F>>> {
        let BackgroundResult { job, result, wait_us } = done;
        self.waits.wait_us += wait_us;
        self.waits.syncs += job.tails.len() as u64;
        // A failed sync frees nothing, so the next start replays what the segment may have lost.
        result.map_err(|error| error.unsynced())?;
        self.is_running = false;
        self.pause_end = now + PAUSE_MS;
        self.new_file = self.new_file.take().or(job.new_file);
        Ok(job.requests)
    }

    pub(crate) fn collect_metrics(&self, path: &str, sink: &mut dyn Sink) {
        sink.sample(&metrics::WRITE_AHEAD_BYTES, &[("dir", path)], self.used_bytes as f64);
        sink.sample(&metrics::WRITE_AHEAD_OVERFLOWS, &[("dir", path)], self.overflows as f64);
        sink.sample(&metrics::WRITE_AHEAD_BYPASSED, &[("dir", path)], self.bypassed as f64);
    }
}

pub(crate) struct BackgroundJob<D: Disk> {
    dir: usize,
    disk: D,
    tails: Vec<Arc<UnsyncedTail<D::File>>>,
    /// For the flusher, if the job succeeds.
    requests: Vec<Request<D::File>>,
    new_file: Option<NewFile<D::File>>,
}

pub(crate) struct BackgroundResult<D: Disk> {
    job: BackgroundJob<D>,
    result: DiskResult<()>,
    wait_us: u64,
}

impl<D: Disk> BackgroundResult<D> {
    pub(crate) fn dir(&self) -> usize {
        self.job.dir
    }
}

impl<D: Disk> BackgroundJob<D> {
    pub(crate) fn run(mut self) -> BackgroundResult<D> {
        let scheduled_before_us = self.disk.scheduled_us();
        let started_us = self.disk.elapsed_us();
        let result = sync_tails(&self.tails).and_then(|()| self.fill());
        let elapsed_us = self.disk.elapsed_us() - started_us;
        let scheduled_us = self.disk.scheduled_us().saturating_sub(scheduled_before_us);
        BackgroundResult { job: self, result, wait_us: elapsed_us.saturating_sub(scheduled_us) }
    }

    fn fill(&mut self) -> DiskResult<()> {
        let Some(mut new_file) = self.new_file.take() else { return Ok(()) };
        match new_file.fill(&self.disk) {
            Ok(None) => self.new_file = Some(new_file),
            Ok(Some(request)) => self.requests.push(request),
            Err(error) if error.kind == DiskErrorKind::Full => {
                let _ = self.disk.remove(&file_name(new_file.index));
                self.requests.push(Request::StopGrowing);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
