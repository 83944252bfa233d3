//! Deletes topics.
//!
//! The first request has the topics' names, which brokers write to their audit logs. A repeated request has their ids,
//! because another client may have created a topic with the same name since the first one took effect.

use super::controller::{TopicResult, change_topics, first_error, outcomes};
use super::select::sort_as_named;
use crate::admin::guard_rails::broker_values;
use crate::connection::{DISCONNECTED, Kafka, Outcomes, To};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, TopicId};
use kq_cli_base::failure::Failure;
use kq_meta::Refusal;
use std::collections::BTreeMap;

/// The outcome of a request to delete a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    Deleted,
    Absent,
    /// A dry run has found the topic.
    Exists,
    Failed(ErrorCode),
}

impl Deletion {
    pub fn name(self) -> &'static str {
        match self {
            Deletion::Deleted => "deleted",
            Deletion::Absent => "absent",
            Deletion::Exists => "exists",
            Deletion::Failed(code) => code.name(),
        }
    }
}

/// The result for one topic.
pub struct Row {
    pub topic: String,
    pub result: Deletion,
}

/// Deletes the topics, whose metadata must be cached. Returns the rows in the order of their names, and the failures.
pub fn delete(kafka: &mut Kafka, names: &[String], if_exists: bool) -> Result<(Vec<Row>, Vec<Failure>), Failure> {
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for TopicResult { name, code, message, .. } in delete_all(kafka, names)? {
        let result = match code {
            ErrorCode::None => Deletion::Deleted,
            ErrorCode::UnknownTopicOrPartition if if_exists => Deletion::Absent,
            code => {
                failures.push(match code {
                    ErrorCode::PolicyViolation => {
                        Failure::from_error_code(code, format!("topic {name}"), Some(&message))
                    }
                    _ => delete_failure(code, &name),
                });
                Deletion::Failed(code)
            }
        };
        rows.push(Row { topic: name, result });
    }
    sort_as_named(&mut rows, names, |row| &row.topic);
    Ok((rows, failures))
}

/// Deletes topics whose metadata is cached. Returns the controller's first error, if there is one.
///
/// # Errors
/// See [`Kafka::call`].
pub fn delete_topics(kafka: &mut Kafka, names: &[String]) -> Result<Option<Refusal>, Failure> {
    delete_all(kafka, names).map(first_error)
}

/// Deletes exactly these topics, and none that has taken the name of one. Before Kafka 2.8 the ids are zero, and
/// the names are sent. A topic that is already gone counts as deleted.
///
/// # Errors
/// See [`Kafka::call`].
pub(crate) fn delete_topics_by_id(kafka: &mut Kafka, topics: &[(&str, TopicId)]) -> Result<Outcomes, Failure> {
    let ids: BTreeMap<&str, TopicId> = topics.iter().copied().filter(|(_, id)| !id.is_zero()).collect_map();
    let names = || topics.iter().map(|(name, _)| *name);
    let mut results = change_topics(kafka, names().map(str::to_owned).collect(), |kafka, pending| {
        let ids: Option<Vec<TopicId>> = pending.iter().map(|name| ids.get(name.as_str()).copied()).collect();
        send(kafka, pending, ids.as_deref())
    })?;
    results.iter_mut().filter(|result| result.is_missing()).for_each(|result| result.code = ErrorCode::None);
    Ok(outcomes(names(), &results))
}

fn delete_all(kafka: &mut Kafka, names: &[String]) -> Result<Vec<TopicResult>, Failure> {
    let mut is_repeat = false;
    let mut results = change_topics(kafka, names.to_vec(), |kafka, pending| {
        // Brokers before Kafka 2.8 have no topic ids, and a principal may delete a topic that it cannot describe.
        let id = |name: &String| kafka.topic(name).ok().map(|topic| topic.id).filter(|id| !id.is_zero());
        let ids: Option<Vec<TopicId>> = pending.iter().map(id).collect();
        if !std::mem::replace(&mut is_repeat, true) || ids.is_none() {
            // `Kafka::call` repeats a request only if the connection was open already.
            kafka.drop_link(To::Controller);
            match send(kafka, pending, None) {
                Err(failure) if failure.code == DISCONNECTED && ids.is_some() => {}
                result => return result,
            }
        }
        send(kafka, pending, ids.as_deref())
    })?;
    // If the first response was lost, the repeated request finds the topic already deleted.
    for result in &mut results {
        if result.is_missing() && kafka.topic(&result.name).is_ok() {
            result.code = ErrorCode::None;
        }
    }
    Ok(results)
}

/// Sends one request: with `ids`, which correspond to `names`, or else with the names.
fn send(kafka: &mut Kafka, names: &[String], ids: Option<&[TopicId]>) -> Result<Vec<TopicResult>, Failure> {
    let mut request = DeleteTopicsRequest { timeout_ms: kafka.timeout_ms(), ..Default::default() };
    if let Some(ids) = ids {
        request.topics.extend(ids.iter().map(|id| DeleteTopicState { name: None, topic_id: *id }));
    } else {
        for name in names {
            request.topics.push(DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() });
            request.topic_names.push(name.as_str().into());
        }
    }
    let names_by_id: BTreeMap<&TopicId, &String> = ids.unwrap_or_default().iter().zip(names).collect_map();
    let answer = kafka.call::<DeleteTopics>(To::Controller, &request)?;
    let response = answer.read()?;
    let results = response.responses.iter().map(|result| {
        let name = names_by_id.get(&result.topic_id).map(|name| name.as_str()).or(result.name.as_deref());
        TopicResult::new(name.unwrap_or_default(), result.error_code, result.error_message.as_deref(), ())
    });
    Ok(results.collect())
}

/// What the cluster loses with an internal topic, beyond its records.
pub fn internal_loss(topic: &str) -> Option<String> {
    let lost = match topic {
        kq_group::OFFSETS_TOPIC => {
            "the committed offsets of every group, so consumers restart at auto.offset.reset and skip or repeat records"
        }
        kq_txn::STATE_TOPIC => "the state of every transaction, so open ones hang and block read_committed consumers",
        kq_share::SHARE_STATE_TOPIC => {
            "the progress of every share group, so its records are skipped or delivered again"
        }
        _ => return None,
    };
    Some(format!("deleting {topic} loses {lost}"))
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
    broker_values(kafka)
        .get(kq_config::declared!(Broker, "delete.topic.enable"))
        .is_some_and(|value| value.eq_ignore_ascii_case("false"))
}
