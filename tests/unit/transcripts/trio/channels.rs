//! Each kind of call between brokers has its own connection and its own timeout.

use super::monitoring::scrape;
use super::world::Hold;
use super::{LONG_SESSIONS, cluster_with};
use kq_base::types::ErrorCode;
use kq_step::{Channel, Input, ScrubEvent};

/// The time after which a call between brokers fails.
const RESPONSE_TIMEOUT_MS: i64 = 10_000;

#[test]
fn the_timeout_of_a_lag_query_leaves_the_connection_of_a_repair_open() {
    let mut world = cluster_with(LONG_SESSIONS);
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    for offset in 0..5 {
        assert_eq!(world.produce(leader, "t", "value"), Ok(offset));
    }
    // Each broker coordinates one of these groups, so each follower asks the leader for a lag time.
    for group in ["a", "b", "c"] {
        world.commit(1, group, "t", 1);
    }
    let follower = leader % 3 + 1;
    world.hold(Hold::RequestsTo(leader, Channel::LagTimes));
    world.hold(Hold::RequestsTo(leader, Channel::Repair));

    let asked_at = world.now;
    scrape(&mut world, &[follower]);
    let lag_conn = world.peer_connection(follower, leader, Channel::LagTimes).expect("a lag query");

    // The repair begins later, so that its own timeout has not passed at the end.
    world.run(asked_at + RESPONSE_TIMEOUT_MS - 1_000 - world.now, |_| false);
    let log = world.disk(follower).logs["t-0"];
    let range = 1..2;
    world.step(follower, Input::Scrub(Box::new(ScrubEvent::Damage { log, ranges: vec![range] })));
    world.run(2_000, |_| false);
    let repair_conn = world.peer_connection(follower, leader, Channel::Repair).expect("a repair call");
    assert!(world.is_open(lag_conn));

    // The next scrape finds that the lag query is overdue.
    scrape(&mut world, &[follower]);
    assert!(!world.is_open(lag_conn));
    assert!(world.is_open(repair_conn));
}
