//! Scripts for what random runs hit once in ten thousand seeds or never. No other faults are injected.

use super::{Part, Scenario};
use crate::checks::oracle::Cleanup;
use crate::faults::Condition;
use crate::operators::admin::Admin;
use crate::operators::reassigner::Reassigner;
use crate::rng::Rng;
use crate::workloads::client::Purpose;
use crate::workloads::consumer::Consumer;
use crate::workloads::producer::Producer;
use crate::workloads::topic;
use crate::world::client_conn::{AnyClient, ClientConn, Stage};
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS, SETTLE_MS_MAX};
use kq::types::{Millis, NodeId, Offset};

/// Number of brokers. Each has a replica.
const NODES: usize = 3;
/// Timeout of each scenario step, in milliseconds.
const STEP_MS_MAX: Millis = 3_000;
/// The long lag time keeps a delayed response from shrinking the ISR.
const SETTINGS: &str = "replica.lag.time.max.ms=10000\nreplica.socket.timeout.ms=10000\n\
    broker.heartbeat.interval.ms=10\nbroker.session.timeout.ms=60\n";
/// A retention check would sync the log, and a checkpointed high watermark would reveal the loss.
const UNSYNCED: &str = "log.retention.check.interval.ms=60000\nreplica.high.watermark.checkpoint.interval.ms=60000\n";

/// Host index of each role in a scenario.
struct Roles {
    /// The initial leader.
    first: usize,
    /// The lagging replica, which leads briefly.
    lags: usize,
    /// The final leader.
    last: usize,
}

/// A follower fetched far in an earlier leader epoch. The next leader had less of that log and has since overwritten
/// it. The follower is unaware of this and must not rejoin the ISR based on its log end offset.
pub fn earlier_fetch(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETTINGS, |cluster, Roles { first, lags, last }| {
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(300);
        let cut = cluster.isolate_and_wait(last);
        cluster.elect([lags, last, first]);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 20);
        cluster.elect([first, last, lags]);
        // The first leader is back and writes past its earlier log end, but none of that is committed yet.
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(600);
        // The follower returns and reports its offset, but does not receive the divergence response.
        cluster.hold_fetch_responses(first, last);
        cluster.hold_fetch_responses(lags, last);
        cluster.heal(cut);
        cluster.wait_for(NODES);
        // The follower takes a while to detect its broken connection.
        cluster.advance(cluster.now + 700);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 60);
        cluster.end(first, StopKind::Kill, 300);
        cluster.advance(cluster.now + 200);
        cluster.release_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, last);
        cluster.write_for(100);
    })
}

/// A leader with a shorter log tells a follower to truncate, and loses leadership before the response arrives.
/// Truncating at that point would remove committed records.
pub fn late_answer(scenario: Scenario) -> Result<(), String> {
    play(scenario, SETTINGS, |cluster, Roles { first, lags, last }| {
        cluster.hold_fetch_responses(first, lags);
        cluster.write_for(100);
        cluster.hold_fetch_responses(lags, first);
        cluster.hold_fetch_responses(lags, last);
        cluster.elect([lags, first, last]);
        cluster.release_fetch_responses(first, lags);
        cluster.advance(cluster.now + 30);
        cluster.elect([first, last, lags]);
        cluster.write_for(60);
        // The stale response arrives, and the follower then loses contact with the leader.
        cluster.hold_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, last);
        cluster.advance(cluster.now + 10);
        cluster.end(first, StopKind::Kill, 300);
        cluster.advance(cluster.now + 200);
        cluster.release_fetch_responses(first, last);
        cluster.release_fetch_responses(lags, first);
        cluster.write_for(100);
    })
}

/// The controller has added a follower to the ISR, and the leader does not know yet. That follower can be elected, so
/// nothing may be committed without it.
pub fn joining_follower(scenario: Scenario) -> Result<(), String> {
    play(scenario, "replica.lag.time.max.ms=10000\nbroker.session.timeout.ms=1000\n", |cluster, roles| {
        let Roles { first, lags, last } = roles;
        cluster.elect([first, last, lags]);
        cluster.write_for(50);
        cluster.end(last, StopKind::Kill, FOREVER_MS);
        cluster.wait_for(NODES - 1);
        cluster.advance(cluster.now + 50);
        let from_controllers = (NODES..cluster.hosts.len()).map(|controller| (controller, first)).collect();
        cluster.impose(Condition::Latency(from_controllers, 150), STEP_MS_MAX);
        cluster.start(last);
        cluster.advance_until(STEP_MS_MAX, |cluster| cluster.invariants.last().is_some_and(|seen| seen.in_sync));
        cluster.hold_fetch_responses(first, last);
        cluster.write_for(40);
        cluster.end(first, StopKind::Kill, 1_500);
        cluster.advance(cluster.now + 700);
        cluster.write_for(100);
    })
}

/// The last replica in the ISR returns from a power cut before the others do. It has lost its page cache, or synced
/// records. It must not lead, because only the others have all committed records.
pub fn last_replica(scenario: Scenario) -> Result<(), String> {
    let settings = if scenario.has(Part::PageCache) { UNSYNCED } else { SETTINGS };
    play(scenario, settings, |cluster, _| {
        cluster.faults.victim = 0;
        cluster.elect([0, 1, 2]);
        cluster.write_for(100);
        let cut = cluster.cut(&[1, 2], &[0, 3, 4, 5], STEP_MS_MAX);
        cluster.advance(cluster.now + 400);
        let is_damaged = cluster.scenario.has(Part::LostTails);
        cluster.hosts[0].damage_at_stop = is_damaged.then(|| (Part::LostTails, Rng(cluster.rng.bits())));
        cluster.end(0, StopKind::PowerCut, 100);
        cluster.advance(cluster.now + 600);
        cluster.heal(cut);
        cluster.write_for(100);
    })
}

/// The last batches of some segments are damaged while their broker is down. The broker then leads, and new consumers
/// reach them at about the same time, before any scrub does. They must get the intact records.
pub fn first_read(scenario: Scenario) -> Result<(), String> {
    play(scenario, "log.scrub.bytes.per.second=0\n", |cluster, Roles { first, lags, last }| {
        cluster.write_for(100);
        cluster.advance(cluster.now + 100);
        cluster.request_shutdown(first);
        // The broker may be down for only a few milliseconds. One that does not stop is killed.
        while cluster.hosts[first].process.is_some() && cluster.oracle.violation.is_none() {
            cluster.advance(cluster.now + 1);
        }
        cluster.faults.victim = first;
        let host = &mut cluster.hosts[first];
        (host.has_lost_data, host.must_notice_damage) = (true, true);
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
    })
}

/// A replica that is empty, behind or diverged becomes the leader when all records are in the bucket. None is lost.
pub fn unclean_election(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.topics[0].configs.push(("unclean.leader.election.enable", "true".to_owned()));
    cluster.begin();
    cluster.expect("no local segment is deleted", |cluster| {
        cluster.topics[0]
            .id
            .is_some_and(|id| cluster.local_logs((id, 0)).filter(|(_, log)| log.start > 0).count() == NODES)
    });
    cluster.await_whole();
    let stale = cluster.rng.below(NODES);
    if cluster.leader() == Some(stale) {
        // Its log ends in records that no other replica has.
        let others: Vec<usize> = (0..cluster.hosts.len()).filter(|h| *h != stale).collect();
        cluster.cut(&[stale], &others, 30);
        cluster.advance(cluster.now + 25);
    }
    cluster.end(stale, StopKind::Kill, FOREVER_MS);
    let is_wiped = cluster.rng.one_in(2);
    if is_wiped {
        cluster.hosts[stale].replace_disks(0, &mut cluster.rng);
    }
    let wanted = cluster.oracle.acks + 100;
    cluster.expect("no write succeeds without one replica", |cluster| cluster.oracle.acks >= wanted);
    cluster.busy = false;
    cluster.expect("the records are not uploaded", |cluster| cluster.is_idle() && cluster.missing_upload().is_none());
    (0..NODES).for_each(|h| cluster.end(h, StopKind::Kill, FOREVER_MS));
    // The other replicas follow the new leader, and take the records back from the bucket.
    cluster.hosts.iter_mut().for_each(|host| host.has_lost_data = true);
    cluster.start(stale);
    // The controller accepts a new disk only until it has fenced the last leader. After that, it waits for an operator.
    if !cluster.advance_until(SETTLE_MS_MAX, |cluster| cluster.leader() == Some(stale)) && !is_wiped {
        cluster.oracle.violated("no unclean election".to_owned());
    }
    // The consumer reads from the new leader.
    cluster.advance(cluster.now + 200);
    (0..NODES).for_each(|h| cluster.start(h));
    cluster.finish();
    cluster.result()
}

/// A cluster with one partition, an idempotent producer and a consumer.
fn one_partition(scenario: Scenario) -> Cluster {
    let mut cluster = Cluster::new(scenario);
    cluster.add_topic(topic(&cluster.scenario, "topic-0", Purpose::Records, 1, Cleanup::Delete));
    cluster.add_client(AnyClient::Admin(Admin::default()));
    cluster.add_producers(0, 0);
    cluster
}

/// Runs a script on one partition, once all replicas are in sync. Producers write only when the script says so.
fn play(scenario: Scenario, settings: &'static str, script: impl FnOnce(&mut Cluster, Roles)) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.hosts.iter_mut().for_each(|host| host.extra_settings = settings);
    cluster.add_client(AnyClient::Reassigner(Reassigner::scripted()));
    cluster.add_client(AnyClient::Producer(Producer::idempotent(cluster.producer_number(), 0, 0)));
    (0..4).for_each(|_| cluster.add_client(AnyClient::Producer(Producer::plain(cluster.producer_number(), 0, 0, 1))));
    cluster.begin();
    cluster.expect("the cluster does not start", Cluster::is_every_workload_running);
    cluster.busy = false;
    cluster.await_whole();
    let (first, other) = (cluster.leader().unwrap_or(0), 1 + cluster.rng.below(2_usize));
    script(&mut cluster, Roles { first, lags: (first + other) % NODES, last: (first + NODES - other) % NODES });
    cluster.finish();
    cluster.result()
}

impl Cluster {
    fn leader(&self) -> Option<usize> {
        let id = self.topics[0].id?;
        let epochs = self.processes().filter_map(|(h, process)| Some((process.node.status().leadership(id, 0)?.0, h)));
        epochs.max().map(|(_, h)| h)
    }

    /// Holds back one node's fetch responses to another.
    fn hold_fetch_responses(&mut self, from: usize, to: usize) {
        self.impose(Condition::HeldFetches((from, to)), FOREVER_MS);
    }

    fn release_fetch_responses(&mut self, from: usize, to: usize) {
        self.heal_where(|condition| *condition == Condition::HeldFetches((from, to)));
    }

    /// Partitions a node from the others and waits until they have fenced it.
    fn isolate_and_wait(&mut self, host: usize) -> u64 {
        let others: Vec<usize> = (0..NODES).filter(|other| *other != host).collect();
        let cut = self.cut(&[host], &others, STEP_MS_MAX);
        self.wait_for(NODES - 1);
        cut
    }

    /// Waits until the metadata lists this many brokers.
    fn wait_for(&mut self, nodes: usize) {
        let known =
            |cluster: &mut Cluster| cluster.invariants.last().is_some_and(|observation| observation.brokers == nodes);
        if !self.advance_until(STEP_MS_MAX, known) {
            self.oracle.violated(format!("the metadata does not list {nodes} brokers"));
        }
    }

    /// Lets producers write for a while.
    fn write_for(&mut self, ms: Millis) {
        self.busy = true;
        self.advance(self.now + ms);
        self.busy = false;
    }

    /// Reorders the partition's replicas and elects the first as leader.
    fn elect(&mut self, order: [usize; NODES]) {
        let order = order.map(|host| host as NodeId + 1);
        let is_reassigner = |conn: &ClientConn| matches!(conn.client, AnyClient::Reassigner(_));
        let reassigner_index = self.clients.iter().position(is_reassigner).expect("a reassignment client");
        // The node it was connected to may be paused.
        self.leave(reassigner_index);
        self.connect_client(reassigner_index, order[0] as usize - 1, Stage::Connected);
        let AnyClient::Reassigner(known) = &mut self.clients[reassigner_index].client else { return };
        known.command(order.to_vec());
        let is_reassigned = |cluster: &mut Cluster| match &cluster.clients[reassigner_index].client {
            AnyClient::Reassigner(known) => known.is_command_done(),
            _ => false,
        };
        if !self.advance_until(STEP_MS_MAX, is_reassigned) {
            self.oracle.violated(format!("the replica order did not change to {order:?}"));
        }
    }
}
