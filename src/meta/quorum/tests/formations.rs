//! Lost disks: replacing one voter, and what happens when a majority is lost.

use super::*;

fn commit(group: &mut Group, text: &str, on: &[NodeId]) {
    let leader = group.leader().expect("a leader");
    group.quorum(leader).propose(text.into()).expect("the node is the leader");
    assert!(group.run(500, |group| on.iter().all(|id| has(group, *id, text))), "{text}: {:?}", group.notes);
}

fn has(group: &Group, id: NodeId, text: &str) -> bool {
    group.applied[&id].contains(&text.as_bytes().to_vec())
}

/// Node 1 has "old". Nodes 2 and 3 have new disks, and have formed a cluster while node 1 was away.
fn formed_twice(mut group: Group) -> Group {
    commit(&mut group, "old", &THREE);
    group.disconnected = vec![1];
    group.rejections = Some(Vec::new());
    for id in [2, 3] {
        group.wipe(id);
        group.start(id, &THREE);
    }
    assert!(group.run(2_000, |group| group.leader().is_some()));
    commit(&mut group, "new", &[2, 3]);
    group.disconnected.clear();
    group
}

#[test]
fn a_survivor_and_a_second_formation_refuse_each_other() {
    for delay_ms in 0..8 {
        // The start time seeds the formations, so that either may have the higher number.
        let mut group = three();
        group.run(10 + delay_ms, |_| false);
        let mut group = formed_twice(group);
        let before = group.nodes[&1].1.clone();
        group.start(1, &THREE);
        group.run(2_000, |_| false);
        commit(&mut group, "more", &[2, 3]);
        assert!(group.nodes[&1].1 == before, "the survivor's Raft log is unchanged");
        assert!(group.quorum(1).leader().is_none() && !has(&group, 1, "new") && !has(&group, 1, "more"));
        assert!(!has(&group, 2, "old") && !has(&group, 3, "old"));
        let rejections = group.rejections.expect("rejections are expected");
        assert!(!rejections.is_empty() && rejections.iter().all(|why| why.contains("another formation")));
    }
}

/// Node 3 has met the others just before they stopped waiting for it. The leader has only a snapshot to send.
#[test]
fn a_founder_that_saw_other_participants_joins_the_cluster() {
    let mut orders = std::collections::BTreeSet::new();
    for start_ms in 0..8 {
        // The start time seeds the formations, so that either may have the higher number.
        let mut meeting = Group { now: start_ms, stalled: THREE.map(|id| (id, 0)).into(), ..Group::new() };
        THREE.iter().for_each(|id| meeting.start(*id, &THREE));
        assert!(meeting.run(50, |group| group.quorum(3).votes()));
        let write_id = meeting.stalled[&3];
        meeting.quorum(3).persisted(write_id);

        let mut group = Group::new();
        [1, 2].iter().for_each(|id| group.start(*id, &THREE));
        assert!(group.run(2_000, |group| group.leader().is_some()));
        commit(&mut group, "before", &[1, 2]);
        orders.insert(meeting.quorum(3).status().term > group.quorum(1).status().term);

        group.nodes.extend(meeting.nodes.remove_entry(&3));
        group.applied.insert(3, Vec::new());
        commit(&mut group, "after", &THREE);
    }
    assert_eq!(orders.len(), 2);
}

/// The group fails a test in which a node rejects a message, as it would with the advice to recover the quorum.
#[test]
fn a_founder_with_an_uncommitted_entry_of_a_lower_formation_joins_the_cluster() {
    let mut joins = 0;
    for start_ms in 0..8 {
        let mut meeting = Group { now: start_ms, stalled: THREE.map(|id| (id, 0)).into(), ..Group::new() };
        THREE.iter().for_each(|id| meeting.start(*id, &THREE));
        assert!(meeting.run(50, |group| {
            for (id, write_id) in group.stalled.clone() {
                group.quorum(id).persisted(write_id);
            }
            group.quorum(3).node.raft.raft_log.last_index() > 0
        }));
        assert_eq!(meeting.quorum(3).formation(), None);

        let mut group = Group::new();
        [1, 2].iter().for_each(|id| group.start(*id, &THREE));
        assert!(group.run(2_000, |group| group.leader().is_some()));
        commit(&mut group, "before", &[1, 2]);
        if meeting.quorum(3).status().term > group.quorum(1).status().term {
            continue;
        }

        meeting.quorum(3).campaign();
        group.nodes.extend(meeting.nodes.remove_entry(&3));
        group.applied.insert(3, Vec::new());
        commit(&mut group, "after", &THREE);
        joins += 1;
    }
    assert!(joins > 0);
}

#[test]
fn a_node_that_knows_of_the_cluster_does_not_help_to_form_another() {
    let mut group = three();
    commit(&mut group, "old", &THREE);
    group.disconnected = vec![1];
    for id in [2, 3] {
        group.wipe(id);
        group.start(id, &THREE);
    }
    assert!(group.quorum(2).join_only());
    assert!(!group.run(3_000, |group| group.quorum(2).votes() || group.quorum(3).votes()));
}

#[test]
fn a_recovered_voter_brings_back_the_others() {
    let mut group = three();
    commit(&mut group, "old", &THREE);
    let stored = StoredRaftLog::read(&group.nodes[&1].1).unwrap().expect("entries");
    let before = group.quorum(1).formation();
    group.nodes.get_mut(&1).unwrap().1 = stored.recovered(0, 1, Uuid([1; 16]), 7, b"recovered".to_vec());
    group.nodes.get_mut(&2).unwrap().1 = StoredRaftLog::rejoining(0, 2, 1, 8);
    group.wipe(3);
    [2, 3].iter().for_each(|id| group.start(*id, &THREE));
    group.disconnected = vec![1];
    assert!(!group.run(2_000, |group| group.leader().is_some()), "the others wait for the recovered voter");
    group.disconnected.clear();
    group.start(1, &THREE);
    assert!(group.run(2_000, |group| THREE.iter().all(|id| group.voters(*id) == THREE)), "{:?}", group.notes);
    assert!(has(&group, 2, "recovered") && has(&group, 3, "recovered") && group.quorum(3).formation() > before);
    commit(&mut group, "new", &THREE);
}

/// At each step of the replacement, the replaced node loses its disk again and the leader restarts.
#[test]
fn a_replacement_never_needs_the_replaced_node() {
    for voters_at_failure in [[1, 2].as_slice(), &THREE] {
        let mut group = three();
        group.run(50, |_| false);
        group.wipe(3);
        group.start(3, &THREE);
        let old = group.quorum(1).voters()[2].peer;
        let is_reached = |group: &mut Group| {
            assert!(group.voters(1).len() <= 3, "four voters need all three nodes");
            group.voters(1) == voters_at_failure && group.quorum(1).voters().iter().all(|voter| voter.peer != old)
        };
        assert!(group.run(2_000, is_reached), "{:?}", group.notes);
        group.wipe(3);
        [1, 2].iter().for_each(|id| group.start(*id, &THREE));
        assert!(group.run(1_000, |group| group.leader().is_some()));
        commit(&mut group, "without 3", &[1, 2]);
        group.start(3, &THREE);
        assert!(group.run(2_000, |group| group.quorum(3).votes() && group.voters(1) == THREE), "{:?}", group.notes);
    }
}
