//! Hands the flusher the writes that follow from [damage](crate::damage).

use super::Log;
use crate::damage::{PendingRepair, Repair, RepairWrite, erase_lost, write_damage_file};
use crate::deferred::DeferredIo;
use crate::disk::Disk;
use kq_base::types::{Epoch, Offset};
use std::ops::Range;

impl<D: Disk> Log<D> {
    /// The leader epochs that the batches must have. The metadata log keeps none.
    pub fn batch_epochs(&self) -> Vec<(Epoch, Offset)> {
        if self.segments.damage().is_kept() { self.epochs.entries().to_vec() } else { Vec::new() }
    }

    /// The write of the damaged regions, if they have changed.
    pub fn defer_save_damaged_regions(&mut self) -> Option<DeferredIo<D>> {
        let text = self.segments.damage_mut().take_text()?;
        let write = move |disk: &D, dir: &str| write_damage_file(disk, dir, &text).map(|()| Vec::new());
        Some(self.deferred.push(&self.segments, write))
    }

    /// Overwrites the damaged region with these offsets, if there is one. Pass the outcome to
    /// `DamageMut::commit_repair`.
    pub fn defer_repair(&mut self, offsets: &Range<Offset>, repair: Repair) -> Option<(PendingRepair, DeferredIo<D>)> {
        let cleaned_to = self.compactor.cleaned_to();
        let (pending, write) = RepairWrite::plan(&self.segments, offsets, repair, cleaned_to, self.batch_epochs())?;
        let tail = self.unsynced.tail();
        let write = move |disk: &D, dir: &str| write.run(disk, dir, tail.as_deref()).map(|()| Vec::new());
        Some((pending, self.deferred.push(&self.segments, write)))
    }

    /// Removes the bytes that an operator has given up.
    pub fn defer_erase_lost(&mut self) -> DeferredIo<D> {
        self.deferred.push(&self.segments, |disk: &D, dir: &str| erase_lost(disk, dir).map(|()| Vec::new()))
    }
}
