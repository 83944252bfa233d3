//! What the controller does about the health reports of three brokers, with default settings.

use crate::controller::set_demoted;
use crate::healing::{DirReport, HealthReport};
use crate::{Controller, Image, MetadataRecord, Registration};
use kq_base::types::{Millis, NodeId, Uuid};
use kq_config::BrokerSettings;
use std::sync::Arc;

const TOPIC: Uuid = Uuid([7; 16]);

fn trio() -> Controller {
    trios(1)
}

/// Each group of three brokers has one partition.
fn trios(count: NodeId) -> Controller {
    let mut image = Image::default();
    for id in 1..=3 * count {
        image.apply(&MetadataRecord::register(&Registration { id, ..Registration::default() }, 1));
        image.apply(&MetadataRecord::unfence(id, 1));
    }
    image.apply(&MetadataRecord::topic("t", TOPIC));
    for index in 0..count {
        image.apply(&MetadataRecord::partition(TOPIC, index, (1..=3).map(|id| 3 * index + id).collect()));
    }
    let mut controller = Controller::new(0, Arc::new(BrokerSettings::default()), [3, 4]);
    controller.activate(0, image, 0);
    controller
}

/// Reports `fault` from some brokers for a while. Returns the leader, its epoch and the size of the ISR.
fn run(
    controller: &mut Controller,
    seconds: Millis,
    from: &[NodeId],
    fault: fn(&mut HealthReport),
) -> (NodeId, i32, usize) {
    for _ in 0..seconds {
        let now = controller.cx.now() + 1_000;
        for id in 1..=3 {
            let mut report = HealthReport { dirs: vec![DirReport::default()], ..HealthReport::default() };
            if from.contains(&id) {
                fault(&mut report);
            }
            controller.on_health_report(now, id, 1, report);
        }
        super::offer_partitions(controller, TOPIC);
    }
    let partition = controller.state().partition(TOPIC, 0).unwrap();
    (partition.leader, partition.leader_epoch, partition.isr.len())
}

fn stalled(report: &mut HealthReport) {
    report.dirs[0].is_stalled = true;
}

fn slow_probes(report: &mut HealthReport) {
    report.dirs[0].probe_ms = 1_200;
}

fn waits_for_own_disk(report: &mut HealthReport) {
    slow_probes(report);
    report.own_wait_ms = Some(1_200);
    report.follower_waits_ms.insert(2, 0);
}

fn waits_for_third(report: &mut HealthReport) {
    report.follower_waits_ms.extend([(2, 0), (3, 1_200)]);
}

fn waits_for_every_disk(report: &mut HealthReport) {
    waits_for_own_disk(report);
    report.follower_waits_ms.extend([(2, 1_200), (3, 1_200)]);
}

fn damaged(report: &mut HealthReport) {
    report.damaged.insert((TOPIC, 0));
}

fn misses_leader(report: &mut HealthReport) {
    report.unreachable.push(1);
}

#[test]
fn a_faulty_leader_is_replaced() {
    assert_eq!(run(&mut trio(), 3, &[1], stalled), (2, 1, 2));
    assert_eq!(run(&mut trio(), 3, &[1], damaged), (2, 1, 3));
    assert_eq!(run(&mut trio(), 7, &[2, 3], misses_leader), (2, 1, 2));
}

#[test]
fn a_shared_fault_or_a_single_complaint_moves_nothing() {
    for fault in [stalled, waits_for_every_disk, damaged] {
        assert_eq!(run(&mut trio(), 100, &[1, 2, 3], fault), (1, 0, 3));
    }
    assert_eq!(run(&mut trio(), 100, &[3], misses_leader), (1, 0, 3));
}

/// Reports for a while that the first of each pair fails to reach the second, and that all other links work.
fn cut(controller: &mut Controller, seconds: Millis, failures: &[(NodeId, NodeId)]) -> Vec<NodeId> {
    let ids: Vec<NodeId> = controller.state().brokers().map(|broker| broker.id).collect();
    for _ in 0..seconds {
        let now = controller.cx.now() + 1_000;
        for &id in &ids {
            let peers = ids.iter().filter(|peer| **peer != id);
            let (unreachable, reachable) = peers.partition(|peer| failures.contains(&(id, **peer)));
            let report = HealthReport { unreachable, reachable, ..HealthReport::default() };
            controller.on_health_report(now, id, 1, report);
        }
    }
    ids.into_iter().filter(|id| controller.state().tables().demotions.get(id).is_some()).collect()
}

fn both_ways(some: &[NodeId], others: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    some.iter().flat_map(|a| others.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect()
}

#[test]
fn a_broken_link_demotes_one_of_its_brokers() {
    for (failures, expected) in [(&[(1, 2), (2, 1)][..], 2), (&[(1, 2)], 2), (&[(2, 1)], 1)] {
        let controller = &mut trio();
        assert!(cut(controller, 9, failures).is_empty());
        assert_eq!(cut(controller, 6, failures), [expected]);
        assert_eq!(cut(controller, 600, failures), [expected]);
        assert!(cut(controller, 130, &[]).is_empty());
    }
}

#[test]
fn the_end_that_can_give_up_its_partitions_is_demoted() {
    let controller = &mut trio();
    controller.cx.apply(vec![MetadataRecord::partition(TOPIC, 1, vec![2])]);
    assert_eq!(cut(controller, 100, &[(1, 2)]), [1]);
    assert!(controller.problems().iter().all(|problem| problem.kind != "broken_links"));
}

#[test]
fn a_link_is_reported_while_its_demoted_end_has_to_lead() {
    let controller = &mut trio();
    assert_eq!(cut(controller, 20, &[(1, 2)]), [2]);
    controller.cx.apply(vec![MetadataRecord::partition(TOPIC, 1, vec![2])]);
    let problem = controller.problems().into_iter().find(|problem| problem.kind == "broken_links");
    assert!(problem.unwrap().hint.ends_with("`kq broker demote 1`"));
}

#[test]
fn the_broker_that_all_links_have_in_common_is_demoted() {
    assert_eq!(cut(&mut trio(), 100, &both_ways(&[1], &[2, 3])), [1]);
    for failures in [both_ways(&[1], &[2, 5, 8]), vec![(1, 2), (1, 5), (1, 8)], vec![(2, 1), (5, 1), (1, 8)]] {
        assert_eq!(cut(&mut trios(4), 600, &failures), [1]);
    }
}

#[test]
fn a_demotion_of_the_wrong_end_is_corrected() {
    let controller = &mut trios(4);
    assert_eq!(cut(controller, 20, &[(1, 2)]), [2]);
    assert_eq!(cut(controller, 200, &[(1, 2), (1, 5)]), [1]);
}

#[test]
fn each_broker_that_no_peer_reaches_is_demoted() {
    let to_closed_ports: Vec<_> = (1..=12).flat_map(|id| [(id, 3), (id, 7)]).collect();
    assert_eq!(cut(&mut trios(4), 20, &to_closed_ports), [3, 7]);
}

#[test]
fn the_operator_decides_between_two_racks() {
    let controller = &mut trios(2);
    let failures = both_ways(&[1, 2], &[4, 5]);
    let hint = |controller: &Controller| {
        controller.problems().into_iter().find(|problem| problem.kind == "broken_links").map(|problem| problem.hint)
    };
    assert!(cut(controller, 100, &failures).is_empty());
    let commands = "`for id in 1 2; do kq broker demote $id; done` or `for id in 4 5; do kq broker demote $id; done`";
    assert!(hint(controller).unwrap().ends_with(commands));

    set_demoted(&mut controller.cx, 4, true).unwrap();
    set_demoted(&mut controller.cx, 5, true).unwrap();
    assert_eq!(cut(controller, 100, &failures), [4, 5]);
    assert_eq!(hint(controller), None);
}

#[test]
fn a_slow_follower_leaves_the_isr_only_with_a_slow_disk() {
    fn waits_for_slow_third(report: &mut HealthReport) {
        waits_for_third(report);
        slow_probes(report);
    }
    assert_eq!(run(&mut trio(), 60, &[1], waits_for_third).2, 3);
    assert_eq!(run(&mut trio(), 3, &[1, 3], waits_for_slow_third).2, 3);
    assert_eq!(run(&mut trio(), 5, &[1, 3], waits_for_slow_third).2, 2);
}

#[test]
fn one_of_two_leaders_suffices_if_the_follower_has_a_slow_disk() {
    for (probe_ms, expected) in [(0, vec![]), (1_200, vec![3])] {
        let mut controller = trio();
        for second in 1..=12 {
            for id in 1..=3 {
                let mut report = HealthReport { dirs: vec![DirReport::default()], ..HealthReport::default() };
                match id {
                    1 => waits_for_third(&mut report),
                    2 => report.follower_waits_ms.extend([(1, 0), (3, 0)]),
                    _ => report.dirs[0].probe_ms = probe_ms,
                }
                controller.on_health_report(second * 1_000, id, 1, report);
            }
        }
        assert_eq!(controller.state().tables().demotions.iter().map(|(id, _)| *id).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_slow_disk_that_no_client_waits_for_gives_only_a_warning() {
    let controller = &mut trio();
    assert_eq!(run(controller, 100, &[3], slow_probes), (1, 0, 3));
    let problems = controller.problems();
    let warning = problems.iter().find(|problem| problem.kind == "broker_slow").unwrap();
    assert!(warning.is_warning && warning.hint.contains("`kq broker demote 3`"));
}

#[test]
fn brokers_that_share_no_partition_are_judged_apart() {
    let mut controller = trios(6);
    for second in 1..=12 {
        for id in 1..=18 {
            let mut report = HealthReport::default();
            if id % 3 == 1 {
                report.follower_waits_ms.extend([(id + 1, 0), (id + 2, if id < 10 { 1_200 } else { 0 })]);
            } else if id % 3 == 0 {
                report.sync_wait_ms = 1_200;
            }
            controller.on_health_report(second * 1_000, id, 1, report);
        }
    }
    assert_eq!(controller.state().tables().demotions.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [3, 6, 9]);
}

#[test]
fn the_slowest_of_several_slow_disks_leaves_the_isr() {
    let mut controller = trio();
    for second in 1..=12 {
        for (id, probe_ms) in [(1, 600), (2, 600), (3, 6_000)] {
            let dirs = vec![DirReport { probe_ms, ..DirReport::default() }];
            let mut report = HealthReport { dirs, ..HealthReport::default() };
            if id == 1 {
                report.own_wait_ms = Some(600);
                report.follower_waits_ms.extend([(2, 600), (3, 6_000)]);
            }
            controller.on_health_report(second * 1_000, id, 1, report);
        }
    }
    assert_eq!(controller.state().partition(TOPIC, 0).unwrap().isr, [1, 2]);
}

#[test]
fn slowness_leaves_two_replicas_in_the_isr() {
    let controller = &mut trio();
    controller.cx.apply(vec![MetadataRecord::partition(TOPIC, 0, vec![1, 2])]);
    assert_eq!(run(controller, 20, &[1], waits_for_own_disk), (2, 1, 2));
}

#[test]
fn leadership_returns_after_a_good_period_that_doubles() {
    let controller = &mut trio();
    controller.cx.apply(vec![MetadataRecord::partition(TOPIC, 0, vec![1, 2])]);
    for period in [120, 240] {
        assert_eq!(run(controller, 2, &[1], waits_for_own_disk).0, 1);
        assert_eq!(run(controller, 10, &[1], waits_for_own_disk).0, 2);
        assert_eq!(run(controller, period - 5, &[], waits_for_own_disk).0, 2);
        assert_eq!(run(controller, 10, &[], waits_for_own_disk).0, 1);
        assert!(controller.state().tables().demotions.get(&1).is_none());
    }
}
