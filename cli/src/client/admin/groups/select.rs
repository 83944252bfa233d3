//! Partition selection with `--topic T:0,1`.

use crate::connection::{Kafka, TopicPartition};
use crate::records::offsets::select_partitions;
use kq_cli_base::failure::Failure;
use std::str::FromStr;

/// A topic, or some of its partitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicSelection {
    pub topic: String,
    /// Empty means all partitions.
    pub partitions: Vec<i32>,
}

impl FromStr for TopicSelection {
    type Err = String;

    fn from_str(text: &str) -> Result<TopicSelection, String> {
        let (topic, list) = text.split_once(':').map_or((text, None), |(topic, list)| (topic, Some(list)));
        let wrong = || format!("`{text}` is not a valid selection: expected TOPIC or TOPIC:0,1");
        if topic.is_empty() {
            return Err(wrong());
        }
        let mut partitions = Vec::new();
        for part in list.iter().flat_map(|list| list.split(',')) {
            partitions.push(part.trim().parse::<i32>().ok().filter(|index| *index >= 0).ok_or_else(wrong)?);
        }
        Ok(TopicSelection { topic: topic.into(), partitions })
    }
}

impl TopicSelection {
    /// Whether the selection includes this partition.
    pub fn has(&self, partition: &TopicPartition) -> bool {
        self.topic == partition.0 && (self.partitions.is_empty() || self.partitions.contains(&partition.1))
    }
}

/// Whether the selection includes this partition. An empty selection matches every partition.
pub(crate) fn is_selected(selected: &[TopicSelection], partition: &TopicPartition) -> bool {
    selected.is_empty() || selected.iter().any(|selected| selected.has(partition))
}

/// Filters `partitions` by the selection.
pub(crate) fn filter_selected(
    selected: &[TopicSelection],
    partitions: impl Iterator<Item = TopicPartition>,
) -> Vec<TopicPartition> {
    partitions.filter(|partition| is_selected(selected, partition)).collect()
}

/// Expands the selection using the current cluster metadata.
///
/// # Errors
/// If a topic or partition does not exist.
pub(crate) fn existing(kafka: &mut Kafka, selected: &[TopicSelection]) -> Result<Vec<TopicPartition>, Failure> {
    let topics: Vec<&str> = selected.iter().map(|selected| selected.topic.as_str()).collect();
    kafka.require_topics(&topics)?;
    let mut partitions = Vec::new();
    for selected in selected {
        partitions.extend(select_partitions(kafka, &selected.topic, &selected.partitions)?);
    }
    partitions.sort();
    partitions.dedup();
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_with_and_without_partitions() {
        let selected = |text: &str| text.parse::<TopicSelection>().map(|s| (s.topic, s.partitions));
        assert_eq!(selected("a"), Ok(("a".into(), vec![])));
        assert_eq!(selected("a:0, 2"), Ok(("a".into(), vec![0, 2])));
        for wrong in ["", ":1", "a:", "a:x", "a:-1", "a:1,"] {
            assert!(selected(wrong).is_err(), "{wrong}");
        }
    }
}
