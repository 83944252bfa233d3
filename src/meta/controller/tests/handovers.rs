//! Rule 34: a planned change of leader waits until the leader offers the partition.

use crate::controller::handover::on_offers;
use crate::controller::set_demoted;
use crate::handover::{Offer, OfferKind};
use crate::healing::{DirReport, HealthReport, ManualDemotion};
use crate::image::PartitionImage;
use crate::{
    Command, Controller, Election, FactorChange, Heartbeat, Image, IsrChange, MetadataRecord, Reassignment,
    Registration,
};
use kq_base::types::{Epoch, NodeId, Uuid};
use kq_config::BrokerSettings;
use kq_log::removal::ReplicaHistory;
use std::sync::Arc;

pub(super) const BROKERS: [NodeId; 4] = [1, 2, 3, 4];
pub(super) const BROKER_EPOCH: i64 = 1;
const TOPIC: Uuid = Uuid([7; 16]);

/// Four brokers and one partition, which its first replica leads.
pub(super) fn cluster(replicas: &[NodeId]) -> Controller {
    let mut image = Image::default();
    for id in BROKERS {
        image.apply(&MetadataRecord::register(&Registration { id, ..Registration::default() }, BROKER_EPOCH));
        image.apply(&MetadataRecord::unfence(id, BROKER_EPOCH));
    }
    image.apply(&MetadataRecord::topic("t", TOPIC));
    image.apply(&MetadataRecord::partition(TOPIC, 0, replicas.to_vec()));

    let mut controller = Controller::new(0, Arc::new(BrokerSettings::default()), [3, 4]);
    controller.activate(0, image, 0);
    // The election of a broker that has sent no heartbeat is always unverified.
    for id in BROKERS {
        controller.submit(0, 1, Command::Heartbeat(heartbeat(id)));
    }
    controller
}

fn heartbeat(id: NodeId) -> Heartbeat {
    Heartbeat {
        id,
        epoch: BROKER_EPOCH,
        caught_up: 0,
        want_fence: false,
        want_shutdown: false,
        offline_dirs: Vec::new(),
        log_ends: Default::default(),
    }
}

fn partition(controller: &Controller) -> &PartitionImage {
    controller.state().partition(TOPIC, 0).unwrap()
}

fn leader_and_successor(controller: &Controller) -> (NodeId, Option<NodeId>) {
    (partition(controller).leader, controller.state().successor(TOPIC, 0))
}

fn unverified_epoch(controller: &Controller) -> Option<Epoch> {
    controller.state().unverified_epoch(TOPIC, 0)
}

fn current_offer(controller: &Controller, kind: OfferKind, successors: &[NodeId]) -> Offer {
    let partition_epoch = partition(controller).partition_epoch;
    Offer { topic: TOPIC, partition: 0, partition_epoch, kind, successors: successors.to_vec() }
}

fn send_offer(controller: &mut Controller, kind: OfferKind, successors: &[NodeId]) {
    let leader = partition(controller).leader;
    let offer = current_offer(controller, kind, successors);
    on_offers(&mut controller.cx, leader, BROKER_EPOCH, vec![offer]);
}

fn set_leader(controller: &mut Controller, id: NodeId) {
    controller.cx.apply(vec![MetadataRecord::new_leader(TOPIC, 0, id)]);
}

fn elect_preferred(controller: &mut Controller) {
    controller.submit(0, 1, Command::ElectLeaders { election: Election::Preferred, partitions: None });
}

/// `None` cancels the reassignment.
fn reassign(controller: &mut Controller, replicas: Option<Vec<NodeId>>) {
    let partitions = vec![Reassignment { topic: "t".to_owned(), partition: 0, replicas }];
    controller.submit(0, 1, Command::Reassign { partitions, factor_change: FactorChange::Allowed });
}

fn propose_isr(controller: &mut Controller, isr: &[NodeId]) {
    let PartitionImage { leader, leader_epoch, partition_epoch, .. } = *partition(controller);
    let isr = isr.iter().map(|id| (*id, BROKER_EPOCH)).collect();
    let parts = vec![IsrChange { topic: TOPIC, partition: 0, leader_epoch, partition_epoch, isr, recovering: false }];
    controller.submit(0, 1, Command::AlterPartition { broker: leader, epoch: BROKER_EPOCH, parts });
}

/// Broker 2 leads, and is to hand over to broker 1.
fn pending_election() -> Controller {
    let mut controller = cluster(&[1, 2, 3]);
    set_leader(&mut controller, 2);
    elect_preferred(&mut controller);
    assert_eq!(leader_and_successor(&controller), (2, Some(1)));
    controller
}

/// Broker 3 has caught up, and is to replace broker 1, which leads.
fn pending_reassignment() -> Controller {
    let mut controller = cluster(&[1, 2]);
    reassign(&mut controller, Some(vec![3, 2]));
    assert_eq!(leader_and_successor(&controller), (1, None));

    propose_isr(&mut controller, &[1, 2, 3]);
    assert_eq!(leader_and_successor(&controller), (1, Some(3)));
    controller
}

#[test]
fn a_preferred_election_waits_for_an_offer_that_names_the_successor() {
    let controller = &mut pending_election();
    send_offer(controller, OfferKind::Ready, &[3]);
    assert_eq!(leader_and_successor(controller), (2, Some(1)));

    send_offer(controller, OfferKind::Ready, &[1]);
    assert_eq!(leader_and_successor(controller), (1, None));
    assert_eq!(unverified_epoch(controller), None);
}

#[test]
fn a_demotion_waits_for_an_offer() {
    let controller = &mut cluster(&[1, 2, 3]);
    set_demoted(&mut controller.cx, 1, ManualDemotion::KeepsIsrs).unwrap();
    assert_eq!(leader_and_successor(controller), (1, Some(2)));

    send_offer(controller, OfferKind::Ready, &[2, 3]);
    assert_eq!(leader_and_successor(controller), (2, None));
    assert_eq!(unverified_epoch(controller), None);
}

#[test]
fn a_reassignment_keeps_the_leader_until_its_offer() {
    let controller = &mut pending_reassignment();
    assert_eq!(partition(controller).replicas, [3, 2, 1]);

    send_offer(controller, OfferKind::Ready, &[2, 3]);
    assert_eq!(leader_and_successor(controller), (3, None));
    assert_eq!(partition(controller).replicas, [3, 2]);
    assert!(!partition(controller).is_moving());
}

#[test]
fn a_cancellation_ends_the_handover_of_its_reassignment() {
    let controller = &mut pending_reassignment();
    reassign(controller, None);
    assert_eq!(leader_and_successor(controller), (1, None));
    assert!(!partition(controller).is_moving());
}

#[test]
fn a_cancellation_keeps_an_added_leader_until_its_offer() {
    let controller = &mut cluster(&[1, 2]);
    reassign(controller, Some(vec![3, 4]));
    propose_isr(controller, &[1, 2, 3]);
    set_leader(controller, 3);

    reassign(controller, None);
    assert_eq!(leader_and_successor(controller), (3, Some(1)));
    assert_eq!(partition(controller).replicas, [1, 2, 3]);

    send_offer(controller, OfferKind::Ready, &[1, 2]);
    assert_eq!(leader_and_successor(controller), (1, None));
    assert_eq!(partition(controller).replicas, [1, 2]);
    assert!(!partition(controller).is_moving());
}

#[test]
fn a_repeated_request_writes_nothing() {
    let controller = &mut pending_election();
    controller.cx.take_pending_records();
    elect_preferred(controller);
    let records = controller.cx.take_pending_records();
    assert!(records.is_empty(), "{records:?}");

    let controller = &mut pending_reassignment();
    controller.cx.take_pending_records();
    reassign(controller, Some(vec![3, 2]));
    let records = controller.cx.take_pending_records();
    assert!(records.is_empty(), "{records:?}");
}

#[test]
fn a_stale_offer_elects_nobody() {
    let controller = &mut pending_election();
    let stale = current_offer(controller, OfferKind::Ready, &[1]);
    propose_isr(controller, &[1, 2]);
    let current = current_offer(controller, OfferKind::Ready, &[1]);

    let cases = [
        ("an earlier partition epoch", 2, BROKER_EPOCH, stale),
        ("an earlier broker epoch", 2, BROKER_EPOCH - 1, current.clone()),
        ("a broker that does not lead", 3, BROKER_EPOCH, current),
    ];
    for (case, id, epoch, offer) in cases {
        on_offers(&mut controller.cx, id, epoch, vec![offer]);
        assert_eq!(leader_and_successor(controller), (2, Some(1)), "{case}");
    }
}

#[test]
fn an_overdue_offer_prefers_a_complete_successor_or_records_the_unverified_epoch() {
    for (successors, leader, unverified) in [(vec![3], 3, None), (Vec::new(), 2, Some(1))] {
        let controller = &mut cluster(&[1, 2, 3]);
        set_demoted(&mut controller.cx, 1, ManualDemotion::KeepsIsrs).unwrap();
        send_offer(controller, OfferKind::Overdue, &successors);

        assert_eq!(leader_and_successor(controller), (leader, None));
        assert_eq!(unverified_epoch(controller), unverified);
    }
}

#[test]
fn a_stop_prefers_a_complete_successor_and_records_the_epoch_unless_all_are_complete() {
    for (successors, leader, unverified) in [(vec![2, 3], 2, None), (vec![3], 3, Some(1)), (Vec::new(), 2, Some(1))] {
        let controller = &mut cluster(&[1, 2, 3]);
        send_offer(controller, OfferKind::Stop, &successors);
        controller.submit(0, 1, Command::Heartbeat(Heartbeat { want_shutdown: true, ..heartbeat(1) }));

        assert_eq!(leader_and_successor(controller), (leader, None));
        assert_eq!(unverified_epoch(controller), unverified);
    }
}

#[test]
fn an_overdue_stop_elects_the_longest_log_and_records_the_unverified_epoch() {
    for successors in [vec![3], vec![2, 3]] {
        let controller = &mut cluster(&[1, 2, 3]);
        send_offer(controller, OfferKind::OverdueStop, &successors);
        controller.submit(0, 1, Command::Heartbeat(Heartbeat { want_shutdown: true, ..heartbeat(1) }));

        assert_eq!(leader_and_successor(controller), (successors[0], None));
        assert_eq!(unverified_epoch(controller), Some(1));
    }
}

#[test]
fn a_stalled_leader_is_replaced_without_an_offer() {
    let controller = &mut cluster(&[1, 2, 3]);
    for second in 1..=3 {
        for id in BROKERS {
            let dirs = vec![DirReport { is_stalled: id == 1, ..DirReport::default() }];
            let report = HealthReport { dirs, ..HealthReport::default() };
            controller.on_health_report(second * 1_000, id, BROKER_EPOCH, report);
        }
    }

    assert_eq!(leader_and_successor(controller), (2, None));
    assert_eq!(unverified_epoch(controller), Some(1));
}
