//! Starts a log again after records that only the remote store has, with their producer state and leader epochs.
//!
//! The log is emptied first, then the state is stored, and only then does the log move to its new start. A crash leaves
//! the old records with their own state, an empty log below the new start, or the complete result.

use super::disk::{Disk, DiskFile, DiskResult};
use super::names::{SNAPSHOT, segment_path};
use super::partition::Log;
use super::truncate::Truncation;
use crate::record::producer::Producers;
use crate::types::{Epoch, Millis, Offset};

/// The state of a log that ends at `start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSeed {
    pub start: Offset,
    pub epochs: Vec<(Epoch, Offset)>,
    /// A producer snapshot.
    pub producers: Vec<u8>,
}

impl<D: Disk> Log<D> {
    /// Like [`Log::apply_truncation`] of everything, and installs `seed`.
    pub(crate) fn restart_with(&mut self, seed: &LogSeed, now: Millis) -> DiskResult<()> {
        self.apply_truncation(Truncation::All(self.start.min(seed.start)), now)?;
        let snapshot = self.disk.create(&segment_path(&self.dir, seed.start, SNAPSHOT))?;
        snapshot.write_at(&[&seed.producers], 0)?;
        self.dirty.push(snapshot);
        self.dir_dirty = true;
        self.save_epochs(seed.epochs.clone());
        self.take_dirty().sync(&self.disk)?;
        self.check_epochs()?;
        self.replace_segments(seed.start, now)?;
        if Producers::decode(&seed.producers).is_ok_and(|producers| producers.has_seen_transactions()) {
            self.transactions.get_or_insert_default();
        }
        self.rewrite_txn_indexes()?;
        self.take_dirty().sync(&self.disk)?;
        self.synced(seed.start);
        Ok(())
    }
}
