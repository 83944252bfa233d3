//! Finds the copies that have outgrown the `retention.bytes` of their source, before a cutover applies it.

use super::cutover::PROMOTION_REFUSED;
use super::verify::log_ranges;
use crate::admin::configs::{Change, Documented, Entity, ValidateOnly, alter_configs, describe_configs};
use crate::admin::guard_rails::values;
use crate::admin::mirror::state::{Mirror, MirrorTopic};
use crate::admin::mirror::{POLL_INTERVAL, find_mirror};
use crate::admin::topics::describe::sizes;
use crate::connection::{Kafka, TopicPartition};
use kq::mirror::size_limit::{is_warning_of, needed_by};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::safety::{Safety, UNCHECKED};
use kq_cli_base::wait::{self, Wait};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The promotion itself explains a copy that gains nothing for this long.
const PROGRESS_WAIT: Duration = Duration::from_secs(5);
/// A leader measures its logs every 5 s, and reports every second. This is time for two measurements.
const REPORT_WAIT: Duration = Duration::from_secs(12);

/// The `retention.bytes` of the topics that have one. It is `None` if this login cannot read the topic's settings.
type Limits = BTreeMap<String, Option<i64>>;

/// Goes by the mirror's warnings as they are now.
fn check_reported(mirror: &Mirror, topics: &[&MirrorTopic]) -> Safety {
    let is_selected = |warning: &&String| topics.iter().any(|topic| is_warning_of(&topic.name, warning));
    let causes: Vec<String> = mirror.warnings.iter().filter(is_selected).cloned().collect();
    if causes.is_empty() {
        return Safety::Safe;
    }
    let message =
        format!("retention.bytes would delete records of {} topic(s) that the source still has", causes.len());
    let refusal =
        Failure::new(PROMOTION_REFUSED, message).hint("set the values above, or accept the loss with --force");
    Safety::Unsafe(Failure { causes, ..refusal })
}

/// The topics whose copies are known to need a larger `retention.bytes`, with that value.
pub fn needed_limits(mirror: &Mirror, topics: &[&MirrorTopic]) -> Vec<(String, i64)> {
    let needed = |topic: &&MirrorTopic| {
        let warning = mirror.warnings.iter().find(|warning| is_warning_of(&topic.name, warning))?;
        Some((topic.name.clone(), needed_by(warning)?))
    };
    topics.iter().filter_map(needed).collect()
}

/// Sets the limits, and returns the loss from those that cannot be set.
pub fn raise(kafka: &mut Kafka, limits: &[(String, i64)], validate_only: ValidateOnly) -> Option<Loss> {
    let mut details = Vec::new();
    for (topic, bytes) in limits {
        let change = (Change::Set, kq_config::declared!(Topic, "retention.bytes").to_owned(), Some(bytes.to_string()));
        kafka.reset_deadline();
        if let Err(failure) = alter_configs(kafka, &Entity::Topic(topic.clone()), &[change], validate_only) {
            details.push(format!("{topic} needs retention.bytes={bytes}, which cannot be set: {}", failure.message));
        }
    }
    Loss::of(LossKind::Records, "retention.bytes would delete records that were copied", details)
}

/// Waits until the leaders have judged the complete copies. They report only a limit that is too small, so their silence
/// counts only after they have been reporting for long enough.
///
/// # Errors
/// The cluster does not answer.
pub fn check(
    kafka: &mut Kafka,
    source: Option<&mut Kafka>,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
) -> Result<Safety, Failure> {
    let suspects = suspects(kafka, source, mirror, topics)?;
    let began = Instant::now();
    let mut reporting_since = began;
    let mut leaders = None;
    loop {
        kafka.reset_deadline();
        let mirror = find_mirror(kafka, &mirror.name)?;
        let is_judged = |name: &String| mirror.warnings.iter().any(|warning| is_warning_of(name, warning));
        let open: Vec<&MirrorTopic> =
            mirror.topics.iter().filter(|topic| suspects.contains(&topic.name) && !is_judged(&topic.name)).collect();
        let silent = open.iter().find(|topic| topic.partitions.iter().any(|partition| partition.is_stale));

        let watched = mirror.topics.iter().filter(|topic| suspects.contains(&topic.name));
        let current: Vec<_> = watched.flat_map(|topic| &topic.partitions).map(|partition| partition.leader).collect();
        if silent.is_some() || leaders.as_ref().is_some_and(|earlier| *earlier != current) {
            reporting_since = Instant::now();
        }
        leaders = Some(current);

        let reported = check_reported(&mirror, topics);
        let is_late = reporting_since - began >= REPORT_WAIT;
        if open.is_empty()
            || reporting_since.elapsed() >= REPORT_WAIT
            || (is_late && matches!(reported, Safety::Unsafe(_)))
        {
            return Ok(reported);
        }
        if is_late {
            let name = &silent.unwrap_or(&open[0]).name;
            let cause = Failure::new(UNCHECKED, format!("there is no fresh report of the size of {name}"))
                .hint(format!("`kq mirror status {}` shows why it is not being copied", mirror.name));
            return Ok(Safety::unknown("retention.bytes would delete records that the source still has", cause));
        }
        wait::pause(POLL_INTERVAL);
    }
}

/// The topics whose complete copies are not seen to be within their limits.
fn suspects(
    kafka: &mut Kafka,
    source: Option<&mut Kafka>,
    mirror: &Mirror,
    topics: &[&MirrorTopic],
) -> Result<BTreeSet<String>, Failure> {
    let limits = limits(kafka, topics)?;
    if limits.is_empty() {
        return Ok(BTreeSet::new());
    }

    let limited = topics.iter().filter(|topic| limits.contains_key(&topic.name));
    let keys: Vec<TopicPartition> =
        limited.flat_map(|topic| topic.partitions.iter().map(|it| (topic.name.clone(), it.index))).collect();
    // A leader's report of the source's end may be old.
    let ranges = source.and_then(|source| log_ranges(source, &keys).ok()).unwrap_or_default();
    let ends = ranges.into_iter().filter_map(|(key, range)| Some((key, range.ok()?.end))).collect();
    if !await_copies(kafka, &mirror.name, &limits, &ends)? {
        return Ok(limits.into_keys().collect());
    }

    kafka.refresh::<&str>(&[])?;
    let mut largest: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    for size in sizes(kafka, &keys)? {
        let bytes = largest.entry(size.key).or_default();
        *bytes = size.bytes.max(*bytes);
    }
    let fits =
        |key: &TopicPartition| largest.get(key).zip(limits[&key.0]).is_some_and(|(bytes, limit)| *bytes <= limit);
    Ok(keys.iter().filter(|key| !fits(key)).map(|(topic, _)| topic.clone()).collect())
}

fn limits(kafka: &mut Kafka, topics: &[&MirrorTopic]) -> Result<Limits, Failure> {
    let names: Vec<&String> = topics.iter().filter(|topic| !topic.is_stopped()).map(|topic| &topic.name).collect();
    let entities: Vec<Entity> = names.iter().map(|name| Entity::Topic((*name).clone())).collect();
    kafka.reset_deadline();
    let mut limits = Limits::new();
    for (name, settings) in names.into_iter().zip(describe_configs(kafka, &entities, Documented::No)?) {
        if settings.as_ref().is_err_and(|failure| failure.is(ErrorCode::UnknownTopicOrPartition)) {
            continue;
        }
        let value =
            settings.ok().and_then(|settings| values(&settings).remove(kq_config::declared!(Topic, "retention.bytes")));
        let limit = value.and_then(|value| value.parse::<i64>().ok());
        if limit.is_none_or(|bytes| bytes >= 0) {
            limits.insert(name.clone(), limit);
        }
    }
    Ok(limits)
}

/// Returns whether the copies have caught up.
fn await_copies(
    kafka: &mut Kafka,
    mirror: &str,
    limits: &Limits,
    ends: &BTreeMap<TopicPartition, i64>,
) -> Result<bool, Failure> {
    let lag_of = |topic: &MirrorTopic| -> Option<i64> {
        let lags = topic.partitions.iter().map(|partition| match ends.get(&(topic.name.clone(), partition.index)) {
            Some(end) => Some((end - partition.copied_offset?).max(0)),
            None => partition.lag(),
        });
        lags.sum()
    };

    let mut least = i64::MAX;
    let mut wait = Wait::every(POLL_INTERVAL).within(PROGRESS_WAIT);
    while least > 0 && !wait.is_expired() {
        kafka.reset_deadline();
        let topics = find_mirror(kafka, mirror)?.topics;
        let lag: Option<i64> = topics.iter().filter(|topic| limits.contains_key(&topic.name)).map(lag_of).sum();
        match lag.filter(|lag| *lag < least) {
            Some(lag) => {
                least = lag;
                wait.restart();
            }
            None => wait.pause(),
        }
    }
    Ok(least == 0)
}
