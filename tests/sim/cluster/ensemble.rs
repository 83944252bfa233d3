//! Simulated ZooKeeper ensemble and each node's connection to it. It keeps ZooKeeper's ordering guarantees and injects
//! delays, disconnects, outages, and session expiry while a node is paused or partitioned.

use super::{Cluster, Event};
use crate::ensemble::Tree;
use kq::event::{Input, ZkEvent, ZkRequest};
use kq::types::Millis;
use std::collections::BTreeMap;

/// Minimum reconnect delay, in milliseconds. The maximum is twice this.
const RECONNECT_MS: Millis = 15;
/// Maximum length of an ensemble outage, in milliseconds.
const OUTAGE_MS_MAX: Millis = 400;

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

    /// Randomly returns the ensemble's location, if there is an ensemble, to include it in a network partition.
    pub(super) fn maybe_zk_location(&mut self) -> Option<usize> {
        (self.zookeeper.is_some() && self.rng.one_in(2)).then(|| self.zk_location())
    }

    fn is_zk_blocked(&self, h: usize) -> bool {
        let room = self.zk_location();
        let away = self.zookeeper.as_ref().is_some_and(|keeper| keeper.unavailable_until > self.now);
        away || self.links.is_blocked((h, room)) || self.links.is_blocked((room, h))
    }

    /// Sends a node's request to ZooKeeper.
    pub(super) fn send_zk_request(&mut self, h: usize, ask: ZkRequest) {
        let life = self.hosts[h].incarnation;
        let delay = self.rng.below(4);
        let queue = self.rng.one_in(2);
        let Some(keeper) = &mut self.zookeeper else {
            return self
                .oracle
                .violated(format!("n{} sent a ZooKeeper request, but the cluster has no ZooKeeper", h + 1));
        };
        let line = &mut keeper.connections[h];
        if ask == ZkRequest::Begin {
            let number = line.number + 1;
            *line = ZkConnection { incarnation: life, number, ..ZkConnection::default() };
            return self.at(self.now + delay, Event::ZkPoll { host: h, life, number });
        }
        if !line.up {
            if queue {
                line.queued.push(ask);
            }
            return;
        }
        line.last_at[0] = line.last_at[0].max(self.now + delay);
        let (at, number) = (line.last_at[0], line.number);
        self.at(at, Event::ZkRequest { host: h, number, ask });
    }

    /// Handles a request that reaches the ensemble.
    pub(super) fn handle_zk_request(&mut self, h: usize, number: u64, ask: ZkRequest) {
        if self.is_zk_blocked(h) {
            return self.break_zk_connection(h, number);
        }
        let now = self.now;
        let Some(keeper) = &mut self.zookeeper else { return };
        let line = &keeper.connections[h];
        let Some(session) = line.session.filter(|session| keeper.tree.lives(*session)) else { return };
        // A request sent before the disconnect is still applied, unless the session has moved to another server.
        if line.number != number {
            if !line.up {
                keeper.tree.ask(session, &ask);
                self.notify_watchers();
            }
            return;
        }
        keeper.last_active.insert(session, now);
        let answer = keeper.tree.ask(session, &ask);
        self.notify_watchers();
        if let Some(heard) = answer {
            self.send_zk_event(h, heard);
        }
    }

    fn notify_watchers(&mut self) {
        let Some(keeper) = &mut self.zookeeper else { return };
        let fired = keeper.tree.take_fired();
        for (session, path) in fired {
            let lines = self.zookeeper.iter().flat_map(|keeper| &keeper.connections);
            let host = lines.into_iter().position(|line| line.up && line.session == Some(session));
            if let Some(h) = host {
                self.send_zk_event(h, ZkEvent::Changed { path });
            }
        }
    }

    fn send_zk_event(&mut self, h: usize, heard: ZkEvent) {
        let delay = self.rng.below(4);
        let Some(keeper) = &mut self.zookeeper else { return };
        let line = &mut keeper.connections[h];
        line.last_at[1] = line.last_at[1].max(self.now + delay);
        let (at, number, life) = (line.last_at[1], line.number, line.incarnation);
        self.at(at, Event::ZkDelivery { host: h, life, number, heard });
    }

    /// Delivers a ZooKeeper event to a node.
    pub(super) fn deliver_zk_event(&mut self, h: usize, life: u64, number: u64, heard: ZkEvent) {
        let current = self.zookeeper.as_ref().is_some_and(|keeper| keeper.connections[h].number == number);
        if self.hosts[h].incarnation != life || !current {
            return;
        }
        if self.is_zk_blocked(h) {
            return self.break_zk_connection(h, number);
        }
        self.oracle.trace(|| format!("{} n{} receives {heard:?}", self.now, h + 1));
        self.step(h, Input::Ensemble(heard));
    }

    /// The node's client detects that its server is not responding.
    fn break_zk_connection(&mut self, h: usize, number: u64) {
        let again = RECONNECT_MS + self.rng.below(RECONNECT_MS);
        let Some(keeper) = &mut self.zookeeper else { return };
        let line = &mut keeper.connections[h];
        if !line.up || line.number != number {
            return;
        }
        (line.up, line.number, line.last_at) = (false, line.number + 1, [self.now; 2]);
        let (life, number) = (line.incarnation, line.number);
        self.at(self.now + again, Event::ZkPoll { host: h, life, number });
        if self.hosts[h].incarnation == life {
            self.oracle.trace(|| format!("{} n{} is disconnected from ZooKeeper", self.now, h + 1));
            self.step(h, Input::Ensemble(ZkEvent::Silence));
        }
    }

    /// Establishes a node's connection or keeps it alive.
    pub(super) fn poll_zk_connection(&mut self, h: usize, life: u64, number: u64) {
        let current = self.zookeeper.as_ref().is_some_and(|keeper| keeper.connections[h].number == number);
        if self.hosts[h].incarnation != life || !current || self.hosts[h].process.is_none() {
            return;
        }
        let (blocked, now) = (self.is_zk_blocked(h), self.now);
        let again = RECONNECT_MS + self.rng.below(RECONNECT_MS);
        let Some(keeper) = &mut self.zookeeper else { return };
        let up = keeper.connections[h].up;
        if blocked {
            match up {
                true => self.break_zk_connection(h, number),
                false => self.at(now + again, Event::ZkPoll { host: h, life, number }),
            }
            return;
        }
        let session = keeper.connections[h].session;
        let lives = session.is_some_and(|session| keeper.tree.lives(session));
        if up && lives {
            // Session heartbeat.
            keeper.last_active.extend(session.map(|session| (session, now)));
            let next = now + (keeper.timeout_ms / 4).max(1);
            return self.at(next, Event::ZkPoll { host: h, life, number });
        }
        if up {
            // The session expired while the node was paused.
            return self.break_zk_connection(h, number);
        }
        if session.is_some() && !lives {
            keeper.connections[h].session = None;
            keeper.connections[h].queued.clear();
            self.at(now + again, Event::ZkPoll { host: h, life, number });
            self.oracle.trace(|| format!("{now} n{}'s session expired", h + 1));
            return self.step(h, Input::Ensemble(ZkEvent::Expired));
        }
        let id = session.unwrap_or_else(|| keeper.tree.open());
        keeper.last_active.insert(id, now);
        let timeout_ms = keeper.timeout_ms;
        let line = &mut keeper.connections[h];
        (line.session, line.up) = (Some(id), true);
        let queued = std::mem::take(&mut line.queued);
        if session.is_none() {
            self.at(now + timeout_ms, Event::Expiry { session: id });
        }
        for ask in queued {
            self.send_zk_request(h, ask);
        }
        self.send_zk_event(h, ZkEvent::Session { id });
        self.at(now + timeout_ms / 4, Event::ZkPoll { host: h, life, number });
    }

    /// Expires a session that has been inactive for its timeout.
    pub(super) fn expire_if_silent(&mut self, session: i64) {
        let now = self.now;
        let Some(keeper) = &mut self.zookeeper else { return };
        if !keeper.tree.lives(session) {
            return;
        }
        // Sessions do not expire while the ensemble has no leader.
        let heard = keeper.last_active.get(&session).copied().unwrap_or(0).max(keeper.unavailable_until);
        let due = heard + keeper.timeout_ms;
        if due > now {
            return self.at(due, Event::Expiry { session });
        }
        keeper.tree.expire(session);
        self.notify_watchers();
    }

    /// Disconnects a stopped node. A clean shutdown closes its session; otherwise the session has to time out.
    pub(super) fn disconnect_zk(&mut self, h: usize, clean: bool) {
        let Some(keeper) = &mut self.zookeeper else { return };
        let line = &mut keeper.connections[h];
        (line.up, line.number) = (false, line.number + 1);
        line.queued.clear();
        if let Some(session) = line.session.take().filter(|_| clean) {
            keeper.tree.expire(session);
            self.notify_watchers();
        }
    }

    /// Makes the ensemble unavailable for a while, or briefly so that some clients only switch servers.
    pub(super) fn inject_zk_outage(&mut self, ms: Millis) {
        if self.zookeeper.is_none() {
            return;
        }
        let (brief, now) = (self.rng.one_in(2), self.now);
        let Some(keeper) = &mut self.zookeeper else { return };
        keeper.unavailable_until = if brief { now + 1 } else { now + ms.min(OUTAGE_MS_MAX) };
        let numbers: Vec<u64> = keeper.connections.iter().map(|line| line.number).collect();
        let until = keeper.unavailable_until;
        self.oracle.trace(|| format!("{now} ZooKeeper is unavailable until {until}"));
        for (h, number) in numbers.into_iter().enumerate() {
            if self.rng.one_in(2) {
                self.break_zk_connection(h, number);
            }
        }
    }
}
