//! Combines overlapping state batches, and carries them to another cluster.

use crate::{RecordState, StateBatch};
use kq_base::types::Offset;
use std::collections::BTreeSet;

/// Returns ascending, disjoint batches without the offsets below `start_offset`. Where batches overlap, the higher
/// delivery count wins, and then the higher state, so the result does not depend on their order.
pub(crate) fn combine(stored: &[StateBatch], new: &[StateBatch], start_offset: Offset) -> Vec<StateBatch> {
    // The index distinguishes equal batches.
    type Priority = (i16, RecordState, usize);
    let mut boundaries: Vec<(Offset, Priority)> = Vec::with_capacity(2 * (stored.len() + new.len()));
    for (index, batch) in stored.iter().chain(new).enumerate() {
        let first = batch.first_offset.max(start_offset);
        let end = batch.last_offset.saturating_add(1);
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

/// The batches for a copy of the log that ends at `end`. No record is acquired there.
pub fn clip(batches: &[StateBatch], end: Offset) -> Vec<StateBatch> {
    let clipped = batches.iter().filter(|batch| batch.first_offset < end).map(|batch| StateBatch {
        last_offset: batch.last_offset.min(end - 1),
        state: if batch.state == RecordState::Acquired { RecordState::Available } else { batch.state },
        ..*batch
    });
    clipped.collect()
}

/// The first of some ascending, disjoint batches that fit into `bytes_max`. Each is written as
/// `GAP,LENGTH,STATE,DELIVERIES;`, where the gap is the distance from the end of the previous one, or from 0.
pub fn to_text(batches: &[StateBatch], bytes_max: usize) -> String {
    let mut text = String::new();
    let mut end = 0;
    for &StateBatch { first_offset, last_offset, state, delivery_count } in batches {
        let next_end = last_offset.saturating_add(1);
        let item = format!("{},{},{},{delivery_count};", first_offset - end, next_end - first_offset, state as i8);
        if text.len() + item.len() > bytes_max {
            break;
        }
        text.push_str(&item);
        end = next_end;
    }
    text
}

/// The inverse of [`to_text`].
pub fn from_text(text: &str) -> Option<Vec<StateBatch>> {
    let mut end: Offset = 0;
    let batch = |item: &str| {
        let mut numbers = item.split(',').map(|number| number.parse::<i64>().ok().filter(|number| *number >= 0));
        let first_offset = end.checked_add(numbers.next()??)?;
        end = first_offset.checked_add(numbers.next()?.filter(|length| *length > 0)?)?;
        let state = RecordState::from_code(numbers.next()??.try_into().ok()?)?;
        let delivery_count = numbers.next()??.try_into().ok()?;
        numbers.next().is_none().then_some(StateBatch { first_offset, last_offset: end - 1, state, delivery_count })
    };
    text.split_terminator(';').map(batch).collect()
}

/// The number of offsets in a final state. The batches must be disjoint.
pub(super) fn count_final(batches: &[StateBatch]) -> i32 {
    let finished = batches.iter().filter(|batch| batch.state.is_final());
    let lengths = finished.map(|batch| batch.last_offset.saturating_sub(batch.first_offset).saturating_add(1));
    i32::try_from(lengths.fold(0, i64::saturating_add)).unwrap_or(i32::MAX)
}
