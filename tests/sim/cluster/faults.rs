//! Fault injection: crashes, pauses, clock jumps, one-way and two-way network partitions, connection resets, and full
//! or failing disks, with occasional quiet periods.

use super::host::{Host, StopKind};
use super::net::{Direction, Packet};
use super::{CLIENT_LOCATIONS, Cluster, Event};
use kq::log::DiskErrorKind;
use kq::types::Millis;

/// Maximum quiet period, in milliseconds.
const REST_MS_MAX: Millis = 500;

/// Number of fault kinds that leave every node running and reachable.
const MILD_FAULTS: i64 = 4;
/// Maximum delay from a critical point to its fault, in milliseconds.
const CRITICAL_FAULT_DELAY_MS_MAX: Millis = 16;
/// Maximum age of metadata that is treated as current, in milliseconds.
const FRESH_MS: Millis = 100;

/// A fault injected into one node at a critical point.
#[derive(Clone, Copy)]
pub enum NodeFault {
    /// The node crashes.
    Crash(StopKind),
    /// The node is paused for this many milliseconds.
    Pause(Millis),
}

/// A network partition: links that are blocked together.
pub type Cut = Vec<(usize, usize)>;

impl Cluster {
    /// Injects one fault and schedules the next.
    pub(super) fn inject_fault(&mut self) {
        if self.faults_ended {
            return;
        }
        let h = self.rng.below(self.hosts.len() as i64) as usize;
        let down_ms = 1 + self.rng.below(self.profile.fault_ms);
        let faults = if self.profile.bad_disks { 27 } else { 18 };
        // No other node may crash while lost data is being re-replicated.
        match self.rng.below(if self.is_fragile() { MILD_FAULTS } else { faults }) {
            0 => self.reset(h),
            1 => self.slow_down(h),
            2 => self.clock_jump(h),
            3 => self.inject_zk_outage(down_ms),
            4 => self.pause(h, down_ms),
            5 => self.isolate(h, down_ms),
            6 => self.block_one_direction(h, down_ms),
            7 => self.bridge(down_ms),
            8 => self.split(down_ms),
            9 => self.request_shutdown(h),
            10 => self.lose_a_disk(h, down_ms),
            11 | 12 => self.power_cut_of_many(down_ms),
            13 => self.end(h, StopKind::PowerCut, down_ms),
            14 => self.rolling_crash(),
            15 => self.damage_a_node(h, down_ms),
            16 | 17 => self.end(h, StopKind::Kill, down_ms),
            18 if self.hosts[h].disks.len() > 1 => {
                self.hosts[h].loses_mount = true;
                self.end(h, StopKind::Kill, down_ms);
            }
            _ => self.inject_disk_fault(h, down_ms),
        }
        let mut wait_ms = 1 + self.rng.below(self.profile.pause_ms);
        if self.rng.one_in(5) {
            self.heal_all();
            wait_ms += self.rng.below(REST_MS_MAX);
        }
        self.at(self.now + wait_ms, Event::InjectFault);
    }

    /// Fills a disk for a while, or fails one of its next syncs or writes and restarts the node later.
    fn inject_disk_fault(&mut self, h: usize, ms: Millis) {
        let host = &mut self.hosts[h];
        if host.process.is_none() || std::mem::replace(&mut host.has_bad_disk, true) {
            return;
        }
        let (dir, incarnation) = (self.rng.below(host.disks.len() as i64) as usize, host.incarnation);
        let (how, soon) = (self.rng.below(4), 1 + self.rng.below(10) as u64);
        match how {
            0 => host.disks[dir].fail_sync(soon),
            1 => host.disks[dir].fail_change(soon, DiskErrorKind::Io),
            _ => host.disks[dir].set_capacity(Some(0)),
        }
        let (what, end) = match how {
            0 | 1 => ("fails", Event::KillIfRunning { host: h, incarnation }),
            _ => ("is full", Event::FreeDiskSpace { host: h, incarnation }),
        };
        self.oracle.trace(|| format!("{} n{} disk {dir} {what} for {ms} ms", self.now, h + 1));
        self.at(self.now + ms, end);
    }

    /// Frees space on a full disk.
    pub(super) fn free_disk_space(&mut self, h: usize, incarnation: u64) {
        if self.hosts[h].incarnation == incarnation {
            self.hosts[h].disks.iter().for_each(|disk| disk.set_capacity(self.shape.heals.then_some(1 << 40)));
        }
    }

    /// Cuts the power of several nodes at once.
    fn power_cut_of_many(&mut self, down_ms: Millis) {
        let all = self.rng.one_in(2);
        for h in 0..self.hosts.len() {
            if all || self.rng.one_in(2) {
                let down_ms = 1 + self.rng.below(down_ms);
                self.end(h, StopKind::PowerCut, down_ms);
            }
        }
    }

    /// Restarts a node without one of its directories, or without all of them, including its vote and metadata. Only
    /// applies when all acknowledged data is also on other nodes.
    fn lose_a_disk(&mut self, h: usize, down_ms: Millis) {
        // In some profiles, acknowledged data may have only one durable copy.
        if self.profile.min_isr_differs || self.profile.page_cache || !self.is_healthy() || !self.cuts.is_empty() {
            return;
        }
        let all = self.zookeeper.is_none() && self.rng.one_in(2);
        if !all && self.hosts[h].disks.len() < 2 {
            return;
        }
        self.hosts[h].loses_disks = Some(usize::from(!all));
        match self.rng.below(3) {
            0 => self.end(h, StopKind::Kill, down_ms),
            1 => self.end(h, StopKind::PowerCut, down_ms),
            _ => self.request_shutdown(h),
        }
    }

    /// Cuts the power of all nodes and corrupts the logs of one.
    fn damage_a_node(&mut self, damaged: usize, down_ms: Millis) {
        if self.profile.min_isr_differs || self.profile.page_cache || !self.is_healthy() || !self.cuts.is_empty() {
            return;
        }
        self.hosts[damaged].is_damaged = true;
        for h in 0..self.hosts.len() {
            let down_ms = 1 + self.rng.below(down_ms);
            self.end(h, StopKind::PowerCut, down_ms);
        }
    }

    /// Whether a node may lose data: all replicas were recently in sync and all nodes are running.
    fn is_healthy(&self) -> bool {
        let runs = |host: &Host| {
            host.process.as_ref().is_some_and(|process| process.node.status().is_ready() && !process.stopping)
        };
        let seen = self
            .invariants
            .last()
            .is_some_and(|observation| observation.in_sync && observation.asked_at + FRESH_MS > self.now);
        seen && !self.keeps_disks
            && !self.is_fragile()
            && !self.hosts.iter().any(|host| host.has_bad_disk)
            && self.hosts.iter().all(|host| runs(host) && host.is_settled() && host.paused_until <= self.now)
    }

    /// Whether a node has lost a disk, or is about to, and has not been seen in sync since. The other nodes must then
    /// stay up.
    pub(super) fn is_fragile(&self) -> bool {
        let whole_at = self
            .invariants
            .last()
            .filter(|observation| observation.in_sync)
            .map_or(0, |observation| observation.asked_at);
        let is_back = whole_at > self.lost_disk_at && self.hosts.iter().all(Host::is_settled);
        self.hosts.iter().any(|host| host.loses_disks.is_some()) || (self.lost_disk_at > 0 && !is_back)
    }

    /// SIGSTOP, and SIGCONT later.
    pub(super) fn pause(&mut self, h: usize, ms: Millis) {
        // Pauses must not overlap, so that deferred events keep their order.
        if self.hosts[h].paused_until <= self.now {
            self.oracle.trace(|| format!("{} n{} is paused for {ms} ms", self.now, h + 1));
            self.hosts[h].paused_until = self.now + ms;
        }
    }

    /// Partitions a node from all other nodes, and possibly from some or all clients.
    fn isolate(&mut self, h: usize, ms: Millis) {
        let nodes = self.hosts.len();
        let locations = match self.rng.below(3) {
            0 => 0,
            1 => 1,
            _ => CLIENT_LOCATIONS,
        };
        let mut others: Vec<usize> = (0..nodes + locations).filter(|other| *other != h).collect();
        others.extend(self.maybe_zk_location());
        self.cut(both_ways(&[h], &others), ms);
    }

    /// Blocks a node's outgoing or incoming traffic.
    fn block_one_direction(&mut self, h: usize, ms: Millis) {
        let nodes = self.hosts.len();
        let locations = self.rng.below(1 + CLIENT_LOCATIONS as i64) as usize;
        let one = self.rng.below(nodes as i64) as usize;
        let only_one = self.rng.one_in(3);
        let others = (0..nodes + locations).filter(|other| *other != h && (!only_one || *other == one));
        let mute = self.rng.one_in(2);
        let links = others.map(|other| if mute { (h, other) } else { (other, h) }).collect();
        self.cut(links, ms);
    }

    /// Partitions two nodes from each other. All other nodes reach both.
    fn bridge(&mut self, ms: Millis) {
        let nodes = self.hosts.len() as i64;
        let a = self.rng.below(nodes) as usize;
        let b = (a + 1 + self.rng.below(nodes - 1) as usize) % nodes as usize;
        self.cut(both_ways(&[a], &[b]), ms);
    }

    /// Splits the cluster in two, with clients on either side.
    fn split(&mut self, ms: Millis) {
        let locations = self.hosts.len() + CLIENT_LOCATIONS;
        let locations = locations + usize::from(self.zookeeper.is_some());
        let sides: Vec<bool> = (0..locations).map(|_| self.rng.one_in(2)).collect();
        let side = |which: bool| (0..locations).filter(|location| sides[*location] == which).collect::<Vec<_>>();
        self.cut(both_ways(&side(true), &side(false)), ms);
    }

    /// Resets a random half of a node's incoming connections.
    fn reset(&mut self, h: usize) {
        let ids: Vec<u64> = self.conns.iter().filter(|(_, conn)| conn.server == h).map(|(id, _)| *id).collect();
        for id in ids {
            if self.rng.one_in(2) {
                self.post(id, Direction::ToClient, Packet::Fin);
                self.post(id, Direction::ToServer, Packet::Fin);
            }
        }
    }

    /// Adds latency to some of a node's links.
    fn slow_down(&mut self, h: usize) {
        let ms = self.rng.below(120);
        for other in 0..self.hosts.len() {
            if self.rng.one_in(2) {
                self.links.delay(h, other, ms);
            }
            if self.rng.one_in(2) {
                self.links.delay(other, h, ms);
            }
        }
    }

    /// Moves a host's clock: forward while its process runs, backward otherwise.
    fn clock_jump(&mut self, h: usize) {
        let ms = if self.rng.one_in(2) { self.rng.below(400) } else { self.rng.below(7_200_000) };
        let host = &mut self.hosts[h];
        host.skew_ms += if host.process.is_some() { ms } else { -ms };
        if host.process.is_some() {
            self.oracle.shares.waits.clock_jumped(self.now, ms);
        }
        self.oracle.trace(|| format!("{} n{} clock jumps by {ms} ms", self.now, h + 1));
    }

    /// Crashes nodes in sequence, each before the previous one has caught up.
    fn rolling_crash(&mut self) {
        let first = self.rng.below(self.hosts.len() as i64) as usize;
        let gap_ms = 1 + self.rng.below(60);
        let ending = if self.rng.one_in(2) { StopKind::PowerCut } else { StopKind::Kill };
        for step in 0..2 + self.rng.below(3) {
            let h = (first + step as usize) % self.hosts.len();
            self.at(self.now + step * gap_ms, Event::NodeFault { host: h, fault: NodeFault::Crash(ending) });
        }
    }

    /// Possibly injects a fault at a critical point, where a crash would leave work half done: the first write of a
    /// leader epoch, an AlterPartition request, or the sending of transaction markers or share state.
    pub(super) fn critical_point(&mut self, h: usize) {
        if self.faults_ended
            || self.critical_fault_one_in == 0
            || self.now < self.next_critical_fault_at
            || !self.rng.one_in(self.critical_fault_one_in)
        {
            return;
        }
        self.next_critical_fault_at = self.now + 20 + self.rng.below(100);
        let at = self.now + self.rng.below(CRITICAL_FAULT_DELAY_MS_MAX);
        let ending = if self.rng.one_in(2) { StopKind::PowerCut } else { StopKind::Kill };
        match self.rng.below(6) {
            0 => {
                let ms = 1 + self.rng.below(self.profile.fault_ms);
                self.at(at, Event::NodeFault { host: h, fault: NodeFault::Pause(ms) });
            }
            1 | 2 if !self.is_fragile() => {
                // One other node misses its last messages.
                let other = (h + 1 + self.rng.below(self.hosts.len() as i64 - 1) as usize) % self.hosts.len();
                let ms = 10 + self.rng.below(60);
                self.cut(both_ways(&[h], &[other]), ms);
                self.at(self.now + ms, Event::NodeFault { host: h, fault: NodeFault::Crash(ending) });
            }
            _ => self.at(at, Event::NodeFault { host: h, fault: NodeFault::Crash(ending) }),
        }
    }

    /// Crashes a node for a short time, or pauses it.
    pub(super) fn apply_node_fault(&mut self, h: usize, fault: NodeFault) {
        if self.faults_ended || self.is_fragile() {
            return;
        }
        let down_ms = 1 + self.rng.below(80);
        match fault {
            NodeFault::Crash(ending) => self.end(h, ending, down_ms),
            NodeFault::Pause(ms) => self.pause(h, ms),
        }
    }

    /// Blocks links for a while.
    pub(super) fn cut(&mut self, links: Cut, ms: Millis) -> u64 {
        self.oracle.trace(|| format!("{} network partition for {ms} ms: {links:?}", self.now));
        self.links.block(&links);
        let cut = self.event_count;
        self.cuts.insert(cut, links);
        self.at(self.now + ms, Event::Heal { cut });
        cut
    }

    /// Ends a network partition.
    pub(super) fn heal(&mut self, cut: u64) {
        if let Some(links) = self.cuts.remove(&cut) {
            self.oracle.trace(|| format!("{} healed: {links:?}", self.now));
            self.links.free(&links);
            self.resume_pipes();
        }
    }

    /// Ends all network partitions and removes extra latency.
    pub(super) fn heal_all(&mut self) {
        let cuts: Vec<u64> = self.cuts.keys().copied().collect();
        for cut in cuts {
            self.heal(cut);
        }
        self.links.clear_delays();
    }
}

/// The links in both directions between two sets of locations.
pub fn both_ways(some: &[usize], others: &[usize]) -> Cut {
    some.iter().flat_map(|a| others.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect()
}
