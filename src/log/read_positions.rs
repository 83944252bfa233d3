//! Caches the positions at which recent reads ended, so that sequential readers skip the index lookup.

use super::cached_ranges::CachedRanges;
use crate::types::Offset;

/// Maximum number of cached positions per log. Additional readers fall back to the index.
const READ_POSITIONS_MAX: usize = 8;

/// The first batch that ends at or after `offset` starts at `position` in the segment `base`.
#[derive(Clone, Copy, Debug)]
struct ReadPosition {
    offset: Offset,
    base: Offset,
    position: u32,
}

/// A ring of recent read positions. Appends keep them valid. Any other change to a segment must clear them.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadPositionCache {
    ring: Vec<ReadPosition>,
    next: usize,
    /// The number of times that the cache was cleared.
    version: u32,
    pub(super) cached: CachedRanges,
}

impl ReadPositionCache {
    /// Returns the cached position of `offset` in the segment `base`, and marks its slot for the reader's next
    /// position.
    pub(super) fn take(&mut self, base: Offset, offset: Offset) -> Option<u32> {
        let at = self.ring.iter().position(|place| place.offset == offset && place.base == base)?;
        self.next = at;
        Some(self.ring[at].position)
    }

    /// Like `take`, but for a caller that does not read.
    pub(super) fn peek(&self, base: Offset, offset: Offset) -> Option<u32> {
        self.ring.iter().find(|entry| entry.offset == offset && entry.base == base).map(|entry| entry.position)
    }

    /// Changes whenever segments are modified other than by an append.
    pub(super) fn version(&self) -> u32 {
        self.version
    }

    /// Records where a read ended.
    pub(super) fn insert(&mut self, base: Offset, offset: Offset, position: u32) {
        let place = ReadPosition { offset, base, position };
        if self.ring.len() < READ_POSITIONS_MAX && self.next >= self.ring.len() {
            self.ring.push(place);
        } else {
            let at = self.next % self.ring.len();
            self.ring[at] = place;
        }
        // The slot just written is the last to be reused.
        self.next =
            if self.ring.len() < READ_POSITIONS_MAX { self.ring.len() } else { (self.next + 1) % READ_POSITIONS_MAX };
    }

    /// Clears the cache after segments were modified.
    pub(super) fn clear(&mut self) {
        *self = ReadPositionCache { version: self.version.wrapping_add(1), ..ReadPositionCache::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_keeps_one_entry_and_the_oldest_goes() {
        let mut places = ReadPositionCache::default();
        assert_eq!(places.take(0, 7), None);
        for i in 0..8 {
            places.insert(0, i * 100, i as u32);
        }
        // A sequential reader does not evict the others.
        for i in 0..20 {
            assert_eq!(places.take(0, 300 + i), Some(3 + i as u32));
            places.insert(0, 301 + i, 4 + i as u32);
        }
        assert_eq!(places.take(9, 100), None, "another segment");
        let known = |places: &mut ReadPositionCache| (0..8).filter(|i| places.take(0, i * 100).is_some()).count();
        assert_eq!(known(&mut places), 7);
        places.clear();
        assert_eq!(known(&mut places), 0);
    }
}
