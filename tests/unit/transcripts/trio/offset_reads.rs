//! A coordinator confirms that it still leads before it answers OffsetFetch.

use super::world::{Hold, call};
use super::*;
use kq_step::Channel;

/// Returns the coordinator of the group `g`, which has committed offset 7, and the other brokers.
fn committed() -> (World, NodeId, Vec<NodeId>) {
    let mut world = cluster_with(LONG_SESSIONS);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    // The controller would confirm its own leadership without a message.
    let controller = world.controller(1);
    let coordinator = world.coordinator(1, "g");
    if coordinator == controller {
        world.stop(controller);
        world.run(5_000, |_| false);
        world.start(controller);
        world.run(5_000, |_| false);
    }
    world.commit(1, "g", "t", 7);
    let coordinator = world.coordinator(1, "g");
    (world, coordinator, IDS.into_iter().filter(|id| *id != coordinator).collect())
}

fn request() -> OffsetFetchRequest<'static> {
    OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() }
}

/// The result, and the time that it took.
fn fetch(world: &mut World, at: NodeId) -> (Result<Offset, ErrorCode>, Millis) {
    let conn = world.connect(at);
    let began = world.now;
    let response = call::<OffsetFetch>(world, conn, 7, &request());
    let result = match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => Ok(response.topics[0].partitions[0].committed_offset),
        code => Err(code),
    };
    (result, world.now - began)
}

#[test]
fn the_followers_confirm_without_the_controller_a_sync_or_a_delay() {
    let (mut world, coordinator, others) = committed();
    for id in IDS {
        world.hold(Hold::Syncs(id));
    }
    others.iter().for_each(|id| world.hold(Hold::RepliesFrom(*id, Channel::Control)));
    assert_eq!(fetch(&mut world, coordinator), (Ok(7), 0));
}

#[test]
fn the_controller_confirms_for_a_silent_follower() {
    let (mut world, coordinator, others) = committed();
    world.hold(Hold::RepliesFrom(others[0], Channel::EpochQueries));
    let (result, took_ms) = fetch(&mut world, coordinator);
    assert_eq!(result, Ok(7));
    assert!((1..500).contains(&took_ms), "{took_ms}");
    assert_eq!(fetch(&mut world, coordinator), (Ok(7), 0), "the follower is not waited for again");
}

#[test]
fn without_a_confirmation_the_client_looks_for_the_coordinator_again() {
    let (mut world, coordinator, others) = committed();
    for id in others {
        world.hold(Hold::RepliesFrom(id, Channel::EpochQueries));
        world.hold(Hold::RepliesFrom(id, Channel::Control));
    }
    let of_consumer = world.connect(coordinator);
    world.send(of_consumer, 7, &request());

    let group = OffsetFetchRequestGroup { group_id: "g".into(), topics: None, ..Default::default() };
    let several = OffsetFetchRequest { groups: vec![group; 2], ..Default::default() };
    let of_admin = world.connect(coordinator);
    let response = call::<OffsetFetch>(&mut world, of_admin, 8, &several);
    assert!(response.groups.iter().all(|group| group.error_code == ErrorCode::NotCoordinator.code()));
    assert!(!world.is_open(of_consumer) && !world.has_reply(of_consumer));
}

#[test]
fn a_request_is_not_served_by_a_confirmation_that_began_before_it() {
    let (mut world, coordinator, others) = committed();
    let silent = Hold::RepliesFrom(others[0], Channel::EpochQueries);
    world.hold(silent);
    let conns: Vec<ConnId> = (0..20).map(|_| world.connect(coordinator)).collect();
    for conn in &conns {
        world.send(*conn, 7, &request());
    }
    world.run(1, |_| false);
    assert!(!conns.iter().any(|conn| world.has_reply(*conn)));

    // The controller confirms once for the first request, and once for all others.
    let controller = world.controller(coordinator);
    world.hold(Hold::RepliesFrom(controller, Channel::Control));
    world.run(150, |_| false);
    world.release();
    world.hold(silent);
    world.hold(Hold::RequestsTo(controller, Channel::Control));
    assert!(world.run(500, |world| world.has_reply(conns[0])));
    assert!(!world.run(50, |world| world.has_reply(conns[1])));

    world.release();
    world.hold(silent);
    assert!(world.run(500, |world| world.has_reply(conns[1])));
    assert!(conns.iter().all(|conn| world.has_reply(*conn)));
}
