//! `kafka-topics.sh`: creates, alters, deletes, lists and describes topics.

mod describe;
mod values;

use super::admin::{self, print};
use super::options::{self, ClusterOptions};
use super::topic_filter::TopicFilter;
use crate::output::Ui;
use clap::{ArgGroup, Parser};
use kq::api::create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kq::api::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use kq::client::Topic;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, explain};
use kq_client::admin::configs::{Bootstrap, ConfigChanges, Entity, ValidateOnly, alter_configs, ineffective_settings};
use kq_client::admin::propagation::await_partition_counts;
use kq_client::admin::share::wait_settings::ordering_warnings;
use kq_client::admin::topics::alter::create_partitions;
use kq_client::admin::topics::create::create_topic_and_warn;
use kq_client::admin::topics::delete::delete_topics;
use kq_client::connection::Kafka;
use kq_meta::Refusal;
use std::collections::BTreeMap;
use std::ffi::OsString;

const COLLISION_WARNING: &str = "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore \
                                 ('_') could collide. To avoid issues it is best to use either, but not both.";
const TOPIC_ID_NOTICE: &str =
    "Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID";

/// The options that cannot be combined with a filter on partitions.
const NOT_WITH_PARTITION_FILTERS: [&str; 5] = ["create", "alter", "delete", "list", "topics_with_overrides"];

/// Creates, alters, deletes, lists and describes topics
#[derive(Parser, Debug)]
#[command(name = "kafka-topics.sh")]
#[command(group(ArgGroup::new("action").required(true).args(["create", "alter", "delete", "list", "describe"])))]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// Create a topic
    #[arg(long)]
    create: bool,
    /// Add partitions to the matching topics, or change their configs
    #[arg(long)]
    alter: bool,
    /// Delete the matching topics
    #[arg(long)]
    delete: bool,
    /// Print the names of the matching topics
    #[arg(long)]
    list: bool,
    /// Print the configs and partitions of the matching topics
    #[arg(long)]
    describe: bool,
    /// A topic name. Except with --create, a regular expression
    #[arg(long, allow_hyphen_values = true)]
    topic: Option<String>,
    /// Describe the topic with this id
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    topic_id: Option<String>,
    /// The total number of partitions [default: the broker's num.partitions]
    #[arg(long, value_name = "N", allow_hyphen_values = true, conflicts_with_all = ["delete", "list", "describe"])]
    partitions: Option<String>,
    /// Replicas per partition [default: the broker's default.replication.factor]
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["alter", "delete", "list", "describe"])]
    replication_factor: Option<String>,
    /// The broker ids of every partition, such as 1:2,2:3 for two partitions with two replicas
    #[arg(long, value_name = "LIST", conflicts_with_all = ["delete", "list", "describe", "replication_factor"])]
    replica_assignment: Option<String>,
    /// Set a topic config. Repeatable
    #[arg(long, value_name = "NAME=VALUE", conflicts_with_all = ["delete", "list", "describe"])]
    config: Vec<String>,
    /// With --alter, reset a topic config to its default. Repeatable
    #[arg(long, value_name = "NAME")]
    delete_config: Vec<String>,
    /// Succeed if no topic matches
    #[arg(long, conflicts_with_all = ["create", "list"])]
    if_exists: bool,
    /// With --create, succeed if the topic exists
    #[arg(long, conflicts_with_all = ["alter", "delete", "list", "describe"])]
    if_not_exists: bool,
    /// Do not list or describe internal topics
    #[arg(long, conflicts_with_all = ["create", "alter", "delete"])]
    exclude_internal: bool,
    /// Describe only partitions with replicas outside the ISR
    #[arg(long, conflicts_with_all = NOT_WITH_PARTITION_FILTERS)]
    under_replicated_partitions: bool,
    /// Describe only partitions without a leader
    #[arg(long, conflicts_with_all = NOT_WITH_PARTITION_FILTERS)]
    unavailable_partitions: bool,
    /// Describe only partitions whose ISR is smaller than min.insync.replicas
    #[arg(long, conflicts_with_all = NOT_WITH_PARTITION_FILTERS)]
    under_min_isr_partitions: bool,
    /// Describe only partitions whose ISR has exactly min.insync.replicas members
    #[arg(long, conflicts_with_all = NOT_WITH_PARTITION_FILTERS)]
    at_min_isr_partitions: bool,
    /// Describe only topics with a config that is not a default, without their partitions
    #[arg(long, conflicts_with_all = ["create", "alter", "delete", "list"])]
    topics_with_overrides: bool,
    /// Accepted for compatibility. The output does not depend on it
    #[arg(long = "partition-size-limit-per-response", value_name = "N", allow_hyphen_values = true)]
    _partitions_per_response: Option<i32>,
    #[arg(hide = true)]
    stray: Vec<String>,
}

impl Options {
    /// Checks the rules that depend on the action.
    fn check(&self) -> Result<(), Failure> {
        let alters_configs = !self.config.is_empty() || !self.delete_config.is_empty();
        let mistake = if self.topic.is_none() && !self.list && !self.describe {
            "Missing required argument \"[topic]\""
        } else if self.describe && self.if_exists && self.topic.is_none() && self.topic_id.is_none() {
            "--topic or --topic-id is required to describe a topic"
        } else if self.alter && self.partitions.is_none() && (!alters_configs || self.replica_assignment.is_some()) {
            "Missing required argument \"[partitions]\""
        } else if self.create && self.partitions.is_some() && self.replica_assignment.is_some() {
            "Option \"[replica-assignment]\" can't be used with option \"[partitions]\""
        } else {
            return Ok(());
        };
        Err(Failure::usage(mistake).hint("see kafka-topics.sh --help"))
    }

    fn is_excluded(&self, topic: &Topic) -> bool {
        self.exclude_internal && topic.internal
    }
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    let options: Options = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    admin::run(&options.stray, |ui| {
        options.check()?;
        if !options.alter && !options.delete_config.is_empty() {
            ui.warn("--delete-config has no effect without --alter");
        }
        let mut kafka = options.cluster.client()?;
        // Kafka prints errors in the command line to stderr, but all later ones to stdout.
        act(ui, &mut kafka, &options).inspect_err(|failure| {
            // A closed stdout must not replace the failure.
            let _ = print(ui, &format!("Error while executing topic command : {failure}"));
        })
    })
}

fn act(ui: &mut Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    if options.create {
        create(ui, kafka, options)
    } else if options.alter {
        alter(ui, kafka, options)
    } else if options.delete {
        delete(ui, kafka, options)
    } else if options.list {
        list(ui, kafka, options)
    } else {
        if options.if_exists && options.topic.is_some() && options.topic_id.is_some() {
            print(ui, TOPIC_ID_NOTICE)?;
        }
        describe::run(ui, kafka, options)
    }
}

fn create(ui: &mut Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    let name = options.topic.as_deref().unwrap_or_default();
    let partitions = values::integer("partitions", options.partitions.as_deref())?;
    let factor = values::integer("replication-factor", options.replication_factor.as_deref())?;
    let assignment = values::replica_assignment(options.replica_assignment.as_deref().unwrap_or_default())?;
    let configs = values::topic_configs(&options.config)?;
    if name.contains(['.', '_']) {
        print(ui, COLLISION_WARNING)?;
    }
    let replication_factor = match factor.map(i16::try_from) {
        None => -1,
        Some(Ok(factor)) if factor >= 1 => factor,
        Some(_) => return Err(Failure::usage("The replication factor must be between 1 and 32767 inclusive")),
    };
    if partitions.is_some_and(|count| count < 1) {
        return Err(Failure::usage("The partitions must be greater than 0"));
    }
    if name.is_empty() {
        return Err(Failure::usage("The given topic name '' cannot be represented in a request."));
    }
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions.unwrap_or(-1),
        replication_factor,
        assignments: (0..)
            .zip(assignment)
            .map(|(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids })
            .collect(),
        configs: configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: name.as_str().into(),
                value: Some(value.as_str().into()),
            })
            .collect(),
    };
    admin::connect(ui, kafka, Bootstrap::Brokers)?;
    match create_topic_and_warn(kafka, &*ui, &topic)? {
        Some(error) if error.code == ErrorCode::TopicAlreadyExists && options.if_not_exists => return Ok(()),
        Some(error) => return Err(rejected(error)),
        None => {}
    }
    warn_ineffective(ui, kafka, &configs);
    await_partition_counts(kafka, &[name.to_owned()], |count| count > 0);
    print(ui, &format!("Created topic {name}."))
}

/// Also changes configs, as the tool did with `--zookeeper` before Kafka 3.0.
fn alter(ui: &mut Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    let partitions = values::integer("partitions", options.partitions.as_deref())?;
    let assignment = values::replica_assignment(options.replica_assignment.as_deref().unwrap_or_default())?;
    let changes = ConfigChanges { set: values::topic_configs(&options.config)?, delete: options.delete_config.clone() };
    let topics = required_topics(ui, kafka, options)?;
    if changes != ConfigChanges::default() {
        for topic in &topics {
            kafka.reset_deadline();
            alter_configs(kafka, &Entity::Topic(topic.name.clone()), &changes.alterations(), ValidateOnly::No)?;
            print(ui, &format!("Updated config for topic {}.", topic.name))?;
        }
        warn_ineffective(ui, kafka, &changes.set);
    }
    let Some(count) = partitions else { return Ok(()) };
    let mut increases = Vec::new();
    for topic in &topics {
        ordering_warnings(kafka, &topic.name).iter().for_each(|warning| ui.warn(warning));
        // The assignment includes the existing partitions, but the request has only the new ones.
        let added = assignment.iter().skip(topic.partitions.len());
        let added = added.map(|broker_ids| CreatePartitionsAssignment { broker_ids: broker_ids.clone() });
        let assignments = if assignment.is_empty() { None } else { Some(added.collect()) };
        increases.push(CreatePartitionsTopic { name: topic.name.as_str().into(), count, assignments });
    }
    if let Some(error) = create_partitions(kafka, &increases, false)? {
        return Err(rejected(error));
    }
    let expected = usize::try_from(count).unwrap_or(0);
    await_partition_counts(kafka, &names(&topics), |count| count >= expected);
    Ok(())
}

fn warn_ineffective(ui: &Ui, kafka: &mut Kafka, configs: &BTreeMap<String, String>) {
    for warning in ineffective_settings(kafka, &Entity::Topic(String::new()), configs.keys().map(String::as_str)) {
        ui.warn(warning);
    }
}

fn delete(ui: &Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    let topics = names(&required_topics(ui, kafka, options)?);
    if let Some(error) = delete_topics(kafka, &topics)? {
        return Err(rejected(error));
    }
    await_partition_counts(kafka, &topics, |count| count == 0);
    Ok(())
}

fn list(ui: &mut Ui, kafka: &mut Kafka, options: &Options) -> Result<(), Failure> {
    let topics = matching_topics(ui, kafka, options)?;
    if topics.is_empty() {
        return print(ui, "");
    }
    topics.iter().try_for_each(|topic| print(ui, &topic.name))
}

/// Connects, and returns the topics that match `--topic`, sorted by name.
fn matching_topics(ui: &Ui, kafka: &mut Kafka, options: &Options) -> Result<Vec<Topic>, Failure> {
    let filter = TopicFilter::new(options.topic.as_deref())?;
    admin::connect(ui, kafka, Bootstrap::Brokers)?;
    kafka.refresh_all()?;
    let topics = kafka.cluster.topics.values();
    Ok(topics.filter(|topic| filter.matches(&topic.name) && !options.is_excluded(topic)).cloned().collect())
}

/// Like [`matching_topics`], but a pattern without a match is an error unless `--if-exists` is given.
fn required_topics(ui: &Ui, kafka: &mut Kafka, options: &Options) -> Result<Vec<Topic>, Failure> {
    let topics = matching_topics(ui, kafka, options)?;
    match options.topic.as_deref() {
        Some(pattern) if topics.is_empty() && !pattern.is_empty() && !options.if_exists => Err(Failure::new(
            ErrorCode::UnknownTopicOrPartition.name(),
            format!("Topic '{pattern}' does not exist as expected"),
        )),
        _ => Ok(topics),
    }
}

fn names(topics: &[Topic]) -> Vec<String> {
    topics.iter().map(|topic| topic.name.clone()).collect()
}

/// The failure for a controller's error. Kafka prints the controller's message unchanged.
fn rejected(error: Refusal) -> Failure {
    let message = match error.code {
        _ if !error.message.is_empty() => error.message,
        ErrorCode::TopicDeletionDisabled => "Topic deletion is disabled.".to_owned(),
        code => explain(code),
    };
    Failure::new(error.code.name(), message)
}
