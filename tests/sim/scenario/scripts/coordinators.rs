//! Share groups, streams groups and transactions.

use super::{NODES, UNSYNCED, one_partition, run};
use crate::checks::oracle::shares::waits::WaitSettings;
use crate::operators::admin::Admin;
use crate::scenario::Scenario;
use crate::workloads::transactions::{TIMEOUT_MS, TxnWriter};
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq_txn::Protocol;

/// The leader of a queue restarts while released records wait for their back-off, and others for their key.
pub fn waiting_queue(mut scenario: Scenario) -> Result<(), String> {
    // Each further delivery would make the run one back-off longer.
    scenario.settings.insert("group.share.delivery.count.limit", 2);
    let mut cluster = one_queue(scenario);
    let waits = WaitSettings { backoff_ms: 800, backoff_max_ms: 800, delay_ms: 0, orders_by_key: true };
    cluster.oracle.shares.waits.settings = waits;
    run(cluster, "", |cluster| {
        cluster.write_for(200);
        cluster.end(0, StopKind::Kill, 1);
    })
}

/// A queue loses records that its consumers have accepted. The new records at those offsets must be delivered.
pub fn lost_jobs(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_queue(scenario);
    cluster.topics[0].sync_only_at_rolls();
    cluster.topics[0].use_large_segments();
    run(cluster, UNSYNCED, |cluster| {
        cluster.write_to(0, 40);
        cluster.advance(cluster.now + 500);
        cluster.end(0, StopKind::TotalPowerCut, 1);
    })
}

/// Many writers use the first transaction protocol, in which only verification refuses a batch that follows its abort.
pub fn late_batches(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    for index in 0..8 {
        let writer = TxnWriter::new(format!("writer-{index}"), Protocol::V1, TIMEOUT_MS, false);
        cluster.add_client(AnyClient::TxnWriter(writer));
    }
    cluster.add_transaction_readers();
    run(cluster, "", |cluster| {
        cluster.resume_clients(true);
        cluster.advance(cluster.now + 1_000);
    })
}

/// Each broker in turn loses the controllers and the writers, so it is replaced while readers still ask it for offsets.
pub fn deposed_coordinator(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.add_transactions();
    let of_writers = cluster.hosts.len();
    let of_readers = of_writers + 1;
    for conn in &mut cluster.clients {
        conn.location = if matches!(conn.client, AnyClient::OffsetReader(_)) { of_readers } else { of_writers };
    }
    // The coordinator steps aside one session after its followers have left it.
    run(cluster, "broker.session.timeout.ms=1000\n", |cluster| {
        let unreached: Vec<usize> = (NODES..=of_writers).collect();
        cluster.resume_clients(true);
        for broker in 0..NODES {
            let cut = cluster.cut(&[broker], &unreached, FOREVER_MS);
            cluster.advance(cluster.now + 2_500);
            cluster.heal(cut);
            cluster.advance(cluster.now + 1_000);
        }
    })
}

/// A streams group has more tasks than members, so each member that returns takes some from the others.
pub fn moving_tasks(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.topics[0].partitions = 6;
    cluster.add_streams_group();
    run(cluster, "", |cluster| cluster.write_for(2_000))
}

/// A cluster whose only topic is a queue.
fn one_queue(scenario: Scenario) -> Cluster {
    let mut cluster = Cluster::new(scenario);
    cluster.add_share_group();
    cluster.add_client(AnyClient::Admin(Admin::default()));
    cluster
}
