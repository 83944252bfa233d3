//! Scripts for states that random runs rarely reach. Random faults begin only if a script starts them.
//!
//! A script waits for each state that it needs, or holds messages back until then, so that it still works when the
//! timing of the core changes.

pub mod bucket;
pub mod commit_sets;
pub mod coordinators;
pub mod load;
pub mod mistakes;
pub mod racks;
pub mod repair;
pub mod replication;
mod steps;
pub mod storage;
pub mod zookeeper;

use super::Scenario;
use crate::checks::oracle::Cleanup;
use crate::operators::admin::Admin;
use crate::workloads::client::Purpose;
use crate::workloads::topic;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;

/// Number of brokers in the scripts that have several. Each has a replica.
const NODES: usize = 3;
/// A retention check or a roll would sync the log, and a checkpointed high watermark would reveal a loss.
pub const UNSYNCED: &str = "log.retention.check.interval.ms=60000\nlog.roll.ms=60000\n\
    replica.high.watermark.checkpoint.interval.ms=60000\n";

/// A cluster with one partition, an idempotent producer and a consumer.
fn one_partition(scenario: Scenario) -> Cluster {
    let mut cluster = Cluster::new(scenario);
    cluster.add_topic(topic(&cluster.scenario, "topic-0", Purpose::Records, 1, Cleanup::Delete));
    cluster.add_client(AnyClient::Admin(Admin::default()));
    cluster.add_producers(0, 0);
    cluster
}

/// Starts the cluster with further settings, runs the script once all replicas are in sync, and ends with the usual
/// checks. Producers write only when the script says so.
fn run(mut cluster: Cluster, settings: &'static str, script: impl FnOnce(&mut Cluster)) -> Result<(), String> {
    cluster.hosts.iter_mut().for_each(|host| host.extra_settings = settings);
    cluster.begin();
    cluster.warm_up();
    cluster.result()?;

    script(&mut cluster);
    cluster.finish();
    cluster.result()
}
