//! Topics that the broker creates itself: those of the coordinators, and those that it is started with.

use super::continuation::ControllerCall;
use super::{Callback, Cx, NodeState};
use kq_base::event::Level;
use kq_base::types::Millis;
use kq_group::OFFSETS_TOPIC;
use kq_meta::{Command, DryRun, NewTopic};
use kq_share::SHARE_STATE_TOPIC;
use kq_txn::STATE_TOPIC;

/// The longest wait for a topic that is created automatically. It is short, because the client may also use existing topics.
pub(crate) const CREATION_MS: Millis = 2_000;

/// Creates a coordinator's topic. `operation` continues whatever the result.
pub(crate) fn create_internal_topic(cx: &mut Cx<'_, '_>, mut topic: NewTopic, operation: Callback<()>) {
    let brokers = internal_replication_factor(cx.state, topic.replication_factor);
    if brokers < topic.replication_factor {
        let name = &topic.name;
        let factor = topic.replication_factor;
        let message = format!(
            "creating {name} with replication factor {brokers} instead of {factor}, because no more brokers are \
             registered"
        );
        cx.log(Level::Warn, message);
        topic.replication_factor = brokers;
    }
    let command = Command::CreateTopics { topics: vec![topic], dry_run: DryRun::No };
    cx.send_first_use(command, ControllerCall::InternalTopic(operation));
}

/// The `configured` replication factor, unless `internal.topics.allow.fewer.replicas` lowers it.
pub(crate) fn internal_replication_factor(state: &NodeState, configured: i16) -> i16 {
    if state.settings.allows_fewer_replicas { configured.min(registered_brokers(state)) } else { configured }
}

/// Why a coordinator's topic that does not exist yet could not be created now.
pub(crate) fn internal_topic_problem(state: &NodeState) -> Option<String> {
    let settings = &state.settings;
    if !settings.cluster.roles.broker || state.settings.allows_fewer_replicas {
        return None;
    }
    let brokers = registered_brokers(state);
    let topics = [
        (OFFSETS_TOPIC, "offsets.topic", settings.groups.offsets_topic_replication_factor),
        (STATE_TOPIC, "transaction.state.log", settings.transactions.state_log_replication_factor),
        (SHARE_STATE_TOPIC, "share.coordinator.state.topic", settings.share.state_topic_replication_factor),
    ];
    let (name, prefix, factor) =
        topics.into_iter().find(|(name, _, factor)| brokers < *factor && state.image.topic(name).is_none())?;
    Some(format!(
        "{name} cannot be created: {prefix}.replication.factor is {factor}, but the number of brokers is {brokers} \
         (hint: start more brokers, or lower the setting)"
    ))
}

/// Drops the `topics` that exist, and asks the controller to create the rest.
pub(crate) fn create_missing_topics(cx: &mut Cx<'_, '_>, topics: &mut Vec<NewTopic>) {
    topics.retain(|topic| cx.image.topic(&topic.name).is_none());
    if !topics.is_empty() {
        let command = Command::CreateTopics { topics: topics.clone(), dry_run: DryRun::No };
        cx.send_to_controller(command, ControllerCall::MissingTopics);
    }
}

/// Includes fenced brokers, because the controller places replicas on them too.
fn registered_brokers(state: &NodeState) -> i16 {
    i16::try_from(state.image.brokers().count()).unwrap_or(i16::MAX).max(1)
}
