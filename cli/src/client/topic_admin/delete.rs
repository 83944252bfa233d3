//! Deletes topics, and retries while the controller changes.

use super::select::sort_as_named;
use crate::client::configs::{Documented, Entity};
use crate::client::{Kafka, To};
use crate::failure::Failure;
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq::client::{Verdict, verdict};
use kq::error::ErrorCode;
use std::collections::BTreeSet;

/// The result for one topic.
pub struct Row {
    pub topic: String,
    pub result: &'static str,
}

/// Deletes the topics. `existed` lists those that were in the metadata beforehand.
pub fn delete(
    kafka: &mut Kafka,
    names: &[String],
    existed: &[&String],
    if_exists: bool,
) -> Result<(Vec<Row>, Vec<Failure>), Failure> {
    let mut retry = kafka.retry();
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    let mut open = names.to_vec();
    let existed: BTreeSet<&String> = existed.iter().copied().collect();
    while !open.is_empty() {
        let request = DeleteTopicsRequest {
            topics: open
                .iter()
                .map(|name| DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() })
                .collect(),
            topic_names: open.iter().map(|name| name.as_str().into()).collect(),
            timeout_ms: kafka.timeout_ms(),
        };
        let answer = kafka.call::<DeleteTopics>(To::Controller, &request)?;
        let response = answer.read()?;
        let mut again = Vec::new();
        for result in &response.responses {
            let name = result.name.as_deref().unwrap_or_default().to_string();
            let code = match ErrorCode::from_code(result.error_code) {
                // If the controller fails over before responding, the retry finds the topic already deleted.
                ErrorCode::UnknownTopicOrPartition if existed.contains(&name) => ErrorCode::None,
                code => code,
            };
            let missing = code == ErrorCode::UnknownTopicOrPartition;
            if !missing && verdict(code) == Verdict::Elsewhere && kafka.pause(&mut retry) {
                again.push(name);
                continue;
            }
            let fine = code.is_none() || (missing && if_exists);
            if !fine {
                failures.push(delete_failure(code, &name));
            }
            let result = match code {
                ErrorCode::None => "deleted",
                _ if fine => "absent",
                code => code.name(),
            };
            rows.push(Row { topic: name, result });
        }
        if !again.is_empty() {
            kafka.refresh::<&str>(&[])?;
        }
        open = again;
    }
    sort_as_named(&mut rows, names, |row| &row.topic);
    Ok((rows, failures))
}

/// Returns the failure for a topic that cannot be deleted.
pub fn delete_failure(code: ErrorCode, topic: &str) -> Failure {
    let failure = Failure::from_error_code(code, format!("topic {topic}"), None);
    if code == ErrorCode::UnknownTopicOrPartition {
        failure.hint("add --if-exists to ignore missing topics")
    } else {
        failure
    }
}

/// Whether the first broker has `delete.topic.enable=false`. Returns false if its settings cannot be read.
pub fn is_deletion_disabled(kafka: &mut Kafka) -> bool {
    let brokers: Vec<Entity> = kafka.cluster.brokers.keys().take(1).map(|id| Entity::Broker(*id)).collect();
    let mut settings = kafka.describe_configs(&brokers, Documented::No).into_iter().flatten().flatten().flatten();
    settings.any(|setting| {
        setting.name == "delete.topic.enable" && setting.value.is_some_and(|value| value.eq_ignore_ascii_case("false"))
    })
}
