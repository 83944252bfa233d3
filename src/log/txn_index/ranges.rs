//! `AbortedRanges`: tells from a batch's header whether its transaction was aborted.

use crate::scanner::BatchSummary;
use kq_base::collections::CollectMap;
use kq_base::record::transactions::AbortedTxn;
use kq_base::types::{Offset, ProducerId};
use std::collections::BTreeMap;

/// The first offset of each aborted transaction, by producer and marker offset.
#[derive(Default)]
pub(crate) struct AbortedRanges(BTreeMap<(ProducerId, Offset), Offset>);

impl AbortedRanges {
    pub(crate) fn of(aborts: &[AbortedTxn]) -> AbortedRanges {
        let entries = aborts.iter().map(|entry| ((entry.producer_id, entry.marker_offset), entry.first_offset));
        AbortedRanges(entries.collect_map())
    }

    /// Whether this is a data batch or the marker of one of the transactions.
    pub(crate) fn contains(&self, head: &BatchSummary) -> bool {
        if !head.is_transactional() {
            return false;
        }
        let mut later = self.0.range((head.producer_id, head.base_offset)..=(head.producer_id, Offset::MAX));
        later.next().is_some_and(|(_, first_offset)| *first_offset <= head.base_offset)
    }

    /// Whether this is the marker of one of the transactions.
    pub(crate) fn has_marker(&self, head: &BatchSummary) -> bool {
        self.0.contains_key(&(head.producer_id, head.base_offset))
    }
}
