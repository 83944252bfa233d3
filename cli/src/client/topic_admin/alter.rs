//! Changes a topic's settings and partition count.

use crate::client::configs::{Change, Entity, ValidateOnly};
use crate::client::{Kafka, To};
use crate::failure::Failure;
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::error::ErrorCode;

/// Applies the config changes, then raises the partition count to `partitions` or by `add_partitions`.
pub fn alter(
    kafka: &mut Kafka,
    name: &str,
    changes: &[(Change, String, Option<String>)],
    partitions: Option<i32>,
    add_partitions: Option<i32>,
    dry_run: bool,
) -> Result<(), Failure> {
    if !changes.is_empty() {
        let validate = if dry_run { ValidateOnly::Yes } else { ValidateOnly::No };
        kafka.alter_configs(&Entity::Topic(name.to_string()), changes, validate)?;
    }
    let now = kafka.cluster.topics.get(name).map_or(0, |topic| topic.partitions.len());
    let now = i32::try_from(now).unwrap_or(i32::MAX);
    let Some(count) = partitions.or(add_partitions.map(|add| now.saturating_add(add))) else { return Ok(()) };
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: name.into(), count, assignments: None }],
        timeout_ms: kafka.timeout_ms(),
        validate_only: dry_run,
    };
    let answer = kafka.call::<CreatePartitions>(To::Controller, &request)?;
    for result in &answer.read()?.results {
        let code = ErrorCode::from_code(result.error_code);
        if !code.is_none() {
            return Err(Failure::from_error_code(code, format!("topic {name}"), result.error_message.as_deref()));
        }
    }
    // Wait until the new partitions appear in the metadata.
    let mut retry = kafka.retry();
    let wanted = usize::try_from(count).unwrap_or(0);
    while !dry_run && kafka.cluster.topics.get(name).is_none_or(|topic| topic.partitions.len() < wanted) {
        if !kafka.pause(&mut retry) {
            return Err(Failure::timed_out(format!("topic {name}: the new partitions did not appear")));
        }
        kafka.refresh(&[name])?;
    }
    kafka.require_topics(&[name])
}
