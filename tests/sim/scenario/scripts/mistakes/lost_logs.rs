//! A broker starts with a log that it can tell is incomplete.

use super::files::{self, Files, PARTITION_DIR, exchange, partition_disk, segments};
use super::{RECORDS, with_elections};
use crate::scenario::Scenario;
use crate::scenario::scripts::{NODES, one_partition, run};
use crate::workloads::client::frame;
use crate::world::Cluster;
use crate::world::host::StopKind;
use kq::api::incremental_alter_configs::{AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest};
use kq::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use kq_base::record::{Builder, Codec, HEADER_BYTES};
use kq_base::types::ProducerId;
use kq_base::wire::Records;

const TOPIC_RESOURCE: i8 = 2;

/// An outdated disk is back in a broker. It copies the log again while nodes fail, and then drops the old one.
pub fn outdated_replica(scenario: Scenario) -> Result<(), String> {
    run(with_elections(scenario), "", |cluster| {
        cluster.faults.victim %= NODES;
        let victim = cluster.faults.victim;
        let copy = copy_disk_and_go_on(cluster);
        cluster.shut_down(victim);
        exchange(partition_disk(&cluster.hosts[victim]), "", &copy);

        cluster.start_faults();
        cluster.write_for(cluster.scenario.faults_for_ms);
        cluster.end_faults();
        cluster.await_whole();
        cluster.expect("the outdated log stays set aside", |cluster| {
            let files = partition_disk(&cluster.hosts[victim]).image();
            !files.values().any(|bytes| bytes.starts_with(b"cause=outdated"))
        });
    })
}

/// An outdated disk holds the only replica, until the operator puts the right one back.
pub fn outdated_sole_replica(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        cluster.faults.victim = 0;
        let copy = copy_disk_and_go_on(cluster);
        stay_offline_with(cluster, "", &copy);
    })
}

/// A snapshot of a running broker's only disk is put back. Only the Raft leader knows that the disk has had more.
pub fn restored_snapshot(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        cluster.faults.victim = 0;
        cluster.await_idle();
        let copy = partition_disk(&cluster.hosts[0]).image();
        cluster.request_once(0, &change_of_metadata());
        cluster.write_to(0, RECORDS);
        stay_offline_with(cluster, "", &copy);
    })
}

/// The directory of the only replica is missing, until the operator puts it back.
pub fn short_sole_replica(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        cluster.faults.victim = 0;
        cluster.write_to(0, RECORDS);
        stay_offline_with(cluster, PARTITION_DIR, &Files::new());
    })
}

/// The broker is killed just after the only replica's first acknowledgement, and the directory is missing at the next start.
pub fn new_sole_replica(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.faults.victim = 0;
    cluster.begin();
    cluster.stop_when("no record is acknowledged", |cluster| cluster.acked_bytes(-1) > 0);
    cluster.result()?;

    cluster.hosts[0].stays_down = true;
    cluster.end(0, StopKind::Kill, 1);
    cluster.hosts[0].has_lost_data = true;
    exchange(partition_disk(&cluster.hosts[0]), PARTITION_DIR, &Files::new());
    cluster.hosts[0].stays_down = false;
    cluster.start(0);
    cluster.await_victim();
    cluster.write_for(150);
    if cluster.leader().is_some() || !cluster.reports("log_incomplete") {
        cluster.oracle.violated("a log that has lost its acknowledged records is served".to_owned());
    }
    cluster.result()
}

/// The header of a producer's only batch is damaged, and no snapshot knows the producer. Its retry must wait.
pub fn damaged_retry(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.faults.victim = 0;
    cluster.begin();
    cluster.expect("the cluster does not start", Cluster::is_every_workload_running);
    cluster.result()?;
    cluster.busy = false;
    cluster.await_idle();

    // The script writes records that the oracle does not know. They begin a segment.
    cluster.oracle.deleted(cluster.partition().0);
    cluster.is_silenced = |_| true;
    cluster.advance(cluster.now + 2 * cluster.scenario.settings["log.roll.ms"]);
    let requests = [900, 901].map(|producer| first_batch_of(&cluster, producer));
    requests.iter().for_each(|request| cluster.request_once(0, request));
    cluster.await_fetches();

    cluster.restart_victim_after(|host| {
        files::delete(host, |name| name.ends_with(".snapshot") || name == ".kq_checkpoint");
        let path = format!("{PARTITION_DIR}/{:020}.log", segments(host).last().expect("a segment"));
        partition_disk(host).tamper(&path, |bytes| bytes[..HEADER_BYTES].fill(0));
    });
    cluster.expect("the damaged log has no leader", |cluster| {
        cluster.reports("log_damaged") && cluster.leader().is_some()
    });
    let end = cluster.log_end(0);
    cluster.request_once(0, &requests[0]);
    cluster.await_fetches();
    if cluster.log_end(0) > end {
        cluster.oracle.violated("the retry of a damaged batch is stored".to_owned());
    }
    cluster.result()
}

/// Copies the victim's disk with the partition, which then gets more records in a later broker epoch.
fn copy_disk_and_go_on(cluster: &mut Cluster) -> Files {
    cluster.await_idle();
    let copy = cluster.restart_victim_after(|host| partition_disk(host).image());
    cluster.await_whole();
    cluster.write_to(cluster.faults.victim, RECORDS);
    copy
}

/// Runs the only broker with other files below `prefix`, through a restart and a power cut, and then restores its own.
fn stay_offline_with(cluster: &mut Cluster, prefix: &str, files: &Files) {
    let dir = cluster.hosts[0].disks.iter().position(|disk| kq_log::Disk::is_dir(disk, PARTITION_DIR)).unwrap_or(0);
    let own = cluster.restart_victim_after(|host| exchange(&host.disks[dir], prefix, files));
    for _ in 0..2 {
        let ms = cluster.rng.below(150);
        cluster.write_for(ms);
        if cluster.rng.one_in(2) {
            cluster.shut_down(0)
        } else {
            cluster.end(0, StopKind::PowerCut, 1)
        }
        cluster.await_victim();
    }

    cluster.write_for(150);
    if cluster.leader().is_some() || !cluster.reports("log_incomplete") {
        cluster.oracle.violated("an incomplete log is served".to_owned());
    }
    cluster.restart_victim_after(|host| exchange(&host.disks[dir], prefix, &own));
}

fn first_batch_of(cluster: &Cluster, producer: ProducerId) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(producer, 0, 0);
    builder.push(cluster.now, None, Some(b"payment"), &[]);
    let partition_data =
        vec![PartitionProduceData { index: 0, records: Some(Records::Bytes(builder.finish().into())) }];
    let topic_data = vec![TopicProduceData { name: "topic-0".into(), partition_data, ..Default::default() }];
    frame(9, &ProduceRequest { acks: -1, timeout_ms: 100, topic_data, ..Default::default() })
}

fn change_of_metadata() -> Vec<u8> {
    let configs =
        vec![AlterableConfig { name: "max.message.bytes".into(), value: Some("2000000".into()), ..Default::default() }];
    let resources =
        vec![AlterConfigsResource { resource_type: TOPIC_RESOURCE, resource_name: "topic-0".into(), configs }];
    frame(1, &IncrementalAlterConfigsRequest { resources, validate_only: false })
}
