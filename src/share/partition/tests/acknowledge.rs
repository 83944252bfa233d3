//! Acknowledgements, renewals and the end of locks.

use super::*;

#[test]
fn each_type_has_its_state() {
    let mut f = Fixture::new(1, 10);
    f.fetch("a", 10);
    let acknowledged = f.send("a", &[ack(0, 5, &[Accept, Release, Gap, Reject, Accept, Renew])]).unwrap();
    assert_eq!(acknowledged.counts, [1, 2, 1, 1, 1]);
    assert_eq!(f.write(true), state(1, 3, &[(1, 1, Available, 1), (2, 3, Archived, 1), (4, 4, ACCEPTED, 1)]));
    assert_eq!((f.partition.start_offset(), f.partition.delivery_complete_count()), (1, 3));
    assert_eq!(f.fetch("b", 10), [(1, 1, 2)]);
}

#[test]
fn malformed_acknowledgements_are_invalid_requests() {
    let mut f = Fixture::new(2, 10);
    f.fetch("a", 10);
    let cases = [
        vec![ack(3, 2, &[Accept])],
        vec![ack(Offset::MIN, Offset::MAX, &[Accept, Accept])],
        vec![ack(0, Offset::MAX, &[Accept, Accept])],
        vec![ack(4, 5, &[Accept]), ack(0, 1, &[Accept])],
        vec![ack(0, 4, &[Accept]), ack(4, 5, &[Accept])],
        vec![ack(0, 0, &[])],
        vec![ack(0, 2, &[Accept, Accept])],
        vec![AcknowledgementBatch { first_offset: 0, last_offset: 0, types: vec![5] }],
        vec![ack(5, 10, &[Accept])],
        vec![ack(0, 4, &[Accept]), ack(10, Offset::MAX, &[Accept])],
    ];
    for batches in cases {
        assert_eq!(f.send("a", &batches), Err(ErrorCode::InvalidRequest), "{batches:?}");
    }
    assert!(!f.partition.needs_write());
    let error = validate_acknowledgements(&[ack(0, 0, &[Renew])], false).unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidRequest);
}

#[test]
fn only_the_holder_acknowledges_and_an_error_changes_nothing() {
    let mut f = Fixture::new(2, 10);
    let invalid = Err(ErrorCode::InvalidRecordState);
    assert_eq!(f.send("a", &[ack(0, 0, &[Accept])]), invalid);
    f.fetch("a", 10);
    f.fetch("b", 10);
    assert_eq!(f.send("a", &[ack(0, 4, &[Accept]), ack(9, 10, &[Accept])]), invalid);
    let (id, _) = f.begin("a", 0, 4, Accept);
    assert_eq!(f.send("a", &[ack(0, 4, &[Accept])]), invalid);
    f.partition.complete_write(0, id, true);
    assert_eq!(f.send("a", &[ack(0, 4, &[Accept])]), Ok(Acknowledged::default()));
    f.commit("b", 10, 14, Accept);
    assert_eq!(f.send("b", &[ack(10, 14, &[Accept])]), invalid);
    f.now = 30_000;
    assert_eq!(f.send("a", &[ack(5, 9, &[Accept])]), invalid);
}

#[test]
fn a_renewal_restarts_the_lock_and_writes_nothing() {
    let mut f = Fixture::new(1, 10);
    f.fetch("a", 10);
    f.wait(20_000);
    assert_eq!(f.send("a", &[ack(0, 3, &[Renew])]).unwrap().write, None);
    assert!(!f.partition.needs_write());
    f.settings.renew_enabled = false;
    assert_eq!(f.send("a", &[ack(4, 5, &[Accept, Renew])]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(f.wait(10_000), 6);
    assert_eq!(f.partition.deadline(), Some(50_000));
    assert_eq!(f.commit("a", 0, 3, Release), state(0, 0, &[(0, 9, Available, 1)]));
}

#[test]
fn an_uncounted_member_uses_an_attempt_only_by_releasing() {
    let member = format!("{}a", crate::UNCOUNTED_MEMBER_PREFIX);
    let mut f = Fixture::new(1, 1);
    for count in 1..=5 {
        assert_eq!(f.fetch(&member, 1), [(0, 0, count)]);
        f.partition.release_member(f.now, &member, &SETTINGS);
        assert_eq!(f.fetch(&member, 1), [(0, 0, count)]);
        assert_eq!(f.wait(30_000), 1);
        assert_eq!(f.fetch(&member, 1), [(0, 0, count)]);
        f.commit(&member, 0, 0, Release);
    }
    assert_eq!(f.fetch(&member, 1), []);
}

#[test]
fn expired_locks_and_closed_sessions_use_up_attempts() {
    let mut f = Fixture::new(1, 1);
    for count in 1..=5 {
        assert_eq!(f.fetch("a", 1), [(0, 0, count)]);
        f.partition.release_member(f.now, "b", &SETTINGS);
        assert_eq!(f.wait(29_999), 0);
        assert_eq!(f.fetch("b", 1), []);
        if count % 2 == 0 {
            f.partition.release_member(f.now, "a", &SETTINGS);
        } else {
            assert_eq!(f.wait(1), 1);
        }
    }
    assert_eq!(f.fetch("a", 1), []);
    assert_eq!(f.write(true), state(1, 0, &[]));
}
