//! The feature level, the namespace of groups, the initialization of share-partitions, lag and offset administration.

use super::consumer::Consumer;
use super::{
    EARLIEST, Group, Roles, World, assignment, call_at, call_coordinator, heartbeat, one_node, produce, start_node,
    three_nodes,
};
use crate::trio::world::Hold;
use kq::api::alter_share_group_offsets::*;
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::delete_groups::{DeleteGroups, DeleteGroupsRequest};
use kq::api::delete_share_group_offsets::*;
use kq::api::describe_share_group_offsets::{
    DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use kq::api::list_groups::{ListGroups, ListGroupsRequest};
use kq::api::update_features::{FeatureUpdateKey, UpdateFeatures, UpdateFeaturesRequest};
use kq_base::types::{ErrorCode, NodeId, Offset, Uuid};
use kq_share::partition::AcknowledgeType::Accept;
use kq_step::Channel;

/// UpdateFeatures' upgrade type for a downgrade that loses no metadata.
const SAFE_DOWNGRADE: i8 = 2;

/// Sets the start offset of the first partition of `a`.
fn alter_offset(world: &mut World, group: &'static str, start_offset: Offset) -> ErrorCode {
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "a".into(), partitions }];
    let request = AlterShareGroupOffsetsRequest { group_id: group.into(), topics };
    let response = call_coordinator::<AlterShareGroupOffsets>(world, group, 0, &request);
    ErrorCode::from_code(match response.error_code {
        0 => response.responses[0].partitions[0].error_code,
        code => code,
    })
}

fn delete_offsets(world: &mut World, group: &'static str) -> ErrorCode {
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "a".into() }];
    let request = DeleteShareGroupOffsetsRequest { group_id: group.into(), topics };
    let response = call_coordinator::<DeleteShareGroupOffsets>(world, group, 0, &request);
    ErrorCode::from_code(if response.error_code == 0 { response.responses[0].error_code } else { response.error_code })
}

fn delete_group(world: &mut World, group: &'static str) -> ErrorCode {
    let request = DeleteGroupsRequest { groups_names: vec![group.into()] };
    ErrorCode::from_code(call_coordinator::<DeleteGroups>(world, group, 2, &request).results[0].error_code)
}

/// The id and the state of each share group that a node coordinates, as in `g Empty`.
fn list_groups(world: &mut World, node: NodeId) -> Vec<String> {
    let request = ListGroupsRequest { types_filter: vec!["share".into()], ..Default::default() };
    let groups = call_at::<ListGroups>(world, node, 5, &request).groups;
    groups.iter().map(|group| format!("{} {}", group.group_id, group.group_state)).collect()
}

#[test]
fn level_2_is_published_and_version_0_is_not_served() {
    let (mut world, group) = one_node("");
    let request = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let features = call_at::<ApiVersions>(&mut world, 1, 4, &request).finalized_features;
    let level = features.iter().find(|feature| feature.name == "share.version").map(|found| found.max_version_level);
    assert_eq!(level, Some(2));
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    let mut frame = world.frame(1, &consumer.request(1, &[]));
    frame[2..4].copy_from_slice(&0i16.to_be_bytes());
    world.send_frame(consumer.conn, frame);
    assert_eq!(world.next_frame(consumer.conn), None);
}

#[test]
fn level_0_disables_share_groups() {
    let mut world = start_node("", &[]);
    let update =
        FeatureUpdateKey { feature: "share.version".into(), upgrade_type: SAFE_DOWNGRADE, ..Default::default() };
    let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
    assert_eq!(call_at::<UpdateFeatures>(&mut world, 1, 2, &request).error_code, 0);
    world.settle();
    let group = Group { id: "g", topic_id: Uuid([1; 16]) };
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    let codes = [
        ErrorCode::from_code(heartbeat(&mut world, "g", 0).error_code),
        consumer.fetch_with(&mut world, 1, &[]).code,
        consumer.try_acknowledge(&mut world, &[(0, 0, Accept)]),
        alter_offset(&mut world, "g", 0),
        delete_offsets(&mut world, "g"),
    ];
    assert_eq!(codes, [ErrorCode::UnsupportedVersion; 5]);
    assert_eq!(group.progress(&mut world), Err(ErrorCode::UnsupportedVersion));
}

#[test]
fn share_groups_share_one_namespace_with_the_others_and_do_not_expire() {
    let (mut world, group) = one_node("offsets.retention.minutes=1\noffsets.retention.check.interval.ms=10000\n");
    world.commit(1, "classic", "a", 0);
    assert_eq!(ErrorCode::from_code(heartbeat(&mut world, "classic", 0).error_code), ErrorCode::GroupIdNotFound);
    assert_eq!(world.commit_at(1, group.id, "a", 0), ErrorCode::GroupIdNotFound);
    world.power_cycle(&[1]);
    assert_eq!(list_groups(&mut world, 1), ["g Stable"]);
    world.run(180_000, |_| false);
    assert_eq!(list_groups(&mut world, 1), ["g Empty"]);
}

#[test]
fn an_added_partition_is_assigned_once_it_is_initialized_also_after_a_crash() {
    for crashes in [false, true] {
        let (mut world, group, Roles { share_coordinator, group_coordinator, .. }) = three_nodes();
        let assigned = |world: &mut World| assignment(world, group.id).map(|(_, partitions)| partitions);
        world.hold(Hold::RequestsTo(share_coordinator, Channel::Share));
        let topics = vec![CreatePartitionsTopic { name: "a".into(), count: 2, assignments: None }];
        let request = CreatePartitionsRequest { topics, timeout_ms: 10_000, validate_only: false };
        assert_eq!(call_at::<CreatePartitions>(&mut world, 1, 3, &request).results[0].error_code, 0);
        for _ in 0..3 {
            world.settle();
            assert_eq!(assigned(&mut world), Some(vec![0]));
        }
        if crashes {
            world.power_cycle(&[group_coordinator]);
        }
        world.release();
        world.retry(|world| assigned(world).filter(|partitions| *partitions == [0, 1]));
        // No leader has applied `share.auto.offset.reset`, because nobody has fetched.
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: group.id.into(), topics: None }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        let response = call_coordinator::<DescribeShareGroupOffsets>(&mut world, group.id, 1, &request);
        let partitions = response.groups[0].topics[0].partitions.iter();
        let starts: Vec<_> = partitions.map(|partition| (partition.partition_index, partition.start_offset)).collect();
        assert!(starts.contains(&(1, 0)) && !starts.contains(&(0, 0)), "{response:?}");
    }
}

#[test]
fn the_lag_leaves_out_complete_records_above_the_start_offset() {
    let (mut world, group, Roles { leader, .. }) = three_nodes();
    produce(&mut world, leader, 10);
    group.assert_progress(&mut world, -1, -1);
    let mut consumer = Consumer::new(&mut world, group, leader, "one");
    assert_eq!(consumer.fetch(&mut world, 7), [(0, 6, 1)]);
    consumer.acknowledge(&mut world, &[(0, 1, Accept), (4, 6, Accept)]);
    group.assert_progress(&mut world, 2, 5);
    consumer.acknowledge(&mut world, &[(2, 3, Accept)]);
    group.assert_progress(&mut world, 7, 3);
}

#[test]
fn offsets_are_altered_and_deleted_only_in_an_empty_group() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 3);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.drain(&mut world), [0, 1, 2]);
    let codes = [alter_offset(&mut world, "g", 1), delete_offsets(&mut world, "g"), delete_group(&mut world, "g")];
    assert_eq!(codes, [ErrorCode::NonEmptyGroup; 3]);
    world.disconnect(consumer.conn);
    group.leave(&mut world);
    assert_eq!(alter_offset(&mut world, "g", 1), ErrorCode::None);
    assert_eq!(Consumer::new(&mut world, group, 1, "two").fetch_all(&mut world), [(1, 2, 1)]);
    assert_eq!(delete_offsets(&mut world, "g"), ErrorCode::None);
    assert_eq!(group.progress(&mut world), Ok(None));
    assert_eq!(alter_offset(&mut world, "new", 2), ErrorCode::None);
    assert_eq!(Consumer::new(&mut world, Group { id: "new", ..group }, 1, "one").fetch_all(&mut world), [(2, 2, 1)]);
    assert_eq!(delete_group(&mut world, "g"), ErrorCode::None);
    assert_eq!(list_groups(&mut world, 1), ["new Empty"]);
}

#[test]
fn a_group_is_deleted_only_after_its_state() {
    let (mut world, group, Roles { leader, share_coordinator, group_coordinator }) = three_nodes();
    produce(&mut world, leader, 1);
    let mut consumer = Consumer::new(&mut world, group, leader, "one");
    assert_eq!(consumer.drain(&mut world), [0]);
    world.disconnect(consumer.conn);
    group.leave(&mut world);
    world.hold(Hold::RequestsTo(share_coordinator, Channel::Share));
    assert_ne!(delete_group(&mut world, group.id), ErrorCode::None);
    assert_eq!(list_groups(&mut world, group_coordinator), [format!("{} Empty", group.id)]);
    world.release();
    assert_eq!(delete_group(&mut world, group.id), ErrorCode::None);
    assert!(list_groups(&mut world, group_coordinator).is_empty());
    let group = Group::create(&mut world, group.id, &[EARLIEST]);
    assert_eq!(Consumer::new(&mut world, group, leader, "one").fetch_all(&mut world), [(0, 0, 1)]);
}

#[test]
fn a_fetch_before_the_assignment_gets_a_retriable_error() {
    let (mut world, group) = one_node("");
    produce(&mut world, 1, 1);
    let mut early = Consumer::new(&mut world, Group { id: "new", ..group }, 1, "one");
    assert_eq!(early.fetch_with(&mut world, 1, &[]).code, ErrorCode::UnknownTopicOrPartition);
}
