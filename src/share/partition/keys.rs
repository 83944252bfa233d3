//! The unfinished records of each key. Keys are 64-bit hashes: a collision only makes a record wait.

use crate::types::Offset;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct KeyQueues {
    /// Ascending. Most records finish near the front, where a removal is cheap.
    by_offset: VecDeque<(Offset, u64)>,
    /// The first unfinished record of each key, and the number of records behind it.
    heads: BTreeMap<u64, (Offset, i64)>,
    behind: BTreeSet<(u64, Offset)>,
}

impl KeyQueues {
    /// Adds a record that follows all others. Returns whether it has to wait.
    pub fn push(&mut self, offset: Offset, key: u64) -> bool {
        self.by_offset.push_back((offset, key));
        let (_, count) = self.heads.entry(key).and_modify(|(_, count)| *count += 1).or_insert((offset, 0));
        *count > 0 && self.behind.insert((key, offset))
    }

    /// Removes finished records. Returns those that have become the first of their key.
    pub fn finish(&mut self, offsets: Range<Offset>) -> Vec<Offset> {
        let [from, upto] =
            [offsets.start, offsets.end].map(|at| self.by_offset.partition_point(|(other, _)| *other < at));
        let mut freed = Vec::new();
        for (offset, key) in self.by_offset.drain(from..upto) {
            let Some((mut head, count)) = self.heads.remove(&key).filter(|(_, count)| *count > 0) else { continue };
            // Retention, compaction and aborted transactions also finish records that are not the first.
            if head != offset {
                self.behind.remove(&(key, offset));
            } else if let Some(&(_, next)) = self.behind.range((key, offset)..).next() {
                self.behind.remove(&(key, next));
                freed.push(next);
                head = next;
            }
            self.heads.insert(key, (head, count - 1));
        }
        freed
    }

    /// The record with the most records behind it, and their number.
    pub fn worst(&self) -> Option<(Offset, i64)> {
        self.heads.values().copied().filter(|(_, count)| *count > 0).max_by_key(|&(first, count)| (count, -first))
    }
}
