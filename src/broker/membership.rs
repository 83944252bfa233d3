//! The broker lifecycle: registration, heartbeats and controlled shutdown.
//!
//! At startup the node reads the metadata log, opens the logs it lists, and registers to get a broker epoch. Once it
//! has replayed its own registration and all logs are open, a heartbeat asks to be unfenced. When that is committed,
//! the broker accepts clients. It then stays ready: a node that loses the quorum keeps serving the partitions it leads.

use super::{Broker, Start, State};
use crate::error::ErrorCode;
use crate::event::{Effect, Level, Loss};
use crate::meta::controller::cordon::log_dir_features;
use crate::meta::feature::SUPPORTED;
use crate::meta::{BrokerImage, Command, Heartbeat, MetaLog, Registration, Reply, splitmix, told_by_file};
use crate::types::{ConnId, Millis, NodeId, Uuid};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum duration of a controlled shutdown, in milliseconds. After that the node stops anyway.
const LEAVE_MS: i64 = 5_000;
/// Maximum wait for one response during shutdown, in milliseconds. None arrives if most of the cluster is down.
const LEAVE_SILENCE_MS: i64 = 1_500;
/// Time allowed for another node to take over quorum leadership at shutdown, in milliseconds.
const HAND_OVER_MS: i64 = 500;
/// Heartbeat interval while waiting to be unfenced or to shut down, in milliseconds.
const EAGER_MS: i64 = 20;
/// Delay before a rejected registration is retried, in milliseconds.
const REGISTER_AGAIN_MS: i64 = 500;
/// Interval between log messages while startup is waiting, in milliseconds.
const WAITING_NOTE_MS: i64 = 10_000;

/// This broker's registration and heartbeat state.
#[derive(Debug)]
pub(super) struct Membership {
    /// Identifies this process.
    incarnation: Uuid,
    /// The broker epoch; -1 before registration.
    epoch: i64,
    /// The previous broker epoch, if all its data is known to be on disk; otherwise -1.
    previous_epoch: i64,
    /// A registration or heartbeat is in flight.
    asking: bool,
    /// When the next one is due.
    due: Millis,
    /// A heartbeat that asks to be unfenced has been scheduled.
    knocked: bool,
    /// The controller responds but metadata updates have stopped, so the broker asks to be fenced.
    blind: bool,
    leaving: Leaving,
    /// When to log the next startup message; 0 before the wait begins.
    note_at: Millis,
    /// Send the next heartbeat immediately, for example because a stopping broker waits for all others to learn the new
    /// leaders.
    hurry: bool,
    /// The controller last contacted. A new controller needs a heartbeat promptly.
    controller: Option<NodeId>,
    /// The broker behind each connection to the local controller.
    speakers: BTreeMap<ConnId, NodeId>,
    /// Voters that have become unreachable since shutdown began.
    lost: BTreeSet<NodeId>,
}

/// Progress of a controlled shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leaving {
    /// No shutdown was requested.
    No,
    /// Partition leaderships are being moved.
    Asking {
        /// The overall deadline.
        until: Millis,
        /// The deadline for the controller's next response.
        silent_at: Millis,
    },
    /// Quorum leadership is being transferred.
    HandingOver { until: Millis },
    /// All movable leaderships have moved, or the wait has timed out.
    Left,
}

impl Membership {
    /// The state of an unregistered broker.
    pub(super) fn new(seed: [u64; 2]) -> Membership {
        let mut incarnation = Uuid::ZERO;
        for (half, bytes) in incarnation.0.chunks_mut(8).enumerate() {
            let mut state = seed[half].rotate_left(7 + half as u32);
            bytes.copy_from_slice(&splitmix(&mut state).to_be_bytes());
        }
        incarnation.0[6] = incarnation.0[6] & 0x0f | 0x40;
        incarnation.0[8] = incarnation.0[8] & 0x3f | 0x80;
        Membership {
            incarnation,
            epoch: -1,
            previous_epoch: -1,
            asking: false,
            due: 0,
            knocked: false,
            blind: false,
            leaving: Leaving::No,
            note_at: 0,
            hurry: false,
            controller: None,
            speakers: BTreeMap::new(),
            lost: BTreeSet::new(),
        }
    }
}

impl Broker {
    /// This broker's epoch; -1 before registration.
    pub fn broker_epoch(&self) -> i64 {
        self.membership.epoch
    }

    /// Whether a log is being opened or truncated. Stopping at this point would force recovery on the next start.
    pub fn is_opening_logs(&self) -> bool {
        self.settings.cluster.is_cluster()
            && self.all_hosted().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    /// Whether controlled shutdown has completed or timed out.
    pub fn has_left(&self) -> bool {
        self.membership.leaving == Leaving::Left
    }

    /// Starts registration, once all logs listed in the metadata are open.
    pub(super) fn join(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let known = self.image.broker(self.node).map_or(-1, |broker| broker.epoch);
        self.membership.previous_epoch = if self.stopped_cleanly { known } else { -1 };
        self.membership.due = now;
        self.start = Start::Joining;
        if !self.settings.cluster.roles.broker {
            // A controller-only node does not register and is never fenced.
            self.start = Start::Ready;
        }
        self.mind_membership(now, out);
    }

    /// Records that a broker registered or sent a heartbeat on this connection.
    pub fn broker_speaks_on(&mut self, conn: ConnId, broker: NodeId) {
        self.membership.speakers.insert(conn, broker);
    }

    /// Whether a broker has registered or sent a heartbeat on this connection.
    pub fn is_spoken_on(&self, conn: ConnId) -> bool {
        self.membership.speakers.contains_key(&conn)
    }

    /// Cleans up after a closed connection. If a broker used it, that broker may have failed.
    pub fn disconnected(&mut self, now: Millis, conn: ConnId, out: &mut Vec<Effect<'_>>) {
        self.sessions.disconnected(conn);
        self.feeds.disconnected(conn);
        self.observing.disconnected(conn);
        self.certainty.disconnected(conn);
        self.turns.disconnected(conn);
        self.control.clients.remove(&conn);
        self.forget_relays(conn);
        let Some(id) = self.membership.speakers.remove(&conn) else { return };
        self.broker_may_be_gone(now, id, Loss::Broken, out);
    }

    /// Reports a broker that is unreachable or has disconnected to the local controller, unless it has another
    /// connection. It is fenced if it does not reconnect soon, or immediately if its port refuses connections.
    pub fn broker_may_be_gone(&mut self, now: Millis, id: NodeId, loss: Loss, out: &mut Vec<Effect<'_>>) {
        let speaks = loss != Loss::Refused && self.membership.speakers.values().any(|other| *other == id);
        if !speaks && self.is_controller() && self.image.broker(id).is_some_and(|broker| !broker.fenced) {
            self.command(now, Command::BrokerGone(id, loss), Box::new(|_, _, _| {}), out);
        }
    }

    /// Starts shutdown. In a cluster, leaderships are moved to other brokers first.
    pub fn leave(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let cluster = &self.settings.cluster;
        let waits = cluster.is_cluster() && cluster.controlled_shutdown_enable && self.is_ready();
        if !waits || self.membership.epoch < 0 {
            return self.left(now, out);
        }
        let (until, silent_at) = (now.saturating_add(LEAVE_MS), now.saturating_add(LEAVE_SILENCE_MS));
        self.membership.leaving = Leaving::Asking { until, silent_at };
        self.membership.due = now;
    }

    /// Records an unreachable voter during shutdown. When the whole cluster stops at once, the last nodes have no
    /// quorum to move their leaderships, so they do not wait.
    pub(super) fn voter_lost(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        if !matches!(self.membership.leaving, Leaving::Asking { .. } | Leaving::HandingOver { .. }) {
            return;
        }
        self.membership.lost.insert(node);
        let voters = self.quorum_status().map_or_else(Vec::new, |status| status.voters);
        let there = voters.iter().filter(|voter| !self.membership.lost.contains(&voter.node)).count();
        if there <= voters.len() / 2 {
            let message =
                "a majority of the quorum is unreachable; shutting down without moving partition leadership".to_owned();
            out.push(Effect::Note { level: Level::Info, message });
            self.membership.leaving = Leaving::Left;
            self.drop_errands(out);
        }
    }

    /// Expedites the next heartbeat if another broker is in controlled shutdown.
    pub(super) fn look_at_brokers(&mut self) {
        if self.image.brokers().any(|broker| broker.shutting_down && !broker.fenced && broker.id != self.node) {
            self.hurry();
        }
    }

    /// Makes the next heartbeat due immediately.
    pub(super) fn hurry(&mut self) {
        self.membership.hurry = true;
        self.membership.due = self.membership.due.min(self.now);
    }

    pub(super) fn membership_deadline(&self) -> Option<Millis> {
        let m = &self.membership;
        let until = match m.leaving {
            Leaving::Left => return None,
            Leaving::HandingOver { until } => return Some(until),
            Leaving::Asking { until, silent_at } => Some(until.min(silent_at)),
            Leaving::No => None,
        };
        let is_broker = self.settings.cluster.roles.broker;
        let due = (!m.asking && is_broker).then_some(m.due);
        let note = (self.start == Start::Joining).then_some(m.note_at);
        match self.start {
            Start::Joining | Start::Ready => [until, due, note].into_iter().flatten().min(),
            _ => None,
        }
    }

    /// Runs after every step: advances startup and shutdown, and sends a registration or heartbeat if one is due.
    pub(super) fn mind_membership(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if let Leaving::HandingOver { until } = self.membership.leaving {
            if until <= now || self.controller() != Some(self.node) {
                self.membership.leaving = Leaving::Left;
                self.drop_errands(out);
            }
            return;
        }
        let is_broker = self.settings.cluster.roles.broker;
        if !is_broker || !matches!(self.start, Start::Joining | Start::Ready) || self.has_left() {
            return;
        }
        let controller = self.controller();
        if controller.is_some() && controller != self.membership.controller {
            self.membership.controller = controller;
            if self.membership.epoch >= 0 {
                self.hurry();
            }
        }
        if self.start == Start::Joining {
            self.look_at_the_fence(now, out);
        }
        if let Leaving::Asking { until, silent_at } = self.membership.leaving
            && until.min(silent_at) <= now
        {
            let message = match until <= now {
                true => format!("controlled shutdown did not complete within {LEAVE_MS} ms"),
                false => "no controller responded to the controlled shutdown request".to_owned(),
            };
            let message = format!("{message}; stopping anyway");
            out.push(Effect::Note { level: Level::Warn, message });
            return self.left(now, out);
        }
        if !self.membership.asking && self.membership.due <= now {
            match self.membership.epoch {
                ..0 => self.register(now, out),
                _ => self.send_heartbeat(now, out),
            }
        }
    }

    /// Whether this process's registration has been replayed, with any broker epoch.
    pub(super) fn is_registered(&self) -> bool {
        self.image.broker(self.node).is_some_and(|known| known.incarnation == self.membership.incarnation)
    }

    /// This process's registration with its current broker epoch, once replayed.
    fn own_registration(&self) -> Option<&BrokerImage> {
        let m = &self.membership;
        self.image.broker(self.node).filter(|known| known.epoch == m.epoch && known.incarnation == m.incarnation)
    }

    /// Whether the broker may be unfenced: metadata is replayed up to its registration, and all logs are open.
    fn may_serve(&self) -> bool {
        self.own_registration().is_some()
            && !self.all_hosted().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    fn begin_to_serve(&mut self, out: &mut Vec<Effect<'_>>) {
        self.start = Start::Ready;
        // Retention must not start earlier, because its settings may still be changing during replay.
        self.begin_retention();
        self.begin_groups(out);
    }

    fn look_at_the_fence(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.own_registration().is_some_and(|known| !known.fenced) && self.may_serve() {
            return self.begin_to_serve(out);
        }
        if !self.membership.knocked && self.may_serve() {
            self.membership.knocked = true;
            self.membership.due = now;
        }
        if self.membership.note_at <= now {
            if self.membership.note_at > 0 {
                let ensemble = self.settings.cluster.zookeeper.is_some();
                let message = match (self.controller(), self.membership.epoch) {
                    (None, _) if ensemble => {
                        "waiting for a controller: none is elected in ZooKeeper, or ZooKeeper is not responding"
                            .to_owned()
                    }
                    (None, _) => "waiting for the quorum: no controller is elected or reachable (hint: is a \
                         majority of controller.quorum.voters running?)"
                        .to_owned(),
                    (Some(id), ..0) => format!("waiting for the controller, node {id}, to register this broker"),
                    (Some(id), epoch) => {
                        format!(
                            "registered with epoch {epoch}; waiting for the controller, node {id}, to unfence this \
                             broker"
                        )
                    }
                };
                out.push(Effect::Note { level: Level::Info, message });
            }
            self.membership.note_at = now.saturating_add(WAITING_NOTE_MS);
        }
    }

    fn register(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let names = self.settings.listeners.iter().map(|listener| listener.name.clone());
        let features = SUPPORTED.iter().map(|known| (known.name.to_owned(), known.min, known.max));
        let registration = Registration {
            id: self.node,
            incarnation: self.membership.incarnation,
            endpoints: names.zip(&self.endpoints).map(|(name, at)| (name, at.host.clone(), at.port)).collect(),
            rack: self.settings.rack.clone(),
            previous_epoch: self.membership.previous_epoch,
            log_dirs: self.dirs.online(),
            features: features
                .chain(told_by_file(&self.file_settings))
                .chain(log_dir_features(&self.file_settings))
                .collect(),
        };
        self.membership.asking = true;
        let then = |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| broker.registered(reply, out);
        let deadline = now.saturating_add(self.settings.cluster.broker_session_timeout_ms.max(1));
        self.ask_controller_until(now, deadline, Command::RegisterBroker(registration), Box::new(then), out);
    }

    fn registered(&mut self, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let interval_ms = self.settings.cluster.broker_heartbeat_interval_ms.max(1);
        let m = &mut self.membership;
        m.asking = false;
        match reply {
            Some(Reply::Registered { epoch }) => {
                m.epoch = epoch;
                m.knocked = false;
                // A running broker sends a heartbeat immediately. A starting one does so once it has replayed the
                // registration.
                m.due = if self.start == Start::Ready { now } else { now.saturating_add(interval_ms) };
            }
            Some(Reply::Refused(refusal)) => {
                m.due = now.saturating_add(REGISTER_AGAIN_MS);
                let message = format!("the controller rejected this broker's registration: {}", refusal.message);
                out.push(Effect::Note { level: Level::Error, message });
            }
            _ => {
                m.due = now.saturating_add(REGISTER_AGAIN_MS.min(interval_ms));
                self.serve_unregistered(out);
            }
        }
    }

    /// A standalone node serves its existing data even if it cannot write metadata, for example on a full disk.
    fn serve_unregistered(&mut self, out: &mut Vec<Effect<'_>>) {
        if self.settings.cluster.is_cluster() || self.start != Start::Joining {
            return;
        }
        self.begin_to_serve(out);
        let message = match self.stopped_cleanly {
            true => "cannot record this broker's registration; serving existing partitions anyway",
            false => {
                "cannot record new leader epochs after an unclean shutdown; clients cannot detect the loss of \
                 unacknowledged records"
            }
        };
        out.push(Effect::Note { level: Level::Warn, message: message.to_owned() });
    }

    fn send_heartbeat(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let stops = matches!(self.membership.leaving, Leaving::Asking { .. });
        let heartbeat = Heartbeat {
            id: self.node,
            epoch: self.membership.epoch,
            caught_up: self.metadata_end(),
            want_fence: (self.start == Start::Joining && !self.may_serve())
                || (self.membership.blind && self.is_blind(now)),
            want_shutdown: stops,
            offline_dirs: self.dirs.failed(),
            log_ends: self.log_ends(),
        };
        (self.membership.asking, self.membership.hurry) = (true, false);
        let deadline = now.saturating_add(self.settings.cluster.broker_session_timeout_ms.max(1));
        let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.heartbeat_answered(stops, reply, out);
        };
        self.ask_controller_until(now, deadline, Command::Heartbeat(heartbeat), Box::new(then), out);
    }

    fn heartbeat_answered(&mut self, asked_to_stop: bool, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let interval_ms = self.settings.cluster.broker_heartbeat_interval_ms.max(1);
        self.membership.asking = false;
        self.membership.blind = matches!(reply, Some(Reply::Heartbeat { .. })) && self.is_blind(now);
        match reply {
            Some(Reply::Heartbeat { fenced, should_shutdown, .. }) => {
                if asked_to_stop && should_shutdown {
                    return self.left(now, out);
                }
                let mut stops = false;
                if let Leaving::Asking { silent_at, .. } = &mut self.membership.leaving {
                    *silent_at = now.saturating_add(LEAVE_SILENCE_MS);
                    stops = true;
                }
                // A broker that was fenced for missing heartbeats is unfenced once it has caught up on metadata.
                let returns =
                    fenced && (self.start != Start::Joining || self.membership.knocked) && !self.membership.blind;
                let again = if stops || returns { EAGER_MS } else { interval_ms };
                if !fenced && !self.settings.cluster.is_cluster() {
                    // A standalone node needs no heartbeats to its own controller.
                    self.membership.due = Millis::MAX;
                    return;
                }
                // Shutdown may have started while this heartbeat was in flight, and needs a new one immediately.
                let due =
                    if (stops && !asked_to_stop) || self.membership.hurry { now } else { now.saturating_add(again) };
                self.membership.due = due;
            }
            Some(Reply::Refused(refusal))
                if matches!(refusal.code, ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered) =>
            {
                let message = format!("registering this broker again: {}", refusal.message);
                out.push(Effect::Note { level: Level::Warn, message });
                let m = &mut self.membership;
                (m.previous_epoch, m.epoch, m.due) = (m.epoch, -1, now);
            }
            Some(Reply::Refused(refusal)) => {
                let message = format!("the controller rejected a heartbeat: {}", refusal.message);
                out.push(Effect::Note { level: Level::Error, message });
                self.membership.due = now.saturating_add(interval_ms);
            }
            // The heartbeat was retried until its deadline.
            _ if self.settings.cluster.is_cluster() => self.membership.due = now.saturating_add(EAGER_MS),
            _ => {
                self.membership.due = now.saturating_add(interval_ms);
                self.serve_unregistered(out);
            }
        }
    }

    /// Whether ZooKeeper has been unresponsive for a whole broker session timeout.
    fn is_blind(&self, now: Millis) -> bool {
        let session_ms = self.settings.cluster.broker_session_timeout_ms;
        matches!(&self.meta.log, Some(MetaLog::Ensemble(ensemble)) if ensemble.silent_ms(now) >= session_ms)
    }

    /// Finishes shutdown. Quorum leadership moves last, because the controller moves the partition leaderships.
    fn left(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let others = self.quorum_status().is_none_or(|status| status.voters.iter().any(|v| v.node != self.node));
        let hands_over = others || self.settings.cluster.zookeeper.is_some();
        if self.settings.cluster.is_cluster() && hands_over && self.controller() == Some(self.node) {
            self.membership.leaving = Leaving::HandingOver { until: now.saturating_add(HAND_OVER_MS) };
            return self.hand_over_quorum(now, out);
        }
        self.membership.leaving = Leaving::Left;
        self.drop_errands(out);
    }
}
