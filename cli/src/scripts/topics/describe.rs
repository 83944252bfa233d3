//! `kafka-topics.sh --describe`: one line per topic and one per partition, with tab-separated fields.

use super::{Options, names, required_topics, values};
use crate::output::Ui;
use crate::scripts::admin::{self, print_fields};
use crate::scripts::configs::name_and_value;
use crate::scripts::java_library::{DEFAULT_CAPACITY, sort_as_hash_map};
use kq::client::{Partition, Topic};
use kq_base::types::{ErrorCode, NodeId, TopicId};
use kq_cli_base::failure::{Failure, unless_denied};
use kq_client::admin::configs::{Bootstrap, Documented, Entity, Setting, Source, describe_configs_at};
use kq_client::admin::eligible::{Eligible, fetch_eligible};
use kq_client::admin::moves::{Reassignment, is_under_replicated, moves_if_supported};
use kq_client::connection::{Kafka, To};
use std::collections::BTreeMap;

pub(super) fn run(ui: &mut Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    let id = options.topic_id.as_deref().map(values::topic_id).transpose()?.filter(|id| !id.is_zero());
    let mut topics = match id {
        Some(id) => topic_with_id(ui, kafka, options, id)?,
        None => required_topics(ui, kafka, options)?,
    };
    // Kafka looks a topic id up with a Metadata request, which does not report eligible leader replicas.
    let eligible = if id.is_some() { BTreeMap::new() } else { fetch_eligible(kafka, &names(&topics))? };
    let capacity = topics.len();
    sort_as_hash_map(&mut topics, capacity, |topic| topic.name.as_str());
    let entities: Vec<Entity> = names(&topics).into_iter().map(Entity::Topic).collect();
    let configs = describe_configs_at(kafka, To::Any, &entities, Documented::No)?;
    let configs = configs.into_iter().collect::<Result<Vec<_>, _>>()?;
    let reassignments = unless_denied(moves_if_supported(kafka))?;
    let has_partition_filter = options.under_replicated_partitions
        || options.unavailable_partitions
        || options.under_min_isr_partitions
        || options.at_min_isr_partitions;

    for (topic, mut entries) in topics.iter().zip(configs) {
        let min_isr = min_isr(&entries);
        sort_as_hash_map(&mut entries, DEFAULT_CAPACITY, |entry| entry.name.as_str());
        entries.retain(|entry| entry.source != Source::DEFAULT);
        let shows_topic = if options.topics_with_overrides { !entries.is_empty() } else { !has_partition_filter };
        if shows_topic {
            print_fields(ui, &topic_fields(topic, &entries, reassignments.get(&(topic.name.clone(), 0))))?;
        }
        if options.topics_with_overrides {
            continue;
        }
        for partition in &topic.partitions {
            let key = (topic.name.clone(), partition.index);
            let state = PartitionState {
                partition,
                leader: partition.leader.filter(|leader| kafka.cluster.brokers.contains_key(leader)),
                reassignment: reassignments.get(&key),
                eligible: eligible.get(&key),
            };
            if !has_partition_filter || state.matches_a_filter(options, min_isr) {
                print_fields(ui, &state.fields(&topic.name))?;
            }
        }
    }
    Ok(())
}

/// Connects, and returns the topic with this id. With `--if-exists`, there may be none.
fn topic_with_id(ui: &Ui, kafka: &mut Kafka, options: &Options, id: TopicId) -> Result<Vec<Topic>, Failure> {
    admin::connect(ui, kafka, Bootstrap::Brokers)?;
    kafka.refresh_all()?;
    match kafka.cluster.topics.values().find(|topic| topic.id == id && !options.is_excluded(topic)) {
        Some(topic) => Ok(vec![topic.clone()]),
        None if options.if_exists => Ok(Vec::new()),
        None => {
            Err(Failure::new(ErrorCode::UnknownTopicId.name(), format!("TopicId '{id}' does not exist as expected")))
        }
    }
}

fn min_isr(entries: &[Setting]) -> usize {
    let entry = entries.iter().find(|entry| entry.name == kq_config::declared!(Topic, "min.insync.replicas"));
    entry.and_then(|entry| entry.value.as_deref()?.parse().ok()).unwrap_or(1)
}

/// `reassignment` is that of the first partition, which determines the replication factor.
fn topic_fields(topic: &Topic, overrides: &[Setting], reassignment: Option<&Reassignment>) -> Vec<String> {
    let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
    let factor = reassignment.map_or(replicas, |reassignment| reassignment.origin().len());
    let configs = overrides.iter().map(|entry| name_and_value(&entry.name, entry.value.as_deref()));
    let count = topic.partitions.len();
    let mut fields = vec![format!("Topic: {}", topic.name)];
    fields.extend((!topic.id.is_zero()).then(|| format!("TopicId: {}", topic.id)));
    fields.extend([format!("PartitionCount: {count}"), format!("ReplicationFactor: {factor}")]);
    fields.push(format!("Configs: {}", configs.collect::<Vec<_>>().join(",")));
    fields
}

struct PartitionState<'a> {
    partition: &'a Partition,
    /// The leader, if it is a live broker.
    leader: Option<NodeId>,
    reassignment: Option<&'a Reassignment>,
    eligible: Option<&'a Eligible>,
}

impl PartitionState<'_> {
    /// Unlike the broker, Kafka's tool does not cap `min_isr` at the number of replicas.
    fn matches_a_filter(&self, options: &Options, min_isr: usize) -> bool {
        let isr = self.partition.isr.len();
        (options.under_replicated_partitions && is_under_replicated(self.partition, self.reassignment))
            || (options.unavailable_partitions && self.leader.is_none())
            || (options.under_min_isr_partitions && (self.leader.is_none() || isr < min_isr))
            || (options.at_min_isr_partitions && isr == min_isr)
    }

    /// The first field is empty, which indents the line.
    fn fields(&self, topic: &str) -> Vec<String> {
        let mut fields = vec![
            ("Topic", topic.to_owned()),
            ("Partition", self.partition.index.to_string()),
            ("Leader", self.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string())),
            ("Replicas", id_list(&self.partition.replicas)),
            ("Isr", id_list(&self.partition.isr)),
        ];
        if let Some(reassignment) = self.reassignment {
            fields.push(("Adding Replicas", id_list(&reassignment.adding)));
            fields.push(("Removing Replicas", id_list(&reassignment.removing)));
        }
        let (elr, last_known) = match self.eligible {
            Some(eligible) => (id_list(&eligible.elr), id_list(&eligible.last_known)),
            None => ("N/A".to_owned(), "N/A".to_owned()),
        };
        fields.extend([("Elr", elr), ("LastKnownElr", last_known)]);
        std::iter::once(String::new()).chain(fields.iter().map(|(label, value)| format!("{label}: {value}"))).collect()
    }
}

fn id_list(ids: &[NodeId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn a_leaderless_partition_in_a_reassignment() {
        let partition = Partition {
            index: 4,
            leader: None,
            leader_epoch: 0,
            replicas: vec![3, 1, 2],
            isr: Vec::new(),
            offline: Vec::new(),
            error: ErrorCode::LeaderNotAvailable,
        };
        let reassignment = Reassignment { replicas: vec![3, 1, 2], adding: vec![3], removing: vec![2] };
        let eligible = Eligible { elr: vec![1], last_known: vec![2], awaited: Vec::new() };
        let state = PartitionState {
            partition: &partition,
            leader: None,
            reassignment: Some(&reassignment),
            eligible: Some(&eligible),
        };
        assert_eq!(
            state.fields("t").join("\t"),
            "\tTopic: t\tPartition: 4\tLeader: none\tReplicas: 3,1,2\tIsr: \tAdding Replicas: 3\tRemoving Replicas: 2\
             \tElr: 1\tLastKnownElr: 2"
        );
        let matched = ["under-replicated", "unavailable", "under-min-isr", "at-min-isr"].map(|filter| {
            let flag = format!("--{filter}-partitions");
            state.matches_a_filter(&Options::parse_from(["kafka-topics.sh", "--describe", flag.as_str()]), 1)
        });
        assert_eq!(matched, [true, true, true, false]);
    }
}
