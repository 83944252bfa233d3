//! Finds the records that only a copy still has, because its mirror does not follow the source's deletions.

use crate::admin::mirror::state::Mirror;
use crate::connection::{Kafka, TopicPartition};
use crate::records::offsets::{EARLIEST, list_offsets};
use kq_cli_base::loss::{Loss, LossKind};

const FOLLOWS: &str = kq_config::declared!(Mirror, "follow.log.start");

/// The loss from giving a mirror these settings. `None` as a value restores the default.
pub fn loss_of_update<'a>(
    kafka: &mut Kafka,
    mirror: &Mirror,
    mut settings: impl Iterator<Item = (&'a String, &'a Option<String>)>,
) -> Option<Loss> {
    let follows = |value: Option<&String>| value.is_none_or(|value| !value.trim().eq_ignore_ascii_case("false"));
    if follows(mirror.settings.get(FOLLOWS))
        || !settings.any(|(name, value)| name == FOLLOWS && follows(value.as_ref()))
    {
        return None;
    }
    let copied = mirror.topics.iter().filter(|topic| !topic.is_stopped());
    let partitions = copied.flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let at_source: Vec<(TopicPartition, Option<i64>)> = partitions
        .map(|(topic, partition)| ((topic.name.clone(), partition.index), partition.source_start_offset))
        .collect();
    let keys: Vec<TopicPartition> = at_source.iter().map(|(key, _)| key.clone()).collect();
    kafka.reset_deadline();
    let starts = kafka.refresh_all().and_then(|()| list_offsets(kafka, &keys, EARLIEST)).unwrap_or_default();

    let describe = |(key, of_source): &(TopicPartition, Option<i64>)| {
        let (topic, index) = key;
        match (starts.get(key), of_source) {
            (Some(Ok((start, _))), Some(of_source)) if start >= of_source => None,
            (Some(Ok((start, _))), Some(of_source)) => {
                Some(format!("{topic}-{index}: up to {} record(s)", of_source - start))
            }
            _ => Some(format!("{topic}-{index}: the records cannot be counted")),
        }
    };
    let summary = "the copies would delete the records that the source has deleted";
    Loss::of(LossKind::Records, summary, at_source.iter().filter_map(describe).collect())
}
