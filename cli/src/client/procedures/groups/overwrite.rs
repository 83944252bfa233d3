//! Replaces the offsets of a group that has no members.

use crate::admin::groups::OffsetKind;
use crate::admin::groups::describe::find_group;
use crate::admin::groups::offsets::group_offsets;
use crate::admin::groups::select::{TopicSelection, is_selected};
use crate::admin::groups::share::set_start_offsets;
use crate::admin::share::new_group::{DeadLetters, configure_new_group};
use crate::connection::coordinator::explain;
use crate::connection::{Kafka, TopicPartition};
use crate::records::commits::{Offsets, commit_offsets};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;
use std::collections::BTreeMap;

/// Returns the offsets of a group that has no members, and their kind. A group that does not exist has neither.
///
/// # Errors
/// If the group has members or cannot be described.
pub fn offsets_of_inactive_group(kafka: &mut Kafka, group: &str) -> Result<(Option<OffsetKind>, Offsets), Failure> {
    let Some(described) = find_group(kafka, group)? else { return Ok((None, Offsets::new())) };
    if !described.is_inactive() {
        return Err(Failure::new(
            "NON_EMPTY_GROUP",
            format!("group {group} has members: its state is {}", described.state),
        )
        .hint(format!("stop the consumers first; `kq group describe {} --members` lists them", quoted(group))));
    }
    let kind = described.offset_kind();
    Ok((Some(kind), group_offsets(kafka, group, kind)?))
}

/// Stores the offsets and returns each partition's result: `done`, or the Kafka error name. A share group that gets its
/// first offsets in this way is configured now, because its members would take it for an existing one.
///
/// # Errors
/// If the coordinator is unreachable.
pub fn commit_all(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    group: &str,
    kind: OffsetKind,
    offsets: &Offsets,
    done: &str,
    failures: &mut Vec<Failure>,
) -> Result<BTreeMap<TopicPartition, String>, Failure> {
    let mut results = BTreeMap::new();
    if offsets.is_empty() {
        return Ok(results);
    }
    let stored = match kind {
        OffsetKind::Committed => commit_offsets(kafka, group, offsets)?,
        OffsetKind::ShareStart => {
            configure_new_group(kafka, reporter, group, DeadLetters::NotNeeded);
            kafka.reset_deadline();
            set_start_offsets(kafka, group, offsets)?
        }
    };
    for (partition, result) in stored {
        let word = match result {
            Ok(()) => done.to_string(),
            Err(failure) => {
                let code = failure.code.clone();
                failures.push(failure);
                code
            }
        };
        results.insert(partition, word);
    }
    Ok(results)
}

/// Returns the source group's offsets for the selected partitions, and their kind.
///
/// # Errors
/// If the group cannot be described or has no such offsets.
pub fn offsets_to_copy(
    kafka: &mut Kafka,
    group: &str,
    topics: &[TopicSelection],
) -> Result<(OffsetKind, Offsets), Failure> {
    let not_found = || explain(ErrorCode::GroupIdNotFound, format!("group {group}"), None);
    let kind = find_group(kafka, group)?.ok_or_else(not_found)?.offset_kind();
    let theirs = group_offsets(kafka, group, kind)?;
    let offsets: Offsets = theirs.into_iter().filter(|(partition, _)| is_selected(topics, partition)).collect_map();
    if offsets.is_empty() {
        return Err(Failure::new("NO_OFFSET", format!("group {group} has no {} to copy", kind.plural()))
            .hint(format!("run `kq group describe {}` to see its offsets", quoted(group))));
    }
    Ok((kind, offsets))
}
