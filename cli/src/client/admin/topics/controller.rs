//! Sends a change of topics to the controller, and retries while the controller changes.

use crate::admin::security_changes::missing_result;
use crate::connection::{Kafka, Outcomes, check};
use kq::client::{Verdict, verdict};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_meta::Refusal;
use std::collections::BTreeMap;

/// The controller's result for one topic.
pub(super) struct TopicResult<T = ()> {
    pub name: String,
    pub code: ErrorCode,
    /// Empty if the controller sent none.
    pub message: String,
    pub details: T,
}

impl<T> TopicResult<T> {
    pub(crate) fn new(name: &str, code: i16, message: Option<&str>, details: T) -> Self {
        let message = message.unwrap_or_default().to_owned();
        TopicResult { name: name.to_owned(), code: ErrorCode::from_code(code), message, details }
    }

    pub(crate) fn is_missing(&self) -> bool {
        matches!(self.code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
    }
}

/// Calls `send` for the topics, and again for those that reached a former controller.
pub(super) fn change_topics<T>(
    kafka: &mut Kafka,
    mut pending: Vec<String>,
    mut send: impl FnMut(&mut Kafka, &[String]) -> Result<Vec<TopicResult<T>>, Failure>,
) -> Result<Vec<TopicResult<T>>, Failure> {
    let is_misrouted = |result: &TopicResult<T>| !result.is_missing() && verdict(result.code) == Verdict::Elsewhere;
    let mut done = Vec::new();
    let mut retry = kafka.retry();
    while !pending.is_empty() {
        // Find the controller.
        kafka.refresh::<&str>(&[])?;
        let results = send(kafka, &pending)?;
        if results.is_empty() {
            return Err(Failure::new(
                "BAD_ANSWER",
                format!("topic {}: missing from the broker's response", pending[0]),
            ));
        }
        let retries = results.iter().any(is_misrouted)
            && retry.pause("no active controller accepts the change (hint: see `kq cluster health`)");
        pending.clear();
        for result in results {
            if retries && is_misrouted(&result) {
                pending.push(result.name);
            } else {
                done.push(result);
            }
        }
    }
    Ok(done)
}

pub(super) fn first_error<T>(results: Vec<TopicResult<T>>) -> Option<Refusal> {
    results.into_iter().find(|result| !result.code.is_none()).map(|result| Refusal::new(result.code, result.message))
}

/// The results in the order of `names`.
pub(super) fn outcomes<'a, T>(names: impl Iterator<Item = &'a str>, results: &[TopicResult<T>]) -> Outcomes {
    let results: BTreeMap<&str, _> = results.iter().map(|result| (result.name.as_str(), result)).collect_map();
    let outcome = |name| {
        let subject = format!("topic {name}");
        let result = results.get(name).ok_or_else(|| missing_result(&subject))?;
        check(result.code.code(), subject, Some(&result.message))
    };
    names.map(outcome).collect()
}
