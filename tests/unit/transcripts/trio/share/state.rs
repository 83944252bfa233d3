//! Durable state: when acknowledgements are answered, failover, fencing and the size of the state topic.

use super::consumer::{Consumer, VERSION};
use super::{EARLIEST, Group, IDS, Roles, World, call_at, one_node, produce, state_log, three_nodes};
use crate::trio::world::Hold;
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::read_share_group_state::{self, ReadShareGroupState, ReadShareGroupStateRequest, ReadStateData};
use kq::api::write_share_group_state::{self, WriteShareGroupState, WriteShareGroupStateRequest, WriteStateData};
use kq_base::types::{Epoch, ErrorCode, NodeId};
use kq_share::SHARE_STATE_TOPIC;
use kq_share::partition::AcknowledgeType::{Accept, Release};
use kq_step::Channel;

const PRUNE_OFTEN: &str = "share.coordinator.state.topic.prune.interval.ms=2000\n\
                           share.coordinator.cold.partition.snapshot.interval.ms=2000\n";

/// Reads the state as a leader in `leader_epoch` would, and returns the state epoch.
fn read_state(world: &mut World, node: NodeId, group: Group, leader_epoch: Epoch) -> i32 {
    let partitions = vec![read_share_group_state::PartitionData { partition: 0, leader_epoch }];
    let topics = vec![ReadStateData { topic_id: group.topic_id, partitions }];
    let request = ReadShareGroupStateRequest { group_id: group.id.into(), topics };
    let response = call_at::<ReadShareGroupState>(world, node, 0, &request);
    assert_eq!(response.results[0].partitions[0].error_code, 0);
    response.results[0].partitions[0].state_epoch
}

fn write_state(world: &mut World, group: Group, state_epoch: i32, leader_epoch: Epoch) -> ErrorCode {
    let partitions = vec![write_share_group_state::PartitionData { state_epoch, leader_epoch, ..Default::default() }];
    let topics = vec![WriteStateData { topic_id: group.topic_id, partitions }];
    let request = WriteShareGroupStateRequest { group_id: group.id.into(), topics };
    ErrorCode::from_code(call_at::<WriteShareGroupState>(world, 1, 1, &request).results[0].partitions[0].error_code)
}

#[test]
fn an_acknowledgement_is_answered_once_every_in_sync_replica_has_it_on_disk() {
    let (mut world, group, Roles { leader, share_coordinator, .. }) = three_nodes();
    produce(&mut world, leader, 3);
    let mut consumer = Consumer::new(&mut world, group, leader, "one");
    assert_eq!(consumer.fetch(&mut world, 3), [(0, 2, 1)]);
    world.hold(Hold::RequestsTo(share_coordinator, Channel::Fetch));
    // The fetch has nothing to deliver, and its wait ends before the write does.
    let request = consumer.request(3, &[(0, 1, Accept)]);
    world.send(consumer.conn, VERSION, &request);
    assert!(!world.run(2_000, |world| world.has_reply(consumer.conn)));
    world.release();
    assert_eq!(consumer.fetched(&mut world).acknowledge_code, ErrorCode::None);
    world.power_cycle(&IDS);
    world.await_leader(1, SHARE_STATE_TOPIC, 3);
    let (leader, _) = world.await_leader(1, "a", 3);
    world.settle();
    assert_eq!(Consumer::new(&mut world, group, leader, "one").fetch_all(&mut world), [(2, 2, 1)]);
}

#[test]
fn a_failed_write_returns_the_records_to_their_holder() {
    let (mut world, group, Roles { leader, share_coordinator, .. }) = three_nodes();
    produce(&mut world, leader, 1);
    let [mut holder, mut other] = ["one", "two"].map(|id| Consumer::new(&mut world, group, leader, id));
    assert_eq!(holder.fetch(&mut world, 1), [(0, 0, 1)]);
    world.hold(Hold::RequestsTo(share_coordinator, Channel::Share));
    let code = holder.try_acknowledge(&mut world, &[(0, 0, Release)]);
    assert!(code.is_retriable(), "{code}");
    world.release();
    assert_eq!(other.fetch(&mut world, 1), []);
    holder.acknowledge(&mut world, &[(0, 0, Accept)]);
    group.assert_progress(&mut world, 1, 0);
}

#[test]
fn an_acknowledgement_waits_for_the_next_share_coordinator() {
    let (mut world, group, Roles { leader, share_coordinator, .. }) = three_nodes();
    produce(&mut world, leader, 3);
    let mut consumer = Consumer::new(&mut world, group, leader, "one");
    assert_eq!(consumer.fetch(&mut world, 3), [(0, 2, 1)]);
    world.hold(Hold::RequestsTo(share_coordinator, Channel::Share));
    consumer.send_acknowledge(&mut world, &[(0, 2, Accept)]);
    assert!(!world.run(100, |world| world.has_reply(consumer.conn)));
    world.kill(share_coordinator);
    world.release();
    assert_eq!(consumer.acknowledged(&mut world), ErrorCode::None);
    group.assert_progress(&mut world, 3, 0);
}

#[test]
fn a_new_leader_delivers_held_records_again_and_accepted_ones_never() {
    let (mut world, group, Roles { leader, group_coordinator, .. }) = three_nodes();
    produce(&mut world, leader, 40);
    let [mut first, mut second] = ["one", "two"].map(|id| Consumer::new(&mut world, group, leader, id));
    assert_eq!(first.fetch(&mut world, 20), [(0, 19, 1)]);
    assert_eq!(second.fetch(&mut world, 10), [(20, 29, 1)]);
    first.acknowledge(&mut world, &[(0, 9, Release)]);
    second.acknowledge(&mut world, &[(20, 29, Accept)]);
    world.kill(leader);
    let (next, _) = world.await_leader(group_coordinator, "a", 2);
    world.settle();
    assert_eq!(
        Consumer::new(&mut world, group, next, "two").fetch_all(&mut world),
        [(0, 9, 2), (10, 19, 1), (30, 39, 1)]
    );
}

#[test]
fn the_share_coordinator_fences_older_leader_and_state_epochs() {
    let (mut world, group) = one_node("");
    let state_epoch = read_state(&mut world, 1, group, 5);
    world.power_cycle(&[1]);
    assert_eq!(write_state(&mut world, group, state_epoch, 4), ErrorCode::FencedLeaderEpoch);
    assert_eq!(write_state(&mut world, group, state_epoch - 1, 5), ErrorCode::FencedStateEpoch);
    assert_eq!(write_state(&mut world, Group { id: "unknown", ..group }, state_epoch, 5), ErrorCode::InvalidRequest);
    assert_eq!(write_state(&mut world, group, state_epoch, 5), ErrorCode::None);
}

#[test]
fn a_deposed_leader_neither_delivers_nor_acknowledges() {
    for acknowledges in [false, true] {
        let (mut world, group, Roles { leader, share_coordinator, .. }) = three_nodes();
        produce(&mut world, leader, 2);
        let mut consumer = Consumer::new(&mut world, group, leader, "one");
        assert_eq!(consumer.fetch(&mut world, 1), [(0, 0, 1)]);
        read_state(&mut world, share_coordinator, group, 5);
        if acknowledges {
            assert_eq!(consumer.try_acknowledge(&mut world, &[(0, 0, Accept)]), ErrorCode::NotLeaderOrFollower);
        }
        assert_eq!(consumer.fetch_with(&mut world, 1, &[]).acquired, []);
    }
}

#[test]
fn the_state_topic_is_pruned_and_not_compacted() {
    let (mut world, group) = one_node(PRUNE_OFTEN);
    let configuration_keys = Some(vec!["cleanup.policy".into(), "retention.ms".into()]);
    let resource =
        DescribeConfigsResource { resource_type: 2, resource_name: SHARE_STATE_TOPIC.into(), configuration_keys };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = call_at::<DescribeConfigs>(&mut world, 1, 4, &request);
    let mut values: Vec<_> = response.results[0].configs.iter().map(|config| config.value.as_deref()).collect();
    values.sort_unstable();
    assert_eq!(values, [Some("-1"), Some("delete")]);

    let idle = Group::create(&mut world, "idle", &[EARLIEST]);
    produce(&mut world, 1, 20);
    let mut idle_consumer = Consumer::new(&mut world, idle, 1, "one");
    assert_eq!(idle_consumer.fetch(&mut world, 20), [(0, 19, 1)]);
    idle_consumer.acknowledge(&mut world, &[(0, 0, Release), (1, 19, Accept)]);
    let mut consumer = Consumer::new(&mut world, group, 1, "one");
    assert_eq!(consumer.fetch(&mut world, 20), [(0, 19, 1)]);
    (0..19).for_each(|offset| consumer.acknowledge(&mut world, &[(offset, offset, Accept)]));
    world.run(10_000, |_| false);
    let [start, end] = state_log(&mut world);
    assert!(start >= 19 && end - start <= 2, "one snapshot of each group is enough: {start}..{end}");
    world.run(10_000, |_| false);
    assert_eq!(state_log(&mut world), [start, end], "idle groups keep the log growing");

    world.power_cycle(&[1]);
    assert_eq!(Consumer::new(&mut world, idle, 1, "one").fetch_all(&mut world), [(0, 0, 2)]);
    assert_eq!(Consumer::new(&mut world, group, 1, "one").fetch_all(&mut world), [(19, 19, 1)]);
}

#[test]
fn the_state_of_a_deleted_topic_is_deleted() {
    let (mut world, group) = one_node(PRUNE_OFTEN);
    produce(&mut world, 1, 1);
    assert_eq!(Consumer::new(&mut world, group, 1, "one").drain(&mut world), [0]);
    let [_, end_before] = state_log(&mut world);
    let request = DeleteTopicsRequest { topic_names: vec!["a".into()], timeout_ms: 10_000, ..Default::default() };
    assert_eq!(call_at::<DeleteTopics>(&mut world, 1, 5, &request).responses[0].error_code, 0);
    world.run(10_000, |_| false);
    let [start, end] = state_log(&mut world);
    assert!(start >= end_before && end - start <= 1, "only the tombstone may remain: {start}..{end}");
    world.power_cycle(&[1]);
    assert_eq!(group.progress(&mut world), Ok(None));
}
