//! Lists what an application will find different in this cluster after a cutover, and what could not be compared.

use super::source::zookeeper_warning;
use crate::admin::acls::list_acls;
use crate::admin::groups::list_groups;
use crate::admin::mirror::state::{Mirror, MirrorTopic, Severity, TopicState};
use crate::admin::mirror::{Selection, flag};
use crate::admin::quotas::{Matching, list_quotas};
use crate::admin::tokens::list_tokens;
use crate::admin::users::list_credentials;
use crate::connection::{Kafka, To};
use kq::mirror::is_internal_topic;
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_security::acl::AclFilter;
use std::collections::{BTreeMap, BTreeSet};

/// The most items that one line names.
const ITEMS_MAX: usize = 20;

type Items = BTreeSet<String>;

/// What a mirror copies.
pub struct Scope<'a> {
    pub settings: &'a BTreeMap<String, String>,
    /// All of the mirror's topics.
    pub topics: BTreeSet<&'a str>,
    /// The topics of the cutover, each with the settings that are not copied.
    pub skipped_settings: Vec<(&'a str, &'a [String])>,
    /// The mirror has yet to be created, so what it would copy is no difference.
    pub is_planned: bool,
}

/// One line for each difference. Without a `source`, they are those that the mirror's settings and status imply. All
/// requests to the source share one timeout of its client.
pub fn after_cutover(target: &mut Kafka, source: Option<&mut Kafka>, mirror: &Mirror) -> Vec<String> {
    after_cutover_of(target, source, mirror, &mirror.topics.iter().collect::<Vec<_>>())
}

/// Like [`after_cutover`], for a cutover of only `topics`.
pub fn after_cutover_of(
    target: &mut Kafka,
    source: Option<&mut Kafka>,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
) -> Vec<String> {
    let scope = Scope {
        settings: &mirror.settings,
        topics: mirror.topics.iter().map(|topic| topic.name.as_str()).collect_set(),
        skipped_settings: topics.iter().map(|topic| (topic.name.as_str(), topic.skipped_settings.as_slice())).collect(),
        is_planned: false,
    };
    let mut lines = list(target, source, &scope);
    let paused = topics.iter().filter(|topic| topic.state == TopicState::Paused).map(|topic| &topic.name);
    lines.extend(line("paused topics, which may lack records", paused));
    let findings = mirror.findings(topics);
    let failed = findings.iter().filter(|finding| finding.severity == Severity::Failed);
    let failed: Items = failed.filter_map(|finding| finding.topic.clone()).collect_set();
    lines.extend(line("failed topics, which may lack records", &failed));
    lines.extend(mirror.problems.iter().map(|problem| format!("not up to date: {problem}")));
    lines
}

pub(super) fn list(target: &mut Kafka, source: Option<&mut Kafka>, scope: &Scope<'_>) -> Vec<String> {
    let mut lines = match source.map(Inventory::read) {
        Some(Ok(inventory)) => compare(target, inventory, scope),
        Some(Err(failure)) => implied(scope.settings, &format!("source: {failure}")),
        None => implied(scope.settings, "the source was not read"),
    };
    let mut by_setting: BTreeMap<&str, Items> = BTreeMap::new();
    for &(topic, names) in &scope.skipped_settings {
        for name in names {
            by_setting.entry(name.as_str()).or_default().insert(topic.to_owned());
        }
    }
    for (name, topics) in &by_setting {
        lines.extend(line(&format!("topics whose {name} is not copied"), topics));
    }
    target.reset_deadline();
    lines
}

/// What the source has.
struct Inventory {
    is_kqd: bool,
    zookeeper_warning: Option<&'static str>,
    topics: Items,
    users: Result<Items, Failure>,
    acls: Result<Option<Items>, Failure>,
    quotas: Result<Items, Failure>,
    token_owners: Result<Items, Failure>,
    groups: Result<Items, Failure>,
}

impl Inventory {
    fn read(source: &mut Kafka) -> Result<Inventory, Failure> {
        source.reset_deadline();
        let timeout = source.settings().timeout;
        let inventory = source.with_timeout(timeout, |source| -> Result<Inventory, Failure> {
            source.refresh_all()?;
            let topics = source.cluster.topics.values().filter(|t| !t.internal && !is_internal_topic(&t.name));
            let topics: Items = topics.map(|topic| topic.name.clone()).collect_set();
            Ok(Inventory {
                is_kqd: source.link(To::Any)?.is_kqd(),
                zookeeper_warning: zookeeper_warning(source),
                topics,
                users: users(source),
                acls: acls(source),
                quotas: quotas(source),
                token_owners: token_owners(source),
                // Last, because this needs every broker, and one that is down uses up the time.
                groups: list_groups(source, &[], &[]).map(|all| all.into_iter().map(|one| one.group).collect_set()),
            })
        });
        source.reset_deadline();
        inventory
    }
}

fn users(kafka: &mut Kafka) -> Result<Items, Failure> {
    let credentials = list_credentials(kafka, To::Any, None)?;
    Ok(credentials.iter().map(|one| format!("{} ({})", one.user, one.mechanism.name())).collect_set())
}

/// `None` if the cluster has no authorizer.
fn acls(kafka: &mut Kafka) -> Result<Option<Items>, Failure> {
    match list_acls(kafka, To::Any, &AclFilter::default()) {
        Err(failure) if failure.is(ErrorCode::SecurityDisabled) => Ok(None),
        listed => Ok(Some(listed?.iter().map(ToString::to_string).collect_set())),
    }
}

fn quotas(kafka: &mut Kafka) -> Result<Items, Failure> {
    let mut all = Items::new();
    for (mut entity, limits) in list_quotas(kafka, To::Any, &[], Matching::Contains)? {
        entity.0.sort();
        all.extend(limits.iter().map(|(name, limit)| format!("{name}={limit} for {entity}")));
    }
    Ok(all)
}

fn token_owners(kafka: &mut Kafka) -> Result<Items, Failure> {
    match list_tokens(kafka, To::Any, &[]) {
        Err(failure) if failure.is(ErrorCode::DelegationTokenAuthDisabled) => Ok(Items::new()),
        listed => Ok(listed?.into_iter().map(|token| token.owner).collect_set()),
    }
}

fn compare(target: &mut Kafka, source: Inventory, scope: &Scope<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut unknown = Vec::new();
    let will_copy = |name: &str, default: bool| scope.is_planned && flag(scope.settings, name, default);
    target.reset_deadline();
    if let Some((theirs, ours)) = both("SCRAM users", source.users, users(target), &mut unknown) {
        let copies_users = source.is_kqd && flag(scope.settings, kq_config::declared!(Mirror, "users.enable"), false);
        if !(copies_users && scope.is_planned) {
            lines.extend(line("users to create", theirs.difference(&ours)));
        }
        if !copies_users {
            unknown.extend(line("not compared: the passwords of users in both clusters", theirs.intersection(&ours)));
        }
    }
    match both("ACLs", source.acls, acls(target), &mut unknown) {
        Some((Some(theirs), Some(ours))) => {
            if !will_copy(kq_config::declared!(Mirror, "acls.enable"), false) {
                lines.extend(line("ACLs that only the source has", theirs.difference(&ours)));
            }
            lines.extend(line("ACLs that only this cluster has", ours.difference(&theirs)));
        }
        Some((Some(_), None)) => lines.push("the source checks ACLs, and this cluster has no authorizer".to_owned()),
        Some((None, Some(_))) => lines.push("this cluster checks ACLs, and the source has no authorizer".to_owned()),
        Some((None, None)) | None => {}
    }
    if let Some((theirs, ours)) = both("quotas", source.quotas, quotas(target), &mut unknown) {
        if !will_copy(kq_config::declared!(Mirror, "quotas.enable"), true) {
            lines.extend(line("quotas that only the source has", theirs.difference(&ours)));
        }
        lines.extend(line("quotas that only this cluster has", ours.difference(&theirs)));
    }
    match source.token_owners {
        Ok(owners) => lines.extend(line("owners who need new delegation tokens", &owners)),
        Err(failure) => unknown.push(format!("not compared: delegation tokens, which are never copied: {failure}")),
    }
    lines.extend(line("topics left out", source.topics.iter().filter(|name| !scope.topics.contains(name.as_str()))));
    match (source.groups, Selection::of_groups(scope.settings)) {
        (Ok(groups), Ok(selection)) => {
            lines.extend(line("groups left out", groups.iter().filter(|name| !selection.contains(name))));
        }
        (Err(failure), _) | (_, Err(failure)) => unknown.push(format!("not compared: groups: {failure}")),
    }
    lines.extend(source.zookeeper_warning.map(str::to_owned));
    lines.extend(unknown);
    lines
}

/// Returns both sides, or adds to `unknown` why one is missing.
fn both<T>(
    what: &str,
    theirs: Result<T, Failure>,
    ours: Result<T, Failure>,
    unknown: &mut Vec<String>,
) -> Option<(T, T)> {
    match (theirs, ours) {
        (Ok(theirs), Ok(ours)) => return Some((theirs, ours)),
        (Err(failure), _) => unknown.push(format!("not compared: {what}: source: {failure}")),
        (_, Err(failure)) => unknown.push(format!("not compared: {what}: {failure}")),
    }
    None
}

/// The differences that follow from the settings alone. `why` is the reason that nothing was compared.
fn implied(settings: &BTreeMap<String, String>, why: &str) -> Vec<String> {
    let mut lines = vec![format!("not compared: users, ACLs, quotas, topics and groups: {why}")];
    for (what, name, default) in [
        ("SCRAM users", kq_config::declared!(Mirror, "users.enable"), false),
        ("ACLs", kq_config::declared!(Mirror, "acls.enable"), false),
        ("quotas", kq_config::declared!(Mirror, "quotas.enable"), true),
    ] {
        if !flag(settings, name, default) {
            lines.push(format!("{what} are not copied, because {name} is false"));
        }
    }
    lines.push("delegation tokens are never copied".to_owned());
    for (kind, include, exclude) in [
        ("topics", kq_config::declared!(Mirror, "topics.include"), kq_config::declared!(Mirror, "topics.exclude")),
        ("groups", kq_config::declared!(Mirror, "groups.include"), kq_config::declared!(Mirror, "groups.exclude")),
    ] {
        for (name, default, verb) in [(include, ".*", "do not match"), (exclude, "", "match")] {
            if let Some(pattern) = settings.get(name).filter(|text| text.as_str() != default) {
                lines.push(format!("{kind} left out: those that {verb} '{}'", excerpt(pattern)));
            }
        }
    }
    lines
}

/// `None` if there are no items.
pub(super) fn line<'a>(heading: &str, items: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let mut items = items.into_iter();
    let shown: Vec<&str> = items.by_ref().take(ITEMS_MAX).map(String::as_str).collect();
    let rest = match items.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!shown.is_empty()).then(|| format!("{heading}: {}{rest}", shown.join(", ")))
}
