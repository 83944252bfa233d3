//! The node's queries. Reads whose indexes and batches are in the page cache are located at once; the rest are jobs.

use super::context::cx;
use super::job::{Work, Worker};
use super::lookup::{Lookup, TimeQuery};
use super::read_job::ReadJob;
use super::{StorageManager, storage_error};
use crate::event::{DirUse, Level, QueryResult, Read, StorageError, StorageQuery, locate_each};
use crate::log::{CopyRing, Disk, DiskErrorKind, DiskResult, Log};
use crate::record::RecordError;
use crate::record::inspect::LogValidator;
use crate::step::Input;
use crate::types::{FileRange, LogId, Millis};
use std::collections::BTreeSet;
use std::path::Path;

/// The number of ranges per pass whose bytes are kept from the lookup for the response.
const LOADED_MAX: usize = 16;
/// The number of such ranges if they come from the copies of recent writes, which takes no system call.
const COPIED_MAX: usize = 256;
/// Up to this size, reading the batches costs no more than reading their headers.
const SHORT_READ_BYTES: u32 = 8 << 10;
/// The bytes that are prefetched beyond the reads of one fetch, shared equally within the following limits.
const FETCH_AHEAD_BYTES: u64 = 32 << 20;
const AHEAD_BYTES_MIN: u64 = 256 << 10;
/// Half of this must exceed the kernel's readahead window.
const AHEAD_BYTES_MAX: u64 = 8 << 20;

/// A [`StorageQuery::Locate`].
pub(super) struct LocateQuery {
    token: u64,
    pub reads: Vec<Read>,
    max_bytes: u32,
    /// Logs that are not cached and are left for a later fetch, because the reads before them fill the response.
    skipped: BTreeSet<LogId>,
}

/// Validates batches. The request is answered even if a codec panics, because its connection and shutdown wait for it.
pub(super) fn validate(inspection: LogValidator) -> QueryResult {
    let failed = vec![Err(RecordError::BadHeader("decompression failed").into()); inspection.0.len()];
    QueryResult::Inspected(std::panic::catch_unwind(|| inspection.run()).unwrap_or(failed))
}

impl<D: Disk> StorageManager<D> {
    pub(super) fn query(&mut self, now: Millis, token: u64, query: StorageQuery) {
        let promoted = match &query {
            StorageQuery::Locate { reads, .. } => self.first_promoted(reads),
            StorageQuery::FindTime { log, .. } | StorageQuery::MaxTimestamp { log, .. } => Some(*log),
            StorageQuery::Content(read) => Some(read.log),
            StorageQuery::Dirs | StorageQuery::Inspect(_) => None,
        };
        if let Some(log) = promoted.filter(|log| self.moves.is_promoting(*log)) {
            return self.moves.postpone_query(log, token, query);
        }
        match query {
            StorageQuery::Locate { reads, max_bytes } => {
                self.locate_or_prefetch(now, LocateQuery { token, reads, max_bytes, skipped: BTreeSet::new() });
            }
            StorageQuery::FindTime { log, timestamp, upto } => {
                self.look_up_time(log, TimeQuery { token, timestamp: Some(timestamp), upto });
            }
            StorageQuery::MaxTimestamp { log, upto } => {
                self.look_up_time(log, TimeQuery { token, timestamp: None, upto });
            }
            StorageQuery::Content(read) => {
                if self.is_cold(now, &read, AHEAD_BYTES_MAX) {
                    self.load_content(token, read);
                } else {
                    self.read_content(token, &read);
                }
            }
            StorageQuery::Inspect(inspection) => self.spawn(Worker::Validator, Work::Validate { token, inspection }),
            StorageQuery::Dirs => {
                let unusable = self.unusable_dirs.iter().map(|path| offline_usage(path));
                let mut dirs: Vec<_> = (0..self.dirs.len()).map(|dir| self.usage(dir)).chain(unusable).collect();
                if self.fill_probed_space(&mut dirs) {
                    return self.answer(token, QueryResult::Dirs(dirs));
                }
                let disks = self.disks();
                self.start_lookup(Lookup::Space { token, dirs, disks });
            }
        }
    }

    /// Runs a query that has waited for a promotion. A fetch goes through a job, because a driver expects located
    /// ranges only from [such a completion](super::JobResult::is_cold_fetch).
    pub(super) fn resume_query(&mut self, now: Millis, token: u64, query: StorageQuery) {
        let (reads, max_bytes) = match query {
            StorageQuery::Locate { reads, max_bytes } => (reads, max_bytes),
            other => return self.query(now, token, other),
        };
        let cold: Vec<_> = reads.iter().copied().filter(|read| self.is_cold(now, read, AHEAD_BYTES_MIN)).collect();
        self.load_reads(LocateQuery { token, reads, max_bytes, skipped: BTreeSet::new() }, &cold, AHEAD_BYTES_MIN);
    }

    fn is_cold(&mut self, now: Millis, read: &Read, ahead_bytes: u64) -> bool {
        self.cleaner.is_swapping(read.log, read.offset)
            || self.log_mut(read.log).is_some_and(|open| open.probe(now, read, ahead_bytes).is_none())
    }

    /// Starts the job that loads and verifies the `cold` reads of a fetch.
    fn load_reads(&mut self, query: LocateQuery, cold: &[Read], ahead_bytes: u64) {
        let with_snapshot = |read: &Read| Some((*read, self.read_snapshot(read.log, read.offset).ok()?));
        let cold = cold.iter().filter_map(with_snapshot).collect();
        self.start_lookup(Lookup::Locate { query, cold, ahead_bytes });
    }

    /// Starts the job that loads and verifies a read of the node's own.
    pub(super) fn load_content(&mut self, token: u64, read: Read) {
        match self.read_snapshot(read.log, read.offset) {
            Ok(snapshot) => self.start_lookup(Lookup::Content { token, read, snapshot, ahead_bytes: AHEAD_BYTES_MAX }),
            Err(error) => self.answer(token, QueryResult::Content(Err(error))),
        }
    }

    /// Continues a fetch's query after its job. The logs of the `unverified` reads have changed meanwhile.
    pub(super) fn locate_loaded(&mut self, now: Millis, query: LocateQuery, unverified: &[Read]) {
        if self.first_promoted(&query.reads).is_some() {
            self.query(now, query.token, StorageQuery::Locate { reads: query.reads, max_bytes: query.max_bytes });
        } else if unverified.is_empty() {
            self.locate_all(query);
        } else {
            self.load_reads(query, unverified, AHEAD_BYTES_MIN);
        }
    }

    /// The first log of `reads` that is being promoted.
    fn first_promoted(&self, reads: &[Read]) -> Option<LogId> {
        reads.iter().map(|read| read.log).find(|log| self.moves.is_promoting(*log))
    }

    pub(super) fn answer(&mut self, token: u64, answer: QueryResult) {
        self.out.inputs.push(Input::Answer { token, answer });
    }

    /// Answers a fetch's query at once if its reads are cached, and otherwise after a job has loaded them.
    fn locate_or_prefetch(&mut self, now: Millis, mut query: LocateQuery) {
        let share = FETCH_AHEAD_BYTES / query.reads.len().max(1) as u64;
        let ahead_bytes = share.clamp(AHEAD_BYTES_MIN, AHEAD_BYTES_MAX);
        let mut cold = Vec::new();
        let mut bytes = 0;
        for read in &query.reads {
            let is_swapping = self.cleaner.is_swapping(read.log, read.offset);
            let Some((open, copies)) = self.log_with_copies(read.log) else { continue };
            let cached = match is_swapping {
                true => None,
                false => open.copied_bytes_from(copies, read.offset).or_else(|| open.probe(now, read, ahead_bytes)),
            };
            match cached {
                Some(cached) => bytes += cached,
                None if !is_swapping && bytes >= u64::from(query.max_bytes) && !read.at_least_one => {
                    query.skipped.insert(read.log);
                }
                None => {
                    let size = open.size_bytes();
                    bytes += size.min(u64::from(read.max_bytes));
                    cold.push(*read);
                    if let Some(dir) = self.entry(read.log).map(|entry| entry.dir) {
                        // A read counts as cold once half of what was loaded ahead is used up.
                        self.dirs[dir].health.loaded_bytes += size.min(u64::from(read.max_bytes) + ahead_bytes / 2);
                    }
                }
            }
        }
        if cold.is_empty() {
            self.locate_all(query);
        } else {
            self.load_reads(query, &cold, ahead_bytes);
        }
    }

    /// Answers a fetch's query. This blocks if pages are missing after all, so that a fetch always makes progress.
    fn locate_all(&mut self, mut query: LocateQuery) {
        // A skipped read is needed after all if those before it find nothing.
        let mut needed = None;
        let located = locate_each(&query.reads, query.max_bytes, |read| {
            if needed.is_none() && !query.skipped.contains(&read.log) {
                return self.locate(read);
            }
            if needed.is_none() && read.at_least_one {
                needed = Some(*read);
            }
            Ok(None)
        });
        let Some(read) = needed else { return self.answer(query.token, QueryResult::Located(located)) };
        query.skipped.remove(&read.log);
        self.load_reads(query, &[read], AHEAD_BYTES_MIN);
    }

    /// Locates a read whose headers are cached, and starts the job that copies its batches.
    pub(super) fn read_content(&mut self, token: u64, read: &Read) {
        match self.read_job(token, read) {
            Ok(Some(job)) => self.spawn(Worker::Reader, Work::Read(job)),
            Ok(None) => self.answer(token, QueryResult::Content(Ok(Vec::new()))),
            Err(error) => self.answer(token, QueryResult::Content(Err(error))),
        }
    }

    /// The file of a range that was located in this pass.
    ///
    /// # Errors
    /// The reason why the range can no longer be read.
    pub fn file_of(&mut self, range: &FileRange) -> Result<D::File, String> {
        let open = self.log_mut(range.log).ok_or("the log is no longer open")?;
        let file = open.file_of(range).map_err(|error| error.what)?;
        file.ok_or_else(|| format!("segment {} of {} was deleted", range.segment, open.name().dir_name()))
    }

    /// The bytes of a range, if they were read when it was located in this pass.
    pub fn take_loaded(&mut self, range: &FileRange) -> Option<Vec<u8>> {
        let position = self.loaded.iter().position(|(loaded, _)| loaded == range)?;
        Some(self.loaded.swap_remove(position).1)
    }

    /// Drops the loaded bytes that no response of this pass took.
    pub fn drop_loaded(&mut self) {
        self.loaded.clear();
    }

    fn read_job(&mut self, token: u64, read: &Read) -> Result<Option<ReadJob<D>>, StorageError> {
        let Some(range) = self.with_log(read, |open| open.next_run(read))? else { return Ok(None) };
        let file =
            self.file_of(&range).map_err(StorageError::new).inspect_err(|error| self.report_failed_read(error))?;
        let dir_name = self.entry(read.log).map(|entry| entry.name.dir_name()).unwrap_or_default();
        let dir = self.entry(read.log).map(|entry| entry.dir);
        Ok(Some(ReadJob { dir, token, dir_name, file, range, offsets: read.offset..read.upto }))
    }

    /// Logs the failure of a [`StorageQuery::Content`], of which a client gets only the error code.
    pub(super) fn report_failed_read(&mut self, error: &StorageError) {
        self.report(Level::Error, format!("cannot read records: {}", error.message));
    }

    fn locate(&mut self, read: &Read) -> Result<Option<FileRange>, StorageError> {
        let is_copied =
            |(open, copies): (&mut Log<D>, &mut CopyRing)| open.copied_bytes_from(copies, read.offset).is_some();
        if self.loaded.len() < COPIED_MAX && self.log_with_copies(read.log).is_some_and(is_copied) {
            let Some(range) = self.with_log(read, |open| open.locate(read))? else { return Ok(None) };
            let (open, copies) = self.log_with_copies(read.log).expect("the log is open");
            let position = range.position as u32;
            let copy = open.read_copy(copies, range.segment, position..position + range.len);
            self.loaded.extend(copy.map(|bytes| (range, bytes)));
            return Ok(Some(range));
        }

        let mut bytes = Vec::new();
        // A driver with writers has threads that copy the records, too.
        let has_threads = self.uses_writers;
        let load = |open: &mut Log<D>| match has_threads {
            true => open.load_up_to(SHORT_READ_BYTES, read, &mut bytes),
            false => open.load(read, &mut bytes),
        };
        if self.loaded.len() < LOADED_MAX
            && let Some(range) = self.with_log(read, load)?
        {
            self.loaded.push((range, bytes));
            return Ok(Some(range));
        }
        self.with_log(read, |open| open.locate(read))
    }

    fn with_log<T>(&mut self, read: &Read, run: impl FnOnce(&mut Log<D>) -> DiskResult<T>) -> Result<T, StorageError> {
        let generation = self.entry(read.log).map_or(0, |entry| entry.generation);
        let (dir, open) = self.open_log(read.log, generation)?;
        run(open).map_err(|error| {
            let first = read.offset..read.offset.saturating_add(1);
            // A mark is logged once, however often readers retry.
            if self.log_mut(read.log).is_none_or(|open| open.check_readable(first.clone()).is_ok()) {
                self.disk_failed(dir, &error);
            }
            if matches!(error.kind, DiskErrorKind::Damaged | DiskErrorKind::NotFound) {
                self.scrubber.suspect_damage(cx!(self), read.log, first);
            }
            storage_error(&error)
        })
    }

    /// A directory's usage, without the size of its file system.
    fn usage(&self, dir: usize) -> DirUse {
        let state = &self.dirs[dir];
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let logs = self.logs().filter(|(_, other, _)| *other == dir);
        DirUse {
            path: state.path.display().to_string(),
            online: state.online,
            total_bytes: -1,
            usable_bytes: -1,
            logs: logs.map(|(id, _, log)| (id, signed(log.size_bytes()))).collect(),
            coming: self.moves.arriving(dir).collect(),
        }
    }
}

fn offline_usage(path: &Path) -> DirUse {
    let path = path.display().to_string();
    DirUse { path, online: false, total_bytes: -1, usable_bytes: -1, logs: Vec::new(), coming: Vec::new() }
}
