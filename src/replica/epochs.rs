//! The leader epoch cache: the start offset of each leader epoch (KIP-101, KIP-279).

use kq_base::types::{Epoch, Offset};

/// The leader epochs of one log, oldest first. Both epochs and offsets increase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs {
    entries: Vec<(Epoch, Offset)>,
}

impl Epochs {
    /// Creates the cache from the entries of the log's checkpoint.
    pub fn new(entries: Vec<(Epoch, Offset)>) -> Self {
        Epochs { entries }
    }

    /// Each epoch with its start offset.
    pub fn entries(&self) -> &[(Epoch, Offset)] {
        &self.entries
    }

    /// The latest epoch that has records, or -1.
    pub fn latest(&self) -> Epoch {
        self.entries.last().map_or(-1, |(epoch, _)| *epoch)
    }

    /// Records that `epoch` starts at `offset`, unless it is not newer than the latest epoch.
    pub fn assign(&mut self, epoch: Epoch, offset: Offset) -> Assigned {
        if epoch <= self.latest() {
            return Assigned::Known;
        }
        // Drop epochs that have no records.
        while self.entries.last().is_some_and(|(_, start)| *start >= offset) {
            self.entries.pop();
        }
        self.entries.push((epoch, offset));
        Assigned::New
    }

    /// Drops epochs below the log start offset, except the epoch of the first record.
    pub(crate) fn trim_to(&mut self, start: Offset) {
        let below = self.entries.iter().take_while(|(_, offset)| *offset <= start).count();
        if below > 1 {
            self.entries.drain(..below - 1);
        }
        if let Some(first) = self.entries.first_mut() {
            first.1 = first.1.max(start);
        }
    }

    /// The largest epoch that is at most `requested`, and its end offset (KIP-279). `end` is the log end offset.
    pub fn end_of(&self, requested: Epoch, end: Offset) -> Option<(Epoch, Offset)> {
        let index = self.entries.iter().rposition(|(epoch, _)| *epoch <= requested)?;
        let stop = self.entries.get(index + 1).map_or(end, |(_, offset)| *offset);
        Some((self.entries[index].0, stop))
    }

    /// The epoch of the record at `offset`, or -1 if unknown.
    pub fn of(&self, offset: Offset) -> Epoch {
        self.entries.iter().rev().find(|(_, start)| *start <= offset).map_or(-1, |(epoch, _)| *epoch)
    }
}

/// Whether an epoch was new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assigned {
    /// The epoch was added and the checkpoint must be saved.
    New,
    /// Nothing changed.
    Known,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_returns_the_largest_epoch_not_above_the_requested_one() {
        let mut epochs = Epochs::default();
        assert_eq!(epochs.end_of(3, 0), None);
        for (epoch, offset) in [(0, 0), (2, 10), (5, 20)] {
            assert_eq!(epochs.assign(epoch, offset), Assigned::New);
        }
        assert_eq!(epochs.assign(5, 30), Assigned::Known);
        assert_eq!(epochs.end_of(0, 35), Some((0, 10)));
        assert_eq!(epochs.end_of(1, 35), Some((0, 10)));
        assert_eq!(epochs.end_of(4, 35), Some((2, 20)));
        assert_eq!(epochs.end_of(9, 35), Some((5, 35)));
        assert_eq!((epochs.of(0), epochs.of(19), epochs.of(20)), (0, 2, 5));
    }

    #[test]
    fn an_epoch_without_records_is_forgotten() {
        let mut epochs = Epochs::new(vec![(0, 0), (1, 7)]);
        epochs.assign(2, 7);
        assert_eq!(epochs.entries(), [(0, 0), (2, 7)]);
    }

    #[test]
    fn the_log_start_offset_keeps_its_epoch() {
        let mut epochs = Epochs::new(vec![(0, 0), (1, 7), (3, 9)]);
        epochs.trim_to(8);
        assert_eq!(epochs.entries(), [(1, 8), (3, 9)]);
    }
}
