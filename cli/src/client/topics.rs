//! Creates and deletes topics, and adds partitions to them.

use super::{Kafka, To};
use crate::failure::Failure;
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::api::delete_topics::{DeleteTopicState, DeleteTopics, DeleteTopicsRequest};
use kq::error::ErrorCode;
use kq::meta::Refusal;
use std::collections::BTreeSet;

/// The controller's error for each topic that it did not change. A message is empty if the controller sent none.
type TopicErrors = Vec<(String, Refusal)>;

impl Kafka {
    /// Creates a topic unless it exists. Without a replication factor, the broker's default applies. Use
    /// [`Kafka::await_topics`] to wait until the topic is usable.
    ///
    /// # Errors
    /// If the broker rejects the request or is unreachable.
    pub fn ensure_topic(
        &mut self,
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
        match self.create_topic(&topic)? {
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
    pub fn create_topic(&mut self, topic: &CreatableTopic<'_>) -> Result<Option<Refusal>, Failure> {
        self.change_topics(vec![topic.name.to_string()], |kafka, _| {
            let request = CreateTopicsRequest {
                topics: vec![topic.clone()],
                timeout_ms: kafka.timeout_ms(),
                validate_only: false,
            };
            let answer = kafka.call::<CreateTopics>(To::Controller, &request)?;
            let response = answer.read()?;
            let mut errors = TopicErrors::new();
            for result in &response.topics {
                errors.extend(topic_error(&result.name, result.error_code, result.error_message.as_deref()));
            }
            Ok(errors)
        })
    }

    /// Adds partitions to topics. Returns the controller's first error, if there is one.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn create_partitions(&mut self, topics: &[CreatePartitionsTopic<'_>]) -> Result<Option<Refusal>, Failure> {
        self.change_topics(topics.iter().map(|topic| topic.name.to_string()).collect(), |kafka, pending| {
            let pending: BTreeSet<&str> = pending.iter().map(String::as_str).collect();
            let request = CreatePartitionsRequest {
                topics: topics.iter().filter(|topic| pending.contains(&*topic.name)).cloned().collect(),
                timeout_ms: kafka.timeout_ms(),
                validate_only: false,
            };
            let answer = kafka.call::<CreatePartitions>(To::Controller, &request)?;
            let response = answer.read()?;
            let mut errors = TopicErrors::new();
            for result in &response.results {
                errors.extend(topic_error(&result.name, result.error_code, result.error_message.as_deref()));
            }
            Ok(errors)
        })
    }

    /// Deletes topics. Returns the controller's first error, if there is one.
    ///
    /// # Errors
    /// See [`Kafka::call`].
    pub fn delete_topics(&mut self, names: &[String]) -> Result<Option<Refusal>, Failure> {
        self.change_topics(names.to_vec(), |kafka, pending| {
            let request = DeleteTopicsRequest {
                topics: pending
                    .iter()
                    .map(|name| DeleteTopicState { name: Some(name.as_str().into()), ..Default::default() })
                    .collect(),
                topic_names: pending.iter().map(|name| name.as_str().into()).collect(),
                timeout_ms: kafka.timeout_ms(),
            };
            let answer = kafka.call::<DeleteTopics>(To::Controller, &request)?;
            let response = answer.read()?;
            let mut errors = TopicErrors::new();
            for result in &response.responses {
                let name = result.name.as_deref().unwrap_or_default();
                errors.extend(topic_error(name, result.error_code, result.error_message.as_deref()));
            }
            // If the controller fails over before responding, the retry finds the topic already deleted.
            errors.retain(|(_, error)| error.code != ErrorCode::UnknownTopicOrPartition);
            Ok(errors)
        })
    }

    /// Calls `send` for the `pending` topics, and again for those that reached a former controller.
    fn change_topics(
        &mut self,
        mut pending: Vec<String>,
        send: impl Fn(&mut Kafka, &[String]) -> Result<TopicErrors, Failure>,
    ) -> Result<Option<Refusal>, Failure> {
        let mut first_error = None;
        let mut retry = self.retry();
        while !pending.is_empty() {
            // Find the controller.
            self.refresh::<&str>(&[])?;
            let errors = send(self, &pending)?;
            let is_misrouted = |error: &Refusal| error.code == ErrorCode::NotController;
            let retries = errors.iter().any(|(_, error)| is_misrouted(error)) && self.pause(&mut retry);
            pending.clear();
            for (name, error) in errors {
                if retries && is_misrouted(&error) {
                    pending.push(name);
                } else if first_error.is_none() {
                    first_error = Some(error);
                }
            }
        }
        Ok(first_error)
    }
}

fn topic_error(name: &str, code: i16, message: Option<&str>) -> Option<(String, Refusal)> {
    let code = ErrorCode::from_code(code);
    (!code.is_none()).then(|| (name.to_owned(), Refusal::new(code, message.unwrap_or_default())))
}
