//! How DescribeShareWaits, the metrics and the health warnings report waiting records.

use super::consumer::Consumer;
use super::{call_at, configure, one_node, produce};
use crate::trio::monitoring::scrape;
use kq::api::describe_share_waits::{DescribeShareWaits, DescribeShareWaitsRequest};
use kq_share::partition::AcknowledgeType::{Accept, Release};

#[test]
fn a_backoff_that_outlasts_the_retention_is_counted_and_warned_of() {
    let (mut world, group) = one_node("");
    configure(&mut world, group.id, &[("share.retry.backoff.ms", "604800000")]);
    produce(&mut world, 1, 3);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.fetch(&mut world, 3), [(0, 2, 1)]);
    consumer.acknowledge(&mut world, &[(0, 1, Release), (2, 2, Accept)]);
    world.settle();
    let request = DescribeShareWaitsRequest { group_id: group.id.into() };
    let response = call_at::<DescribeShareWaits>(&mut world, 1, 0, &request);
    let partition = &response.partitions[0];
    assert_eq!((partition.backing_off, partition.delayed, partition.blocking_offset), (2, 0, -1));
    assert!(partition.next_due_in_ms > 0 && partition.warnings[0].contains("retention.ms"), "{partition:?}");
    scrape(&mut world, &[1]).check(&[
        ("kqd_share_group_waiting_records g a backoff", 2),
        ("kqd_share_group_paused_partitions g a", 0),
        ("kqd_share_groups_with_waits", 1),
        ("kqd_health_warnings share_wait_conflict", 1),
    ]);
}
