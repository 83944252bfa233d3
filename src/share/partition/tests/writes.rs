//! Loading, state writes and dead letters.

use super::*;
use crate::partition::dead_letters::DEAD_LETTER_RANGES_IN_FLIGHT_MAX;

#[test]
fn a_reset_offset_is_stored_before_delivery() {
    let mut f = Fixture::new(2, 10);
    f.partition = SharePartition::load(&ShareState { state_epoch: 3, ..state(-1, -1, &[]) }, 7, 15, &SETTINGS);
    assert_eq!(f.write(false), ShareState { state_epoch: 3, leader_epoch: 7, ..state(15, 0, &[]) });
    assert_eq!(f.fetch("a", 10), []);
    f.wait(100);
    f.write(true);
    assert_eq!(f.fetch("a", 10), [(15, 19, 1)]);
}

#[test]
fn offsets_without_stored_state_are_undelivered() {
    let mut f = Fixture::new(4, 10);
    f.fetch("a", 30);
    assert!(!f.partition.needs_write());
    f.commit("a", 0, 9, Accept);
    let stored = f.commit("a", 20, 29, Accept);
    assert_eq!(stored, state(10, 10, &[(20, 29, ACCEPTED, 1)]));
    f.load(&stored);
    assert!(f.partition.is_idle());
    assert_eq!(f.fetch("b", 100), [(10, 19, 1), (30, 39, 1)]);
}

#[test]
fn a_failed_write_returns_the_records_to_their_holder() {
    let mut f = Fixture::new(1, 10);
    f.fetch("a", 10);
    let (id, _) = f.begin("a", 0, 9, Release);
    assert_eq!(f.fetch("b", 10), []);
    f.partition.complete_write(0, id, false);
    assert_eq!(f.fetch("b", 10), []);
    let (id, _) = f.begin("a", 0, 9, Accept);
    // Neither the lock's timer nor the end of the share session affects a pending acknowledgement.
    assert_eq!(f.wait(30_000), 0);
    f.partition.release_member(f.now, "a", &SETTINGS);
    assert_eq!(f.fetch("b", 10), []);
    f.partition.complete_write(f.now, id, false);
    assert_eq!(f.wait(0), 10);
    assert_eq!(f.fetch("b", 10), [(0, 9, 2)]);
}

#[test]
fn an_expiry_stands_and_is_written_again_with_backoff() {
    let mut f = Fixture::new(1, 10);
    f.fetch("a", 10);
    f.wait(30_000);
    for backoff_ms in [100, 200, 400] {
        assert_eq!(f.write(false), state(0, 0, &[(0, 9, Available, 1)]));
        assert_eq!(f.partition.next_fetch_offset(&SETTINGS), Some(0));
        assert!(!f.partition.needs_write() && !f.partition.is_idle());
        assert_eq!(f.partition.deadline(), Some(f.now + backoff_ms));
        f.wait(backoff_ms);
    }
    f.write(true);
    assert!(f.partition.is_idle());
}

#[test]
fn overlapping_writes_are_followed_by_an_exact_summary() {
    let mut f = Fixture::new(2, 10);
    f.fetch("a", 20);
    let (first, written) = f.begin("a", 0, 9, Accept);
    assert_eq!(written, state(10, 0, &[]));
    let (second, written) = f.begin("a", 10, 19, Accept);
    assert_eq!(written, state(0, 10, &[(10, 19, ACCEPTED, 1)]));
    f.partition.complete_write(0, second, true);
    assert!(!f.partition.needs_write());
    assert_eq!(f.partition.start_offset(), 0);
    f.partition.complete_write(0, first, true);
    assert_eq!(f.write(true), state(20, 0, &[]));
    assert!(f.partition.is_idle());
}

#[test]
fn records_are_archived_after_their_dead_letters() {
    let mut f = Fixture::new(1, 10);
    f.settings.dead_letters = true;
    f.fetch("a", 10);
    let (id, stored) = f.begin("a", 0, 9, Reject);
    assert_eq!(stored, state(0, 0, &[(0, 9, Archiving, 1)]));
    assert_eq!(f.partition.take_dead_letters(), None);
    f.partition.complete_write(0, id, true);
    let range = DeadLetterRange { first_offset: 0, last_offset: 9, delivery_count: 1, rejected: true };
    assert_eq!(f.partition.take_dead_letters(), Some(range));
    assert_eq!(f.partition.take_dead_letters(), None);
    f.partition.complete_dead_letters(0, range, false);
    assert_eq!(f.partition.take_dead_letters(), None);
    f.wait(100);
    assert_eq!(f.partition.take_dead_letters(), Some(range));
    // The next leader resumes, even after the records have been deleted.
    f.load(&stored);
    f.partition.advance_log_start(10);
    assert_eq!(f.partition.take_dead_letters(), Some(range));
    f.partition.complete_dead_letters(f.now, range, true);
    assert_eq!(f.write(true).start_offset, 10);
}

#[test]
fn an_exhausted_record_becomes_a_dead_letter_once_that_is_stored() {
    let mut f = Fixture::new(1, 1);
    f.settings.dead_letters = true;
    f.load(&state(0, 0, &[(0, 0, Available, 4)]));
    f.fetch("a", 1);
    f.wait(30_000);
    f.write(false);
    f.wait(100);
    assert_eq!(f.partition.take_dead_letters(), None);
    f.write(true);
    let range = DeadLetterRange { first_offset: 0, last_offset: 0, delivery_count: 5, rejected: false };
    assert_eq!(f.partition.take_dead_letters(), Some(range));
}

#[test]
fn dead_letters_in_flight_are_limited() {
    let mut f = Fixture::new(1, 100);
    f.settings.dead_letters = true;
    f.fetch("a", 100);
    f.send("a", &[ack(0, 99, &[Reject, Accept].repeat(50))]).unwrap();
    f.write(true);
    assert_eq!(std::iter::from_fn(|| f.partition.take_dead_letters()).count(), DEAD_LETTER_RANGES_IN_FLIGHT_MAX);
}
