//! Runs an ordinary cluster, and checks its ISRs, its clients' waits and its rate.

use super::hardware::Hardware;
use super::loads::{Kind, Load};
use super::{EVENT_MS, ms};
use crate::checks::oracle::PartitionId;
use crate::workloads::producer::Producer;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::{Epoch, Millis, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// In each step, a broker that is short of CPU may not run for up to half of the step.
const STEP_MS: Millis = ms(50);

pub struct Watch<'a> {
    hardware: &'a Hardware,
    loads: &'a [Load],
    started_at: Millis,
    /// The replicas at the start, with the leader first.
    placement: BTreeMap<PartitionId, Vec<usize>>,
    isrs: BTreeMap<PartitionId, (Epoch, Vec<NodeId>)>,
    /// The broker that may leave each ISR once, and the ISRs that it has left.
    pub leaving: Option<usize>,
    left: BTreeSet<PartitionId>,
    pub reassigned: Option<PartitionId>,
    /// A broker, from its stop until it was in all ISRs again.
    pub outage: Option<(usize, Range<Millis>)>,
}

impl<'a> Watch<'a> {
    pub fn new(cluster: &Cluster, hardware: &'a Hardware, loads: &'a [Load]) -> Watch<'a> {
        let replicas = |producer: &Producer| {
            let id = partition_of(cluster, producer);
            let seen = cluster.invariants.observed(id)?;
            let followers = seen.replicas.iter().filter(|node| **node != seen.leader);
            Some((id, [&seen.leader].into_iter().chain(followers).map(|node| *node as usize - 1).collect()))
        };
        Watch {
            hardware,
            loads,
            started_at: cluster.now,
            placement: producers(cluster).filter_map(replicas).collect(),
            isrs: BTreeMap::new(),
            leaving: None,
            left: BTreeSet::new(),
            reassigned: None,
            outage: None,
        }
    }

    pub fn run_for(&mut self, cluster: &mut Cluster, ms: Millis) {
        let end = cluster.now + ms;
        while cluster.now < end && cluster.result().is_ok() {
            self.step(cluster);
        }
    }

    pub fn run_until(&mut self, cluster: &mut Cluster, failure: &str, is_done: impl Fn(&mut Cluster) -> bool) {
        let end = cluster.now + EVENT_MS;
        while cluster.result().is_ok() && !is_done(cluster) {
            self.step(cluster);
            if cluster.now > end {
                cluster.oracle.violated(format!("{failure} in {EVENT_MS} ms: {}", cluster.invariants.broken()));
            }
        }
    }

    fn step(&mut self, cluster: &mut Cluster) {
        for host in &self.hardware.busy {
            let paused_ms = cluster.rng.below(STEP_MS / 2 + 1);
            cluster.pause(*host, paused_ms);
        }
        cluster.advance(cluster.now + STEP_MS);
        let result = self.check_isrs(cluster);
        cluster.oracle.check_result("an ISR shrinks", result);
    }

    fn check_isrs(&mut self, cluster: &Cluster) -> Result<(), String> {
        for status in cluster.processes().map(|(_, process)| process.node.status()) {
            for commits in status.commits() {
                let id = (commits.topic, commits.partition);
                let Some((epoch, _)) = status.leadership(id.0, id.1) else { continue };
                let (known_epoch, known_isr) = self.isrs.entry(id).or_default();
                if epoch < *known_epoch || self.reassigned == Some(id) {
                    continue;
                }
                for node in known_isr.iter().filter(|node| !commits.isr.contains(node)) {
                    if self.leaving != Some(*node as usize - 1) {
                        return Err(format!("n{node} has left it for no reason: {commits:?}"));
                    } else if !self.left.insert(id) {
                        return Err(format!("n{node} has left it again: {commits:?}"));
                    }
                }
                *known_epoch = epoch;
                commits.isr.clone_into(known_isr);
            }
        }
        Ok(())
    }

    pub fn check_waits(&self, cluster: &mut Cluster, kind: Kind, limit_ms: Millis) {
        let chosen = producers(cluster).filter(|producer| self.loads[producer.of().0].kind == kind);
        let longest = chosen.map(|producer| (self.longest_wait(cluster, producer), producer.of())).max();
        let ((wait_ms, due_at), (topic, partition)) = longest.expect("there are such producers");
        if wait_ms >= limit_ms {
            let load = self.loads[topic];
            let wait = format!("{wait_ms} ms from {due_at} for topic-{topic}-{partition}, {load:?}");
            cluster.oracle.violated(format!("a client waits {limit_ms} ms or longer: {wait}"));
        }
    }

    /// The longest wait while enough replicas ran, and when it began. That includes a wait which has not ended.
    fn longest_wait(&self, cluster: &Cluster, producer: &Producer) -> (Millis, Millis) {
        let load = self.loads[producer.of().0];
        let replicas = &self.placement[&partition_of(cluster, producer)];
        let outage = self.outage.as_ref().filter(|(host, _)| replicas.contains(host) && load.replicas <= load.min_isr);
        let schedule = producer.schedule.as_ref().expect("the load is running");
        let next_at = schedule.waits.last().map_or(self.started_at, |(due_at, _)| due_at + schedule.interval_ms);

        let waits = schedule.waits.iter().copied().chain([(next_at, cluster.now - next_at)]);
        let counted_ms = |due_at: Millis, wait_ms: Millis| match outage {
            Some((_, outage)) => wait_ms - ((due_at + wait_ms).min(outage.end) - due_at.max(outage.start)).max(0),
            None => wait_ms,
        };
        waits.map(|(due_at, wait_ms)| (counted_ms(due_at, wait_ms), due_at)).max().expect("there is a wait")
    }

    /// With a bulk job, the loads must keep some disk or link busy for a third of the time.
    pub fn check_bulk_rate(&self, cluster: &mut Cluster) {
        if self.loads.iter().all(|load| load.kind != Kind::Bulk) {
            return;
        }
        let mut stored = vec![0; self.hardware.brokers()];
        let mut sent = stored.clone();
        for producer in producers(cluster) {
            let replicas = &self.placement[&partition_of(cluster, producer)];
            replicas.iter().for_each(|host| stored[*host] += producer.acked_bytes);
            sent[replicas[0]] += producer.acked_bytes * (replicas.len() - 1);
        }

        let Hardware { disks, links, .. } = self.hardware;
        let resources = stored.iter().zip(disks).chain(stored.iter().zip(links)).chain(sent.iter().zip(links));
        let busy_ms = resources.map(|(bytes, bytes_per_ms)| bytes / bytes_per_ms).max().unwrap_or(0) as Millis;
        let load_ms = cluster.now - self.started_at;
        if busy_ms < load_ms / 3 {
            let what = format!("a bulk job is too slow: its slowest resource was in use for {busy_ms} of {load_ms} ms");
            cluster.oracle.violated(what);
        }
    }
}

fn producers(cluster: &Cluster) -> impl Iterator<Item = &Producer> {
    cluster.clients.iter().filter_map(|conn| match &conn.client {
        AnyClient::Producer(producer) => Some(producer),
        _ => None,
    })
}

fn partition_of(cluster: &Cluster, producer: &Producer) -> PartitionId {
    let (topic, partition) = producer.of();
    (cluster.topics[topic].id.expect("the topic was created"), partition)
}
