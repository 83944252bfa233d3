//! kq's own format, in TOML. docs/resources.md describes it.

use super::node::{Node, Value};
use super::{Reader, acls, schemas, values};
use crate::admin::acls::grant::parse_principal;
use crate::admin::users::{parse_iterations, parse_mechanism};
use crate::resources::declared::{Declared, Limits, Password, User, declare};
use crate::resources::plan::parse_owner;
use crate::resources::snapshot::client_entity;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::units::find_setting;
use kq_config::excerpt;
use kq_config::nearest::nearest;
use kq_security::quota_config::{CLIENT_ID, IP, QuotaEntity, QuotaKind, USER};

const SECTIONS: &[&str] =
    &["owner", "cluster_id", "topics", "groups", "users", "principals", "quotas", "registry", "schemas"];
const USER_FIELDS: &[&str] = &["mechanisms", "iterations", "password_file", "password_env", "acls", "quotas"];
/// Each type of a quota's entity, with the fields for a name and for the default.
const ENTITY_FIELDS: [(&str, &str, &str); 3] =
    [(USER, "user", "default_user"), (CLIENT_ID, "client_id", "default_client_id"), (IP, "ip", "default_ip")];

pub(crate) fn read(reader: &mut Reader, root: &Node) -> Result<(), Failure> {
    if let Some(nodes) = root.get("nodes") {
        let failure = nodes.at.mistake("this file describes hosts, not resources");
        return Err(failure.hint("use `kq cluster apply` for cluster.toml, and keep it outside the directory of -f"));
    }
    root.expect_fields(SECTIONS)?;
    let declared = &mut reader.declared;
    if let Some(owner) = root.get("owner") {
        let name = owner.parse(parse_owner)?;
        if let Some((other, at)) =
            declared.owner.replace((name.clone(), owner.at.clone())).filter(|(other, _)| *other != name)
        {
            return Err(owner
                .at
                .mistake(format!("{at} has the owner {other}"))
                .hint("apply each owner's files on their own"));
        }
    }
    if let Some(id) = root.get("cluster_id") {
        declared.cluster_ids.push((id.parse(values::name)?, id.at.clone()));
    }
    for (name, node) in section(root, "topics", &["partitions", "replication_factor", "config"])? {
        let topic = values::topic(node, "replication_factor", &mut declared.warnings)?;
        values::declare_topic(declared, &name, topic, &node.at)?;
    }
    for (name, node) in section(root, "groups", &["config"])? {
        let config = node.get("config").map(values::config).transpose()?;
        declare(&mut declared.groups, &format!("group {name}"), name, config, &node.at)?;
    }
    for (name, node) in section(root, "users", USER_FIELDS)? {
        user(declared, name, node)?;
    }
    for (name, node) in section(root, "principals", &["acls"])? {
        let principal = if name.contains(':') { Ok(name) } else { parse_principal(&name) };
        acls::read(declared, principal.map_err(|why| node.at.mistake(why))?, node.require("acls")?)?;
    }
    for node in root.get("quotas").into_iter().flat_map(Node::items) {
        let fields: Vec<&str> = ENTITY_FIELDS.iter().flat_map(|(_, named, default)| [*named, *default]).collect();
        let limits = limits(node, &fields)?;
        declare_quotas(declared, entity(node)?, limits, node)?;
    }
    if let Some(node) = root.get("registry") {
        node.expect_fields(schemas::SETTING_FIELDS)?;
        schemas::read(reader, None, node)?;
    }
    let fields = [schemas::SETTING_FIELDS, schemas::VERSION_FIELDS, &["versions"]].concat();
    section(root, "schemas", &fields)?.into_iter().try_for_each(|(name, node)| schemas::read(reader, Some(name), node))
}

/// The tables `[SECTION.NAME]`, which have only these fields.
fn section<'a>(root: &'a Node, section: &str, fields: &[&'static str]) -> Result<Vec<(String, &'a Node)>, Failure> {
    let Some(tables) = root.get(section) else { return Ok(Vec::new()) };
    let shape = |failure: Failure| failure.hint(format!("start each resource with a line [{section}.NAME]"));
    let mut named = Vec::new();
    for (name, node) in tables.entries().map_err(shape)? {
        let unknown = node.entries().map_err(shape)?.iter().find(|(field, _)| !fields.contains(&&**field));
        node.expect_fields(fields).map_err(|failure| {
            let hint = unknown.and_then(|(field, value)| likely_fix(section, name, field, value, fields));
            Failure { hint: hint.or(failure.hint), ..failure }
        })?;
        named.push((values::name(name).map_err(|why| node.at.mistake(why))?, node));
    }
    Ok(named)
}

/// The fix for an unknown field that is no typo.
fn likely_fix(section: &str, name: &str, field: &str, value: &Node, fields: &[&'static str]) -> Option<String> {
    let mut dotted = field.to_owned();
    let mut inner = value;
    while let Some((key, node)) = inner.entries().ok().and_then(<[_]>::first).filter(|it| !fields.contains(&&*it.0)) {
        dotted = format!("{dotted}.{key}");
        inner = node;
    }
    match field {
        "password" => Some("keep passwords out of the file: use password_file or password_env".to_owned()),
        "replicas" => Some("did you mean replication_factor?".to_owned()),
        _ if find_setting(&dotted).is_some() => Some(format!("a setting belongs in config: config.\"{dotted}\" = …")),
        _ if matches!(value.value, Value::Table(_)) && nearest(field, fields.iter().copied()).is_none() => {
            Some(format!("a name with a dot needs quotes: [{section}.\"{}\"]", excerpt(&format!("{name}.{dotted}"))))
        }
        _ => None,
    }
}

fn user(declared: &mut Declared, name: String, node: &Node) -> Result<(), Failure> {
    // Another tool may have stored a credential under such a name, and an export lists it.
    let is_exported = node.expect_fields(&["mechanisms", "iterations"]).is_ok();
    if let Some(plain) = name.strip_prefix("User:").filter(|_| !is_exported) {
        let failure = node.at.mistake("a user's name has no principal type");
        return Err(failure.hint(format!("write [users.\"{}\"]", excerpt(plain))));
    }
    if let Some(acls) = node.get("acls") {
        acls::read(declared, format!("User:{name}"), acls)?;
    }
    if let Some(quotas) = node.get("quotas") {
        if name == "*" {
            return Err(quotas
                .at
                .mistake("* is no wildcard in quotas")
                .hint("use [[quotas]] with default_user = true"));
        }
        declare_quotas(declared, QuotaEntity::User(name.clone()), limits(quotas, &[])?, quotas)?;
    }
    let password = match (node.field("password_file", values::name)?, node.field("password_env", values::name)?) {
        (Some(_), Some(_)) => return Err(node.at.mistake("give password_file or password_env, not both")),
        (Some(file), None) => Some(Password::File(node.at.resolve(&file))),
        (None, variable) => variable.map(Password::Variable),
    };
    let listed = node.list("mechanisms", parse_mechanism)?;
    let mechanisms = node.get("mechanisms").map(|_| listed.into_iter().collect_set());
    let user = User { mechanisms, iterations: node.field("iterations", parse_iterations)?, password };
    declare(&mut declared.users, &format!("user {name}"), name, user, &node.at)
}

fn entity(node: &Node) -> Result<QuotaEntity, Failure> {
    let mut components = Vec::new();
    for (entity_type, named, default) in ENTITY_FIELDS {
        components.extend(node.get(named).map(Node::text).transpose()?.map(|name| (entity_type, Some(name))));
        components.extend(node.flag(default)?.then_some((entity_type, None)));
    }
    QuotaEntity::from_components(components).map_err(|why| {
        node.at
            .mistake(excerpt(&why))
            .hint("give user, client_id, both, or ip; or a default, as in default_user = true")
    })
}

fn limits(node: &Node, other_fields: &[&'static str]) -> Result<Limits, Failure> {
    let kinds = || QuotaKind::VALUES.iter().copied();
    node.expect_fields(&other_fields.iter().copied().chain(kinds().map(QuotaKind::name)).collect::<Vec<_>>())?;
    kinds().filter_map(|kind| Some(values::limit(kind, node.get(kind.name())?))).collect()
}

pub(crate) fn declare_quotas(
    declared: &mut Declared,
    entity: QuotaEntity,
    limits: Limits,
    node: &Node,
) -> Result<(), Failure> {
    let client = client_entity(&entity);
    for name in limits.keys() {
        client.quota_kind(name).map_err(|failure| node.at.locate(failure))?;
    }
    declare(&mut declared.quotas, &format!("the quota of {client}"), entity, limits, &node.at)
}
