//! EndTxn with both protocols, markers, and failover while they are written.

use super::*;
use crate::Protocol::{V1, V2};
use kq_base::types::ErrorCode::{ConcurrentTransactions, InvalidTxnState, ProducerFenced};

fn end(producer: Producer, is_commit: bool, protocol: Protocol) -> Command {
    if is_commit { commit(producer, protocol) } else { abort(producer, protocol) }
}

#[test]
fn the_first_protocol_keeps_the_epoch_and_accepts_only_the_same_result_again() {
    for is_commit in [true, false] {
        let mut f = Fixture::ongoing(4, V1);
        assert_eq!(f.submit(end((PID, 4), is_commit, V1)), producer(PID, 4));
        f.check_refused(end((PID, 4), is_commit, V1), ConcurrentTransactions);
        f.check_refused(end((PID, 4), !is_commit, V1), InvalidTxnState);
        assert_eq!(f.write_markers(), markers(4, is_commit, V1));
        // A retry writes the same state again, so that a deposed coordinator cannot answer it.
        let records = f.log.len();
        let state = f.describe();
        assert_eq!(f.submit(end((PID, 4), is_commit, V1)), producer(PID, 4));
        assert_eq!((f.log.len(), f.describe()), (records + 1, state));
        f.check_refused(end((PID, 4), !is_commit, V1), InvalidTxnState);
        // No epoch was bumped, so the one before belongs to a fenced producer.
        for protocol in PROTOCOLS {
            f.check_refused(end((PID, 3), is_commit, protocol), ProducerFenced);
        }
        Fixture::at_epoch(4).check_refused(end((PID, 4), is_commit, V1), InvalidTxnState);
    }
}

#[test]
fn the_second_protocol_bumps_the_epoch_once_also_across_a_failover() {
    for (is_commit, opposite) in [(true, InvalidTxnState), (false, ProducerFenced)] {
        let mut f = Fixture::ongoing(4, V2);
        assert_eq!(f.submit(end((PID, 4), is_commit, V2)), producer(PID, 5));
        f.fail_over();
        f.check_refused(end((PID, 4), is_commit, V2), ConcurrentTransactions);
        f.check_refused(end((PID, 4), !is_commit, V2), opposite);
        f.check_refused(abort((PID, 5), V2), ConcurrentTransactions);
        assert_eq!(f.write_markers(), markers(5, is_commit, V2));
        f.fail_over();
        f.check_unchanged(end((PID, 4), is_commit, V2), producer(PID, 5));
        f.check_refused(end((PID, 4), !is_commit, V2), opposite);
        f.check_refused(end((PID, 3), is_commit, V2), ProducerFenced);
        f.check_refused(end((PID, 4), is_commit, V1), ProducerFenced);
    }
}

#[test]
fn a_late_request_cannot_end_the_next_transaction_of_the_second_protocol() {
    let mut f = Fixture::ongoing(4, V2);
    f.submit(commit((PID, 4), V2));
    f.write_markers();
    assert_eq!(f.submit(add((PID, 5), &[0], V2)), added(1));
    f.check_refused(commit((PID, 4), V2), ProducerFenced);
    f.check_refused(abort((PID, 4), V2), ProducerFenced);
}

#[test]
fn with_nothing_open_the_second_protocol_can_abort_but_not_commit() {
    let mut f = Fixture::at_epoch(4);
    f.check_refused(abort((PID, 3), V2), ProducerFenced);
    for epoch in [4, 5] {
        f.advance(10);
        f.check_refused(commit((PID, epoch), V2), InvalidTxnState);
        assert_eq!(f.submit(abort((PID, epoch), V2)), producer(PID, epoch + 1));
        assert_eq!(f.write_markers(), Markers { partitions: Vec::new(), ..markers(epoch + 1, false, V2) });
        let Description { state, start_time, .. } = f.describe();
        assert_eq!((state, start_time), (State::CompleteAbort, f.now));
    }
}

#[test]
fn only_the_last_marker_completes_and_the_missing_ones_are_described() {
    let mut f = Fixture::ongoing(4, V2);
    f.submit(commit((PID, 4), V2));
    let only = |index| Markers { partitions: topic_partitions(&[index]), ..markers(5, true, V2) };
    for written in [only(1), only(1), markers(4, true, V2), markers(5, false, V2)] {
        f.run(|shard, cx| shard.markers_written(cx, &written));
        let Description { state, partitions, .. } = f.describe();
        assert_eq!((state, partitions), (State::PrepareCommit, topic_partitions(&[0])));
    }
    let description = Description { partitions: Vec::new(), ..f.describe() };
    assert_eq!(f.shard.list().collect::<Vec<_>>(), [description]);
    for _ in 0..2 {
        f.run(|shard, cx| shard.markers_written(cx, &only(0)));
    }
    assert_eq!(f.logged_states(), [State::Empty, State::Ongoing, State::PrepareCommit, State::CompleteCommit]);
}

#[test]
fn a_new_coordinator_sends_all_markers_again_until_complete_is_stored() {
    for (protocol, epoch, is_commit) in [(V1, 4, true), (V1, 4, false), (V2, 5, true), (V2, 5, false)] {
        for written in [&[][..], &[0][..], &[0, 1][..]] {
            let mut f = Fixture::ongoing(4, protocol);
            f.submit(end((PID, 4), is_commit, protocol));
            let all = markers(epoch, is_commit, protocol);
            let prepared = f.log.len();
            let part = Markers { partitions: topic_partitions(written), ..all.clone() };
            f.run(|shard, cx| shard.markers_written(cx, &part));
            f.log.truncate(prepared);
            f.fail_over();
            assert_eq!(f.write_markers(), all);
            f.fail_over();
            assert!(f.markers.is_empty() && f.describe().state.is_complete());
        }
    }
}

#[test]
fn after_a_commit_without_a_response_the_log_decides_whether_an_abort_succeeds() {
    for (protocol, epoch) in [(V1, 4), (V2, 5)] {
        let mut f = Fixture::ongoing(4, protocol);
        f.submit(commit((PID, 4), protocol));
        f.fail_over();
        f.check_refused(abort((PID, 4), protocol), InvalidTxnState);
        f.log.pop();
        f.fail_over();
        assert_eq!(f.submit(abort((PID, 4), protocol)), producer(PID, epoch));
        assert_eq!(f.write_markers(), markers(epoch, false, protocol));
    }
}
