//! The rights that topics, groups, transactional ids and configs require, in requests that are only partly allowed.

use super::{AUTHORIZER, World, add_acl, allow, call, connect_as, count_logged, create_topic, new_topic, start};
use kq::api::add_partitions_to_txn::*;
use kq::api::consumer_group_describe::*;
use kq::api::consumer_group_heartbeat::*;
use kq::api::create_topics::*;
use kq::api::delete_topics::*;
use kq::api::describe_groups::*;
use kq::api::describe_topic_partitions::*;
use kq::api::fetch::*;
use kq::api::find_coordinator::*;
use kq::api::incremental_alter_configs::*;
use kq::api::init_producer_id::*;
use kq::api::list_groups::*;
use kq::api::metadata::*;
use kq::api::offset_commit::*;
use kq::api::offset_fetch::*;
use kq::api::produce::*;
use kq_base::record::{Builder, Codec};
use kq_base::types::{ConnId, Uuid};
use kq_base::wire::Records;
use kq_security::acl::Operation::{self, Create, Delete, Describe, Read, Write};
use kq_security::acl::ResourceKind::{self, Group, Topic, TransactionalId};
use kq_security::acl::{CLUSTER_NAME, Permission};

const UNKNOWN_TOPIC: i16 = 3;
const TOPIC_DENIED: i16 = 29;
const GROUP_DENIED: i16 = 30;
const CLUSTER_DENIED: i16 = 31;
const TRANSACTIONAL_ID_DENIED: i16 = 53;
const NOT_ATTEMPTED: i16 = 55;
const SESSION_NOT_FOUND: i16 = 70;

/// A node with the topics `a`, `hidden` and `z`, and connections of `admin` and `alice`. She has `rights` on all
/// topics but `hidden`.
fn setup(rights: &[Operation]) -> (World, ConnId, ConnId) {
    let mut world = start(&[1], &format!("{AUTHORIZER}auto.create.topics.enable=true\n"));
    for topic in ["a", "hidden", "z"] {
        create_topic(&mut world, topic);
    }
    for right in rights {
        allow(&mut world, "alice", *right, Topic, "a");
        allow(&mut world, "alice", *right, Topic, "z");
    }
    let admin = connect_as(&mut world, 1, "admin");
    let alice = connect_as(&mut world, 1, "alice");
    (world, admin, alice)
}

fn by_names(names: &[&'static str], allow_auto_topic_creation: bool) -> MetadataRequest<'static> {
    let topics = names.iter().map(|name| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() });
    MetadataRequest { topics: Some(topics.collect()), allow_auto_topic_creation, ..Default::default() }
}

fn id_of(world: &mut World, admin: ConnId, name: &'static str) -> Uuid {
    call::<Metadata>(world, admin, 12, &by_names(&[name], false)).topics[0].topic_id
}

fn names_and_codes<'r>(response: &'r MetadataResponse<'_>) -> Vec<(&'r str, i16)> {
    response.topics.iter().map(|topic| (topic.name.as_deref().unwrap_or("-"), topic.error_code)).collect()
}

fn produce_request(topics: &[&'static str], acks: i16, is_transactional: bool) -> ProduceRequest<'static> {
    let topic_data = topics.iter().map(|name| {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(1_000, None, Some(b"value"), &[]);
        if is_transactional {
            builder.set_producer(7, 0, 0);
            builder.set_transactional();
        }
        let data = PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) };
        TopicProduceData { name: (*name).into(), partition_data: vec![data], ..Default::default() }
    });
    ProduceRequest { acks, timeout_ms: 1_000, topic_data: topic_data.collect(), ..Default::default() }
}

/// The error code and offset of each topic.
fn produce(world: &mut World, conn: ConnId, version: i16, request: &ProduceRequest<'_>) -> Vec<(i16, i64)> {
    let response = call::<Produce>(world, conn, version, request);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    partitions.map(|partition| (partition.error_code, partition.base_offset)).collect()
}

#[test]
fn produce_appends_only_to_allowed_topics() {
    let (mut world, admin, alice) = setup(&[Write]);
    let denied = (TOPIC_DENIED, -1);
    let request = produce_request(&["hidden", "a", "missing", "z"], -1, false);
    assert_eq!(produce(&mut world, alice, 12, &request), [denied, (0, 0), denied, (0, 0)]);

    let mut by_id = produce_request(&["", ""], -1, false);
    by_id.topic_data[0].topic_id = id_of(&mut world, admin, "a");
    by_id.topic_data[1].topic_id = id_of(&mut world, admin, "hidden");
    assert_eq!(produce(&mut world, alice, 13, &by_id), [(0, 1), denied]);

    for topics in [&["hidden", "a"][..], &["hidden"]] {
        let conn = connect_as(&mut world, 1, "alice");
        world.send(conn, 12, &produce_request(topics, 0, false));
        assert_eq!(world.next_frame(conn), None, "acks=0 reports a denial by closing the connection");
    }
    assert_eq!(produce(&mut world, admin, 12, &produce_request(&["a", "hidden"], -1, false)), [(0, 3), (0, 0)]);
}

#[test]
fn the_batch_decides_whether_produce_is_transactional() {
    let (mut world, _, alice) = setup(&[Write]);
    for transactional_id in [None, Some("t".into())] {
        let request = ProduceRequest { transactional_id, ..produce_request(&["a"], -1, true) };
        assert_eq!(produce(&mut world, alice, 11, &request), [(TRANSACTIONAL_ID_DENIED, -1)]);
    }
    let request = ProduceRequest { transactional_id: Some("t".into()), ..produce_request(&["a"], -1, false) };
    assert_eq!(produce(&mut world, alice, 11, &request), [(0, 0)]);
}

fn fetch_request(topics: &[&'static str], session_id: i32, session_epoch: i32) -> FetchRequest<'static> {
    let partition = FetchPartition { partition_max_bytes: 1_000, ..Default::default() };
    let topics = topics.iter().map(|name| FetchTopic {
        topic: (*name).into(),
        partitions: vec![partition.clone()],
        ..Default::default()
    });
    FetchRequest { session_id, session_epoch, topics: topics.collect(), ..Default::default() }
}

/// The error code of each partition, and whether it has records.
fn fetched(response: &FetchResponse<'_>) -> Vec<(i16, bool)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let has_records = |records: &Records<'_>| !records.bytes().is_empty();
    partitions.map(|data| (data.error_code, data.records.as_ref().is_some_and(has_records))).collect()
}

#[test]
fn fetch_needs_read_and_a_replica_id_needs_cluster_action() {
    let (mut world, admin, alice) = setup(&[Read]);
    produce(&mut world, admin, 12, &produce_request(&["a", "hidden"], -1, false));
    let denied = (TOPIC_DENIED, false);
    let response = call::<Fetch>(&mut world, alice, 12, &fetch_request(&["a", "hidden", "missing"], 0, -1));
    assert_eq!(fetched(&response), [(0, true), denied, denied]);

    let mut by_id = fetch_request(&[""], 0, -1);
    by_id.topics[0].topic_id = id_of(&mut world, admin, "hidden");
    assert_eq!(fetched(&call::<Fetch>(&mut world, alice, 15, &by_id)), [denied]);

    let replica = FetchRequest { replica_id: 2, ..fetch_request(&["a"], 0, 0) };
    assert_eq!(fetched(&call::<Fetch>(&mut world, alice, 12, &replica)), [denied]);
    by_id.topics[0].topic_id = id_of(&mut world, admin, "a");
    by_id.replica_state.replica_id = 2;
    assert_eq!(fetched(&call::<Fetch>(&mut world, alice, 15, &by_id)), [denied]);
}

#[test]
fn a_fetch_session_belongs_to_its_principal_and_follows_the_acls() {
    let (mut world, admin, alice) = setup(&[Read]);
    produce(&mut world, admin, 12, &produce_request(&["a"], -1, false));
    let session = call::<Fetch>(&mut world, alice, 12, &fetch_request(&["a"], 0, 0)).session_id;
    assert_ne!(session, 0);

    let bob = connect_as(&mut world, 1, "bob");
    let foreign = call::<Fetch>(&mut world, bob, 12, &fetch_request(&[], session, 1));
    assert_eq!((foreign.error_code, foreign.responses.len()), (SESSION_NOT_FOUND, 0));
    call::<Fetch>(&mut world, bob, 12, &fetch_request(&[], session, -1));
    assert_eq!(fetched(&call::<Fetch>(&mut world, alice, 12, &fetch_request(&[], session, 1))), [(0, true)]);

    add_acl(&mut world, Permission::Deny, "alice", Read, Topic, "a");
    let revoked = call::<Fetch>(&mut world, alice, 12, &fetch_request(&[], session, 2));
    assert_eq!(fetched(&revoked), [(TOPIC_DENIED, false)]);
    assert_eq!(count_logged(&world, "audit: denied"), 1, "{:#?}", world.log_lines);
}

#[test]
fn metadata_reveals_nothing_about_a_hidden_topic() {
    let (mut world, admin, alice) = setup(&[Read]);
    let all = MetadataRequest { topics: None, include_topic_authorized_operations: true, ..Default::default() };
    let response = call::<Metadata>(&mut world, alice, 12, &all);
    assert_eq!(names_and_codes(&response), [("a", 0), ("z", 0)]);
    assert_eq!(response.topics[0].topic_authorized_operations, (1 << Read.code()) | (1 << Describe.code()));

    for version in [0, 12] {
        let response = call::<Metadata>(&mut world, alice, version, &by_names(&["hidden", "missing"], true));
        assert_eq!(names_and_codes(&response), [("hidden", TOPIC_DENIED), ("missing", TOPIC_DENIED)]);
        assert!(response.topics.iter().all(|topic| topic.topic_id.is_zero() && topic.partitions.is_empty()));
    }
    let topic = MetadataRequestTopic { topic_id: id_of(&mut world, admin, "hidden"), name: None };
    let by_id = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
    assert_eq!(names_and_codes(&call::<Metadata>(&mut world, alice, 12, &by_id)), [("-", TOPIC_DENIED)]);
}

#[test]
fn auto_creation_needs_create() {
    let (mut world, admin, alice) = setup(&[]);
    let code = |world: &mut World, conn: ConnId, creates: bool| {
        call::<Metadata>(world, conn, 12, &by_names(&["new"], creates)).topics[0].error_code
    };
    allow(&mut world, "alice", Describe, Topic, "new");
    assert_eq!(code(&mut world, alice, false), UNKNOWN_TOPIC);
    assert_eq!(code(&mut world, alice, true), TOPIC_DENIED);
    assert_eq!(code(&mut world, admin, false), UNKNOWN_TOPIC);
    allow(&mut world, "alice", Create, ResourceKind::Cluster, CLUSTER_NAME);
    assert_eq!(code(&mut world, alice, true), 0);
}

#[test]
fn the_cursor_skips_hidden_topics() {
    let (mut world, _, alice) = setup(&[Describe]);
    let mut request = DescribeTopicPartitionsRequest { response_partition_limit: 1, ..Default::default() };
    let page = call::<DescribeTopicPartitions>(&mut world, alice, 0, &request);
    assert_eq!(page.topics.len(), 1);
    assert_eq!(page.next_cursor.expect("a second page").topic_name, "z");

    request.topics = vec![TopicRequest { name: "hidden".into() }];
    let page = call::<DescribeTopicPartitions>(&mut world, alice, 0, &request);
    let topics: Vec<_> = page.topics.iter().map(|topic| (topic.error_code, topic.topic_id)).collect();
    assert_eq!(topics, [(TOPIC_DENIED, Uuid::ZERO)]);
}

#[test]
fn create_topics_returns_configs_only_with_describe_configs() {
    let (mut world, _, alice) = setup(&[]);
    allow(&mut world, "alice", Create, Topic, "new");
    let mut request = CreateTopicsRequest { validate_only: true, ..new_topic("other") };
    request.topics.extend(new_topic("new").topics);
    let create = |world: &mut World| {
        let response = call::<CreateTopics>(world, alice, 7, &request);
        let has_configs = |topic: &CreatableTopicResult<'_>| topic.configs.as_ref().is_some_and(|all| !all.is_empty());
        let topics = response.topics.iter();
        topics.map(|topic| (topic.error_code, topic.topic_config_error_code, has_configs(topic))).collect::<Vec<_>>()
    };
    assert_eq!(create(&mut world), [(TOPIC_DENIED, 0, false), (0, TOPIC_DENIED, false)]);
    allow(&mut world, "alice", Operation::DescribeConfigs, Topic, "new");
    assert_eq!(create(&mut world), [(TOPIC_DENIED, 0, false), (0, 0, true)]);
}

#[test]
fn delete_topics_reveals_only_what_describe_allows() {
    let (mut world, admin, alice) = setup(&[Describe]);
    allow(&mut world, "alice", Describe, Topic, "missing");
    allow(&mut world, "alice", Delete, Topic, "z");
    let [a, hidden, z] = ["a", "hidden", "z"].map(|name| id_of(&mut world, admin, name));
    let by_id = |topic_id: Uuid| DeleteTopicState { name: None, topic_id };
    let by_name = |name: &'static str| DeleteTopicState { name: Some(name.into()), topic_id: Uuid::ZERO };
    let topics = vec![by_id(a), by_id(hidden), by_name("hidden"), by_name("missing"), by_name("z")];
    let response = call::<DeleteTopics>(&mut world, alice, 6, &DeleteTopicsRequest { topics, ..Default::default() });
    let results = response.responses.iter().map(|topic| (topic.name.as_deref(), topic.topic_id, topic.error_code));
    let expected = [
        (Some("a"), a, TOPIC_DENIED),
        (None, hidden, TOPIC_DENIED),
        (Some("hidden"), Uuid::ZERO, TOPIC_DENIED),
        (Some("missing"), Uuid::ZERO, UNKNOWN_TOPIC),
        (Some("z"), z, 0),
    ];
    assert_eq!(results.collect::<Vec<_>>(), expected);
}

#[test]
fn configs_are_authorized_before_they_are_validated() {
    let (mut world, _, alice) = setup(&[Operation::AlterConfigs]);
    let resource = |resource_type: i8, name: &'static str, value: &'static str| AlterConfigsResource {
        resource_type,
        resource_name: name.into(),
        configs: vec![AlterableConfig { name: "retention.ms".into(), config_operation: 0, value: Some(value.into()) }],
    };
    let resources =
        vec![resource(2, "hidden", "bad"), resource(2, "a", "1"), resource(4, "1", "bad"), resource(32, "g", "bad")];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = call::<IncrementalAlterConfigs>(&mut world, alice, 1, &request);
    let codes: Vec<i16> = response.responses.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [TOPIC_DENIED, 0, CLUSTER_DENIED, GROUP_DENIED]);
}

#[test]
fn partitions_join_a_transaction_all_or_none() {
    let (mut world, _, alice) = setup(&[Write]);
    allow(&mut world, "alice", Write, TransactionalId, "t");
    let topic = |name: &'static str| AddPartitionsToTxnTopic { name: name.into(), partitions: vec![0, 1] };
    let request = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "t".into(),
        v3_and_below_topics: vec![topic("a"), topic("hidden")],
        ..Default::default()
    };
    let response = call::<AddPartitionsToTxn>(&mut world, alice, 3, &request);
    let partitions = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let codes: Vec<i16> = partitions.map(|partition| partition.partition_error_code).collect();
    assert_eq!(codes, [NOT_ATTEMPTED, UNKNOWN_TOPIC, TOPIC_DENIED, TOPIC_DENIED]);
    assert_eq!(call::<AddPartitionsToTxn>(&mut world, alice, 4, &request).error_code, CLUSTER_DENIED);
}

#[test]
fn an_idempotent_producer_needs_write_on_any_topic() {
    let (mut world, _, alice) = setup(&[Read]);
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    assert_eq!(call::<InitProducerId>(&mut world, alice, 4, &request).error_code, CLUSTER_DENIED);
    allow(&mut world, "alice", Write, Topic, "a");
    assert_eq!(call::<InitProducerId>(&mut world, alice, 4, &request).error_code, 0);
}

/// As [`setup`] with READ, with a loaded group coordinator. `alice` may also read the group `g`.
fn setup_groups() -> (World, ConnId, ConnId) {
    let (mut world, admin, alice) = setup(&[Read]);
    allow(&mut world, "alice", Read, Group, "g");
    let request = FindCoordinatorRequest { coordinator_keys: vec!["other".into(), "g".into()], ..Default::default() };
    let response = call::<FindCoordinator>(&mut world, alice, 4, &request);
    let found: Vec<_> = response.coordinators.iter().map(|found| (found.error_code, found.node_id)).collect();
    assert_eq!(found, [(GROUP_DENIED, -1), (0, 1)]);
    world.run(1_000, |_| false);
    (world, admin, alice)
}

/// Commits `offset` for the topics `hidden` and `a`, and returns their error codes.
fn commit(world: &mut World, conn: ConnId, group: &'static str, offset: i64) -> Vec<i16> {
    let topic = |name: &'static str| OffsetCommitRequestTopic {
        name: name.into(),
        partitions: vec![OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() }],
        ..Default::default()
    };
    let topics = vec![topic("hidden"), topic("a")];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    call::<OffsetCommit>(world, conn, 8, &request).topics.iter().map(|topic| topic.partitions[0].error_code).collect()
}

#[test]
fn offsets_of_hidden_topics_are_neither_written_nor_read() {
    let (mut world, admin, alice) = setup_groups();
    assert_eq!(commit(&mut world, admin, "g", 1), [0, 0]);
    assert_eq!(commit(&mut world, alice, "g", 2), [TOPIC_DENIED, 0]);
    assert_eq!(commit(&mut world, alice, "other", 2), [GROUP_DENIED, GROUP_DENIED]);

    let mut offsets = |conn: ConnId, name: Option<&'static str>| {
        let topics = name.map(|name| vec![OffsetFetchRequestTopic { name: name.into(), partition_indexes: vec![0] }]);
        let request = OffsetFetchRequest { group_id: "g".into(), topics, ..Default::default() };
        let response = call::<OffsetFetch>(&mut world, conn, 7, &request);
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| (partition.committed_offset, partition.error_code)).collect::<Vec<_>>()
    };
    assert_eq!(offsets(admin, Some("hidden")), [(1, 0)]);
    assert_eq!(offsets(alice, None), [(2, 0)]);
    assert_eq!(offsets(alice, Some("hidden")), [(-1, TOPIC_DENIED)]);

    let group = |id: &'static str| OffsetFetchRequestGroup { group_id: id.into(), topics: None, ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group("other"), group("g")], ..Default::default() };
    let groups = call::<OffsetFetch>(&mut world, alice, 10, &request).groups;
    assert_eq!((groups[0].error_code, groups[1].error_code), (GROUP_DENIED, 0));
    let ids: Vec<Uuid> = groups[1].topics.iter().map(|topic| topic.topic_id).collect();
    assert_eq!(ids, [id_of(&mut world, admin, "a")]);
}

#[test]
fn groups_are_listed_and_described_by_their_rights() {
    let (mut world, admin, alice) = setup_groups();
    for group in ["g", "other"] {
        assert_eq!(commit(&mut world, admin, group, 1), [0, 0]);
    }
    let listed = call::<ListGroups>(&mut world, alice, 5, &ListGroupsRequest::default());
    assert_eq!(listed.groups.iter().map(|group| &*group.group_id).collect::<Vec<_>>(), ["g"]);

    let request = DescribeGroupsRequest {
        groups: vec!["g".into(), "other".into()],
        include_authorized_operations: true,
        ..Default::default()
    };
    let response = call::<DescribeGroups>(&mut world, alice, 5, &request);
    let groups: Vec<_> = response.groups.iter().map(|group| (group.error_code, group.authorized_operations)).collect();
    assert_eq!(groups, [(0, (1 << Read.code()) | (1 << Describe.code())), (GROUP_DENIED, i32::MIN)]);

    allow(&mut world, "alice", Describe, ResourceKind::Cluster, CLUSTER_NAME);
    assert_eq!(call::<ListGroups>(&mut world, alice, 5, &ListGroupsRequest::default()).groups.len(), 2);
}

#[test]
fn a_subscription_does_not_include_hidden_topics() {
    let (mut world, admin, alice) = setup_groups();
    let mut join = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["hidden".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    assert_eq!(call::<ConsumerGroupHeartbeat>(&mut world, alice, 1, &join).error_code, TOPIC_DENIED);

    join.subscribed_topic_names = None;
    join.subscribed_topic_regex = Some("a|hidden".into());
    let assignment = call::<ConsumerGroupHeartbeat>(&mut world, alice, 1, &join).assignment.expect("an assignment");
    let ids: Vec<Uuid> = assignment.topic_partitions.iter().map(|topic| topic.topic_id).collect();
    assert_eq!(ids, [id_of(&mut world, admin, "a")]);

    allow(&mut world, "bob", Describe, Group, "g");
    let bob = connect_as(&mut world, 1, "bob");
    let describe =
        ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], kq_include_history: true, ..Default::default() };
    for (conn, expected) in [(alice, (0, 1)), (bob, (TOPIC_DENIED, 0))] {
        let response = call::<ConsumerGroupDescribe>(&mut world, conn, 1, &describe);
        assert_eq!((response.groups[0].error_code, response.groups[0].members.len()), expected);
        assert_eq!(response.groups[0].kq_history.is_empty(), conn == bob);
    }
}
