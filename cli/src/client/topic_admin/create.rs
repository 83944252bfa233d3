//! Creates topics, and retries while the controller changes.

use super::select::sort_as_named;
use crate::client::{Kafka, To};
use crate::failure::Failure;
use kq::api::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest,
};
use kq::client::{Verdict, verdict};
use kq::error::ErrorCode;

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

/// The result for one topic.
pub struct Row {
    pub topic: String,
    pub id: Option<String>,
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    pub result: String,
}

/// Creates the topics. Returns the rows in the order of their names, and the failures.
pub fn create(kafka: &mut Kafka, new: &NewTopics<'_>) -> Result<(Vec<Row>, Vec<Failure>), Failure> {
    let (assignments, configs) = (new.assignments, new.configs);
    let topic = |name: &'_ String| CreatableTopic {
        name: name.clone().into(),
        num_partitions: new.partitions.filter(|_| assignments.is_empty()).unwrap_or(-1),
        replication_factor: new.replication_factor.filter(|_| assignments.is_empty()).unwrap_or(-1),
        assignments: assignments.to_vec(),
        configs: configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) })
            .collect(),
    };
    kafka.refresh::<&str>(&[])?;
    let mut retry = kafka.retry();
    loop {
        let request = CreateTopicsRequest {
            topics: new.names.iter().map(topic).collect(),
            timeout_ms: kafka.timeout_ms(),
            validate_only: new.dry_run,
        };
        let answer = kafka.call::<CreateTopics>(To::Controller, &request)?;
        let response = answer.read()?;
        let moved = |code: i16| verdict(ErrorCode::from_code(code)) == Verdict::Elsewhere;
        if response.topics.iter().any(|topic| moved(topic.error_code)) && kafka.pause(&mut retry) {
            kafka.refresh::<&str>(&[])?;
            continue;
        }
        let (mut rows, mut failures) = (Vec::new(), Vec::new());
        for topic in &response.topics {
            let code = ErrorCode::from_code(topic.error_code);
            let fine = code == ErrorCode::TopicAlreadyExists && new.if_not_exists;
            let result = match code {
                ErrorCode::None if new.dry_run => "valid",
                ErrorCode::None => "created",
                ErrorCode::TopicAlreadyExists if fine => "exists",
                code => code.name(),
            };
            if !code.is_none() && !fine {
                let mut failure =
                    Failure::from_error_code(code, format!("topic {}", topic.name), topic.error_message.as_deref());
                if code == ErrorCode::TopicAlreadyExists {
                    failure = failure.hint("add --if-not-exists to ignore existing topics");
                }
                failures.push(failure);
            }
            rows.push(Row {
                topic: topic.name.to_string(),
                id: Some(topic.topic_id.to_text()).filter(|_| !topic.topic_id.is_zero()),
                partitions: Some(topic.num_partitions).filter(|&n| n >= 0),
                replication_factor: Some(topic.replication_factor).filter(|&n| n >= 0),
                result: result.to_string(),
            });
        }
        sort_as_named(&mut rows, new.names, |row| &row.topic);
        return Ok((rows, failures));
    }
}
