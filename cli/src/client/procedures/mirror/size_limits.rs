//! Finds the copies that have outgrown the `retention.bytes` of their source, before a promotion applies it.

use super::verify::log_ranges;
use crate::client::admin::configs::{Documented, Entity, describe_configs};
use crate::client::admin::mirror::state::{Mirror, MirrorTopic};
use crate::client::admin::mirror::{POLL_INTERVAL, find_mirror};
use crate::client::admin::topics::describe::sizes;
use crate::client::connection::{Kafka, TopicPartition};
use crate::failure::Failure;
use kq::mirror::size_limit::is_warning_of;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The promotion itself explains a copy that gains nothing for this long.
const PROGRESS_WAIT: Duration = Duration::from_secs(5);
/// A leader measures its logs every 5 s, and reports every second. This is time for two measurements.
const REPORT_WAIT: Duration = Duration::from_secs(12);

/// The mirror's warnings about the size of these topics.
pub fn warnings(mirror: &Mirror, topics: &[&MirrorTopic]) -> Vec<String> {
    let is_selected = |warning: &&String| topics.iter().any(|topic| is_warning_of(&topic.name, warning));
    mirror.warnings.iter().filter(is_selected).cloned().collect()
}

/// Like [`warnings`], once the leaders have judged the complete copies.
///
/// # Errors
/// The cluster does not answer.
pub fn final_warnings(
    kafka: &mut Kafka,
    source: Option<&mut Kafka>,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
) -> Result<Vec<String>, Failure> {
    let limits = limits(kafka, topics)?;
    if limits.is_empty() {
        return Ok(warnings(mirror, topics));
    }

    let limited = topics.iter().filter(|topic| limits.contains_key(&topic.name));
    let keys: Vec<TopicPartition> =
        limited.flat_map(|topic| topic.partitions.iter().map(|it| (topic.name.clone(), it.index))).collect();
    // A leader's report of the source's end may be old.
    let ranges = source.and_then(|source| log_ranges(source, &keys).ok()).unwrap_or_default();
    let ends = ranges.into_iter().filter_map(|(key, range)| Some((key, range.ok()?.end))).collect();
    await_copies(kafka, &mirror.name, &limits, &ends)?;

    let over = sizes(kafka, &keys)?.into_iter().filter(|size| size.bytes > limits[&size.key.0]);
    let suspects: BTreeSet<String> = over.map(|size| size.key.0).collect();

    let began = Instant::now();
    loop {
        kafka.reset_deadline();
        let found = warnings(&find_mirror(kafka, &mirror.name)?, topics);
        let is_judged = |topic: &String| found.iter().any(|warning| is_warning_of(topic, warning));
        if suspects.iter().all(is_judged) || began.elapsed() >= REPORT_WAIT {
            return Ok(found);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The `retention.bytes` of the topics that are still copied and have such a limit.
fn limits(kafka: &mut Kafka, topics: &[&MirrorTopic]) -> Result<BTreeMap<String, i64>, Failure> {
    let names: Vec<&String> = topics.iter().filter(|topic| !topic.is_stopped()).map(|topic| &topic.name).collect();
    let entities: Vec<Entity> = names.iter().map(|name| Entity::Topic((*name).clone())).collect();
    kafka.reset_deadline();
    let described = describe_configs(kafka, &entities, Documented::No)?;
    let limits = names.into_iter().zip(described).filter_map(|(name, settings)| {
        let limit = settings.ok()?.into_iter().find(|it| it.name == kq::declared!(Topic, "retention.bytes"))?;
        Some((name.clone(), limit.value?.parse().ok().filter(|bytes| *bytes >= 0)?))
    });
    Ok(limits.collect())
}

fn await_copies(
    kafka: &mut Kafka,
    mirror: &str,
    limits: &BTreeMap<String, i64>,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Failure> {
    let lag_of = |topic: &MirrorTopic| -> Option<i64> {
        let lags = topic.partitions.iter().map(|partition| match ends.get(&(topic.name.clone(), partition.index)) {
            Some(end) => Some((end - partition.copied_offset?).max(0)),
            None => partition.lag(),
        });
        lags.sum()
    };

    let mut least = i64::MAX;
    let mut gained_at = Instant::now();
    while least > 0 && gained_at.elapsed() < PROGRESS_WAIT {
        kafka.reset_deadline();
        let topics = find_mirror(kafka, mirror)?.topics;
        let lag: Option<i64> = topics.iter().filter(|topic| limits.contains_key(&topic.name)).map(lag_of).sum();
        match lag.filter(|lag| *lag < least) {
            Some(lag) => {
                least = lag;
                gained_at = Instant::now();
            }
            None => std::thread::sleep(POLL_INTERVAL),
        }
    }
    Ok(())
}
