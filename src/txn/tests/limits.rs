//! The limits on ids, partitions, record sizes and waiting requests.

use super::*;
use crate::ID_BYTES_MAX;
use crate::Protocol::{V1, V2};
use crate::entry::{EPOCH_MAX, TRANSACTION_PARTITIONS_MAX};
use crate::shard::{EXPIRED_IDS_MAX, SHARD_ID_BYTES_MAX, SHARD_IDS_MAX};
use crate::waiting::WAITING_ADDS_MAX;
use kq_base::types::ErrorCode::PolicyViolation;

#[test]
fn an_id_must_fit_the_record_key() {
    let mut f = Fixture::new();
    let longest = "x".repeat(ID_BYTES_MAX);
    assert_eq!(f.submit_as(&format!("{longest}x"), init(None)), Reply::Refused(ErrorCode::InvalidRequest));
    assert_eq!(f.submit_as(&longest, init(None)), producer(PID, 0));
    assert_eq!(f.records()[0].transactional_id, longest);
    f.record_bytes_max = 1_000;
    assert_eq!(f.submit_as(&"y".repeat(990), init(None)), Reply::Refused(PolicyViolation));
}

#[test]
fn a_full_shard_serves_its_ids_and_takes_new_ones_after_an_expiry() {
    for (count, length) in [(SHARD_IDS_MAX, 8), (SHARD_ID_BYTES_MAX / 16_384, 16_384)] {
        let mut f = Fixture::new();
        let id = |number: usize| format!("{number:08}{}", "x".repeat(length - 8));
        for number in 1..count {
            f.shard.replay(stored(&id(number), empty()));
        }
        assert_eq!(f.submit_as(&id(0), init(None)), producer(PID, 0));
        assert_eq!(f.submit(init(None)), Reply::Refused(PolicyViolation));
        assert_eq!(f.submit_as(&id(0), init(None)), producer(PID, 1));
        f.now += f.settings.id_expiration_ms;
        f.run(Shard::expire);
        assert_eq!(f.shard.len(), count.saturating_sub(EXPIRED_IDS_MAX));
        assert_eq!(f.submit(init(None)), producer(PID + 1, 0));
    }
}

#[test]
fn too_many_partitions_are_refused_together() {
    let mut f = Fixture::at_epoch(0);
    let indexes: Vec<Partition> = (0..).take(TRANSACTION_PARTITIONS_MAX + 1).collect();
    let (most, rest) = indexes.split_at(TRANSACTION_PARTITIONS_MAX - 1);
    assert_eq!(f.submit(add((PID, 0), most, V1)), added(most.len()));
    f.check_refused(add((PID, 0), rest, V1), PolicyViolation);
    assert_eq!(f.submit(add((PID, 0), &rest[..1], V1)), added(1));
    f.submit(commit((PID, 0), V1));
    f.fail_over();
    assert_eq!(f.write_markers().partitions.len(), TRANSACTION_PARTITIONS_MAX);
}

/// The fixture checks the size of every record. The largest is a Prepare record with all tagged fields.
#[test]
fn the_prepare_record_of_the_largest_accepted_transaction_fits() {
    for (level, record_bytes_max) in (0..=2).flat_map(|level| (200..240).map(move |bytes| (level, bytes))) {
        let mut f = Fixture::at_epoch(EPOCH_MAX - 1);
        f.level = level;
        f.record_bytes_max = record_bytes_max;
        f.submit(abort((PID, EPOCH_MAX - 1), V2));
        f.write_markers();
        let refusal = (0..100).find_map(|index: Partition| {
            let partitions = vec![(format!("topic-{}", index / 10), index)];
            let reply = f.submit(Command::Add(AddPartitions { partitions, ..request((PID, EPOCH_MAX), &[], V2) }));
            (reply != added(1)).then_some(reply)
        });
        assert_eq!(refusal, Some(Reply::Refused(PolicyViolation)));
        assert_eq!(f.submit(commit((PID, EPOCH_MAX), V2)), producer(PID + 1, 0));
        assert!(f.write_markers().partitions.len() > 10);
    }
}

#[test]
fn the_number_of_waiting_requests_is_bounded() {
    let mut f = Fixture::ongoing(4, V1);
    f.submit(commit((PID, 4), V1));
    let tokens: Vec<Token> = (0..WAITING_ADDS_MAX).map(|_| f.send(ID, add((PID, 4), &[0], V1))).collect();
    f.check_refused(add((PID, 4), &[0], V1), ErrorCode::ConcurrentTransactions);
    f.write_markers();
    assert!(tokens.iter().all(|token| f.replies[token] == added(1)));
}
