//! Idempotent producers with several batches in flight during leader changes. Batches must not be reordered, and a
//! sequence gap that is about to be filled must not be reported.

use super::*;

#[test]
fn a_first_batch_that_was_refused_as_too_early_is_not_overtaken() {
    // A producer sends several batches to the future leader. The first is rejected, and a later one must not be
    // accepted as the producer's first batch.
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let id = world.producer_id(1);
    let others: Vec<NodeId> = IDS.into_iter().filter(|other| *other != leader).collect();
    for other in &others {
        assert_eq!(world.produce_as((id, 0), *other, "t", "a"), Err(ErrorCode::NotLeaderOrFollower));
    }
    world.kill(leader);
    let (next, _) = world.await_leader(others[0], "t", 2);
    assert_eq!(world.produce_as((id, 1), next, "t", "b"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(world.produce_as((id, 0), next, "t", "a"), Ok(0));
    assert_eq!(world.produce_as((id, 1), next, "t", "b"), Ok(1));
}

#[test]
fn a_first_batch_that_arrived_before_its_topic_is_not_overtaken() {
    // The leader learns of a new topic slightly later than other nodes.
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)), "{:#?}", world.log_lines);
    let id = world.producer_id(1);
    assert_eq!(world.produce_as((id, 0), 1, "t", "a"), Err(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    assert_eq!(world.produce_as((id, 1), 1, "t", "b"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(world.produce_as((id, 0), 1, "t", "a"), Ok(0));
    assert_eq!(world.produce_as((id, 1), 1, "t", "b"), Ok(1));
}

#[test]
fn a_first_batch_that_went_to_the_previous_leader_is_not_overtaken() {
    // The client has meanwhile learned of a new leader and sent the next batch there. If that batch is accepted, Apache
    // Kafka's Java client drops the first one after two minutes.
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let id = world.producer_id(1);
    world.run(1_000, |_| false);
    assert_eq!(world.produce_as((id, 1), leader, "t", "b"), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(world.produce_as((id, 0), leader, "t", "a"), Ok(0));
    assert_eq!(world.produce_as((id, 1), leader, "t", "b"), Ok(1));
    // A producer id that this cluster did not allocate may start at any sequence number.
    assert_eq!(world.produce_as((1 << 40, 7), leader, "t", "c"), Ok(2));
    // The next leader applies the same rule.
    world.kill(leader);
    let left = IDS.into_iter().find(|id| *id != leader).expect("another node");
    let (next, _) = world.await_leader(left, "t", 2);
    let late = world.producer_id(next);
    world.run(1_000, |_| false);
    assert_eq!(world.produce_as((late, 3), next, "t", "x"), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(world.produce_as((id, 2), next, "t", "d"), Ok(3));
}

#[test]
fn a_leader_that_may_have_forgotten_a_producer_waits_for_its_first_batch() {
    // The producer id is older than the log, so its earlier batches may have been removed from it.
    let mut world = cluster();
    let id = world.producer_id(1);
    let silent = world.producer_id(1);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    // A producer that continues on a recreated topic keeps its sequence number.
    assert_eq!(world.produce_as((silent, 5), leader, "t", "a"), Ok(0), "there was no earlier leader");
    world.kill(leader);
    let left = IDS.into_iter().find(|id| *id != leader).expect("another node");
    let (next, _) = world.await_leader(left, "t", 2);
    assert_eq!(world.produce_as((id, 1), next, "t", "c"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(world.produce_as((id, 0), next, "t", "b"), Ok(1));
    assert_eq!(world.produce_as((id, 1), next, "t", "c"), Ok(2));
    assert_eq!(world.produce_as((silent, 6), next, "t", "d"), Ok(3));
    let late = world.producer_id(next);
    world.run(31_000, |_| false);
    assert_eq!(world.produce_as((late, 0), next, "t", "e"), Ok(4));
}

#[test]
fn the_wait_for_a_first_batch_counts_from_the_first_rejection() {
    // The first batch went to a dead host, and times out 30 s after it was sent.
    let mut world = cluster();
    let id = world.producer_id(1);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    world.kill(leader);
    let left = IDS.into_iter().find(|id| *id != leader).expect("another node");
    let (next, _) = world.await_leader(left, "t", 2);
    for ms in [10_000, 31_000] {
        world.run(ms, |_| false);
        assert_eq!(world.produce_as((id, 1), next, "t", "b"), Err(ErrorCode::NotEnoughReplicas));
    }
    // The producer's state may instead have expired, so the wait ends.
    world.run(5_000, |_| false);
    assert_eq!(world.produce_as((id, 1), next, "t", "b"), Ok(0));
}

#[test]
fn the_wait_for_a_first_batch_is_short_after_a_clean_stop_unless_a_replica_was_lost() {
    for is_one_lost in [false, true] {
        let mut world = cluster();
        let id = world.producer_id(1);
        assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
        let (mut leader, _) = world.await_leader(1, "t", 3);
        let other_than = |node: NodeId| IDS.into_iter().find(|id| *id != node).expect("another node");
        if is_one_lost {
            // The first batch may still wait for the lost process, although that has restarted and follows.
            world.kill(leader);
            world.await_leader(other_than(leader), "t", 2);
            world.start(leader);
            leader = world.await_leader(other_than(leader), "t", 3).0;
        }
        world.stop(leader);
        let (next, _) = world.await_leader(other_than(leader), "t", 2);

        for ms in [500, 1_900] {
            world.run(ms, |_| false);
            assert_eq!(world.produce_as((id, 1), next, "t", "b"), Err(ErrorCode::NotEnoughReplicas));
        }
        world.run(200, |_| false);
        let expected = if is_one_lost { Err(ErrorCode::NotEnoughReplicas) } else { Ok(0) };
        assert_eq!(world.produce_as((id, 1), next, "t", "b"), expected);
    }
}

#[test]
fn the_wait_for_a_first_batch_is_long_if_the_former_leader_is_no_replica() {
    let mut world = cluster();
    let id = world.producer_id(1);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    world.reassign("t", IDS.into_iter().filter(|id| *id != leader).collect());
    let (next, _) = world.await_leader(1, "t", 2);
    for _ in 0..3 {
        world.run(2_000, |_| false);
        assert_eq!(world.produce_as((id, 1), next, "t", "b"), Err(ErrorCode::NotEnoughReplicas));
    }
}

#[test]
fn a_batch_behind_a_refused_one_gets_a_retriable_error() {
    // "b" is in the log, but its response was lost. On a sequence gap error, librdkafka would resend it in a new epoch.
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let id = world.producer_id(1);
    let batches = (0..).zip(["a", "b", "c", "d", "e"]).collect::<Vec<_>>();
    let send = |world: &mut World, at, batches: &[(i32, &str)]| -> Vec<_> {
        batches.iter().map(|(sequence, value)| world.produce_as((id, *sequence), at, "t", value)).collect()
    };
    assert_eq!(send(&mut world, leader, &batches[..2]), [Ok(0), Ok(1)]);
    let others: Vec<NodeId> = IDS.into_iter().filter(|other| *other != leader).collect();
    for other in &others {
        assert_eq!(send(&mut world, *other, &batches[1..3]), [Err(ErrorCode::NotLeaderOrFollower); 2]);
    }
    world.kill(leader);
    let (next, _) = world.await_leader(others[0], "t", 2);
    assert_eq!(send(&mut world, next, &batches[3..]), [Err(ErrorCode::NotEnoughReplicas); 2]);
    assert_eq!(send(&mut world, next, &batches[1..]), [Ok(1), Ok(2), Ok(3), Ok(4)]);
    assert_eq!(world.consume(next, "t"), ["a", "b", "c", "d", "e"]);
}

#[test]
fn a_persistent_sequence_gap_is_reported() {
    let mut world = World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)), "{:#?}", world.log_lines);
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    let id = world.producer_id(1);
    assert_eq!(world.produce_as((id, 0), 1, "t", "a"), Ok(0));
    world.disk(1).is_full = true;
    assert_eq!(world.produce_as((id, 1), 1, "t", "b"), Err(ErrorCode::KafkaStorageError));
    world.disk(1).is_full = false;
    world.run(1_000, |_| false);
    assert_eq!(world.produce_as((id, 2), 1, "t", "c"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(world.produce_as((id, 2), 1, "t", "c"), Err(ErrorCode::OutOfOrderSequenceNumber));
}
