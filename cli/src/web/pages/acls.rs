//! Lists, adds and removes ACLs.

use super::matches_search;
use crate::web::paging::table;
use crate::web::request::{Request, encode};
use crate::web::route::Reply;
use kq_base::collections::SharedSort;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::grant::{Grant, Operations, parse_host, parse_operation, parse_principal};
use kq_client::admin::acls::{acls_of, check_principal, create_acls, delete_acls, exactly, list_acls};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::{Kafka, To};
use kq_config::excerpt;
use kq_security::acl::{Acl, CLUSTER_NAME, Operation, PatternType, Permission, ResourceKind};
use minijinja::{Value, context};

/// Parses a parameter that names a variant of one of the ACL enums.
fn variant<T>(request: &Request, name: &str, from_name: fn(&str) -> Option<T>) -> Result<T, Failure> {
    let text = request.require(name)?;
    from_name(text).ok_or_else(|| Failure::usage(format!("{name}: `{}` is not a known value", excerpt(text))))
}

/// Finds the ACL that the parameters of [`row`]'s query describe.
fn find(request: &Request, kafka: &mut Kafka) -> Result<Acl, Failure> {
    let acl = Acl {
        kind: variant(request, "kind", ResourceKind::from_name)?,
        pattern: variant(request, "pattern", PatternType::from_name)?,
        name: request.require("name")?.to_owned(),
        principal: request.require("principal")?.to_owned(),
        host: request.get("host").unwrap_or_default().to_owned(),
        operation: variant(request, "operation", Operation::from_name)?,
        permission: variant(request, "permission", Permission::from_name)?,
    };
    let found = list_acls(kafka, To::Any, &exactly(&acl))?.pop();
    found.ok_or_else(|| Failure::new(ErrorCode::ResourceNotFound.name(), format!("no such ACL: {acl}")))
}

fn row(acl: &Acl) -> Value {
    let fields = [
        ("kind", acl.kind.name()),
        ("pattern", acl.pattern.name()),
        ("name", acl.name.as_str()),
        ("principal", acl.principal.as_str()),
        ("host", acl.host.as_str()),
        ("operation", acl.operation.name()),
        ("permission", acl.permission.name()),
    ];
    let mut row: Vec<(&str, String)> = fields.iter().map(|&(name, value)| (name, value.to_owned())).collect();
    row.push(("query", encode(&fields)));
    row.into_iter().collect()
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let principal = request.get("principal").map(parse_principal).transpose();
    let principal = principal.map_err(|why| Failure::usage(format!("principal: {why}")))?;
    let mut acls = match acls_of(kafka, principal.as_slice()) {
        Err(failure) if failure.is(ErrorCode::SecurityDisabled) => {
            return Ok(Reply::page("acls.html", context! { is_disabled => true }));
        }
        listed => listed?,
    };
    acls.retain(|acl| matches_search(request, &acl.principal) || matches_search(request, &acl.name));
    acls.shared_sort_by(|a, b| a.principal.cmp(&b.principal));
    let (rows, pager) = table(request, acls, row)?;
    let page = context! {
        principal,
        pager,
        rows,
        kinds => ResourceKind::VALUES.iter().map(|kind| kind.name()).collect::<Vec<_>>(),
        operations => Operation::VALUES.iter().map(|operation| operation.name()).collect::<Vec<_>>(),
    };
    Ok(Reply::page("acls.html", page))
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    Ok(Reply::page("acl.html", context! { acl => row(&find(request, kafka)?) }))
}

pub(crate) fn add(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let invalid = |name: &str, why: String| Failure::usage(format!("{name}: {why}"));
    let principal = parse_principal(request.require("principal")?).map_err(|why| invalid("principal", why))?;
    let host = request.get("host").map(parse_host).transpose().map_err(|why| invalid("host", why))?;
    let kind = variant(request, "kind", ResourceKind::from_name)?;
    let name = if kind == ResourceKind::Cluster { CLUSTER_NAME } else { request.require("name")? };
    let mut operations = Operations::default();
    match request.require("operation")? {
        "producer" => operations.producer = true,
        "consumer" => operations.consumer = true,
        text => operations.listed.push(parse_operation(text).map_err(|why| invalid("operation", why))?),
    }
    let mut resources = vec![(kind, name.to_owned())];
    if let Some(group) = request.get("group") {
        if !operations.consumer {
            return Err(invalid("group", "only the operations of a consumer include a group".to_owned()));
        }
        resources.push((ResourceKind::Group, group.to_owned()));
    }
    let grant = Grant {
        principals: vec![principal.clone()],
        resources,
        prefixed: variant(request, "pattern", PatternType::from_name)? == PatternType::Prefixed,
        operations,
        hosts: host.into_iter().collect(),
        permission: variant(request, "permission", Permission::from_name)?,
    };
    // The hints name flags of `kq acl add`.
    let acls: Vec<Acl> = grant.acls().map_err(|failure| Failure { hint: None, ..failure })?.into_iter().collect();
    let warning = check_principal(kafka, &principal)?.map(|warning| format!(" Note that {warning}."));
    create_acls(kafka, Bootstrap::Brokers, &acls)?;
    let notice = if acls.len() == 1 { "Added the ACL.".to_owned() } else { format!("Added {} ACLs.", acls.len()) };
    let mut notice = notice + warning.as_deref().unwrap_or_default();
    if grant.lacks_group() {
        notice += " Without a group, they do not let the consumer join one or commit offsets.";
    }
    Ok(Reply::redirect("acls", &[("principal", principal.as_str())], &notice))
}

pub(crate) fn remove(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    request.confirm(request.require("principal")?)?;
    let acl = find(request, kafka)?;
    delete_acls(kafka, Bootstrap::Brokers, &[exactly(&acl)])?;
    Ok(Reply::redirect("acls", &[], "Removed the ACL."))
}
