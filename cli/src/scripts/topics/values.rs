//! Parses the option values of `kafka-topics.sh`. The errors go to stdout, so their text is Kafka's.

use crate::scripts::java_library::split;
use kq_base::collections::CollectSet;
use kq_base::types::{NodeId, TopicId};
use kq_cli_base::failure::Failure;
use kq_config::topic;
use std::collections::{BTreeMap, BTreeSet};

/// The length of a topic id in base64 with padding.
const TOPIC_ID_CHARS_MAX: usize = 24;

/// Parses the value of a numeric option, if it was given.
pub(crate) fn integer(option: &str, text: Option<&str>) -> Result<Option<i32>, Failure> {
    let Some(text) = text else { return Ok(None) };
    text.parse().map(Some).map_err(|_| Failure::usage(format!("Cannot parse argument '{text}' of option {option}")))
}

/// Parses `1:2,2:3` into the replicas of each partition. The empty text has no partitions.
pub(crate) fn replica_assignment(text: &str) -> Result<Vec<Vec<NodeId>>, Failure> {
    let mut partitions: Vec<Vec<NodeId>> = Vec::new();
    if text.is_empty() {
        return Ok(partitions);
    }
    for (index, partition) in split(text, ',').into_iter().enumerate() {
        let replicas = split(partition, ':').into_iter().map(broker_id).collect::<Result<Vec<NodeId>, Failure>>()?;
        let mut seen = BTreeSet::new();
        let duplicates: BTreeSet<NodeId> = replicas.iter().copied().filter(|id| !seen.insert(*id)).collect_set();
        if !duplicates.is_empty() {
            let ids = duplicates.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            return Err(Failure::usage(format!("Partition replica lists may not contain duplicate entries: {ids}")));
        }
        if partitions.first().is_some_and(|first| first.len() != replicas.len()) {
            return Err(Failure::usage(format!("Partition {index} has different replication factor: {replicas:?}")));
        }
        partitions.push(replicas);
    }
    Ok(partitions)
}

fn broker_id(text: &str) -> Result<NodeId, Failure> {
    let text = text.trim();
    text.parse().map_err(|_| {
        Failure::usage(format!("For input string: \"{text}\""))
            .hint("--replica-assignment takes broker ids, such as 1:2,2:3")
    })
}

/// Parses and validates `name=value` pairs. The last value of a name applies.
pub(crate) fn topic_configs(pairs: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let mut configs = BTreeMap::new();
    for pair in pairs {
        let [name, value] = split(pair.trim_end(), '=')[..] else {
            return Err(Failure::usage(
                "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".",
            ));
        };
        configs.insert(name.trim().to_owned(), value.trim().to_owned());
    }
    for (name, value) in &configs {
        topic::find(name)
            .ok_or_else(|| topic::unknown(name))
            .and_then(|setting| setting.check(value))
            .map_err(|error| Failure { hint: error.hint, ..Failure::usage(error.message) })?;
    }
    Ok(configs)
}

pub(crate) fn topic_id(text: &str) -> Result<TopicId, Failure> {
    TopicId::from_text(text).ok_or_else(|| {
        let digits = text.trim_end_matches('=');
        let message = if text.chars().count() > TOPIC_ID_CHARS_MAX {
            let prefix: String = text.chars().take(TOPIC_ID_CHARS_MAX).collect();
            format!("Input string with prefix `{prefix}` is too long to be decoded as a base64 UUID")
        } else if let Some(byte) = digits.bytes().find(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte)) {
            format!("Illegal base64 character {byte:x}")
        } else {
            format!(
                "Input string `{text}` decoded as {} bytes, which is not equal to the expected 16 bytes of a \
                 base64-encoded UUID",
                digits.len() * 3 / 4
            )
        };
        Failure::usage(message).hint("use the TopicId that --describe prints")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_has_the_replicas_of_each_partition() {
        assert_eq!(replica_assignment("1:2, 2 : 3,").unwrap(), [[1, 2], [2, 3]]);
        assert!(replica_assignment("").unwrap().is_empty());
        for (text, expected) in [("1:2:1", "duplicate entries: 1"), ("1,1:2", "factor: [1, 2]"), ("1,,1", "\"\"")] {
            assert!(replica_assignment(text).unwrap_err().message.ends_with(expected), "{text}");
        }
    }
}
