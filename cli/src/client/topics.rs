//! Creates topics that do not exist yet.

use super::{Kafka, To};
use crate::output::failure::Failure;
use kq::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use kq::error::ErrorCode;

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
        // Find the controller.
        self.refresh::<&str>(&[])?;
        let wanted = CreatableTopic {
            name: name.into(),
            num_partitions: partitions,
            replication_factor: replication_factor.unwrap_or(-1),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![wanted], timeout_ms: self.timeout_ms(), validate_only: false };
        let answer = self.call::<CreateTopics>(To::Controller, &request)?;
        for result in &answer.read()?.topics {
            match ErrorCode::from_code(result.error_code) {
                ErrorCode::None | ErrorCode::TopicAlreadyExists => {}
                code => {
                    return Err(Failure::from_error_code(
                        code,
                        format!("topic {name}"),
                        result.error_message.as_deref(),
                    ));
                }
            }
        }
        Ok(())
    }
}
