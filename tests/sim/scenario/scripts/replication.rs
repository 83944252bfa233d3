//! Elections, truncations and changes of the ISR.

use super::{NODES, UNSYNCED, one_partition, run};
use crate::coverage;
use crate::faults::Condition;
use crate::operators::reassigner::Reassigner;
use crate::rng::Rng;
use crate::scenario::{Part, Scenario};
use crate::workloads::consumer::Consumer;
use crate::workloads::leader_poller::LeaderPoller;
use crate::workloads::producer::Producer;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq_base::simulation::Flaw;
use kq_base::types::{NodeId, Offset};

/// The producers can fill a smaller segment with one write each. A roll would then sync records that a script needs
/// unsynced, and a follower, which gets one segment in a fetch, would never catch up.
const SEGMENT_BYTES_MIN: u32 = 2_000;
/// A fetch that is held back neither times out nor changes the ISR.
const LONG_TIMEOUTS: &str = "replica.lag.time.max.ms=10000\nreplica.socket.timeout.ms=10000\n\
    broker.session.timeout.ms=1000\n";
/// Enough records that every producer has written some.
const RECORDS: Offset = 40;

/// Host index of each role in a scenario.
struct Roles {
    /// The initial leader.
    first: usize,
    /// The lagging replica, which leads briefly.
    lags: usize,
    /// The final leader.
    last: usize,
}

/// Lets a script elect a replica that lags, as an election during a rolling upgrade from release 0.5.0 does.
/// It removes its flaw at the end even if that is the flaw under test, so the tests plant theirs again for each run.
struct WithoutHandovers;

impl WithoutHandovers {
    fn begin() -> Self {
        // That guard would also remove the flaw under test.
        std::mem::forget(Flaw::HandoverSkipped.plant());
        WithoutHandovers
    }
}

impl Drop for WithoutHandovers {
    fn drop(&mut self) {
        Flaw::HandoverSkipped.remove();
    }
}

/// A former leader fetches from the end of a tail that its successor has overwritten. That offset must not count for the
/// high watermark, because the former leader can be elected again before it has truncated.
pub fn earlier_fetch(scenario: Scenario) -> Result<(), String> {
    let _guard = WithoutHandovers::begin();
    play(scenario, LONG_TIMEOUTS, |cluster, Roles { first, lags, last }| {
        cluster.hold_fetch_responses(first, lags);
        cluster.hold_fetch_responses(first, last);
        cluster.write_to(first, 2 * RECORDS);

        let stale_fetch = cluster.hold_fetch_requests(first, lags);
        cluster.elect([lags, first, last]);
        cluster.write_to(last, cluster.log_end(first) - cluster.log_end(last));
        cluster.await_fetches();

        // No follower learns of the divergence, or of a new high watermark.
        cluster.hold_fetch_responses(lags, first);
        cluster.hold_fetch_responses(lags, last);
        cluster.heal(stale_fetch);
        cluster.await_fetches();

        cluster.end(lags, StopKind::Kill, FOREVER_MS);
        cluster.expect("no leader is elected", |cluster| cluster.leader().is_some());
        cluster.release_fetch_responses(first, last);
        cluster.write_for(100);
        cluster.start(lags);
    })
}

/// A leader with a shorter log asks a follower to truncate, and loses leadership before the response arrives.
/// Truncating at that point would remove committed records.
pub fn late_answer(scenario: Scenario) -> Result<(), String> {
    let _guard = WithoutHandovers::begin();
    play(scenario, LONG_TIMEOUTS, |cluster, Roles { first, lags, last }| {
        cluster.hold_fetch_responses(first, lags);
        cluster.write_to(last, RECORDS);
        cluster.await_fetches();

        // Each leader gets the follower's fetch only when it knows of its election, and so does not refuse it.
        cluster.hold_fetch_responses(lags, first);
        for order in [[lags, first, last], [first, last, lags]] {
            let fetch = cluster.hold_fetch_requests(last, order[0]);
            cluster.hold_fetch_responses(order[0], last);
            cluster.elect(order);
            cluster.await_fetches();
            cluster.heal(fetch);
            cluster.await_fetches();
        }

        // The records are committed, which the follower does not know when the stale response arrives.
        cluster.release_fetch_responses(first, lags);
        cluster.await_fetches();
        cluster.release_fetch_responses(lags, last);
        cluster.await_fetches();

        cluster.end(first, StopKind::Kill, FOREVER_MS);
        cluster.expect("no leader is elected", |cluster| cluster.leader().is_some());
        cluster.write_for(100);
        cluster.start(first);
    })
}

/// The controller has added a follower to the ISR, and the leader does not know yet. That follower can be elected, so
/// nothing may be committed without it.
pub fn joining_follower(scenario: Scenario) -> Result<(), String> {
    play(scenario, LONG_TIMEOUTS, |cluster, Roles { first, lags, last }| {
        cluster.elect([first, last, lags]);
        cluster.write_for(50);
        cluster.end(last, StopKind::Kill, FOREVER_MS);
        cluster.await_isr_size(NODES - 1);
        cluster.await_fetches();

        let from_controllers = (NODES..cluster.hosts.len()).map(|controller| (controller, first)).collect();
        cluster.impose(Condition::Latency(from_controllers, 150), FOREVER_MS);
        cluster.start(last);
        cluster.stop_when("the follower does not join", |cluster| cluster.hosts[last].is_settled());
        cluster.hold_fetch_responses(first, last);
        cluster.write_for(40);
        cluster.end(first, StopKind::Kill, 1_500);
        cluster.advance(cluster.now + 700);
        cluster.write_for(100);
    })
}

/// A leader crashes with a tail that no follower has. When it returns, it must truncate that tail and nothing more.
pub fn diverged_leader(scenario: Scenario) -> Result<(), String> {
    play(scenario, "replica.high.watermark.checkpoint.interval.ms=500\n", |cluster, Roles { first, lags, last }| {
        // The checkpointed high watermark is then inside the log, and behind the committed records.
        cluster.advance(cluster.now + 500);
        cluster.write_to(last, RECORDS);
        cluster.await_idle();

        cluster.hold_fetch_responses(first, lags);
        cluster.hold_fetch_responses(first, last);
        cluster.write_to(first, RECORDS);
        cluster.end(first, StopKind::Kill, FOREVER_MS);
        cluster.write_to(last, RECORDS);
        cluster.start(first);
    })
}

/// A leader loses the end of its log, and is back before its session has expired. It must not write other records at
/// those offsets in the same leader epoch.
pub fn quick_restart(scenario: Scenario) -> Result<(), String> {
    play(scenario, LONG_TIMEOUTS, |cluster, Roles { first, .. }| {
        cluster.write_to(first, RECORDS);
        cluster.end(first, StopKind::TotalPowerCut, 1);
        cluster.write_for(300);
    })
}

/// A leader that is alone in the ISR takes records with `acks=1`, and then fails. No consumer may have read them,
/// because the next leader comes from the ELR.
pub fn below_min_isr(scenario: Scenario) -> Result<(), String> {
    play(scenario, "", |cluster, Roles { first, lags, last }| {
        let cuts = [lags, last].map(|follower| cluster.isolate(follower));
        cluster.await_isr_size(1);
        cluster.write_to(first, RECORDS);
        cluster.await_fetches();

        cluster.end(first, StopKind::Kill, FOREVER_MS);
        cuts.into_iter().for_each(|cut| cluster.heal(cut));
        cluster.expect("no leader is elected", |cluster| cluster.leader().is_some());
        cluster.start(first);
    })
}

/// The last replica in the ISR has lost its page cache, or synced records. It returns together with a replica that left
/// the ISR earlier. Neither may lead, because only the third one has all committed records.
pub fn last_replica(scenario: Scenario) -> Result<(), String> {
    let settings = if scenario.has(Part::PageCache) { UNSYNCED } else { "" };
    play(scenario, settings, |cluster, Roles { first, lags, last }| {
        cluster.faults.victim = first;
        let lagging = cluster.isolate(lags);
        cluster.await_isr_size(2);
        cluster.write_to(last, RECORDS);
        cluster.await_idle();
        if cluster.scenario.has(Part::PageCache) {
            // A roll may just have synced the whole log.
            cluster.expect("the log has no unsynced records", |cluster| {
                cluster.write_to(first, 1);
                cluster.await_fetches();
                cluster.has_unsynced_records(first)
            });
        }
        cluster.isolate(last);
        cluster.await_isr_size(1);

        if cluster.scenario.has(Part::LostTails) {
            // The write-ahead log would restore the records that no checkpoint covers.
            cluster.advance(cluster.now + 2 * cluster.scenario.settings["log.flush.offset.checkpoint.interval.ms"]);
            cluster.hosts[first].damage_at_stop = Some((Part::LostTails, Rng(cluster.rng.bits())));
        }
        cluster.end(first, StopKind::TotalPowerCut, 100);
        cluster.heal(lagging);
        // An election waits up to three session timeouts for the other replicas.
        cluster.write_for(500 + 3 * cluster.scenario.settings["broker.session.timeout.ms"]);
    })
}

/// The last batches of some segments are damaged while their broker is down. The broker then leads, and new consumers
/// reach them at about the same time, before any scrub does. They must get the intact records.
pub fn first_read(scenario: Scenario) -> Result<(), String> {
    play(scenario, "log.scrub.bytes.per.second=0\n", |cluster, Roles { first, lags, last }| {
        cluster.write_for(100);
        cluster.advance(cluster.now + 100);
        cluster.shut_down(first);
        cluster.faults.victim = first;
        let host = &mut cluster.hosts[first];
        host.has_lost_data = true;
        host.must_notice_damage = true;
        let mut bases = Vec::new();
        for disk in &host.disks {
            let base_of = |path: &str| path.strip_prefix("topic-0-0/")?.strip_suffix(".log")?.parse::<Offset>().ok();
            let files = disk.image();
            let segments: Vec<_> = files.keys().filter_map(|path| Some((path, base_of(path)?))).collect();
            for &(path, base) in segments.iter().take(segments.len().saturating_sub(1).clamp(1, 8)) {
                bases.push(base);
                disk.tamper(path, |bytes| bytes.last_mut().into_iter().for_each(|byte| *byte ^= 1));
            }
        }
        cluster.await_whole();
        cluster.elect([first, lags, last]);
        let partition_id = cluster.topics[0].id.map(|id| (id, 0));
        for base in bases {
            cluster.add_client(AnyClient::Consumer(Consumer::new(0, 0, true).starting_at(partition_id, base)));
        }
        cluster.write_for(300);

        // Another replica leads during each repair, so some damage may not have been read. The scrub must find that.
        cluster.hosts[first].extra_settings = "";
        cluster.shut_down(first);
    })
}

/// Another program fills the leader's disk, so that the news of its replacement does not fit into its metadata log.
/// Unless it steps aside, its consumers wait at its old log end for as long as the disk is full.
pub fn full_metadata_disk(scenario: Scenario) -> Result<(), String> {
    play(scenario, "", |cluster, Roles { first, .. }| {
        let full = cluster.fill_disk(first);

        cluster.busy = true;
        cluster.expect("the leader is not replaced", |cluster| cluster.leader().is_some_and(|host| host != first));
        cluster.expect("the replaced leader keeps its clients", |cluster| {
            let (topic, index) = cluster.partition();
            let process = cluster.hosts[first].process.as_ref();
            let leads = process.is_some_and(|process| process.node.status().leadership(topic, index).is_some());
            !leads || coverage::has_taken("isolated broker steps aside")
        });
        cluster.await_service("after the leader's disk became full");
        cluster.heal(full);
    })
}

/// The same happens to a follower, and then the leader changes. A client that asks only this follower never finds the
/// new leader, unless it is sent to another broker. That must end once the disk has space again.
pub fn full_follower(scenario: Scenario) -> Result<(), String> {
    play(scenario, "", |cluster, Roles { first, lags, last }| {
        let session_ms = cluster.scenario.settings["broker.session.timeout.ms"];
        let finds_leader = |cluster: &Cluster| poller(cluster).leader == Some(last as NodeId + 1);
        cluster.add_client(AnyClient::LeaderPoller(LeaderPoller::new(lags)));
        let full = cluster.fill_disk(lags);
        cluster.elect([last, first, lags]);

        for _ in 0..4 {
            cluster.advance(cluster.now + session_ms);
            let before = poller(cluster).disconnects;
            cluster.expect("the full broker keeps naming the old leader", |cluster| {
                finds_leader(cluster) || poller(cluster).disconnects > before
            });
        }

        cluster.heal(full);
        cluster.expect("the broker does not catch up", |cluster| finds_leader(cluster));
        cluster.await_whole();
        cluster.advance(cluster.now + session_ms);
        let before = poller(cluster).disconnects;
        cluster.advance(cluster.now + 2 * session_ms);
        if poller(cluster).disconnects > before {
            cluster.oracle.violated("the broker has caught up, but still sends clients away".to_owned());
        }
    })
}

fn poller(cluster: &Cluster) -> &LeaderPoller {
    let found = cluster.clients.iter().find_map(|conn| match &conn.client {
        AnyClient::LeaderPoller(poller) => Some(poller),
        _ => None,
    });
    found.expect("the script has added one")
}

/// Runs a script on one partition, with producers that go on writing while nothing is committed.
fn play(scenario: Scenario, settings: &'static str, script: impl FnOnce(&mut Cluster, Roles)) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    let (_, bytes) = cluster.topics[0].configs.iter_mut().find(|it| it.0 == "internal.segment.bytes").expect("a size");
    *bytes = bytes.parse::<u32>().expect("a number").max(SEGMENT_BYTES_MIN).to_string();
    cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
    cluster.add_client(AnyClient::Producer(Producer::idempotent(cluster.producer_number(), 0, 0)));
    run(cluster, settings, |cluster| {
        // These producers would outrun a follower that has yet to join the ISR.
        for _ in 0..4 {
            cluster.add_client(AnyClient::Producer(Producer::plain(cluster.producer_number(), 0, 0, 1)));
        }
        cluster.warm_up();

        let first = cluster.leader().unwrap_or(0);
        let other = 1 + cluster.rng.below(2_usize);
        script(cluster, Roles { first, lags: (first + other) % NODES, last: (first + NODES - other) % NODES });
    })
}
