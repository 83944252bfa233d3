//! Simulated ZooKeeper ensemble and each node's connection to it. It keeps ZooKeeper's ordering guarantees and injects
//! delays, disconnects, outages, and session expiry while a node is paused or partitioned.

use super::{Cluster, Event};
use crate::ensemble::{Node, Tree};
use kq_base::event::{ZkError, ZkEvent, ZkRequest, ZkResponse};
use kq_base::types::Millis;
use kq_step::Input;
use std::collections::BTreeMap;

/// Minimum reconnect delay, in milliseconds. The maximum is twice this.
const RECONNECT_MS: Millis = 15;

pub struct SimZooKeeper {
    tree: Tree,
    timeout_ms: Millis,
    connections: Vec<ZkConnection>,
    /// Time of the last activity of each session.
    last_active: BTreeMap<i64, Millis>,
    /// End of the current outage.
    pub unavailable_until: Millis,
}

/// A node's connection to ZooKeeper.
#[derive(Clone, Default)]
struct ZkConnection {
    /// The node incarnation that owns the connection.
    incarnation: u64,
    session: Option<i64>,
    up: bool,
    /// Incremented on each disconnect. Responses in flight on an older connection are dropped.
    number: u64,
    /// Arrival times of the last request and the last response, used to keep each direction in order.
    last_at: [Millis; 2],
    /// Requests made while disconnected. They are sent first after reconnecting.
    queued: Vec<ZkRequest>,
}

impl SimZooKeeper {
    pub fn new(nodes: usize, timeout_ms: Millis) -> SimZooKeeper {
        SimZooKeeper {
            tree: Tree::default(),
            timeout_ms,
            connections: vec![ZkConnection::default(); nodes],
            last_active: BTreeMap::new(),
            unavailable_until: 0,
        }
    }
}

impl Cluster {
    /// The ensemble's network location.
    fn zk_location(&self) -> usize {
        self.hosts.len() + super::CLIENT_LOCATIONS
    }

    fn is_zk_blocked(&self, h: usize) -> bool {
        let location = self.zk_location();
        let is_unavailable = self.zookeeper.as_ref().is_some_and(|zookeeper| zookeeper.unavailable_until > self.now);
        is_unavailable || self.faults.is_blocked((h, location)) || self.faults.is_blocked((location, h))
    }

    /// Sends a node's request to ZooKeeper.
    pub fn send_zk_request(&mut self, h: usize, request: ZkRequest) {
        let incarnation = self.hosts[h].incarnation;
        let delay = self.rng.below(4);
        let queue = self.rng.one_in(2);
        let Some(zookeeper) = &mut self.zookeeper else {
            return self
                .oracle
                .violated(format!("n{} sent a ZooKeeper request, but the cluster has no ZooKeeper", h + 1));
        };
        let connection = &mut zookeeper.connections[h];
        if request == ZkRequest::Begin {
            let number = connection.number + 1;
            *connection = ZkConnection { incarnation, number, ..ZkConnection::default() };
            return self.at(self.now + delay, Event::ZkPoll { host: h, incarnation, number });
        }
        if !connection.up {
            if queue {
                connection.queued.push(request);
            }
            return;
        }
        connection.last_at[0] = connection.last_at[0].max(self.now + delay);
        let at = connection.last_at[0];
        let number = connection.number;
        self.at(at, Event::ZkRequest { host: h, number, request });
    }

    /// Handles a request that reaches the ensemble.
    pub fn handle_zk_request(&mut self, h: usize, number: u64, request: ZkRequest) {
        if self.is_zk_blocked(h) {
            return self.break_zk_connection(h, number);
        }
        let now = self.now;
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let connection = &zookeeper.connections[h];
        let Some(session) = connection.session.filter(|session| zookeeper.tree.is_alive(*session)) else { return };
        // A request sent before the disconnect is still applied, unless the session has moved to another server.
        if connection.number != number {
            if !connection.up {
                zookeeper.tree.ask(session, &request);
                self.notify_watchers();
            }
            return;
        }
        zookeeper.last_active.insert(session, now);
        let answer = zookeeper.tree.ask(session, &request);
        self.notify_watchers();
        if let Some(event) = answer {
            self.send_zk_event(h, event);
        }
    }

    fn notify_watchers(&mut self) {
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let fired = zookeeper.tree.take_fired();
        for (session, path) in fired {
            let lines = self.zookeeper.iter().flat_map(|zookeeper| &zookeeper.connections);
            let host = lines.into_iter().position(|connection| connection.up && connection.session == Some(session));
            if let Some(h) = host {
                self.send_zk_event(h, ZkEvent::Changed { path });
            }
        }
    }

    fn send_zk_event(&mut self, h: usize, event: ZkEvent) {
        let delay = self.rng.below(4);
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let connection = &mut zookeeper.connections[h];
        connection.last_at[1] = connection.last_at[1].max(self.now + delay);
        let at = connection.last_at[1];
        let number = connection.number;
        let incarnation = connection.incarnation;
        self.at(at, Event::ZkDelivery { host: h, incarnation, number, event });
    }

    /// Delivers a ZooKeeper event to a node.
    pub fn deliver_zk_event(&mut self, h: usize, incarnation: u64, number: u64, event: ZkEvent) {
        let current = self.zookeeper.as_ref().is_some_and(|zookeeper| zookeeper.connections[h].number == number);
        if self.hosts[h].incarnation != incarnation || !current {
            return;
        }
        if self.is_zk_blocked(h) {
            return self.break_zk_connection(h, number);
        }
        self.oracle.trace(|| format!("{} n{} receives {event:?}", self.now, h + 1));
        self.step(h, Input::ZooKeeper(event));
    }

    /// The node's client detects that its server is not responding.
    fn break_zk_connection(&mut self, h: usize, number: u64) {
        let again = RECONNECT_MS + self.rng.below(RECONNECT_MS);
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let connection = &mut zookeeper.connections[h];
        if !connection.up || connection.number != number {
            return;
        }
        connection.up = false;
        connection.number += 1;
        connection.last_at = [self.now; 2];
        let incarnation = connection.incarnation;
        let number = connection.number;
        self.at(self.now + again, Event::ZkPoll { host: h, incarnation, number });
        if self.hosts[h].incarnation == incarnation {
            self.oracle.trace(|| format!("{} n{} is disconnected from ZooKeeper", self.now, h + 1));
            self.step(h, Input::ZooKeeper(ZkEvent::Silence));
        }
    }

    /// Establishes a node's connection or keeps it alive.
    pub fn poll_zk_connection(&mut self, h: usize, incarnation: u64, number: u64) {
        let current = self.zookeeper.as_ref().is_some_and(|zookeeper| zookeeper.connections[h].number == number);
        if self.hosts[h].incarnation != incarnation || !current || self.hosts[h].process.is_none() {
            return;
        }
        let blocked = self.is_zk_blocked(h);
        let now = self.now;
        let again = RECONNECT_MS + self.rng.below(RECONNECT_MS);
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let up = zookeeper.connections[h].up;
        if blocked {
            match up {
                true => self.break_zk_connection(h, number),
                false => self.at(now + again, Event::ZkPoll { host: h, incarnation, number }),
            }
            return;
        }
        let session = zookeeper.connections[h].session;
        let is_alive = session.is_some_and(|session| zookeeper.tree.is_alive(session));
        if up && is_alive {
            // Session heartbeat.
            zookeeper.last_active.extend(session.map(|session| (session, now)));
            let next = now + (zookeeper.timeout_ms / 4).max(1);
            return self.at(next, Event::ZkPoll { host: h, incarnation, number });
        }
        if up {
            // The session expired while the node was paused.
            return self.break_zk_connection(h, number);
        }
        if session.is_some() && !is_alive {
            zookeeper.connections[h].session = None;
            zookeeper.connections[h].queued.clear();
            self.at(now + again, Event::ZkPoll { host: h, incarnation, number });
            self.oracle.trace(|| format!("{now} n{}'s session expired", h + 1));
            return self.step(h, Input::ZooKeeper(ZkEvent::Expired));
        }
        let id = session.unwrap_or_else(|| zookeeper.tree.open());
        zookeeper.last_active.insert(id, now);
        let timeout_ms = zookeeper.timeout_ms;
        let connection = &mut zookeeper.connections[h];
        connection.session = Some(id);
        connection.up = true;
        let queued = std::mem::take(&mut connection.queued);
        if session.is_none() {
            self.at(now + timeout_ms, Event::Expiry { session: id });
        }
        for request in queued {
            self.send_zk_request(h, request);
        }
        self.send_zk_event(h, ZkEvent::Session { id });
        self.at(now + timeout_ms / 4, Event::ZkPoll { host: h, incarnation, number });
    }

    /// Expires a session that has been inactive for its timeout.
    pub fn expire_if_silent(&mut self, session: i64) {
        let now = self.now;
        let Some(zookeeper) = &mut self.zookeeper else { return };
        if !zookeeper.tree.is_alive(session) {
            return;
        }
        // Sessions do not expire while the ensemble has no leader.
        let last_active = zookeeper.last_active.get(&session).copied().unwrap_or(0).max(zookeeper.unavailable_until);
        let due = last_active + zookeeper.timeout_ms;
        if due > now {
            return self.at(due, Event::Expiry { session });
        }
        zookeeper.tree.expire(session);
        self.notify_watchers();
    }

    /// Disconnects a stopped node. A clean shutdown closes its session; otherwise the session has to time out.
    pub fn disconnect_zk(&mut self, h: usize, clean: bool) {
        let Some(zookeeper) = &mut self.zookeeper else { return };
        let connection = &mut zookeeper.connections[h];
        connection.up = false;
        connection.number += 1;
        connection.queued.clear();
        if let Some(session) = connection.session.take().filter(|_| clean) {
            zookeeper.tree.expire(session);
            self.notify_watchers();
        }
    }

    pub fn back_up_zookeeper(&self) -> BTreeMap<String, Node> {
        self.zookeeper.as_ref().expect("a cluster with ZooKeeper").tree.nodes.clone()
    }

    /// Restarts the ensemble with the znodes of `backup`, and without any session.
    pub fn restore_zookeeper(&mut self, backup: BTreeMap<String, Node>) {
        self.zookeeper.as_mut().expect("a cluster with ZooKeeper").tree.nodes = backup;
        self.expire_zk_sessions();
    }

    /// Ends all sessions. A running node notices at its next heartbeat.
    pub fn expire_zk_sessions(&mut self) {
        let zookeeper = self.zookeeper.as_mut().expect("a cluster with ZooKeeper");
        for session in zookeeper.last_active.keys() {
            zookeeper.tree.expire(*session);
        }
        zookeeper.tree.take_fired();
    }

    /// Performs an operator's request at once.
    pub fn call_zookeeper(&mut self, request: &ZkRequest) -> Result<ZkResponse, ZkError> {
        let tree = &mut self.zookeeper.as_mut().expect("a cluster with ZooKeeper").tree;
        let session = tree.open();
        let Some(ZkEvent::Answer { result, .. }) = tree.ask(session, request) else {
            panic!("{request:?} has no response");
        };
        tree.expire(session);

        self.notify_watchers();
        result
    }

    /// Makes the ensemble unavailable for a while. After a brief outage, some clients only switch servers.
    pub fn inject_zk_outage(&mut self, ms: Millis) {
        let (now, Some(zookeeper)) = (self.now, &mut self.zookeeper) else { return };
        zookeeper.unavailable_until = zookeeper.unavailable_until.max(now + ms);
        let numbers: Vec<u64> = zookeeper.connections.iter().map(|connection| connection.number).collect();
        let until = zookeeper.unavailable_until;
        self.oracle.trace(|| format!("{now} ZooKeeper is unavailable until {until}"));
        for (h, number) in numbers.into_iter().enumerate() {
            if self.rng.one_in(2) {
                self.break_zk_connection(h, number);
            }
        }
    }
}
