//! Creates topics.

use super::controller::{TopicResult, change_topics, first_error, outcomes};
use super::min_isr::{MIN_ISR, registered_brokers, spare_replica_warning};
use super::select::sort_as_named;
use crate::connection::{Kafka, Outcomes, To};
use kq::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest,
};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, TopicId};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::{Reporter, Silent};
use kq_meta::Refusal;
use std::collections::BTreeMap;

/// Topics to create, all with the same layout and settings.
pub struct NewTopics<'a> {
    pub names: &'a [String],
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    /// If not empty, replaces `partitions` and `replication_factor`.
    pub assignments: &'a [CreatableReplicaAssignment],
    pub configs: &'a [(&'a str, &'a str)],
    pub if_not_exists: bool,
    pub dry_run: bool,
}

/// The outcome of a request to create a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    Created,
    Exists,
    /// The broker has accepted a dry run.
    Valid,
    Failed(ErrorCode),
}

impl Creation {
    pub fn name(self) -> &'static str {
        match self {
            Creation::Created => "created",
            Creation::Exists => "exists",
            Creation::Valid => "valid",
            Creation::Failed(code) => code.name(),
        }
    }
}

/// The result for one topic.
pub struct Row {
    pub topic: String,
    pub id: Option<String>,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub result: Creation,
    /// Set if the new topic cannot spare one replica.
    pub warning: Option<String>,
}

/// Creates the topics. Returns the rows in the order of their names, and the failures.
pub fn create(kafka: &mut Kafka, new: &NewTopics<'_>) -> Result<(Vec<Row>, Vec<Failure>), Failure> {
    let assignments = new.assignments;
    let configs = new.configs;
    let template = CreatableTopic {
        name: "".into(),
        num_partitions: new.partitions.filter(|_| assignments.is_empty()).unwrap_or(-1),
        replication_factor: new.replication_factor.filter(|_| assignments.is_empty()).unwrap_or(-1),
        assignments: assignments.to_vec(),
        configs: configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) })
            .collect(),
    };
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    let topics = new.names.iter().map(|name| CreatableTopic { name: name.as_str().into(), ..template.clone() });
    for topic in create_topics(kafka, &topics.collect::<Vec<_>>(), new.dry_run)? {
        let TopicResult { name, code, message, details: Created { id, partitions, replication_factor, warning } } =
            topic;
        let result = match code {
            ErrorCode::None if new.dry_run => Creation::Valid,
            ErrorCode::None => Creation::Created,
            ErrorCode::TopicAlreadyExists if new.if_not_exists => Creation::Exists,
            code => {
                let mut failure = Failure::from_error_code(code, format!("topic {name}"), Some(message.as_str()));
                if code == ErrorCode::TopicAlreadyExists {
                    failure = failure.hint("add --if-not-exists to ignore existing topics");
                }
                failures.push(failure);
                Creation::Failed(code)
            }
        };
        rows.push(Row {
            topic: name,
            id: Some(id.to_text()).filter(|_| !id.is_zero()),
            partitions: Some(partitions).filter(|&n| n >= 0),
            replication_factor: Some(replication_factor).filter(|&n| n >= 0),
            result,
            warning,
        });
    }
    sort_as_named(&mut rows, new.names, |row| &row.topic);
    Ok((rows, failures))
}

/// The controller's description of a new topic.
struct Created {
    id: TopicId,
    partitions: i32,
    replication_factor: i16,
    warning: Option<String>,
}

fn create_topics(
    kafka: &mut Kafka,
    topics: &[CreatableTopic<'_>],
    validate_only: bool,
) -> Result<Vec<TopicResult<Created>>, Failure> {
    let by_name: BTreeMap<&str, _> = topics.iter().map(|topic| (&*topic.name, topic)).collect_map();
    change_topics(kafka, topics.iter().map(|topic| topic.name.to_string()).collect(), |kafka, pending| {
        let topics = pending.iter().filter_map(|name| by_name.get(name.as_str()).copied()).cloned();
        let request = CreateTopicsRequest { topics: topics.collect(), timeout_ms: kafka.timeout_ms(), validate_only };
        let answer = kafka.call::<CreateTopics>(To::Controller, &request)?;
        let response = answer.read()?;
        let mut brokers = None;
        let results = response.topics.iter().map(|topic| {
            let setting = topic.configs.iter().flatten().find(|config| config.name == MIN_ISR);
            let min_isr = setting.and_then(|config| config.value.as_deref()?.parse::<usize>().ok()).unwrap_or(1);
            let factor = usize::try_from(topic.replication_factor).unwrap_or(1);
            let created = Created {
                id: topic.topic_id,
                partitions: topic.num_partitions,
                replication_factor: topic.replication_factor,
                warning: spare_replica_warning(&topic.name, factor, min_isr, || {
                    *brokers.get_or_insert_with(|| registered_brokers(kafka))
                }),
            };
            TopicResult::new(&topic.name, topic.error_code, topic.error_message.as_deref(), created)
        });
        Ok(results.collect())
    })
}

/// Creates a topic unless it exists. Without a replication factor, the broker's default applies. Use
/// [`Kafka::await_topics`] to wait until the topic is usable.
///
/// # Errors
/// If the broker rejects the request or is unreachable.
pub fn ensure_topic(
    kafka: &mut Kafka,
    name: &str,
    partitions: i32,
    replication_factor: Option<i16>,
) -> Result<(), Failure> {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: replication_factor.unwrap_or(-1),
        ..Default::default()
    };
    match create_topic(kafka, &topic)? {
        Some(error) if error.code != ErrorCode::TopicAlreadyExists => {
            Err(Failure::from_error_code(error.code, format!("topic {name}"), Some(error.message.as_str())))
        }
        _ => Ok(()),
    }
}

/// Creates a topic. Returns the controller's error, if there is one.
///
/// # Errors
/// See [`Kafka::call`].
pub fn create_topic(kafka: &mut Kafka, topic: &CreatableTopic<'_>) -> Result<Option<Refusal>, Failure> {
    create_topic_and_warn(kafka, &Silent, topic)
}

/// Like [`create_topic`], and warns if the topic cannot spare one replica.
///
/// # Errors
/// See [`Kafka::call`].
pub fn create_topic_and_warn(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    topic: &CreatableTopic<'_>,
) -> Result<Option<Refusal>, Failure> {
    let results = create_topics(kafka, std::slice::from_ref(topic), false)?;
    for warning in results.iter().filter_map(|result| result.details.warning.as_deref()) {
        reporter.warn(warning);
    }
    Ok(first_error(results))
}

/// Creates different topics with one request.
///
/// # Errors
/// See [`Kafka::call`].
pub(crate) fn create_many_topics(
    kafka: &mut Kafka,
    topics: &[CreatableTopic<'_>],
    validate_only: bool,
) -> Result<Outcomes, Failure> {
    Ok(outcomes(topics.iter().map(|topic| &*topic.name), &create_topics(kafka, topics, validate_only)?))
}
