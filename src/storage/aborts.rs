//! [`AbortLookup`]: one search of a [`StorageQuery::Aborts`](kq_base::event::StorageQuery::Aborts), on its way through a
//! [lookup](super::lookup).

use super::context::Cx;
use super::storage_error;
use kq_base::event::{AbortSearch, FoundAborts, StorageError};
use kq_log::{AbortReader, Disk, DiskResult};

pub(crate) struct AbortLookup<D: Disk> {
    pub search: AbortSearch,
    /// With the log's directory.
    reader: Result<(usize, AbortReader<D>), StorageError>,
    found: Option<DiskResult<FoundAborts>>,
}

impl<D: Disk> AbortLookup<D> {
    pub(crate) fn new(cx: &mut Cx<'_, D>, search: AbortSearch) -> AbortLookup<D> {
        let generation = cx.entry(search.log).map_or(0, |entry| entry.generation());
        let open = cx.open_log(search.log, generation);
        let reader = open.map(|(dir, open)| (dir, open.txn_index.reader(&open.segments, search.offsets.start)));
        AbortLookup { search, reader, found: None }
    }

    pub(crate) fn dir(&self) -> Option<usize> {
        self.reader.as_ref().ok().map(|(dir, _)| *dir)
    }

    /// Blocks.
    pub(crate) fn run(&mut self) {
        let Ok((_, reader)) = &self.reader else { return };
        let found = reader.find_at_most(self.search.offsets.clone(), self.search.count_max);
        self.found = Some(found.map(|(upto, entries)| {
            let mut aborted: Vec<_> = entries.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
            aborted.sort_unstable_by_key(|(_, first_offset)| *first_offset);
            FoundAborts { upto, aborted }
        }));
    }

    /// Whether aborts have left the log since the search began. A consumer that is given one whose marker is gone would
    /// skip the producer's committed records.
    pub(crate) fn is_outdated(&self, cx: &mut Cx<'_, D>) -> bool {
        let Ok((_, reader)) = &self.reader else { return false };
        cx.log_mut(self.search.log).is_none_or(|open| !open.txn_index.is_current(reader))
    }

    /// The result of a search that has run.
    pub(crate) fn finish(self, cx: &mut Cx<'_, D>) -> Result<FoundAborts, StorageError> {
        let (dir, _) = self.reader?;
        self.found.expect("the job has run the search").map_err(|error| {
            cx.disk_failed(dir, &error);
            storage_error(&error)
        })
    }
}
