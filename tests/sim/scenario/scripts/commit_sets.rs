//! Crashes while one member of the ISR has committed records only in its page cache.

use super::{NODES, one_partition, run};
use crate::checks::oracle::Cleanup;
use crate::faults::Condition;
use crate::operators::admin::Admin;
use crate::operators::reassigner::Reassigner;
use crate::scenario::Scenario;
use crate::workloads::client::Purpose;
use crate::workloads::producer::Producer;
use crate::workloads::topic;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::{Millis, Offset};

/// The member that lags stays in the ISR, and only the script changes leaders.
const SETTINGS: &str =
    "replica.lag.time.max.ms=10000\nlog.dir.stall.timeout.ms=10000\nauto.leader.rebalance.enable=false\n";
const RECORDS: Offset = 20;
/// A broker restarts and a controller is elected within this session timeout.
const LONG_SESSION_MS: Millis = 1_000;

/// The hosts in the order of the replicas. The first one leads.
type Order = [usize; NODES];

/// Runs a script once the partition has a commit set.
fn play_with_set(mut cluster: Cluster, script: impl FnOnce(&mut Cluster, Order)) -> Result<(), String> {
    let first = cluster.scenario.stream("order").below(NODES);
    let order = [0, 1, 2].map(|place| (first + place) % NODES);
    cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
    run(cluster, SETTINGS, |cluster| {
        cluster.elect(order);
        cluster.await_whole();
        cluster.expect("the partition gets no commit set", |cluster| commits(cluster).is_some_and(|it| it.1 == NODES));
        if cluster.result().is_ok() {
            script(cluster, order);
        }
        release_syncs(cluster);
        for host in 0..NODES {
            cluster.hosts[host].stays_down = false;
            cluster.start(host);
        }
    })
}

/// Runs a script once records are committed that the replica at this place in the order has not synced.
fn play(scenario: Scenario, lagging: usize, script: impl FnOnce(&mut Cluster, Order)) -> Result<(), String> {
    play_with_set(one_partition(scenario), |cluster, order| {
        cluster.impose(Condition::HeldSyncs(order[lagging]), FOREVER_MS);
        commit_records(cluster, order[0]);
        if cluster.result().is_ok() {
            script(cluster, order);
        }
    })
}

fn commit_records(cluster: &mut Cluster, leader: usize) {
    let wanted = cluster.log_end(leader) + RECORDS;
    cluster.busy = true;
    cluster.stop_when("commits wait for the disk that lags", |it| commits(it).is_some_and(|it| it.0 >= wanted));
    cluster.busy = false;
}

/// The high watermark and the size of the commit set.
fn commits(cluster: &Cluster) -> Option<(Offset, usize)> {
    let process = cluster.hosts[cluster.leader()?].process.as_ref()?;
    let commits = process.node.status().commits().find(|it| (it.topic, it.partition) == cluster.partition())?;
    Some((commits.high_watermark, commits.commit_set.len()))
}

/// The ISR can lose two members at once, because the controller demotes one whose syncs are held.
fn await_isr_shrink(cluster: &mut Cluster) {
    let since = cluster.now;
    cluster.expect("the ISR does not shrink", |cluster| {
        cluster.invariants.last().is_some_and(|seen| seen.asked_at >= since && seen.smallest_isr < NODES)
    });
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
        if rng.one_in(2) {
            let awaited: Vec<String> = (0..NODES).filter(|h| *h != first).map(|h| (h + 1).to_string()).collect();
            let cause =
                format!("topic-0-0 has no leader, and waits for a complete replica on broker {}", awaited.join(" or "));
            cluster.expect("health does not name the awaited brokers", |cluster| {
                cluster.processes().flat_map(|(_, it)| it.node.status().problems()).any(|it| it.cause == cause)
            });
        }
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

/// A member that has synced leaves the ISR, and then the others lose power. The one that lagged returns first, in half of
/// the runs together with the leader, which has lost its disks.
pub fn shrink_while_lagging(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("disks");
    play(scenario, 1, |cluster, [leader, lagging, other]| {
        cluster.end(other, StopKind::Kill, FOREVER_MS);
        await_isr_shrink(cluster);
        cluster.await_fetches();
        cut_power(cluster, &[leader, lagging]);
        if rng.one_in(2) {
            cluster.hosts[leader].replace_disks(0, &mut rng);
            cluster.hosts[leader].has_lost_data = true;
            cluster.start(leader);
        }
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

/// The member that lags has never synced a record. Another one leads in a later epoch, reports its log after a crash, and is
/// down again when the other two return.
pub fn return_with_empty_log(scenario: Scenario) -> Result<(), String> {
    let mut cluster = Cluster::new(scenario);
    cluster.add_topic(topic(&cluster.scenario, "topic-0", Purpose::Records, 1, Cleanup::Delete));
    cluster.topics[0].use_large_segments();
    cluster.add_client(AnyClient::Admin(Admin::default()));
    play_with_set(cluster, |cluster, [first, second, empty]| {
        cluster.impose(Condition::HeldSyncs(empty), FOREVER_MS);
        cluster.add_producers(0, 0);
        commit_records(cluster, first);

        cluster.end(first, StopKind::TotalPowerCut, FOREVER_MS);
        cluster.expect("the second replica does not lead", |cluster| cluster.leader() == Some(second));
        cluster.add_client(AnyClient::Producer(Producer::plain(cluster.producer_number(), 0, 0, 1)));
        cluster.write_to(second, 1);
        cluster.await_fetches();
        cut_power(cluster, &[second, empty]);
        cluster.advance(cluster.now + election_ms(cluster));

        cluster.start(second);
        cluster.advance(cluster.now + election_ms(cluster));
        cluster.end(second, StopKind::Kill, FOREVER_MS);
        cluster.advance(cluster.now + election_ms(cluster));
        cluster.start(empty);
        cluster.start(first);
        cluster.busy = true;
        cluster.await_service("after two brokers have returned");
    })
}

/// The directories of new logs never reach a disk, which hangs and then fails. Its broker stops cleanly after the other two
/// were killed, and returns first.
pub fn lose_new_folder(mut scenario: Scenario) -> Result<(), String> {
    scenario.dirs[..NODES].fill(2);
    play_with_set(one_partition(scenario), |cluster, [leader, other, failing]| {
        cluster.impose(Condition::HeldSyncs(failing), FOREVER_MS);
        // Each disk gets one of the two partitions.
        cluster.add_topic(topic(&cluster.scenario, "topic-1", Purpose::Records, 2, Cleanup::Delete));
        cluster.topics[1].use_large_segments();
        cluster.expect("the new topic is not created", |cluster| cluster.topics[1].id.is_some());
        cluster.advance(cluster.now + election_ms(cluster));
        (0..2).for_each(|partition| cluster.add_producers(1, partition));
        cluster.write_for(election_ms(cluster));

        cluster.end(other, StopKind::Kill, FOREVER_MS);
        await_isr_shrink(cluster);
        cluster.hosts[failing].disks[1].fail_sync(1);
        cluster.hosts[failing].has_bad_disk = true;
        release_syncs(cluster);
        cluster.await_isr_size(1);
        cluster.end(leader, StopKind::Kill, FOREVER_MS);
        cluster.advance(cluster.now + election_ms(cluster));

        cluster.hosts[failing].stays_down = true;
        cluster.shut_down(failing);
        let host = &mut cluster.hosts[failing];
        host.disks[1] = host.disks[1].power_cut_all_lost();
        host.stays_down = false;
        cluster.start(failing);
        cluster.advance(cluster.now + election_ms(cluster));
    })
}

/// The member that lags loses tombstones in a power cut, long after their `delete.retention.ms`.
pub fn lose_tombstones(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.add_table();
    let lagging = cluster.scenario.stream("lagging").below(NODES);
    play_with_set(cluster, |cluster, _| {
        let compaction_ms = cluster.scenario.settings["log.cleaner.backoff.ms"];
        cluster.write_for(compaction_ms);
        cluster.await_fetches();
        cluster.impose(Condition::HeldSyncs(lagging), FOREVER_MS);
        cluster.write_for(5 * compaction_ms);
        cut_power(cluster, &[lagging]);
    })
}

/// The leader stops while both followers lack records with `acks=1`. The one that has more of them has synced fewer.
pub fn stop_while_lagging(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.add_client(AnyClient::Producer(Producer::plain(cluster.producer_number(), 0, 0, 1)));
    play_with_set(cluster, |cluster, [leader, shorter, longer]| {
        cluster.impose(Condition::HeldSyncs(longer), FOREVER_MS);
        commit_records(cluster, leader);
        for follower in [shorter, longer] {
            cluster.await_fetches();
            cluster.hold_fetch_responses(leader, follower);
            cluster.write_to(leader, RECORDS);
        }

        cluster.hosts[leader].stays_down = true;
        cluster.shut_down(leader);
        cluster.expect("no follower takes over", |cluster| cluster.leader().is_some());
        // Its hung syncs may have had it demoted by now.
        let is_demoted = cluster.processes().any(|(_, process)| process.node.status().automatic_actions().count() > 0);
        if cluster.leader() != Some(longer) && !is_demoted {
            cluster.oracle.violated("an overdue stop elects the follower with the shorter log".to_owned());
        }
    })
}

/// Both followers return with empty disks, and the leader crashes before they have caught up.
pub fn crash_as_last_member(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("disks");
    play_with_set(one_partition(scenario), |cluster, [leader, second, third]| {
        cluster.await_idle();
        cut_power(cluster, &[second, third]);
        cluster.await_isr_size(1);
        for host in [second, third] {
            cluster.hosts[host].replace_disks(0, &mut rng);
            cluster.hosts[host].has_lost_data = true;
            cluster.hold_fetch_responses(leader, host);
            cluster.start(host);
        }
        cluster.advance(cluster.now + election_ms(cluster));
        cluster.end(leader, StopKind::PowerCut, 1);
    })
}
