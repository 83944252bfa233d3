//! Full disks in a cluster: a broker without space gives up leadership, leaves the ISR, and rejoins automatically.

use super::*;
use kq_base::monitoring::health::DirHealth;
use kq_base::types::DiskSpace;
use kq_step::Input;

/// Returns a cluster whose topic `t` has three replicas and one record, and the topic's leader.
fn written() -> (World, NodeId) {
    let mut world = cluster();
    assert_eq!(world.create(1, "t", 1, 3), ErrorCode::None);
    let (leader, _) = world.await_leader(1, "t", 3);
    assert_eq!(world.produce(leader, "t", "a"), Ok(0));
    (world, leader)
}

#[test]
fn a_leader_with_a_full_disk_gives_up_leadership() {
    let (mut world, full) = written();
    world.disk(full).is_full = true;
    assert_eq!(world.produce(full, "t", "b"), Err(ErrorCode::KafkaStorageError));
    world.run(100, |_| false);
    let (leader, ..) = world.partition(full, "t");
    assert_ne!(leader, full);
    assert_eq!(world.produce(leader, "t", "b"), Ok(1));
    world.disk(full).is_full = false;
    assert_eq!(world.await_leader(full, "t", 3).0, leader);
    assert_eq!(world.consume(leader, "t"), ["a", "b"]);
}

#[test]
fn a_coordinator_that_refuses_commits_for_lack_of_space_gives_up_leadership() {
    let (mut world, _) = written();
    world.commit(1, "g", "t", 1);
    world.await_leader(1, "__consumer_offsets", 3);
    let full = world.coordinator(1, "g");
    let space = Some(DiskSpace { total_bytes: 1 << 30, usable_bytes: 0 });
    let health = Box::new(DirHealth { is_full: true, space, ..Default::default() });
    world.step(full, Input::DirHealth { dir: 0, health });
    assert_eq!(world.commit_all_at(full, "g", "t", 1), ErrorCode::CoordinatorNotAvailable);
    world.run(500, |_| false);
    let successor = world.coordinator(full, "g");
    assert_ne!(successor, full);
    assert_eq!(world.commit_all_at(successor, "g", "t", 1), ErrorCode::None);
}

#[test]
fn a_follower_with_a_full_disk_does_not_delay_writes() {
    let (mut world, leader) = written();
    world.disk(leader % 3 + 1).is_full = true;
    for offset in 1..50 {
        let before = world.now;
        assert_eq!(world.produce(leader, "t", "b"), Ok(offset));
        assert!(world.now - before < 100, "record {offset} took {} ms", world.now - before);
        world.run(70, |_| false);
    }
}

#[test]
fn leadership_is_stable_when_all_disks_are_full() {
    let (mut world, _) = written();
    IDS.into_iter().for_each(|id| world.disk(id).is_full = true);
    for _ in 0..50 {
        let (leader, epoch, in_sync) = world.partition(1, "t");
        assert!(epoch <= 3 && in_sync.len() >= 2, "epoch {epoch}, in sync {in_sync:?}");
        assert_eq!(world.produce(leader, "t", "b"), Err(ErrorCode::KafkaStorageError));
        world.run(200, |_| false);
    }
    let (leader, _) = world.await_leader(1, "t", 3);
    assert_eq!(world.consume(leader, "t"), ["a"]);
}
