//! Compares the overrides of topics and groups, and finds the changes that delete records.

use super::{Options, Plan};
use crate::admin::configs::{self, Entity, ResourceKind};
use crate::admin::groups::{GroupState, list_groups};
use crate::admin::visibility::sees_all_groups;
use crate::connection::Kafka;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{Config, Declared, Location};
use crate::resources::snapshot::{self, Settings};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_cli_base::units::find_setting;
use kq_config::change::{Resource, check_change};
use kq_config::excerpt;
use kq_config::setting::list;
use std::collections::BTreeSet;

const CLEANUP_POLICY: &str = kq_config::declared!(Topic, "cleanup.policy");
const DELETE_RETENTION_MS: &str = kq_config::declared!(Topic, "delete.retention.ms");
const MIN_COMPACTION_LAG_MS: &str = kq_config::declared!(Topic, "min.compaction.lag.ms");
const REMOTE_STORAGE_ENABLE: &str = kq_config::declared!(Topic, "remote.storage.enable");
const RETENTION_BYTES: &str = kq_config::declared!(Topic, "retention.bytes");
const RETENTION_MS: &str = kq_config::declared!(Topic, "retention.ms");

const WAIT_SETTINGS: [&str; 2] =
    [kq_config::declared!(Group, "share.delivery.delay.ms"), kq_config::declared!(Group, "share.ordering")];

/// The overrides that differ.
pub(crate) fn differences(wanted: &Config, actual: &Settings) -> Vec<Field> {
    let names: BTreeSet<&String> = wanted.keys().chain(actual.overrides.keys()).collect_set();
    let field = |name: &String| match (actual.overrides.get(name), wanted.get(name).map(|(value, _)| value)) {
        (Some(before), Some(after)) if is_equal(name, before.trim(), after) => None,
        (before, after) => Some(Field::new(name, before, after)),
    };
    names.into_iter().filter_map(field).collect()
}

/// Brokers return a value in their own spelling.
pub(crate) fn is_equal(name: &str, a: &str, b: &str) -> bool {
    a == b || find_setting(name).is_some_and(|setting| setting.kind.is_same_value(a, b))
}

/// Checks the settings that change by kqd's rules. Other brokers have further names and other ranges, so for them a
/// violation is a warning, and their own validation decides.
pub(crate) fn check(
    is_kqd: bool,
    resource: Resource,
    wanted: &Config,
    fields: &[Field],
    plan: &mut Plan,
) -> Result<(), Failure> {
    for (name, (value, at)) in fields.iter().filter_map(|field| wanted.get_key_value(&field.name)) {
        match check_change(resource, name, value) {
            Ok(()) => {}
            Err(error) if is_kqd => return Err(Failure { hint: error.hint, ..at.mistake(error.message) }),
            Err(error) => plan.warnings.push(format!("{at}: this broker may differ, but in Kafka 4: {error}")),
        }
    }
    Ok(())
}

pub(crate) fn change(phase: Phase, kind: Kind, name: &str, at: Option<&Location>, fields: Vec<Field>) -> Change {
    let alterations = fields.iter().map(|field| {
        let operation = if field.after.is_some() { configs::Change::Set } else { configs::Change::Unset };
        (operation, field.name.clone(), field.after.clone())
    });
    let entity = if kind == Kind::Topic { Entity::Topic } else { Entity::Group };
    let action = if at.is_some() { Action::Update } else { Action::Delete };
    Change::new(phase, Step::AlterConfig(entity(name.to_owned()), alterations.collect()), action, kind, name, at)
        .with(fields)
}

/// The reasons why these changes to a topic delete records. An effective value that is unknown counts as the worst.
pub(crate) fn losses(actual: &Settings, fields: &[Field]) -> Vec<String> {
    let after = |name: &str| actual.after(fields, name);
    let has = |policies: &str, policy: &str| list(policies).any(|other| other == policy);
    let will = |policy: &str| after(CLEANUP_POLICY).is_none_or(|policies| has(policies, policy));
    // A negative limit is none.
    let limit = |text: Option<&str>| text?.trim().parse::<i64>().ok().map(|n| if n < 0 { i64::MAX } else { n });
    let is_true = |text: Option<&str>| text.is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
    let loss = |Field { name, .. }: &Field| {
        let before = actual.effective(name);
        let after = after(name);
        let shrinks = limit(after).unwrap_or(0) < limit(before).unwrap_or(i64::MAX);
        let is_new = |policy: &str| will(policy) && !before.is_some_and(|before| has(before, policy));
        let effect = match name.as_str() {
            RETENTION_MS | RETENTION_BYTES if shrinks && will("delete") => "records expire sooner",
            DELETE_RETENTION_MS if shrinks && will("compact") => "tombstones expire sooner",
            MIN_COMPACTION_LAG_MS if shrinks && will("compact") => "records are compacted sooner",
            CLEANUP_POLICY if is_new("compact") => "only the last record of each key stays",
            CLEANUP_POLICY if is_new("delete") => "records expire",
            REMOTE_STORAGE_ENABLE if is_true(before) && !is_true(after) => {
                return Some("without tiering, the records that are only in the remote store go".to_owned());
            }
            _ => return None,
        };
        let [before, after] = [before, after].map(|value| excerpt(value.unwrap_or("an unknown default")));
        Some(format!("{name} goes from {before} to {after}, so {effect}"))
    };
    fields.iter().filter_map(loss).collect()
}

pub(crate) fn plan_groups(
    kafka: &mut Kafka,
    declared: &Declared,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let names: Vec<String> = declared.groups.keys().cloned().collect();
    for (name, actual) in snapshot::settings(kafka, ResourceKind::Group, &names)? {
        let (Some(wanted), at) = &declared.groups[&name] else { continue };
        let fields = plan.without_foreign(Kind::Group, &name, Some(at), differences(wanted, &actual));
        let fields = plan.without_unowned(Kind::Group, &name, options.prunes(Kind::Group, &name), fields);
        check(kafka.is_kqd(), Resource::Group, wanted, &fields, plan)?;
        if !fields.is_empty() {
            let ends_waits = fields.iter().any(|it| it.after.is_none() && WAIT_SETTINGS.contains(&it.name.as_str()));
            let mut change = change(Phase::Groups, Kind::Group, &name, Some(at), fields);
            change
                .notes
                .extend(ends_waits.then(|| "the records that wait for this setting are delivered at once".to_owned()));
            plan.changes.push(change);
        }
    }
    if options.prunes_kind(Kind::Group) {
        let groups = snapshot::groups(kafka, |name| options.prunes(Kind::Group, name))?
            .ok_or_else(|| Failure::usage("--prune groups needs Kafka 4.1 or later"))?;
        let active = list_groups(kafka, &[], &[])?.into_iter().filter(|listed| listed.state != GroupState::Empty);
        let active: BTreeSet<String> = active.map(|listed| listed.group).collect_set();
        let seen = Safety::if_seen("it has members", sees_all_groups(kafka));
        for (name, actual) in groups {
            if declared.groups.contains_key(&name) || plan.keeps_foreign(Kind::Group, &name) {
                continue;
            }
            if active.contains(&name) {
                plan.keep(&format!("group {name}"), "it has members");
                continue;
            }
            if let Some(why) = seen.warning()
                && !options.forces_prune
            {
                plan.keep(&format!("group {name}"), &format!("kq {why} (hint: --force-prune removes its settings)"));
                continue;
            }
            let change = change(Phase::GroupRemovals, Kind::Group, &name, None, differences(&Config::new(), &actual));
            plan.changes.push(change.note("only the settings are removed; the offsets stay"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compared_by_type() {
        for (name, a, b, expected) in [
            ("min.cleanable.dirty.ratio", "0.50", "0.5", true),
            ("preallocate", "FALSE", "false", true),
            ("cleanup.policy", "delete, compact", "compact,delete", true),
            ("retention.ms", "+07", "7", true),
            ("retention.ms", "9223372036854775807", "9223372036854775806", false),
            ("errors.deadletterqueue.topic.name", "007", "7", false),
        ] {
            assert_eq!(is_equal(name, a, b), expected, "{name}: {a} and {b}");
        }
    }

    #[test]
    fn losses_follow_from_effective_values() {
        for (overrides, changes, expected) in [
            ("", "retention.ms=99", true),
            ("", "retention.ms=100", false),
            ("", "retention.ms=-1", false),
            ("retention.ms=-1", "retention.ms", true),
            ("retention.ms=99", "retention.ms", false),
            ("", "retention.bytes=1000000", true),
            ("", "cleanup.policy=compact,delete", true),
            ("cleanup.policy=compact", "cleanup.policy", true),
            ("cleanup.policy=compact", "retention.ms=1", false),
            ("cleanup.policy=compact,delete", "cleanup.policy=compact retention.ms=1", false),
            ("cleanup.policy=compact delete.retention.ms=5", "delete.retention.ms", true),
            ("cleanup.policy=compact min.compaction.lag.ms=5", "min.compaction.lag.ms=4", true),
            ("remote.storage.enable=TRUE", "remote.storage.enable", true),
            ("remote.storage.enable=true", "local.retention.ms=1", false),
        ] {
            let pairs = overrides.split(' ').filter_map(|pair| pair.split_once('='));
            let inherited = [("retention.ms", "100"), ("retention.bytes", "-1"), ("cleanup.policy", "delete")];
            let actual = Settings {
                overrides: pairs.map(|(name, value)| (name.into(), value.into())).collect(),
                inherited: inherited.map(|(name, value)| (name, value.into())).into(),
                is_throttled: false,
            };
            let field = |pair: &str| Field::new(pair.split('=').next().unwrap(), None, pair.split('=').nth(1));
            let fields: Vec<Field> = changes.split(' ').map(field).collect();
            assert_eq!(!losses(&actual, &fields).is_empty(), expected, "{overrides}: {changes}");
        }
    }
}
