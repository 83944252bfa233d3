//! A leader whose partition has a commit set.

use super::*;

const BROKER_EPOCH: i64 = 7;

/// The leader of brokers 1, 2 and 3, which are all in the commit set. It has written and synced five records.
fn leader_with_set(isr: &[NodeId]) -> Leader {
    let assignment = Assignment { min_isr: 2, ..assignment(3, 5, &[1, 2, 3], isr) };
    let follower = Follower::new(LogId(1), 1, -1, -1, opened(0, &[]), 0, Durability::Disk);
    let set =
        CommitSet { members: vec![1, 2, 3], is_allowed: true, is_changing: false, last_broker_epoch: BROKER_EPOCH };
    let mut leader = Leader::lead(0, follower, &assignment, set);
    write(&mut leader, 5);
    leader
}

fn fetch(leader: &mut Leader, node: NodeId, broker_epoch: i64, synced: Offset) {
    leader.on_follower_fetch(0, node, broker_epoch, 5, synced).expect("a replica");
}

#[test]
fn committed_is_not_synced_by_all() {
    let mut leader = leader_with_set(&[1, 2, 3]);
    fetch(&mut leader, 2, BROKER_EPOCH, 5);
    fetch(&mut leader, 3, BROKER_EPOCH, 2);
    assert_eq!(leader.high_watermark(), 5);
    assert_eq!(ReplicaView::Leader(&leader).synced_by_all(), Some(2));

    leader.synced_by(0, 3, BROKER_EPOCH, 5);
    assert_eq!(ReplicaView::Leader(&leader).synced_by_all(), Some(5));
}

/// That broker may have restarted in page-cache mode.
#[test]
fn no_sync_is_spared_while_a_members_registration_is_unknown() {
    for broker_epoch in [-1, BROKER_EPOCH + 1] {
        let mut leader = leader_with_set(&[1, 2, 3]);
        fetch(&mut leader, 2, broker_epoch, 5);
        fetch(&mut leader, 3, BROKER_EPOCH, 2);
        assert_eq!(leader.high_watermark(), 2, "broker epoch {broker_epoch}");
    }
}

#[test]
fn a_deletion_waits_for_a_member_that_has_left_the_isr() {
    let mut leader = leader_with_set(&[1, 2]);
    fetch(&mut leader, 2, BROKER_EPOCH, 5);
    fetch(&mut leader, 3, BROKER_EPOCH, 5);
    leader.trimmed_to(4);
    leader.set_follower_start(2, 4);
    assert_eq!(leader.lowest_start(), 0);

    leader.set_follower_start(3, 4);
    assert_eq!(leader.lowest_start(), 4);
}
