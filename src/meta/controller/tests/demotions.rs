//! What the controller does about the health reports of three brokers, with default settings.

use crate::controller::{QuorumSupport, VoterSupport, set_demoted};
use crate::handover::{Offer, OfferKind};
use crate::healing::{Demotion, DemotionField, DirReport, HealthReport, LEAVE_ISRS_FEATURE, ManualDemotion};
use crate::rows::TableRow;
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
        let features = vec![(LEAVE_ISRS_FEATURE.to_owned(), 1, 1)];
        image.apply(&MetadataRecord::register(&Registration { id, features, ..Registration::default() }, 1));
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

fn healthy(_: &mut HealthReport) {}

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

fn waits_for_slow_third(report: &mut HealthReport) {
    slow_probes(report);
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

    set_demoted(&mut controller.cx, 4, ManualDemotion::KeepsIsrs).unwrap();
    set_demoted(&mut controller.cx, 5, ManualDemotion::KeepsIsrs).unwrap();
    assert_eq!(cut(controller, 100, &failures), [4, 5]);
    assert_eq!(hint(controller), None);
}

fn is_demoted(controller: &Controller, id: NodeId) -> bool {
    controller.state().tables().demotions.contains(&id)
}

fn slowness_hint(controller: &Controller, id: NodeId) -> Option<String> {
    let warning = controller.problems().into_iter().find(|it| it.kind == "broker_slow" && it.node == id);
    warning.map(|it| it.hint)
}

#[test]
fn slowness_alone_demotes_nobody() {
    let check = |from: &[NodeId], fault: fn(&mut HealthReport), slow: NodeId| {
        let controller = &mut trio();
        assert_eq!(run(controller, 600, from, fault), (1, 0, 3));
        assert_eq!(controller.state().tables().demotions.count(), 0);
        assert!(slowness_hint(controller, slow).unwrap().contains(&format!("`kq broker demote {slow} --leave-isrs`")));
    };
    check(&[1], waits_for_own_disk, 1);
    check(&[1, 3], waits_for_slow_third, 3);
    check(&[3], slow_probes, 3);
}

#[test]
fn leave_isrs_takes_a_broker_out_of_the_isrs_that_can_spare_it() {
    for (replicas, isr) in [(vec![1, 2, 3], [2, 3]), (vec![1, 2], [1, 2])] {
        let controller = &mut trio();
        controller.cx.apply(vec![MetadataRecord::partition(TOPIC, 0, replicas)]);
        set_demoted(&mut controller.cx, 1, ManualDemotion::LeavesIsrs).unwrap();
        assert_eq!(run(controller, 10, &[1], slow_probes).0, 2);
        assert_eq!(controller.state().partition(TOPIC, 0).unwrap().isr, isr);
        assert!(slowness_hint(controller, 1).unwrap().contains("stop it"));

        // Only the operator ends this demotion.
        run(controller, 600, &[], healthy);
        assert!(controller.state().is_slow_broker(1));
    }
}

#[test]
fn a_slow_leader_leaves_the_isr_with_its_handover() {
    let controller = &mut trio();
    set_demoted(&mut controller.cx, 1, ManualDemotion::LeavesIsrs).unwrap();

    let partition_epoch = controller.state().partition(TOPIC, 0).unwrap().partition_epoch;
    let offer = Offer { topic: TOPIC, partition: 0, partition_epoch, kind: OfferKind::Ready, successors: vec![2] };
    let mut report = HealthReport { offers: vec![offer], ..HealthReport::default() };
    controller.record_report(1, 1, 1, &mut report, &[]);

    let partition = controller.state().partition(TOPIC, 0).unwrap();
    assert_eq!((partition.leader, partition.isr.as_slice()), (2, [2, 3].as_slice()));
}

#[test]
fn a_promotion_or_a_plain_demotion_clears_leave_isrs() {
    for (next, stays_demoted) in [(ManualDemotion::None, false), (ManualDemotion::KeepsIsrs, true)] {
        let controller = &mut trio();
        set_demoted(&mut controller.cx, 3, ManualDemotion::LeavesIsrs).unwrap();
        set_demoted(&mut controller.cx, 3, next).unwrap();
        assert!(!controller.state().tables().demotions.get_or_default(&3).leaves_isrs);
        assert_eq!(is_demoted(controller, 3), stays_demoted);
    }
}

#[test]
fn leave_isrs_needs_the_support_of_every_node() {
    let check = |controller: &mut Controller, node: &str| {
        let refusal = set_demoted(&mut controller.cx, 3, ManualDemotion::LeavesIsrs).unwrap_err();
        assert!(refusal.message.contains(node), "{}", refusal.message);
        assert!(!is_demoted(controller, 3));
        set_demoted(&mut controller.cx, 3, ManualDemotion::KeepsIsrs).unwrap();
    };
    // These brokers register no features.
    check(&mut super::handovers::cluster(&[1, 2, 3]), "node 1");
    for leave_isrs in [VoterSupport::Lacking(9), VoterSupport::Unknown(9)] {
        let controller = &mut trio();
        controller.set_voter_support(QuorumSupport { leave_isrs, ..QuorumSupport::default() });
        check(controller, "node 9");
    }
}

#[test]
fn the_flag_that_an_old_controller_leaves_at_a_promotion_is_cleared() {
    let controller = &mut trio();
    controller.cx.apply(vec![Demotion::record(3, DemotionField::LeavesIsrs(true))]);
    assert_eq!(run(controller, 5, &[], healthy), (1, 0, 3));
    assert!(!is_demoted(controller, 3));
}

fn trio_with_slow_mark(id: NodeId) -> Controller {
    let mut controller = trio();
    let cause = DemotionField::Cause(Some("its synced writes took much longer than a peer's".to_owned()));
    controller.cx.apply(vec![Demotion::record(id, cause), Demotion::record(id, DemotionField::Slow(true))]);
    controller
}

#[test]
fn a_stored_slow_mark_is_cleared_once_the_disk_is_fast() {
    let controller = &mut trio_with_slow_mark(3);
    assert_eq!(run(controller, 600, &[3], slow_probes).2, 2);
    run(controller, 115, &[], healthy);
    assert!(controller.state().is_slow_broker(3));
    run(controller, 10, &[], healthy);
    assert!(!is_demoted(controller, 3));
}

#[test]
fn a_promotion_clears_a_stored_slow_mark() {
    let controller = &mut trio_with_slow_mark(3);
    set_demoted(&mut controller.cx, 3, ManualDemotion::None).unwrap();
    assert!(!is_demoted(controller, 3));
}

#[test]
fn slowness_does_not_prolong_the_demotion_for_a_stall() {
    let controller = &mut trio();
    run(controller, 3, &[1], stalled);
    run(controller, 10, &[1], slow_probes);
    assert!(is_demoted(controller, 1) && slowness_hint(controller, 1).is_some());
    run(controller, 120, &[1], slow_probes);
    assert!(!is_demoted(controller, 1));
}

#[test]
fn a_demotion_ends_after_a_good_period_that_doubles() {
    let controller = &mut trio();
    for period in [120, 240] {
        run(controller, 3, &[1], stalled);
        run(controller, period - 5, &[], healthy);
        assert!(is_demoted(controller, 1));
        run(controller, 10, &[], healthy);
        assert!(!is_demoted(controller, 1));
    }
}
