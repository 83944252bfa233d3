//! ACLs apply to the versions that Kafka 4 removed (KIP-896), on the controller and through a forwarding broker.

use super::{AUTHORIZER, allow, call, connect_as, create_topic, new_topic, start};
use kq::api::create_acls::*;
use kq::api::create_topics::*;
use kq::api::delete_acls::*;
use kq::api::delete_topics::*;
use kq::api::describe_configs::*;
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::offset_commit::{OffsetCommit, OffsetCommitRequest, OffsetCommitRequestTopic};
use kq_security::acl::ResourceKind::Topic;
use kq_security::acl::{Operation, PatternType, Permission};

const TOPIC_DENIED: i16 = 29;
const GROUP_DENIED: i16 = 30;
const CLUSTER_DENIED: i16 = 31;

#[test]
fn topics_are_created_and_deleted_through_every_node() {
    let mut world = start(&[1, 2, 3], AUTHORIZER);
    for (node, version) in [(1, 0), (2, 0), (3, 1)] {
        for (user, expected) in [("alice", TOPIC_DENIED), ("admin", 0)] {
            let conn = connect_as(&mut world, node, user);
            assert_eq!(call::<CreateTopics>(&mut world, conn, version, &new_topic("t")).topics[0].error_code, expected);
            let request = DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() };
            assert_eq!(call::<DeleteTopics>(&mut world, conn, 0, &request).responses[0].error_code, expected);
        }
    }
}

#[test]
fn version_0_creates_and_deletes_only_literal_acls() {
    let mut world = start(&[1, 2, 3], AUTHORIZER);
    let creation = |pattern: PatternType| CreateAclsRequest {
        creations: vec![AclCreation {
            resource_type: Topic.code(),
            resource_name: "t".into(),
            resource_pattern_type: pattern.code(),
            principal: "User:bob".into(),
            host: "*".into(),
            operation: Operation::Read.code(),
            permission_type: Permission::Allow.code(),
        }],
    };
    let any = DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    let deletion = DeleteAclsRequest { filters: vec![any] };
    for node in [1, 2, 3] {
        let alice = connect_as(&mut world, node, "alice");
        assert_eq!(call::<DeleteAcls>(&mut world, alice, 0, &deletion).filter_results[0].error_code, CLUSTER_DENIED);

        let admin = connect_as(&mut world, node, "admin");
        let patterns = [(0, PatternType::Literal), (1, PatternType::Prefixed)];
        for (version, pattern) in patterns {
            assert_eq!(call::<CreateAcls>(&mut world, admin, version, &creation(pattern)).results[0].error_code, 0);
        }
        for (version, pattern) in patterns {
            let response = call::<DeleteAcls>(&mut world, admin, version, &deletion);
            let deleted: Vec<_> = response.filter_results[0].matching_acls.iter().map(|acl| acl.pattern_type).collect();
            assert_eq!(deleted, [pattern.code()]);
        }
    }
}

#[test]
fn a_partly_denied_request_keeps_the_fields_of_its_version() {
    let mut world = start(&[1], AUTHORIZER);
    let names = ["hidden", "a"];
    for name in names {
        create_topic(&mut world, name);
    }
    allow(&mut world, "alice", Operation::All, Topic, "a");
    let alice = connect_as(&mut world, 1, "alice");

    let latest = ListOffsetsPartition { timestamp: -1, ..Default::default() };
    let topics = names.map(|name| ListOffsetsTopic { name: name.into(), partitions: vec![latest.clone()] });
    let request = ListOffsetsRequest { replica_id: -1, topics: topics.into(), ..Default::default() };
    let topics = call::<ListOffsets>(&mut world, alice, 0, &request).topics;
    assert_eq!(topics[0].partitions[0].error_code, TOPIC_DENIED);
    assert!(topics[0].partitions[0].old_style_offsets.is_empty());
    assert_eq!(topics[1].partitions[0].old_style_offsets, [0]);

    let resource = |name: &'static str| DescribeConfigsResource {
        resource_type: 2,
        resource_name: name.into(),
        configuration_keys: Some(vec!["cleanup.policy".into()]),
    };
    let request = DescribeConfigsRequest { resources: names.map(resource).into(), ..Default::default() };
    let results = call::<DescribeConfigs>(&mut world, alice, 0, &request).results;
    assert_eq!(results[0].error_code, TOPIC_DENIED);
    assert_eq!(results[1].configs[0].config_source, kq_config::Source::Default as i8);

    let topic =
        OffsetCommitRequestTopic { name: "a".into(), partitions: vec![Default::default()], ..Default::default() };
    let request = OffsetCommitRequest { group_id: "g".into(), topics: vec![topic], ..Default::default() };
    let response = call::<OffsetCommit>(&mut world, alice, 1, &request);
    assert_eq!(response.topics[0].partitions[0].error_code, GROUP_DENIED);
}
