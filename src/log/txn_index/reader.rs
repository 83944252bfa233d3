//! `AbortReader`: searches a log's transaction indexes on a thread that may wait for the disk.
//!
//! It has a copy of their summaries, so it returns the aborts as of its creation or fails, whatever happens to the files.

use super::Revision;
use super::summary::IndexSummary;
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::names::{TXN_INDEX, segment_path};
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::Offset;
use std::ops::Range;

/// See the [module documentation](self).
pub struct AbortReader<D: Disk> {
    pub(super) disk: D,
    pub(super) dir: String,
    /// The aborts with a marker below this offset may be left out.
    pub(super) from: Offset,
    pub(super) indexes: Vec<IndexSummary>,
    pub(super) revision: Revision,
}

impl<D: Disk> AbortReader<D> {
    /// The aborted transactions that overlap `offsets`, in marker order.
    pub fn find(&self, offsets: Range<Offset>) -> DiskResult<Vec<AbortedTxn>> {
        self.find_at_most(offsets, usize::MAX).map(|(_, found)| found)
    }

    /// Like [`AbortReader::find`], but shortens `offsets` until at most `count_max` transactions begin after their
    /// start. Also returns their new end.
    pub fn find_at_most(&self, offsets: Range<Offset>, count_max: usize) -> DiskResult<(Offset, Vec<AbortedTxn>)> {
        let Range { start, end: mut upto } = offsets;
        assert!(start >= self.from, "a reader searches only the offsets that it was made for");
        let mut found: Vec<AbortedTxn> = Vec::new();
        for index in &self.indexes {
            for (number, block) in index.blocks().iter().enumerate() {
                if block.last_marker < start || block.first_offset >= upto {
                    continue;
                }
                let entries = index.read_block(&self.disk, &self.dir, number)?.ok_or_else(|| self.fail(index))?;
                found.extend(entries.iter().filter(|entry| entry.marker_offset >= start && entry.first_offset < upto));

                if let Some(excluded) = first_excluded(&found, start, count_max) {
                    upto = excluded;
                    found.retain(|entry| entry.first_offset < upto);
                }
            }
        }
        Ok((upto, found))
    }

    fn fail(&self, index: &IndexSummary) -> DiskError {
        self.revision.report_damage();
        let path = segment_path(&self.dir, index.base, TXN_INDEX);
        DiskError { kind: DiskErrorKind::Damaged, what: format!("{path} is missing or damaged, and will be rebuilt") }
    }
}

/// The first offset of the transaction that follows the first `count_max` of those that begin after `start`.
fn first_excluded(found: &[AbortedTxn], start: Offset, count_max: usize) -> Option<Offset> {
    if found.len() <= count_max {
        return None;
    }
    let mut later: Vec<Offset> = found.iter().map(|entry| entry.first_offset).filter(|first| *first > start).collect();
    later.sort_unstable();
    later.get(count_max).copied()
}
