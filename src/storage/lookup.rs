//! Lookups that may wait for the disk. A job works on snapshots of the logs, which stay open for appends meanwhile. Its
//! completion checks that the results still apply.

use super::aborts::AbortLookup;
use super::compaction::CleanRequest;
use super::context::Cx;
use super::job::Outcome;
use super::logs::Logs;
use super::reads::LocateQuery;
use kq_base::event::{DirUse, Read, StorageError};
use kq_base::types::{LogId, Millis, Offset};
use kq_log::{
    AbortReader, Disk, DiskError, DiskErrorKind, DiskResult, FoundRecord, LogSnapshot, RecordSearch, TimeLookup,
};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A read-only copy of an open log.
pub(crate) struct Snapshot<D: Disk> {
    pub id: LogId,
    generation: u32,
    promotions: u32,
    pub dir: usize,
    pub log: LogSnapshot<D>,
}

impl<D: Disk> Snapshot<D> {
    /// A snapshot of an open log, from the segment of offset `from` on.
    pub(crate) fn take(cx: &mut Cx<'_, D>, id: LogId, from: Offset) -> Result<Snapshot<D>, StorageError> {
        let (generation, promotions) = cx.entry(id).map_or((0, 0), |entry| (entry.generation(), entry.promotions()));
        let (dir, open) = cx.open_log(id, generation)?;
        Ok(Snapshot { id, generation, promotions, dir, log: open.segments.snapshot(from) })
    }

    /// Whether the log has changed since, so that what a job has verified in the snapshot no longer counts.
    pub(crate) fn is_outdated(&self, logs: &Logs<D>) -> bool {
        logs.get(self.id).is_some_and(|entry| {
            (entry.generation(), entry.promotions()) != (self.generation, self.promotions)
                || entry.log().is_some_and(|open| open.segments.was_rewritten_since(&self.log))
        })
    }

    /// Whether a promotion has begun since, so that the snapshot's files may be gone.
    pub(crate) fn was_promoted(&self, logs: &Logs<D>) -> bool {
        logs.get(self.id)
            .is_some_and(|entry| entry.generation() == self.generation && entry.promotions() != self.promotions)
    }

    /// Gives the log the indexes that a job has loaded, and returns the damage that the job has found. Fails if the log
    /// was deleted, reopened or moved meanwhile.
    pub(crate) fn adopt(&self, cx: &mut Cx<'_, D>) -> Result<Vec<Range<Offset>>, StorageError> {
        let was_promoted = self.was_promoted(cx.logs);
        let (dir, open) = cx.open_log(self.id, self.generation)?;
        if was_promoted || dir != self.dir || open.name() != self.log.name() {
            return Err(StorageError::new(format!("{} was reopened", self.log.name().dir_name())));
        }
        open.segments.adopt_indexes(&mut open.side_writes, &self.log);
        Ok(open.segments.adopt_verified(&self.log))
    }
}

/// A search for the first record at or after `timestamp`, or for the largest timestamp if that is `None`.
#[derive(Clone, Copy)]
pub(crate) struct TimeQuery {
    pub token: u64,
    pub timestamp: Option<Millis>,
    pub upto: Offset,
}

pub(crate) enum Lookup<D: Disk> {
    /// Loads the cold reads of a fetch into the page cache.
    Locate { query: LocateQuery, cold: Vec<(Read, Snapshot<D>)>, ahead_bytes: u64 },
    /// Loads the bytes after reads that were answered already.
    Ahead { reads: Vec<(Read, Snapshot<D>)> },
    /// Loads a cold read of the node's own into the page cache.
    Content { token: u64, read: Read, snapshot: Snapshot<D>, ahead_bytes: u64 },
    /// Searches a log by time, and sets `found`.
    Time { query: TimeQuery, snapshot: Snapshot<D>, found: DiskResult<Option<(Offset, Millis)>> },
    /// Performs an [`Effect::FindRecord`](kq_step::Effect::FindRecord), and sets `found`.
    Record {
        token: u64,
        search: RecordSearch,
        snapshot: Snapshot<D>,
        aborts: AbortReader<D>,
        found: DiskResult<Option<FoundRecord>>,
    },
    /// Searches transaction indexes.
    Aborts { token: u64, lookups: Vec<AbortLookup<D>> },
    /// Loads the indexes that an [`Effect::Retain`](kq_step::Effect::Retain) needs.
    Cleanup { snapshot: Snapshot<D>, clock: Millis, request: CleanRequest },
    /// Fills in the size of the file system of each of the first directories.
    Space { token: u64, dirs: Vec<DirUse>, disks: Vec<D> },
}

impl<D: Disk> Lookup<D> {
    /// Whether the lookup or its completion reads `log` below the offset `end`.
    pub(crate) fn reads_below(&self, log: LogId, end: Offset) -> bool {
        let overlaps = |read: &Read| read.log == log && read.offset < end;
        match self {
            Lookup::Locate { query, .. } => query.reads.iter().any(overlaps),
            Lookup::Ahead { reads } => reads.iter().any(|(read, _)| overlaps(read)),
            Lookup::Content { read, .. } => overlaps(read),
            Lookup::Time { snapshot, .. } => snapshot.id == log && end > 0,
            Lookup::Record { search, snapshot, .. } => snapshot.id == log && search.offsets.start < end,
            // The new transaction indexes are in memory until the swap has ended.
            Lookup::Aborts { .. } => false,
            // The indexes of a compacted segment are loaded already.
            Lookup::Cleanup { .. } | Lookup::Space { .. } => false,
        }
    }

    pub(crate) fn snapshots(&self) -> impl Iterator<Item = &Snapshot<D>> {
        let cold = match self {
            Lookup::Locate { cold, .. } | Lookup::Ahead { reads: cold } => Some(cold),
            _ => None,
        };
        let single = match self {
            Lookup::Content { snapshot, .. }
            | Lookup::Time { snapshot, .. }
            | Lookup::Record { snapshot, .. }
            | Lookup::Cleanup { snapshot, .. } => Some(snapshot),
            Lookup::Locate { .. } | Lookup::Ahead { .. } | Lookup::Aborts { .. } | Lookup::Space { .. } => None,
        };
        cold.into_iter().flatten().map(|(_, snapshot)| snapshot).chain(single)
    }

    /// The reads that the job has loaded in vain, because their logs have changed meanwhile.
    pub(crate) fn unverified_reads(&self, logs: &Logs<D>) -> Vec<Read> {
        match self {
            Lookup::Locate { cold, .. } => {
                cold.iter().filter(|(_, snapshot)| snapshot.is_outdated(logs)).map(|(read, _)| *read).collect()
            }
            Lookup::Content { read, snapshot, .. } if snapshot.is_outdated(logs) => vec![*read],
            _ => Vec::new(),
        }
    }

    /// The directory that the lookup reads, if that is only one.
    pub(crate) fn dir(&self) -> Option<usize> {
        match self {
            Lookup::Locate { cold, .. } | Lookup::Ahead { reads: cold } => {
                let dir = cold.first()?.1.dir;
                if cold.iter().all(|(_, snapshot)| snapshot.dir == dir) { Some(dir) } else { None }
            }
            Lookup::Content { snapshot, .. } | Lookup::Cleanup { snapshot, .. } => Some(snapshot.dir),
            Lookup::Aborts { lookups, .. } => {
                let dir = lookups.first()?.dir();
                if lookups.iter().all(|lookup| lookup.dir() == dir) { dir } else { None }
            }
            _ => None,
        }
    }

    /// Errors of a prefetch or an index load are dropped: the operation that follows meets and reports them.
    pub(crate) fn run(mut self: Box<Self>) -> Outcome<D> {
        match &mut *self {
            Lookup::Locate { cold, ahead_bytes, .. } => {
                for (read, snapshot) in cold {
                    let _ = snapshot.log.prefetch(read, *ahead_bytes);
                }
            }
            Lookup::Ahead { reads } => {
                for (read, snapshot) in reads {
                    let _ = snapshot.log.read_ahead(read);
                }
            }
            Lookup::Content { read, snapshot, ahead_bytes, .. } => {
                let _ = snapshot.log.prefetch(read, *ahead_bytes);
            }
            Lookup::Time { query, snapshot, found } => {
                *found = guarded(&mut snapshot.log, |log| match query.timestamp {
                    Some(timestamp) => TimeLookup::new(&mut log.segments, query.upto).find_time(timestamp),
                    None => TimeLookup::new(&mut log.segments, query.upto).max_timestamp(),
                })
            }
            Lookup::Record { search, snapshot, aborts, found, .. } => {
                *found = guarded(&mut snapshot.log, |log| log.first_record(search, aborts))
            }
            Lookup::Aborts { lookups, .. } => lookups.iter_mut().for_each(AbortLookup::run),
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
fn guarded<D: Disk, T>(
    log: &mut LogSnapshot<D>,
    search: impl FnOnce(&mut LogSnapshot<D>) -> DiskResult<T>,
) -> DiskResult<T> {
    catch_unwind(AssertUnwindSafe(|| search(log))).unwrap_or_else(|_| {
        let message = format!("log {}: decompression failed in a lookup by time", log.name().dir_name());
        Err(DiskError { kind: DiskErrorKind::Damaged, what: message })
    })
}
