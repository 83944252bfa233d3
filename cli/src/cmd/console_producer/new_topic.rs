//! Asks about or points out a topic that did not exist, because its name may be mistyped.

use crate::output::Ui;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, LossKind};
use kq_client::admin::topics::select::{likely_typo, suggest_topic};
use kq_client::connection::Kafka;
use kq_client::records::producer::config::ProducerConfig;
use kq_client::records::producer::sender::Sender;

/// Like [`Sender::new`], which lets the broker create a missing topic.
pub(super) fn open_sender(
    ui: &Ui,
    kafka: &mut Kafka,
    topic: &str,
    config: ProducerConfig,
    yes: bool,
) -> Result<Sender, Failure> {
    kafka.refresh(&[topic])?;
    if kafka.cluster.topics.get(topic).is_none_or(|known| known.error != ErrorCode::UnknownTopicOrPartition) {
        return Sender::new(kafka, topic, config);
    }

    let similar = suggest_topic(kafka, topic)?;
    ui.accept(likely_typo(topic, kafka.cluster.topics.keys()), &Consent::default().with(LossKind::Doubt, yes))?;
    kafka.reset_deadline();
    let sender = Sender::new(kafka, topic, config).map_err(|failure| match &similar {
        Some(question) => failure.and_hint(question),
        None => failure,
    })?;
    let question = similar.map(|question| format!("; {question}")).unwrap_or_default();
    ui.warn(format!("topic {topic} is new: the broker has just created it{question}"));
    Ok(sender)
}
