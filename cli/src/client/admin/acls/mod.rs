//! Lists, creates and deletes ACLs (KIP-140).

pub mod explain;
pub mod grant;

use super::configs::Bootstrap;
use super::security_changes::{await_all_nodes, missing_result, with_controller};
use crate::connection::{Kafka, To, check};
use kq::api::create_acls::{AclCreation, CreateAcls, CreateAclsRequest};
use kq::api::delete_acls::{DeleteAcls, DeleteAclsFilter, DeleteAclsRequest};
use kq::api::describe_acls::{DescribeAcls, DescribeAclsRequest};
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_security::acl::{
    ANY, Acl, AclFilter, MATCH, Operation, PatternFilter, PatternType, Permission, ResourceKind, WILDCARD_PRINCIPAL,
};

/// Maximum number of ACLs or filters in one request. A controller makes at most 10,000 changes per request.
pub(crate) const ITEMS_PER_REQUEST_MAX: usize = 1000;

/// Checks that a client can have this principal. Apache Kafka can be extended with other types than `User`, so
/// there the result is a warning.
///
/// # Errors
/// A usage failure if no client can have it, or those of [`Kafka::link`].
pub fn check_principal(kafka: &mut Kafka, principal: &str) -> Result<Option<String>, Failure> {
    if grant::is_user(principal) {
        return Ok(None);
    }
    let principal = excerpt(principal);
    let hint = format!("for a user whose name has a colon, write User:{principal}");
    if kafka.link(To::Any)?.is_kqd() {
        return Err(Failure::usage(format!("{principal} matches no client: its type is not User")).hint(hint));
    }
    Ok(Some(format!("{principal} matches no client unless a plugin adds its type; {hint}")))
}

/// Returns the ACLs that match a filter, sorted.
///
/// # Errors
/// Those of [`Kafka::call`], or the broker's error.
pub fn list_acls(kafka: &mut Kafka, to: To, filter: &AclFilter<'_>) -> Result<Vec<Acl>, Failure> {
    let filter = wire_filter(filter);
    let request = DescribeAclsRequest {
        resource_type_filter: filter.resource_type_filter,
        resource_name_filter: filter.resource_name_filter,
        pattern_type_filter: filter.pattern_type_filter,
        principal_filter: filter.principal_filter,
        host_filter: filter.host_filter,
        operation: filter.operation,
        permission_type: filter.permission_type,
    };
    let answer = kafka.call::<DescribeAcls>(to, &request)?;
    let response = answer.read()?;
    check(response.error_code, "cannot list ACLs", response.error_message.as_deref())?;
    let mut acls = Vec::new();
    for resource in &response.resources {
        for entry in &resource.acls {
            let codes = [resource.resource_type, resource.pattern_type, entry.operation, entry.permission_type];
            acls.push(decode(codes, &resource.resource_name, &entry.principal, &entry.host)?);
        }
    }
    acls.sort();
    Ok(acls)
}

/// Returns the ACLs that apply to one of these principals, including those for all users. Without principals, returns
/// all ACLs.
///
/// # Errors
/// Those of [`list_acls`].
pub fn acls_of(kafka: &mut Kafka, principals: &[String]) -> Result<Vec<Acl>, Failure> {
    let mut acls = list_acls(kafka, To::Any, &AclFilter::default())?;
    if !principals.is_empty() {
        acls.retain(|acl| acl.principal == WILDCARD_PRINCIPAL || principals.contains(&acl.principal));
    }
    Ok(acls)
}

/// Creates ACLs that do not exist yet, and waits briefly until the nodes list them.
///
/// # Errors
/// Those of [`Kafka::call`], or an ACL is rejected. Others may have been created.
pub fn create_acls(kafka: &mut Kafka, bootstrap: Bootstrap, acls: &[Acl]) -> Result<(), Failure> {
    const SUBJECT: &str = "cannot add ACLs";
    for batch in acls.chunks(ITEMS_PER_REQUEST_MAX) {
        let request = CreateAclsRequest { creations: batch.iter().map(creation).collect() };
        with_controller(kafka, bootstrap, |kafka| {
            let answer = kafka.call::<CreateAcls>(To::Controller, &request)?;
            let response = answer.read()?;
            for result in &response.results {
                check(result.error_code, SUBJECT, result.error_message.as_deref())?;
            }
            if response.results.len() < batch.len() { Err(missing_result(SUBJECT)) } else { Ok(()) }
        })?;
    }
    // Nodes apply changes in order, so the last one stands for all.
    if let Some(last) = acls.last() {
        await_all_nodes(kafka, |kafka, node| Ok(!list_acls(kafka, node, &exactly(last))?.is_empty()));
    }
    Ok(())
}

/// Deletes the ACLs that match the filters, and waits briefly until the nodes no longer list them.
///
/// # Errors
/// Those of [`Kafka::call`], or a filter is rejected. Others may have been applied.
pub fn delete_acls(kafka: &mut Kafka, bootstrap: Bootstrap, filters: &[AclFilter<'_>]) -> Result<(), Failure> {
    let mut last = None;
    for batch in filters.chunks(ITEMS_PER_REQUEST_MAX) {
        last = with_controller(kafka, bootstrap, |kafka| delete_batch(kafka, batch))?.or(last);
    }
    if let Some(last) = last {
        await_all_nodes(kafka, |kafka, node| Ok(list_acls(kafka, node, &exactly(&last))?.is_empty()));
    }
    Ok(())
}

/// Returns the last ACL that was deleted.
fn delete_batch(kafka: &mut Kafka, filters: &[AclFilter<'_>]) -> Result<Option<Acl>, Failure> {
    const SUBJECT: &str = "cannot remove ACLs";
    let request = DeleteAclsRequest { filters: filters.iter().map(wire_filter).collect() };
    let answer = kafka.call::<DeleteAcls>(To::Controller, &request)?;
    let response = answer.read()?;
    let mut last = None;
    for result in &response.filter_results {
        check(result.error_code, SUBJECT, result.error_message.as_deref())?;
        for acl in &result.matching_acls {
            check(acl.error_code, SUBJECT, acl.error_message.as_deref())?;
            let codes = [acl.resource_type, acl.pattern_type, acl.operation, acl.permission_type];
            last = Some(decode(codes, &acl.resource_name, &acl.principal, &acl.host)?);
        }
    }
    if response.filter_results.len() < filters.len() { Err(missing_result(SUBJECT)) } else { Ok(last) }
}

/// The filter that matches only this ACL.
pub fn exactly(acl: &Acl) -> AclFilter<'_> {
    AclFilter {
        kind: Some(acl.kind),
        pattern: PatternFilter::Exact(acl.pattern),
        name: Some(&acl.name),
        principal: Some(&acl.principal),
        host: Some(&acl.host),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
    }
}

fn creation(acl: &Acl) -> AclCreation<'_> {
    AclCreation {
        resource_type: acl.kind.code(),
        resource_name: acl.name.as_str().into(),
        resource_pattern_type: acl.pattern.code(),
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    }
}

fn wire_filter<'a>(filter: &AclFilter<'a>) -> DeleteAclsFilter<'a> {
    DeleteAclsFilter {
        resource_type_filter: filter.kind.map_or(ANY, ResourceKind::code),
        resource_name_filter: filter.name.map(Into::into),
        pattern_type_filter: match filter.pattern {
            PatternFilter::Any => ANY,
            PatternFilter::Match => MATCH,
            PatternFilter::Exact(pattern) => pattern.code(),
        },
        principal_filter: filter.principal.map(Into::into),
        host_filter: filter.host.map(Into::into),
        operation: filter.operation.map_or(ANY, Operation::code),
        permission_type: filter.permission.map_or(ANY, Permission::code),
    }
}

/// An ACL with an unknown code is an error: leaving it out could hide a DENY.
fn decode(codes: [i8; 4], name: &str, principal: &str, host: &str) -> Result<Acl, Failure> {
    let [kind, pattern, operation, permission] = codes;
    let unknown = || {
        Failure::new("BAD_ANSWER", format!("the ACL of {principal} on {name} has an unknown type or operation"))
            .hint("the cluster is newer than kq; use its own kafka-acls.sh")
    };
    Ok(Acl {
        kind: ResourceKind::from_code(kind).ok_or_else(unknown)?,
        pattern: PatternType::from_code(pattern).ok_or_else(unknown)?,
        name: name.to_owned(),
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: Operation::from_code(operation).ok_or_else(unknown)?,
        permission: Permission::from_code(permission).ok_or_else(unknown)?,
    })
}
