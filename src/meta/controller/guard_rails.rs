//! The controller's checks of new topics and of registrations against the [guard rails](crate::guard_rails).

use super::ControllerContext;
use super::command::{NewTopic, Refusal, Registration};
use crate::guard_rails::violation;
use crate::{MetadataRecord, Overrides, ResourceType};
use kq_base::collections::CollectMap;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_config::guard_rails::is_protected;

/// Checks a client's new topic. What is invalid anyway passes, so that it gets Kafka's error.
pub(super) fn check_new_topic(cx: &ControllerContext, topic: &NewTopic) -> Result<(), Refusal> {
    if cx.image().topic(&topic.name).is_some() {
        return Ok(());
    }
    let own: Overrides =
        topic.configs.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect_map();
    if is_protected(&own) {
        cx.image().check_retention_agrees(&topic.name, &own).map_err(violation)?;
    }
    let limits = cx.image().limits_for(cx.settings(), &topic.name);
    if limits.is_off() {
        return Ok(());
    }
    let or_default = |value: i32, default: i32| usize::try_from(if value == -1 { default } else { value }).ok();
    let (partitions, factor) = match topic.assignments.first() {
        Some((_, replicas)) => (Some(topic.assignments.len()), Some(replicas.len())),
        None => (
            or_default(topic.partitions, cx.settings().num_partitions),
            or_default(topic.replication_factor.into(), cx.settings().default_replication_factor),
        ),
    };
    let (Some(partitions), Some(factor @ 1..)) = (partitions, factor) else { return Ok(()) };

    limits
        .check_partitions(partitions)
        .and_then(|()| limits.check_replication_factor(factor))
        .and_then(|()| limits.check_min_isr(cx.image().lowest_min_isr(cx.settings(), &own)))
        .map_err(violation)
}

/// The records that keep a broker's file from shortening the retention of protected topics. They precede its
/// registration, until which it applies no retention to those topics.
pub(super) fn pin_retention(cx: &mut ControllerContext, registration: &Registration) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for (topic, name, value) in cx.image().retention_to_pin(registration.id, &registration.features) {
        let message =
            LogMessage::new("a broker's file would shorten the retention of a protected topic, which keeps its value");
        let message = message
            .field("broker", registration.id)
            .field("topic", &topic)
            .field("setting", &name)
            .field("value", &value);
        cx.log(Level::Warn, message.finish());
        records.push(MetadataRecord::config(ResourceType::Topic, &topic, name, Some(value)));
    }
    records
}
