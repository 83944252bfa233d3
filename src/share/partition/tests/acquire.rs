//! Which offsets a fetch acquires.

use super::*;
use crate::partition::acquire::SPAN_EXCESS_OFFSETS_MAX;

#[test]
fn batch_optimized_mode_ends_at_a_batch_boundary() {
    let mut f = Fixture::new(10, 10);
    assert_eq!(f.fetch("a", 0), []);
    assert_eq!(f.fetch("a", 11), [(0, 19, 1)]);
    f.limits.batch_size = 15;
    assert_eq!(f.fetch("a", 50), [(20, 39, 1), (40, 59, 1), (60, 69, 1)]);
}

#[test]
fn record_limit_mode_shares_a_batch_between_members() {
    let mut f = Fixture::new(3, 10);
    f.limits = AcquireLimits { mode: AcquireMode::RecordLimit, max_records: 0, batch_size: 1 };
    assert_eq!(f.fetch("a", 4), [(0, 3, 1)]);
    assert_eq!(f.fetch("b", 11), [(4, 14, 1)]);
    f.commit("a", 1, 2, Release);
    assert_eq!(f.fetch("b", 3), [(1, 2, 2), (15, 15, 1)]);
}

#[test]
fn one_held_record_limits_the_span_but_not_redelivery() {
    let mut f = Fixture::new(10, 300);
    assert_eq!(f.fetch("a", 5_000), [(0, 2_099, 1)]);
    f.commit("a", 1, 2_089, Accept);
    assert_eq!((f.partition.next_fetch_offset(&SETTINGS), f.partition.acquirable(&SETTINGS)), (None, 0));
    f.commit("a", 2_090, 2_099, Release);
    assert_eq!(f.partition.acquirable(&SETTINGS), 10);
    assert_eq!(f.fetch("b", 500), [(2_090, 2_099, 2)]);
    f.commit("a", 0, 0, Accept);
    assert_eq!(f.partition.start_offset(), 2_090);
    assert_eq!(f.fetch("a", 1), [(2_100, 2_399, 1)]);
}

#[test]
fn a_huge_batch_does_not_make_the_span_unbounded() {
    let mut f = Fixture::new(1, 1 << 30);
    assert_eq!(f.fetch("a", 1), [(0, 1_999 + SPAN_EXCESS_OFFSETS_MAX, 1)]);
    let mut f = Fixture::new(1, 1 << 30);
    f.limits.mode = AcquireMode::RecordLimit;
    assert_eq!(f.fetch("a", i32::MAX), [(0, 1_999, 1)]);
}

/// The sizes of the deliveries of `records` records that are always released.
fn delivery_sizes(records: i64, delivery_count_limit: i16) -> Vec<i64> {
    let mut f = Fixture::new(records / 4, 4);
    f.settings.delivery_count_limit = delivery_count_limit;
    let mut sizes = Vec::new();
    while let [(first, last, _)] = f.fetch("a", 1_000)[..] {
        sizes.push(last - first + 1);
        f.commit("a", first, last, Release);
    }
    assert_eq!(f.partition.start_offset(), records);
    assert_eq!(sizes.iter().sum::<i64>(), records * i64::from(delivery_count_limit));
    sizes
}

#[test]
fn repeated_failures_shrink_the_delivery() {
    assert_eq!(delivery_sizes(8, 5), [8, 8, 8, 4, 1, 1, 1, 1, 4, 1, 1, 1, 1]);
    assert_eq!(delivery_sizes(500, 10)[..10], [500, 500, 500, 500, 500, 250, 125, 62, 31, 1]);
    assert_eq!(delivery_sizes(8, 2), [8, 8]);
}

#[test]
fn a_last_attempt_is_not_delivered_with_other_records() {
    let mut f = Fixture::new(1, 3);
    f.load(&state(0, 0, &[(1, 1, Available, 4)]));
    assert_eq!(f.fetch("a", 10), [(0, 0, 1)]);
    assert_eq!(f.fetch("a", 10), [(1, 1, 5)]);
    assert_eq!(f.fetch("a", 10), [(2, 2, 1)]);
}

#[test]
fn offsets_that_compaction_removed_are_archived() {
    let mut f = Fixture::new(3, 10);
    f.fetch("a", 30);
    f.commit("a", 0, 29, Release);
    f.log = vec![batch(10, 19), batch(40, 49)];
    assert_eq!(f.fetch("a", 100), [(10, 19, 2), (40, 49, 1)]);
    assert_eq!(f.write(true), state(10, 20, &[(20, 29, Archived, 1), (30, 39, Archived, 0)]));
    f.commit("a", 10, 19, Accept);
    f.commit("a", 40, 49, Gap);
    f.partition.archive_gap(50..60);
    assert_eq!(f.write(true), state(60, 0, &[]));
    // A gap that is longer than the span does not hold back the batch after it.
    f.log = vec![batch(1 << 40, 1 << 40)];
    assert_eq!(f.fetch("a", 1), [(1 << 40, 1 << 40, 1)]);
}

#[test]
fn aborted_batches_are_archived_and_not_counted() {
    let mut f = Fixture::new(4, 10);
    f.log[0].aborted = true;
    f.log[2].aborted = true;
    assert_eq!(f.fetch("a", 20), [(10, 19, 1), (30, 39, 1)]);
    assert_eq!(f.write(true), state(10, 10, &[(20, 29, Archived, 0)]));
}

#[test]
fn the_start_offset_follows_the_log_start_offset() {
    let mut f = Fixture::new(4, 10);
    f.fetch("a", 20);
    f.commit("a", 0, 4, Release);
    f.partition.advance_log_start(12);
    assert_eq!(f.partition.start_offset(), 12);
    assert_eq!(f.send("a", &[ack(5, 14, &[Accept])]).unwrap().counts, [0, 3, 0, 0, 0]);
    assert_eq!(f.write(true), state(15, 0, &[]));
    f.partition.advance_log_start(35);
    assert_eq!(f.partition.deadline(), None);
    assert_eq!(f.fetch("a", 10), [(35, 39, 1)]);
}

#[test]
fn a_cancelled_acquisition_is_not_an_attempt() {
    let mut f = Fixture::new(1, 10);
    let acquired = [AcquiredRange { first_offset: 0, last_offset: 9, delivery_count: 1 }];
    f.fetch("a", 10);
    f.partition.cancel_acquisition("a", &acquired);
    assert!(f.partition.is_idle());
    assert_eq!(f.fetch("b", 10), [(0, 9, 1)]);
    f.partition.cancel_acquisition("a", &acquired);
    assert_eq!(f.fetch("a", 10), []);
}
