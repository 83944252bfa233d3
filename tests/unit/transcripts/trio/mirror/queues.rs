//! The start offsets and the settings of share groups.

use super::pair::{Pair, SYNC_MS};
use crate::trio::world::{World, call};
use kq::api::alter_mirror::MirrorAction;
use kq::api::alter_share_group_offsets::*;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::describe_share_group_offsets::*;
use kq::api::incremental_alter_configs::*;
use kq_base::types::Offset;

/// Kafka's resource type for groups.
const GROUP: i8 = 32;

fn set_start(world: &mut World, start_offset: Offset) {
    // This creates the offsets topic.
    world.commit(1, "g", "t", 0);
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".into(), partitions }];
    let request = AlterShareGroupOffsetsRequest { group_id: "q".into(), topics };
    let conn = world.connect(1);
    let response = call::<AlterShareGroupOffsets>(world, conn, 0, &request);
    assert_eq!(response.responses[0].partitions[0].error_code, 0);
}

fn start(world: &mut World) -> Offset {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: "q".into(), topics: None }];
    let request = DescribeShareGroupOffsetsRequest { groups };
    let conn = world.connect(1);
    call::<DescribeShareGroupOffsets>(world, conn, 0, &request).groups[0].topics[0].partitions[0].start_offset
}

fn sync(pair: &mut Pair, offset: Offset) -> Offset {
    set_start(&mut pair.source, offset);
    pair.run(2 * SYNC_MS);
    start(&mut pair.target)
}

#[test]
fn the_settings_for_waiting_follow() {
    let settings = [
        ("share.delivery.delay.ms", "3"),
        ("share.ordering", "key"),
        ("share.retry.backoff.max.ms", "2"),
        ("share.retry.backoff.ms", "1"),
    ];
    let mut pair = Pair::new(&[1]);
    let configs = settings.map(|(name, value)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    });
    let resources =
        vec![AlterConfigsResource { resource_type: GROUP, resource_name: "q".into(), configs: configs.into() }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let conn = pair.source.connect(1);
    assert_eq!(call::<IncrementalAlterConfigs>(&mut pair.source, conn, 1, &request).responses[0].error_code, 0);
    pair.create(&[]);
    pair.run(2 * SYNC_MS);
    let resources =
        vec![DescribeConfigsResource { resource_type: GROUP, resource_name: "q".into(), configuration_keys: None }];
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    let conn = pair.target.connect(1);
    let response = call::<DescribeConfigs>(&mut pair.target, conn, 4, &request);
    for (name, value) in settings {
        let copy = response.results[0].configs.iter().find(|config| config.name == name);
        assert_eq!(copy.and_then(|config| config.value.as_deref()), Some(value), "{name}");
    }
}

#[test]
fn start_offsets_follow_within_the_copy_until_the_promotion() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!([2, 0, 5].map(|offset| sync(&mut pair, offset)), [2, 0, 3]);
    set_start(&mut pair.source, 1);
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(sync(&mut pair, 2), 1);
}

#[test]
fn a_start_offset_that_has_advanced_in_the_target_stays() {
    let mut pair = Pair::mirroring(&[1], &["a", "b", "c"]);
    assert_eq!(sync(&mut pair, 1), 1);
    set_start(&mut pair.target, 3);
    assert_eq!([2, 0].map(|offset| sync(&mut pair, offset)), [3, 3]);
}
