//! Fault injection. Each kind of fault in a scenario recurs at times from its own random stream. A fault is either over
//! at once, as a crash is, or a [`Condition`] that stays in place for a while.

mod delicate;
mod disks;
mod lagging;
mod network;
mod processes;

pub use delicate::DelicateState;
pub use processes::NodeFault;

use crate::coverage;
use crate::rng::Rng;
use crate::scenario::parts::{Class, DESTRUCTIVE};
use crate::scenario::{Part, Scenario};
use crate::world::host::Host;
use crate::world::{Cluster, Event, SETTLE_MS_MAX};
use kq_base::types::Millis;
use std::collections::{BTreeMap, BTreeSet};

/// The longest of the rare long faults, in milliseconds. It exceeds every timer of a node.
const LONG_MS_MAX: Millis = 2_500;
const LONG_ONE_IN: i64 = 16;
/// Maximum age of metadata that is treated as current, in milliseconds.
const FRESH_MS: Millis = 100;
/// The faults that leave every node running and reachable.
const MILD: [Part; 6] = [
    Part::ResetConnections,
    Part::Latency,
    Part::ClockJump,
    Part::ZooKeeperOutage,
    Part::BucketErrors,
    Part::BucketOutage,
];

/// A direction between two network locations: the nodes, then the clients' locations, then ZooKeeper.
pub type Link = (usize, usize);

#[derive(Debug, PartialEq)]
pub enum Condition {
    Blocked(Vec<Link>),
    /// Drops the connections that the first broker of each link opens to the second one's data port.
    Firewalled(Vec<Link>),
    /// The same, except for the connections with these numbers.
    ClosedToNew(Link, Vec<u64>),
    Latency(Vec<Link>, Millis),
    /// Each connection carries this many bytes in a millisecond.
    Narrow(Vec<Link>, usize),
    /// A host drops all packets for one port.
    ClosedPort(usize, u16),
    Silent(Vec<u64>),
    /// Fetch responses are held back, and other traffic is not.
    HeldFetchResponses(Link),
    /// The same for a follower's fetch requests.
    HeldFetchRequests(Link),
    /// Writes that are jobs take up to this long, and syncs are as fast as usual.
    SlowWrites {
        host: usize,
        ms: Millis,
    },
    /// Syncs take this long. Without a time, the disk does nothing at all.
    SlowDisk {
        host: usize,
        dir: usize,
        sync_ms: Option<Millis>,
    },
    /// A host's syncs wait, and its writes do not.
    HeldSyncs(usize),
    FullDisk {
        host: usize,
        dir: usize,
    },
    /// One in this many requests to the bucket has a fault.
    BucketErrors(i64),
    BucketOutage,
    /// A host's writes of one object stay on their way to the bucket.
    HeldPuts {
        host: usize,
        key: String,
    },
}

pub struct Faults {
    conditions: BTreeMap<u64, Condition>,
    last_condition: u64,
    /// The only host that loses synced data, or its page cache while that holds acknowledged records.
    pub victim: usize,
    /// The host that has the lasting fault.
    pub afflicted: Option<usize>,
    /// No new fault begins, and operators change nothing.
    pub have_ended: bool,
    has_begun: bool,
    injected: BTreeSet<Part>,
    /// When a fault last destroyed data.
    damaged_at: Millis,
    delicate: delicate::DelicateFaults,
}

impl Faults {
    pub fn new(scenario: &Scenario) -> Faults {
        let hosts = if scenario.has(Part::PageCache) { scenario.brokers() } else { scenario.roles.len() };
        // The only voter has no other copy of the metadata.
        let hosts = if scenario.roles.len() == scenario.brokers() + 1 { scenario.brokers() } else { hosts };
        Faults {
            conditions: BTreeMap::new(),
            last_condition: 0,
            victim: scenario.stream("victim").below(hosts),
            afflicted: None,
            have_ended: false,
            has_begun: false,
            injected: BTreeSet::new(),
            damaged_at: 0,
            delicate: delicate::DelicateFaults::new(scenario),
        }
    }

    pub fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.conditions.values()
    }

    /// Whether a host has the lasting fault. A single cut link afflicts both of its ends, and the cluster may drop either.
    pub fn afflicts(&self, host: usize) -> bool {
        let is_end = |condition: &Condition| matches!(condition, Condition::Blocked(links) if links.len() == 1 && links.iter().any(|(from, to)| host == *from || host == *to));
        self.afflicted.is_some_and(|afflicted| afflicted == host || self.conditions().any(is_end))
    }
}

impl Cluster {
    /// Runs from the first start to the end of the passing faults.
    pub fn run_with_faults(&mut self) {
        self.begin();
        // In the other runs, faults hit the first start, and the creation of the internal topics.
        if !self.scenario.stream("warm-up").one_in(6) {
            self.advance_until(SETTLE_MS_MAX, Cluster::is_every_workload_running);
        }
        self.start_faults();
        self.advance(self.now + self.scenario.faults_for_ms);
        // These faults wait for a healthy cluster, which the others may never have left them.
        for &fault in DESTRUCTIVE {
            if self.scenario.has(fault) && !self.faults.injected.contains(&fault) {
                self.end_faults();
                self.advance_until(SETTLE_MS_MAX / 4, |cluster| cluster.can_lose_a_copy());
                self.inject(fault, &mut self.scenario.stream((fault, "last")), 1 + self.scenario.fault_ms / 4);
            }
        }
    }

    pub fn start_faults(&mut self) {
        if std::mem::replace(&mut self.faults.has_begun, true) {
            return;
        }
        let recurs = |part: &Part| {
            let is_special = [Part::CriticalCrash, Part::LastingFault, Part::PermanentFault].contains(part);
            (part.class() == Class::Fault && !is_special) || *part == Part::Restart
        };
        for fault in self.scenario.parts.clone().into_iter().filter(recurs) {
            let mut rng = self.scenario.stream(fault);
            let at = self.now + rng.below(self.scenario.pause_ms.min(self.scenario.faults_for_ms));
            self.at(at, Event::Inject { fault, rng });
        }
    }

    /// Injects one fault, and schedules the next of its kind.
    pub fn inject_next(&mut self, fault: Part, mut rng: Rng) {
        if self.faults.have_ended {
            return;
        }
        let ms_max = if rng.one_in(LONG_ONE_IN) { LONG_MS_MAX } else { self.scenario.fault_ms };
        let ms = 1 + rng.below(ms_max);
        let pause_ms = 1 + rng.below(self.scenario.pause_ms);
        let wait_ms = if self.inject(fault, &mut rng, ms) { pause_ms } else { pause_ms.min(20 * self.scenario.pace) };
        self.at(self.now + wait_ms, Event::Inject { fault, rng });
    }

    /// Returns whether the fault was possible now.
    fn inject(&mut self, fault: Part, rng: &mut Rng, ms: Millis) -> bool {
        // No other node may fail while lost data is being replicated again.
        if self.is_fragile() && !MILD.contains(&fault) {
            return false;
        }
        let is_destructive = DESTRUCTIVE.contains(&fault);
        if is_destructive && !self.can_lose_a_copy() {
            return false;
        }
        let h = rng.below(self.hosts.len());
        if is_destructive {
            self.destroy(fault, rng, ms)
        } else {
            self.inject_at(h, fault, rng, ms)
        }
        self.count_fault(fault);
        true
    }

    /// Injects a fault that destroys no synced data.
    pub fn inject_at(&mut self, h: usize, fault: Part, rng: &mut Rng, ms: Millis) {
        self.trace(|| format!("fault: {fault:?} at n{} for {ms} ms", h + 1));
        match fault {
            Part::ZooKeeperOutage => self.inject_zk_outage(if rng.one_in(2) { 1 } else { ms }),
            Part::BucketErrors => _ = self.impose(Condition::BucketErrors(*rng.pick(&[5, 8, 20])), 4 * ms),
            Part::BucketOutage => _ = self.impose(Condition::BucketOutage, ms),
            Part::LaggingDisk => self.let_disk_lag(h, rng, ms),
            _ if (Part::ResetConnections..=Part::ClosedPort).contains(&fault) => {
                self.disturb_network(h, fault, rng, ms)
            }
            _ if (Part::FullDisk..=Part::UnmountedDisk).contains(&fault) => self.disturb_disk(h, fault, rng, ms),
            _ => self.disturb_process(h, fault, rng, ms),
        }
    }

    pub fn count_fault(&mut self, fault: Part) {
        self.faults.injected.insert(fault);
        coverage::injected(&self.scenario, fault);
    }

    /// Puts a condition in place for a while, and returns its number.
    pub fn impose(&mut self, condition: Condition, ms: Millis) -> u64 {
        self.trace(|| format!("for {ms} ms: {condition:?}"));
        self.faults.last_condition += 1;
        let number = self.faults.last_condition;
        self.faults.conditions.insert(number, condition);
        self.at(self.now + ms, Event::Heal { condition: number });
        number
    }

    pub fn heal(&mut self, number: u64) {
        let Some(condition) = self.faults.conditions.remove(&number) else { return };
        self.trace(|| format!("healed: {condition:?}"));
        match condition {
            Condition::SlowDisk { .. } | Condition::FullDisk { .. } => self.restore_disk(&condition),
            Condition::Silent(conns) => conns.into_iter().for_each(|conn| self.reset(conn)),
            _ => self.resume_pipes(),
        }
    }

    pub fn heal_where(&mut self, is_over: impl Fn(&Condition) -> bool) {
        let over = self.faults.conditions.iter().filter(|(_, condition)| is_over(condition));
        over.map(|(number, _)| *number).collect::<Vec<u64>>().into_iter().for_each(|number| self.heal(number));
    }

    /// Ends all conditions, and restarts the nodes that need it. Stopped and paused nodes return in their own time.
    pub fn end_faults(&mut self) {
        self.faults.have_ended = true;
        self.faults.afflicted = None;
        self.heal_where(|_| true);
        for h in 0..self.hosts.len() {
            self.hosts[h].loses_mount = false;
            if self.hosts[h].crashes_mid_write.is_some() && self.hosts[h].process.is_some() {
                self.kill_if_running(h, self.hosts[h].incarnation);
            }
        }
    }

    /// Whether a node may lose data: all nodes are running, and all replicas were recently in sync.
    fn can_lose_a_copy(&self) -> bool {
        let seen = self.invariants.last().is_some_and(|seen| seen.in_sync && seen.asked_at + FRESH_MS > self.now);
        let is_sound = |host: &Host| {
            host.is_settled() && host.paused_until <= self.now && !host.has_bad_disk && host.crashes_mid_write.is_none()
        };
        let is_mild = |condition: &Condition| matches!(condition, Condition::BucketErrors(_) | Condition::BucketOutage);
        seen && !self.is_fragile() && self.hosts.iter().all(is_sound) && self.faults.conditions().all(is_mild)
    }

    /// Whether a node has lost data, or is about to, and has not been seen in sync since. The other nodes must then
    /// stay up.
    pub fn is_fragile(&self) -> bool {
        let is_back = || {
            let seen = self.invariants.last().filter(|seen| seen.in_sync && seen.asked_at > self.faults.damaged_at);
            seen.is_some() && self.hosts.iter().all(Host::is_settled)
        };
        self.hosts.iter().any(|host| host.damage_at_stop.is_some()) || (self.faults.damaged_at > 0 && !is_back())
    }
}
