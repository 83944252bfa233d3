//! Clusters of 12 to 30 brokers on three racks. A fault hits a rack or a route, and ends at different times for different
//! brokers. The automatic actions must stay in proportion to it.

use super::Scenario;
use crate::checks::oracle::Cleanup;
use crate::faults::{Condition, Link};
use crate::operators::admin::Admin;
use crate::rng::Rng;
use crate::workloads::client::Purpose;
use crate::workloads::topic;
use crate::world::client_conn::AnyClient;
use crate::world::host::{Role, StopKind};
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::{Millis, NodeId};

const RACKS: usize = 3;
const BROKERS_PER_RACK: std::ops::Range<usize> = 4..11;
/// The partitions that have clients. The others are idle.
const BUSY_PARTITIONS: i32 = 4;
const SETTINGS: &str = "self.healing.enable=true\n";
/// The session timeouts after which the controller has acted on a broken link.
const REACTION_SESSIONS: Millis = 6;

/// The time within which all brokers have registered. A topic that is created earlier has replicas on only the first few.
const START_MS: Millis = 600;

/// Draws the size. Each rack has one voter.
fn widen(mut scenario: Scenario) -> Scenario {
    let per_rack = BROKERS_PER_RACK.start + scenario.stream("size").below(BROKERS_PER_RACK.len());
    scenario.roles = vec![Role::Broker; RACKS * per_rack];
    scenario.roles[..RACKS].fill(Role::Both);
    scenario.dirs = vec![1; scenario.roles.len()];
    scenario.racks = RACKS;
    scenario
}

/// A cluster with one topic, of which each broker leads one to three partitions.
fn with_wide_topic(scenario: Scenario) -> Cluster {
    let mut cluster = Cluster::new(widen(scenario));
    let partitions = cluster.brokers as i32 * (1 + cluster.scenario.stream("partitions").below(3));
    cluster.add_topic(topic(&cluster.scenario, "topic-0", Purpose::Records, partitions, Cleanup::Delete));
    cluster.add_client(AnyClient::Admin(Admin::default()));
    for partition in 0..BUSY_PARTITIONS {
        cluster.add_producers(0, partition);
    }
    cluster
}

/// Runs a script while the clients are busy.
fn play(mut cluster: Cluster, script: impl FnOnce(&mut Cluster, &mut Rng)) -> Result<(), String> {
    let mut rng = cluster.scenario.stream("racks");
    cluster.postpone_events(START_MS);
    super::run(cluster, SETTINGS, |cluster| {
        cluster.resume_clients(true);
        script(cluster, &mut rng);
    })
}

/// One broker cannot connect to a rack, or the rack cannot connect to it, or both.
pub fn lost_route(scenario: Scenario) -> Result<(), String> {
    play(with_wide_topic(scenario), |cluster, rng| {
        let faulty = rng.below(cluster.brokers);
        let rack = cluster.rack(faulty + 1 + rng.below(RACKS - 1));
        let (outbound, inbound) = *rng.pick(&[(true, true), (true, false), (false, true)]);
        let links_of = |peer: &usize| {
            let links = [outbound.then_some((faulty, *peer)), inbound.then_some((*peer, faulty))];
            links.into_iter().flatten().collect()
        };
        let routes = cluster.firewall(rack.iter().map(links_of).collect());

        cluster.await_reaction();
        cluster.await_service("while a broker has no route to a rack");
        let allowed = cluster.either_end(faulty, &rack);
        cluster.mend_one_by_one(routes, rng);
        cluster.check_actions(&allowed, 1);
    })
}

/// No broker of one rack reaches any broker of another. The third rack reaches both.
pub fn cut_racks(scenario: Scenario) -> Result<(), String> {
    play(with_wide_topic(scenario), |cluster, rng| {
        if let Some(id) = (1..=cluster.brokers as NodeId).find(|id| cluster.invariants.replicas_on(*id) == 0) {
            cluster.oracle.violated(format!("n{id} has no replica, so the cut would not affect it"));
        }
        let first = rng.below(RACKS);
        let others = cluster.rack(first + 1);
        let links_of = |host: usize| others.iter().flat_map(|other| [(host, *other), (*other, host)]).collect();
        let routes = cluster.firewall(cluster.rack(first).into_iter().map(links_of).collect());

        cluster.await_reaction();
        cluster.expect("health does not name the broken links", |cluster| {
            cluster.problems().iter().any(|problem| problem.contains("broken_links"))
        });
        cluster.await_service("while two racks are cut apart");
        cluster.mend_one_by_one(routes, rng);
        cluster.check_actions(&[], 0);
    })
}

/// A broker cannot connect to another one, which it needs for transactions or a share group. Often it follows none of
/// that broker's partitions.
pub fn one_way_firewall(scenario: Scenario) -> Result<(), String> {
    play(Cluster::with_workloads(widen(scenario)), |cluster, rng| {
        let coordinator = *rng.pick(&cluster.invariants.leaders(|topic| topic.starts_with("__")));
        let leader = *rng.pick(&cluster.invariants.leaders(|topic| !topic.starts_with("__")));
        if coordinator == leader {
            return;
        }
        let link = if rng.one_in(2) { (coordinator, leader) } else { (leader, coordinator) };
        if rng.one_in(3) {
            cluster.close_to_new_connections(link);
        } else {
            cluster.firewall(vec![vec![link]]);
        }

        cluster.await_reaction();
        cluster.await_service("while one broker cannot connect to another");
        cluster.busy = false;
        cluster.await_idle();
        cluster.await_transaction_ends();
        cluster.resume_clients(true);
        cluster.check_actions(&[coordinator, leader], 1);
    })
}

/// A rack is down for longer than the healing delay. Its brokers return within half of that delay.
pub fn returning_rack(scenario: Scenario) -> Result<(), String> {
    play(with_wide_topic(scenario), |cluster, rng| {
        let rack = cluster.lose_rack(rng);
        let delay_ms = cluster.scenario.settings["self.healing.delay.ms"];
        for host in &rack {
            cluster.bring_back(*host);
            cluster.advance(cluster.now + delay_ms / 2 / rack.len() as Millis);
        }

        cluster.await_whole();
        cluster.check_actions(&[], 0);
    })
}

/// Only one broker of a rack returns.
pub fn rack_of_one(scenario: Scenario) -> Result<(), String> {
    play(with_wide_topic(scenario), |cluster, rng| {
        let rack = cluster.lose_rack(rng);
        cluster.bring_back(rack[0]);
        cluster.expect("self-healing does not replace the lost replicas", |cluster| {
            rack[1..].iter().all(|host| cluster.invariants.is_replicated_without(*host as NodeId + 1))
        });

        let running = cluster.brokers - rack.len() + 1;
        let share = (3 * cluster.topics[0].partitions as usize).div_ceil(running);
        let held = cluster.invariants.replicas_on(rack[0] as NodeId + 1);
        if held > 2 * share {
            cluster.oracle.violated(format!("n{} has {held} replicas, and its share is {share}", rack[0] + 1));
        }
        for host in &rack[1..] {
            cluster.bring_back(*host);
        }
    })
}

impl Cluster {
    /// The hosts of the rack that `host` is in.
    fn rack(&self, host: usize) -> Vec<usize> {
        (0..self.brokers).filter(|other| other % RACKS == host % RACKS).collect()
    }

    /// The brokers that can explain a lost route. If only one broker of the rack shares a partition with the faulty one,
    /// either end does.
    fn either_end(&self, faulty: usize, rack: &[usize]) -> Vec<usize> {
        let problems = self.problems().join("\n");
        let is_single_link = problems.contains("its link to broker") || problems.contains("the link from broker");
        rack.iter().copied().filter(|_| is_single_link).chain([faulty]).collect()
    }

    /// Imposes one condition for each set of links, and returns their numbers.
    fn firewall(&mut self, routes: Vec<Vec<Link>>) -> Vec<u64> {
        routes.into_iter().map(|links| self.impose(Condition::Firewalled(links), FOREVER_MS)).collect()
    }

    fn await_reaction(&mut self) {
        self.advance(self.now + REACTION_SESSIONS * self.scenario.settings["broker.session.timeout.ms"]);
    }

    /// Ends the conditions in a random order, within half a session timeout.
    fn mend_one_by_one(&mut self, mut conditions: Vec<u64>, rng: &mut Rng) {
        let gap_ms = self.scenario.settings["broker.session.timeout.ms"] / 2 / conditions.len() as Millis;
        while !conditions.is_empty() {
            self.heal(conditions.swap_remove(rng.below(conditions.len())));
            self.advance(self.now + gap_ms);
        }
        self.await_whole();
    }

    /// Cuts the power of a rack for longer than the healing delay, and returns its hosts.
    fn lose_rack(&mut self, rng: &mut Rng) -> Vec<usize> {
        let rack = self.rack(rng.below(RACKS));
        for host in &rack {
            self.hosts[*host].stays_down = true;
            self.end(*host, StopKind::PowerCut, 1);
        }
        self.advance(self.now + self.scenario.settings["self.healing.delay.ms"] * 3 / 2);
        self.await_service("while a rack is down");
        rack
    }

    fn bring_back(&mut self, host: usize) {
        self.hosts[host].stays_down = false;
        self.start(host);
    }

    /// Checks that no replica was copied, and that at most `demoted_max` brokers were demoted, all among `allowed`.
    fn check_actions(&mut self, allowed: &[usize], demoted_max: usize) {
        let actions = &self.oracle.actions;
        let is_allowed = |id: &NodeId| allowed.contains(&(*id as usize - 1));
        if !actions.moves.is_empty() || actions.demoted.len() > demoted_max || !actions.demoted.iter().all(is_allowed) {
            let message = format!("the automatic actions are out of proportion to the fault: {actions:?}");
            self.oracle.violated(message);
        }
    }
}
