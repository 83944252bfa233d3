//! What more partitions do to a compacted topic. A key then hashes to another partition, so its old value is never replaced
//! or deleted, and a reader of the whole topic may see that value last.

use crate::admin::configs::{Alteration, Change, ResourceKind};
use crate::admin::share::group::Configs;
use crate::connection::Kafka;
use crate::records::offsets::{LATEST, list_offsets, select_partitions};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};

/// The loss from adding partitions to these topics, which must be in the cached metadata. `changes` are made to their
/// settings at the same time.
pub fn loss_of_more_partitions(kafka: &mut Kafka, topics: &[String], changes: &[Alteration]) -> Option<Loss> {
    let becomes_compacted = changes.iter().any(|(change, name, value)| {
        let adds_compaction =
            *change != Change::Subtract && value.as_ref().is_some_and(|policy| policy.contains("compact"));
        name == kq_config::declared!(Topic, "cleanup.policy") && adds_compaction
    });
    let describe = |topic: &String| match has_keys_to_split(kafka, topic, becomes_compacted) {
        Ok(false) => None,
        Ok(true) => Some(format!("{topic} is compacted, and has records")),
        Err(failure) => Some(format!("{topic} may be compacted: {failure}")),
    };
    let summary = "with more partitions, a key's new values go to another partition and never replace its old value";
    Loss::of(LossKind::SplitKeys, summary, topics.iter().filter_map(describe).collect())
}

fn has_keys_to_split(kafka: &mut Kafka, topic: &str, becomes_compacted: bool) -> Result<bool, Failure> {
    kafka.reset_deadline();
    if !becomes_compacted && !Configs::read(kafka, ResourceKind::Topic, topic)?.is_compacted() {
        return Ok(false);
    }
    let partitions = select_partitions(kafka, topic, &[])?;
    let ends = list_offsets(kafka, &partitions, LATEST)?;
    Ok(!partitions.iter().all(|partition| matches!(ends.get(partition), Some(Ok((0, _))))))
}
