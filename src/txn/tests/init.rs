//! InitProducerId: epochs, retries and fencing.

use super::*;
use crate::Protocol::{V1, V2};
use crate::entry::EPOCH_MAX;
use kq_base::types::ErrorCode::{ConcurrentTransactions, InvalidRequest, InvalidTransactionTimeout, ProducerFenced};

#[test]
fn each_new_instance_gets_the_next_epoch() {
    let mut f = Fixture::new();
    assert_eq!(f.submit(init(None)), producer(PID, 0));
    assert_eq!(f.records(), [stored(ID, empty())]);
    assert_eq!(f.submit(Command::Init { timeout_ms: 5, current: None }), producer(PID, 1));
    assert_eq!(f.submit_as("other", init(None)), producer(PID + 1, 0));
    f.fail_over();
    assert_eq!(f.describe().timeout_ms, 5);
    assert_eq!(f.submit(init(None)), producer(PID, 2));
}

#[test]
fn the_current_epoch_is_raised_the_previous_is_a_retry_and_others_are_fenced() {
    let mut f = Fixture::at_epoch(4);
    assert_eq!(f.submit(init(Some((PID, 4)))), producer(PID, 5));
    for _ in 0..2 {
        assert_eq!(f.submit(init(Some((PID, 4)))), producer(PID, 5));
    }
    for other in [(PID, 3), (PID, 6), (PID + 7, 5), (PID + 7, 4)] {
        f.check_refused(init(Some(other)), ProducerFenced);
    }
    // The epoch before that of a new instance belongs to the instance that it fenced.
    assert_eq!(f.submit(init(None)), producer(PID, 6));
    f.check_refused(init(Some((PID, 5))), ProducerFenced);
    f.check_refused(init(Some((PID, 4))), ProducerFenced);
}

#[test]
fn a_producer_whose_id_is_unknown_starts_again() {
    let mut f = Fixture::new();
    for _ in 0..2 {
        assert_eq!(f.submit(init(Some((7, 3)))), producer(PID, 0));
    }
}

#[test]
fn an_ongoing_transaction_is_aborted_and_the_new_producer_has_the_old_epoch_plus_two() {
    for (level, marker_protocol) in [(0, V1), (1, V1), (2, V2)] {
        let mut f = Fixture::ongoing(4, V1);
        f.level = level;
        assert_eq!(f.submit(init(None)), Reply::Refused(ConcurrentTransactions));
        f.check_refused(init(None), ConcurrentTransactions);
        assert_eq!(f.write_markers(), markers(5, false, marker_protocol));
        assert_eq!(f.submit(init(None)), producer(PID, 6));
        for protocol in PROTOCOLS {
            f.check_refused(add((PID, 4), &[0], protocol), ProducerFenced);
            f.check_refused(commit((PID, 4), protocol), ProducerFenced);
            f.check_refused(abort((PID, 5), protocol), ProducerFenced);
        }
        f.check_refused(init(Some((PID, 4))), ProducerFenced);
    }
}

#[test]
fn a_fenced_producer_cannot_abort_the_transaction_of_its_successor() {
    Fixture::ongoing(4, V2).check_refused(init(Some((PID, 3))), ProducerFenced);
}

#[test]
fn a_decision_is_never_changed() {
    for protocol in PROTOCOLS {
        let mut f = Fixture::ongoing(4, protocol);
        f.submit(commit((PID, 4), protocol));
        f.check_refused(init(None), ConcurrentTransactions);
        f.check_refused(init(Some((PID, 4))), ConcurrentTransactions);
        assert!(f.write_markers().commit);
    }
}

#[test]
fn invalid_requests_are_refused() {
    let mut f = Fixture::at_epoch(0);
    for command in [init(None), add((PID, 0), &[0], V1), commit((PID, 0), V1), Command::Describe] {
        assert_eq!(f.submit_as("", command), Reply::Refused(InvalidRequest));
    }
    f.check_refused(init(Some((PID, -1))), InvalidRequest);
    f.check_refused(init(Some((-1, 0))), InvalidRequest);
    for timeout_ms in [i32::MIN, 0, 900_001] {
        f.check_refused(Command::Init { timeout_ms, current: None }, InvalidTransactionTimeout);
    }
    assert_eq!(f.submit(Command::Init { timeout_ms: 1, current: None }), producer(PID, 1));
    assert_eq!(f.submit(Command::Init { timeout_ms: 900_000, current: None }), producer(PID, 2));
}

#[test]
fn only_a_new_id_needs_a_producer_id() {
    let mut f = Fixture::at_epoch(0);
    f.producer_ids = Range::default();
    assert_eq!(f.submit_as("other", init(None)), Reply::Refused(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(f.submit_as("other", Command::Describe), Reply::Refused(ErrorCode::TransactionalIdNotFound));
    assert_eq!(f.submit(init(None)), producer(PID, 1));
}

#[test]
fn a_retry_is_recognized_after_a_failover() {
    let mut aborted = Fixture::ongoing(4, V2);
    assert_eq!(aborted.submit(init(Some((PID, 4)))), Reply::Refused(ConcurrentTransactions));
    aborted.fail_over();
    aborted.write_markers();
    for (mut f, current, expected) in [
        (Fixture::at_epoch(4), (PID, 4), producer(PID, 5)),
        (Fixture::at_epoch(EPOCH_MAX), (PID, EPOCH_MAX), producer(PID + 1, 0)),
        (Fixture::new(), (7, 3), producer(PID, 0)),
        (aborted, (PID, 4), producer(PID, 5)),
    ] {
        for _ in 0..3 {
            f.fail_over();
            assert_eq!(f.submit(init(Some(current))), expected);
        }
        f.fail_over();
        f.check_refused(init(Some((current.0, current.1 - 1))), ProducerFenced);
    }
}

#[test]
fn a_failover_revives_no_fenced_producer() {
    let mut f = Fixture::at_epoch(4);
    assert_eq!(f.submit(init(Some((PID, 4)))), producer(PID, 5));
    assert_eq!(f.submit(init(None)), producer(PID, 6));
    f.fail_over();
    f.check_refused(init(Some((PID, 4))), ProducerFenced);
    f.check_refused(init(Some((PID, 5))), ProducerFenced);

    // The producer has used its new epoch, so it has received the response.
    assert_eq!(f.submit(init(Some((PID, 6)))), producer(PID, 7));
    assert_eq!(f.submit(add((PID, 7), &[0], V1)), added(1));
    f.fail_over();
    f.check_refused(init(Some((PID, 6))), ProducerFenced);
}
