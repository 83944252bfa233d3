//! Forwarding, the rights of nodes, the start of a node, the cluster's own APIs and the audit log.

use super::{AUTHORIZER, add_acl, allow, call, connect_as, count_logged, create_topic, new_topic, start};
use crate::trio::world::{CONTROLLER, World};
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq::api::create_topics::CreateTopics;
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::describe_log_dirs::{DescribeLogDirs, DescribeLogDirsRequest};
use kq::api::envelope::{Envelope, EnvelopeRequest};
use kq::api::find_coordinator::{FindCoordinator, FindCoordinatorRequest};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq::api::observe_quorum::ObserveQuorumRequest;
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::api::quorum_message::QuorumMessageRequest;
use kq_base::event::Peer;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::{ConnId, ErrorCode, NodeId};
use kq_base::wire::Records;
use kq_security::acl::{CLUSTER_NAME, Operation, Permission, ResourceKind};
use kq_step::{ConnectionFact, Effect, Input};

const IDS: [NodeId; 3] = [1, 2, 3];

/// The controller, and another node.
fn controller_and_other(world: &mut World) -> (NodeId, NodeId) {
    let conn = connect_as(world, 1, "admin");
    let controller = call::<Metadata>(world, conn, 12, &MetadataRequest::default()).controller_id;
    (controller, controller % 3 + 1)
}

fn create(world: &mut World, conn: ConnId, topic: &str) -> ErrorCode {
    ErrorCode::from_code(call::<CreateTopics>(world, conn, 7, &new_topic(topic)).topics[0].error_code)
}

fn connect_to_controller(world: &mut World, id: NodeId, user: &str) -> ConnId {
    let conn = world.connect_from(id, CONTROLLER, "10.0.0.9");
    world.set_fact(id, conn, ConnectionFact::CertificateUser(user));
    conn
}

fn restart(world: &mut World, id: NodeId) {
    world.stop(id);
    world.start(id);
}

#[test]
fn a_forwarded_request_is_authorized_as_its_client_also_after_a_controller_change() {
    let mut world = start(&IDS, AUTHORIZER);
    let (controller, other) = controller_and_other(&mut world);
    allow(&mut world, "alice", Operation::Create, ResourceKind::Topic, "hers");
    let conn = world.connect_from(other, 0, "10.0.0.7");
    world.set_fact(other, conn, ConnectionFact::CertificateUser("alice"));
    assert_eq!(create(&mut world, conn, "his"), ErrorCode::TopicAuthorizationFailed);
    let denial = format!(r#" {controller} Info: audit: denied principal="User:alice" host=10.0.0.7 api=CreateTopics "#);
    assert!(count_logged(&world, &denial) > 0, "{:#?}", world.log_lines);
    world.kill(controller);
    assert_eq!(create(&mut world, conn, "theirs"), ErrorCode::TopicAuthorizationFailed);
    assert_eq!(create(&mut world, conn, "hers"), ErrorCode::None);
}

#[test]
fn a_broker_creates_internal_topics_for_a_client_that_may_not() {
    let mut world = start(&IDS, AUTHORIZER);
    let (_, other) = controller_and_other(&mut world);
    allow(&mut world, "alice", Operation::Read, ResourceKind::Group, "g");
    let conn = connect_as(&mut world, other, "alice");
    let request = FindCoordinatorRequest { key: "g".into(), ..Default::default() };
    call::<FindCoordinator>(&mut world, conn, 3, &request);
    world.run(1_000, |_| false);
    assert_eq!(call::<FindCoordinator>(&mut world, conn, 3, &request).error_code, 0, "{:#?}", world.log_lines);
}

#[test]
fn a_broker_without_the_authorizer_does_not_lend_its_rights_to_clients() {
    let mut world = start(&IDS, AUTHORIZER);
    let (controller, other) = controller_and_other(&mut world);
    world.properties.clear();
    restart(&mut world, other);
    assert!(world.run(20_000, |world| world.is_ready(other)), "{:#?}", world.log_lines);
    assert_eq!(controller_and_other(&mut world).0, controller);
    let conn = world.connect(other);
    assert_eq!(create(&mut world, conn, "t"), ErrorCode::TopicAuthorizationFailed);
    assert!(count_logged(&world, r#"principal="User:ANONYMOUS" host=unknown"#) > 0, "{:#?}", world.log_lines);
    // An admin client is told apart from a broker by its ApiVersions request.
    let conn = connect_to_controller(&mut world, controller, "admin");
    call::<ApiVersions>(&mut world, conn, 0, &ApiVersionsRequest::default());
    assert_eq!(create(&mut world, conn, "t"), ErrorCode::None);
}

#[test]
fn only_nodes_may_send_envelopes_and_quorum_messages() {
    let mut world = start(&[1], AUTHORIZER);
    let frame = world.frame(7, &new_topic("t"));
    let envelope = EnvelopeRequest {
        request_data: frame.as_slice().into(),
        request_principal: Some(b"\0\0\x05User\x06admin\0\0".as_slice().into()),
        client_host_address: vec![10, 0, 0, 7].into(),
    };
    let conn = connect_to_controller(&mut world, 1, "alice");
    assert_eq!(
        call::<Envelope>(&mut world, conn, 0, &envelope).error_code,
        ErrorCode::ClusterAuthorizationFailed.code()
    );
    for frame in [world.frame(0, &QuorumMessageRequest::default()), world.frame(0, &ObserveQuorumRequest::default())] {
        let conn = connect_to_controller(&mut world, 1, "alice");
        world.send_frame(conn, frame);
        assert_eq!(world.next_frame(conn), None);
    }
    assert_eq!(count_logged(&world, r#""User:alice" at 10.0.0.9 may not send"#), 2);

    let conn = connect_to_controller(&mut world, 1, "node");
    let truncated = EnvelopeRequest { request_data: frame[..frame.len() - 3].into(), ..envelope.clone() };
    assert_eq!(call::<Envelope>(&mut world, conn, 0, &truncated).error_code, ErrorCode::InvalidRequest.code());
    assert!(call::<Envelope>(&mut world, conn, 0, &envelope).response_data.is_some());
    let change = r#"audit: change principal="User:admin" host=10.0.0.7 api=CreateTopics denials=0 topics=["t"]"#;
    assert_eq!(count_logged(&world, change), 1, "{:#?}", world.log_lines);
}

#[test]
fn only_super_users_are_served_until_the_acls_are_loaded() {
    let mut world = World::with_properties(&IDS, &format!("{AUTHORIZER}allow.everyone.if.no.acl.found=true\n"));
    world.kill(2);
    world.kill(3);
    let request = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    let conn = connect_to_controller(&mut world, 1, "alice");
    world.send(conn, 1, &request);
    assert_eq!(world.next_frame(conn), None);
    assert_eq!(count_logged(&world, "is not served until the ACLs are loaded"), 1);
    let conn = connect_to_controller(&mut world, 1, "admin");
    assert_eq!(call::<DescribeCluster>(&mut world, conn, 1, &request).error_code, 0);

    world.start(2);
    world.start(3);
    assert!(world.run(20_000, |world| world.is_ready(1)), "{:#?}", world.log_lines);
    let conn = connect_to_controller(&mut world, 1, "alice");
    assert_eq!(call::<DescribeCluster>(&mut world, conn, 1, &request).error_code, 0);
}

#[test]
fn a_node_that_loses_its_rights_backs_off_and_logs_it_once() {
    let mut world = start(&IDS, AUTHORIZER);
    let (controller, other) = controller_and_other(&mut world);
    allow(&mut world, "broker", Operation::ClusterAction, ResourceKind::Cluster, CLUSTER_NAME);
    world.control_user = "broker";
    restart(&mut world, other);
    assert!(world.run(20_000, |world| world.is_ready(other)), "{:#?}", world.log_lines);
    let conn = connect_as(&mut world, controller, "admin");
    assert_eq!(create(&mut world, conn, "t"), ErrorCode::None);
    add_acl(&mut world, Permission::Deny, "broker", Operation::ClusterAction, ResourceKind::Cluster, CLUSTER_NAME);
    world.run(5_000, |_| false);
    let message = format!(" {other} Error: node {controller} does not authorize this node's controller requests");
    assert_eq!(count_logged(&world, &message), 1, "{:#?}", world.log_lines);
}

#[test]
fn the_cluster_apis_follow_the_acls_of_the_cluster() {
    let mut world = start(&[1], AUTHORIZER);
    let conn = connect_as(&mut world, 1, "alice");
    let codes_and_operations = |world: &mut World| {
        let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let operations = call::<DescribeCluster>(world, conn, 1, &request).cluster_authorized_operations;
        (call::<DescribeLogDirs>(world, conn, 4, &DescribeLogDirsRequest::default()).error_code, operations)
    };
    assert_eq!(codes_and_operations(&mut world), (ErrorCode::ClusterAuthorizationFailed.code(), 0));
    allow(&mut world, "alice", Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME);
    assert_eq!(codes_and_operations(&mut world), (0, (1 << 7) | (1 << 8)));
    let change = r#"api=CreateAcls denials=0 acls=[ALLOW "User:alice" from "*" ALTER CLUSTER LITERAL "kafka-cluster"]"#;
    assert_eq!(count_logged(&world, change), 1, "{:#?}", world.log_lines);
}

#[test]
fn the_audit_log_separates_the_allowed_part_of_a_change_from_the_denied_part() {
    let mut world = start(&[1], AUTHORIZER);
    create_topic(&mut world, "hers");
    allow(&mut world, "alice", Operation::Delete, ResourceKind::Topic, "hers");
    let conn = connect_as(&mut world, 1, "alice");
    let request = DeleteTopicsRequest { topic_names: vec!["hers".into(), "a\nb".into()], ..Default::default() };
    assert_eq!(call::<DeleteTopics>(&mut world, conn, 5, &request).responses.len(), 2);
    for text in [r#"resource=TOPIC name="a\nb""#, r#"api=DeleteTopics denials=1 topics=["hers"]"#] {
        assert_eq!(count_logged(&world, text), 1, "{:#?}", world.log_lines);
    }
}

fn produce(acks: i16, codec: Codec) -> ProduceRequest<'static> {
    let mut builder = Builder::new(codec, None);
    builder.push(1_000, None, Some(&[0; 256 << 10]), &[]);
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    ProduceRequest { acks, timeout_ms: 1_000, topic_data, ..Default::default() }
}

#[test]
fn a_request_that_outlives_its_connection_is_authorized_as_its_sender() {
    let mut world = start(&[1], AUTHORIZER);
    create_topic(&mut world, "t");
    allow(&mut world, "alice", Operation::Write, ResourceKind::Topic, "t");
    let conn = connect_as(&mut world, 1, "alice");
    // The first batch is too large to validate inline, so the second request waits for a worker.
    let frames = [Codec::Gzip, Codec::None].map(|codec| world.frame(9, &produce(0, codec)));
    let now = world.now;
    let peer = Peer { listener: 0, host: "h".to_owned() };
    let mut effects = Vec::new();
    for (slot, bytes) in (0..).zip(&frames) {
        world.node(1).step(now, Input::Frame { conn, slot, peer: &peer, bytes, summary: None }, &mut effects);
    }
    world.node(1).step(now, Input::Disconnected { conn }, &mut effects);
    assert!(matches!(effects.as_slice(), [Effect::Query { .. }]));
    world.perform(1, effects);
    let conn = connect_as(&mut world, 1, "admin");
    let response = call::<Produce>(&mut world, conn, 9, &produce(1, Codec::None));
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 2, "{:#?}", world.log_lines);
}
