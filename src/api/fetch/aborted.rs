//! The aborted transactions of a `read_committed` fetch. The broker returns their batches, and the consumer drops them.
//!
//! Storage does not report at which offset the returned bytes end, so the list covers the whole range of the read.
//! Consumers ignore entries that begin after the last batch. A lagging consumer's read is shortened, or each response
//! would list every aborted transaction up to the end of the log. The lists of all fetches share their pool of memory.
//!
//! Only recent aborts are in memory. For a read that begins before them, storage searches the transaction indexes
//! before it locates the records.

use super::AbortedTransaction;
use super::plan::PartitionPlan;
use kq_base::event::{AbortSearch, FoundAborts, StorageError};
use kq_base::record::producer::Producers;
use kq_base::types::{LogId, Offset, ProducerId};
use std::ops::Range;

/// Number of offsets searched first. The window grows until it has enough transactions, which bounds the search.
const WINDOW_OFFSETS_MIN: Offset = 4_096;

/// The offset at which a read of `range` must end, and the aborted transactions that overlap it, by first offset.
/// At most `count_max` of them begin after its start. `None` if they are not all in memory.
pub(super) fn in_range(
    producers: &Producers,
    range: Range<Offset>,
    count_max: Option<usize>,
) -> Option<(Offset, Vec<AbortedTransaction>)> {
    if range.is_empty() {
        return Some((range.end, Vec::new()));
    }
    let mut window = if count_max.is_some() { WINDOW_OFFSETS_MIN } else { Offset::MAX };
    let (upto, found) = loop {
        let upto = range.start.saturating_add(window).min(range.end);
        let mut found = producers.aborted(range.start, upto)?;
        let begun = found.partition_point(|(_, first)| *first <= range.start);
        if let Some(limit) = count_max.map(|count| begun + count)
            && let Some((_, first_excluded)) = found.get(limit).copied()
        {
            found.truncate(limit);
            // The pool counts only the entries that are listed.
            found.shrink_to_fit();
            break (first_excluded, found);
        }
        if upto == range.end {
            break (upto, found);
        }
        window = window.saturating_mul(4);
    };
    Some((upto, listed(found)))
}

/// The searches for the plans that lack their aborted transactions. The read of the log `unlimited` is not shortened.
pub(super) fn searches(plans: &[PartitionPlan], unlimited: Option<LogId>, count_max: usize) -> Vec<AbortSearch> {
    let reads = plans.iter().filter(|plan| plan.lacks_aborts).filter_map(|plan| plan.read);
    let searches = reads.map(|read| {
        let count_max = if unlimited == Some(read.log) { usize::MAX } else { count_max };
        AbortSearch { log: read.log, offsets: read.offset..read.upto, count_max }
    });
    searches.collect()
}

/// The number of aborted transactions that the plans have.
pub(super) fn count(plans: &[PartitionPlan]) -> usize {
    plans.iter().filter_map(|plan| plan.data.aborted_transactions.as_ref()).map(Vec::len).sum()
}

/// Completes the plans with the results of their [`searches`]. A partition whose search has failed is not read.
pub(super) fn fill(plans: &mut [PartitionPlan], results: Vec<Result<FoundAborts, StorageError>>) {
    for (plan, result) in plans.iter_mut().filter(|plan| plan.lacks_aborts).zip(results) {
        plan.lacks_aborts = false;
        match result {
            Ok(found) => {
                plan.read.as_mut().expect("only a read lacks aborts").upto = found.upto;
                plan.data.aborted_transactions = Some(listed(found.aborted));
            }
            Err(error) => {
                plan.read = None;
                plan.data.error_code = error.code.code();
            }
        }
    }
}

fn listed(found: Vec<(ProducerId, Offset)>) -> Vec<AbortedTransaction> {
    found.into_iter().map(|(producer_id, first_offset)| AbortedTransaction { producer_id, first_offset }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{BatchHeader, Builder, Codec, Marker};

    /// `count` aborted transactions of one producer, each with a record at a multiple of 10 and a marker after it.
    fn aborted(count: Offset) -> Producers {
        let mut builder = Builder::new(Codec::None, None);
        builder.set_producer(7, 0, 0);
        builder.set_transactional();
        builder.push(0, None, None, &[]);
        let marker = Marker { producer_id: 7, producer_epoch: 0, coordinator_epoch: 0, commit: false };
        let batches = [builder.finish(), marker.encode(0)];
        let mut producers = Producers::new();
        for number in 0..count {
            for (offset, batch) in (10 * number..).zip(&batches) {
                producers.apply_batch(&BatchHeader::peek(batch).unwrap(), batch, offset, 0);
            }
            producers.forget_committed(10 * number + 2);
        }
        producers
    }

    #[test]
    fn a_read_ends_before_the_first_transaction_that_is_not_listed() {
        let producers = aborted(1_500);
        let check = |range, may_shorten: bool| {
            let (upto, found) = in_range(&producers, range, may_shorten.then_some(1_000)).unwrap();
            (upto, found.len(), found.last().map(|last| last.first_offset))
        };
        assert_eq!(check(1..15_000, true), (10_010, 1_001, Some(10_000)));
        assert_eq!(check(10_010..15_000, true), (15_000, 499, Some(14_990)));
        assert_eq!(check(1..15_000, false), (15_000, 1_500, Some(14_990)));
        assert_eq!(check(20..20, true), (20, 0, None));
    }
}
