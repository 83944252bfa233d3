//! Changing and listing ACLs, quotas and SCRAM credentials through the brokers of a cluster.

use super::{AUTHORIZER, allow, call, connect_as, start};
use kq::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasRequest, EntityData, EntryData, OpData};
use kq::api::alter_user_scram_credentials::{
    AlterUserScramCredentials, AlterUserScramCredentialsRequest, ScramCredentialDeletion,
};
use kq::api::delete_acls::{DeleteAcls, DeleteAclsFilter, DeleteAclsRequest};
use kq::api::describe_acls::{DescribeAcls, DescribeAclsRequest};
use kq::api::describe_client_quotas::{DescribeClientQuotas, DescribeClientQuotasRequest};
use kq::api::describe_user_scram_credentials::{DescribeUserScramCredentials, DescribeUserScramCredentialsRequest};
use kq::api::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigs, IncrementalAlterConfigsRequest,
};
use kq_security::acl::{ANY, Operation, ResourceKind};

#[test]
fn every_broker_changes_and_lists_acls() {
    let world = &mut start(&[1, 2, 3], AUTHORIZER);
    for user in ["u1", "u2", "u3"] {
        allow(world, user, Operation::Read, ResourceKind::Topic, "t");
    }
    let all = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    for (id, left) in [(1, 3), (2, 2), (3, 1)] {
        let conn = connect_as(world, id, "admin");
        let listed = call::<DescribeAcls>(world, conn, 3, &all).resources;
        assert_eq!((listed.len(), listed[0].acls.len()), (1, left));
        let filter = DeleteAclsFilter {
            resource_type_filter: ANY,
            resource_name_filter: Some("t".into()),
            pattern_type_filter: ANY,
            principal_filter: Some(format!("User:u{id}").into()),
            host_filter: None,
            operation: ANY,
            permission_type: ANY,
        };
        let filters = vec![DeleteAclsFilter { operation: 0, ..filter.clone() }, filter];
        let results = call::<DeleteAcls>(world, conn, 3, &DeleteAclsRequest { filters }).filter_results;
        let results: Vec<_> = results.iter().map(|result| (result.error_code, result.matching_acls.len())).collect();
        assert_eq!(results, [(42, 0), (0, 1)]);
        world.run(100, |_| false);
    }
}

#[test]
fn a_quota_is_stored_unless_it_is_only_validated() {
    let world = &mut start(&[1], "");
    let conn = connect_as(world, 1, "admin");
    for (validate_only, remove, expected) in [(true, false, 0), (false, false, 1), (false, true, 0)] {
        let entry = EntryData {
            entity: vec![EntityData { entity_type: "user".into(), entity_name: None }],
            ops: vec![OpData { key: "consumer_byte_rate".into(), value: 1e6, remove }],
        };
        let request = AlterClientQuotasRequest { entries: vec![entry], validate_only };
        assert_eq!(call::<AlterClientQuotas>(world, conn, 1, &request).entries[0].error_code, 0);
        let listed = call::<DescribeClientQuotas>(world, conn, 1, &DescribeClientQuotasRequest::default());
        assert_eq!(listed.entries.map(|entries| entries.len()), Some(expected));
    }
}

#[test]
fn an_initial_user_is_deleted_by_the_scram_api_but_not_by_the_config_api() {
    let world = &mut start(&[1], "sasl.scram.initial.users=SCRAM-SHA-256=[name=alice,password=secret]\n");
    let conn = connect_as(world, 1, "admin");
    let config = AlterableConfig { name: "SCRAM-SHA-256".into(), config_operation: 1, value: None };
    let resource = AlterConfigsResource { resource_type: -3, resource_name: "alice".into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(call::<IncrementalAlterConfigs>(world, conn, 1, &request).responses[0].error_code, 42);

    let deletions = vec![ScramCredentialDeletion { name: "alice".into(), mechanism: 1 }];
    let delete = AlterUserScramCredentialsRequest { deletions, upsertions: Vec::new() };
    for (users, code) in [(1, 0), (0, 91)] {
        let all = DescribeUserScramCredentialsRequest::default();
        assert_eq!(call::<DescribeUserScramCredentials>(world, conn, 0, &all).results.len(), users);
        assert_eq!(call::<AlterUserScramCredentials>(world, conn, 0, &delete).results[0].error_code, code);
    }
}
