//! [`Reads`]: answers the node's queries. Reads whose indexes and batches are in the page cache are located at once, and
//! the others after a [lookup](super::lookup).
//!
//! A query never sees files that are being replaced. It waits here while its log is promoted, and its lookup waits here
//! while compaction swaps a segment that it needs.

use super::aborts::AbortLookup;
use super::compaction::{CleanRequest, Cleaner};
use super::context::Cx;
use super::job::{Work, Worker};
use super::logs::Logs;
use super::lookup::{Lookup, Snapshot, TimeQuery};
use super::moves::Moves;
use super::read_job::ReadJob;
use super::storage_error;
use super::watch::Watch;
use kq_base::event::{DirUse, Level, QueryResult, Read, StorageError, StorageQuery, locate_each};
use kq_base::record::RecordError;
use kq_base::record::inspect::LogValidator;
use kq_base::types::{FileRange, LogId, Millis, Offset};
use kq_log::{
    CacheMiss, CachedRead, CopyRing, Disk, DiskErrorKind, DiskResult, Log, ReadAhead, RecordSearch,
    unindexed_for_cleanup,
};
use kq_step::Input;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The number of ranges per pass whose bytes are kept from the lookup for the response.
const LOADED_MAX: usize = 16;
/// The number of such ranges if they come from the copies of recent writes, which takes no system call.
const COPIED_MAX: usize = 256;
/// Up to this size, reading the batches costs no more than reading their headers.
const SHORT_READ_BYTES: u32 = 8 << 10;
/// The largest read that is loaded while it is located, if the event loop would have to copy it anyway.
const LOADED_BYTES_MAX: u32 = 64 << 10;
/// The bytes that are prefetched beyond the reads of one fetch, shared equally within the following limits.
const FETCH_AHEAD_BYTES: u64 = 32 << 20;
const AHEAD_BYTES_MIN: u64 = 256 << 10;
/// Half of this must exceed the kernel's readahead window.
const AHEAD_BYTES_MAX: u64 = 8 << 20;

/// A [`StorageQuery::Locate`].
pub(crate) struct LocateQuery {
    token: u64,
    pub reads: Vec<Read>,
    max_bytes: u32,
    /// Logs that are not cached and are left for a later fetch, because the reads before them fill the response.
    skipped: BTreeSet<LogId>,
}

struct RunningReadAhead {
    _loading: Arc<ReadAhead>,
    /// The fetches that have caught up with the job.
    waiting: Vec<LocateQuery>,
}

pub(super) struct Reads<D: Disk> {
    /// Short ranges that were read while they were located in this pass.
    loaded: Vec<(FileRange, Vec<u8>)>,
    /// The queries that wait for each log's promotion, with their tokens.
    awaiting_promotion: BTreeMap<LogId, Vec<(u64, StorageQuery)>>,
    reading_ahead: BTreeMap<LogId, RunningReadAhead>,
    /// The lookups that wait for each log's swap.
    awaiting_swap: BTreeMap<LogId, Vec<Lookup<D>>>,
}

/// The other parts whose state a query depends on.
pub(super) struct Parts<'a, D: Disk> {
    pub cleaner: &'a Cleaner<D>,
    pub moves: &'a Moves<D>,
    pub watch: &'a Watch,
}

/// Borrows a manager's [`Parts`].
macro_rules! parts {
    ($manager:expr) => {
        &$crate::reads::Parts { cleaner: &$manager.cleaner, moves: &$manager.moves, watch: &$manager.watch }
    };
}
pub(super) use parts;

/// The result of a lookup, after its snapshots were [adopted](Snapshot::adopt).
pub(super) struct FinishedLookup<D: Disk> {
    pub lookup: Lookup<D>,
    /// See [`Lookup::unverified_reads`].
    pub unverified: Vec<Read>,
    /// The result of adopting its last snapshot.
    pub adopted: Result<(), StorageError>,
}

impl<D: Disk> Reads<D> {
    pub(crate) fn new() -> Self {
        Reads {
            loaded: Vec::new(),
            awaiting_promotion: BTreeMap::new(),
            reading_ahead: BTreeMap::new(),
            awaiting_swap: BTreeMap::new(),
        }
    }

    pub(crate) fn query(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        now: Millis,
        token: u64,
        query: StorageQuery,
    ) {
        let promoted = match &query {
            StorageQuery::Locate { reads, .. } => first_promoted(parts.moves, reads),
            StorageQuery::FindTime { log, .. } | StorageQuery::MaxTimestamp { log, .. } => Some(*log),
            StorageQuery::Content(read) => Some(read.log),
            StorageQuery::Aborts(searches) => {
                searches.iter().map(|search| search.log).find(|log| parts.moves.is_promoting(*log))
            }
            StorageQuery::Dirs | StorageQuery::Inspect(_) => None,
        };
        if let Some(log) = promoted.filter(|log| parts.moves.is_promoting(*log)) {
            return self.awaiting_promotion.entry(log).or_default().push((token, query));
        }
        match query {
            StorageQuery::Locate { reads, max_bytes } => {
                let query = LocateQuery { token, reads, max_bytes, skipped: BTreeSet::new() };
                self.locate_or_prefetch(cx, parts, now, query);
            }
            StorageQuery::FindTime { log, timestamp, upto } => {
                self.look_up_time(cx, parts, log, TimeQuery { token, timestamp: Some(timestamp), upto });
            }
            StorageQuery::MaxTimestamp { log, upto } => {
                self.look_up_time(cx, parts, log, TimeQuery { token, timestamp: None, upto });
            }
            StorageQuery::Content(read) => {
                if is_cold(cx, parts, now, &read, AHEAD_BYTES_MAX) {
                    self.load_content(cx, parts, token, read);
                } else {
                    read_content(cx, token, &read);
                }
            }
            StorageQuery::Aborts(searches) => {
                let lookups = searches.into_iter().map(|search| AbortLookup::new(cx, search)).collect();
                self.start_lookup(cx, parts, Lookup::Aborts { token, lookups });
            }
            StorageQuery::Inspect(inspection) => cx.spawn(Worker::Validator, Work::Validate { token, inspection }),
            StorageQuery::Dirs => {
                let unusable = cx.options.unusable_dirs.iter().map(|path| offline_usage(path));
                let mut dirs: Vec<_> =
                    (0..cx.dirs.len()).map(|dir| usage(cx, parts.moves, dir)).chain(unusable).collect();
                if parts.watch.fill_probed_space(cx.dirs, &mut dirs) {
                    return answer(cx, token, QueryResult::Dirs(dirs));
                }
                let disks = cx.dirs.iter().map(|dir| dir.disk.clone()).collect();
                self.start_lookup(cx, parts, Lookup::Space { token, dirs, disks });
            }
        }
    }

    pub(crate) fn find_record(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        token: u64,
        log: LogId,
        search: RecordSearch,
    ) {
        match Snapshot::take(cx, log, search.offsets.start) {
            Ok(snapshot) => {
                let open = cx.log_mut(log).expect("the log was just found open");
                let aborts = open.txn_index.reader(&open.segments, search.offsets.start);
                self.start_lookup(cx, parts, Lookup::Record { token, search, snapshot, aborts, found: Ok(None) });
            }
            Err(error) => cx.out.inputs.push(Input::FoundRecord { token, result: Err(error) }),
        }
    }

    /// Starts a job that loads the indexes that a check of the log needs. Returns false if they are loaded already.
    pub(crate) fn load_indexes_for(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        id: LogId,
        request: CleanRequest,
    ) -> bool {
        let clock = cx.options.record_clock;
        let Ok((_, open)) = cx.open_log(id, request.generation) else { return false };
        if unindexed_for_cleanup(&open.segments, clock).is_none() {
            return false;
        }
        let snapshot = Snapshot::take(cx, id, 0).expect("the log was just found open");
        self.start_lookup(cx, parts, Lookup::Cleanup { snapshot, clock, request });
        true
    }

    pub(crate) fn take_loaded(&mut self, range: &FileRange) -> Option<Vec<u8>> {
        let position = self.loaded.iter().position(|(loaded, _)| loaded == range)?;
        Some(self.loaded.swap_remove(position).1)
    }

    pub(crate) fn drop_loaded(&mut self) {
        self.loaded.clear();
    }

    /// Runs the queries that have waited for a log's promotion.
    pub(crate) fn promotion_done(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, now: Millis, log: LogId) {
        for (token, query) in self.awaiting_promotion.remove(&log).unwrap_or_default() {
            self.resume_query(cx, parts, now, token, query);
        }
    }

    /// Runs the lookups that have waited for a log's swap.
    pub(crate) fn swap_done(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, log: LogId) {
        for lookup in self.awaiting_swap.remove(&log).unwrap_or_default() {
            self.start_lookup(cx, parts, lookup);
        }
    }

    /// Returns the lookup unless it needs a segment that is being swapped. It is then run again after the swap.
    pub(crate) fn admit(&mut self, cleaner: &Cleaner<D>, lookup: Lookup<D>) -> Option<Lookup<D>> {
        let Some(log) = cleaner.conflicting_swap(&lookup) else { return Some(lookup) };
        self.awaiting_swap.entry(log).or_default().push(lookup);
        None
    }

    /// Answers a lookup's query, or repeats it if the result no longer applies. Returns the check of a log that may go
    /// on, if the lookup has loaded its indexes.
    pub(crate) fn lookup_done(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        now: Millis,
        done: FinishedLookup<D>,
    ) -> Option<(LogId, CleanRequest)> {
        let FinishedLookup { lookup, unverified, adopted } = done;
        match lookup {
            // If a log is gone, locating its read reports that.
            Lookup::Locate { query, .. } => self.locate_loaded(cx, parts, now, query, &unverified),
            Lookup::Ahead { reads } => {
                for (read, _) in reads {
                    self.read_ahead_done(cx, parts, now, read.log);
                }
            }
            Lookup::Content { token, read, snapshot, .. } if snapshot.was_promoted(cx.logs) => {
                self.query(cx, parts, now, token, StorageQuery::Content(read));
            }
            Lookup::Time { query, snapshot, .. } if snapshot.was_promoted(cx.logs) => {
                let log = snapshot.id;
                let TimeQuery { token, timestamp, upto } = query;
                let storage_query = match timestamp {
                    Some(timestamp) => StorageQuery::FindTime { log, timestamp, upto },
                    None => StorageQuery::MaxTimestamp { log, upto },
                };
                self.query(cx, parts, now, token, storage_query);
            }
            Lookup::Content { token, read, .. } => match adopted {
                Ok(()) if unverified.is_empty() => read_content(cx, token, &read),
                Ok(()) => self.load_content(cx, parts, token, read),
                Err(error) => answer(cx, token, QueryResult::Content(Err(error))),
            },
            Lookup::Time { query, snapshot, found } => match adopted {
                Ok(()) => self.found_time(cx, parts, query, &snapshot, found),
                Err(error) => answer(cx, query.token, QueryResult::Found(Err(error))),
            },
            Lookup::Aborts { token, lookups } => {
                if lookups.iter().any(|lookup| lookup.is_outdated(cx)) {
                    let searches = lookups.into_iter().map(|lookup| lookup.search).collect();
                    self.query(cx, parts, now, token, StorageQuery::Aborts(searches));
                } else {
                    let found = lookups.into_iter().map(|lookup| lookup.finish(cx)).collect();
                    answer(cx, token, QueryResult::Aborts(found));
                }
            }
            Lookup::Record { token, search, snapshot, aborts, found } => {
                let has_other_aborts = cx.log_mut(snapshot.id).is_some_and(|open| !open.txn_index.is_current(&aborts));
                if adopted.is_ok() && (has_other_aborts || snapshot.is_outdated(cx.logs)) {
                    self.find_record(cx, parts, token, snapshot.id, search);
                } else {
                    let result = adopted.and_then(|()| found.map_err(|error| storage_error(&error)));
                    cx.out.inputs.push(Input::FoundRecord { token, result });
                }
            }
            Lookup::Cleanup { snapshot, request, .. } if adopted.is_ok() => return Some((snapshot.id, request)),
            Lookup::Cleanup { .. } => {}
            Lookup::Space { token, dirs, .. } => answer(cx, token, QueryResult::Dirs(dirs)),
        }
        None
    }

    /// Runs a query that has waited for a promotion. A fetch goes through a job, because a driver expects located
    /// ranges only from [such a completion](super::JobResult::is_cold_fetch).
    fn resume_query(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, now: Millis, token: u64, query: StorageQuery) {
        let (reads, max_bytes) = match query {
            StorageQuery::Locate { reads, max_bytes } => (reads, max_bytes),
            other => return self.query(cx, parts, now, token, other),
        };
        let cold: Vec<_> =
            reads.iter().copied().filter(|read| is_cold(cx, parts, now, read, AHEAD_BYTES_MIN)).collect();
        let query = LocateQuery { token, reads, max_bytes, skipped: BTreeSet::new() };
        self.load_reads(cx, parts, query, &cold, AHEAD_BYTES_MIN);
    }

    fn start_lookup(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, lookup: Lookup<D>) {
        let Some(lookup) = self.admit(parts.cleaner, lookup) else { return };
        let worker = match &lookup {
            Lookup::Time { snapshot, .. } | Lookup::Record { snapshot, .. } => Worker::TimeLookup(snapshot.dir),
            _ => Worker::Reader,
        };
        cx.spawn(worker, Work::Lookup(Box::new(lookup)));
    }

    fn look_up_time(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, log: LogId, query: TimeQuery) {
        match Snapshot::take(cx, log, 0) {
            Ok(snapshot) => self.start_lookup(cx, parts, Lookup::Time { query, snapshot, found: Ok(None) }),
            Err(error) => answer(cx, query.token, QueryResult::Found(Err(error))),
        }
    }

    fn found_time(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        query: TimeQuery,
        snapshot: &Snapshot<D>,
        found: DiskResult<Option<(Offset, Millis)>>,
    ) {
        // Compaction may have replaced files while the job read them, and retention may have deleted some.
        let is_stale = cx.log_mut(snapshot.id).is_some_and(|open| {
            open.segments.was_rewritten_since(&snapshot.log) || (found.is_err() && open.start() != snapshot.log.start())
        });
        if is_stale {
            return self.look_up_time(cx, parts, snapshot.id, query);
        }
        let found = found.map_err(|error| {
            // Known damage is the likely cause, and has been reported.
            if error.kind == DiskErrorKind::Damaged {
                if snapshot.log.segments.damage().has_regions() {
                    return storage_error(&error);
                }
                cx.suspect_damage(snapshot.id, snapshot.log.start()..query.upto);
            }
            // A deletion or a move may rename files under the job, which says nothing about the disk.
            if error.kind != DiskErrorKind::NotFound {
                cx.disk_failed(snapshot.dir, &error);
            }
            storage_error(&error)
        });
        answer(cx, query.token, QueryResult::Found(found));
    }

    /// Starts the job that loads and verifies the `cold` reads of a fetch.
    fn load_reads(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        query: LocateQuery,
        cold: &[Read],
        ahead_bytes: u64,
    ) {
        let with_snapshot = |read: &Read| Some((*read, Snapshot::take(cx, read.log, read.offset).ok()?));
        let cold = cold.iter().filter_map(with_snapshot).collect();
        self.start_lookup(cx, parts, Lookup::Locate { query, cold, ahead_bytes });
    }

    /// Starts the job that loads and verifies a read of the node's own.
    fn load_content(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, token: u64, read: Read) {
        match Snapshot::take(cx, read.log, read.offset) {
            Ok(snapshot) => {
                self.start_lookup(cx, parts, Lookup::Content { token, read, snapshot, ahead_bytes: AHEAD_BYTES_MAX })
            }
            Err(error) => answer(cx, token, QueryResult::Content(Err(error))),
        }
    }

    /// Continues a fetch's query after its job. The logs of the `unverified` reads have changed meanwhile.
    fn locate_loaded(
        &mut self,
        cx: &mut Cx<'_, D>,
        parts: &Parts<'_, D>,
        now: Millis,
        query: LocateQuery,
        unverified: &[Read],
    ) {
        if first_promoted(parts.moves, &query.reads).is_some() {
            let locate = StorageQuery::Locate { reads: query.reads, max_bytes: query.max_bytes };
            self.query(cx, parts, now, query.token, locate);
        } else if unverified.is_empty() {
            self.locate_all(cx, parts, query);
        } else {
            self.load_reads(cx, parts, query, unverified, AHEAD_BYTES_MIN);
        }
    }

    /// Answers a fetch's query at once if its reads are cached, and otherwise after a job has loaded them.
    fn locate_or_prefetch(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, now: Millis, mut query: LocateQuery) {
        let share = FETCH_AHEAD_BYTES / query.reads.len().max(1) as u64;
        let ahead_bytes = share.clamp(AHEAD_BYTES_MIN, AHEAD_BYTES_MAX);
        let mut cold = Vec::new();
        let mut due = Vec::new();
        let mut bytes = 0;
        for read in &query.reads {
            let is_swapping = parts.cleaner.is_swapping(read.log, read.offset);
            let Some((open, copies)) = cx.logs.with_copies(read.log) else { continue };
            let cached = if is_swapping {
                Err(CacheMiss::NotLoaded)
            } else if let Some(bytes) = copies.bytes_from(&open.segments, read.offset) {
                Ok(CachedRead { bytes, due_read_ahead: None })
            } else {
                open.segments.probe(now, read, ahead_bytes)
            };
            match cached {
                Ok(cached) => {
                    bytes += cached.bytes;
                    due.extend(cached.due_read_ahead.map(|read_ahead| (*read, read_ahead)));
                }
                Err(_) if !is_swapping && bytes >= u64::from(query.max_bytes) && !read.at_least_one => {
                    query.skipped.insert(read.log);
                }
                Err(CacheMiss::Loading) if let Some(running) = self.reading_ahead.get_mut(&read.log) => {
                    return running.waiting.push(query);
                }
                Err(_) => {
                    let size = open.size_bytes();
                    bytes += size.min(u64::from(read.max_bytes));
                    cold.push(*read);
                    if let Some(dir) = cx.entry(read.log).map(|entry| entry.dir()) {
                        // A read counts as cold once half of what was loaded ahead is used up.
                        cx.dirs[dir].record_cold_read(size.min(u64::from(read.max_bytes) + ahead_bytes / 2));
                    }
                }
            }
        }
        if cold.is_empty() {
            self.read_ahead(cx, parts, due);
            self.locate_all(cx, parts, query);
        } else {
            self.load_reads(cx, parts, query, &cold, ahead_bytes);
        }
    }

    /// Starts one job for the logs that have none yet.
    fn read_ahead(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, due: Vec<(Read, ReadAhead)>) {
        let mut ahead = Vec::new();
        for (read, read_ahead) in due {
            let Entry::Vacant(slot) = self.reading_ahead.entry(read.log) else { continue };
            let Some(open) = cx.log_mut(read.log) else { continue };
            let loading = open.segments.begin_read_ahead(read_ahead);
            let Ok(snapshot) = Snapshot::take(cx, read.log, read.offset) else { continue };
            cx.dirs[snapshot.dir].record_cold_read(loading.bytes());
            slot.insert(RunningReadAhead { _loading: loading, waiting: Vec::new() });
            ahead.push((read, snapshot));
        }
        if !ahead.is_empty() {
            self.start_lookup(cx, parts, Lookup::Ahead { reads: ahead });
        }
    }

    fn read_ahead_done(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, now: Millis, log: LogId) {
        let waiting = self.reading_ahead.remove(&log).map(|running| running.waiting);
        for query in waiting.unwrap_or_default() {
            let locate = StorageQuery::Locate { reads: query.reads, max_bytes: query.max_bytes };
            self.query(cx, parts, now, query.token, locate);
        }
    }

    /// Answers a fetch's query. This blocks if pages are missing after all, so that a fetch always makes progress.
    fn locate_all(&mut self, cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, mut query: LocateQuery) {
        // A skipped read is needed after all if those before it find nothing.
        let mut needed = None;
        let located = locate_each(&query.reads, query.max_bytes, |read| {
            if needed.is_none() && !query.skipped.contains(&read.log) {
                return self.locate(cx, read);
            }
            if needed.is_none() && read.at_least_one {
                needed = Some(*read);
            }
            Ok(None)
        });
        let Some(read) = needed else { return answer(cx, query.token, QueryResult::Located(located)) };
        query.skipped.remove(&read.log);
        self.load_reads(cx, parts, query, &[read], AHEAD_BYTES_MIN);
    }

    fn locate(&mut self, cx: &mut Cx<'_, D>, read: &Read) -> Result<Option<FileRange>, StorageError> {
        let is_copied =
            |(open, copies): (&mut Log<D>, &mut CopyRing)| copies.bytes_from(&open.segments, read.offset).is_some();
        if self.loaded.len() < COPIED_MAX && cx.logs.with_copies(read.log).is_some_and(is_copied) {
            let Some(range) = with_log(cx, read, |open| open.segments.locate(read))? else { return Ok(None) };
            let (open, copies) = cx.logs.with_copies(read.log).expect("the log is open");
            let position = range.position as u32;
            let copy = copies.read(&open.segments, range.segment, position..position + range.len);
            self.loaded.extend(copy.map(|bytes| (range, bytes)));
            return Ok(Some(range));
        }

        let mut bytes = Vec::new();
        // A driver with writers has threads that copy the records, too.
        let bytes_max = if cx.options.uses_writers { SHORT_READ_BYTES } else { LOADED_BYTES_MAX };
        let load = |open: &mut Log<D>| open.segments.load(bytes_max, read, &mut bytes);
        if self.loaded.len() < LOADED_MAX
            && let Some(range) = with_log(cx, read, load)?
        {
            self.loaded.push((range, bytes));
            return Ok(Some(range));
        }
        with_log(cx, read, |open| open.segments.locate(read))
    }
}

/// Validates batches. The request is answered even if a codec panics, because its connection and shutdown wait for it.
pub(super) fn validate(inspection: LogValidator) -> QueryResult {
    let failed = vec![Err(RecordError::BadHeader("decompression failed").into()); inspection.0.len()];
    QueryResult::Inspected(std::panic::catch_unwind(|| inspection.run()).unwrap_or(failed))
}

pub(super) fn answer<D: Disk>(cx: &mut Cx<'_, D>, token: u64, answer: QueryResult) {
    cx.out.inputs.push(Input::Answer { token, answer });
}

/// Takes the result of a [`ReadJob`].
pub(super) fn read_done<D: Disk>(
    cx: &mut Cx<'_, D>,
    token: u64,
    range: FileRange,
    result: Result<Vec<u8>, StorageError>,
) {
    if let Err(error) = &result {
        report_failed_read(cx, error);
        cx.suspect_damage(range.log, range.segment..range.segment);
    }
    answer(cx, token, QueryResult::Content(result));
}

/// The file of a located range, or the reason why the range can no longer be read.
pub(super) fn file_of<D: Disk>(logs: &mut Logs<D>, range: &FileRange) -> Result<D::File, String> {
    let open = logs.log_mut(range.log).ok_or("the log is no longer open")?;
    let file = open.segments.file_of(range).map_err(|error| error.what)?;
    file.ok_or_else(|| format!("segment {} of {} was deleted", range.segment, open.name().dir_name()))
}

fn is_cold<D: Disk>(cx: &mut Cx<'_, D>, parts: &Parts<'_, D>, now: Millis, read: &Read, ahead_bytes: u64) -> bool {
    parts.cleaner.is_swapping(read.log, read.offset)
        || cx.log_mut(read.log).is_some_and(|open| open.segments.probe(now, read, ahead_bytes).is_err())
}

/// The first log of `reads` that is being promoted.
fn first_promoted<D: Disk>(moves: &Moves<D>, reads: &[Read]) -> Option<LogId> {
    reads.iter().map(|read| read.log).find(|log| moves.is_promoting(*log))
}

/// Locates a read whose headers are cached, and starts the job that copies its batches.
fn read_content<D: Disk>(cx: &mut Cx<'_, D>, token: u64, read: &Read) {
    match read_job(cx, token, read) {
        Ok(Some(job)) => cx.spawn(Worker::Reader, Work::Read(job)),
        Ok(None) => answer(cx, token, QueryResult::Content(Ok(Vec::new()))),
        Err(error) => answer(cx, token, QueryResult::Content(Err(error))),
    }
}

fn read_job<D: Disk>(cx: &mut Cx<'_, D>, token: u64, read: &Read) -> Result<Option<ReadJob<D>>, StorageError> {
    let Some(range) = with_log(cx, read, |open| open.segments.next_run(read))? else { return Ok(None) };
    let file =
        file_of(cx.logs, &range).map_err(StorageError::new).inspect_err(|error| report_failed_read(cx, error))?;
    let dir_name = cx.entry(read.log).map(|entry| entry.name().dir_name()).unwrap_or_default();
    let dir = cx.entry(read.log).map(|entry| entry.dir());
    Ok(Some(ReadJob { dir, token, dir_name, file, range, offsets: read.offset..read.upto }))
}

/// Logs the failure of a [`StorageQuery::Content`], of which a client gets only the error code.
fn report_failed_read<D: Disk>(cx: &mut Cx<'_, D>, error: &StorageError) {
    cx.report(Level::Error, format!("cannot read records: {}", error.message));
}

fn with_log<D: Disk, T>(
    cx: &mut Cx<'_, D>,
    read: &Read,
    run: impl FnOnce(&mut Log<D>) -> DiskResult<T>,
) -> Result<T, StorageError> {
    let generation = cx.entry(read.log).map_or(0, |entry| entry.generation());
    let (dir, open) = cx.open_log(read.log, generation)?;
    run(open).map_err(|error| {
        let first = read.offset..read.offset.saturating_add(1);
        // Damage is logged once, however often readers retry.
        if cx.log_mut(read.log).is_none_or(|open| open.segments.check_readable(first.clone()).is_ok()) {
            cx.disk_failed(dir, &error);
        }
        if matches!(error.kind, DiskErrorKind::Damaged | DiskErrorKind::NotFound) {
            cx.suspect_damage(read.log, first);
        }
        storage_error(&error)
    })
}

/// A directory's usage, without the size of its file system.
fn usage<D: Disk>(cx: &Cx<'_, D>, moves: &Moves<D>, dir: usize) -> DirUse {
    let state = &cx.dirs[dir];
    let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let logs = cx.logs.open_logs().filter(|(_, other, _)| *other == dir);
    DirUse {
        path: state.path.display().to_string(),
        online: state.is_online(),
        total_bytes: -1,
        usable_bytes: -1,
        logs: logs.map(|(id, _, log)| (id, signed(log.size_bytes()))).collect(),
        coming: moves.arriving(dir).collect(),
    }
}

fn offline_usage(path: &Path) -> DirUse {
    let path = path.display().to_string();
    DirUse { path, online: false, total_bytes: -1, usable_bytes: -1, logs: Vec::new(), coming: Vec::new() }
}
