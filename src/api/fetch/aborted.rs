//! The aborted transactions of a `read_committed` fetch. The broker returns their batches, and the consumer drops them.
//!
//! Storage does not report at which offset the returned bytes end, so the list covers the whole range of the read.
//! Consumers ignore entries that begin after the last batch. A lagging consumer's read is shortened, or each response
//! would list every aborted transaction up to the end of the log.

use super::AbortedTransaction;
use kq_base::record::producer::Producers;
use kq_base::types::Offset;
use std::ops::Range;

/// Maximum number of aborted transactions that begin after the fetch offset in one read.
const ABORTED_TRANSACTIONS_MAX: usize = 1_000;
/// Number of offsets searched first. The window grows until it has enough transactions, which bounds the search.
const WINDOW_OFFSETS_MIN: Offset = 4_096;

/// The offset at which a read of `range` must end, and the aborted transactions that overlap it, by first offset.
pub(super) fn in_range(
    producers: &Producers,
    range: Range<Offset>,
    may_shorten: bool,
) -> (Offset, Vec<AbortedTransaction>) {
    if range.is_empty() {
        return (range.end, Vec::new());
    }
    let mut window = if may_shorten { WINDOW_OFFSETS_MIN } else { Offset::MAX };
    let (upto, found) = loop {
        let upto = range.start.saturating_add(window).min(range.end);
        let mut found = producers.aborted(range.start, upto);
        let limit = found.partition_point(|(_, first)| *first <= range.start) + ABORTED_TRANSACTIONS_MAX;
        if may_shorten && let Some((_, first_excluded)) = found.get(limit).copied() {
            found.truncate(limit);
            break (first_excluded, found);
        }
        if upto == range.end {
            break (upto, found);
        }
        window = window.saturating_mul(4);
    };
    let transaction = |(producer_id, first_offset)| AbortedTransaction { producer_id, first_offset };
    (upto, found.into_iter().map(transaction).collect())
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
        let check = |range, may_shorten| {
            let (upto, found) = in_range(&producers, range, may_shorten);
            (upto, found.len(), found.last().map(|last| last.first_offset))
        };
        assert_eq!(check(1..15_000, true), (10_010, 1_001, Some(10_000)));
        assert_eq!(check(10_010..15_000, true), (15_000, 499, Some(14_990)));
        assert_eq!(check(1..15_000, false), (15_000, 1_500, Some(14_990)));
        assert_eq!(check(20..20, true), (20, 0, None));
    }
}
