//! Combines overlapping state batches.

use crate::share::{RecordState, StateBatch};
use crate::types::Offset;
use std::collections::BTreeSet;

/// Returns ascending, disjoint batches without the offsets below `start_offset`. Where batches overlap, the higher
/// delivery count wins, and then the higher state, so the result does not depend on their order.
pub(crate) fn combine(stored: &[StateBatch], new: &[StateBatch], start_offset: Offset) -> Vec<StateBatch> {
    // The index distinguishes equal batches.
    type Priority = (i16, RecordState, usize);
    let mut boundaries: Vec<(Offset, Priority)> = Vec::with_capacity(2 * (stored.len() + new.len()));
    for (index, batch) in stored.iter().chain(new).enumerate() {
        let (first, end) = (batch.first_offset.max(start_offset), batch.last_offset.saturating_add(1));
        if first < end {
            let priority = (batch.delivery_count, batch.state, index);
            boundaries.extend([(first, priority), (end, priority)]);
        }
    }
    // Both lists are usually ascending, and this sort merges such runs in one pass.
    boundaries.sort_by_key(|(offset, _)| *offset);

    let mut combined: Vec<StateBatch> = Vec::new();
    // The batches that cover the offsets from `first_offset` up to the next boundary.
    let mut covering: BTreeSet<Priority> = BTreeSet::new();
    let mut first_offset = start_offset;
    for (offset, priority) in boundaries {
        if first_offset < offset
            && let Some(&(delivery_count, state, _)) = covering.last()
        {
            let last_offset = offset - 1;
            match combined.last_mut() {
                Some(previous)
                    if previous.last_offset + 1 == first_offset
                        && (previous.delivery_count, previous.state) == (delivery_count, state) =>
                {
                    previous.last_offset = last_offset;
                }
                _ => combined.push(StateBatch { first_offset, last_offset, state, delivery_count }),
            }
        }
        first_offset = offset;
        if !covering.remove(&priority) {
            covering.insert(priority);
        }
    }
    combined
}

/// The number of offsets in a final state. The batches must be disjoint.
pub(super) fn count_final(batches: &[StateBatch]) -> i32 {
    let finished = batches.iter().filter(|batch| batch.state.is_final());
    let lengths = finished.map(|batch| batch.last_offset.saturating_sub(batch.first_offset).saturating_add(1));
    i32::try_from(lengths.fold(0, i64::saturating_add)).unwrap_or(i32::MAX)
}
