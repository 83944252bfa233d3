//! Transaction timeouts and the expiry of transactional ids.

use super::*;
use crate::Protocol::{V1, V2};
use kq_base::types::ErrorCode::ProducerFenced;

const TIMEOUT: Millis = TIMEOUT_MS as Millis;

#[test]
fn the_timeout_runs_from_the_first_partition_and_survives_a_failover() {
    let mut f = Fixture::at_epoch(4);
    f.advance(500);
    assert_eq!(f.shard.deadline(), None);
    f.submit(add((PID, 4), &[0], V2));
    f.advance(TIMEOUT - 1);
    f.submit(add((PID, 4), &[1], V2));
    assert_eq!(f.shard.deadline(), Some(START + 500 + TIMEOUT));
    f.fail_over();
    assert_eq!(f.shard.deadline(), Some(START + 500 + TIMEOUT));
    f.advance(1);
    assert_eq!((f.write_markers(), f.shard.deadline()), (markers(5, false, V2), None));
}

#[test]
fn a_start_time_in_the_future_does_not_extend_the_timeout() {
    let mut f = Fixture::ongoing(4, V2);
    f.now = 0;
    f.fail_over();
    assert_eq!(f.shard.deadline(), Some(TIMEOUT));
}

#[test]
fn the_abort_raises_the_epoch_and_follows_the_level_whatever_the_client_uses() {
    for (level, marker_protocol) in [(0, V1), (1, V1), (2, V2)] {
        for protocol in PROTOCOLS {
            let mut f = Fixture::ongoing(4, protocol);
            f.level = level;
            f.advance(TIMEOUT);
            f.check_refused(commit((PID, 4), protocol), ProducerFenced);
            assert_eq!(f.write_markers(), markers(5, false, marker_protocol));
            f.check_refused(commit((PID, 4), protocol), ProducerFenced);
            f.check_refused(add((PID, 4), &[0], protocol), ProducerFenced);
            let recovered = if level == 2 { producer(PID, 5) } else { Reply::Refused(ProducerFenced) };
            assert_eq!(f.submit(init(Some((PID, 4)))), recovered);
        }
    }
}

#[test]
fn an_ended_transaction_leaves_no_timer_and_others_keep_theirs() {
    let mut f = Fixture::ongoing(4, V1);
    f.advance(10);
    f.submit_as("other", init(None));
    f.submit_as("other", add((PID + 1, 0), &[0], V1));
    f.submit(commit((PID, 4), V1));
    assert_eq!(f.shard.deadline(), Some(START + 10 + TIMEOUT));
    f.advance(TIMEOUT);
    let decided: Vec<_> = f.markers.iter().map(|markers| (markers.producer_id, markers.commit)).collect();
    assert_eq!((decided, f.shard.deadline()), (vec![(PID, true), (PID + 1, false)], None));
}

#[test]
fn only_ids_without_an_open_transaction_expire() {
    let mut f = Fixture::new();
    for state in &State::ALL[..6] {
        f.log.push(stored(state.name(), Metadata { state: *state, ..empty() }).encode());
    }
    f.fail_over();
    f.now += f.settings.id_expiration_ms - 1;
    f.run(Shard::expire);
    assert_eq!(f.shard.len(), 6);
    f.now += 1;
    f.run(Shard::expire);
    for _ in 0..2 {
        let left: Vec<State> = f.shard.list().map(|description| description.state).collect();
        assert_eq!(left, [State::Ongoing, State::PrepareAbort, State::PrepareCommit]);
        f.fail_over();
    }
}

#[test]
fn every_change_postpones_the_expiry() {
    let mut f = Fixture::at_epoch(4);
    f.advance(f.settings.id_expiration_ms);
    f.submit(init(None));
    f.run(Shard::expire);
    assert!(!f.shard.is_empty());
    f.advance(f.settings.id_expiration_ms);
    f.run(Shard::expire);
    assert_eq!(f.submit(add((PID, 5), &[0], V2)), Reply::Refused(ErrorCode::InvalidProducerIdMapping));
}
