//! Back-off, the group's delay, key order, and the window that they share.

use super::*;
use crate::state::combine;

const OFF: WaitSettings = WaitSettings { backoff_ms: 0, backoff_max_ms: 0, delay_ms: 0, orders_by_key: false };
const BACKOFF: WaitSettings = WaitSettings { backoff_ms: 1_000, backoff_max_ms: 3_000, ..OFF };

fn fixture(batches: i64, size: i64, waits: WaitSettings) -> Fixture {
    let mut f = Fixture::new(batches, size);
    f.partition.configure(0, waits);
    f
}

fn scan(f: &mut Fixture, end: Offset, written_at: Millis, keys: Option<Vec<(Offset, u64)>>) {
    f.partition.observe_log_end(f.now, end);
    let scan = f.partition.next_scan(0..end, 1_000).unwrap();
    f.partition.complete_scan(&scan, vec![ScannedBatch { end, written_at, keys }]);
}

fn poll(f: &mut Fixture, after_ms: Millis) -> Vec<Delivered> {
    f.wait(after_ms);
    f.partition.admit(f.now, &f.settings);
    f.fetch("a", 1_000)
}

#[test]
fn the_backoff_doubles_up_to_its_maximum_and_starts_again_after_a_load() {
    let mut f = fixture(1, 1, BACKOFF);
    poll(&mut f, 0);
    for (count, wait_ms) in [(2, 1_000), (3, 2_000), (4, 3_000)] {
        let stored = f.commit("a", 0, 0, Release);
        if count == 3 {
            f.wait(500);
            f.load(&stored);
            f.partition.configure(f.now, BACKOFF);
        }
        assert!(poll(&mut f, wait_ms - 1).is_empty());
        assert!(!f.partition.is_idle() && f.partition.deadline().is_some());
        assert_eq!(poll(&mut f, wait_ms / 5 + 1), [(0, 0, count)]);
    }
}

#[test]
fn one_record_waits_while_a_million_finish_with_mixed_counts() {
    let mut f = fixture(1_001, 1_000, WaitSettings { backoff_ms: 1, backoff_max_ms: Millis::MAX, ..OFF });
    let waits = f.partition.waits;
    let first = state(0, 999, &[(0, 0, Available, 30), (1, 999, ACCEPTED, 1)]);
    f.load(&first);
    f.partition.configure(0, waits);
    let mut stored = first.batches;
    for at in (1..=1_000).map(|index| index * 1_000) {
        assert_eq!(poll(&mut f, 0), [(at, at + 999, 1)]);
        stored = combine(&stored, &f.commit("a", at, at + 499, Accept).batches, 0);
        let release = f.commit("a", at + 500, at + 999, Release);
        stored = combine(&stored, &release.batches, 0);
        f.wait(1);
        assert_eq!(f.fetch("a", 500), [(at + 500, at + 999, 2)]);
        stored = combine(&stored, &f.commit("a", at + 500, at + 999, Reject).batches, 0);
        assert_eq!(combine(&stored, &release.batches, 0), stored, "a late write changes nothing");
        assert_eq!((f.partition.ranges.iter().count(), stored.len()), (2, 3));
    }
    assert_eq!(f.partition.delivery_complete_count(), 1_000_999);
    f.partition.archive_gap(1..1 << 40);
    assert_eq!(f.write(true).delivery_complete_count, i32::MAX);
}

#[test]
fn a_full_window_pauses_only_first_deliveries() {
    let mut f = fixture(5, 1_000, BACKOFF);
    f.partition.set_budget(Budget { records: 1_000, backlog_bytes: 0 });
    for at in [0, 1_000, 2_000] {
        assert_eq!(poll(&mut f, 0), [(at, at + 999, 1)]);
        f.commit("a", at, at + 999, Release);
    }
    assert!(poll(&mut f, 0).is_empty() && f.partition.is_paused(&f.settings));
    assert_eq!(poll(&mut f, 1_200), [(0, 999, 2)]);
    f.commit("a", 0, 999, Release);
    f.partition.configure(f.now, OFF);
    assert_eq!(poll(&mut f, 0), [(0, 999, 3)]);
}

#[test]
fn a_key_is_free_once_its_final_state_is_stored() {
    let mut f = fixture(1, 4, WaitSettings { orders_by_key: true, ..OFF });
    assert!(poll(&mut f, 0).is_empty());
    scan(&mut f, 4, 0, Some(vec![(0, 7), (1, 7), (2, 7)]));
    assert_eq!(poll(&mut f, 0), [(0, 0, 1), (3, 3, 1)]);
    assert_eq!(f.partition.waits().unwrap().worst_key, Some((0, 2)));
    let (id, _) = f.begin("a", 0, 0, Accept);
    f.partition.advance_log_start(1);
    f.partition.complete_write(0, id, false);
    assert!(poll(&mut f, 0).is_empty());
    f.commit("a", 0, 0, Accept);
    assert_eq!(poll(&mut f, 0), [(1, 1, 1)]);
}

#[test]
fn an_unreadable_batch_goes_one_record_at_a_time() {
    let mut f = fixture(1, 3, WaitSettings { orders_by_key: true, ..OFF });
    scan(&mut f, 3, 0, None);
    for at in 0..3 {
        assert_eq!(poll(&mut f, 0), [(at, at, 1)]);
        f.commit("a", at, at, Accept);
    }
}

#[test]
fn the_delay_counts_from_the_timestamp_unless_that_is_in_the_future() {
    let mut f = fixture(2, 1, WaitSettings { delay_ms: 1_000, ..OFF });
    f.wait(500);
    scan(&mut f, 1, 100, Some(Vec::new()));
    scan(&mut f, 2, 99_000, Some(Vec::new()));
    assert!(poll(&mut f, 599).is_empty());
    assert_eq!(poll(&mut f, 1), [(0, 0, 1)]);
    assert_eq!(f.partition.deadline(), Some(1_500));
    assert_eq!(poll(&mut f, 400), [(1, 1, 1)]);
}

/// Admits the records below `end`, whose keys are `key_of` their offsets, as far as the limits allow.
fn admit_all(f: &mut Fixture, end: Offset, key_of: impl Fn(Offset) -> u64) {
    f.partition.admit(f.now, &f.settings);
    while let Some(scan) = f.partition.next_scan(0..end, 8_192) {
        let keys = Some(scan.offsets.clone().map(|offset| (offset, key_of(offset))).collect());
        f.partition.complete_scan(&scan, vec![ScannedBatch { end: scan.offsets.end, written_at: 0, keys }]);
        f.partition.admit(f.now, &f.settings);
    }
}

#[test]
fn the_backlog_of_a_key_stops_no_other_within_the_memory_limit() {
    for (backlog, is_passed) in [(2_000_000, true), (2_200_000, false)] {
        let mut f = fixture(1, backlog + 1, WaitSettings { orders_by_key: true, ..OFF });
        admit_all(&mut f, backlog + 1, |offset| u64::from(offset == backlog));
        assert_eq!(
            (poll(&mut f, 0).contains(&(backlog, backlog, 1)), !f.partition.is_paused(&f.settings)),
            (is_passed, is_passed)
        );
    }
}

#[test]
fn a_backlog_that_alternates_with_finished_records_stays_within_the_stored_state() {
    const END: Offset = 100_000;
    let mut f = fixture(1, END, WaitSettings { orders_by_key: true, ..OFF });
    let key_of = |offset: Offset| if offset % 2 == 0 { 0 } else { offset.unsigned_abs() % 2_000 };
    admit_all(&mut f, END, key_of);
    f.limits.mode = AcquireMode::RecordLimit;
    assert_eq!(f.fetch("slow", 1), [(0, 0, 1)]);
    let mut stored = Vec::new();
    while let acquired @ [_, ..] = poll(&mut f, 0).as_slice() {
        f.send("a", &acquired.iter().map(|range| ack(range.0, range.1, &[Accept])).collect::<Vec<_>>()).unwrap();
        stored = combine(&stored, &f.write(true).batches, 0);
        admit_all(&mut f, END, key_of);
    }
    assert!((25_000..35_000).contains(&stored.len()) && f.partition.is_paused(&f.settings), "{}", stored.len());
    f.commit("slow", 0, 0, Accept);
    assert_eq!(poll(&mut f, 0), [(2, 2, 1)]);
}
