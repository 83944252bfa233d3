//! A replica is reassigned while its broker is down, and has records that its leader lacks.

use super::files::{PARTITION_DIR, segments};
use super::{RECORDS, with_elections};
use crate::scenario::Scenario;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq_base::record::batches;
use kq_base::types::Offset;
use kq_log::Disk;

/// An unclean election has passed over the records.
pub fn moved_replica(scenario: Scenario) -> Result<(), String> {
    let mut cluster = with_elections(scenario);
    let topic = &mut cluster.topics[0];
    topic.replicas = 2;
    topic.configs.push(("unclean.leader.election.enable", "true".to_owned()));
    cluster.hosts.iter_mut().for_each(|host| host.extra_settings = "min.insync.replicas=1\n");
    cluster.begin();
    cluster.expect("the cluster does not start", Cluster::is_every_workload_running);
    cluster.result()?;

    let [complete, stale, spare] = [0, 1, 2];
    cluster.elect([complete, stale]);
    cluster.await_whole();
    cluster.end(stale, StopKind::Kill, FOREVER_MS);
    cluster.await_isr_size(1);
    cluster.write_to(complete, 20);
    cluster.await_idle();
    let end = cluster.log_end(complete);

    // The election loses acknowledged records, as the setting allows.
    cluster.oracle.deleted(cluster.partition().0);
    cluster.is_silenced = |client| !matches!(client, AnyClient::Reassigner(_));
    cluster.end(complete, StopKind::Kill, FOREVER_MS);
    cluster.start(stale);
    cluster.expect("no unclean election", |cluster| cluster.leader() == Some(stale));
    cluster.await_fetches();
    cluster.elect([spare, stale]);

    expect_set_aside(&mut cluster, complete, end - 1)
}

/// The replica that stays has a shorter retention.
pub fn moved_older_records(scenario: Scenario) -> Result<(), String> {
    let [complete, short, spare] = [0, 1, 2];
    let mut cluster = with_elections(scenario);
    cluster.topics[0].replicas = 2;
    cluster.begin();
    cluster.expect("the cluster does not start", Cluster::is_every_workload_running);
    cluster.result()?;
    cluster.elect([complete, short]);
    cluster.write_to(complete, RECORDS);
    cluster.await_idle();

    // The records leave the partition with the last replica that has them.
    cluster.oracle.deleted(cluster.partition().0);
    cluster.is_silenced = |client| !matches!(client, AnyClient::Reassigner(_));
    cluster.faults.victim = short;
    cluster.restart_victim_after(|host| host.extra_settings = "log.retention.bytes=1\n");
    cluster.expect("retention deletes nothing", |cluster| segments(&cluster.hosts[short]).first() > Some(&0));
    cluster.await_isr_size(2);

    // Only a follower learns from its fetches that the other replica lacks records.
    if cluster.rng.one_in(2) {
        cluster.elect([short, complete]);
    }
    cluster.advance(cluster.now + 300);
    cluster.end(complete, StopKind::Kill, FOREVER_MS);
    cluster.elect([spare, short]);
    expect_set_aside(&mut cluster, complete, 0)
}

/// Starts the broker from which the replica has moved, with a power cut. It must keep the record at `offset`.
fn expect_set_aside(cluster: &mut Cluster, complete: usize, offset: Offset) -> Result<(), String> {
    cluster.start(complete);
    let crash_ms = cluster.rng.below(150);
    cluster.advance(cluster.now + crash_ms);
    cluster.end(complete, StopKind::PowerCut, 1);
    cluster.expect("the moved replica stays", |cluster| {
        !cluster.hosts[complete].disks.iter().any(|disk| disk.is_dir(PARTITION_DIR))
    });

    let files = cluster.hosts[complete].disks.iter().flat_map(|disk| disk.image());
    let mut set_aside = files.filter(|(path, _)| path.contains("-stray/") && path.ends_with(".log"));
    if !set_aside.any(|(_, bytes)| {
        batches(&bytes)
            .map_while(Result::ok)
            .any(|(header, _)| (header.base_offset..header.next_offset()).contains(&offset))
    }) {
        cluster.oracle.violated(format!("the only copy of offset {offset} is deleted"));
    }
    cluster.result()
}
