//! The unfinished records of each key. Keys are 64-bit hashes: a collision only makes a record wait.

use kq_base::types::Offset;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct KeyQueues {
    /// The first unfinished record of each key.
    heads: BTreeMap<Offset, u64>,
    /// The later records of each key in `heads`. One that finishes before its turn stays until then.
    behind: BTreeMap<u64, VecDeque<Offset>>,
    behind_count: usize,
}

impl KeyQueues {
    /// Adds a record that follows all others. Returns whether it has to wait.
    pub(crate) fn push(&mut self, offset: Offset, key: u64) -> bool {
        match self.behind.entry(key) {
            Entry::Occupied(queue) => queue.into_mut().push_back(offset),
            Entry::Vacant(queue) => {
                queue.insert(VecDeque::new());
                self.heads.insert(offset, key);
                return false;
            }
        }
        self.behind_count += 1;
        true
    }

    /// Removes finished records, and returns those that have become the first of their key. `first_unfinished` finds
    /// the first such offset from its argument on.
    pub(crate) fn finish(
        &mut self,
        offsets: Range<Offset>,
        first_unfinished: impl Fn(Offset) -> Offset,
    ) -> Vec<Offset> {
        let keys: Vec<u64> = self.heads.extract_if(offsets, |_, _| true).map(|(_, key)| key).collect();
        let mut freed = Vec::new();
        for key in keys {
            let queue = self.behind.get_mut(&key).expect("a head has a queue");
            self.behind_count -= queue.len();
            // Retention, compaction and aborted transactions also finish records that are not the first.
            while let Some(&front) = queue.front()
                && let next = first_unfinished(front)
                && next > front
            {
                queue.drain(..queue.partition_point(|offset| *offset < next));
            }
            let Some(head) = queue.pop_front() else {
                self.behind.remove(&key);
                continue;
            };
            self.behind_count += queue.len();
            if queue.len() < queue.capacity() / 3 {
                queue.shrink_to(queue.len() * 3 / 2);
            }
            self.heads.insert(head, key);
            freed.push(head);
        }
        freed.sort_unstable();
        freed
    }

    /// The number of records that are not the first of their key.
    pub(crate) fn behind_count(&self) -> i64 {
        self.behind_count as i64
    }

    /// The record with the most records behind it, and their number.
    pub(crate) fn worst(&self) -> Option<(Offset, i64)> {
        let backlogs = self.heads.iter().map(|(offset, key)| (*offset, self.behind[key].len() as i64));
        backlogs.filter(|(_, count)| *count > 0).max_by_key(|&(first, count)| (count, -first))
    }
}
