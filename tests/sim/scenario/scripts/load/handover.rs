//! An operator moves leadership in every planned way, while `acks=1` producers are ahead of the followers.

use super::{LIVE_TOPIC, Setup, play};
use crate::operators::reassigner::Reassigner;
use crate::scenario::Scenario;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::Millis;
use kq_meta::healing::ManualDemotion;
use kq_step::Input;
use std::ops::Range;

/// The devices have spare bandwidth, so followers lag by one fetch and sync, far less than the 300 ms that a stop waits.
const SETUP: Setup = Setup { partitions: &[2], disk_bytes_per_ms: 2_000..8_000, fetch_bytes: 32 << 10 };
const LINK_BYTES_PER_MS: Range<usize> = 1_500..4_000;
const PRODUCERS_PER_PARTITION: usize = 3;
const PADDING_BYTES: usize = 100;
/// Producers send about every 10 ms.
const LOAD_PACE: Millis = 2;
/// The bytes that must be acknowledged with `acks=1` before each action.
const BYTES_BETWEEN_ACTIONS: usize = 50_000;

/// The hosts of the first partition.
#[derive(Clone, Copy)]
struct Replicas {
    leader: usize,
    followers: [usize; 2],
}

type Action = fn(&mut Cluster, Replicas);

pub fn handover(scenario: Scenario) -> Result<(), String> {
    perform(scenario, vec![restart, elect_follower, demote, remove_leader])
}

pub fn cluster_stop(scenario: Scenario) -> Result<(), String> {
    perform(scenario, vec![stop_all_brokers; 2])
}

/// Performs the actions in a random order, each while the followers lag.
fn perform(mut scenario: Scenario, mut actions: Vec<Action>) -> Result<(), String> {
    scenario.load_pace = LOAD_PACE;
    let mut rng = scenario.stream("handover");
    play(scenario, SETUP, |cluster| {
        cluster.limit_links(LINK_BYTES_PER_MS);
        cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
        for partition in 0..cluster.topics[LIVE_TOPIC].partitions {
            for _ in 0..PRODUCERS_PER_PARTITION {
                cluster.add_heavy_producer(LIVE_TOPIC, partition, PADDING_BYTES, None);
            }
        }

        while !actions.is_empty() {
            let Some(replicas) = await_lag(cluster) else { return };
            let action = actions.swap_remove(rng.below(actions.len()));
            action(cluster, replicas);
        }
    })
}

/// Waits until the ISRs are full, the producers write, and the leader is ahead. Returns `None` if the run has failed.
fn await_lag(cluster: &mut Cluster) -> Option<Replicas> {
    cluster.await_whole();
    let wanted = cluster.acked_bytes(1) + BYTES_BETWEEN_ACTIONS;
    cluster.expect("the acks=1 producers make no progress", |cluster| cluster.acked_bytes(1) >= wanted);
    cluster.stop_when("the followers never lag", |cluster| lagging_replicas(cluster).is_some());
    cluster.result().ok()?;
    lagging_replicas(cluster)
}

/// The replicas, if both followers are in the ISR and lack some of the leader's records.
fn lagging_replicas(cluster: &Cluster) -> Option<Replicas> {
    let leader = cluster.leader()?;
    let isr = cluster.invariants.observed(cluster.partition())?.isr.iter().map(|id| *id as usize - 1);
    let lagging: Vec<usize> = isr.filter(|host| cluster.log_end(*host) < cluster.log_end(leader)).collect();
    Some(Replicas { leader, followers: lagging.try_into().ok()? })
}

fn restart(cluster: &mut Cluster, Replicas { leader, .. }: Replicas) {
    restart_leader(cluster, leader);
}

pub(super) fn restart_leader(cluster: &mut Cluster, leader: usize) {
    cluster.hosts[leader].stays_down = true;
    cluster.shut_down(leader);
    await_successor(cluster, leader, "a clean stop");
    cluster.hosts[leader].stays_down = false;
    cluster.start(leader);
}

/// As `kq cluster stop` and `start` do, if the leader's host is the slowest in both.
fn stop_all_brokers(cluster: &mut Cluster, Replicas { leader, .. }: Replicas) {
    let others: Vec<usize> = (0..cluster.brokers).filter(|host| *host != leader).collect();
    (0..cluster.brokers).for_each(|host| cluster.step(host, Input::Drain));
    cluster.expect("the brokers do not drain", |cluster| {
        cluster.processes().all(|(_, process)| process.node.status().undrained_records() == 0)
    });
    for host in others.iter().chain([&leader]) {
        cluster.hosts[*host].stays_down = true;
        cluster.request_shutdown(*host);
        let skew_ms = cluster.rng.below(20);
        cluster.advance(cluster.now + skew_ms);
    }
    cluster.stop_when("a broker does not stop", |cluster| {
        cluster.hosts[..cluster.brokers].iter().all(|host| host.process.is_none())
    });

    for hosts in [others, vec![leader]] {
        for host in hosts {
            cluster.hosts[host].stays_down = false;
            cluster.start(host);
        }
        cluster.advance(cluster.now + 1_000);
    }
}

fn elect_follower(cluster: &mut Cluster, Replicas { leader, followers }: Replicas) {
    cluster.elect([followers[0], followers[1], leader]);
    await_successor(cluster, leader, "a preferred election");
}

fn demote(cluster: &mut Cluster, Replicas { leader, .. }: Replicas) {
    cluster.set_demoted(leader, ManualDemotion::KeepsIsrs);
    await_successor(cluster, leader, "a demotion");
    cluster.set_demoted(leader, ManualDemotion::None);
}

fn remove_leader(cluster: &mut Cluster, Replicas { leader, followers }: Replicas) {
    let spare = (0..cluster.brokers).find(|host| *host != leader && !followers.contains(host));
    // The new replica is the preferred one, so no election can move the leader before the reassignment does.
    cluster.elect([spare.expect("a spare broker"), followers[0], followers[1]]);
    await_successor(cluster, leader, "a reassignment");
    cluster.expect("the former leader keeps its replica", |cluster| {
        cluster.local_logs(cluster.partition()).all(|(host, _)| host != leader)
    });
}

fn await_successor(cluster: &mut Cluster, former: usize, action: &str) {
    let failure = format!("the leader does not change after {action}");
    cluster.expect(&failure, |cluster| cluster.leader().is_some_and(|leader| leader != former));
}
