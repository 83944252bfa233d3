//! Producers with `acks=1` that are ahead of the disk or of the followers.

use super::world::Hold;
use super::*;
use kq_step::Channel;

/// The smallest window of unsynced bytes, with default settings.
const FLOOR_BYTES: usize = 100 * (8 << 10);
/// How long a stop waits for its successors, with default settings.
const STOP_DEADLINE_MS: Millis = 3_000;

fn send_value(world: &mut World, conn: ConnId, topic: &str, value: &str) {
    let request = ProduceRequest { acks: 1, ..world.produce_request((-1, -1), topic, value) };
    world.send(conn, 9, &request);
}

/// Runs for a moment, far less than any timeout, and returns the offsets that were acknowledged.
fn acknowledged_offsets(world: &mut World, conn: ConnId) -> Vec<Offset> {
    world.run(100, |_| false);

    let mut offsets = Vec::new();
    while world.has_reply(conn) {
        offsets.push(world.reply(conn, ProduceRequest::KEY, true, |body| {
            let response = ProduceResponse::read(body, 9).expect("a response");
            let partition = &response.responses[0].partition_responses[0];
            assert_eq!(partition.error_code, 0);
            partition.base_offset
        }));
    }
    offsets
}

fn send_commit(world: &mut World, conn: ConnId, metadata: &str) {
    let committed_metadata = Some(metadata.into());
    let partitions = vec![OffsetCommitRequestPartition { committed_metadata, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "light".into(), partitions, ..Default::default() }];
    world.send(conn, 8, &OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() });
}

#[test]
fn only_the_bulk_connection_waits_for_unsynced_bytes() {
    const BATCHES: Offset = 30;
    const VALUE_BYTES: usize = 100_000;
    let world = &mut World::new(&[1]);
    assert!(world.run(1_000, |world| world.is_ready(1)));
    assert_eq!(world.create(1, "bulk", 1, 1), ErrorCode::None);
    assert_eq!(world.create(1, "light", 1, 1), ErrorCode::None);
    world.commit(1, "g", "light", 0);

    world.hold(Hold::Syncs(1));
    let bulk = world.connect(1);
    let value = "x".repeat(VALUE_BYTES);
    for _ in 0..BATCHES {
        send_value(world, bulk, "bulk", &value);
    }
    let mut offsets = acknowledged_offsets(world, bulk);
    assert_eq!(offsets.len(), FLOOR_BYTES.div_ceil(VALUE_BYTES));

    let light = world.connect(1);
    send_value(world, light, "light", "a");
    assert_eq!(acknowledged_offsets(world, light), [0]);

    // The response to a commit needs a sync, so only the disk shows its append.
    send_commit(world, light, "beside the bulk load");
    assert!(acknowledged_offsets(world, bulk).is_empty());
    assert!(world.disk(1).has_value("beside the bulk load"));

    world.release();
    offsets.extend(acknowledged_offsets(world, bulk));
    assert_eq!(offsets, (0..BATCHES).collect::<Vec<_>>());
}

#[test]
fn a_request_that_waits_for_the_window_is_refused_once_its_leader_is_cut_off() {
    let world = &mut cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    IDS.into_iter().filter(|id| *id != leader).for_each(|id| world.kill(id));

    world.hold(Hold::Syncs(leader));
    let conn = world.connect(leader);
    let value = "x".repeat(FLOOR_BYTES);
    for _ in 0..2 {
        let request = ProduceRequest { acks: 1, timeout_ms: 30_000, ..world.produce_request((-1, -1), "t", &value) };
        world.send(conn, 9, &request);
    }
    assert_eq!(acknowledged_offsets(world, conn), [0]);

    assert!(world.run(20_000, |world| world.has_reply(conn)), "{:#?}", world.log_lines);
    let code = world.reply(conn, ProduceRequest::KEY, true, |body| {
        ProduceResponse::read(body, 9).expect("a response").responses[0].partition_responses[0].error_code
    });
    assert_eq!(code, ErrorCode::NotLeaderOrFollower as i16);
}

#[test]
fn rule_34_a_stop_proceeds_after_its_deadline_and_the_acknowledged_tail_is_set_aside() {
    const TAIL: &str = "only on the old leader";
    let world = &mut cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let follower = IDS.into_iter().find(|id| *id != leader).expect("another node");
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));

    // The fetches that already wait at the leader may take one more record.
    world.hold(Hold::RequestsTo(leader, Channel::Fetch));
    let conn = world.connect(leader);
    for (offset, value) in [(1, "b"), (2, TAIL)] {
        send_value(world, conn, "t", value);
        assert_eq!(acknowledged_offsets(world, conn), [offset]);
    }

    let started_at = world.now;
    world.stop(leader);
    let stop_ms = world.now - started_at;
    assert!((STOP_DEADLINE_MS..2 * STOP_DEADLINE_MS).contains(&stop_ms), "it took {stop_ms} ms");
    assert!(world.log_lines.iter().any(|line| line.contains("stopping although")), "{:#?}", world.log_lines);

    world.release();
    let (successor, _) = world.await_leader(follower, "t", 2);
    assert!(world.produce(successor, "t", "c").is_ok());
    assert!(!world.disk(successor).has_value(TAIL));

    world.start(leader);
    world.await_leader(follower, "t", 3);
    assert!(world.disk(leader).has_set_aside(TAIL), "{:#?}", world.log_lines);
}

#[test]
fn rule_34_the_tail_of_the_last_broker_to_stop_is_set_aside_if_the_others_start_first() {
    const TAIL: &str = "only on the old leader";
    let world = &mut cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let followers: Vec<NodeId> = IDS.into_iter().filter(|id| *id != leader).collect();
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));

    world.hold(Hold::RequestsTo(leader, Channel::Fetch));
    let conn = world.connect(leader);
    for (offset, value) in [(1, "b"), (2, TAIL)] {
        send_value(world, conn, "t", value);
        assert_eq!(acknowledged_offsets(world, conn), [offset]);
    }

    // No controller is left to record the leader's stop.
    followers.iter().for_each(|id| world.stop(*id));
    world.stop(leader);
    world.release();
    followers.iter().for_each(|id| world.start(*id));
    world.run(30_000, |_| false);
    let (successor, _) = world.await_leader(followers[0], "t", 2);
    assert!(world.produce(successor, "t", "c").is_ok());

    world.start(leader);
    world.await_leader(successor, "t", 3);
    assert!(world.disk(leader).has_set_aside(TAIL), "{:#?}", world.log_lines);
}

#[test]
fn a_draining_broker_acknowledges_only_committed_records_until_the_drain_lapses() {
    let world = &mut cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    let conn = world.connect(leader);
    let send_ahead = |world: &mut World, value: &str| {
        world.hold(Hold::RequestsTo(leader, Channel::Fetch));
        send_value(world, conn, "t", value);
        acknowledged_offsets(world, conn)
    };
    assert_eq!(send_ahead(world, "a"), [0]);

    world.step(leader, kq_step::Input::Drain);
    assert!(send_ahead(world, "b").is_empty());
    assert_eq!(world.node(leader).status().undrained_records(), 1);
    world.release();
    assert_eq!(acknowledged_offsets(world, conn), [1]);
    assert_eq!(world.node(leader).status().undrained_records(), 0);

    world.run(90_000, |_| false);
    assert_eq!(send_ahead(world, "c"), [2]);
}
