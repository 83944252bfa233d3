//! Simulated ZooKeeper ensemble and each node's connection to it. It keeps ZooKeeper's ordering guarantees and injects
//! delays, disconnects, outages, and session expiry while a node is paused or partitioned.

use super::{Cluster, Event};
use crate::ensemble::Tree;
use kq::event::{Input, ZkEvent, ZkRequest};
use kq::types::Millis;
use std::collections::BTreeMap;

/// Minimum reconnect delay, in milliseconds. The maximum is twice this.
const AGAIN_MS: Millis = 15;
/// Maximum length of an ensemble outage, in milliseconds.
const AWAY_MS_MAX: Millis = 400;

pub struct Keeper {
    tree: Tree,
    timeout_ms: Millis,
    lines: Vec<Line>,
    /// Time of the last activity of each session.
    heard: BTreeMap<i64, Millis>,
    /// End of the current outage.
    pub away_until: Millis,
}

/// A node's connection to ZooKeeper.
#[derive(Clone, Default)]
struct Line {
    /// The node incarnation that owns the connection.
    life: u64,
    session: Option<i64>,
    up: bool,
    /// Incremented on each disconnect. Responses in flight on an older connection are dropped.
    number: u64,
    /// Arrival times of the last request and the last response, used to keep each direction in order.
    last_at: [Millis; 2],
    /// Requests made while disconnected. They are sent first after reconnecting.
    queued: Vec<ZkRequest>,
}

impl Keeper {
    pub fn new(nodes: usize, timeout_ms: Millis) -> Keeper {
        Keeper {
            tree: Tree::default(),
            timeout_ms,
            lines: vec![Line::default(); nodes],
            heard: BTreeMap::new(),
            away_until: 0,
        }
    }
}

impl Cluster {
    /// The ensemble's network location.
    fn keeper_room(&self) -> usize {
        self.hosts.len() + super::CLIENT_ROOMS
    }

    /// Randomly returns the ensemble's location, if there is an ensemble, to include it in a network partition.
    pub(super) fn keeper_room_perhaps(&mut self) -> Option<usize> {
        (self.keeper.is_some() && self.chance.one_in(2)).then(|| self.keeper_room())
    }

    fn keeper_blocked(&self, h: usize) -> bool {
        let room = self.keeper_room();
        let away = self.keeper.as_ref().is_some_and(|keeper| keeper.away_until > self.now);
        away || self.roads.is_blocked((h, room)) || self.roads.is_blocked((room, h))
    }

    /// Sends a node's request to ZooKeeper.
    pub(super) fn ask_keeper(&mut self, h: usize, ask: ZkRequest) {
        let life = self.hosts[h].life;
        let delay = self.chance.below(4);
        let queue = self.chance.one_in(2);
        let Some(keeper) = &mut self.keeper else {
            return self
                .oracle
                .violated(format!("n{} sent a ZooKeeper request, but the cluster has no ZooKeeper", h + 1));
        };
        let line = &mut keeper.lines[h];
        if ask == ZkRequest::Begin {
            let number = line.number + 1;
            *line = Line { life, number, ..Line::default() };
            return self.at(self.now + delay, Event::Line { host: h, life, number });
        }
        if !line.up {
            if queue {
                line.queued.push(ask);
            }
            return;
        }
        line.last_at[0] = line.last_at[0].max(self.now + delay);
        let (at, number) = (line.last_at[0], line.number);
        self.at(at, Event::Ask { host: h, number, ask });
    }

    /// Handles a request that reaches the ensemble.
    pub(super) fn asked_keeper(&mut self, h: usize, number: u64, ask: ZkRequest) {
        if self.keeper_blocked(h) {
            return self.line_breaks(h, number);
        }
        let now = self.now;
        let Some(keeper) = &mut self.keeper else { return };
        let line = &keeper.lines[h];
        let Some(session) = line.session.filter(|session| keeper.tree.lives(*session)) else { return };
        // A request sent before the disconnect is still applied, unless the session has moved to another server.
        if line.number != number {
            if !line.up {
                keeper.tree.ask(session, &ask);
                self.tell_watchers();
            }
            return;
        }
        keeper.heard.insert(session, now);
        let answer = keeper.tree.ask(session, &ask);
        self.tell_watchers();
        if let Some(heard) = answer {
            self.tell(h, heard);
        }
    }

    fn tell_watchers(&mut self) {
        let Some(keeper) = &mut self.keeper else { return };
        let fired = keeper.tree.take_fired();
        for (session, path) in fired {
            let lines = self.keeper.iter().flat_map(|keeper| &keeper.lines);
            let host = lines.into_iter().position(|line| line.up && line.session == Some(session));
            if let Some(h) = host {
                self.tell(h, ZkEvent::Changed { path });
            }
        }
    }

    fn tell(&mut self, h: usize, heard: ZkEvent) {
        let delay = self.chance.below(4);
        let Some(keeper) = &mut self.keeper else { return };
        let line = &mut keeper.lines[h];
        line.last_at[1] = line.last_at[1].max(self.now + delay);
        let (at, number, life) = (line.last_at[1], line.number, line.life);
        self.at(at, Event::Heard { host: h, life, number, heard });
    }

    /// Delivers a ZooKeeper event to a node.
    pub(super) fn hear_keeper(&mut self, h: usize, life: u64, number: u64, heard: ZkEvent) {
        let current = self.keeper.as_ref().is_some_and(|keeper| keeper.lines[h].number == number);
        if self.hosts[h].life != life || !current {
            return;
        }
        if self.keeper_blocked(h) {
            return self.line_breaks(h, number);
        }
        self.oracle.tell(|| format!("{} n{} receives {heard:?}", self.now, h + 1));
        self.step(h, Input::Ensemble(heard));
    }

    /// The node's client detects that its server is not responding.
    fn line_breaks(&mut self, h: usize, number: u64) {
        let again = AGAIN_MS + self.chance.below(AGAIN_MS);
        let Some(keeper) = &mut self.keeper else { return };
        let line = &mut keeper.lines[h];
        if !line.up || line.number != number {
            return;
        }
        (line.up, line.number, line.last_at) = (false, line.number + 1, [self.now; 2]);
        let (life, number) = (line.life, line.number);
        self.at(self.now + again, Event::Line { host: h, life, number });
        if self.hosts[h].life == life {
            self.oracle.tell(|| format!("{} n{} is disconnected from ZooKeeper", self.now, h + 1));
            self.step(h, Input::Ensemble(ZkEvent::Silence));
        }
    }

    /// Establishes a node's connection or keeps it alive.
    pub(super) fn line(&mut self, h: usize, life: u64, number: u64) {
        let current = self.keeper.as_ref().is_some_and(|keeper| keeper.lines[h].number == number);
        if self.hosts[h].life != life || !current || self.hosts[h].process.is_none() {
            return;
        }
        let (blocked, now) = (self.keeper_blocked(h), self.now);
        let again = AGAIN_MS + self.chance.below(AGAIN_MS);
        let Some(keeper) = &mut self.keeper else { return };
        let up = keeper.lines[h].up;
        if blocked {
            match up {
                true => self.line_breaks(h, number),
                false => self.at(now + again, Event::Line { host: h, life, number }),
            }
            return;
        }
        let session = keeper.lines[h].session;
        let lives = session.is_some_and(|session| keeper.tree.lives(session));
        if up && lives {
            // Session heartbeat.
            keeper.heard.extend(session.map(|session| (session, now)));
            let next = now + (keeper.timeout_ms / 4).max(1);
            return self.at(next, Event::Line { host: h, life, number });
        }
        if up {
            // The session expired while the node was paused.
            return self.line_breaks(h, number);
        }
        if session.is_some() && !lives {
            keeper.lines[h].session = None;
            keeper.lines[h].queued.clear();
            self.at(now + again, Event::Line { host: h, life, number });
            self.oracle.tell(|| format!("{now} n{}'s session expired", h + 1));
            return self.step(h, Input::Ensemble(ZkEvent::Expired));
        }
        let id = session.unwrap_or_else(|| keeper.tree.open());
        keeper.heard.insert(id, now);
        let timeout_ms = keeper.timeout_ms;
        let line = &mut keeper.lines[h];
        (line.session, line.up) = (Some(id), true);
        let queued = std::mem::take(&mut line.queued);
        if session.is_none() {
            self.at(now + timeout_ms, Event::Expiry { session: id });
        }
        for ask in queued {
            self.ask_keeper(h, ask);
        }
        self.tell(h, ZkEvent::Session { id });
        self.at(now + timeout_ms / 4, Event::Line { host: h, life, number });
    }

    /// Expires a session that has been inactive for its timeout.
    pub(super) fn expire_if_silent(&mut self, session: i64) {
        let now = self.now;
        let Some(keeper) = &mut self.keeper else { return };
        if !keeper.tree.lives(session) {
            return;
        }
        // Sessions do not expire while the ensemble has no leader.
        let heard = keeper.heard.get(&session).copied().unwrap_or(0).max(keeper.away_until);
        let due = heard + keeper.timeout_ms;
        if due > now {
            return self.at(due, Event::Expiry { session });
        }
        keeper.tree.expire(session);
        self.tell_watchers();
    }

    /// Disconnects a stopped node. A clean shutdown closes its session; otherwise the session has to time out.
    pub(super) fn leave_keeper(&mut self, h: usize, clean: bool) {
        let Some(keeper) = &mut self.keeper else { return };
        let line = &mut keeper.lines[h];
        (line.up, line.number) = (false, line.number + 1);
        line.queued.clear();
        if let Some(session) = line.session.take().filter(|_| clean) {
            keeper.tree.expire(session);
            self.tell_watchers();
        }
    }

    /// Makes the ensemble unavailable for a while, or briefly so that some clients only switch servers.
    pub(super) fn trouble_keeper(&mut self, ms: Millis) {
        if self.keeper.is_none() {
            return;
        }
        let (brief, now) = (self.chance.one_in(2), self.now);
        let Some(keeper) = &mut self.keeper else { return };
        keeper.away_until = if brief { now + 1 } else { now + ms.min(AWAY_MS_MAX) };
        let numbers: Vec<u64> = keeper.lines.iter().map(|line| line.number).collect();
        let until = keeper.away_until;
        self.oracle.tell(|| format!("{now} ZooKeeper is unavailable until {until}"));
        for (h, number) in numbers.into_iter().enumerate() {
            if self.chance.one_in(2) {
                self.line_breaks(h, number);
            }
        }
    }
}
