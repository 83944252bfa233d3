//! Caches the positions at which recent reads ended, so that sequential readers skip the index lookup.

use super::cached_ranges::CachedRanges;
use super::copies::CopiedWrites;
use super::read_ahead::Loads;
use super::recent_batches::RecentBatches;
use super::snapshot::VerifiedRanges;
use kq_base::types::Offset;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Positions that are kept however old they are, so that slow readers keep theirs beside fast ones.
const READ_POSITIONS_MIN: usize = 8;
/// Maximum number of cached positions per log. Additional readers fall back to the index.
pub(super) const READ_POSITIONS_MAX: usize = 64;
/// A position that is older than this many reads of the log probably has no reader.
const STALE_READS: u32 = 4 * READ_POSITIONS_MAX as u32;

/// The first batch that ends at or after `offset` starts at `position` in the segment `base`.
#[derive(Clone, Copy, Debug)]
struct ReadPosition {
    offset: Offset,
    base: Offset,
    position: u32,
    /// The cache's `reads` when this was stored.
    stored_at: u32,
}

/// Recent read positions, about one per reader. Appends keep them valid. Any other change to a segment must clear them.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadPositionCache {
    entries: Vec<ReadPosition>,
    /// The entry that the next position replaces.
    taken: Option<u8>,
    /// The number of stored positions, which wraps.
    reads: u32,
    /// The number of times that the cache was cleared.
    version: u32,
    /// The same, shared with the copies in snapshots of the log.
    latest_version: Arc<AtomicU32>,
    pub(super) cached: CachedRanges,
    pub(super) recent: RecentBatches,
    pub(super) copies: CopiedWrites,
    pub(super) verified: VerifiedRanges,
    pub(super) loads: Loads,
}

impl ReadPositionCache {
    /// Returns the cached position of `offset` in the segment `base`, and reserves its slot for the reader's next
    /// position.
    pub(super) fn take(&mut self, base: Offset, offset: Offset) -> Option<u32> {
        let at = self.entries.iter().position(|entry| entry.offset == offset && entry.base == base);
        self.taken = at.and_then(|at| u8::try_from(at).ok());
        Some(self.entries[at?].position)
    }

    /// Like `take`, but for a caller that does not read.
    pub(super) fn peek(&self, base: Offset, offset: Offset) -> Option<u32> {
        self.entries.iter().find(|entry| entry.offset == offset && entry.base == base).map(|entry| entry.position)
    }

    /// Changes whenever segments are modified other than by an append.
    pub(super) fn version(&self) -> u32 {
        self.version
    }

    /// Whether the cache that this one was copied from has been cleared since.
    pub(super) fn is_outdated(&self) -> bool {
        self.latest_version.load(Ordering::SeqCst) != self.version
    }

    /// Records where a read ended.
    pub(super) fn insert(&mut self, base: Offset, offset: Offset, position: u32) {
        self.reads = self.reads.wrapping_add(1);
        let entry = ReadPosition { offset, base, position, stored_at: self.reads };
        match self.taken.take().map(usize::from).or_else(|| self.evictable()) {
            Some(at) => self.entries[at] = entry,
            None => self.entries.push(entry),
        }
    }

    /// The entry that a new reader replaces, or `None` if the cache should grow.
    fn evictable(&self) -> Option<usize> {
        let ages = self.entries.iter().map(|entry| self.reads.wrapping_sub(entry.stored_at));
        let (at, age) = ages.enumerate().max_by_key(|(_, age)| *age)?;
        let length_max = if age > STALE_READS { READ_POSITIONS_MIN } else { READ_POSITIONS_MAX };
        if self.entries.len() >= length_max { Some(at) } else { None }
    }

    /// Clears the cache after segments were modified.
    pub(super) fn clear(&mut self) {
        let version = self.version.wrapping_add(1);
        let latest_version = Arc::clone(&self.latest_version);
        latest_version.store(version, Ordering::SeqCst);
        *self = ReadPositionCache { version, latest_version, ..ReadPositionCache::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_keeps_one_entry() {
        let mut positions = ReadPositionCache::default();
        assert_eq!(positions.take(0, 7), None);
        for i in 0..8 {
            positions.insert(0, i * 100, i as u32);
        }
        // A sequential reader does not evict the others.
        for i in 0..20 {
            assert_eq!(positions.take(0, 300 + i), Some(3 + i as u32));
            positions.insert(0, 301 + i, 4 + i as u32);
        }
        assert_eq!(positions.take(9, 100), None, "another segment");
        let known = |positions: &mut ReadPositionCache| (0..8).filter(|i| positions.take(0, i * 100).is_some()).count();
        assert_eq!(known(&mut positions), 7);
        positions.clear();
        assert_eq!(known(&mut positions), 0);
    }

    /// Lets `readers` read `rounds` times in turn, from distinct offsets. Returns the number of index lookups.
    fn misses(cache: &mut ReadPositionCache, base: Offset, readers: Offset, rounds: Offset) -> usize {
        let offsets = (0..rounds).flat_map(|round| (0..readers).map(move |reader| reader * rounds * 2 + round));
        let is_miss = |offset: &Offset| {
            let found = cache.take(base, *offset);
            cache.insert(base, offset + 1, 0);
            found.is_none()
        };
        offsets.filter(is_miss).count()
    }

    #[test]
    fn each_of_many_readers_needs_the_index_once() {
        for readers in [9, READ_POSITIONS_MAX] {
            assert_eq!(misses(&mut ReadPositionCache::default(), 0, readers as Offset, 10), readers);
        }
        let mut cache = ReadPositionCache::default();
        misses(&mut cache, 0, 1000, 2);
        assert_eq!(cache.entries.len(), READ_POSITIONS_MAX);
    }

    #[test]
    fn positions_without_a_reader_do_not_accumulate() {
        let mut cache = ReadPositionCache::default();
        for base in 0..100 {
            assert_eq!(misses(&mut cache, base, 2, 100), 2);
        }
        assert_eq!(cache.entries.len(), READ_POSITIONS_MIN);
    }
}
