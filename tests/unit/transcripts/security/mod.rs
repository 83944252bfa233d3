//! Authentication, authorization and quotas on in-memory clusters. Connections get their principal as from a client
//! certificate, unless a test configures SASL.

mod meta;
mod old_versions;
mod quotas;
mod rules;
mod sasl;
mod share;
mod tokens;
mod wiring;

pub use sasl::Validator;

use crate::trio::world::{World, call};
use kq::api::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use kq::api::create_topics::{CreatableTopic, CreateTopicsRequest, CreateTopicsResponse};
use kq_base::types::{ConnId, NodeId};
use kq_base::wire::Message;
use kq_security::acl::{Operation, PatternType, Permission, ResourceKind};
use kq_step::ConnectionFact;

/// Properties that turn the authorizer on. `admin` and the nodes are super users.
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                          super.users=User:admin;User:node\n";

/// Starts nodes with additional properties, and waits until they are ready. They connect to each other as `node`.
fn start(ids: &[NodeId], properties: &str) -> World {
    let mut world = World::with_properties(ids, properties);
    let is_ready = world.run(10_000, |world| ids.iter().all(|id| world.is_ready(*id)));
    assert!(is_ready, "{:#?}", world.log_lines);
    world
}

/// Connects to a node's client listener as a user.
fn connect_as(world: &mut World, id: NodeId, user: &str) -> ConnId {
    let conn = world.connect(id);
    world.set_fact(id, conn, ConnectionFact::CertificateUser(user));
    conn
}

/// Creates a literal ACL for any host as `admin`, and waits until every node has it.
fn add_acl(
    world: &mut World,
    permission: Permission,
    user: &str,
    operation: Operation,
    kind: ResourceKind,
    name: &str,
) {
    let creation = AclCreation {
        resource_type: kind.code(),
        resource_name: name.into(),
        resource_pattern_type: PatternType::Literal.code(),
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: operation.code(),
        permission_type: permission.code(),
    };
    let conn = connect_as(world, 1, "admin");
    let code = world.ask(conn, 3, &CreateAclsRequest { creations: vec![creation] }, |body| {
        CreateAclsResponse::read(body, 3).expect("a response").results[0].error_code
    });
    assert_eq!(code, 0, "{:#?}", world.log_lines);
    world.run(100, |_| false);
}

fn allow(world: &mut World, user: &str, operation: Operation, kind: ResourceKind, name: &str) {
    add_acl(world, Permission::Allow, user, operation, kind, name);
}

/// A request for a topic with one partition and one replica.
fn new_topic(name: &str) -> CreateTopicsRequest<'_> {
    let topic = CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

/// Creates a topic with one partition and one replica as `admin`.
fn create_topic(world: &mut World, name: &str) {
    let conn = connect_as(world, 1, "admin");
    let code = world.ask(conn, 7, &new_topic(name), |body| {
        CreateTopicsResponse::read(body, 7).expect("a response").topics[0].error_code
    });
    assert_eq!(code, 0, "{:#?}", world.log_lines);
    world.run(100, |_| false);
}

/// The number of log lines, of all nodes, that contain `text`.
fn count_logged(world: &World, text: &str) -> usize {
    world.log_lines.iter().filter(|line| line.contains(text)).count()
}
