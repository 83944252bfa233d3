//! The card on a topic's page that shows what the section `storage` of `kq topic describe` does.

use kq_client::admin::topics::describe::TopicDescription;
use kq_client::connection::Kafka;
use kq_client::procedures::retention::storage::describe_storage;
use minijinja::{Value, context};

/// The variable `storage` of `topic_storage.html`. `described` holds the page's topic.
pub(super) fn card(kafka: &mut Kafka, described: &[TopicDescription]) -> Option<Value> {
    let mut failures = Vec::new();
    let storage = describe_storage(kafka, described, &mut failures).pop()?;
    let warning = failures.pop().map(|failure| failure.message);
    Some(context! { warning, bytes => storage.leader_bytes, oldest => storage.oldest_ms, cleanup => storage.cleanup })
}
