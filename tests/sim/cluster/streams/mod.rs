//! Streams group simulation (KIP-1071): the threads of a few processes share active and standby tasks while they and
//! their coordinator crash. Its fault profiles permit no loss of acknowledged data.

mod member;

pub use member::StreamsMember;

use super::client_conn::AnyClient;
use super::ensemble::SimZooKeeper;
use super::fault_profile::FaultProfile;
use super::final_checks::SETTLE_MS_MAX;
use super::host::Role;
use super::observer::Observer;
use super::reassigner::Reassigner;
use super::{Cluster, ENSEMBLE_ONE_IN, run_scenario, topic};
use crate::admin::Admin;
use crate::oracle::Cleanup;
use crate::oracle::streams::Thread;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::types::Millis;
use std::collections::BTreeSet;

pub const GROUP: &str = "application";
/// Index of the source topic.
const SOURCE: usize = 0;
/// The subtopology that reads the source topic.
const STATELESS: &str = "0";
/// The subtopology that reads the repartition topic and has a changelog.
const STATEFUL: &str = "1";
const HEARTBEAT_MS: Millis = 40;
const SESSION_MS: Millis = 400;

/// Runs the streams group simulation for one seed.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    run_scenario(new_cluster(seed), verbosity, |cluster| {
        cluster.run_with_short_faults(|cluster| cluster.oracle.assignments > 0);
    })
}

fn new_cluster(seed: u64) -> Cluster {
    const BROKERS: usize = 3;
    let mut rng = Rng::new(seed);
    let profile = FaultProfile::of_transactions(seed);
    let partitions = 2 + rng.below(2_i32);
    let processes = 2 + rng.below(2_usize);
    let standbys = rng.below(3_usize);
    let mut clients = vec![AnyClient::Admin(Admin::creating_only()), AnyClient::Observer(Observer::default())];
    for process in 0..processes {
        for index in 0..=rng.below(2_usize) {
            clients.push(AnyClient::StreamsMember(StreamsMember::new(Thread { process, index }, rng.below(2_i16))));
        }
    }
    clients.extend(profile.moves_ms.map(|pause_ms| AnyClient::Reassigner(Reassigner::new(BROKERS, pause_ms))));
    let zookeeper = (seed % ENSEMBLE_ONE_IN == 2).then(|| SimZooKeeper::new(BROKERS, 60 + rng.below(140)));
    let tuning = tuning(&mut rng, standbys);
    let topics = vec![topic(SOURCE, partitions, Cleanup::Delete)];
    let mut cluster =
        Cluster { profile, zookeeper, ..Cluster::with(seed, rng, &[Role::Both; BROKERS], topics, clients) };
    cluster.tuning += &tuning;
    for (subtopology, count) in [(STATELESS, 0), (STATEFUL, standbys.min(processes - 1))] {
        cluster.oracle.streams.standbys.extend((0..partitions).map(|index| ((subtopology.to_owned(), index), count)));
    }
    cluster
}

fn tuning(rng: &mut Rng, standbys: usize) -> String {
    let mut text = String::new();
    let mut set = |name: &str, value: i64| text.push_str(&format!("{name}={value}\n"));
    for bound in ["", "min."] {
        set(&format!("group.streams.{bound}heartbeat.interval.ms"), HEARTBEAT_MS);
        set(&format!("group.streams.{bound}session.timeout.ms"), SESSION_MS);
    }
    set("group.streams.assignment.interval.ms", *rng.pick(&[0, 0, 50]));
    set("group.streams.initial.rebalance.delay.ms", *rng.pick(&[0, 60]));
    set("group.streams.num.standby.replicas", standbys as i64);
    // The long fetch wait keeps idle partitions cheap.
    set("replica.fetch.wait.max.ms", 30);
    text
}

impl Cluster {
    fn streams_members(&self) -> impl Iterator<Item = &StreamsMember> {
        self.clients.iter().filter_map(|connection| match &connection.client {
            AnyClient::StreamsMember(member) => Some(member),
            _ => None,
        })
    }

    /// Waits until all members of the streams group have one epoch and run all tasks.
    pub(super) fn await_stable_streams_group(&mut self) {
        if self.streams_members().next().is_none() {
            return;
        }
        let started_at = self.now;
        let is_stable = |cluster: &mut Cluster| {
            let epochs: Option<BTreeSet<i32>> =
                cluster.streams_members().map(|member| member.stable_epoch(started_at)).collect();
            epochs.is_some_and(|epochs| epochs.len() == 1) && cluster.oracle.streams.is_fully_assigned()
        };
        if !self.advance_until(SETTLE_MS_MAX, is_stable) {
            let members: Vec<String> = self.streams_members().map(StreamsMember::describe).collect();
            self.oracle.violated(format!("the streams group does not converge:\n  {}", members.join("\n  ")));
        }
    }
}
