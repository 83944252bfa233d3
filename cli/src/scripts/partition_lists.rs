//! Lists of partitions, of their brokers and of their errors, as the admin scripts print them.

use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_client::connection::TopicPartition;
use std::collections::BTreeSet;

/// Formats the items with `separator` between them.
pub(crate) fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Formats a partition as `topic-0`.
pub(crate) fn partition_name((topic, index): &TopicPartition) -> String {
    format!("{topic}-{index}")
}

/// Returns the distinct topics of these partitions.
pub(crate) fn topics_of<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> Vec<String> {
    let topics: BTreeSet<&String> = partitions.into_iter().map(|partition| &partition.0).collect_set();
    topics.into_iter().cloned().collect()
}

/// Returns the message of [`Failure::from_error_code`] without its subject, which Kafka's tools print differently.
pub(crate) fn reason(failure: &Failure) -> &str {
    failure.message.split_once(": ").map_or(failure.message.as_str(), |(_, reason)| reason)
}
