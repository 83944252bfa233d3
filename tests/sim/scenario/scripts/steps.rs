//! The steps that scripts are made of. They act on the first partition of the first topic.

use crate::checks::oracle::PartitionId;
use crate::faults::Condition;
use crate::world::client_conn::{AnyClient, Stage};
use crate::world::{CLIENT_LOCATIONS, Cluster, FOREVER_MS, SETTLE_MS_MAX};
use kq_base::types::{Millis, NodeId, Offset};
use kq_log::Disk;

/// Longer than a fetch and its response take, with the leader's wait for records and a follower's retry.
const FETCH_MS: Millis = 100;

impl Cluster {
    pub(super) fn partition(&self) -> PartitionId {
        (self.topics[0].id.expect("the topic was created"), 0)
    }

    pub(super) fn leader(&self) -> Option<usize> {
        let id = self.topics[0].id?;
        let epochs = self.processes().filter_map(|(h, process)| Some((process.node.status().leadership(id, 0)?.0, h)));
        epochs.max().map(|(_, h)| h)
    }

    /// The log end offset of a replica, or 0 while its log is not open.
    pub(super) fn log_end(&self, host: usize) -> Offset {
        self.local_logs(self.partition()).find(|(h, _)| *h == host).map_or(0, |(_, log)| log.end)
    }

    pub(super) fn has_unsynced_records(&self, host: usize) -> bool {
        let mut logs = self.hosts[host].process.iter().flat_map(|process| process.store.manager.logs());
        logs.any(|(.., log)| log.name().topic == self.topics[0].name && log.recovery_point() < log.end())
    }

    /// Like [`Cluster::expect`], but returns in the first millisecond in which `done` holds.
    pub(super) fn stop_when(&mut self, failure: &str, done: impl Fn(&mut Cluster) -> bool) {
        let limit = self.now + SETTLE_MS_MAX;
        while self.oracle.violation.is_none() && !done(self) {
            self.advance(self.now + 1);
            if self.now > limit {
                self.oracle.violated(failure.to_owned());
            }
        }
    }

    /// Returns while the broker is down, which may be for only a few milliseconds. One that does not stop is killed.
    pub(super) fn shut_down(&mut self, host: usize) {
        self.request_shutdown(host);
        self.stop_when("the broker does not stop", |cluster| cluster.hosts[host].process.is_none());
    }

    pub(super) fn hold_fetch_responses(&mut self, leader: usize, follower: usize) {
        self.impose(Condition::HeldFetchResponses((leader, follower)), FOREVER_MS);
    }

    pub(super) fn release_fetch_responses(&mut self, leader: usize, follower: usize) {
        self.heal_where(|condition| *condition == Condition::HeldFetchResponses((leader, follower)));
    }

    /// Returns the number of the condition.
    pub(super) fn hold_fetch_requests(&mut self, follower: usize, leader: usize) -> u64 {
        self.impose(Condition::HeldFetchRequests((follower, leader)), FOREVER_MS)
    }

    /// Lets every follower that is not held back complete a fetch.
    pub(super) fn await_fetches(&mut self) {
        self.advance(self.now + FETCH_MS);
    }

    /// Cuts a broker off from all nodes and clients. Returns the number of the condition.
    pub(super) fn isolate(&mut self, host: usize) -> u64 {
        let others: Vec<usize> = (0..self.hosts.len() + CLIENT_LOCATIONS).filter(|other| *other != host).collect();
        self.cut(&[host], &others, FOREVER_MS)
    }

    /// Leaves no space on the disk with a node's metadata log. Returns the number of the condition.
    pub(super) fn fill_disk(&mut self, host: usize) -> u64 {
        let disk = &self.hosts[host].disks[0];
        let space = disk.space().ok().flatten().expect("every disk has a size");
        disk.set_capacity(Some(space.total_bytes - space.usable_bytes));
        self.hosts[host].has_bad_disk = true;
        self.impose(Condition::FullDisk { host, dir: 0 }, FOREVER_MS)
    }

    pub(super) fn await_isr_size(&mut self, size: usize) {
        let has_size = |cluster: &mut Cluster| cluster.invariants.last().is_some_and(|seen| seen.smallest_isr == size);
        // The observer picks brokers at random, and may have picked only isolated ones.
        if !self.advance_until(SETTLE_MS_MAX, has_size)
            && let Some(leader) = self.leader()
        {
            self.move_client(|client| matches!(client, AnyClient::Observer(_)), leader);
        }
        self.expect(&format!("the ISR does not get {size} members"), has_size);
    }

    /// Connects the first such client to a host, and returns its index.
    fn move_client(&mut self, is_wanted: impl Fn(&AnyClient) -> bool, host: usize) -> usize {
        let index = self.clients.iter().position(|conn| is_wanted(&conn.client)).expect("the script has this client");
        self.leave(index);
        self.connect_client(index, host, Stage::Connected);
        index
    }

    /// Lets every client succeed once, then pauses the producers and waits until all replicas are in sync.
    pub(super) fn warm_up(&mut self) {
        self.busy = true;
        self.expect("the cluster does not start", Cluster::is_every_workload_running);
        self.busy = false;
        self.await_whole();
    }

    /// Lets producers write for a while.
    pub(super) fn write_for(&mut self, ms: Millis) {
        self.busy = true;
        self.advance(self.now + ms);
        self.busy = false;
    }

    /// Lets producers write until a replica has this many more records.
    pub(super) fn write_to(&mut self, host: usize, records: Offset) {
        let end = self.log_end(host) + records;
        self.busy = true;
        self.stop_when("the log does not grow", |cluster| cluster.log_end(host) >= end);
        self.busy = false;
    }

    /// Sets the partition's replicas, and elects the first one.
    pub(super) fn elect<const REPLICAS: usize>(&mut self, order: [usize; REPLICAS]) {
        // The node it was connected to may be paused.
        let index = self.move_client(|client| matches!(client, AnyClient::Reassigner(_)), order[0]);

        let replicas = order.map(|host| host as NodeId + 1);
        let AnyClient::Reassigner(reassigner) = &mut self.clients[index].client else { unreachable!("it was found") };
        reassigner.command(replicas.to_vec());
        self.expect(&format!("the replica order does not change to {replicas:?}"), |cluster| {
            let client = &cluster.clients[index].client;
            matches!(client, AnyClient::Reassigner(reassigner) if reassigner.is_command_done())
        });
        self.expect("the first replica is not elected", |cluster| cluster.leader() == Some(order[0]));
    }
}
