//! The command line of `kafka-reassign-partitions.sh`.

use crate::scripts::options::{self, ClusterOptions, ControllerOptions};
use clap::{ArgGroup, Parser};
use std::path::PathBuf;

const ACTIONS: [&str; 5] = ["generate", "execute", "verify", "cancel", "list"];

/// The actions that conflict with an option, given those that it applies to.
fn except(allowed: &[&str]) -> Vec<&'static str> {
    ACTIONS.into_iter().filter(|action| !allowed.contains(action)).collect()
}

/// Moves replicas between brokers, and between the log directories of a broker
#[derive(Parser, Debug)]
#[command(name = "kafka-reassign-partitions.sh", group(ArgGroup::new("action").required(true).args(ACTIONS)))]
#[command(mut_arg("bootstrap_server", options::without_broker_list))]
#[command(mut_arg("bootstrap_controller", |arg| arg.conflicts_with_all(except(&["cancel", "list"]))))]
pub(crate) struct Options {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub controllers: ControllerOptions,
    /// Print a plan that spreads topics over --broker-list
    #[arg(long, requires_all = ["topics_to_move_json_file", "broker_list"])]
    pub generate: bool,
    /// Start a plan, and print the plan that undoes it
    #[arg(long, requires = "reassignment_json_file")]
    pub execute: bool,
    /// Print the state of a plan, and remove the throttles once all reassignments are complete
    #[arg(long, requires = "reassignment_json_file")]
    pub verify: bool,
    /// Cancel the reassignments of a plan, and remove their throttles
    #[arg(long, requires = "reassignment_json_file")]
    pub cancel: bool,
    /// List the reassignments in progress
    #[arg(long)]
    pub list: bool,
    /// The plan: `{"partitions":[{"topic":"t","partition":0,"replicas":[1,2],"log_dirs":["any","/data"]}]}`. log_dirs
    /// is optional
    #[arg(long, value_name = "FILE", conflicts_with_all = except(&["execute", "verify", "cancel"]))]
    pub reassignment_json_file: Option<PathBuf>,
    /// The topics for --generate: {"version":1,"topics":[{"topic":"t"}]}
    #[arg(long, value_name = "FILE", conflicts_with_all = except(&["generate"]))]
    pub topics_to_move_json_file: Option<PathBuf>,
    /// The broker ids for --generate, comma-separated
    #[arg(long, value_name = "ID,...", conflicts_with_all = except(&["generate"]))]
    pub broker_list: Option<String>,
    /// Ignore racks in --generate
    #[arg(long, conflicts_with_all = except(&["generate"]))]
    pub disable_rack_aware: bool,
    /// Execute although other reassignments are in progress, or change the throttle of this plan
    #[arg(long, conflicts_with_all = except(&["execute"]))]
    pub additional: bool,
    /// Refuse to change a partition's replication factor
    #[arg(long, conflicts_with_all = except(&["execute"]))]
    pub disallow_replication_factor_change: bool,
    /// Limit replication between brokers to this many bytes per second
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, conflicts_with_all = except(&["execute"]))]
    pub throttle: Option<i64>,
    /// Limit moves between log directories to this many bytes per second. kqd ignores this limit
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true, conflicts_with_all = except(&["execute"]))]
    pub replica_alter_log_dirs_throttle: Option<i64>,
    /// The longest wait for moves between log directories to start
    #[arg(long, value_name = "MS", default_value_t = 10_000, conflicts_with_all = except(&["execute", "cancel"]))]
    pub timeout: i64,
    /// Keep the throttles after --verify or --cancel
    #[arg(long, conflicts_with_all = except(&["verify", "cancel"]))]
    pub preserve_throttles: bool,
    #[arg(hide = true)]
    pub stray: Vec<String>,
}
