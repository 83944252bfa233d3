//! The checks before a restore changes anything: disk space, running groups, and records that do not come back.

use super::offsets::{self, StoredGroups};
use super::{Backup, Options, Outcome, space};
use crate::admin::groups::describe::describe_any_groups;
use crate::admin::groups::{GroupDescription, GroupState, list_groups};
use crate::admin::visibility::sees_all_groups;
use crate::connection::Kafka;
use kq::api::restore_backup::{DELETED_SINCE, EXPIRED};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::safety::UNCHECKED;
use kq_cli_base::time::format_time;
use std::time::Duration;

/// The wait for the brokers in one check. A broker that is down must not prevent a restore.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Findings {
    /// The reasons not to begin, unless the user overrides them.
    pub refusals: Vec<Failure>,
    pub warnings: Vec<String>,
}

/// Checks the topics that `plan` creates, so that a restore that has created them can always continue. Disk space that
/// cannot be checked is only a warning.
pub fn check(kafka: &mut Kafka, plan: &[Outcome], options: &Options) -> Findings {
    let mut findings = Findings::default();
    let created: Vec<&Outcome> = plan.iter().filter(|outcome| outcome.is_new()).collect();
    if created.is_empty() {
        return findings;
    }

    findings.warnings.extend(created.iter().flat_map(|outcome| omissions(outcome, options)));
    if let Err(failure) = space::check(kafka, &created, &mut findings) {
        findings.warnings.push(format!("cannot check the disk space: {failure}"));
    }
    if let Err(failure) = check_groups(kafka, &created, options, &mut findings) {
        let message = format!("cannot check for running groups, which may skip restored records: {failure}");
        findings.refusals.push(Failure::refusal(UNCHECKED, message));
    }
    findings
}

/// Whether one of the broker's warnings needs a decision. In a whole cluster, the records that have aged during the outage
/// would have expired anyway.
pub fn is_loss(warning: &str, is_whole_cluster: bool) -> bool {
    warning.ends_with(DELETED_SINCE) || (warning.contains(EXPIRED) && !is_whole_cluster)
}

/// What the topics that `plan` creates will lack, compared with a state that they once had.
pub fn loss(plan: &[Outcome], backups: &[&Backup], options: &Options, is_whole_cluster: bool) -> Option<Loss> {
    let mut details = Vec::new();
    let created = || plan.iter().filter(|outcome| outcome.is_new());
    for Outcome { name, topic, warnings, .. } in created() {
        let deleted = warnings.iter().filter(|warning| is_loss(warning, is_whole_cluster));
        details.extend(deleted.map(|warning| format!("topic {name}: {warning}")));
        if topic.is_compacted && options.until.is_some() {
            details.push(format!("topic {name} is compacted: values that were compacted away since then are missing"));
        }
    }
    let keeps_transactions_whole = !options.latest && options.new_name.is_none();
    for backup in
        backups.iter().filter(|backup| keeps_transactions_whole && !backup.is_own && backup.point_at.is_none())
    {
        if created().any(|outcome| outcome.topic.backup_id == backup.id) {
            let id = backup.id.to_text();
            details.push(format!(
                "backup {id} has no restore point: a transaction may come back in part, and a group may skip input"
            ));
        }
    }
    Loss::of(LossKind::Records, "the restored topics may lack records", details)
}

/// Describes the records before and after those that the bucket has of a topic.
fn omissions(outcome: &Outcome, options: &Options) -> Vec<String> {
    let name = &outcome.name;
    let mut warnings = Vec::new();

    let removed: i64 = outcome.partitions.iter().map(|partition| partition.start_offset).sum();
    if removed > 0 {
        warnings.push(format!(
            "topic {name}: its first {removed} offset(s) were trimmed or have expired, and do not come back"
        ));
    }
    if let Some(deleted_at) = outcome.topic.deleted_at
        && let Some(newest) = outcome.newest_timestamp()
        && options.until.is_none_or(|until| until >= newest)
    {
        warnings.push(format!(
            "topic {name}: the last uploaded record is from {}; if others were written before the deletion at {}, \
             they are lost",
            format_time(newest),
            format_time(deleted_at)
        ));
    }
    warnings
}

/// A group's offsets can be set only while it has no members. Without them, its members follow their reset policy.
fn check_groups(
    kafka: &mut Kafka,
    created: &[&Outcome],
    options: &Options,
    findings: &mut Findings,
) -> Result<(), Failure> {
    let StoredGroups { groups, warnings } = offsets::read(kafka, created, options)?;
    findings.warnings.extend(warnings);

    kafka.reset_deadline();
    for running in kafka.with_timeout(CHECK_TIMEOUT, running_groups)? {
        let group = &running.group;
        let is_subscribed = |topic: &String| running.members.iter().any(|member| member.subscribed.contains(topic));
        if groups.contains_key(&(group.clone(), running.is_share())) {
            let message = format!(
                "group {group} has {} member(s), so it cannot get its offsets back and may skip restored records",
                running.members.len()
            );
            let hint = "stop the consumers until the restore has finished; `kq group describe --members` lists them";
            findings.refusals.push(Failure::refusal(ErrorCode::NonEmptyGroup.name(), message).hint(hint));
        } else if let Some(outcome) = created.iter().find(|outcome| is_subscribed(&outcome.name)) {
            findings.warnings.push(format!(
                "group {group} is subscribed to topic {} and gets no offsets from the backup; it skips restored \
                 records unless its reset policy is earliest",
                outcome.name
            ));
        }
    }
    if groups.is_empty() {
        return Ok(());
    }
    kafka.with_timeout(CHECK_TIMEOUT, sees_all_groups)
}

fn running_groups(kafka: &mut Kafka) -> Result<Vec<GroupDescription>, Failure> {
    let listed = list_groups(kafka, &[], &[])?;
    let names: Vec<String> =
        listed.into_iter().filter(|one| one.state != GroupState::Empty).map(|one| one.group).collect();

    // A group may have been deleted since, or belong to another team.
    let ignored = [ErrorCode::GroupIdNotFound, ErrorCode::GroupAuthorizationFailed];
    let mut running = Vec::new();
    for described in describe_any_groups(kafka, &names)?.into_values() {
        match described {
            Err(failure) if failure.is_any(&ignored) => {}
            described => running.push(described?),
        }
    }
    running.retain(|group| !group.members.is_empty());
    Ok(running)
}
