//! Commits the group offsets of a backup for the restored topics.

use super::{Options, Outcome};
use crate::admin::groups::OffsetKind;
use crate::admin::groups::offsets::group_offsets;
use crate::admin::groups::share::import_share_state;
use crate::connection::{Kafka, To, TopicPartition, check};
use crate::records::commits::{Committed, Offsets, commit_offsets};
use kq::api::fetch_backup_offsets::{FetchBackupOffsets, FetchBackupOffsetsRequest};
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::{ErrorCode, Uuid};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::collections::{BTreeMap, BTreeSet};

/// What was done for one group.
#[derive(Debug)]
pub struct GroupOutcome {
    pub group: String,
    pub is_share_group: bool,
    /// The number of offsets in the backup.
    pub offsets: usize,
    /// The number of offsets that were set. The others had a value already.
    pub result: Result<usize, Failure>,
}

/// The group offsets that a backup has for some topics.
#[derive(Default)]
pub(super) struct StoredGroups {
    /// By the group's id, and whether it is a share group.
    pub groups: BTreeMap<(String, bool), Offsets>,
    pub warnings: Vec<String>,
}

/// Reads the offsets. One beyond the restored records becomes their end, so that the group misses no new record. A
/// renamed topic gets no offsets. Those of a restore point apply only once the topic has been created.
pub(super) fn read(kafka: &mut Kafka, outcomes: &[&Outcome], options: &Options) -> Result<StoredGroups, Failure> {
    let mut by_backup: BTreeMap<Uuid, BTreeMap<Uuid, &Outcome>> = BTreeMap::new();
    for outcome in outcomes.iter().copied().filter(|outcome| outcome.name == outcome.topic.name) {
        by_backup.entry(outcome.topic.backup_id).or_default().insert(outcome.topic.id, outcome);
    }

    let mut all = StoredGroups::default();
    // The offsets between each group's position and the restored records, by group and topic.
    let mut trimmed: BTreeMap<(String, String), i64> = BTreeMap::new();
    let mut not_uploaded: BTreeMap<(String, String), i64> = BTreeMap::new();
    for (backup_id, topics) in by_backup {
        kafka.reset_deadline();
        let request = FetchBackupOffsetsRequest { backup_id, topic_ids: topics.keys().copied().collect() };
        let answer = kafka.call::<FetchBackupOffsets>(To::Any, &request)?;
        let response = answer.read()?;
        check(response.error_code, "cannot read the group offsets", response.error_message.as_deref())?;
        for warning in &response.warnings {
            all.warnings.push(format!("the offsets of some groups are not restored: {}", &**warning));
        }
        for stored in &response.offsets {
            let Some(outcome) = topics.get(&stored.topic_id) else { continue };
            let Some(restored) = outcome.partitions.get(stored.partition_index as usize) else { continue };
            let key = (stored.group_id.to_string(), outcome.name.clone());
            if (0..restored.start_offset).contains(&stored.offset) {
                *trimmed.entry(key).or_default() += restored.start_offset - stored.offset;
            } else if stored.offset > restored.end_offset && options.until.is_none() {
                let count = not_uploaded.entry(key).or_default();
                *count = count.saturating_add(stored.offset - restored.end_offset);
            }

            let offset = stored.offset.min(restored.end_offset);
            let committed = Committed { metadata: stored.metadata.to_string(), ..Committed::at(offset) };
            let group = all.groups.entry((stored.group_id.to_string(), stored.is_share_group)).or_default();
            group.insert((outcome.name.clone(), stored.partition_index), committed);
        }
    }

    for ((group, topic), count) in trimmed {
        all.warnings
            .push(format!("group {group} skips {count} offset(s) of topic {topic} that were trimmed or have expired"));
    }
    for ((group, topic), count) in not_uploaded {
        all.warnings.push(format!("group {group} has read {count} offset(s) of topic {topic} that were not uploaded"));
    }
    Ok(all)
}

/// Sets the offsets that the groups lack. The warnings in `reported` are not repeated.
///
/// # Errors
/// The backup cannot be read. Other failures are returned per group.
pub fn restore_offsets(
    kafka: &mut Kafka,
    outcomes: &[Outcome],
    options: &Options,
    reported: &[String],
    reporter: &dyn Reporter,
) -> Result<Vec<GroupOutcome>, Failure> {
    let restored: Vec<&Outcome> = outcomes.iter().filter(|outcome| outcome.failure.is_none()).collect();
    let StoredGroups { groups, warnings } = read(kafka, &restored, options)?;
    warnings.iter().filter(|warning| !reported.contains(warning)).for_each(|warning| reporter.warn(warning));

    let restored_offsets: BTreeMap<_, _> =
        restored.iter().map(|outcome| (outcome.name.as_str(), &outcome.partitions)).collect_map();
    let progress = reporter.progress("restoring group offsets", groups.len() as u64);
    let mut results = Vec::new();
    let end_of = |(topic, index): &TopicPartition| restored_offsets[topic.as_str()][*index as usize].end_offset;
    for ((group, is_share_group), mut offsets) in groups {
        kafka.reset_deadline();
        // A partition that was added to a queue begins at its first record, whatever the reset policy is.
        let queues: BTreeSet<String> =
            offsets.keys().filter(|_| is_share_group).map(|(topic, _)| topic.clone()).collect_set();
        for topic in queues {
            for (index, restored) in (0..).zip(restored_offsets[topic.as_str()]) {
                offsets.entry((topic.clone(), index)).or_insert(Committed::at(restored.start_offset));
            }
        }
        let count = offsets.len();
        let result = set_missing(kafka, &group, is_share_group, offsets, end_of, reporter).map_err(|failure| {
            failure.hint("if the group has members, stop them; then run this command again, or use `kq group seek`")
        });
        results.push(GroupOutcome { group, is_share_group, offsets: count, result });
        progress(results.len() as u64);
    }
    Ok(results)
}

fn set_missing(
    kafka: &mut Kafka,
    group: &str,
    is_share_group: bool,
    mut offsets: Offsets,
    end_of: impl Fn(&TopicPartition) -> i64,
    reporter: &dyn Reporter,
) -> Result<usize, Failure> {
    let kind = if is_share_group { OffsetKind::ShareStart } else { OffsetKind::Committed };
    let existing = match group_offsets(kafka, group, kind) {
        Err(failure) if failure.is(ErrorCode::GroupIdNotFound) => Offsets::new(),
        existing => existing?,
    };
    // A consumer may have started after the check for members.
    let distances = offsets.iter().filter_map(|(partition, stored)| {
        Some(existing.get(partition)?.offset.min(end_of(partition)).saturating_sub(stored.offset).max(0))
    });
    let ahead = distances.fold(0, i64::saturating_add);
    if ahead > 0 {
        reporter.warn(&format!(
            "group {group} keeps its own positions, which are {ahead} offset(s) ahead of the backup's; if it has not \
             read those records, move it back with `kq group seek`"
        ));
    }

    offsets.retain(|partition, _| !existing.contains_key(partition));
    let mut retry = kafka.retry();
    while !offsets.is_empty() {
        let results = match is_share_group {
            true => import_share_state(kafka, group, &offsets, &end_of)?,
            false => commit_offsets(kafka, group, &offsets)?,
        };
        match results.into_values().find_map(Result::err) {
            None => break,
            // The coordinator may not know the new topic yet.
            Some(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) && retry.after(&failure) => {}
            Some(failure) => return Err(failure),
        }
    }
    Ok(offsets.len())
}
