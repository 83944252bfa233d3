//! The values of `--topic`, and the partitions that they select.

use super::errors::{Abort, Exception};
use kq_base::types::ErrorCode;
use kq_client::connection::{Kafka, TopicPartition};

/// The values of `--topic`, split by form.
#[derive(Default)]
pub(crate) struct Selection {
    /// From `TOPIC:0,1`.
    pub partitions: Vec<TopicPartition>,
    /// From `TOPIC`.
    pub whole_topics: Vec<String>,
}

impl Selection {
    /// Unlike `kq group`, Kafka's tool accepts trailing separators, negative partitions and an empty topic name.
    pub(crate) fn parse(values: &[String]) -> Result<Selection, Abort> {
        let mut selection = Selection::default();
        for value in values {
            if !value.contains(':') {
                selection.whole_topics.push(value.clone());
                continue;
            }
            let invalid = || Abort::Usage(format!("--topic {value}: expected TOPIC or TOPIC:0,1"));
            let (topic, list) = value.trim_end_matches(':').split_once(':').ok_or_else(invalid)?;
            for index in list.trim_end_matches(',').split_terminator(',') {
                selection.partitions.push((topic.to_string(), index.parse().map_err(|_| invalid())?));
            }
        }
        Ok(selection)
    }
}

/// Fetches the metadata of these topics.
pub(crate) fn refresh(kafka: &mut Kafka, topics: &[String]) -> Result<(), Exception> {
    if topics.is_empty() {
        return Ok(());
    }
    kafka.refresh(topics).map_err(|failure| Exception::of(&failure, "listNodes"))
}

/// Returns a topic's partitions from the metadata that [`refresh`] has fetched.
pub(crate) fn partitions_of(kafka: &Kafka, name: &str) -> Result<Vec<TopicPartition>, Exception> {
    let topic = kafka.cluster.topics.get(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if !topic.error.is_none() {
        return Err(topic.error.into());
    }
    Ok(topic.partitions.iter().map(|partition| (name.to_string(), partition.index)).collect())
}
