//! Points out a topic that did not exist, because its name may be mistyped.

use crate::client::connection::Kafka;
use crate::client::records::producer::config::ProducerConfig;
use crate::client::records::producer::sender::Sender;
use crate::failure::Failure;
use crate::output::Ui;
use kq::error::ErrorCode;

/// Like [`Sender::new`], which lets the broker create a missing topic.
pub(super) fn open_sender(ui: &Ui, kafka: &mut Kafka, topic: &str, config: ProducerConfig) -> Result<Sender, Failure> {
    kafka.refresh(&[topic])?;
    if kafka.cluster.topics.get(topic).is_none_or(|known| known.error != ErrorCode::UnknownTopicOrPartition) {
        return Sender::new(kafka, topic, config);
    }

    kafka.refresh_all()?;
    let similar = similar_name(topic, kafka.cluster.topics.keys()).map(|name| format!("did you mean {name}?"));
    let sender = Sender::new(kafka, topic, config).map_err(|failure| match &similar {
        Some(question) => failure.and_hint(question),
        None => failure,
    })?;
    let question = similar.map(|question| format!("; {question}")).unwrap_or_default();
    ui.warn(format!("topic {topic} is new: the broker has just created it{question}"));
    Ok(sender)
}

fn similar_name<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> Option<&'a String> {
    let name = name.to_lowercase();
    let (edits, nearest) = known.map(|other| (strsim::osa_distance(&name, &other.to_lowercase()), other)).min()?;
    (edits <= 1 + name.len() / 5).then_some(nearest)
}
