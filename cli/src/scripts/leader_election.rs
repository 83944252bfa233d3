//! `kafka-leader-election.sh`: runs preferred or unclean leader elections.

use super::admin::{self, print};
use super::consumer_groups::errors::Exception;
use super::consumer_groups::hash_order::hash_order;
use super::options::{self, ClusterOptions};
use super::partition_lists::{join, partition_name, reason, topics_of};
use crate::output::Ui;
use clap::{ArgGroup, Parser};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::TopicPartition;
use kq_client::procedures::handover::warn_of_pending;
use kq_client::procedures::json_files;
use kq_client::procedures::topics::elect::{Kind, elect, scope};
use std::ffi::OsString;
use std::path::PathBuf;

const SELECTIONS: [&str; 3] = ["topic", "all_topic_partitions", "path_to_json_file"];
const ADMIN_CONFIG_NOTICE: &str =
    "Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead.";

/// Elects new leaders for partitions
#[derive(Parser, Debug)]
#[command(name = "kafka-leader-election.sh", group(ArgGroup::new("selection").required(true).args(SELECTIONS)))]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// preferred: elect the first replica if it is in sync. unclean: elect any replica if there is no leader, which may
    /// lose records
    #[arg(long, value_name = "TYPE", value_parser = ["preferred", "unclean"], ignore_case = true)]
    election_type: String,
    /// The topic of --partition
    #[arg(long, requires = "partition", allow_hyphen_values = true)]
    topic: Option<String>,
    /// One partition of --topic
    #[arg(long, value_name = "N", conflicts_with_all = ["all_topic_partitions", "path_to_json_file"])]
    partition: Option<i32>,
    /// All partitions that need an election
    #[arg(long)]
    all_topic_partitions: bool,
    /// {"partitions":[{"topic":"t","partition":0}]}
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<PathBuf>,
    /// The deprecated name of --command-config
    #[arg(long = "admin.config", value_name = "FILE", conflicts_with = "command_config")]
    admin_config: Option<PathBuf>,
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
    let type_name = options.election_type.to_uppercase();
    let kind = if type_name == "UNCLEAN" { Kind::Unclean } else { Kind::Preferred };
    let named = match &options.path_to_json_file {
        Some(path) => json_files::partitions(path)?,
        None => options.topic.clone().zip(options.partition).into_iter().collect(),
    };
    let mut cluster = options.cluster.clone();
    if options.admin_config.is_some() {
        print(ui, ADMIN_CONFIG_NOTICE)?;
        cluster.command_config.clone_from(&options.admin_config);
    }
    let mut kafka = cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    let partitions: Vec<TopicPartition> = if options.all_topic_partitions {
        let all = scope(&mut kafka, &[], &[])?;
        all.into_iter().filter(|(_, state)| kind.is_needed(state)).map(|(partition, _)| partition).collect()
    } else {
        kafka.refresh(&topics_of(&named))?;
        named
    };
    let (results, pending) = elect(&mut kafka, kind, &partitions)?;
    warn_of_pending(&*ui, &pending);
    let mut elected = Vec::new();
    let mut unneeded = Vec::new();
    let mut errors = Vec::new();
    for partition in hash_order(results.keys().cloned()) {
        match &results[&partition] {
            Ok(()) if pending.contains(&partition) => {}
            Ok(()) => elected.push(partition),
            Err(failure) if failure.is(ErrorCode::ElectionNotNeeded) => unneeded.push(partition),
            Err(failure) => errors.push((partition, failure)),
        }
    }
    let list = |partitions: Vec<TopicPartition>| join(hash_order(partitions).iter().map(partition_name), ", ");
    if !elected.is_empty() {
        print(ui, &format!("Successfully completed leader election ({type_name}) for partitions {}", list(elected)))?;
    }
    if !unneeded.is_empty() {
        print(ui, &format!("Valid replica already elected for partitions {}", list(unneeded)))?;
    }
    for (partition, failure) in &errors {
        let name = partition_name(partition);
        let error = Exception::of(failure, "electLeaders").with_message(reason(failure).to_owned());
        print(ui, &format!("Error completing leader election ({type_name}) for partition: {name}: {error}"))?;
    }
    match errors.len() {
        0 => Ok(()),
        count => Err(Failure::new("ELECTION", format!("{count} replica(s) could not be elected"))),
    }
}
