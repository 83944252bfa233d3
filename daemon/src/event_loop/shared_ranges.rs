//! [`SharedRanges`]: lets the responses of one pass share their copy of the same records.

use kq_base::types::{FileRange, LogId, Offset};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

/// The bytes that one pass copies. Further ranges are left to the limits of their connections.
const COPIED_BYTES_MAX: u32 = 1 << 20;

/// The log, the segment's base offset, the position and the length.
type RangeKey = (LogId, Offset, u64, u32);

/// It is active only during the readers' turns, in which no log changes other than by an append.
#[derive(Default)]
pub(super) struct SharedRanges {
    is_active: bool,
    copied_bytes: u32,
    /// A range has no copy until a second response has it, so that a lone consumer costs no more than its own read.
    copies: HashMap<RangeKey, Option<Arc<[u8]>>>,
}

impl SharedRanges {
    pub(crate) fn begin(&mut self) {
        self.is_active = true;
    }

    pub(crate) fn end(&mut self) {
        self.is_active = false;
        self.copied_bytes = 0;
        self.copies.clear();
    }

    /// The copy of a range that an earlier response had too. `load` returns its bytes, if they are at hand.
    pub(crate) fn share(&mut self, range: &FileRange, load: impl FnOnce() -> Option<Vec<u8>>) -> Option<Arc<[u8]>> {
        if !self.is_active {
            return None;
        }
        match self.copies.entry((range.log, range.segment, range.position, range.len)) {
            Entry::Vacant(entry) => entry.insert(None).clone(),
            Entry::Occupied(mut entry) => {
                if entry.get().is_none() && self.copied_bytes < COPIED_BYTES_MAX {
                    self.copied_bytes += range.len;
                    entry.insert(load().map(Arc::from));
                }
                entry.get().clone()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_range_is_loaded_once_in_a_pass() {
        let range = FileRange { log: LogId(1), segment: 0, position: 0, len: 1, more: false };
        let mut ranges = SharedRanges::default();
        for byte in [7, 8] {
            ranges.begin();
            assert_eq!(ranges.share(&range, || unreachable!()), None);
            let second = ranges.share(&range, || Some(vec![byte])).unwrap();
            let third = ranges.share(&range, || unreachable!()).unwrap();
            assert!(*second == [byte] && Arc::ptr_eq(&second, &third));
            ranges.end();
        }
    }
}
