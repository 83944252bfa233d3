//! Logs and counts the changes in a batch of committed metadata records. Records carry no reasons, so these are derived
//! from the brokers' state, which lets every node log the same lines.

use super::context::NodeState;
use super::metrics::Counters;
use super::security::Caller;
use kq_base::monitoring::change_log::Change;
use kq_base::monitoring::log_message::{LogMessage, list};
use kq_base::types::{NodeId, TopicId};
use kq_config::{group_config, table, topic};
use kq_meta::record::{BrokerRegistrationChangeRecord, ConfigRecord, PartitionChangeRecord};
use kq_meta::{
    ConfigChange, Image, LEADER_UNCHANGED, MetadataRecord, NO_LEADER, PartitionImage, ResourceType, directory,
};
use std::collections::{BTreeMap, BTreeSet};

/// What a record's description needs from the rest of its batch.
#[derive(Default)]
pub(super) struct BatchChanges {
    /// This node is the active controller.
    is_controller: bool,
    registered: BTreeSet<NodeId>,
    unregistered: BTreeSet<NodeId>,
    /// The number of new partitions and their replication factor, for the topics that have not been logged yet.
    new_partitions: BTreeMap<TopicId, (usize, usize)>,
}

impl BatchChanges {
    pub(crate) fn new(records: &[MetadataRecord], is_controller: bool) -> Self {
        let mut batch = BatchChanges { is_controller, ..BatchChanges::default() };
        for record in records {
            match record {
                MetadataRecord::RegisterBroker(r) => batch.registered.extend([r.broker_id]),
                MetadataRecord::UnregisterBroker(r) => batch.unregistered.extend([r.broker_id]),
                MetadataRecord::Partition(r) => {
                    batch.new_partitions.entry(r.topic_id).or_insert((0, r.replicas.len())).0 += 1
                }
                _ => {}
            }
        }
        batch
    }

    /// Reports the record that is replayed next.
    pub(crate) fn report(&mut self, state: &NodeState, counters: &mut Counters, record: &MetadataRecord) {
        let image = &state.image;
        match record {
            MetadataRecord::Topic(r) => {
                let (partitions, factor) = self.new_partitions.remove(&r.topic_id).unwrap_or_default();
                state.log_change(Change::info("topic created", &r.name, ""), |line| {
                    let line = line.field("topic", &r.name).field("id", r.topic_id);
                    line.field("partitions", partitions).field("replication_factor", factor)
                });
            }
            MetadataRecord::Partition(r) => {
                let Some((added, _)) = self.new_partitions.remove(&r.topic_id) else { return };
                let Some(topic) = image.topic_by_id(r.topic_id) else { return };
                let count = topic.partitions.len();
                if (r.partition_id as usize) < count {
                    // A mirrored partition is promoted.
                    return;
                }
                state.log_change(Change::info("partitions added", &topic.name, ""), |line| {
                    line.field("topic", &topic.name).field("from", count).field("to", count + added)
                });
            }
            MetadataRecord::RemoveTopic(r) => {
                let Some(topic) = image.topic_by_id(r.topic_id) else { return };
                state.log_change(Change::info("topic deleted", &topic.name, ""), |line| {
                    line.field("topic", &topic.name).field("id", topic.id).field("partitions", topic.partitions.len())
                });
            }
            MetadataRecord::RegisterBroker(r) => {
                let reason = match image.broker(r.broker_id) {
                    Some(known) if known.epoch == r.broker_epoch => "its defaults were reloaded",
                    Some(_) => "restart",
                    None => "new broker",
                };
                let endpoints = list(r.end_points.iter().map(|at| format!("{}://{}:{}", at.name, at.host, at.port)));
                state.log_change(Change::info("broker registered", &r.broker_id, reason), |line| {
                    line.field("broker", r.broker_id).field("epoch", r.broker_epoch).field("endpoints", endpoints)
                });
            }
            MetadataRecord::UnregisterBroker(r)
                if image.broker(r.broker_id).is_some_and(|b| b.epoch == r.broker_epoch) =>
            {
                state.log_change(Change::info("broker unregistered", &r.broker_id, ""), |line| {
                    line.field("broker", r.broker_id).field("epoch", r.broker_epoch)
                });
            }
            MetadataRecord::FeatureLevel(r) => state.log_change(Change::info("feature changed", &r.name, ""), |line| {
                line.field("feature", &r.name).field("to", r.feature_level)
            }),
            MetadataRecord::BrokerChange(r) => report_broker(state, r),
            MetadataRecord::Config(r) => report_setting(state, r),
            MetadataRecord::PartitionChange(r) => self.report_partition(state, counters, r),
            MetadataRecord::UnregisterBroker(_) | MetadataRecord::ProducerIds(_) | MetadataRecord::ClearElr(_) => {}
            // The audit log covers security changes. A table record is only one field of a change.
            MetadataRecord::Security(_) | MetadataRecord::Table(_) => {}
        }
    }

    fn report_partition(&self, state: &NodeState, counters: &mut Counters, r: &PartitionChangeRecord) {
        let image = &state.image;
        let index = r.partition_id;
        let (Some(topic), Some(old)) = (image.topic_by_id(r.topic_id), image.partition(r.topic_id, index)) else {
            return;
        };
        let name = format!("{}-{index}", topic.name);
        let partition = |line: LogMessage| line.field("topic", &topic.name).field("partition", index);
        let leader = if r.leader == LEADER_UNCHANGED { old.leader } else { r.leader };
        let isr = r.isr.as_ref().unwrap_or(&old.isr);
        if let Some(replicas) = r.replicas.as_ref().filter(|replicas| **replicas != old.replicas) {
            state.log_change(Change::info("replicas changed", &name, "reassignment"), |line| {
                partition(line).field("from", list(&old.replicas)).field("to", list(replicas))
            });
        }
        if leader != old.leader {
            counters.leader_elections += u64::from(self.is_controller && leader != NO_LEADER);
            let reason = match self.removal_reason(image, old, r, old.leader) {
                Some(reason) => reason,
                None if old.leader == NO_LEADER => format!("broker {leader} is available"),
                None if !isr.contains(&old.leader) => {
                    format!("broker {} cannot write its log, or not fast enough", old.leader)
                }
                None if old.replicas.first() == Some(&leader) => "preferred leader election".to_owned(),
                None => format!("broker {} has handed the partition over", old.leader),
            };
            state.log_change(Change::info("leader changed", &name, &reason), |line| {
                partition(line).field("from", old.leader).field("to", leader).field("epoch", old.leader_epoch + 1)
            });
        }
        let isr_fields = |line: LogMessage| partition(line).field("from", list(&old.isr)).field("to", list(isr));
        if let Some(&removed) = old.isr.iter().find(|id| !isr.contains(id)) {
            counters.isr_shrinks += u64::from(leader == state.node);
            let reason = self.removal_reason(image, old, r, removed).unwrap_or_else(|| match removed == old.leader {
                true => format!("broker {removed} cannot write its log, or not fast enough"),
                false => format!(
                    "broker {removed} lags by more than replica.lag.time.max.ms, or its disk is failing or too slow"
                ),
            });
            state.log_change(Change::info("ISR shrunk", &name, &reason), isr_fields);
        }
        if let Some(&added) = isr.iter().find(|id| !old.isr.contains(id)) {
            counters.isr_expansions += u64::from(leader == state.node);
            let reason = format!("broker {added} {}", if added == leader { "is the new leader" } else { "caught up" });
            state.log_change(Change::info("ISR expanded", &name, &reason), isr_fields);
        }
    }

    /// Why the controller takes a leadership or an ISR membership from a broker. `None` if it had no reason of its own.
    fn removal_reason(
        &self,
        image: &Image,
        old: &PartitionImage,
        r: &PartitionChangeRecord,
        id: NodeId,
    ) -> Option<String> {
        if r.leader_recovery_state > 0 {
            return Some("unclean leader election".to_owned());
        }
        let broker = image.broker(id)?;
        let cause = if self.unregistered.contains(&id) {
            "is unregistered"
        } else if self.registered.contains(&id) {
            "restarted"
        } else if broker.shutting_down {
            "is shutting down"
        } else if broker.fenced {
            "is fenced"
        } else if !directory::is_online(old.directory(id), &broker.log_dirs) {
            "has an offline log directory"
        } else if r.replicas.as_ref().is_some_and(|replicas| !replicas.contains(&id)) {
            return Some("reassignment".to_owned());
        } else if image.is_slow_broker(id)
            || image.tables().demotions.get(&id).is_some_and(|it| id == old.leader || it.cause.is_some())
        {
            "is demoted"
        } else {
            return None;
        };
        Some(format!("broker {id} {cause}"))
    }
}

fn report_broker(state: &NodeState, r: &BrokerRegistrationChangeRecord) {
    let Some(old) = state.image.broker(r.broker_id).filter(|old| old.epoch == r.broker_epoch) else { return };
    let (text, reason) = match r.fenced {
        1.. if old.shutting_down => ("broker fenced", "controlled shutdown"),
        1.. => ("broker fenced", "its session ended"),
        ..0 => ("broker unfenced", "it has caught up with the metadata"),
        0 if r.in_controlled_shutdown > 0 => ("broker shutting down", ""),
        0 => return,
    };
    state
        .log_change(Change::info(text, &old.id, reason), |line| line.field("broker", old.id).field("epoch", old.epoch));
}

fn report_setting(state: &NodeState, r: &ConfigRecord<'_>) {
    let Some(resource) = ResourceType::from_code(r.resource_type) else { return };
    let is_secret = match resource {
        ResourceType::Topic => topic::find(&r.name).is_none_or(|setting| setting.sensitive),
        ResourceType::Broker => table::is_sensitive(&r.name),
        ResourceType::Group => group_config::find(&r.name).is_none_or(|setting| setting.sensitive),
        ResourceType::ClientMetrics => false,
    };
    let old = state.image.overrides(resource, &r.resource_name).get(&*r.name).map(String::as_str);
    if old == r.value.as_deref() {
        return;
    }
    let display_value =
        |value: Option<&str>| value.map_or("[default]", |v| if is_secret { "[hidden]" } else { v }).to_owned();
    let (kind, name) = resource_labels(resource, &r.resource_name);
    state.log_change(Change::info("setting changed", &name, ""), |line| {
        let line = line.field("resource", kind).field("name", name).field("setting", &r.name);
        line.field("from", display_value(old)).field("to", display_value(r.value.as_deref()))
    });
}

/// Logs the client whose change of settings is committed.
pub(crate) fn report_setting_author(state: &NodeState, change: &ConfigChange, caller: &Caller, client_id: &str) {
    let (kind, name) = resource_labels(change.resource, &change.name);
    state.log_change(Change::info("setting changed by a client", &name, ""), |line| {
        let settings = list(change.values.iter().map(|(setting, _)| setting));
        let line = line.field("resource", kind).field("name", name).field("settings", settings);
        line.field("client_id", client_id).field("host", &caller.host).field("principal", caller.principal.as_str())
    });
}

/// The type and the name of a resource, as the log has them.
fn resource_labels(resource: ResourceType, name: &str) -> (&'static str, &str) {
    let kind = match resource {
        ResourceType::Topic => "topic",
        ResourceType::Broker => "broker",
        ResourceType::Group => "group",
        ResourceType::ClientMetrics => "client_metrics",
    };
    (kind, if name.is_empty() { "[default]" } else { name })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::Broker;
    use kq_base::types::Uuid;
    use kq_config::{BrokerSettings, parse_properties};
    use std::sync::Arc;

    #[test]
    fn a_changed_setting_is_logged_without_secrets() {
        let (settings, _) = BrokerSettings::load(&parse_properties("node.id=1\n").unwrap()).unwrap();
        let mut broker = Broker::new(Arc::new(settings), Uuid::ZERO, Vec::new(), [1, 2]);
        let set = |resource, name, key: &str, value: &str| {
            MetadataRecord::config(resource, name, key.to_owned(), Some(value.to_owned()))
        };
        for record in [
            set(ResourceType::Topic, "t", "retention.ms", "5"),
            set(ResourceType::Topic, "t", "retention.ms", "5"),
            set(ResourceType::Broker, "1", "listener.name.a.ssl.key.password", "secret"),
            set(ResourceType::Broker, "", "plugin.token", "secret"),
        ] {
            BatchChanges::default().report(&broker.state, &mut broker.counters, &record);
            broker.state.image.apply(&record);
        }
        let lines: Vec<String> = broker.state.changes.get_mut().take(0).into_iter().map(|(_, line)| line).collect();
        let expected = [
            "resource=topic name=t setting=retention.ms from=[default] to=5",
            "resource=broker name=1 setting=listener.name.a.ssl.key.password from=[default] to=[hidden]",
            "resource=broker name=[default] setting=plugin.token from=[default] to=[hidden]",
        ];
        assert_eq!(lines, expected.map(|fields| format!("setting changed {fields}")));
    }
}
