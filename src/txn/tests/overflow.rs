//! The change to a new producer id when the epochs run out.

use super::*;
use crate::Protocol::{V1, V2};
use crate::entry::EPOCH_MAX;
use crate::shard::ABORT_BACKOFF_MS;
use kq_base::types::ErrorCode::{ConcurrentTransactions, CoordinatorLoadInProgress, ProducerFenced};

const OLD: Producer = (PID, EPOCH_MAX);
const NEW: Producer = (PID + 1, 0);

#[test]
fn initialization_at_the_last_epoch_gives_a_new_producer_id() {
    let mut f = Fixture::at_epoch(EPOCH_MAX - 1);
    for _ in 0..2 {
        assert_eq!(f.submit(init(Some((PID, EPOCH_MAX - 1)))), producer(PID, EPOCH_MAX));
    }
    for _ in 0..2 {
        assert_eq!(f.submit(init(Some(OLD))), producer(PID + 1, 0));
    }
    let mut f = Fixture::at_epoch(EPOCH_MAX);
    assert_eq!(f.submit(init(None)), producer(PID + 1, 0));
    f.check_refused(init(Some(OLD)), ProducerFenced);
}

#[test]
fn markers_carry_the_old_id_and_the_response_the_new_one_also_across_a_failover() {
    for (command, is_commit) in [(commit(OLD, V2), true), (abort(OLD, V2), false)] {
        let mut f = Fixture::ongoing(EPOCH_MAX, V2);
        assert_eq!(f.submit(command.clone()), producer(PID + 1, 0));
        f.fail_over();
        f.check_refused(command.clone(), ConcurrentTransactions);
        f.check_refused(abort(NEW, V2), ConcurrentTransactions);
        assert_eq!(f.write_markers(), markers(i16::MAX, is_commit, V2));
        f.fail_over();
        f.check_unchanged(command, producer(PID + 1, 0));
        f.check_refused(add(OLD, &[0], V2), ErrorCode::InvalidProducerIdMapping);
        assert_eq!(f.submit(add(NEW, &[0], V2)), added(1));
        assert_eq!(f.submit(commit(NEW, V2)), producer(PID + 1, 1));
    }
}

#[test]
fn a_request_with_the_new_id_waits_for_the_markers_of_the_old_one() {
    let mut f = Fixture::ongoing(EPOCH_MAX, V2);
    f.submit(commit(OLD, V2));
    let token = f.send(ID, add(NEW, &[2], V2));
    f.check_refused(add(OLD, &[3], V2), ProducerFenced);
    f.check_refused(add((PID, i16::MAX), &[3], V2), ProducerFenced);
    f.write_markers();
    assert_eq!(f.replies[&token], added(1));
    let Description { producer_id, epoch, partitions, .. } = f.describe();
    assert_eq!(((producer_id, epoch), partitions), (NEW, topic_partitions(&[2])));
}

#[test]
fn a_timeout_at_the_last_epoch_waits_for_a_producer_id() {
    let mut f = Fixture::ongoing(EPOCH_MAX, V2);
    let producer_ids = std::mem::take(&mut f.producer_ids);
    f.check_refused(commit(OLD, V2), CoordinatorLoadInProgress);
    f.check_refused(init(None), CoordinatorLoadInProgress);
    f.advance(Millis::from(TIMEOUT_MS));
    assert_eq!((f.describe().state, f.shard.deadline()), (State::Ongoing, Some(f.now + ABORT_BACKOFF_MS)));
    f.producer_ids = producer_ids;
    f.advance(ABORT_BACKOFF_MS);
    assert_eq!(f.write_markers(), markers(i16::MAX, false, V2));
    f.check_refused(commit(OLD, V2), ProducerFenced);
    f.check_unchanged(abort(OLD, V2), producer(PID + 1, 0));
    assert_eq!(f.submit(init(Some(OLD))), producer(PID + 1, 0));
}

#[test]
fn no_client_can_use_the_epoch_that_is_kept_for_fencing() {
    let mut f = Fixture::ongoing(EPOCH_MAX, V1);
    f.level = 1;
    assert_eq!(f.submit(init(None)), Reply::Refused(ConcurrentTransactions));
    assert_eq!(f.write_markers(), markers(i16::MAX, false, V1));
    let reserved = (PID, i16::MAX);
    for command in [add(reserved, &[0], V1), abort(reserved, V2), init(Some(reserved)), init(Some(OLD))] {
        f.check_refused(command, ProducerFenced);
    }
    assert_eq!(f.submit(init(None)), producer(PID + 1, 0));
}
