//! `--delete` and `--delete-offsets`.

use super::arguments::{Arguments, single};
use super::errors::{Abort, Exception};
use super::hash_order::hash_order;
use super::list::selected_ids;
use super::stdout::Width::{AtLeast, Fixed};
use super::stdout::{cell, print, print_error, print_paragraph, table};
use super::topics::{self, Selection};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::groups::delete_groups;
use kq_client::admin::groups::offsets::delete_offsets;
use kq_client::connection::{Kafka, TopicPartition};
use std::collections::BTreeMap;

/// The partition index in the row of a topic whose partitions are unknown.
const NO_PARTITION: i32 = -1;

pub(crate) fn groups(kafka: &mut Kafka, arguments: &Arguments) -> Result<(), Abort> {
    let ids = selected_ids(kafka, arguments)?;
    let errors = errors_by_key(&ids, delete_groups(kafka, &ids), "deleteConsumerGroups(api=FIND_COORDINATOR)");
    let (failed, deleted): (Vec<String>, Vec<String>) = ids.into_iter().partition(|id| errors.contains_key(id));
    let deleted = hash_order(deleted).iter().map(|id| format!("'{id}'")).collect::<Vec<_>>().join(", ");
    if failed.is_empty() {
        print(&[format!("Deletion of requested consumer groups ({deleted}) was successful.")]);
        return Ok(());
    }
    print_error("Deletion of some consumer groups failed:");
    for id in hash_order(failed) {
        print(&[format!("* Group '{id}' could not be deleted due to: {}", errors[&id])]);
    }
    if !deleted.is_empty() {
        print_paragraph(&[format!("These consumer groups were deleted successfully: {deleted}")]);
    }
    Ok(())
}

pub(crate) fn offsets(kafka: &mut Kafka, arguments: &Arguments) -> Result<(), Abort> {
    let group = single("group", &arguments.groups)?.unwrap_or_default();
    let Selection { mut partitions, whole_topics } = Selection::parse(&arguments.topics)?;
    let mut statuses: BTreeMap<TopicPartition, Option<Exception>> = BTreeMap::new();
    let refreshed = topics::refresh(kafka, &whole_topics);
    for topic in whole_topics {
        match refreshed.clone().and_then(|()| topics::partitions_of(kafka, &topic)) {
            Ok(found) => partitions.extend(found),
            Err(exception) => drop(statuses.insert((topic, NO_PARTITION), Some(exception))),
        }
    }
    partitions.sort();
    partitions.dedup();

    let call = "offsetDelete(api=FIND_COORDINATOR)";
    let (errors, first_error) = match delete_offsets(kafka, group, &partitions) {
        Ok(results) => {
            let errors = errors_by_key(&partitions, Ok(results), call);
            let first = hash_order(partitions.clone()).iter().find_map(|partition| errors.get(partition).cloned());
            (errors, first)
        }
        Err(failure) => {
            let exception = Exception::of(&failure, call);
            (for_all(&partitions, &exception), Some(exception))
        }
    };
    print_summary(group, first_error);
    statuses.extend(partitions.iter().map(|partition| (partition.clone(), errors.get(partition).cloned())));

    let mut statuses: Vec<_> = statuses.into_iter().collect();
    // Kafka's tool sorts by text, so partition 10 precedes partition 2.
    statuses.sort_by_cached_key(|((topic, index), _)| format!("{topic}{index}"));
    let row = |((topic, index), error): (TopicPartition, Option<Exception>)| {
        let status = error.map_or_else(|| "Successful".to_string(), |error| format!("Error: {error}"));
        [topic, cell((index >= 0).then_some(index)), status]
    };
    let columns = [("TOPIC", AtLeast(15), true), ("PARTITION", Fixed(10), true), ("STATUS", Fixed(15), true)];
    print_paragraph(&table(columns, &statuses.into_iter().map(row).collect::<Vec<_>>()));
    Ok(())
}

fn print_summary(group: &str, first_error: Option<Exception>) {
    let Some(error) = first_error else {
        print(&[format!("Request succeeded for deleting offsets from group {group}.")]);
        return;
    };
    match error.code {
        ErrorCode::InvalidGroupId
        | ErrorCode::GroupIdNotFound
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::NonEmptyGroup => print_error(&error.message),
        ErrorCode::GroupSubscribedToTopic
        | ErrorCode::TopicAuthorizationFailed
        | ErrorCode::UnknownTopicOrPartition => {
            print_error("Encountered some partition-level error, see the follow-up details.");
        }
        other => print_error(&format!("Encountered some unknown error: {}", other.name())),
    }
}

/// Returns the error of each key that was not deleted, including those that the response omits.
fn errors_by_key<K: Clone + Ord>(
    keys: &[K],
    response: Result<BTreeMap<K, Result<(), Failure>>, Failure>,
    call: &str,
) -> BTreeMap<K, Exception> {
    let results = match response {
        Ok(results) => results,
        Err(failure) => return for_all(keys, &Exception::of(&failure, call)),
    };
    let error = |key: &K| match results.get(key) {
        Some(Ok(())) => None,
        Some(Err(failure)) => Some(Exception::of(failure, call)),
        None => Some(Exception::from(ErrorCode::UnknownServerError)),
    };
    keys.iter().filter_map(|key| Some((key.clone(), error(key)?))).collect_map()
}

fn for_all<K: Clone + Ord>(keys: &[K], exception: &Exception) -> BTreeMap<K, Exception> {
    keys.iter().map(|key| (key.clone(), exception.clone())).collect_map()
}
