//! Strimzi's `KafkaTopic` and `KafkaUser` resources of every API version, and the Secrets with their passwords.

use super::acls::{add_to_count, why_suspect};
use super::native::declare_quotas;
use super::node::Node;
use super::values;
use crate::admin::acls::grant::{parse_host, parse_operation};
use crate::resources::declared::{Declared, Limits, Located, Password, Topic, User, declare};
use base64::prelude::{BASE64_STANDARD, Engine};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_config::security::{Mechanism, Secret};
use kq_security::acl::{Acl, CLUSTER_NAME, PatternType, Permission, ResourceKind, WILDCARD};
use kq_security::quota_config::{QuotaEntity, QuotaKind};
use std::collections::{BTreeMap, BTreeSet};

const TOPIC: &str = "KafkaTopic";
const USER: &str = "KafkaUser";
const API_GROUP: &str = "kafka.strimzi.io/";
const OTHER_KINDS: [&str; 9] = [
    "Kafka",
    "KafkaBridge",
    "KafkaConnect",
    "KafkaConnectS2I",
    "KafkaConnector",
    "KafkaMirrorMaker",
    "KafkaMirrorMaker2",
    "KafkaNodePool",
    "KafkaRebalance",
];
/// An ACL with longer names counts as several.
const ACL_BYTES: usize = 256;
const CLUSTER_LABEL: &[&str] = &["metadata", "labels", "strimzi.io/cluster"];
/// Aliases can repeat one suspect rule many times.
const WARNINGS_MAX: usize = 1_000;
const NAMESPACE: &[&str] = &["metadata", "namespace"];
const QUOTAS: [(&str, QuotaKind); 4] = [
    ("producerByteRate", QuotaKind::ProducerByteRate),
    ("consumerByteRate", QuotaKind::ConsumerByteRate),
    ("requestPercentage", QuotaKind::RequestPercentage),
    ("controllerMutationRate", QuotaKind::ControllerMutationRate),
];

/// The documents by their use.
#[derive(Default)]
struct Sorted<'a> {
    resources: Vec<&'a Node>,
    /// By namespace and name.
    secrets: Located<(Option<&'a str>, &'a str), &'a Node>,
    skipped: BTreeSet<String>,
}

impl<'a> Sorted<'a> {
    fn add(&mut self, document: &'a Node) -> Result<(), Failure> {
        let api = document.text_at(&["apiVersion"]).unwrap_or_default();
        match document.text_at(&["kind"]) {
            Some(TOPIC | USER) if api.starts_with(API_GROUP) => self.resources.push(document),
            Some(kind @ (TOPIC | USER)) => {
                return Err(document.at.mistake(format!("the apiVersion of a {kind} must start with {API_GROUP}")));
            }
            Some("List" | "KafkaTopicList" | "KafkaUserList") => {
                document.require("items")?.items().iter().try_for_each(|item| self.add(item))?;
            }
            Some("Secret") => {
                let name = document.text_at(&["metadata", "name"]).unwrap_or_default();
                let key = (document.text_at(NAMESPACE), name);
                declare(&mut self.secrets, &format!("the Secret {name}"), key, document, &document.at)?;
            }
            // A topic that is skipped by mistake could be pruned.
            Some(kind) if api.starts_with(API_GROUP) && !OTHER_KINDS.contains(&kind) => {
                let failure = document.require("kind")?.at.mistake(format!("unknown kind {}", excerpt(kind)));
                return Err(failure.hint(format!("use {TOPIC} or {USER}")));
            }
            Some(kind) => drop(self.skipped.insert(excerpt(kind))),
            None if api.starts_with(API_GROUP) || document.get("spec").is_some() || document.entries().is_err() => {
                let failure = document.at.mistake("the document has no kind");
                return Err(failure.hint(format!("add kind: {TOPIC} or kind: {USER}, without indentation")));
            }
            None => drop(self.skipped.insert(format!("no kind at {}", document.at))),
        }
        Ok(())
    }

    fn password(&self, user: &'a Node, source: &'a Node) -> Result<Password, Failure> {
        let reference = source.require("valueFrom")?.require("secretKeyRef")?;
        reference.expect_fields(&["name", "key", "optional"])?;
        let name = reference.require("name")?.text()?;
        let key = reference.require("key")?.text()?;
        let what = excerpt(&format!("the key {key} of the Secret {name}"));
        let secret = [user.text_at(NAMESPACE), None].into_iter().find_map(|space| self.secrets.get(&(space, name)));
        // A Secret that SOPS has encrypted keeps its fields, with ciphertext for their values.
        let Some((secret, at)) = secret.filter(|(secret, _)| secret.get("sops").is_none()) else {
            return Ok(Password::Secret(what, None));
        };
        let text = match (secret.text_at(&["stringData", key]), secret.text_at(&["data", key])) {
            (Some(plain), _) => Some(plain.to_owned()),
            (None, Some(encoded)) => {
                let bytes = BASE64_STANDARD.decode(encoded.replace(char::is_whitespace, "")).ok();
                let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
                let invalid = || at.mistake(format!("{what} is not base64")).hint("plain text belongs in stringData");
                Some(text.ok_or_else(invalid)?)
            }
            (None, None) => None,
        };
        Ok(Password::Secret(what, text.map(Secret::new)))
    }
}

pub(crate) fn read(declared: &mut Declared, documents: &[Node], cluster: Option<&str>) -> Result<(), Failure> {
    let mut sorted = Sorted::default();
    documents.iter().try_for_each(|document| sorted.add(document))?;
    check_labels(&sorted.resources, cluster)?;
    let mut has_tls_users = false;
    for &resource in &sorted.resources {
        if cluster.zip(resource.text_at(CLUSTER_LABEL)).is_some_and(|(chosen, label)| chosen != label) {
            continue;
        }
        resource.expect_fields(&["apiVersion", "kind", "metadata", "spec", "status"])?;
        if let Some(spec) = resource.require("metadata")?.get("spec") {
            return Err(spec.at.mistake("spec is inside metadata").hint("remove its indentation"));
        }
        has_tls_users |= resource.text_at(&["spec", "authentication", "type"]) == Some("tls");
        match resource.text_at(&["kind"]) {
            Some(TOPIC) => topic(declared, resource)?,
            _ => user(declared, &sorted, resource)?,
        }
    }
    if has_tls_users {
        declared.warnings.push("kq issues no certificates: a tls user needs one with the subject CN=NAME".to_owned());
    }
    if !sorted.skipped.is_empty() {
        declared.warnings.push(format!("skipped documents: {}", excerpt(&Vec::from_iter(sorted.skipped).join(", "))));
    }
    Ok(())
}

fn check_labels(resources: &[&Node], chosen: Option<&str>) -> Result<(), Failure> {
    let labels: BTreeMap<&str, _> =
        resources.iter().rev().filter_map(|it| Some((it.text_at(CLUSTER_LABEL)?, &it.at))).collect_map();
    let message = match chosen {
        Some(name) if !labels.contains_key(name) => format!("no resource has the label strimzi.io/cluster: {name}"),
        None if labels.len() > 1 => "the resources belong to several Strimzi clusters".to_owned(),
        _ => return Ok(()),
    };
    let causes = labels.iter().take(10).map(|(label, at)| format!("{at} has {}", excerpt(label))).collect();
    Err(Failure { causes, ..Failure::usage(message) }.hint("choose one with --strimzi-cluster"))
}

fn name_of<'a>(resource: &'a Node, field: &str) -> Result<&'a Node, Failure> {
    let own = resource.get("spec").and_then(|spec| spec.get(field));
    own.map_or_else(|| resource.require("metadata")?.require("name"), Ok)
}

fn is_paused(resource: &Node) -> bool {
    let annotation = |name| resource.text_at(&["metadata", "annotations", name]).map(values::boolean);
    annotation("strimzi.io/managed") == Some(Ok(false))
        || annotation("strimzi.io/pause-reconciliation") == Some(Ok(true))
}

fn topic(declared: &mut Declared, resource: &Node) -> Result<(), Failure> {
    let mut topic = Topic { is_paused: is_paused(resource), ..Topic::default() };
    if let Some(spec) = resource.get("spec").filter(|_| !topic.is_paused) {
        spec.expect_fields(&["topicName", "partitions", "replicas", "config"])?;
        topic = values::topic(spec, "replicas", &mut declared.warnings)?;
    }
    // Strimzi reverts every override that the resource lacks.
    topic.config.get_or_insert_default();
    let name = name_of(resource, "topicName")?;
    declared.strimzi_topics.insert(name.text()?.to_owned());
    values::declare_topic(declared, name.text()?, topic, &name.at)
}

fn user<'a>(declared: &mut Declared, sorted: &Sorted<'a>, resource: &'a Node) -> Result<(), Failure> {
    let named = name_of(resource, "userName")?;
    let spec = resource.require("spec")?;
    spec.expect_fields(&["userName", "authentication", "authorization", "quotas", "template"])?;
    let mut name = named.parse(values::name)?;
    let mut user = User::default();
    let plain = name.clone();
    user.mechanisms = Some(BTreeSet::new());
    if let Some(login) = spec.get("authentication") {
        login.expect_fields(&["type", "password", "validityDays", "renewalDays"])?;
        let is_scram = login.require("type")?.parse(|text| match text {
            "scram-sha-512" => Ok(true),
            "tls" | "tls-external" => Ok(false),
            _ => Err("expected scram-sha-512, tls or tls-external"),
        })?;
        if is_scram {
            user.mechanisms = Some([Mechanism::ScramSha512].into());
            user.password = login.get("password").map(|source| sorted.password(resource, source)).transpose()?;
        } else {
            name = format!("CN={name}");
            user.mechanisms = None;
        }
    }
    if is_paused(resource) {
        declared.paused_users.insert(name.clone());
        return declare(&mut declared.users, &format!("user {name}"), name, User::default(), &named.at);
    }
    declare(&mut declared.users, &format!("user {name}"), name.clone(), user, &named.at)?;
    for principal in [format!("User:{plain}"), format!("User:CN={plain}")] {
        declared.strimzi_principals.insert(principal, ((), named.at.clone()));
    }
    if name != plain {
        declared.tls_users.insert(plain, ((), named.at.clone()));
    }
    if let Some(authorization) = spec.get("authorization") {
        authorization.expect_fields(&["type", "acls"])?;
        authorization.field("type", |text| if text == "simple" { Ok(()) } else { Err("expected simple") })?;
        let principal = format!("User:{name}");
        let mut acls = BTreeMap::new();
        for node in authorization.require("acls")?.items() {
            let rule = rule(&principal, node)?;
            // Each ACL has a copy of its names.
            let weight = |acl: &Acl| 1 + (acl.name.len() + acl.principal.len() + acl.host.len()) / ACL_BYTES;
            add_to_count(&mut declared.acl_count, rule.iter().map(weight).sum(), node)?;
            // Strimzi accepts these, and its files must work unchanged.
            let warning = rule.iter().find_map(why_suspect).filter(|_| declared.warnings.len() < WARNINGS_MAX);
            declared.warnings.extend(warning.map(|why| format!("{}: {why}", node.at)));
            acls.extend(rule.into_iter().map(|acl| (acl, node.at.clone())));
        }
        declare(&mut declared.acls, &format!("the ACL list of {principal}"), principal, acls, &authorization.at)?;
    }
    if let Some(quotas) = spec.get("quotas") {
        quotas.expect_fields(&QUOTAS.map(|(field, _)| field))?;
        let limits = QUOTAS.iter().filter_map(|(field, kind)| Some(values::limit(*kind, quotas.get(field)?)));
        declare_quotas(declared, QuotaEntity::User(name), limits.collect::<Result<Limits, _>>()?, quotas)?;
    }
    Ok(())
}

fn rule(principal: &str, node: &Node) -> Result<Vec<Acl>, Failure> {
    node.expect_fields(&["resource", "operations", "operation", "type", "host"])?;
    let resource = node.require("resource")?;
    resource.expect_fields(&["type", "name", "patternType"])?;
    let kind = |text: &str| ResourceKind::from_name(text).ok_or("expected topic, group, cluster or transactionalId");
    let kind = resource.require("type")?.parse(kind)?;
    let pattern = resource.field("patternType", |text| match text {
        "literal" => Ok(PatternType::Literal),
        "prefix" => Ok(PatternType::Prefixed),
        _ => Err("expected literal or prefix"),
    })?;
    let (name, pattern) = match kind {
        ResourceKind::Cluster => (CLUSTER_NAME.to_owned(), PatternType::Literal),
        _ => (resource.require("name")?.parse(values::name)?, pattern.unwrap_or(PatternType::Literal)),
    };
    let permission = node.field("type", |text| Permission::from_name(text).ok_or("expected allow or deny"))?;
    let host = node.field("host", |text| parse_host(text).or_else(|_| values::name(text)))?;
    let operations = [node.list("operations", parse_operation)?, node.list("operation", parse_operation)?].concat();
    if operations.is_empty() {
        return Err(node.at.mistake("the rule has no operations").hint("add a list such as operations: [Read]"));
    }
    let acl = |operation| Acl {
        kind,
        pattern,
        name: name.clone(),
        principal: principal.to_owned(),
        host: host.as_deref().unwrap_or(WILDCARD).to_owned(),
        operation,
        permission: permission.unwrap_or(Permission::Allow),
    };
    Ok(BTreeSet::from_iter(operations).into_iter().map(acl).collect())
}
