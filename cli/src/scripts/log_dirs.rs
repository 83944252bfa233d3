//! `kafka-log-dirs.sh`: prints the brokers' log directories and their replicas as JSON.

use super::admin::{self, print};
use super::consumer_groups::errors::Exception;
use super::consumer_groups::hash_order::{JavaHash, hash_order, hash_order_with_capacity};
use super::java_library::{DEFAULT_CAPACITY, sort_as_hash_map, sort_by_bucket};
use super::options::{self, ClusterOptions};
use super::partition_lists::join;
use crate::output::Ui;
use clap::Parser;
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers::{LogDir, ReplicaLog, log_dirs};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::unknown_broker;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ffi::OsString;

/// Prints the log directories of brokers and the size of each replica
#[derive(Parser, Debug)]
#[command(name = "kafka-log-dirs.sh", mut_arg("bootstrap_server", options::without_broker_list))]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// Describe the log directories
    #[arg(long, required = true)]
    describe: bool,
    /// Broker ids, comma-separated [default: all brokers]
    #[arg(long, value_name = "ID,...")]
    broker_list: Option<String>,
    /// Topic names, comma-separated [default: all topics]
    #[arg(long, value_name = "TOPIC,...", allow_hyphen_values = true)]
    topic_list: Option<String>,
    #[arg(hide = true)]
    stray: Vec<String>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let topics = options.topic_list.as_deref().unwrap_or_default().split(',');
    let topics: BTreeSet<&str> = topics.filter(|name| !name.is_empty()).collect_set();
    let mut ids = options::broker_ids(options.broker_list.as_deref().unwrap_or_default())?;
    let mut kafka = options.cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    if let Some(id) = ids.iter().find(|id| !kafka.cluster.brokers.contains_key(*id)) {
        return Err(unknown_broker(*id));
    }
    if ids.is_empty() {
        ids.extend(kafka.cluster.brokers.keys());
    }
    let ids = hash_order(ids);
    print(ui, "Querying brokers for log directories information")?;
    let mut brokers = Vec::new();
    for id in hash_order_with_capacity(ids.iter().copied(), ids.len()) {
        let mut dirs = log_dirs(&mut kafka, id)?;
        let capacity = dirs.len();
        sort_as_hash_map(&mut dirs, capacity, |dir| dir.path.as_str());
        let dirs: Vec<Value> = dirs.into_iter().map(|dir| describe(dir, &topics)).collect();
        brokers.push(json!({"broker": id, "logDirs": dirs}));
    }
    print(ui, &format!("Received log directory information from brokers {}", join(&ids, ",")))?;
    print(ui, &json!({"brokers": brokers, "version": 1}).to_string())
}

fn describe(dir: LogDir, topics: &BTreeSet<&str>) -> Value {
    // Kafka copies the selected replicas from one hash map into another.
    let hash = |log: &ReplicaLog| (log.topic.clone(), log.partition).java_hash();
    let mut logs = dir.parts;
    sort_by_bucket(&mut logs, DEFAULT_CAPACITY, hash);
    logs.retain(|log| topics.is_empty() || topics.contains(log.topic.as_str()));
    sort_by_bucket(&mut logs, DEFAULT_CAPACITY, hash);
    let replica = |log: &ReplicaLog| {
        let name = format!("{}-{}", log.topic, log.partition);
        json!({"partition": name, "size": log.bytes, "offsetLag": log.offset_lag, "isFuture": log.is_future})
    };
    let partitions: Vec<Value> = logs.iter().map(replica).collect();
    let error = (!dir.error.is_none()).then(|| Exception::from(dir.error).class);
    json!({"partitions": partitions, "error": error, "logDir": dir.path})
}
