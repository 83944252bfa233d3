//! Adding and verifying partitions, and waiting for the previous transaction.

use super::*;
use crate::Protocol::{V1, V2};
use kq_base::types::ErrorCode::{
    ConcurrentTransactions, InvalidProducerIdMapping, ProducerFenced, TransactionAbortable,
};

#[test]
fn partitions_that_are_already_in_the_transaction_need_no_write() {
    for protocol in PROTOCOLS {
        let mut f = Fixture::ongoing(4, protocol);
        f.check_unchanged(add((PID, 4), &[1, 0, 1], protocol), added(3));
        f.advance(10);
        assert_eq!(f.submit(add((PID, 4), &[2, 1, 2], protocol)), added(3));
        f.fail_over();
        let Description { state, start_time, partitions, .. } = f.describe();
        assert_eq!((state, start_time, partitions), (State::Ongoing, START, topic_partitions(&[0, 1, 2])));
    }
}

#[test]
fn the_producer_id_and_epoch_must_match() {
    let mut f = Fixture::ongoing(4, V1);
    for (other, code) in
        [((PID + 1, 4), InvalidProducerIdMapping), ((PID, 3), ProducerFenced), ((PID, 5), ProducerFenced)]
    {
        f.check_refused(verify(other, &[0]), code);
        for protocol in PROTOCOLS {
            f.check_refused(add(other, &[2], protocol), code);
            f.check_refused(commit(other, protocol), code);
        }
    }
    for command in [add((PID, 4), &[0], V1), verify((PID, 4), &[0]), commit((PID, 4), V2)] {
        assert_eq!(f.submit_as("unknown", command), Reply::Refused(InvalidProducerIdMapping));
    }
}

#[test]
fn verification_answers_for_each_partition_and_never_waits() {
    let mut f = Fixture::ongoing(4, V1);
    f.check_unchanged(verify((PID, 4), &[2, 1]), Reply::Added(vec![TransactionAbortable, ErrorCode::None]));
    f.submit(commit((PID, 4), V1));
    f.check_refused(verify((PID, 4), &[1]), ConcurrentTransactions);
    f.write_markers();
    f.check_unchanged(verify((PID, 4), &[1]), Reply::Added(vec![TransactionAbortable]));
}

#[test]
fn the_next_transaction_begins_as_soon_as_the_previous_is_complete() {
    for (protocol, epoch) in [(V1, 4), (V2, 5)] {
        let mut f = Fixture::ongoing(4, protocol);
        assert_eq!(f.submit(commit((PID, 4), protocol)), producer(PID, epoch));
        let tokens = [1, 2, 3].map(|index| f.send(ID, add((PID, epoch), &[index], protocol)));
        f.advance(99);
        assert!(tokens.iter().all(|token| !f.replies.contains_key(token)));
        assert_eq!(f.write_markers(), markers(epoch, true, protocol));
        assert!(tokens.iter().all(|token| f.replies[token] == added(1)));
        assert_eq!(f.logged_states()[2..], [State::PrepareCommit, State::CompleteCommit, State::Ongoing]);
        assert_eq!(f.shard.deadline(), Some(START + 99 + Millis::from(TIMEOUT_MS)));
        f.fail_over();
        assert_eq!(f.describe().partitions, topic_partitions(&[1, 2, 3]));
    }
}

#[test]
fn a_request_that_has_waited_too_long_is_refused_and_adds_nothing() {
    let mut f = Fixture::ongoing(4, V2);
    f.submit(commit((PID, 4), V2));
    let early = f.send(ID, add((PID, 5), &[2], V2));
    f.advance(50);
    let late = f.send(ID, add((PID, 5), &[3], V2));
    f.advance(50);
    assert_eq!(f.replies[&early], Reply::Refused(ConcurrentTransactions));
    f.write_markers();
    assert_eq!(f.replies[&late], added(1));
    assert_eq!(f.describe().partitions, topic_partitions(&[3]));
}

#[test]
fn a_late_request_of_the_ended_transaction_does_not_join_the_next() {
    let mut f = Fixture::ongoing(4, V2);
    f.submit(abort((PID, 4), V2));
    f.check_refused(add((PID, 4), &[2], V2), ProducerFenced);
}

#[test]
fn waiting_can_be_turned_off() {
    let mut f = Fixture::ongoing(4, V1);
    f.settings.add_partitions_wait_ms = 0;
    f.submit(commit((PID, 4), V1));
    f.check_refused(add((PID, 4), &[2], V1), ConcurrentTransactions);
}

#[test]
fn abandoned_requests_are_forgotten() {
    let mut f = Fixture::ongoing(4, V1);
    f.submit(commit((PID, 4), V1));
    let token = f.send(ID, add((PID, 4), &[2], V1));
    assert_eq!(f.shard.abandon(), [token]);
    assert_eq!(f.shard.deadline(), None);
    f.write_markers();
    assert_eq!((f.describe().state, f.replies.get(&token)), (State::CompleteCommit, None));
}
