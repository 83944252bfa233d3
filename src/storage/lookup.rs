//! Lookups that may wait for the disk. A job works on snapshots of the logs, which stay open for appends meanwhile. Its
//! completion checks that the results still apply.

use super::context::cx;
use super::job::{Outcome, Work, Worker};
use super::query::LocateQuery;
use super::{StorageManager, storage_error};
use crate::event::{DirUse, QueryResult, Read, StorageError, StorageQuery, Tombstones};
use crate::log::{Disk, DiskError, DiskErrorKind, DiskResult, FoundRecord, Log, RecordSearch};
use crate::removal::Cleanup;
use crate::step::{Effect, Input};
use crate::types::{LogId, Millis, Offset};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A read-only copy of an open log.
pub(super) struct Snapshot<D: Disk> {
    id: LogId,
    generation: u32,
    promotions: u32,
    dir: usize,
    log: Log<D>,
}

/// A search for the first record at or after `timestamp`, or for the largest timestamp if that is `None`.
#[derive(Clone, Copy)]
pub(super) struct TimeQuery {
    pub token: u64,
    pub timestamp: Option<Millis>,
    pub upto: Offset,
}

pub(super) enum Lookup<D: Disk> {
    /// Loads the cold reads of a fetch into the page cache.
    Locate { query: LocateQuery, cold: Vec<(Read, Snapshot<D>)>, ahead_bytes: u64 },
    /// Loads a cold read of the node's own into the page cache.
    Content { token: u64, read: Read, snapshot: Snapshot<D>, ahead_bytes: u64 },
    /// Searches a log by time, and sets `found`.
    Time { query: TimeQuery, snapshot: Snapshot<D>, found: DiskResult<Option<(Offset, Millis)>> },
    /// Performs an [`Effect::FindRecord`], and sets `found`.
    Record { token: u64, search: RecordSearch, snapshot: Snapshot<D>, found: DiskResult<Option<FoundRecord>> },
    /// Loads the indexes that an [`Effect::Retain`] needs.
    Cleanup { snapshot: Snapshot<D>, clock: Millis, cleanup: Cleanup, tombstones: Tombstones },
    /// Fills in the size of the file system of each of the first directories.
    Space { token: u64, dirs: Vec<DirUse>, disks: Vec<D> },
}

impl<D: Disk> Lookup<D> {
    /// Whether the lookup or its completion reads `log` below the offset `end`.
    pub fn reads_below(&self, log: LogId, end: Offset) -> bool {
        let overlaps = |read: &Read| read.log == log && read.offset < end;
        match self {
            Lookup::Locate { query, .. } => query.reads.iter().any(overlaps),
            Lookup::Content { read, .. } => overlaps(read),
            Lookup::Time { snapshot, .. } => snapshot.id == log && end > 0,
            Lookup::Record { search, snapshot, .. } => snapshot.id == log && search.offsets.start < end,
            // The indexes of a compacted segment are loaded already.
            Lookup::Cleanup { .. } | Lookup::Space { .. } => false,
        }
    }

    /// The directory that the lookup reads, if that is only one.
    pub fn dir(&self) -> Option<usize> {
        match self {
            Lookup::Locate { cold, .. } => {
                let dir = cold.first()?.1.dir;
                if cold.iter().all(|(_, snapshot)| snapshot.dir == dir) { Some(dir) } else { None }
            }
            Lookup::Content { snapshot, .. } | Lookup::Cleanup { snapshot, .. } => Some(snapshot.dir),
            _ => None,
        }
    }

    /// Errors of a prefetch or an index load are dropped: the operation that follows meets and reports them.
    pub fn run(mut self: Box<Self>) -> Outcome<D> {
        match &mut *self {
            Lookup::Locate { cold, ahead_bytes, .. } => {
                for (read, snapshot) in cold {
                    let _ = snapshot.log.prefetch(read, *ahead_bytes);
                }
            }
            Lookup::Content { read, snapshot, ahead_bytes, .. } => {
                let _ = snapshot.log.prefetch(read, *ahead_bytes);
            }
            Lookup::Time { query, snapshot, found } => {
                *found = guarded(&mut snapshot.log, |log| match query.timestamp {
                    Some(timestamp) => log.find_time(timestamp, query.upto),
                    None => log.max_timestamp(query.upto),
                })
            }
            Lookup::Record { search, snapshot, found, .. } => {
                *found = guarded(&mut snapshot.log, |log| log.first_record(search))
            }
            Lookup::Cleanup { snapshot, clock, .. } => {
                let _ = snapshot.log.index_for_cleanup(*clock);
            }
            Lookup::Space { dirs, disks, .. } => {
                for (usage, disk) in dirs.iter_mut().zip(disks) {
                    match disk.space() {
                        Ok(Some(space)) => {
                            usage.total_bytes = i64::try_from(space.total_bytes).unwrap_or(i64::MAX);
                            usage.usable_bytes = i64::try_from(space.usable_bytes).unwrap_or(i64::MAX);
                        }
                        Ok(None) => {}
                        Err(_) => usage.online = false,
                    }
                }
            }
        }
        Outcome::LookedUp(self)
    }
}

/// The request is answered even if a codec panics, because its connection and shutdown wait for it.
fn guarded<D: Disk, T>(log: &mut Log<D>, search: impl FnOnce(&mut Log<D>) -> DiskResult<T>) -> DiskResult<T> {
    catch_unwind(AssertUnwindSafe(|| search(log))).unwrap_or_else(|_| {
        let message = format!("log {}: decompression failed in a lookup by time", log.name().dir_name());
        Err(DiskError { kind: DiskErrorKind::Damaged, what: message })
    })
}

impl<D: Disk> StorageManager<D> {
    /// A snapshot of an open log, from the segment of offset `from` on.
    pub(super) fn read_snapshot(&mut self, id: LogId, from: Offset) -> Result<Snapshot<D>, StorageError> {
        let (generation, promotions) = self.entry(id).map_or((0, 0), |entry| (entry.generation, entry.promotions));
        let (dir, open) = self.open_log(id, generation)?;
        Ok(Snapshot { id, generation, promotions, dir, log: open.read_snapshot(from) })
    }

    pub(super) fn start_lookup(&mut self, lookup: Lookup<D>) {
        let Some(lookup) = self.cleaner.hold_lookup(lookup) else { return };
        let worker = match &lookup {
            Lookup::Time { snapshot, .. } | Lookup::Record { snapshot, .. } => Worker::TimeLookup(snapshot.dir),
            _ => Worker::Reader,
        };
        self.spawn(worker, Work::Lookup(Box::new(lookup)));
    }

    pub(super) fn look_up_time(&mut self, log: LogId, query: TimeQuery) {
        match self.read_snapshot(log, 0) {
            Ok(snapshot) => self.start_lookup(Lookup::Time { query, snapshot, found: Ok(None) }),
            Err(error) => self.answer(query.token, QueryResult::Found(Err(error))),
        }
    }

    pub(super) fn find_record(&mut self, token: u64, log: LogId, search: RecordSearch) {
        match self.read_snapshot(log, search.offsets.start) {
            Ok(snapshot) => self.start_lookup(Lookup::Record { token, search, snapshot, found: Ok(None) }),
            Err(error) => self.out.inputs.push(Input::FoundRecord { token, result: Err(error) }),
        }
    }

    /// Postpones an [`Effect::Retain`] until a job has loaded the indexes that it needs. Returns false if they are
    /// loaded already.
    pub(super) fn postpone_cleanup(
        &mut self,
        id: LogId,
        generation: u32,
        cleanup: Cleanup,
        tombstones: Tombstones,
    ) -> bool {
        let clock = self.record_clock;
        let Ok((_, open)) = self.open_log(id, generation) else { return false };
        if open.unindexed_for_cleanup(clock).is_none() {
            return false;
        }
        let snapshot = self.read_snapshot(id, 0).expect("the log was just found open");
        self.start_lookup(Lookup::Cleanup { snapshot, clock, cleanup, tombstones });
        true
    }

    pub(super) fn looked_up(&mut self, now: Millis, lookup: Lookup<D>) {
        let Some(lookup) = self.cleaner.hold_lookup(lookup) else { return };
        match lookup {
            Lookup::Locate { query, cold, .. } => {
                let outdated = cold.iter().filter(|(_, snapshot)| self.is_outdated(snapshot));
                let unverified: Vec<_> = outdated.map(|(read, _)| *read).collect();
                for (_, snapshot) in &cold {
                    // If the log is gone, locating the read reports that.
                    let _ = self.adopt_indexes(snapshot);
                }
                self.locate_loaded(now, query, &unverified);
            }
            Lookup::Content { token, read, snapshot, .. } if self.was_promoted_since(&snapshot) => {
                self.query(now, token, StorageQuery::Content(read));
            }
            Lookup::Time { query, snapshot, .. } if self.was_promoted_since(&snapshot) => {
                let log = snapshot.id;
                let TimeQuery { token, timestamp, upto } = query;
                let storage_query = match timestamp {
                    Some(timestamp) => StorageQuery::FindTime { log, timestamp, upto },
                    None => StorageQuery::MaxTimestamp { log, upto },
                };
                self.query(now, token, storage_query);
            }
            Lookup::Content { token, read, snapshot, .. } => {
                let is_outdated = self.is_outdated(&snapshot);
                match self.adopt_indexes(&snapshot) {
                    Ok(()) if is_outdated => self.load_content(token, read),
                    Ok(()) => self.read_content(token, &read),
                    Err(error) => self.answer(token, QueryResult::Content(Err(error))),
                }
            }
            Lookup::Time { query, snapshot, found } => self.found_time(query, &snapshot, found),
            Lookup::Record { token, search, snapshot, found } => {
                let adopted = self.adopt_indexes(&snapshot);
                if adopted.is_ok() && self.is_outdated(&snapshot) {
                    return self.find_record(token, snapshot.id, search);
                }
                let result = adopted.and_then(|()| found.map_err(|error| storage_error(&error)));
                self.out.inputs.push(Input::FoundRecord { token, result });
            }
            Lookup::Cleanup { snapshot, cleanup, tombstones, .. } => {
                if self.adopt_indexes(&snapshot).is_ok() {
                    let log = snapshot.id;
                    let generation = snapshot.generation;
                    self.change_or_hold(now, Effect::Retain { log, generation, cleanup, tombstones });
                }
            }
            Lookup::Space { token, dirs, .. } => self.answer(token, QueryResult::Dirs(dirs)),
        }
    }

    fn found_time(&mut self, query: TimeQuery, snapshot: &Snapshot<D>, found: DiskResult<Option<(Offset, Millis)>>) {
        if let Err(error) = self.adopt_indexes(snapshot) {
            return self.answer(query.token, QueryResult::Found(Err(error)));
        }
        // Compaction may have replaced files while the job read them, and retention may have deleted some.
        let is_stale = self.log_mut(snapshot.id).is_some_and(|open| {
            open.was_rewritten_since(&snapshot.log) || (found.is_err() && open.start() != snapshot.log.start())
        });
        if is_stale {
            return self.look_up_time(snapshot.id, query);
        }
        let found = found.map_err(|error| {
            // Known damage is the likely cause, and has been reported.
            if error.kind == DiskErrorKind::Damaged {
                if snapshot.log.has_damaged_regions() {
                    return storage_error(&error);
                }
                self.scrubber.suspect_damage(cx!(self), snapshot.id, snapshot.log.start()..query.upto);
            }
            // A deletion or a move may rename files under the job, which says nothing about the disk.
            if error.kind != DiskErrorKind::NotFound {
                self.disk_failed(snapshot.dir, &error);
            }
            storage_error(&error)
        });
        self.answer(query.token, QueryResult::Found(found));
    }

    /// Whether the log has changed since `snapshot` was taken, so that what a job has verified in it no longer counts.
    fn is_outdated(&mut self, snapshot: &Snapshot<D>) -> bool {
        let taken_at = (snapshot.generation, snapshot.promotions);
        self.entry(snapshot.id).is_some_and(|entry| (entry.generation, entry.promotions) != taken_at)
            || self.log_mut(snapshot.id).is_some_and(|open| open.was_rewritten_since(&snapshot.log))
    }

    /// Whether a promotion has begun since `snapshot` was taken, so that its files may be gone.
    fn was_promoted_since(&mut self, snapshot: &Snapshot<D>) -> bool {
        self.entry(snapshot.id)
            .is_some_and(|entry| entry.generation == snapshot.generation && entry.promotions != snapshot.promotions)
    }

    /// Keeps the indexes that a job has loaded. Fails if the log was deleted, reopened or moved meanwhile.
    fn adopt_indexes(&mut self, snapshot: &Snapshot<D>) -> Result<(), StorageError> {
        let was_promoted = self.was_promoted_since(snapshot);
        let (dir, open) = self.open_log(snapshot.id, snapshot.generation)?;
        if was_promoted || dir != snapshot.dir || open.name() != snapshot.log.name() {
            return Err(StorageError::new(format!("{} was reopened", snapshot.log.name().dir_name())));
        }
        open.adopt_indexes(&snapshot.log);
        let found = open.adopt_verdicts(&snapshot.log);
        self.scrubber.report_damage(cx!(self), snapshot.id, &found);
        self.write_side_files(snapshot.id).map_err(|error| {
            self.disk_failed(dir, &error);
            storage_error(&error)
        })
    }
}
