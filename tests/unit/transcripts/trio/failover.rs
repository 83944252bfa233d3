//! What clients see of a broker that has just failed or stopped.

use super::*;

/// The brokers in the Metadata response for `topics`, sorted.
fn listed(world: &mut World, at: NodeId, topics: Option<&[&str]>) -> Vec<NodeId> {
    let named = |name: &&str| MetadataRequestTopic { name: Some((*name).to_owned().into()), ..Default::default() };
    let request =
        MetadataRequest { topics: topics.map(|names| names.iter().map(named).collect()), ..Default::default() };
    let conn = world.connect(at);
    let mut ids: Vec<NodeId> = world.ask(conn, 12, &request, |body| {
        MetadataResponse::read(body, 12).expect("a response").brokers.iter().map(|broker| broker.node_id).collect()
    });
    ids.sort_unstable();
    ids
}

#[test]
fn a_failed_broker_stays_listed_briefly_for_the_clients_of_its_topics() {
    for is_killed in [true, false] {
        let mut world = cluster();
        assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
        let (gone, _) = world.await_leader(1, "t", 3);
        let others: Vec<NodeId> = IDS.into_iter().filter(|id| *id != gone).collect();
        let at = others[0];
        if is_killed {
            world.kill(gone)
        } else {
            world.stop(gone)
        }
        assert_ne!(world.await_leader(at, "t", 2).0, gone);
        assert_eq!(listed(&mut world, at, Some(&["t"])), if is_killed { &IDS[..] } else { &others });
        assert_eq!([listed(&mut world, at, None), listed(&mut world, at, Some(&[]))], [&others[..]; 2]);
        world.run(2_000, |_| false);
        assert_eq!(listed(&mut world, at, Some(&["t"])), others);
    }
}

/// A consumer's fetches wait behind its FindCoordinator.
#[test]
fn the_first_use_of_a_coordinator_hardly_waits_for_a_lost_quorum() {
    let share_key = format!("g:{}:0", Uuid([7; 16]).to_text());
    for (key_type, key) in [(0, "g"), (1, "t"), (2, share_key.as_str())] {
        let mut world = cluster();
        let request = FindCoordinatorRequest { key_type, coordinator_keys: vec![key.into()], ..Default::default() };
        let controller = world.controller(1);
        IDS.into_iter().filter(|id| *id != controller).for_each(|id| world.kill(id));
        let conn = world.connect(controller);

        // At first, the node still takes itself for the controller.
        for wait_ms_max in [2_100, 100] {
            let asked_at = world.now;
            let response = world::call::<FindCoordinator>(&mut world, conn, 6, &request);
            assert_eq!(ErrorCode::from_code(response.coordinators[0].error_code), ErrorCode::CoordinatorNotAvailable);
            assert!(world.now - asked_at <= wait_ms_max, "key type {key_type} waits {} ms", world.now - asked_at);
            world.run(10_000, |_| false);
        }
    }
}
