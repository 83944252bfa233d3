//! The machines of an ordinary cluster.

use super::{ms, rate};
use crate::faults::Condition;
use crate::rng::Rng;
use crate::scenario::{Part, Scenario};
use crate::world::host::Role;
use crate::world::links::Links;
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::Millis;

const VOTERS: usize = 3;
const ROUND_TRIP_MS_MAX: Millis = ms(30);

/// Bandwidths are in bytes per millisecond, and by broker.
#[derive(Debug)]
pub struct Hardware {
    pub disks: Vec<usize>,
    pub links: Vec<usize>,
    /// The brokers that are short of CPU.
    pub busy: Vec<usize>,
    /// The time from one rack to another.
    latency_ms: Millis,
}

impl Hardware {
    /// Volumes and links differ by up to a half. Either may be the bottleneck.
    pub fn draw(brokers: usize, rng: &mut Rng) -> Hardware {
        let mut bandwidths = |lowest: usize, spread: usize| {
            let slowest = rate(lowest + rng.below(spread));
            let extras = [0, rng.below(slowest / 2), slowest / 2, slowest / 2];
            (0..brokers).map(|_| slowest + rng.pick(&extras)).collect()
        };
        let disks = bandwidths(15, 10);
        let links = bandwidths(25, 75);
        let busy_percent = *rng.pick(&[0, 30, 100]);
        let busy = (0..brokers).filter(|_| rng.below(100) < busy_percent).collect();
        Hardware { disks, links, busy, latency_ms: rng.below(ROUND_TRIP_MS_MAX / 2 + 1) }
    }

    /// Removes the other limits, so that two brokers can carry a load that takes over half of their disks.
    pub fn limited_by_disks(self) -> Hardware {
        Hardware { links: vec![rate(200); self.brokers()], busy: Vec::new(), latency_ms: 0, ..self }
    }

    pub fn brokers(&self) -> usize {
        self.disks.len()
    }

    pub fn slowest_disk(&self) -> usize {
        *self.disks.iter().min().expect("there are brokers")
    }

    pub fn build(&self, mut scenario: Scenario) -> Cluster {
        scenario.roles = vec![Role::Broker; self.brokers()];
        if scenario.has(Part::DedicatedControllers) {
            scenario.roles.push(Role::Controller);
        } else {
            scenario.roles[..VOTERS].fill(Role::Both);
        }
        if self.brokers().is_multiple_of(scenario.racks) {
            // Racks of different sizes would give their brokers different numbers of replicas.
            scenario.parts.insert(Part::Racks);
        }
        scenario.dirs = vec![1; scenario.roles.len()];

        let mut cluster = Cluster::new(scenario);
        for (host, disk) in cluster.hosts.iter_mut().zip(&self.disks) {
            host.disk_bytes_per_ms = Some(*disk as u64);
        }
        cluster
    }

    /// Limits the links, and puts the racks apart.
    pub fn connect(&self, cluster: &mut Cluster) {
        let mut links = self.links.clone();
        links.resize(cluster.hosts.len(), self.links[0]);
        cluster.links = Some(Links::new(links));

        let hosts = 0..cluster.hosts.len();
        let racks = cluster.scenario.racks;
        let pairs = hosts.clone().flat_map(|from| hosts.clone().map(move |to| (from, to)));
        let distant = pairs.filter(|(from, to)| from % racks != to % racks).collect();
        cluster.impose(Condition::Latency(distant, self.latency_ms), FOREVER_MS);
    }
}
