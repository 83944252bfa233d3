//! The share group simulation with a back-off, a delay and order by key, in every combination.

use super::{QUEUE, new_cluster, run_with_faults};
use crate::cluster::client_conn::AnyClient;
use crate::cluster::run_scenario;
use crate::oracle::shares::waits::WaitSettings;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::types::Millis;

/// Runs the simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut cluster = new_cluster(seed);
    cluster.oracle.shares.waits.settings = settings(&mut cluster.rng);
    let keys = 4 + cluster.rng.below(12_usize);
    for connection in &mut cluster.clients {
        if let AnyClient::Producer(producer) = &mut connection.client {
            producer.keys = Some(keys);
        }
    }
    if !cluster.rng.one_in(3) {
        cluster.topics[QUEUE].configs.push(("message.timestamp.type", "LogAppendTime".to_owned()));
    }
    // With clocks that are hours apart, a timestamp from another host is never close to its due time.
    if cluster.rng.one_in(2) {
        for host in &mut cluster.hosts {
            host.skew_ms %= 50;
        }
    }
    run_scenario(cluster, verbosity, run_with_faults)
}

/// Turns at least one setting on.
fn settings(rng: &mut Rng) -> WaitSettings {
    let bits = 1 + rng.below(7_u8);
    // Short waits double several times in a run, and long ones outlast a failover.
    let (backoff_ms, backoff_max_ms): (Millis, Millis) =
        if bits & 1 == 0 { (0, 0) } else { *rng.pick(&[(10, 100), (60, 400), (400, 1_000), (800, 800)]) };
    let delay_ms = if bits & 2 == 0 { 0 } else { 20 + rng.below(300_i64) };
    WaitSettings { backoff_ms, backoff_max_ms, delay_ms, orders_by_key: bits & 4 != 0 }
}

/// The group configs for the settings that are on.
pub(super) fn configs(settings: WaitSettings) -> Vec<(&'static str, String)> {
    let times = [
        ("share.retry.backoff.ms", settings.backoff_ms),
        ("share.retry.backoff.max.ms", settings.backoff_max_ms),
        ("share.delivery.delay.ms", settings.delay_ms),
    ];
    let times = times.into_iter().filter(|(_, ms)| *ms > 0).map(|(name, ms)| (name, ms.to_string()));
    times.chain(settings.orders_by_key.then(|| ("share.ordering", "key".to_owned()))).collect()
}
