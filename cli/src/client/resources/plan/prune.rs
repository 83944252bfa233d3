//! The guards of `--prune`, and the pruning of topics. Absence from a file is weak evidence that a topic is unused.

use super::owners::WHOLE;
use super::{Options, Plan};
use crate::admin::backup::backup_status;
use crate::admin::mirror::state::Mirror;
use crate::admin::share::group::DEAD_LETTER_TOPIC;
use crate::admin::topics::delete::{delete_failure, is_deletion_disabled};
use crate::admin::topics::describe::sizes;
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::usage::{Query, RECENT, UsageReport, topic_usage};
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Phase, Step};
use crate::resources::declared::Declared;
use crate::resources::snapshot::{self, Topic};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::units::format_size;
use kq_cli_base::wait;
use kq_config::excerpt;
use kq_config::guard_rails::{PROTECTION, is_protected};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the topics to prune are watched for producers.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Files without any resource of a kind were probably not meant for pruning it.
pub(crate) fn refuse_unrelated_files(declared: &Declared, options: &Options, plan: &mut Plan) {
    for kind in Kind::ALL.into_iter().filter(|kind| options.prunes_kind(*kind) && !declared.has(*kind)) {
        let is_costly = !matches!(kind, Kind::Group | Kind::Quota) || !Kind::ALL.iter().any(|kind| declared.has(*kind));
        if is_costly && plan.changes.iter().any(|change| change.kind == kind) {
            let noun = kind.noun();
            let failure = Failure::refusal("NOTHING_DECLARED", format!("--prune {noun}s: the files declare no {noun}"));
            plan.refusals.push(failure.hint(format!("check -f, or delete the last ones with `kq {noun}`")));
        }
    }
}

/// Plans the deletion of those `undeclared` topics that nothing is known to use.
pub(crate) fn topics(
    kafka: &mut Kafka,
    declared: &Declared,
    mirrors: &[Mirror],
    mut undeclared: BTreeMap<String, Topic>,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Failure> {
    undeclared.retain(|name, _| !plan.keeps_foreign(Kind::Topic, name));
    if undeclared.is_empty() {
        return Ok(());
    }
    let names: Vec<String> = undeclared.keys().cloned().collect();
    let report = complete_usage(kafka, &names, declared, options, plan).map_err(|failure| Failure {
        message: format!("cannot check that the topics to prune are unused: {failure}"),
        ..failure
    })?;
    plan.warnings
        .extend(report.failures.iter().map(|failure| format!("a group may need the pruned topics: {failure}")));
    let reserved = reserved_topics(declared, mirrors);
    undeclared.retain(|name, topic| {
        let protected = is_protected(&topic.settings.overrides).then(|| format!("it has {PROTECTION}=true"));
        // Connect's workers join no group to read their topics, and those may have any name.
        let may_be_connects = is_compacted(topic) && !plan.owners.is_own(Kind::Topic, name, WHOLE);
        let connect = report.connect_group.as_deref().filter(|_| may_be_connects).map(excerpt);
        let connect = connect
            .map(|group| format!("it is compacted, so the running Connect cluster {group} may keep its state there"));
        let used = report.topics.get(name).and_then(|usage| usage.reasons());
        let unchecked = report.topics.get(name).filter(|usage| usage.is_unknown_by_fault && !options.forces_prune);
        let unchecked = unchecked.and_then(|usage| usage.why_unknown.as_ref());
        let unchecked =
            unchecked.map(|why| format!("its use is unknown, because {why} (hint: --force-prune deletes it)"));
        let why = used.or_else(|| reserved.get(name).cloned()).or(connect).or(unchecked);
        let reasons: Vec<String> = protected.into_iter().chain(why).collect();
        if !reasons.is_empty() {
            plan.keep(&format!("topic {name}"), &reasons.join(", and "));
        }
        reasons.is_empty()
    });
    let earlier = snapshot::written(kafka, undeclared.keys())?;
    if !undeclared.is_empty() {
        wait::pause(QUIET_TIME);
    }
    let written = snapshot::written(kafka, undeclared.keys())?;
    for (name, _) in undeclared.extract_if(.., |name, _| earlier.get(name) != written.get(name)) {
        plan.keep(&format!("topic {name}"), "a producer writes to it");
    }
    let Some(first) = undeclared.keys().next() else { return Ok(()) };
    kafka.reset_deadline();
    if is_deletion_disabled(kafka) {
        plan.refusals.push(delete_failure(ErrorCode::TopicDeletionDisabled, first));
    }
    let partitions =
        |name: &str, topic: &Topic| Vec::from_iter((0..topic.partitions).map(|index| (name.to_owned(), index)));
    let keys: Vec<TopicPartition> = undeclared.iter().flat_map(|(name, topic)| partitions(name, topic)).collect();
    let mut largest: BTreeMap<TopicPartition, u64> = BTreeMap::new();
    for size in sizes(kafka, &keys)? {
        let bytes = largest.entry(size.key).or_default();
        *bytes = size.bytes.try_into().unwrap_or(0).max(*bytes);
    }
    let has_backup = backup_status(kafka)?.is_some();
    let backs_up_all = has_backup
        && !is_false(
            snapshot::broker_setting(kafka, kq_config::declared!(Broker, "log.remote.backup.enable"))?.as_deref(),
        );
    for (name, topic) in undeclared {
        if let Some(why) = report.topics.get(&name).and_then(|usage| usage.why_unknown.as_ref()) {
            plan.warnings.push(format!("it is unknown whether topic {name} was used in the last hour: {why}"));
        }
        let is_tiered =
            !is_false(topic.settings.effective(kq_config::declared!(Topic, "remote.storage.enable")).or(Some("false")));
        let own = topic.settings.effective(kq_config::declared!(Topic, "remote.backup.enable"));
        let is_backed_up = has_backup && (is_tiered || own.map_or(backs_up_all, |own| !is_false(Some(own))));
        let bytes: Option<u64> = partitions(&name, &topic).iter().map(|key| largest.get(key)).sum();
        let note = format!(
            "{} on the brokers{}; {}",
            bytes.map_or_else(|| "an unknown size".to_owned(), format_size),
            if is_tiered { ", besides its tiered records" } else { "" },
            if is_backed_up { "`kq restore` can bring it back during the grace period" } else { "it has no backup" }
        );
        let step = Step::DeleteTopic { id: topic.id, is_backed_up, written: written.get(&name).copied().unwrap_or(0) };
        let change = Change::new(Phase::TopicRemovals, step, Action::Delete, Kind::Topic, name, None).note(note);
        plan.changes.push(Change { deletes_records: true, ..change });
    }
    Ok(())
}

fn is_false(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
}

fn is_compacted(topic: &Topic) -> bool {
    topic
        .settings
        .effective(kq_config::declared!(Topic, "cleanup.policy"))
        .is_none_or(|policy| policy.contains("compact"))
}

/// Fails if a group or a mirror that needs one of the topics could have been missed.
fn complete_usage(
    kafka: &mut Kafka,
    names: &[String],
    declared: &Declared,
    options: &Options,
    plan: &Plan,
) -> Result<UsageReport, Failure> {
    let is_declared =
        |group: &str| declared.groups.contains_key(group) || plan.owners.other_owner(Kind::Group, group).is_some();
    let will_resume = |group: &str| !options.forces_prune || is_declared(group);
    let query = Query { period: RECENT, timeout: Duration::MAX, will_resume: &will_resume };
    let report = topic_usage(kafka, names, &query)?;
    if let Some(failure) = report.failures.first().filter(|_| !options.forces_prune) {
        return Err(failure.clone());
    }
    if let Some(group) = &report.rebalancing_group {
        let message = format!("group {} is rebalancing", excerpt(group));
        return Err(Failure::new("REBALANCE_IN_PROGRESS", message).hint("run the command again"));
    }
    Ok(report)
}

/// The topics that the files will put to use or that a fail-back may need, each with the reason.
fn reserved_topics(declared: &Declared, mirrors: &[Mirror]) -> BTreeMap<String, String> {
    let mut reserved = BTreeMap::new();
    let dead_letter_topics =
        declared.groups.iter().filter_map(|(group, it)| Some((group, &it.0.as_ref()?.get(DEAD_LETTER_TOPIC)?.0)));
    for (group, topic) in dead_letter_topics {
        reserved
            .insert(topic.trim().to_owned(), format!("it is the dead-letter topic of the group {}", excerpt(group)));
    }
    for mirror in mirrors {
        for topic in &mirror.topics {
            reserved.insert(topic.name.clone(), format!("it belongs to the mirror {}", mirror.name));
        }
    }
    reserved
}
