//! Share groups (KIP-932) as clients see them, on one node and on three. `src/share` tests the state machines.
//!
//! Every group consumes the topic `a`.

mod consumer;
mod dead_letters;
mod groups;
mod key_order;
mod lost_records;
mod records;
mod sessions;
mod state;
mod wait_status;

use super::IDS;
use super::transactions::producer::{produce_reply, topic_data};
use super::world::{World, call};
use kq::api::Api;
use kq::api::describe_share_group_offsets::{
    DescribeShareGroupOffsets, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::produce::ProduceRequest;
use kq::api::share_group_heartbeat::{ShareGroupHeartbeat, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use kq_base::record::{Builder, Codec};
use kq_base::types::{ErrorCode, NodeId, Offset, Partition, TopicId};
use kq_share::SHARE_STATE_TOPIC;

/// Kafka's resource type for group configs.
const GROUP_RESOURCE: i8 = 32;
/// FindCoordinator's key type for share-partitions.
const SHARE_KEY: i8 = 2;
const ONE_STATE_PARTITION: &str = "share.coordinator.state.topic.num.partitions=1\n";
const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

type Configs<'a> = &'a [(&'static str, &'static str)];

/// A share group whose share-partitions are initialized.
#[derive(Clone, Copy)]
struct Group {
    id: &'static str,
    topic_id: TopicId,
}

/// The leader of `a`, the share coordinator and the group's coordinator.
#[derive(Clone, Copy)]
struct Roles {
    leader: NodeId,
    share_coordinator: NodeId,
    group_coordinator: NodeId,
}

/// Node 1 with the topic `a`, and no group.
fn start_node(properties: &str, topic_configs: Configs<'_>) -> World {
    let mut world = World::with_properties(&[1], &format!("{ONE_STATE_PARTITION}{properties}"));
    world.await_ready(&[1]);
    world.create_on("a", &[1], topic_configs);
    world
}

/// Node 1 with the group `g`, which starts at the earliest offset.
fn one_node(properties: &str) -> (World, Group) {
    let mut world = start_node(properties, &[]);
    let group = Group::create(&mut world, "g", &[EARLIEST]);
    (world, group)
}

/// Three nodes with one role each, and a group that starts at the earliest offset.
fn three_nodes() -> (World, Group, Roles) {
    let replicas = "share.coordinator.state.topic.replication.factor=3\nshare.coordinator.state.topic.min.isr=2\n";
    let mut world = World::with_properties(&IDS, &format!("{ONE_STATE_PARTITION}{replicas}"));
    world.await_ready(&IDS);
    let coordinator_keys = vec!["g:AAAAAAAAAAAAAAAAAAAAAQ:0".into()];
    let request = FindCoordinatorRequest { key_type: SHARE_KEY, coordinator_keys, ..Default::default() };
    let share_coordinator = world.retry(|world| {
        let response = call_at::<FindCoordinator>(world, 1, 6, &request);
        response.coordinators.first().filter(|found| found.error_code == 0).map(|found| found.node_id)
    });
    let coordinators = ["g", "h", "i"].map(|id| (id, world.coordinator(1, id)));
    let (id, group_coordinator) =
        coordinators.into_iter().find(|(_, node)| *node != share_coordinator).expect("several group coordinators");
    let is_free = |node: &NodeId| ![share_coordinator, group_coordinator].contains(node);
    let leader = IDS.into_iter().find(is_free).expect("a third node");
    world.create_on("a", &[leader, share_coordinator, group_coordinator], &[]);
    let group = Group::create(&mut world, id, &[EARLIEST]);
    (world, group, Roles { leader, share_coordinator, group_coordinator })
}

/// Sends a request on a new connection.
fn call_at<A: Api>(world: &mut World, node: NodeId, version: i16, request: &A::Request<'_>) -> A::Response<'static> {
    let conn = world.connect(node);
    call::<A>(world, conn, version, request)
}

/// Writes one batch to `a`. Every record has the key `key` and its index in the batch as its value.
fn produce_batch(world: &mut World, leader: NodeId, codec: Codec, key: &str, records: usize) {
    let mut builder = Builder::new(codec, None);
    (0..records).for_each(|i| builder.push(world.now, Some(key.as_bytes()), Some(i.to_string().as_bytes()), &[]));
    let conn = world.connect(leader);
    let topic_data = vec![topic_data("a", builder.finish())];
    world.send(conn, 9, &ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() });
    produce_reply(world, conn, 9).expect("an accepted batch");
}

fn produce(world: &mut World, leader: NodeId, records: usize) {
    produce_batch(world, leader, Codec::None, "key", records);
}

/// The start and end offsets of the state topic on node 1.
fn state_log(world: &mut World) -> [Offset; 2] {
    [-2, -1].map(|timestamp| {
        let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: SHARE_STATE_TOPIC.into(), partitions }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let response = call_at::<ListOffsets>(world, 1, 7, &request);
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        response.topics[0].partitions[0].offset
    })
}

fn configure(world: &mut World, group: &'static str, configs: Configs<'_>) {
    let set = |&(name, value): &(&'static str, &'static str)| AlterableConfig {
        name: name.into(),
        config_operation: 0,
        value: Some(value.into()),
    };
    let configs = configs.iter().map(set).collect();
    let resource = AlterConfigsResource { resource_type: GROUP_RESOURCE, resource_name: group.into(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let response = call_at::<IncrementalAlterConfigs>(world, 1, 1, &request);
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
    world.settle();
}

/// Sends a request to a group's coordinator.
fn call_coordinator<A: Api>(
    world: &mut World,
    group: &str,
    version: i16,
    request: &A::Request<'_>,
) -> A::Response<'static> {
    let coordinator = world.coordinator(world.first_ready(), group);
    call_at::<A>(world, coordinator, version, request)
}

/// Sends a heartbeat of the group's only member. Epoch 0 joins, and -1 leaves.
fn heartbeat(world: &mut World, group: &'static str, member_epoch: i32) -> ShareGroupHeartbeatResponse<'static> {
    let request = ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "member".into(),
        member_epoch,
        subscribed_topic_names: (member_epoch == 0).then(|| vec!["a".into()]),
        ..Default::default()
    };
    call_coordinator::<ShareGroupHeartbeat>(world, group, 1, &request)
}

/// Joins the group again, which returns the member's whole assignment.
fn assignment(world: &mut World, group: &'static str) -> Option<(TopicId, Vec<Partition>)> {
    let mut topic = heartbeat(world, group, 0).assignment?.topic_partitions.pop()?;
    topic.partitions.sort_unstable();
    Some((topic.topic_id, topic.partitions))
}

impl Group {
    /// Configures a group, and joins it until a partition is assigned.
    fn create(world: &mut World, id: &'static str, configs: Configs<'_>) -> Group {
        configure(world, id, configs);
        let (topic_id, _) = world.retry(|world| assignment(world, id).filter(|assigned| !assigned.1.is_empty()));
        Group { id, topic_id }
    }

    fn leave(self, world: &mut World) {
        assert_eq!(heartbeat(world, self.id, -1).error_code, 0);
    }

    /// The start offset and the lag in the first partition, once pending state writes are complete.
    fn progress(self, world: &mut World) -> Result<Option<(Offset, i64)>, ErrorCode> {
        world.settle();
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: self.id.into(), topics: None }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        let response = call_coordinator::<DescribeShareGroupOffsets>(world, self.id, 1, &request);
        let group = &response.groups[0];
        let partition = group.topics.first().and_then(|topic| topic.partitions.first());
        match partition.map_or(group.error_code, |partition| partition.error_code) {
            0 => Ok(partition.map(|partition| (partition.start_offset, partition.lag))),
            code => Err(ErrorCode::from_code(code)),
        }
    }

    #[track_caller]
    fn assert_progress(self, world: &mut World, start_offset: Offset, lag: i64) {
        assert_eq!(self.progress(world), Ok(Some((start_offset, lag))), "{:#?}", world.log_lines);
    }
}
