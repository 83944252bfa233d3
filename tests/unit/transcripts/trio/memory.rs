//! A node whose state fills its memory, or whose disk has only a part of its reserve left.

use super::world::call;
use super::*;
use kq::api::consumer_group_heartbeat::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest};
use kq::api::init_producer_id::InitProducerId;
use kq_base::limits::MemoryLimit;
use kq_base::monitoring::health::DirHealth;
use kq_base::types::DiskSpace;
use kq_step::Input;

const MINUTE_MS: Millis = 60_000;

/// One node with the topic `t`, whose state may take 10,000 bytes.
fn small_node() -> World {
    let mut world = World::new(&[1]);
    world.kill(1);
    world.memory_limit = MemoryLimit(30_000);
    world.start(1);
    assert!(world.run(10_000, |world| world.is_ready(1)));
    assert_eq!(world.create(1, "t", 1, 1), ErrorCode::None);
    world
}

/// The state is counted again only after a while.
fn measure(world: &mut World) {
    world.run(10, |_| false);
    world.step(1, Input::MemoryMeasured { bytes: 0, pools: Vec::new() });
}

fn init(world: &mut World, transactional_id: Option<&str>) -> (ErrorCode, ProducerId) {
    measure(world);
    let conn = world.connect(1);
    let now = world.now;
    world.node(1).step(now, Input::Accepted { conn, listener: 0, ip: [192, 0, 2, 7].into() }, &mut Vec::new());
    let transactional_id = transactional_id.map(Into::into);
    let request = InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..Default::default() };
    let response = call::<InitProducerId>(world, conn, 4, &request);
    (ErrorCode::from_code(response.error_code), response.producer_id)
}

/// Starts an idempotent producer, which always gets an ID. Returns the error of its first batch.
fn add_producer(world: &mut World) -> Option<ErrorCode> {
    let (code, id) = init(world, None);
    assert_eq!(code, ErrorCode::None);
    world.produce_as((id, 0), 1, "t", "a").err()
}

fn fill_with_producers(world: &mut World) {
    assert_eq!((0..100).find_map(|_| add_producer(world)), Some(ErrorCode::NotEnoughReplicas));
}

#[test]
fn idle_producers_make_room_after_ten_minutes() {
    let mut world = small_node();
    fill_with_producers(&mut world);

    let codes = [9, 1].map(|minutes| {
        world.run(minutes * MINUTE_MS, |_| false);
        measure(&mut world);
        world.run(11_000, |_| false);
        add_producer(&mut world)
    });
    assert_eq!(codes, [Some(ErrorCode::NotEnoughReplicas), None]);
}

#[test]
fn an_existing_producer_adds_partitions_while_new_ones_are_refused() {
    let mut world = small_node();
    assert_eq!(world.create(1, "u", 1, 1), ErrorCode::None);
    let early = init(&mut world, None).1;
    fill_with_producers(&mut world);

    let late = init(&mut world, None).1;
    let results = [late, early].map(|id| world.produce_as((id, 0), 1, "u", "a"));
    assert_eq!(results, [Err(ErrorCode::NotEnoughReplicas), Ok(0)]);
}

#[test]
fn only_new_transactional_ids_are_refused_and_health_names_their_client() {
    let mut world = small_node();
    let conn = world.connect(1);
    let find = FindCoordinatorRequest { key: "id-0".into(), key_type: 1, ..Default::default() };
    call::<FindCoordinator>(&mut world, conn, 3, &find);
    world.run(1_000, |_| false);

    let mut warnings = Vec::new();
    let refused = (0..100).find(|number| {
        let code = init(&mut world, Some(&format!("id-{number}"))).0;
        warnings.extend(world.node(1).status().problems().iter().map(|problem| problem.kind));
        code != ErrorCode::None
    });
    warnings.dedup();
    assert_eq!(warnings, ["memory_nearly_full", "memory_full"], "{refused:?}");
    let cause = world.node(1).status().problems().remove(0).cause;
    assert!(cause.starts_with("transactional IDs") && cause.ends_with("at 192.0.2.7"), "{cause}");

    let codes = [Some("new"), Some("id-0"), None].map(|id| init(&mut world, id).0);
    assert_eq!(codes, [ErrorCode::CoordinatorLoadInProgress, ErrorCode::None, ErrorCode::None]);
}

#[test]
fn an_existing_group_adds_offsets_until_the_last_step() {
    let mut world = small_node();
    assert_eq!(world.create(1, "wide", 200, 1), ErrorCode::None);
    world.commit(1, "g", "t", 1);
    let codes = [70, 150, 200, 150].map(|partitions| {
        measure(&mut world);
        world.commit_all_at(1, "g", "wide", partitions)
    });
    assert_eq!(codes, [ErrorCode::None, ErrorCode::None, ErrorCode::CoordinatorLoadInProgress, ErrorCode::None]);
}

#[test]
fn the_refusal_of_a_join_is_delayed_and_names_memory() {
    let mut world = small_node();
    assert_eq!(world.create(1, "wide", 70, 1), ErrorCode::None);
    world.commit(1, "g", "t", 1);
    assert_eq!(world.commit_all_at(1, "g", "wide", 70), ErrorCode::None);
    // Every partition of the offsets topic has time to load.
    world.run(1_000, |_| false);
    measure(&mut world);

    let join = ConsumerGroupHeartbeatRequest {
        group_id: "new".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let conn = world.connect(1);
    let began = world.now;
    let response = call::<ConsumerGroupHeartbeat>(&mut world, conn, 1, &join);
    let delay_ms = world.now - began;
    assert!((500..1_000).contains(&delay_ms), "{delay_ms}");
    assert_eq!(ErrorCode::from_code(response.error_code), ErrorCode::CoordinatorLoadInProgress);
    let message = "the broker has no memory for another group (hint: kq cluster health)";
    assert_eq!(response.error_message.as_deref(), Some(message));
}

#[test]
fn commits_use_the_reserve_except_the_space_for_a_compaction() {
    let mut world = small_node();
    world.commit(1, "g", "t", 1);
    let codes = [3 << 20, 1 << 20, 3 << 20].map(|usable_bytes| {
        let space = Some(DiskSpace { total_bytes: 200 << 20, usable_bytes });
        let health = Box::new(DirHealth { is_full: true, space, ..Default::default() });
        world.step(1, Input::DirHealth { dir: 0, health });
        world.commit_at(1, "g", "t", 2)
    });
    assert_eq!(codes, [ErrorCode::None, ErrorCode::CoordinatorNotAvailable, ErrorCode::None]);
}
