//! Creates the missing repartition and changelog topics of a topology, with the rights of a member.

use super::{CONTROLLER_WAIT_MS, Sender, StreamsGroupHeartbeat, TopicInfo};
use crate::api::Api;
use crate::broker::{Access, Broker, Callback, map};
use kq_base::types::ErrorCode;
use kq_group::streams::summarize;
use kq_meta::{Command, Created, DryRun, NewTopic, Refusal, Reply};
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;

/// Maximum length of the reason for one topic's failure, which may quote the client's configs.
const REASON_CHARS_MAX: usize = 500;

/// `operation` gets the text for the member's status if a topic cannot be created.
pub(super) fn create(
    broker: &mut Broker,
    sender: &Sender,
    mut missing: Vec<TopicInfo<'static>>,
    operation: Callback<Option<String>>,
    out: &mut Vec<Effect<'_>>,
) {
    missing.retain(|topic| broker.state.image.topic(&topic.name).is_none());
    if missing.is_empty() {
        return operation.complete(broker, None, out);
    }
    if let Err(denial) = authorize(broker, sender, &missing) {
        return operation.complete(broker, Some(denial), out);
    }
    // Use this broker's default, because a dedicated controller may not have it configured.
    let default_factor = i16::try_from(broker.state.settings.default_replication_factor).unwrap_or(i16::MAX);
    let topics = missing.into_iter().map(|topic| new_topic(topic, default_factor)).collect();
    let operation = map(operation, |reply: Option<Reply>| match reply {
        Some(Reply::Topics(results)) => describe_failures(results),
        Some(Reply::Refused(refusal)) => Some(format!("Creation failed: {}", refusal.message)),
        _ => Some("The controller has not answered yet.".to_owned()),
    });
    let deadline = broker.state.now.saturating_add(CONTROLLER_WAIT_MS);
    broker.send_to_controller(deadline, Command::CreateTopics { topics, dry_run: DryRun::No }, operation, out);
}

/// As in Kafka, no topic is created unless all may be.
fn authorize(broker: &Broker, sender: &Sender, topics: &[TopicInfo<'_>]) -> Result<(), String> {
    let access = Access::new(&broker.state, &sender.caller).for_request(StreamsGroupHeartbeat::NAME, sender.listener);
    if access.permits_cluster(Operation::Create) {
        return Ok(());
    }
    let names = topics.iter().map(|topic| &*topic.name);
    let denied: Vec<&str> = names.filter(|name| !access.allows(Operation::Create, ResourceKind::Topic, name)).collect();
    if denied.is_empty() { Ok(()) } else { Err(format!("Unauthorized to CREATE on topics {}.", summarize(denied))) }
}

fn new_topic(topic: TopicInfo<'_>, default_factor: i16) -> NewTopic {
    let configs = topic.topic_configs.into_iter();
    NewTopic {
        name: topic.name.into_owned(),
        partitions: topic.partitions,
        replication_factor: if topic.replication_factor > 0 { topic.replication_factor } else { default_factor },
        assignments: Vec::new(),
        configs: configs.map(|config| (config.key.into_owned(), Some(config.value.into_owned()))).collect(),
    }
}

fn describe_failures(results: Vec<(String, Result<Created, Refusal>)>) -> Option<String> {
    let failures = summarize(results.into_iter().filter_map(|(name, result)| {
        // Another member's heartbeat may have created the topic.
        let reason = result.err().filter(|refusal| refusal.code != ErrorCode::TopicAlreadyExists)?.message;
        Some(format!("{name} ({reason:.REASON_CHARS_MAX$})"))
    }));
    (!failures.is_empty()).then(|| format!("Creation failed: {failures}."))
}
