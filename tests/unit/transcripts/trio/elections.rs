//! Elections that are not caused by a leader failure: unclean elections and preferred leader elections.

use super::*;
use kq::api::elect_leaders::*;

#[test]
fn rule_15_an_unclean_election_takes_the_replica_with_the_longest_log() {
    for (short, long) in [(2, 3), (3, 2)] {
        let mut world = cluster();
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: IDS.into() }],
            configs: vec![CreatableTopicConfig { name: "min.insync.replicas".into(), value: Some("1".into()) }],
        };
        let conn = world.connect(long);
        world.ask(conn, 7, &CreateTopicsRequest { topics: vec![topic], ..Default::default() }, |_| {});
        assert_eq!(world.await_leader(1, "t", 3).0, 1);
        assert_eq!(world.produce(1, "t", "a"), Ok(0));
        world.disk(short).is_full = true;
        assert_eq!(world.produce(1, "t", "b"), Ok(1));
        world.disk(long).is_full = true;
        assert_eq!(world.produce(1, "t", "c"), Ok(2));
        world.kill(1);
        IDS.into_iter().for_each(|id| world.disk(id).is_full = false);
        world.run(15_000, |_| false);
        assert_eq!((world.partition(long, "t").0, world.unclean_elections()), (-1, 0));
        let unclean = ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
        world.ask(conn, 2, &unclean, |_| {});
        assert_eq!((world.await_leader(long, "t", 2).0, world.unclean_elections()), (long, 1));
        assert_eq!(world.consume(long, "t"), ["a", "b"]);
    }
}

#[test]
fn rule_30_preferred_leaders_are_reelected_and_the_interim_coordinator_resigns() {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    world.commit(1, "g", "t", 5);
    let preferred = world.coordinator(1, "g");
    world.stop(preferred);
    world.restart(preferred);
    world.run(5_000, |_| false);
    let interim = world.coordinator(1, "g");
    assert_ne!(interim, preferred);
    assert_eq!(world.commit_at(interim, "g", "t", 6), ErrorCode::None);
    // leader.imbalance.check.interval.seconds
    world.run(300_000, |_| false);
    assert_eq!(world.coordinator(1, "g"), preferred);
    assert_eq!(world.commit_at(interim, "g", "t", 7), ErrorCode::NotCoordinator);
    assert_eq!(world.committed(1, "g", "t"), 6);
}
