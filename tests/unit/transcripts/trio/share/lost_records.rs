//! A share group whose log loses records that it has already processed.

use super::consumer::Consumer;
use super::{EARLIEST, Group, IDS, ONE_STATE_PARTITION, World, call_at, produce};
use kq::api::elect_leaders::{ElectLeaders, ElectLeadersRequest};

#[test]
fn records_that_are_written_after_an_unclean_election_are_delivered() {
    let replicas = "share.coordinator.state.topic.replication.factor=3\nshare.coordinator.state.topic.min.isr=2\n";
    let mut world = World::with_properties(&IDS, &format!("{ONE_STATE_PARTITION}{replicas}"));
    world.await_ready(&IDS);
    world.create_on("a", &[1, 2], &[("min.insync.replicas", "1")]);
    let group = Group::create(&mut world, "g", &[EARLIEST]);
    produce(&mut world, 1, 2);
    world.kill(2);
    world.await_leader(1, "a", 1);
    world.run(15_000, |_| false);
    produce(&mut world, 1, 5);
    assert_eq!(Consumer::new(&mut world, group, 1, "one").drain(&mut world), Vec::from_iter(0..7));
    world.kill(1);
    world.restart(2);
    world.run(15_000, |_| false);
    let unclean = ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
    call_at::<ElectLeaders>(&mut world, 3, 2, &unclean);
    assert_eq!(world.await_leader(3, "a", 1).0, 2);
    // The new records reach beyond the group's start offset before it fetches.
    produce(&mut world, 2, 8);
    assert_eq!(Consumer::new(&mut world, group, 2, "two").drain(&mut world), Vec::from_iter(2..10));
}
