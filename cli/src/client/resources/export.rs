//! Writes a cluster's resources in kq's format: sorted, and without secrets, defaults and internal topics.

use super::declared::Limits;
use super::files::acls::{resource_field, why_suspect};
use super::snapshot::{self, Settings};
use super::{Kind, Target};
use crate::admin::acls::explain::Policy;
use crate::admin::acls::grant::{lower_case, parse_host};
use crate::connection::{Kafka, URL_SETTING};
use crate::records::registry::{Registry, readable};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, unless_denied};
use kq_cli_base::pattern::Regex;
use kq_cli_base::report::{Reporter, is_unprintable};
use kq_registry::Schema;
use kq_security::acl::{Acl, PatternType, Permission, ResourceKind, WILDCARD};
use kq_security::quota_config::QuotaEntity;
use kq_security::sasl::scram::ITERATIONS_MIN;
use std::collections::BTreeMap;

/// The lines of each table, by its section and name.
type Tables = BTreeMap<(&'static str, String), String>;

/// Exports the resources of these kinds whose names match `scope`. Without `kinds`, a missing registry is no error.
///
/// # Errors
/// A listing fails.
pub fn export(
    reporter: &dyn Reporter,
    target: &mut Target,
    kinds: Option<&[Kind]>,
    scope: Option<&Regex>,
) -> Result<String, Failure> {
    let covers = |kind| kinds.is_none_or(|kinds| kinds.contains(&kind));
    let is_selected = |name: &str| scope.is_none_or(|scope| scope.is_match(name));
    let kafka = &mut target.kafka;
    kafka.refresh::<&str>(&[])?;
    let id = string(kafka.cluster.id.as_deref().unwrap_or_default());
    let mut text = String::new();
    if covers(Kind::Topic) {
        text += &topics(reporter, kafka, &is_selected)?;
    }
    if covers(Kind::Group) {
        let groups = snapshot::groups(kafka, is_selected)?;
        if groups.is_none() {
            reporter.note("group settings are left out: brokers before Kafka 4.1 cannot list them");
        }
        for (name, settings) in groups.iter().flatten() {
            text += &format!("\n[groups.{}]\n{}", key(name), config(settings));
        }
    }
    text += &access(kafka, &covers, &is_selected)?;
    if kinds.is_none() && kafka.settings().get(URL_SETTING).is_none() {
        reporter.note("schemas are left out: name a schema registry with --registry");
    } else if covers(Kind::Schema) {
        let registry = target.registry()?;
        if scope.is_none() {
            text += &format!("\n[registry]\n{}", schema_settings(registry, None)?);
        }
        for latest in registry.latest_versions("", false)?.iter().filter(|it| is_selected(&it.subject)) {
            text += &subject(registry, &latest.subject)?;
        }
    }
    // A file without any section is refused as a likely accident.
    let text = if text.is_empty() { "\n[topics]\n" } else { &text };
    Ok(format!("# Uncomment the next line to refuse every other cluster.\n# cluster_id = {id}\n{text}"))
}

fn topics(reporter: &dyn Reporter, kafka: &mut Kafka, is_selected: &dyn Fn(&str) -> bool) -> Result<String, Failure> {
    // Brokers hide topics without an error. A caller that may not describe an arbitrary name may miss some.
    const PROBE: &str = "kq-export-probe";
    kafka.refresh(&[PROBE])?;
    if kafka.topic(PROBE).is_err_and(|failure| failure.is(ErrorCode::TopicAuthorizationFailed)) {
        reporter.warn("the export has only the topics that this user may describe");
    }
    let registry_topic =
        unless_denied(snapshot::broker_setting(kafka, kq_config::declared!(Broker, "schema.registry.topic")))?;
    let registry_topic = registry_topic.as_deref().unwrap_or("_schemas");
    let mut text = String::new();
    for (name, topic) in snapshot::topics(kafka, |name| name != registry_topic && is_selected(name))? {
        text += &format!("\n[topics.{}]\npartitions = {}\n", key(&name), topic.partitions);
        match Vec::from_iter(topic.factors)[..] {
            [factor] => text += &format!("replication_factor = {factor}\n"),
            _ => text += "# The partitions have different replication factors.\n",
        }
        text += &config(&topic.settings);
    }
    Ok(text)
}

fn config(settings: &Settings) -> String {
    let line = |(name, value): (&String, &String)| {
        let is_bare =
            matches!(&**value, "true" | "false") || value.parse::<i64>().is_ok_and(|n| n.to_string() == *value);
        format!("config.{} = {}\n", key(name), if is_bare { value.clone() } else { string(value) })
    };
    if settings.overrides.is_empty() {
        "config = {}\n".to_owned()
    } else {
        settings.overrides.iter().map(line).collect()
    }
}

fn access(
    kafka: &mut Kafka,
    covers: &dyn Fn(Kind) -> bool,
    is_selected: &dyn Fn(&str) -> bool,
) -> Result<String, Failure> {
    let mut tables = Tables::new();
    let mut other_quotas = String::new();
    let is_plain = |name: &str| !name.is_empty() && !name.starts_with("User:");
    for (name, credentials) in if covers(Kind::User) { snapshot::users(kafka)? } else { BTreeMap::new() } {
        let mut lines = format!("mechanisms = {}\n", list(credentials.keys().map(|mechanism| mechanism.name())));
        let fewest = credentials.values().min();
        let most = credentials.values().max();
        lines.extend(
            most.filter(|count| fewest == most && **count != ITERATIONS_MIN).map(|it| format!("iterations = {it}\n")),
        );
        tables.insert(("users", name), lines);
    }
    for (entity, (_, limits)) in if covers(Kind::Quota) { snapshot::quotas(kafka)? } else { BTreeMap::new() } {
        match &entity {
            QuotaEntity::User(name) if is_plain(name) && name != WILDCARD => {
                *tables.entry(("users", name.clone())).or_default() += &quotas("quotas.", &limits);
            }
            _ if is_selected(entity.components()[0].1.unwrap_or_default()) => {
                other_quotas += "\n[[quotas]]\n";
                for (field, name) in entity.components().into_iter().map(|(kind, name)| (kind.replace('-', "_"), name))
                {
                    other_quotas +=
                        &name.map_or(format!("default_{field} = true\n"), |it| format!("{field} = {}\n", string(it)));
                }
                other_quotas += &quotas("", &limits);
            }
            _ => {}
        }
    }
    let policy = if covers(Kind::Acl) { Policy::read(kafka)? } else { Policy::default() };
    let users = tables.keys().filter(|(_, name)| policy.has_authorizer() && is_plain(name));
    let mut lists: BTreeMap<_, Vec<&Acl>> = users.map(|table| (table.clone(), Vec::new())).collect_map();
    for acl in policy.acls() {
        let user = acl.principal.strip_prefix("User:").filter(|name| is_plain(name));
        let (section, name) = user.map_or(("principals", &*acl.principal), |name| ("users", name));
        lists.entry((section, name.to_owned())).or_default().push(acl);
    }
    for (table, list) in lists {
        *tables.entry(table).or_default() += &acls(&list);
    }
    let tables = tables.into_iter().filter(|((_, name), _)| is_selected(name));
    Ok(tables
        .map(|((section, name), lines)| format!("\n[{section}.{}]\n{lines}", key(&name)))
        .chain([other_quotas])
        .collect())
}

fn quotas(prefix: &str, limits: &Limits) -> String {
    // A larger whole number is no TOML integer.
    let number = |limit: f64| if limit < 1e18 { limit.to_string() } else { format!("{limit:e}") };
    limits.iter().map(|(name, limit)| format!("{prefix}{} = {}\n", key(name), number(*limit))).collect()
}

/// One line for the operations that share all other fields.
fn acls(acls: &[&Acl]) -> String {
    let mut entries: BTreeMap<(ResourceKind, String, String), Vec<String>> = BTreeMap::new();
    for acl in acls {
        let is_cluster = acl.kind == ResourceKind::Cluster;
        let is_prefixed = acl.pattern == PatternType::Prefixed;
        let mut resource = if is_cluster { "true".to_owned() } else { string(&acl.name) };
        resource.extend(is_prefixed.then_some(", prefixed = true"));
        let mut rest = if acl.host == WILDCARD { String::new() } else { format!(", host = {}", string(&acl.host)) };
        rest.extend((acl.permission == Permission::Deny).then_some(", deny = true"));
        let is_odd = why_suspect(acl).is_some()
            || parse_host(&acl.host).as_ref() != Ok(&acl.host)
            || (is_cluster && is_prefixed);
        rest.extend(is_odd.then_some(", verbatim = true"));
        entries.entry((acl.kind, resource, rest)).or_default().push(lower_case(acl.operation.name()));
    }
    let lines = entries.iter().map(|((kind, resource, rest), operations)| {
        let operations = list(operations.iter().map(String::as_str));
        format!("  {{ {} = {resource}, operations = {operations}{rest} }},\n", resource_field(*kind))
    });
    if acls.is_empty() { "acls = []\n".to_owned() } else { format!("acls = [\n{}]\n", lines.collect::<String>()) }
}

fn schema_settings(registry: &Registry, subject: Option<&str>) -> Result<String, Failure> {
    let config = registry.config(subject)?;
    let mut lines = String::new();
    if !config.is_inherited {
        let level = Some(config.compatibility.to_lowercase()).filter(|level| !level.is_empty());
        lines.extend(level.map(|level| format!("compatibility = {}\n", string(&level))));
        lines.extend(config.normalize.then_some("normalize = true\n"));
    }
    Ok(lines)
}

fn subject(registry: &Registry, name: &str) -> Result<String, Failure> {
    let mut text = format!("\n[schemas.{}]\n{}", key(name), schema_settings(registry, Some(name))?);
    for number in registry.versions(name, false)? {
        let schema = registry.version(name, Some(number), false)?.schema;
        let schema_type = string(&schema.schema_type.name().to_lowercase());
        text += &format!("\n[[schemas.{}.versions]]\nversion = {number}\ntype = {schema_type}\n", key(name));
        let references = schema.references.iter().map(|it| {
            format!(
                "  {{ name = {}, subject = {}, version = {} }},\n",
                string(&it.name),
                string(&it.subject),
                it.version
            )
        });
        if references.len() > 0 {
            text += &format!("references = [\n{}]\n", references.collect::<String>());
        }
        for (field, json) in [("metadata", &schema.metadata), ("rule_set", &schema.rule_set)] {
            text.extend(json.as_ref().map(|json| format!("{field} = {}\n", string(&json.to_string()))));
        }
        let body = schema_text(&schema);
        let is_literal = !body.contains("''") && !body.chars().any(|c| is_unprintable(c) && !matches!(c, '\n' | '\t'));
        text +=
            &if is_literal { format!("schema = '''\n{body}'''\n") } else { format!("schema = {}\n", string(&body)) };
    }
    Ok(text)
}

/// A schema with one attribute on each line, unless that would change more than white space.
pub(super) fn schema_text(schema: &Schema) -> String {
    let compact = serde_json::from_str::<serde_json::Value>(&schema.text).map(|json| json.to_string());
    if compact.is_ok_and(|compact| compact == schema.text) { readable(schema) } else { schema.text.clone() }
}

fn list<'a>(items: impl Iterator<Item = &'a str>) -> String {
    format!("[{}]", items.map(string).collect::<Vec<_>>().join(", "))
}

fn key(name: &str) -> String {
    let is_bare = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_bare { name.to_owned() } else { string(name) }
}

/// A TOML string on one line. Unlike a TOML library, this also escapes what a terminal or a code review would act on.
fn string(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if is_unprintable(c) => format!("\\u{:04X}", u32::from(c)),
        _ => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}
