//! Changes a topic's settings and partition count.

use super::controller::{TopicResult, change_topics, first_error, outcomes};
use crate::admin::configs::{Alteration, Entity, ValidateOnly, alter_configs};
use crate::connection::{Kafka, Outcomes, To};
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_meta::Refusal;
use std::collections::BTreeSet;

/// Applies the config changes, then raises the partition count to `partitions` or by `add_partitions`.
pub fn alter(
    kafka: &mut Kafka,
    name: &str,
    changes: &[Alteration],
    partitions: Option<i32>,
    add_partitions: Option<i32>,
    dry_run: bool,
) -> Result<(), Failure> {
    if !changes.is_empty() {
        let validate = if dry_run { ValidateOnly::Yes } else { ValidateOnly::No };
        alter_configs(kafka, &Entity::Topic(name.to_string()), changes, validate)?;
    }
    let now = kafka.cluster.topics.get(name).map_or(0, |topic| topic.partitions.len());
    let now = i32::try_from(now).unwrap_or(i32::MAX);
    let Some(count) = partitions.or(add_partitions.map(|add| now.saturating_add(add))) else { return Ok(()) };
    let increase = CreatePartitionsTopic { name: name.into(), count, assignments: None };
    if let Some(error) = create_partitions(kafka, &[increase], dry_run)? {
        return Err(Failure::from_error_code(error.code, format!("topic {name}"), Some(error.message.as_str())));
    }
    // Wait until the new partitions appear in the metadata.
    let mut retry = kafka.retry();
    let wanted = usize::try_from(count).unwrap_or(0);
    while !dry_run && kafka.cluster.topics.get(name).is_none_or(|topic| topic.partitions.len() < wanted) {
        if !retry.pause(format_args!("the new partitions of topic {name} have not appeared yet")) {
            return Err(Failure::timed_out(format!("topic {name}: the new partitions did not appear")));
        }
        kafka.refresh(&[name])?;
    }
    kafka.require_topics(&[name])
}

/// Adds partitions to topics. Returns the controller's first error, if there is one.
///
/// # Errors
/// See [`Kafka::call`].
pub fn create_partitions(
    kafka: &mut Kafka,
    topics: &[CreatePartitionsTopic<'_>],
    validate_only: bool,
) -> Result<Option<Refusal>, Failure> {
    send_create_partitions(kafka, topics, validate_only).map(first_error)
}

/// Like [`create_partitions`], with the result of each topic.
///
/// # Errors
/// See [`Kafka::call`].
pub(crate) fn create_many_partitions(
    kafka: &mut Kafka,
    topics: &[CreatePartitionsTopic<'_>],
    validate_only: bool,
) -> Result<Outcomes, Failure> {
    Ok(outcomes(topics.iter().map(|topic| &*topic.name), &send_create_partitions(kafka, topics, validate_only)?))
}

fn send_create_partitions(
    kafka: &mut Kafka,
    topics: &[CreatePartitionsTopic<'_>],
    validate_only: bool,
) -> Result<Vec<TopicResult>, Failure> {
    let names = topics.iter().map(|topic| topic.name.to_string()).collect();
    change_topics(kafka, names, |kafka, pending| {
        let pending: BTreeSet<&str> = pending.iter().map(String::as_str).collect_set();
        let topics = topics.iter().filter(|topic| pending.contains(&*topic.name)).cloned().collect();
        let request = CreatePartitionsRequest { topics, timeout_ms: kafka.timeout_ms(), validate_only };
        let answer = kafka.call::<CreatePartitions>(To::Controller, &request)?;
        let response = answer.read()?;
        let results = response.results.iter();
        Ok(results.map(|r| TopicResult::new(&r.name, r.error_code, r.error_message.as_deref(), ())).collect())
    })
}
