//! Responses and records whose strings would exceed the protocol's limit of 32,767 bytes.

use crate::broker::Broker;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::join_group::{JoinGroup, JoinGroupRequest};
use kq_base::types::ErrorCode;

const BROKER_RESOURCE: i8 = 4;

#[test]
fn no_value_is_shortened_and_every_request_is_answered() {
    let dir = tempfile::tempdir().unwrap();
    let super_users = format!("super.users={}", "User:a;".repeat(5_000));
    let broker = Broker::start(dir.path(), &["node.id=1", &super_users]);
    let mut client = broker.client();
    let longest = "x".repeat(32_767);
    let describe = |name: &str| DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: BROKER_RESOURCE,
            resource_name: name.to_owned().into(),
            configuration_keys: Some(vec!["super.users".into()]),
        }],
        include_synonyms: true,
        ..Default::default()
    };
    for version in [1, 4] {
        client.call::<DescribeConfigs, _>(version, &describe("1"), |response| {
            let config = &response.results[0].configs[0];
            assert!(config.is_sensitive && config.value.is_none() && config.synonyms[0].value.is_none());
        });
        // The error message quotes the name.
        client.call::<DescribeConfigs, _>(version, &describe(&longest), |response| {
            let result = &response.results[0];
            assert_eq!(result.error_code, ErrorCode::InvalidRequest.code());
            assert!(result.error_message.as_ref().is_some_and(|message| message.ends_with("x...")));
        });
    }
    // The member id would be longer than the instance id.
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        group_instance_id: Some(longest.as_str().into()),
        ..Default::default()
    };
    assert_eq!(client.call::<JoinGroup, _>(5, &join, |response| response.error_code), ErrorCode::InvalidRequest.code());
}
