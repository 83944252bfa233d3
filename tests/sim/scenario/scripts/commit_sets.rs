//! Crashes while one member of the ISR has committed records only in its page cache.

use super::{NODES, one_partition, run};
use crate::checks::oracle::Cleanup;
use crate::faults::Condition;
use crate::operators::reassigner::Reassigner;
use crate::scenario::Scenario;
use crate::workloads::client::Purpose;
use crate::workloads::topic;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq::types::{Millis, Offset};

/// The member that lags stays in the ISR, and only the script changes leaders.
const SETTINGS: &str =
    "replica.lag.time.max.ms=10000\nlog.dir.stall.timeout.ms=10000\nauto.leader.rebalance.enable=false\n";
const RECORDS: Offset = 20;
/// A broker restarts and a controller is elected within this session timeout.
const LONG_SESSION_MS: Millis = 1_000;

/// The hosts in the order of the replicas. The first one leads.
type Order = [usize; NODES];

/// Runs a script once records are committed that the replica at this place in the order has not synced.
fn play(scenario: Scenario, lagging: usize, script: impl FnOnce(&mut Cluster, Order)) -> Result<(), String> {
    let first = scenario.stream("order").below(NODES);
    let order = [0, 1, 2].map(|place| (first + place) % NODES);
    let mut cluster = one_partition(scenario);
    cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
    run(cluster, SETTINGS, |cluster| {
        cluster.elect(order);
        cluster.await_whole();
        cluster.expect("the partition gets no commit set", |cluster| commits(cluster).is_some_and(|it| it.1 == NODES));

        cluster.impose(Condition::HeldSyncs(order[lagging]), FOREVER_MS);
        let wanted = cluster.log_end(order[0]) + RECORDS;
        cluster.busy = true;
        cluster.stop_when("commits wait for the disk that lags", |it| commits(it).is_some_and(|it| it.0 >= wanted));
        cluster.busy = false;
        if cluster.result().is_ok() {
            script(cluster, order);
        }
        release_syncs(cluster);
        (0..NODES).for_each(|host| cluster.start(host));
    })
}

/// The high watermark and the size of the commit set.
fn commits(cluster: &Cluster) -> Option<(Offset, usize)> {
    let process = cluster.hosts[cluster.leader()?].process.as_ref()?;
    let commits = process.node.status().commits().find(|it| (it.topic, it.partition) == cluster.partition())?;
    Some((commits.high_watermark, commits.commit_set.len()))
}

fn release_syncs(cluster: &mut Cluster) {
    cluster.heal_where(|condition| matches!(condition, Condition::HeldSyncs(_)));
}

fn cut_power(cluster: &mut Cluster, hosts: &[usize]) {
    hosts.iter().for_each(|host| cluster.end(*host, StopKind::TotalPowerCut, FOREVER_MS));
    release_syncs(cluster);
}

/// Longer than the controller needs to fence a broker, and then waits for it in an election.
fn election_ms(cluster: &Cluster) -> Millis {
    6 * cluster.scenario.settings["broker.session.timeout.ms"]
}

/// All brokers lose power. Any two of them must serve every record again, and one alone must wait.
pub fn cut_while_lagging(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("cut");
    play(scenario, rng.below(NODES), |cluster, order| {
        cut_power(cluster, &order);
        let first = rng.below(NODES);
        let second = (first + 1 + rng.below(NODES - 1)) % NODES;
        cluster.advance(cluster.now + rng.below(election_ms(cluster)));
        cluster.start(first);
        cluster.write_for(rng.below(2 * election_ms(cluster)));
        cluster.start(second);
        cluster.busy = true;
        cluster.await_service("after two brokers have returned");
    })
}

/// All brokers lose power, and two of them first start without their second disk. Its logs count again once it is mounted.
pub fn cut_and_unmount(mut scenario: Scenario) -> Result<(), String> {
    scenario.dirs[..NODES].fill(2);
    let mounted = scenario.stream("mounted").below(NODES);
    let mut cluster = one_partition(scenario);
    // Each disk gets one of the two partitions.
    cluster.add_topic(topic(&cluster.scenario, "topic-1", Purpose::Records, 1, Cleanup::Delete));
    cluster.add_producers(1, 0);
    run(cluster, SETTINGS, |cluster| {
        cluster.expect("the partition gets no commit set", |cluster| commits(cluster).is_some_and(|it| it.1 == NODES));
        cluster.write_for(election_ms(cluster));
        cut_power(cluster, &[0, 1, 2]);
        for host in 0..NODES {
            cluster.hosts[host].loses_mount = host != mounted;
            cluster.start(host);
        }
        cluster.busy = true;
        cluster.await_service("after the disks have been mounted");
    })
}

/// A member that has synced leaves the ISR, and then the others lose power. The one that lagged returns first.
pub fn shrink_while_lagging(scenario: Scenario) -> Result<(), String> {
    play(scenario, 1, |cluster, [leader, lagging, other]| {
        cluster.end(other, StopKind::Kill, FOREVER_MS);
        cluster.await_isr_size(2);
        cluster.await_fetches();
        cut_power(cluster, &[leader, lagging]);
        cluster.start(lagging);
        cluster.write_for(election_ms(cluster));
    })
}

/// The member that lags restarts, and stays eligible. A new controller replaces the leader before it has heard from
/// that member.
pub fn crash_unknown_to_controller(mut scenario: Scenario) -> Result<(), String> {
    scenario.settings.insert("broker.session.timeout.ms", LONG_SESSION_MS);
    play(scenario, 1, |cluster, [leader, lagging, other]| {
        let controllers: Vec<usize> = (NODES..cluster.hosts.len()).collect();
        cluster.end(other, StopKind::Kill, FOREVER_MS);
        cluster.await_isr_size(2);
        let isolation = cluster.isolate(leader);
        cut_power(cluster, &[lagging]);
        cluster.start(lagging);
        cluster.stop_when("the broker does not register again", |cluster| {
            cluster.hosts[lagging].process.as_ref().is_some_and(|process| process.node.status().is_ready())
        });

        cluster.await_fetches();

        let cut = cluster.cut(&[lagging], &controllers, FOREVER_MS);
        for host in controllers.iter().copied().chain([leader]) {
            cluster.end(host, StopKind::Kill, 1);
        }
        cluster.heal(isolation);
        cluster.advance(cluster.now + LONG_SESSION_MS / 2);
        cluster.heal(cut);
        cluster.write_for(LONG_SESSION_MS);
    })
}
