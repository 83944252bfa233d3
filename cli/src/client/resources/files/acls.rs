//! The entries of an `acls` list in kq's format, and the checks that Strimzi's rules share with them.

use super::node::Node;
use super::values;
use crate::admin::acls::grant::{Operations, lower_case, parse_host, parse_operation, parse_principal, why_unmatched};
use crate::resources::declared::{Declared, declare};
use kq_cli_base::failure::Failure;
use kq_security::acl::{Acl, CLUSTER_NAME, Operation, PatternType, Permission, ResourceKind, WILDCARD};
use std::collections::BTreeMap;

/// One entry can stand for many ACLs, so the size of the files does not limit their number.
const ACLS_MAX: usize = 1_000_000;
const OTHER_FIELDS: [&str; 6] = ["prefixed", "operations", "role", "host", "deny", "verbatim"];

/// The field that names a resource of this type.
pub(crate) fn resource_field(kind: ResourceKind) -> &'static str {
    match kind {
        ResourceKind::Topic => "topic",
        ResourceKind::Group => "group",
        ResourceKind::Cluster => "cluster",
        ResourceKind::TransactionalId => "transactional_id",
        ResourceKind::DelegationToken => "delegation_token",
        ResourceKind::User => "user",
    }
}

/// Why an ACL is probably a mistake, although brokers store it.
pub(crate) fn why_suspect(acl: &Acl) -> Option<String> {
    if acl.name.contains('*') && (acl.name != WILDCARD || acl.pattern == PatternType::Prefixed) {
        return Some("* is a wildcard only as a whole literal name, and a prefix is written without it".to_owned());
    }
    if acl.operation != Operation::All && !acl.kind.operations().contains(&acl.operation) {
        let names: Vec<String> = acl.kind.operations().iter().map(|operation| lower_case(operation.name())).collect();
        let noun = lower_case(acl.kind.name());
        let operation = lower_case(acl.operation.name());
        return Some(format!("a {noun} has no operation {operation}, only {} and all", names.join(", ")));
    }
    // Whether other types of principals exist depends on the broker.
    let of_user = Acl { principal: "User:*".to_owned(), ..acl.clone() };
    parse_principal(&acl.principal).err().or_else(|| why_unmatched(&of_user).map(str::to_owned))
}

pub(super) fn read(declared: &mut Declared, principal: String, list: &Node) -> Result<(), Failure> {
    let mut acls = BTreeMap::new();
    for node in list.items() {
        acls.extend(entry(&principal, node, &mut declared.acl_count)?.into_iter().map(|acl| (acl, node.at.clone())));
    }
    declare(&mut declared.acls, &format!("the ACL list of {principal}"), principal, acls, &list.at)
}

fn entry(principal: &str, node: &Node, count: &mut usize) -> Result<Vec<Acl>, Failure> {
    let kinds = || ResourceKind::VALUES.iter().copied();
    node.expect_fields(&kinds().map(resource_field).chain(OTHER_FIELDS).collect::<Vec<_>>())?;
    let roles = node.list("role", |role| {
        ["producer", "consumer"].into_iter().find(|known| *known == role).ok_or("expected producer or consumer")
    })?;
    let operations = Operations {
        listed: node.list("operations", parse_operation)?,
        producer: roles.contains(&"producer"),
        consumer: roles.contains(&"consumer"),
    };
    let is_verbatim = node.flag("verbatim")?;
    let host = node.field("host", |text| if is_verbatim { Ok(text.to_owned()) } else { parse_host(text) })?;
    let host = host.unwrap_or_else(|| WILDCARD.to_owned());
    let permission = if node.flag("deny")? { Permission::Deny } else { Permission::Allow };
    let mut acls = Vec::new();
    for kind in kinds() {
        let field = resource_field(kind);
        let is_cluster = kind == ResourceKind::Cluster;
        let names = match is_cluster {
            true => Vec::from_iter(node.flag(field)?.then(|| CLUSTER_NAME.to_owned())),
            false => node.list(field, values::name)?,
        };
        let is_prefixed = node.flag("prefixed")? && (!is_cluster || is_verbatim);
        let pattern = if is_prefixed { PatternType::Prefixed } else { PatternType::Literal };
        let operations = operations.on(kind);
        if operations.is_empty() && !names.is_empty() {
            let failure = node.at.mistake(format!("no operation is given for the {field}"));
            return Err(failure.hint("add a list such as operations = [\"describe\"], or a role that uses it"));
        }
        add_to_count(count, names.len() * operations.len(), node)?;
        for (name, &operation) in names.iter().flat_map(|name| operations.iter().map(move |it| (name, it))) {
            let name = name.clone();
            let principal = principal.to_owned();
            let host = host.clone();
            let acl = Acl { kind, pattern, name, principal, host, operation, permission };
            if let Some(why) = acl.check().err().or_else(|| why_suspect(&acl)).filter(|_| !is_verbatim) {
                return Err(node.at.mistake(why));
            }
            acls.push(acl);
        }
    }
    if acls.is_empty() {
        return Err(node
            .at
            .mistake("the ACL names no resource")
            .hint("add topic, group, transactional_id, or cluster = true"));
    }
    Ok(acls)
}

pub(super) fn add_to_count(count: &mut usize, acls: usize, node: &Node) -> Result<(), Failure> {
    *count += acls;
    if *count > ACLS_MAX {
        Err(node.at.mistake(format!("the files have more than the limit of {ACLS_MAX} ACLs")))
    } else {
        Ok(())
    }
}
