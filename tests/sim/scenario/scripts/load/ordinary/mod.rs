//! An ordinary cluster under an ordinary mix of loads, with one planned event. No check has an exemption:
//!
//! 1. Nothing that was acknowledged is lost or set aside, also with `acks=1`.
//! 2. No broker is demoted, and no ISR shrinks, except as the event asks.
//! 3. A light client waits for less than [`LIGHT_WAIT_MS`], while enough of its replicas run.
//! 4. A bulk job gets at least a third of its slowest resource.
//!
//! The constants are those of a real cluster. [`ms`] and [`bytes`] scale them down like the rules of flow control.

mod hardware;
mod loads;
mod watch;

use crate::operators::reassigner::Reassigner;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::scenario::settings::time_divisor;
use crate::world::client_conn::AnyClient;
use crate::world::{Cluster, FOREVER_MS};
use hardware::Hardware;
use kq_base::types::{Millis, NodeId};
use kq_meta::healing::ManualDemotion;
use loads::{Kind, Load};
use watch::Watch;

pub const PACE: Millis = 10;
const SIZE_DIVISOR: usize = 64;

const LIGHT_WAIT_MS: Millis = ms(3_000);
/// The longest wait of a steady job, if a leader's disk has become too slow for it.
const STEADY_WAIT_MS: Millis = ms(5_000);
/// A wait between the two limits counts as a [known failure](crate::known_failures), whatever its cause.
const STEADY_WAIT_MS_MAX: Millis = ms(7_000);
const LOAD_MS: Millis = ms(20_000);
const DOWN_MS: Millis = ms(3_000);
/// The time in which an event must be over. For a restart, it counts from the start of the broker.
const EVENT_MS: Millis = ms(30_000);
const AFTER_EVENT_MS: Millis = ms(3_000);
const DIP_MS: Millis = ms(4_000);
/// Any rule that reacts to a dip has done so by then.
const AFTER_DIPS_MS: Millis = ms(15_000);
const HEALTH_CHECK_MS: Millis = ms(250);
const SLOWED_MS: Millis = ms(60_000);

const fn ms(real_ms: Millis) -> Millis {
    real_ms / time_divisor(PACE) as Millis
}

const fn bytes(real_bytes: usize) -> usize {
    real_bytes / SIZE_DIVISOR
}

/// Converts megabytes a second to bytes in a simulated millisecond.
const fn rate(megabytes: usize) -> usize {
    bytes(megabytes * 1_000_000) / ms(1_000) as usize
}

pub fn without_faults(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("ordinary");
    let hardware = Hardware::draw(3 + rng.below(7_usize), &mut rng);
    let loads = loads::draw_mix(&hardware, &mut rng);
    play(scenario, hardware, &loads, |cluster, watch| {
        cluster.oracle.is_fault_free = true;
        watch.run_for(cluster, LOAD_MS);
        watch.check_bulk_rate(cluster);

        let events: [fn(&mut Cluster, &mut Watch<'_>, &mut Rng); 3] = [restart, demote, reassign];
        let event = *rng.pick(&events);
        event(cluster, watch, &mut rng);
        watch.run_for(cluster, AFTER_EVENT_MS);
        watch.check_waits(cluster, Kind::Light, LIGHT_WAIT_MS);
    })
}

/// One disk falls to a tenth of the slowest bandwidth, far below half of a steady load. The operator follows health's advice
/// at once. The broker may leave each ISR, but only once.
pub fn slowed_disk(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("slowed disk");
    let hardware = Hardware::draw(3, &mut rng).limited_by_disks();
    let loads = loads::steady_and_idle(&hardware);
    let host = rng.below(hardware.brokers());
    let bytes_per_ms = hardware.disks[host] as u64;
    let slowest = hardware.slowest_disk() as u64;
    play(scenario, hardware, &loads, |cluster, watch| {
        watch.run_for(cluster, DOWN_MS);
        watch.leaving = Some(host);
        set_disk_bandwidth(cluster, host, slowest / 10);
        let end = cluster.now + SLOWED_MS;
        while cluster.now < end && cluster.result().is_ok() && !cluster.advises_demotion(host) {
            watch.run_for(cluster, HEALTH_CHECK_MS);
        }
        if cluster.now < end {
            cluster.set_demoted(host, ManualDemotion::LeavesIsrs);
        }
        watch.run_for(cluster, end - cluster.now);
        set_disk_bandwidth(cluster, host, bytes_per_ms);
        watch.check_waits(cluster, Kind::Steady, STEADY_WAIT_MS_MAX);
        watch.check_waits(cluster, Kind::Steady, STEADY_WAIT_MS);

        // The broker works off its backlog.
        cluster.busy = false;
        cluster.advance(cluster.now + SLOWED_MS);
        cluster.set_demoted(host, ManualDemotion::None);
    })
}

/// Under a bulk load on five brokers, each volume in turn falls to a quarter for a few seconds, as shared cloud volumes do.
pub fn dipping_disks(scenario: Scenario) -> Result<(), String> {
    let mut rng = scenario.stream("dipping disks");
    let hardware = Hardware::draw(5, &mut rng).limited_by_disks();
    let loads = loads::light_and_bulk(&hardware, &mut rng);
    let disks = hardware.disks.clone();
    play(scenario, hardware, &loads, |cluster, watch| {
        cluster.oracle.is_fault_free = true;
        watch.run_for(cluster, DOWN_MS);
        for (host, bytes_per_ms) in disks.into_iter().enumerate() {
            set_disk_bandwidth(cluster, host, bytes_per_ms as u64 / 4);
            watch.run_for(cluster, DIP_MS);
            set_disk_bandwidth(cluster, host, bytes_per_ms as u64);
        }
        watch.run_for(cluster, AFTER_DIPS_MS);
    })
}

fn set_disk_bandwidth(cluster: &mut Cluster, host: usize, bytes_per_ms: u64) {
    let host = &mut cluster.hosts[host];
    if let Some(process) = &mut host.process {
        process.store.set_bandwidth(cluster.now + host.skew_ms, bytes_per_ms);
    }
}

fn play(
    mut scenario: Scenario,
    hardware: Hardware,
    loads: &[Load],
    script: impl FnOnce(&mut Cluster, &mut Watch<'_>),
) -> Result<(), String> {
    scenario.load_pace = 5 * PACE;
    scenario.size_divisor = SIZE_DIVISOR as u64;
    scenario.settings.extend([
        ("replica.fetch.max.bytes", bytes(1 << 20) as i64),
        ("replica.fetch.response.max.bytes", bytes(10 << 20) as i64),
        ("replica.fetch.wait.max.ms", ms(500)),
        // The largest append that it takes is then in proportion.
        ("log.write.ahead.max.bytes", 128 << 10),
        ("log.index.interval.bytes", 4_096),
        ("log.roll.ms", FOREVER_MS),
        ("log.scrub.interval.ms", FOREVER_MS),
    ]);
    let mut cluster = hardware.build(scenario);
    cluster.trace(|| format!("{hardware:?}\n{loads:?}"));
    loads::add_topics(&mut cluster, loads);

    crate::scenario::scripts::run(cluster, super::SETTINGS, |cluster| {
        cluster.expect("a topic is not created", |cluster| cluster.topics.iter().all(|topic| topic.id.is_some()));
        cluster.await_whole();
        if cluster.result().is_err() {
            return;
        }
        hardware.connect(cluster);
        cluster.busy = true;
        loads::start(cluster, loads);
        let mut watch = Watch::new(cluster, &hardware, loads);
        script(cluster, &mut watch);
        cluster.end_load();
        loads::prepare_final_checks(cluster, loads);
    })
}

fn restart(cluster: &mut Cluster, watch: &mut Watch<'_>, rng: &mut Rng) {
    let host = rng.below(cluster.brokers);
    let stopped_at = cluster.now;
    watch.leaving = Some(host);
    cluster.hosts[host].stays_down = true;
    watch.run_until(cluster, "the broker does not stop", |cluster| {
        // A paused process misses the signal.
        cluster.request_shutdown(host);
        cluster.hosts[host].process.is_none()
    });
    watch.run_for(cluster, DOWN_MS);

    cluster.hosts[host].stays_down = false;
    cluster.start(host);
    let started_at = cluster.now;
    watch.run_until(cluster, "the broker does not rejoin all ISRs", |cluster| {
        cluster.invariants.last().is_some_and(|seen| seen.in_sync && seen.asked_at > started_at)
            && cluster.hosts[host].is_settled()
    });
    watch.outage = Some((host, stopped_at..cluster.now));
}

fn demote(cluster: &mut Cluster, watch: &mut Watch<'_>, rng: &mut Rng) {
    let host = rng.below(cluster.brokers);
    cluster.set_demoted(host, ManualDemotion::KeepsIsrs);
    watch.run_for(cluster, DOWN_MS);
    cluster.set_demoted(host, ManualDemotion::None);
}

/// Gives a light client's partition other replicas, and another leader.
fn reassign(cluster: &mut Cluster, watch: &mut Watch<'_>, rng: &mut Rng) {
    let mut brokers: Vec<NodeId> = (1..=cluster.brokers as NodeId).collect();
    let replicas = (0..cluster.topics[0].replicas).map(|_| brokers.remove(rng.below(brokers.len())));
    let mut reassigner = Reassigner::scripted();
    reassigner.command(replicas.collect());
    watch.reassigned = Some(cluster.partition());
    cluster.add_client(AnyClient::Reassigner(reassigner));

    let index = cluster.clients.len() - 1;
    watch.run_until(cluster, "the reassignment does not end", |cluster| {
        matches!(&cluster.clients[index].client, AnyClient::Reassigner(reassigner) if reassigner.is_command_done())
    });
}
