//! A broker loses old records, and then leads. The checks of [`removal`](crate::checks) notice if the others follow it.

use super::files::{self, offset_of, partition_disk, segments};
use super::{RECORDS, with_elections};
use crate::scenario::Scenario;
use crate::scenario::scripts::{NODES, one_partition, run};
use crate::world::bucket::GRACE_MS;
use crate::world::host::{Host, StopKind};
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::Offset;
use kq_log::checkpoint::LOG_STARTS;

/// Old files are deleted, including the leader epochs. The broker must repair its log.
pub fn deleted_old_files(scenario: Scenario) -> Result<(), String> {
    run(with_elections(scenario), "", |cluster| {
        cluster.write_to(cluster.faults.victim, RECORDS);
        cluster.restart_victim_after(|host| delete_old_files(host));
        cluster.expect("the log is not repaired", |cluster| !cluster.reports("log_damaged"));
        cluster.elect_victim();
    })
}

/// The broker has a shorter retention for a while, or has lost its old files together with the checkpoint of its start.
pub fn unexplained_start(scenario: Scenario) -> Result<(), String> {
    run(with_elections(scenario), "", |cluster| {
        let victim = cluster.faults.victim;
        cluster.write_to(victim, RECORDS);
        if cluster.rng.one_in(2) {
            cluster.restart_victim_after(|host| host.extra_settings = "log.retention.bytes=1\n");
            cluster.expect("health does not report the retention", |cluster| cluster.reports("retention_differs"));
            cluster.expect("retention deletes nothing", |cluster| segments(&cluster.hosts[victim]).first() > Some(&0));
            cluster.elect_victim();
            cluster.restart_victim_after(|host| host.extra_settings = "");
        } else {
            cluster.restart_victim_after(|host| {
                delete_old_files(host);
                partition_disk(host).take_away(LOG_STARTS);
            });
        }

        cluster.elect_victim();
        cluster.expect("health does not report the kept records", |cluster| cluster.reports("log_start_differs"));
        cluster.write_for(50);

        // A follower that keeps older records returns to the ISR.
        let follower = (victim + 1) % NODES;
        cluster.shut_down(follower);
        cluster.write_for(50);
        cluster.await_whole();

        // The operator follows the hint.
        cluster.restart_victim_after(|host| files::delete(host, |_| true));
        cluster.elect_victim();
        cluster.expect("the warning stays", |cluster| !cluster.reports("log_start_differs"));
    })
}

/// A leader with a shorter retention must leave the records in the backup.
pub fn backup_of_short_leader(scenario: Scenario) -> Result<(), String> {
    run(with_elections(scenario), "", |cluster| {
        let victim = cluster.faults.victim;
        cluster.write_to(victim, RECORDS);
        cluster.await_idle();
        cluster.expect("the records are not uploaded", |cluster| cluster.missing_upload().is_none());

        cluster.restart_victim_after(|host| host.extra_settings = "log.retention.bytes=1\n");
        cluster.elect_victim();
        cluster.expect("retention deletes nothing", |cluster| segments(&cluster.hosts[victim]).first() > Some(&0));
        cluster.advance(cluster.now + 5 * cluster.scenario.settings["remote.log.manager.task.interval.ms"]);
        let partition = cluster.partition();
        if cluster.store().bucket.manifest(partition).is_none_or(|manifest| manifest.start > 0) {
            cluster.oracle.violated("the backup has followed the leader's own retention".to_owned());
        }

        cluster.restart_victim_after(|host| {
            host.extra_settings = "";
            files::delete(host, |_| true);
        });
    })
}

/// The only broker's retention is lowered, and it then stops for longer than the grace period. That time does not count.
pub fn lowered_retention(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        let partition = cluster.partition();
        cluster.write_to(0, RECORDS);
        cluster.await_idle();
        cluster.await_uploads();
        let first = cluster.store().bucket.objects.keys().find(|key| key.ends_with(".segment")).cloned();
        let is_kept = |cluster: &mut Cluster| first.as_ref().is_some_and(|key| cluster.store().bucket.is_in_use(key));

        allow_start(cluster, Offset::MAX);
        cluster.end(0, StopKind::Kill, FOREVER_MS);
        cluster.hosts[0].extra_settings = "log.retention.bytes=0\n";
        cluster.start(0);
        cluster.expect("the backup does not follow the retention", |cluster| {
            cluster.store().bucket.manifest(partition).is_some_and(|manifest| manifest.start >= RECORDS / 2)
        });

        cluster.end(0, StopKind::Kill, FOREVER_MS);
        cluster.advance(cluster.now + 2 * GRACE_MS);
        cluster.hosts[0].extra_settings = "";
        cluster.start(0);
        cluster.advance(cluster.now + GRACE_MS / 2);
        if !is_kept(cluster) {
            cluster.oracle.violated("a grace copy has aged while the cluster was stopped".to_owned());
        }
        cluster.advance(cluster.now + GRACE_MS / 2);
        cluster.expect("a grace copy outlasts its period", |cluster| !is_kept(cluster));
    })
}

/// A young segment is missing, and the one before it expires before any scrub or reader has found that.
pub fn missing_segment(scenario: Scenario) -> Result<(), String> {
    run(with_elections(scenario), "log.retention.ms=3500\nlog.scrub.bytes.per.second=0\n", |cluster| {
        let victim = cluster.faults.victim;
        cluster.await_idle();
        let young = cluster.log_end(victim);
        let expired_at = cluster.now + 3_500;
        allow_start(cluster, young);
        cluster.advance(cluster.now + 1_500);

        cluster.write_to(victim, RECORDS);
        cluster.await_idle();
        cluster.await_fetches();
        cluster.restart_victim_after(|host| files::delete(host, |name| offset_of(name) == Some(young)));
        cluster.advance(expired_at + 400);
        cluster.elect_victim();
        cluster.await_fetches();
        allow_start(cluster, Offset::MAX);
    })
}

fn delete_old_files(host: &Host) {
    let bases = segments(host);
    let first_kept = bases.get(bases.len() / 2).copied();
    files::delete(host, |name| offset_of(name) < first_kept);
}

fn allow_start(cluster: &mut Cluster, offset: Offset) {
    let partition = cluster.partition();
    cluster.oracle.partitions.entry(partition).or_default().may_start_at = offset;
}
