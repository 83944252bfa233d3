//! Faults of ZooKeeper mode: lost metadata, and a controller that no broker reaches.

use super::{one_partition, run};
use crate::faults::Condition;
use crate::scenario::Scenario;
use crate::world::host::{DATA_PORT, StopKind};
use crate::world::{Cluster, FOREVER_MS};
use kq_base::event::{ZkRequest, ZkResponse};
use kq_base::types::{Millis, NodeId};
use kq_meta::zookeeper::recovery::{MetadataCopy, Outcome, rejoin};
use std::cmp::Reverse;

/// Long enough for every broker to read the last entry and sync its copy.
const COPY_MS: Millis = 300;
const LOSS: &str = "ZooKeeper has lost metadata";

/// ZooKeeper is emptied or restored from a backup, and the operator recovers the metadata from a broker's copy.
/// Running brokers must report the loss, and stopped ones must not start. No record may be lost in the recovery.
pub fn lost_metadata(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        let mut backup = cluster.back_up_zookeeper();
        if cluster.rng.one_in(2) {
            backup.clear();
        }

        // The restart uses epochs that the backup lacks.
        let leader = cluster.leader().unwrap_or(0);
        cluster.end(leader, StopKind::Kill, 1);
        cluster.busy = true;
        cluster.await_service("after a restart");
        cluster.busy = false;
        cluster.await_whole();
        cluster.advance(cluster.now + COPY_MS);

        if cluster.rng.one_in(2) {
            cluster.restore_zookeeper(backup);
            cluster.expect("a running broker does not report the loss", |cluster| {
                cluster.problems().iter().filter(|problem| problem.contains(LOSS)).count() == cluster.hosts.len()
            });
            cluster.write_for(COPY_MS);
            cut_power(cluster);
        } else {
            cut_power(cluster);
            cluster.restore_zookeeper(backup);
        }

        for host in 0..cluster.hosts.len() {
            expect_refusal(cluster, host);
        }
        if cluster.oracle.violation.is_none() {
            recover(cluster);
        }
    })
}

fn cut_power(cluster: &mut Cluster) {
    for host in 0..cluster.hosts.len() {
        cluster.hosts[host].stays_down = true;
        cluster.end(host, StopKind::PowerCut, 0);
    }
}

fn expect_refusal(cluster: &mut Cluster, host: usize) {
    // This allows one fatal error.
    cluster.hosts[host].has_bad_disk = true;
    cluster.hosts[host].stays_down = false;
    cluster.start(host);
    cluster.hosts[host].stays_down = true;

    cluster.expect("a broker starts with lost metadata", |cluster| cluster.hosts[host].last_error.contains(LOSS));
}

/// Does what `kqd --recover-quorum` does on each broker, beginning with the latest copy, and starts the brokers.
fn recover(cluster: &mut Cluster) {
    cluster.expire_zk_sessions();

    let mut copies = Vec::new();
    for (index, host) in cluster.hosts.iter().enumerate() {
        let copy = MetadataCopy::read(&host.disks[0], cluster.formatted_id).expect("a working disk");
        copies.push((index, copy.expect("every broker has a copy")));
    }
    copies.sort_by_key(|(_, copy)| Reverse(copy.index()));
    let ids: Vec<NodeId> = copies.iter().map(|(host, _)| *host as NodeId + 1).collect();

    for (host, copy) in copies {
        let now = cluster.now + cluster.hosts[host].skew_ms;
        match copy.recover(host as NodeId + 1, &ids, now, |request| cluster.call_zookeeper(&request)) {
            Ok(Outcome::Written(index) | Outcome::AlreadyRecovered(index)) => {
                rejoin(&cluster.hosts[host].disks[0], index, now).expect("a working disk");
            }
            other => return cluster.oracle.violated(format!("the recovery of n{} ends with {other:?}", host + 1)),
        }
        cluster.hosts[host].disks[0] = cluster.hosts[host].disks[0].power_cut_all_lost();
    }

    for host in 0..cluster.hosts.len() {
        cluster.hosts[host].stays_down = false;
        cluster.start(host);
    }
    cluster.busy = true;
    cluster.await_service("after the recovery");
}

/// An unreached controller resigns, and is elected again because the other brokers have crashed. Its port closes again
/// just after they are back, so it must resign once more.
pub fn unreached_controller(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        cluster.stop_when("there is no controller", |cluster| controller(cluster).is_some());
        let Some(survivor) = controller(cluster) else { return };
        let others: Vec<usize> = (0..cluster.hosts.len()).filter(|host| *host != survivor).collect();
        cluster.impose(Condition::ClosedPort(survivor, DATA_PORT), FOREVER_MS);
        cluster.stop_when("the controller does not resign", |cluster| controller(cluster) != Some(survivor));
        for &host in &others {
            cluster.hosts[host].stays_down = true;
            cluster.end(host, StopKind::Kill, 0);
        }
        cluster.heal_where(|_| true);
        cluster.stop_when("the controller is not elected again", |cluster| controller(cluster) == Some(survivor));

        for &host in &others {
            cluster.hosts[host].stays_down = false;
            cluster.start(host);
        }
        cluster.await_whole();

        cluster.impose(Condition::ClosedPort(survivor, DATA_PORT), FOREVER_MS);
        cluster.expect("a controller that no broker reaches keeps its role", |cluster| {
            controller(cluster).is_some_and(|host| host != survivor)
        });
        cluster.busy = true;
        cluster.await_service("after the controller's port has closed");
        cluster.heal_where(|_| true);
    })
}

/// The host that holds `/controller`.
fn controller(cluster: &mut Cluster) -> Option<usize> {
    let request = ZkRequest::Read { id: 0, path: "/controller".to_owned() };
    let Ok(ZkResponse::Node { data, .. }) = cluster.call_zookeeper(&request) else { return None };
    let text = String::from_utf8(data).expect("the znode holds JSON");
    (0..cluster.hosts.len()).find(|host| text.contains(&format!("\"brokerid\":{},", host + 1)))
}
