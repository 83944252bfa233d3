//! Rights on both clusters, copied ACLs, and the secrets of a mirror.

use super::pair::{Pair, SYNC_MS, create_request, request, settings};
use super::requests::{connect, connect_as};
use crate::trio::world::{World, call};
use kq::api::alter_mirror::{AlterMirror, AlterMirrorRequest, MirrorAction};
use kq::api::create_acls::{AclCreation, CreateAcls, CreateAclsRequest};
use kq::api::delete_acls::{DeleteAcls, DeleteAclsFilter, DeleteAclsRequest};
use kq::api::describe_acls::{DescribeAcls, DescribeAclsRequest};
use kq::api::describe_mirrors::{DescribeMirrors, DescribeMirrorsRequest};
use kq_base::types::ErrorCode;
use kq_security::acl::{CLUSTER_NAME, Operation, PatternType, Permission, ResourceKind};

/// The tests' own connections are anonymous, and the mirror connects as `mirror`.
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                          super.users=User:ANONYMOUS;User:node\n";
/// In a filter, the code that matches every value.
const ANY: i8 = 1;

fn add_acl(world: &mut World, permission: Permission, user: &str, operation: Operation, kind: ResourceKind) {
    let creation = AclCreation {
        resource_type: kind.code(),
        resource_name: if kind == ResourceKind::Cluster { CLUSTER_NAME } else { "*" }.into(),
        resource_pattern_type: PatternType::Literal.code(),
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: operation.code(),
        permission_type: permission.code(),
    };
    let conn = connect(world);
    let response = call::<CreateAcls>(world, conn, 3, &CreateAclsRequest { creations: vec![creation] });
    assert_eq!(response.results[0].error_code, 0);
}

fn allow(world: &mut World, user: &str, operation: Operation, kind: ResourceKind) {
    add_acl(world, Permission::Allow, user, operation, kind);
}

fn delete_acls(world: &mut World, user: &str, resource_type_filter: i8) {
    let filter = DeleteAclsFilter {
        resource_type_filter,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some(format!("User:{user}").into()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let conn = connect(world);
    let response = call::<DeleteAcls>(world, conn, 3, &DeleteAclsRequest { filters: vec![filter] });
    assert!(!response.filter_results[0].matching_acls.is_empty());
}

/// The users other than `mirror` that have an ACL, with `+` for ALLOW and `-` for DENY.
fn acls(world: &mut World) -> Vec<String> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let conn = connect(world);
    let response = call::<DescribeAcls>(world, conn, 3, &request);
    let mut found = Vec::new();
    for acl in response.resources.iter().flat_map(|resource| &resource.acls) {
        let sign = if acl.permission_type == Permission::Allow.code() { '+' } else { '-' };
        found.extend(
            acl.principal.strip_prefix("User:").filter(|user| *user != "mirror").map(|user| format!("{user}{sign}")),
        );
    }
    found.sort();
    found
}

/// Both clusters have an authorizer, and the mirror has a consumer's rights.
fn secured() -> Pair {
    let mut pair = Pair::with_properties(&[1], AUTHORIZER, AUTHORIZER);
    allow(&mut pair.source, "mirror", Operation::Read, ResourceKind::Topic);
    allow(&mut pair.source, "mirror", Operation::DescribeConfigs, ResourceKind::Topic);
    allow(&mut pair.source, "mirror", Operation::Describe, ResourceKind::Group);
    pair
}

#[test]
fn a_consumers_rights_suffice_and_nothing_is_written_to_the_source() {
    // Fetch, ListOffsets, Metadata, OffsetFetch, FindCoordinator, ListGroups, ApiVersions, OffsetForLeaderEpoch,
    // DescribeConfigs, DescribeClientQuotas and ListConfigResources.
    const READS: [i16; 11] = [1, 2, 3, 9, 10, 16, 18, 23, 32, 48, 74];
    let mut pair = secured();
    allow(&mut pair.source, "alice", Operation::Read, ResourceKind::Topic);
    pair.write(&["a"]);
    pair.source.commit(1, "g", "t", 1);
    pair.create(&[]);
    pair.await_copy("t");
    pair.cut_over(MirrorAction::Promote);
    assert_eq!(pair.target.committed(1, "g", "t"), 1);
    assert_eq!(pair.sent.iter().map(|sent| sent.key).find(|key| !READS.contains(key)), None);
    assert!(acls(&mut pair.target).is_empty(), "ACLs are copied only on request");
}

#[test]
fn a_missing_right_is_reported_and_copying_begins_once_it_is_granted() {
    let mut pair = Pair::with_properties(&[1], AUTHORIZER, "");
    pair.write(&["a"]);
    allow(&mut pair.source, "mirror", Operation::Describe, ResourceKind::Topic);
    pair.create(&[]);
    pair.await_problem("TOPIC_AUTHORIZATION_FAILED");
    allow(&mut pair.source, "mirror", Operation::DescribeConfigs, ResourceKind::Topic);
    let delay = pair.until(|pair| pair.topic("t")?.partitions.pop()?.delay);
    assert!(delay.contains("TOPIC_AUTHORIZATION_FAILED"), "{delay}");
    allow(&mut pair.source, "mirror", Operation::Read, ResourceKind::Topic);
    assert_eq!(pair.await_copy("t").text(), "0:a");
}

#[test]
fn changing_a_mirror_needs_the_clusters_alter_right() {
    let mut pair = secured();
    let target = &mut pair.target;
    let denied = ErrorCode::ClusterAuthorizationFailed.code();
    let conn = connect_as(target, 1, "alice");
    assert_eq!(call::<DescribeMirrors>(target, conn, 0, &DescribeMirrorsRequest::default()).error_code, denied);
    allow(target, "alice", Operation::Describe, ResourceKind::Cluster);
    assert_eq!(call::<DescribeMirrors>(target, conn, 0, &DescribeMirrorsRequest::default()).error_code, 0);
    assert_eq!(call::<AlterMirror>(target, conn, 0, &create_request(&[])).error_code, denied);
    allow(target, "alice", Operation::Alter, ResourceKind::Cluster);
    assert_eq!(call::<AlterMirror>(target, conn, 0, &create_request(&[])).error_code, 0);
}

#[test]
fn acls_follow_and_those_that_the_source_never_had_stay() {
    let mut pair = secured();
    allow(&mut pair.source, "mirror", Operation::Describe, ResourceKind::Cluster);
    allow(&mut pair.source, "alice", Operation::Read, ResourceKind::Topic);
    add_acl(&mut pair.source, Permission::Deny, "bob", Operation::Read, ResourceKind::Topic);
    allow(&mut pair.source, "both", Operation::Read, ResourceKind::Topic);
    allow(&mut pair.target, "both", Operation::Read, ResourceKind::Topic);
    allow(&mut pair.target, "local", Operation::Read, ResourceKind::Topic);
    pair.create(&[("acls.enable", "true")]);
    pair.run(SYNC_MS);
    assert_eq!(acls(&mut pair.target), ["alice+", "bob-", "both+", "local+"]);
    pair.target.power_cycle(&[1]);
    delete_acls(&mut pair.source, "alice", ANY);
    delete_acls(&mut pair.source, "both", ANY);
    pair.run(SYNC_MS);
    assert_eq!(acls(&mut pair.target), ["bob-", "local+"]);
    delete_acls(&mut pair.source, "mirror", ResourceKind::Cluster.code());
    pair.await_problem("ACL");
    assert_eq!(acls(&mut pair.target), ["bob-", "local+"], "an unreadable list is not an empty one");
}

#[test]
fn a_revocation_only_lists_the_standbys_denials_administrators_and_brokers() {
    const KEPT: [&str; 5] = ["admin+", "admin+", "banned-", "broker+", "node+"];
    let mut pair = secured();
    allow(&mut pair.source, "mirror", Operation::Describe, ResourceKind::Cluster);
    allow(&mut pair.source, "copied", Operation::Alter, ResourceKind::Cluster);
    for world in [&mut pair.source, &mut pair.target] {
        allow(world, "admin", Operation::Alter, ResourceKind::Cluster);
        allow(world, "broker", Operation::ClusterAction, ResourceKind::Cluster);
        add_acl(world, Permission::Deny, "banned", Operation::Read, ResourceKind::Topic);
        for user in ["admin", "copied", "node"] {
            allow(world, user, Operation::Read, ResourceKind::Topic);
        }
    }
    pair.create(&[("acls.enable", "true")]);
    pair.run(SYNC_MS);

    for user in ["admin", "banned", "broker", "copied", "node"] {
        delete_acls(&mut pair.source, user, ANY);
    }
    pair.run(SYNC_MS);
    assert_eq!(acls(&mut pair.target), KEPT);
    let warnings = pair.status().warnings;
    assert_eq!(warnings.iter().filter(|line| line.contains("only this cluster has it")).count(), KEPT.len());

    pair.cut_over(MirrorAction::Failover);
    pair.act(MirrorAction::Merge, &[]);
    pair.until(|pair| (pair.status().state == "reversed").then_some(()));
    assert_eq!(acls(&mut pair.target), KEPT);
}

#[test]
fn secrets_are_in_no_response_and_no_log() {
    const JAAS: &str =
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="hunter2";"#;
    let mut pair = Pair::new(&[1]);
    let mut shown = String::new();
    for (jaas, is_valid) in [(r#"PlainLoginModule "hunter2" hunter2"#, false), (JAAS, true)] {
        let login = [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", jaas)];
        let request = AlterMirrorRequest { source_settings: Some(settings(&login)), ..create_request(&[]) };
        let conn = connect(&mut pair.target);
        let response = call::<AlterMirror>(&mut pair.target, conn, 0, &request);
        assert_eq!(response.error_code == 0, is_valid, "{response:?}");
        shown += &format!("{response:?}");
    }
    pair.await_copy("t");
    pair.target.power_cycle(&[1]);
    shown += &format!("{:?}", pair.status());
    shown += &pair.target.log_lines.join("\n");
    assert!(!shown.contains("hunter2"), "{shown}");
}

#[test]
fn a_new_bootstrap_server_needs_the_credentials_again() {
    let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=u password=p;";
    let login = [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", jaas)];
    let mut pair = Pair::mirroring(&[1], &[]);
    for (servers, has_login, expected) in [
        ("n3:9092", false, Ok(())),
        ("n1:9092,n2:9092", true, Ok(())),
        ("n1:9092", false, Ok(())),
        ("n1:9092,n3:9092", false, Err(ErrorCode::InvalidConfig)),
        ("n1:9092,n3:9092", true, Ok(())),
    ] {
        let changed = [("bootstrap.servers", servers)];
        let source_settings = has_login.then(|| settings(&login));
        let update =
            AlterMirrorRequest { settings: settings(&changed), source_settings, ..request(MirrorAction::Update) };
        assert_eq!(pair.alter(&update), expected, "{servers}");
    }
}

#[test]
fn a_mirror_cannot_read_the_brokers_files() {
    let mut pair = Pair::mirroring(&[1], &[]);
    for file in [("ssl.truststore.location", "ca.pem"), ("sasl.oauthbearer.token.endpoint.url", "file:token")] {
        let source_settings = Some(settings(&[("security.protocol", "SSL"), file]));
        let update = AlterMirrorRequest { source_settings, ..request(MirrorAction::Update) };
        assert_eq!(pair.alter(&update), Err(ErrorCode::InvalidConfig), "{file:?}");
    }
}
