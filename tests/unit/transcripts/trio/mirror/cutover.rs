//! Promotion, failover and fail-back.

use super::pair::{Network, Pair, SYNC_MS, request, start_cluster};
use super::requests::{self, batch, delete_records, delete_topic, grow, leader, write, write_batch};
use crate::trio::IDS;
use crate::trio::transactions::consumer::fetch;
use crate::trio::transactions::producer::{Producer, find_coordinator};
use crate::trio::world::{Hold, World};
use kq::api::alter_mirror::MirrorAction;
use kq::api::metadata::Metadata;
use kq_base::types::{ErrorCode, Offset};
use kq_step::Channel;
use kq_txn::Protocol;

/// Writes to `t` as producer 0 in epoch 0, as the first producer of any cluster does.
fn write_as_first_producer(world: &mut World, sequence: i32, value: &str) -> Result<Offset, ErrorCode> {
    let mut builder = batch(world, &[("k", value)]);
    builder.set_producer(0, 0, sequence);
    write_batch(world, ("t", 0), builder)
}

/// Promotes the mirror while `meanwhile` is called every 100 ms, and returns the reason of the refusal.
#[track_caller]
fn refusal(pair: &mut Pair, mut meanwhile: impl FnMut(&mut Pair)) -> String {
    pair.act(MirrorAction::Promote, &[]);
    let refusal = pair.until(|pair| {
        meanwhile(pair);
        pair.status().promotion_refusal
    });
    assert_eq!(pair.topic("t").expect("a topic").state, "mirroring");
    assert_eq!(write(&mut pair.target, "t", "early"), Err(ErrorCode::PolicyViolation));
    refusal.into()
}

#[test]
fn a_topic_is_read_only_until_it_is_stopped() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.network = Network::Silent;
    for (action, state) in
        [(MirrorAction::Pause, "paused"), (MirrorAction::Resume, "mirroring"), (MirrorAction::Promote, "promoting")]
    {
        pair.act(action, &["t"]);
        pair.target.power_cycle(&[1]);
        assert_eq!(pair.topic("t").expect("a topic").state, state);
        assert_eq!(write(&mut pair.target, "t", "x"), Err(ErrorCode::PolicyViolation));
        assert_eq!(delete_records(&mut pair.target, 1), Err(ErrorCode::PolicyViolation));
        assert_eq!(grow(&mut pair.target, 2), Err(ErrorCode::PolicyViolation));
        assert_eq!(pair.alter(&request(MirrorAction::Delete)), Err(ErrorCode::PolicyViolation));
    }
    pair.cut_over(MirrorAction::Failover);
    pair.act(MirrorAction::Delete, &[]);
    assert!(pair.mirrors().is_empty());
    assert_eq!(write(&mut pair.target, "t", "b"), Ok(1));
    assert_eq!((delete_records(&mut pair.target, 1), grow(&mut pair.target, 2)), (Ok(()), Ok(())));
}

#[test]
fn a_promotion_copies_the_last_records_and_offsets() {
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    pair.update(&[("sync.interval.ms", "3600000")]);
    pair.run(SYNC_MS);
    pair.write(&["b", "c"]);
    pair.source.commit(1, "g", "t", 3);
    pair.cut_over(MirrorAction::Promote);
    assert_eq!((pair.partition().copied_offset, pair.target.committed(1, "g", "t")), (3, 3));
    assert_eq!(write(&mut pair.target, "t", "d"), Ok(3));
    assert_eq!(pair.copy().text(), "0:a 1:b 2:c 3:d");
    assert_eq!(pair.status().state, "stopped");
}

#[test]
fn topics_are_promoted_one_at_a_time() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.source.create_on("u", &[1], &[]);
    pair.await_copy("u");
    pair.act(MirrorAction::Promote, &["t"]);
    pair.until(|pair| {
        write(&mut pair.source, "u", "busy").expect("an accepted record");
        pair.topic("t").filter(|topic| topic.state == "stopped")
    });
    assert_eq!(write(&mut pair.target, "t", "b"), Ok(1));
    assert_eq!(write(&mut pair.target, "u", "early"), Err(ErrorCode::PolicyViolation));
    pair.await_copy("u");
    // A promoted topic belongs to the target, and does not come back from the source.
    delete_topic(&mut pair.target, "t");
    pair.run(SYNC_MS);
    assert_eq!(requests::topic(&mut pair.target, "t"), None);
}

#[test]
fn a_promotion_is_refused_while_the_source_is_unreachable() {
    for network in [Network::Refusing, Network::Silent] {
        let mut pair = Pair::mirroring(&[1], &["a"]);
        pair.network = network;
        refusal(&mut pair, |_| {});
        pair.network = Network::Up;
        pair.cut_over(MirrorAction::Promote);
        assert_eq!(pair.status().promotion_refusal, None);
    }
}

#[test]
fn a_promotion_is_refused_while_the_source_grows() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let reason = refusal(&mut pair, |pair| pair.write(&["more"]));
    assert!(reason.contains("t-0"), "{reason}");
    pair.await_copy("t");
}

#[test]
fn a_promotion_is_refused_while_a_transaction_is_open() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    let mut producer = Producer::new(&mut pair.source, "x", Protocol::V2);
    producer.write_first(&mut pair.source, (1, "t"), "b");
    let reason = refusal(&mut pair, |_| {});
    assert!(reason.contains("transaction"), "{reason}");
    producer.commit(&mut pair.source);
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(fetch(&mut pair.target, (1, "t"), 0).values, ["a", "b"]);
}

#[test]
fn a_promotion_does_not_miss_a_new_partition_or_topic() {
    for (topic, partition) in [("t", 1), ("u", 0)] {
        let mut pair = Pair::mirroring(&[1], &["a"]);
        pair.act(MirrorAction::Promote, &[]);
        pair.run(200);
        match topic {
            "t" => assert_eq!(grow(&mut pair.source, 2), Ok(())),
            _ => pair.source.create_on(topic, &[1], &[]),
        }
        let late = batch(&pair.source, &[("k", "late")]);
        assert_eq!(write_batch(&mut pair.source, (topic, partition), late), Ok(0));
        pair.until(|pair| pair.status().promotion_refusal);
        pair.run(SYNC_MS);
        pair.cut_over(MirrorAction::Promote);
        assert_eq!(requests::log(&mut pair.target, topic, partition).expect("a log").text(), "0:late");
    }
}

#[test]
fn a_source_that_grows_after_the_promotion_is_reported() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.cut_over(MirrorAction::Promote);
    pair.run(SYNC_MS);
    assert!(pair.status().warnings.is_empty());
    pair.write(&["forgotten"]);
    pair.until(|pair| pair.status().warnings.pop());
    pair.until(|pair| (pair.partition().source_end_offset == 2).then_some(()));
    assert_eq!(pair.copy().text(), "0:a");
}

#[test]
fn a_topic_that_the_source_has_hidden_for_a_while_is_promoted() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.rewrite::<Metadata>(|response| response.topics.clear());
    pair.await_failure("t");
    pair.write(&["b"]);

    pair.end_rewrites();
    pair.await_state("t", "mirroring");
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(pair.copy().text(), "0:a 1:b");
}

#[test]
fn a_failover_needs_no_source_and_reports_the_last_known_lag() {
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    pair.fall_behind(2);
    pair.write(&["b"]);
    pair.source.commit(1, "g", "t", 4);
    pair.run(SYNC_MS);
    pair.network = Network::Silent;
    let started_at = pair.target.now;
    pair.cut_over(MirrorAction::Failover);
    assert!(pair.target.now - started_at < 5_000, "it took {} ms", pair.target.now - started_at);
    let status = pair.partition();
    assert_eq!((status.copied_offset, status.source_end_offset), (2, 4));
    assert_eq!(pair.target.committed(1, "g", "t"), 2);
    assert_eq!(write(&mut pair.target, "t", "c"), Ok(2));
    // A response that was on its way comes too late.
    pair.write(&["lost", "lost"]);
    pair.end_rewrites();
    pair.network = Network::Up;
    pair.run(SYNC_MS);
    assert_eq!(pair.copy().text(), "0:a 1:b 2:c");
}

/// Until a follower has fetched from a new leader, it may have more records, and bring them back if it is elected.
#[test]
fn a_failover_waits_until_the_isr_has_confirmed_a_new_leaders_end() {
    let mut pair = Pair::mirroring(&IDS, &["a"]);
    pair.run(SYNC_MS);
    IDS.into_iter().for_each(|id| pair.target.hold(Hold::RequestsTo(id, Channel::Fetch)));
    let former = leader(&mut pair.target, "t", 0).expect("a leader");
    pair.target.stop(former);
    pair.until(|pair| leader(&mut pair.target, "t", 0));
    pair.act(MirrorAction::Failover, &[]);
    pair.run(2_000);
    assert_eq!(pair.topic("t").expect("a topic").state, "stopping");
    pair.target.release();
    pair.await_state("t", "stopped");
    assert_eq!(pair.partition().copied_offset, 1);
}

/// Cuts the power of all nodes after each append of the cutover, to any log on any node.
#[test]
fn a_cutover_survives_a_crash_at_each_step() {
    for action in [MirrorAction::Promote, MirrorAction::Failover] {
        for appends in 1.. {
            let mut pair = Pair::between(start_cluster(&[1], "", 2), start_cluster(&IDS, "", 3));
            pair.source.create_on("t", &[1], &[]);
            pair.create(&[("replication.factor", "3")]);
            assert_eq!(write_as_first_producer(&mut pair.source, 0, "a"), Ok(0));
            // The transaction must not get the first producer's id.
            pair.source.producer_id(1);
            let mut producer = Producer::new(&mut pair.source, "x", Protocol::V2);
            producer.write_first(&mut pair.source, (1, "t"), "aborted");
            let mut end = 2;
            if action == MirrorAction::Promote {
                producer.abort(&mut pair.source);
                end += 1;
            }
            pair.source.commit(1, "g", "t", 1);
            pair.run(SYNC_MS);
            pair.target.appends_left = Some(appends);
            let conn = pair.target.connect(1);
            pair.target.send(conn, 0, &request(action));
            for _ in 0..100 {
                if pair.target.appends_left != Some(0) {
                    pair.run(100);
                }
            }
            let is_complete = pair.target.appends_left.take() != Some(0);
            pair.target.power_cycle(&IDS);
            pair.cut_over(action);
            pair.target.await_leader(1, "t", 3);
            assert_eq!(pair.partition().copied_offset, end, "{action:?} after {appends}");
            assert_eq!(write_as_first_producer(&mut pair.target, 0, "b"), Ok(3), "{action:?} after {appends}");
            assert_eq!(pair.target.committed(1, "g", "t"), 1, "{action:?} after {appends}");
            pair.run(1_000);
            for replica in IDS {
                assert_eq!(fetch(&mut pair.target, (replica, "t"), 0).values, ["a", "b"], "{action:?} after {appends}");
            }
            if is_complete {
                assert!(appends > 9, "the cutover has only {appends} appends");
                break;
            }
        }
    }
}

#[test]
fn the_sources_producers_are_forgotten_on_every_replica_and_in_every_replay() {
    let disruptions: [fn(&mut World); 4] = [
        |_| {},
        |world| world.power_cycle(&IDS),
        |world| {
            IDS.into_iter().for_each(|id| world.stop(id));
            IDS.into_iter().for_each(|id| world.start(id));
        },
        |world| {
            let first = leader(world, "t", 0).expect("a leader");
            world.stop(first);
            world.start(first);
        },
    ];
    for disrupt in disruptions {
        let mut pair = Pair::mirroring(&IDS, &[]);
        for sequence in 0..3 {
            assert_eq!(write_as_first_producer(&mut pair.source, sequence, "old"), Ok(sequence.into()));
        }
        pair.cut_over(MirrorAction::Promote);
        for sequence in 0..3 {
            disrupt(&mut pair.target);
            pair.target.await_ready(&IDS);
            pair.target.await_leader(1, "t", 3);
            // The second request is a retry.
            for _ in 0..2 {
                assert_eq!(write_as_first_producer(&mut pair.target, sequence, "new"), Ok(3 + Offset::from(sequence)));
            }
        }
        assert_eq!(pair.copy().text(), "0:old 1:old 2:old 3:new 4:new 5:new");
    }
}

#[test]
fn a_replica_that_is_down_during_the_cutover_forgets_the_sources_producers() {
    for (is_emptied, is_clean) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut pair = Pair::mirroring(&IDS, &[]);
        assert_eq!(write_as_first_producer(&mut pair.source, 0, "old"), Ok(0));
        pair.await_copy("t");
        if is_emptied {
            assert_eq!(delete_records(&mut pair.source, 1), Ok(()));
        }
        pair.run(SYNC_MS);
        let preferred = leader(&mut pair.target, "t", 0).expect("a leader");
        if is_clean {
            pair.target.stop(preferred)
        } else {
            pair.target.kill(preferred)
        }
        pair.run(15_000);
        pair.cut_over(MirrorAction::Promote);
        pair.target.start(preferred);
        pair.run(15_000);
        let interim = leader(&mut pair.target, "t", 0).expect("a leader");
        pair.target.stop(interim);
        assert_eq!(leader(&mut pair.target, "t", 0), Some(preferred));
        assert_eq!(write_as_first_producer(&mut pair.target, 0, "new"), Ok(1), "{is_emptied} {is_clean}");
    }
}

#[test]
fn a_transactional_id_starts_anew_in_the_target() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut pair = Pair::mirroring(&[1], &[]);
        // Its epoch at the source is above the one that it gets in the target.
        Producer::new(&mut pair.source, "x", protocol);
        let old = Producer::new(&mut pair.source, "x", protocol);
        old.write_first(&mut pair.source, (1, "t"), "in doubt");
        pair.await_copy("t");
        pair.cut_over(MirrorAction::Failover);
        find_coordinator(&mut pair.target, "x");
        pair.run(1_000);
        assert_eq!(old.describe(&mut pair.target), Err(ErrorCode::TransactionalIdNotFound));
        let mut new = Producer::new(&mut pair.target, "x", protocol);
        assert!(new.id == old.id && new.epoch < old.epoch);
        assert_eq!(new.write_first(&mut pair.target, (1, "t"), "again"), 2);
        new.commit(&mut pair.target);
        assert_eq!(fetch(&mut pair.target, (1, "t"), 0).values, ["again"]);
    }
}

#[test]
fn fail_back_is_a_mirror_in_reverse() {
    let mut pair = Pair::mirroring(&[1], &[]);
    assert_eq!(write_as_first_producer(&mut pair.source, 0, "a"), Ok(0));
    pair.await_copy("t");
    pair.network = Network::Refusing;
    pair.write(&["tail"]);
    pair.cut_over(MirrorAction::Failover);
    assert_eq!(pair.partition().copied_offset, 1, "the operator saves the source's records from here on");
    assert_eq!(write_as_first_producer(&mut pair.target, 0, "b"), Ok(1));
    pair.target.commit(1, "g", "t", 2);
    delete_topic(&mut pair.source, "t");

    let mut back = Pair::between(pair.target, pair.source);
    back.create(&[]);
    back.await_copy("t");
    back.cut_over(MirrorAction::Promote);
    assert_eq!(write_as_first_producer(&mut back.target, 0, "c"), Ok(2));
    assert_eq!((back.copy().text().as_str(), back.target.committed(1, "g", "t")), ("0:a 1:b 2:c", 2));
}
