//! Commits the group offsets of a backup for the restored topics.

use super::{Outcome, check};
use crate::client::groups::{Committed, OffsetKind, Offsets};
use crate::client::offsets::TopicPartition;
use crate::client::{Kafka, To};
use crate::failure::Failure;
use crate::report::Reporter;
use kq::api::fetch_backup_offsets::{FetchBackupOffsets, FetchBackupOffsetsRequest};
use kq::error::ErrorCode;
use kq::types::Uuid;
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

/// Sets the offsets that the groups lack. An offset beyond the restored records becomes their end, so that the group
/// misses no new record. A renamed topic gets no offsets.
///
/// # Errors
/// The backup cannot be read. Other failures are returned per group.
pub fn restore_offsets(
    kafka: &mut Kafka,
    outcomes: &[Outcome],
    reporter: &dyn Reporter,
) -> Result<Vec<GroupOutcome>, Failure> {
    let mut by_backup: BTreeMap<Uuid, BTreeMap<Uuid, &Outcome>> = BTreeMap::new();
    for outcome in outcomes.iter().filter(|outcome| outcome.failure.is_none() && outcome.name == outcome.topic.name) {
        by_backup.entry(outcome.topic.backup_id).or_default().insert(outcome.topic.id, outcome);
    }
    let mut groups: BTreeMap<(String, bool), Offsets> = BTreeMap::new();
    let mut restored_offsets = BTreeMap::new();
    for (backup_id, topics) in by_backup {
        restored_offsets.extend(topics.values().map(|outcome| (outcome.name.as_str(), &outcome.partitions)));
        kafka.reset_deadline();
        let request = FetchBackupOffsetsRequest { backup_id, topic_ids: topics.keys().copied().collect() };
        let answer = kafka.call::<FetchBackupOffsets>(To::Any, &request)?;
        let response = answer.read()?;
        check(response.error_code, "cannot read the group offsets", response.error_message.as_deref())?;
        for warning in &response.warnings {
            reporter.warn(&format!("the offsets of some groups are not restored: {}", &**warning));
        }
        for stored in &response.offsets {
            let Some(outcome) = topics.get(&stored.topic_id) else { continue };
            let Some(restored) = outcome.partitions.get(stored.partition_index as usize) else { continue };
            let offset = stored.offset.min(restored.end_offset);
            let committed = Committed { metadata: stored.metadata.to_string(), ..Committed::at(offset) };
            let group = groups.entry((stored.group_id.to_string(), stored.is_share_group)).or_default();
            group.insert((outcome.name.clone(), stored.partition_index), committed);
        }
    }
    let progress = reporter.progress("restoring group offsets", groups.len() as u64);
    let mut results = Vec::new();
    let end_of = |(topic, index): &TopicPartition| restored_offsets[topic.as_str()][*index as usize].end_offset;
    for ((group, is_share_group), mut offsets) in groups {
        kafka.reset_deadline();
        // A partition that was added to a queue begins at its first record, whatever the reset policy is.
        let queues: BTreeSet<String> =
            offsets.keys().filter(|_| is_share_group).map(|(topic, _)| topic.clone()).collect();
        for topic in queues {
            for (index, restored) in (0..).zip(restored_offsets[topic.as_str()]) {
                offsets.entry((topic.clone(), index)).or_insert(Committed::at(restored.start_offset));
            }
        }
        let count = offsets.len();
        let result = set_missing(kafka, &group, is_share_group, offsets, end_of).map_err(|failure| {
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
) -> Result<usize, Failure> {
    let kind = if is_share_group { OffsetKind::ShareStart } else { OffsetKind::Committed };
    let existing = match kafka.group_offsets(group, kind) {
        Err(failure) if failure.code == ErrorCode::GroupIdNotFound.name() => Offsets::new(),
        existing => existing?,
    };
    offsets.retain(|partition, _| !existing.contains_key(partition));
    let mut retry = kafka.retry();
    while !offsets.is_empty() {
        let results = match is_share_group {
            true => kafka.import_share_state(group, &offsets, &end_of)?,
            false => kafka.commit(group, &offsets)?,
        };
        match results.into_values().find_map(Result::err) {
            None => break,
            // The coordinator may not know the new topic yet.
            Some(failure) if failure.code == ErrorCode::UnknownTopicOrPartition.name() && retry.after(&failure) => {}
            Some(failure) => return Err(failure),
        }
    }
    Ok(offsets.len())
}
