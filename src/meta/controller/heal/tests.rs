//! Self-healing on a controller whose brokers are only records and reports.

use super::pass::{SELECTED_MAX, SLICE_WORK_MAX};
use super::survey::MOVES_PER_BROKER_MAX;
use crate::healing::{DirReport, HealthReport};
use crate::{Command, Controller, Image, IsrChange, MetadataRecord, Registration};
use kq_base::types::{DiskSpace, Millis, NodeId, Partition, TopicId, Uuid};
use kq_config::{BrokerSettings, parse_properties};
use std::sync::Arc;

const TOPIC: TopicId = Uuid([7; 16]);
const SETTINGS: &str = "self.healing.enable=true\nself.healing.delay.ms=1000\nlog.dir.stall.timeout.ms=100\n\
    broker.heartbeat.interval.ms=100\nbroker.session.timeout.ms=500\nmax.partitions.per.log.dir=100000";

struct Cluster(Controller);

impl Cluster {
    /// Every partition is on brokers 1, 2 and 3.
    fn new(brokers: NodeId, partitions: Partition) -> Cluster {
        Cluster::with_racks(&vec![None; brokers as usize], partitions)
    }

    fn with_racks(racks: &[Option<&str>], partitions: Partition) -> Cluster {
        let mut image = Image::default();
        for (id, rack) in (1..).zip(racks) {
            image.apply(&MetadataRecord::register(
                &Registration { id, rack: rack.map(str::to_owned), ..Registration::default() },
                1,
            ));
            image.apply(&MetadataRecord::unfence(id, 1));
        }
        image.apply(&MetadataRecord::topic("t", TOPIC));
        (0..partitions).for_each(|index| image.apply(&MetadataRecord::partition(TOPIC, index, vec![1, 2, 3])));
        let settings = BrokerSettings::load(&parse_properties(SETTINGS).unwrap()).unwrap().0;
        let mut controller = Controller::new(1, Arc::new(settings), [3, 4]);
        controller.activate(0, image, 0);
        Cluster(controller)
    }

    /// Returns the most work of one tick.
    fn run(&mut self, ms: Millis) -> usize {
        let mut most = 0;
        for _ in 0..ms {
            self.0.next_batch();
            self.0.commit_batch(0);
            self.0.cx.advance_clock(1);
            let now = self.0.cx.now();
            most = most.max(self.0.healer.tick(&mut self.0.cx, now));
        }
        most
    }

    fn fence(&mut self, id: NodeId) {
        self.0.cx.apply(vec![MetadataRecord::fence(id, 1)]);
    }

    fn set_isr(&mut self, partition: Partition, isr: &[NodeId]) {
        let known = self.0.state().partition(TOPIC, partition).unwrap();
        let leader_epoch = known.leader_epoch;
        let partition_epoch = known.partition_epoch;
        let isr = isr.iter().map(|id| (*id, -1)).collect();
        let parts = vec![IsrChange { topic: TOPIC, partition, leader_epoch, partition_epoch, isr, recovering: false }];
        self.0.submit(self.0.cx.now(), 0, Command::AlterPartition { broker: 1, epoch: 1, parts });
    }

    /// Each replica takes 5% of a disk.
    fn report_usage(&mut self, percents: &[u64]) {
        for (id, percent) in (1..).zip(percents) {
            let space = Some(DiskSpace { total_bytes: 100, usable_bytes: 100 - percent });
            let dirs = vec![DirReport { space, ..DirReport::default() }];
            let sizes = (0..10).map(|index| ((TOPIC, index), 5)).collect();
            let report = HealthReport { dirs, sizes, other_bytes_max: Some(0), ..HealthReport::default() };
            self.0.on_health_report(self.0.cx.now(), id, 1, report);
        }
    }

    /// Each move's partition and target.
    fn moves(&self) -> Vec<(Partition, NodeId)> {
        self.0.state().recorded_healing_moves().map(|(_, index, recorded)| (index, recorded.to)).collect()
    }

    #[track_caller]
    fn check_waits(&mut self, ms: Millis, expected: &[&str]) {
        self.run(ms);
        assert!(self.moves().is_empty(), "{:?}", self.moves());
        assert_eq!(self.0.healing_status().waits.iter().map(|wait| wait.reason).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_tick_does_bounded_work_and_the_weakest_partition_moves_first() {
    let mut cluster = Cluster::new(4, 50_000);
    cluster.set_isr(49_999, &[1]);
    cluster.fence(3);
    assert!(cluster.run(1_700) <= SLICE_WORK_MAX + 5 * SELECTED_MAX);
    assert_eq!(cluster.moves().len(), MOVES_PER_BROKER_MAX);
    assert!(cluster.moves().contains(&(49_999, 4)));
}

#[test]
fn the_next_move_follows_promptly() {
    let mut cluster = Cluster::new(4, 6);
    cluster.fence(3);
    cluster.check_waits(900, &["delay"]);
    cluster.run(400);
    (0..5).for_each(|index| cluster.set_isr(index, &[1, 2, 4]));
    cluster.run(5);
    assert_eq!(cluster.moves(), [(5, 4)]);
}

#[test]
fn a_move_is_retargeted_and_then_cancelled() {
    let mut cluster = Cluster::new(6, 1);
    cluster.fence(2);
    cluster.run(1_300);
    assert_eq!(cluster.moves(), [(0, 4)]);
    cluster.fence(4);
    cluster.run(600);
    assert_eq!(cluster.moves(), [(0, 5)]);
    cluster.0.cx.apply(vec![MetadataRecord::unfence(2, 1)]);
    cluster.check_waits(5, &[]);
    assert_eq!(cluster.0.state().partition(TOPIC, 0).unwrap().replicas, [1, 2, 3]);
}

#[test]
fn a_small_cluster_and_a_large_outage_move_nothing() {
    let mut cluster = Cluster::new(3, 1);
    cluster.fence(3);
    cluster.check_waits(2_000, &["no_broker"]);
    let mut cluster = Cluster::new(5, 1);
    cluster.fence(2);
    cluster.fence(3);
    cluster.check_waits(2_000, &["too_many_down"; 2]);
}

#[test]
fn a_maintenance_period_expires() {
    let mut cluster = Cluster::new(4, 1);
    cluster.fence(3);
    let records = cluster.0.healer.decide_maintenance(&cluster.0.cx, 3, 3_000).unwrap();
    cluster.0.cx.apply(records);
    cluster.check_waits(2_900, &["maintenance"]);
    cluster.run(400);
    assert_eq!(cluster.moves(), [(0, 4)]);
    assert!(super::maintenance::stored_healing_state(&cluster.0.cx).maintenance.is_empty());
}

#[test]
fn relief_counts_planned_moves_and_distrusts_old_reports() {
    let mut cluster = Cluster::new(4, 10);
    cluster.report_usage(&[85; 4]);
    cluster.check_waits(2_000, &["no_space", "no_space", "no_space", "nothing_to_move"]);
    cluster.report_usage(&[50, 50, 85, 10]);
    cluster.run(2_000);
    assert_eq!(cluster.moves(), [(0, 4), (1, 4), (2, 4)]);
    (0..3).for_each(|index| cluster.set_isr(index, &[1, 2, 3, 4]));
    cluster.check_waits(600, &[]);
    cluster.report_usage(&[50, 50, 70, 25]);
    cluster.check_waits(3_000, &[]);
}

#[test]
fn a_partition_that_was_narrowed_spans_its_racks_again() {
    let mut cluster = Cluster::with_racks(&["a", "b", "c", "a"].map(Some), 1);
    cluster.report_usage(&[10; 4]);
    cluster.fence(3);
    cluster.run(1_300);
    cluster.set_isr(0, &[1, 2, 4]);
    cluster.check_waits(300, &["no_rack"]);
    cluster.0.cx.apply(vec![MetadataRecord::unfence(3, 1)]);
    cluster.run(300);
    assert_eq!(cluster.moves(), [(0, 3)]);
    assert_eq!(cluster.0.healing_status().moves[0].2.cause.name(), "rack_spread");
    cluster.set_isr(0, &[1, 2, 3, 4]);
    cluster.check_waits(300, &[]);
    assert_eq!(cluster.0.state().partition(TOPIC, 0).unwrap().replicas, [1, 2, 3]);
    assert_eq!(cluster.0.state().tables().healing_moves.count(), 0);

    Cluster::with_racks(&["a", "a", "b", "c"].map(Some), 1).check_waits(2_000, &[]);
}

#[test]
fn the_delay_starts_again_when_an_outage_ends() {
    let mut cluster = Cluster::with_racks(&["a", "b", "c", "a", "b", "c"].map(Some), 1);
    cluster.0.cx.apply(vec![MetadataRecord::partition(TOPIC, 1, vec![4, 5, 6])]);
    cluster.fence(3);
    cluster.fence(6);
    cluster.check_waits(2_000, &["rack_down", "rack_down"]);
    cluster.0.cx.apply(vec![MetadataRecord::unfence(6, 1)]);
    cluster.check_waits(900, &["delay"]);
    cluster.run(400);
    assert_eq!(cluster.moves(), [(0, 6)]);
}
