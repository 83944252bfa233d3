//! The broker lifecycle: registration, heartbeats and controlled shutdown.
//!
//! At startup the node reads the metadata log, opens the logs it lists, and registers to get a broker epoch. Once it
//! has replayed its own registration and all logs are open, a heartbeat asks to be unfenced. When that is committed,
//! the broker accepts clients. It then stays ready: a node that loses the quorum keeps serving the partitions it leads.

use super::{Broker, StartupState, State};
use crate::error::ErrorCode;
use crate::event::{DisconnectReason, Effect, Level};
use crate::meta::controller::cordon::log_dir_features;
use crate::meta::feature::SUPPORTED;
use crate::meta::{BrokerImage, Command, Heartbeat, MetaLog, Registration, Reply, splitmix, static_config_features};
use crate::types::{ConnId, Millis, NodeId, Uuid};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum duration of a controlled shutdown, in milliseconds. After that the node stops anyway.
const LEAVE_MS: i64 = 5_000;
/// Maximum wait for one response during shutdown, in milliseconds. None arrives if most of the cluster is down.
const SHUTDOWN_RESPONSE_TIMEOUT_MS: i64 = 1_500;
/// Time allowed for another node to take over quorum leadership at shutdown, in milliseconds.
const QUORUM_TRANSFER_TIMEOUT_MS: i64 = 500;
/// Heartbeat interval while waiting to be unfenced or to shut down, in milliseconds.
const FAST_HEARTBEAT_MS: i64 = 20;
/// Delay before a rejected registration is retried, in milliseconds.
const REGISTER_RETRY_MS: i64 = 500;
/// Interval between log messages while startup is waiting, in milliseconds.
const STARTUP_LOG_INTERVAL_MS: i64 = 10_000;

/// This broker's registration and heartbeat state.
#[derive(Debug)]
pub(super) struct BrokerLifecycle {
    /// Identifies this process.
    incarnation: Uuid,
    /// The broker epoch; -1 before registration.
    epoch: i64,
    /// The previous broker epoch, if all its data is known to be on disk; otherwise -1.
    previous_epoch: i64,
    /// A registration or heartbeat is in flight.
    request_in_flight: bool,
    /// When the next one is due.
    due: Millis,
    /// A heartbeat that asks to be unfenced has been scheduled.
    unfence_requested: bool,
    /// The controller responds but metadata updates have stopped, so the broker asks to be fenced.
    metadata_stalled: bool,
    shutdown: ShutdownState,
    /// When to log the next startup message; 0 before the wait begins.
    log_at: Millis,
    /// Send the next heartbeat immediately, for example because a stopping broker waits for all others to learn the new
    /// leaders.
    expedite: bool,
    /// The controller last contacted. A new controller needs a heartbeat promptly.
    controller: Option<NodeId>,
    /// The broker behind each connection to the local controller.
    broker_conns: BTreeMap<ConnId, NodeId>,
    /// Voters that have become unreachable since shutdown began.
    lost_voters: BTreeSet<NodeId>,
}

/// Progress of a controlled shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShutdownState {
    /// No shutdown was requested.
    Running,
    /// Partition leaderships are being moved.
    MovingLeaders {
        /// The overall deadline.
        until: Millis,
        /// The deadline for the controller's next response.
        silent_at: Millis,
    },
    /// Quorum leadership is being transferred.
    TransferringQuorum { until: Millis },
    /// All movable leaderships have moved, or the wait has timed out.
    Done,
}

impl BrokerLifecycle {
    /// The state of an unregistered broker.
    pub(super) fn new(seed: [u64; 2]) -> BrokerLifecycle {
        let mut incarnation = Uuid::ZERO;
        for (half, bytes) in incarnation.0.chunks_mut(8).enumerate() {
            let mut state = seed[half].rotate_left(7 + half as u32);
            bytes.copy_from_slice(&splitmix(&mut state).to_be_bytes());
        }
        incarnation.0[6] = incarnation.0[6] & 0x0f | 0x40;
        incarnation.0[8] = incarnation.0[8] & 0x3f | 0x80;
        BrokerLifecycle {
            incarnation,
            epoch: -1,
            previous_epoch: -1,
            request_in_flight: false,
            due: 0,
            unfence_requested: false,
            metadata_stalled: false,
            shutdown: ShutdownState::Running,
            log_at: 0,
            expedite: false,
            controller: None,
            broker_conns: BTreeMap::new(),
            lost_voters: BTreeSet::new(),
        }
    }
}

impl Broker {
    /// This broker's epoch; -1 before registration.
    pub fn broker_epoch(&self) -> i64 {
        self.lifecycle.epoch
    }

    /// Whether a log is being opened or truncated. Stopping at this point would force recovery on the next start.
    pub fn is_opening_logs(&self) -> bool {
        self.settings.cluster.is_cluster()
            && self.all_hosted().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    /// Whether controlled shutdown has completed or timed out.
    pub fn is_shutdown_complete(&self) -> bool {
        self.lifecycle.shutdown == ShutdownState::Done
    }

    /// Starts registration, once all logs listed in the metadata are open.
    pub(super) fn begin_registration(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let known = self.image.broker(self.node).map_or(-1, |broker| broker.epoch);
        self.lifecycle.previous_epoch = if self.stopped_cleanly { known } else { -1 };
        self.lifecycle.due = now;
        self.start = StartupState::Joining;
        if !self.settings.cluster.roles.broker {
            // A controller-only node does not register and is never fenced.
            self.start = StartupState::Ready;
        }
        self.poll_lifecycle(now, out);
    }

    /// Records that a broker registered or sent a heartbeat on this connection.
    pub fn mark_broker_connection(&mut self, conn: ConnId, broker: NodeId) {
        self.lifecycle.broker_conns.insert(conn, broker);
    }

    /// Whether a broker has registered or sent a heartbeat on this connection.
    pub fn is_broker_connection(&self, conn: ConnId) -> bool {
        self.lifecycle.broker_conns.contains_key(&conn)
    }

    /// Cleans up after a closed connection. If a broker used it, that broker may have failed.
    pub fn disconnected(&mut self, now: Millis, conn: ConnId, out: &mut Vec<Effect<'_>>) {
        self.sessions.disconnected(conn);
        self.follower_sessions.disconnected(conn);
        self.observers.disconnected(conn);
        self.leadership_checks.disconnected(conn);
        self.sequencer.disconnected(conn);
        self.controller_channel.clients.remove(&conn);
        self.cancel_forwarded_requests(conn);
        let Some(id) = self.lifecycle.broker_conns.remove(&conn) else { return };
        self.report_broker_disconnect(now, id, DisconnectReason::Broken, out);
    }

    /// Reports a broker that is unreachable or has disconnected to the local controller, unless it has another
    /// connection. It is fenced if it does not reconnect soon, or immediately if its port refuses connections.
    pub fn report_broker_disconnect(
        &mut self,
        now: Millis,
        id: NodeId,
        loss: DisconnectReason,
        out: &mut Vec<Effect<'_>>,
    ) {
        let speaks =
            loss != DisconnectReason::Refused && self.lifecycle.broker_conns.values().any(|other| *other == id);
        if !speaks && self.is_controller() && self.image.broker(id).is_some_and(|broker| !broker.fenced) {
            self.command(now, Command::BrokerGone(id, loss), Box::new(|_, _, _| {}), out);
        }
    }

    /// Starts shutdown. In a cluster, leaderships are moved to other brokers first.
    pub fn begin_shutdown(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let cluster = &self.settings.cluster;
        let waits = cluster.is_cluster() && cluster.controlled_shutdown_enable && self.is_ready();
        if !waits || self.lifecycle.epoch < 0 {
            return self.finish_shutdown(now, out);
        }
        let (until, silent_at) = (now.saturating_add(LEAVE_MS), now.saturating_add(SHUTDOWN_RESPONSE_TIMEOUT_MS));
        self.lifecycle.shutdown = ShutdownState::MovingLeaders { until, silent_at };
        self.lifecycle.due = now;
    }

    /// Records an unreachable voter during shutdown. When the whole cluster stops at once, the last nodes have no
    /// quorum to move their leaderships, so they do not wait.
    pub(super) fn voter_lost(&mut self, node: NodeId, out: &mut Vec<Effect<'_>>) {
        if !matches!(
            self.lifecycle.shutdown,
            ShutdownState::MovingLeaders { .. } | ShutdownState::TransferringQuorum { .. }
        ) {
            return;
        }
        self.lifecycle.lost_voters.insert(node);
        let voters = self.quorum_status().map_or_else(Vec::new, |status| status.voters);
        let there = voters.iter().filter(|voter| !self.lifecycle.lost_voters.contains(&voter.node)).count();
        if there <= voters.len() / 2 {
            let message =
                "a majority of the quorum is unreachable; shutting down without moving partition leadership".to_owned();
            out.push(Effect::Note { level: Level::Info, message });
            self.lifecycle.shutdown = ShutdownState::Done;
            self.fail_controller_requests(out);
        }
    }

    /// Expedites the next heartbeat if another broker is in controlled shutdown.
    pub(super) fn check_stopping_brokers(&mut self) {
        if self.image.brokers().any(|broker| broker.shutting_down && !broker.fenced && broker.id != self.node) {
            self.expedite_heartbeat();
        }
    }

    /// Makes the next heartbeat due immediately.
    pub(super) fn expedite_heartbeat(&mut self) {
        self.lifecycle.expedite = true;
        self.lifecycle.due = self.lifecycle.due.min(self.now);
    }

    pub(super) fn lifecycle_deadline(&self) -> Option<Millis> {
        let m = &self.lifecycle;
        let until = match m.shutdown {
            ShutdownState::Done => return None,
            ShutdownState::TransferringQuorum { until } => return Some(until),
            ShutdownState::MovingLeaders { until, silent_at } => Some(until.min(silent_at)),
            ShutdownState::Running => None,
        };
        let is_broker = self.settings.cluster.roles.broker;
        let due = (!m.request_in_flight && is_broker).then_some(m.due);
        let note = (self.start == StartupState::Joining).then_some(m.log_at);
        match self.start {
            StartupState::Joining | StartupState::Ready => [until, due, note].into_iter().flatten().min(),
            _ => None,
        }
    }

    /// Runs after every step: advances startup and shutdown, and sends a registration or heartbeat if one is due.
    pub(super) fn poll_lifecycle(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if let ShutdownState::TransferringQuorum { until } = self.lifecycle.shutdown {
            if until <= now || self.controller() != Some(self.node) {
                self.lifecycle.shutdown = ShutdownState::Done;
                self.fail_controller_requests(out);
            }
            return;
        }
        let is_broker = self.settings.cluster.roles.broker;
        if !is_broker
            || !matches!(self.start, StartupState::Joining | StartupState::Ready)
            || self.is_shutdown_complete()
        {
            return;
        }
        let controller = self.controller();
        if controller.is_some() && controller != self.lifecycle.controller {
            self.lifecycle.controller = controller;
            if self.lifecycle.epoch >= 0 {
                self.expedite_heartbeat();
            }
        }
        if self.start == StartupState::Joining {
            self.check_unfenced(now, out);
        }
        if let ShutdownState::MovingLeaders { until, silent_at } = self.lifecycle.shutdown
            && until.min(silent_at) <= now
        {
            let message = match until <= now {
                true => format!("controlled shutdown did not complete within {LEAVE_MS} ms"),
                false => "no controller responded to the controlled shutdown request".to_owned(),
            };
            let message = format!("{message}; stopping anyway");
            out.push(Effect::Note { level: Level::Warn, message });
            return self.finish_shutdown(now, out);
        }
        if !self.lifecycle.request_in_flight && self.lifecycle.due <= now {
            match self.lifecycle.epoch {
                ..0 => self.register(now, out),
                _ => self.send_heartbeat(now, out),
            }
        }
    }

    /// Whether this process's registration has been replayed, with any broker epoch.
    pub(super) fn is_registered(&self) -> bool {
        self.image.broker(self.node).is_some_and(|known| known.incarnation == self.lifecycle.incarnation)
    }

    /// This process's registration with its current broker epoch, once replayed.
    fn own_registration(&self) -> Option<&BrokerImage> {
        let m = &self.lifecycle;
        self.image.broker(self.node).filter(|known| known.epoch == m.epoch && known.incarnation == m.incarnation)
    }

    /// Whether the broker may be unfenced: metadata is replayed up to its registration, and all logs are open.
    fn may_serve(&self) -> bool {
        self.own_registration().is_some()
            && !self.all_hosted().any(|(_, hosted)| matches!(hosted.state, State::Opening))
    }

    fn begin_to_serve(&mut self, out: &mut Vec<Effect<'_>>) {
        self.start = StartupState::Ready;
        // Retention must not start earlier, because its settings may still be changing during replay.
        self.begin_retention();
        self.activate_shards(out);
    }

    fn check_unfenced(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.own_registration().is_some_and(|known| !known.fenced) && self.may_serve() {
            return self.begin_to_serve(out);
        }
        if !self.lifecycle.unfence_requested && self.may_serve() {
            self.lifecycle.unfence_requested = true;
            self.lifecycle.due = now;
        }
        if self.lifecycle.log_at <= now {
            if self.lifecycle.log_at > 0 {
                let ensemble = self.settings.cluster.zookeeper.is_some();
                let message = match (self.controller(), self.lifecycle.epoch) {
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
            self.lifecycle.log_at = now.saturating_add(STARTUP_LOG_INTERVAL_MS);
        }
    }

    fn register(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let names = self.settings.listeners.iter().map(|listener| listener.name.clone());
        let features = SUPPORTED.iter().map(|known| (known.name.to_owned(), known.min, known.max));
        let registration = Registration {
            id: self.node,
            incarnation: self.lifecycle.incarnation,
            endpoints: names.zip(&self.endpoints).map(|(name, at)| (name, at.host.clone(), at.port)).collect(),
            rack: self.settings.rack.clone(),
            previous_epoch: self.lifecycle.previous_epoch,
            log_dirs: self.dirs.online(),
            features: features
                .chain(static_config_features(&self.file_settings))
                .chain(log_dir_features(&self.file_settings))
                .collect(),
        };
        self.lifecycle.request_in_flight = true;
        let then = |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.on_registration_response(reply, out)
        };
        let deadline = now.saturating_add(self.settings.cluster.broker_session_timeout_ms.max(1));
        self.ask_controller_until(now, deadline, Command::RegisterBroker(registration), Box::new(then), out);
    }

    fn on_registration_response(&mut self, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let interval_ms = self.settings.cluster.broker_heartbeat_interval_ms.max(1);
        let m = &mut self.lifecycle;
        m.request_in_flight = false;
        match reply {
            Some(Reply::Registered { epoch }) => {
                m.epoch = epoch;
                m.unfence_requested = false;
                // A running broker sends a heartbeat immediately. A starting one does so once it has replayed the
                // registration.
                m.due = if self.start == StartupState::Ready { now } else { now.saturating_add(interval_ms) };
            }
            Some(Reply::Refused(refusal)) => {
                m.due = now.saturating_add(REGISTER_RETRY_MS);
                let message = format!("the controller rejected this broker's registration: {}", refusal.message);
                out.push(Effect::Note { level: Level::Error, message });
            }
            _ => {
                m.due = now.saturating_add(REGISTER_RETRY_MS.min(interval_ms));
                self.serve_unregistered(out);
            }
        }
    }

    /// A standalone node serves its existing data even if it cannot write metadata, for example on a full disk.
    fn serve_unregistered(&mut self, out: &mut Vec<Effect<'_>>) {
        if self.settings.cluster.is_cluster() || self.start != StartupState::Joining {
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
        let stops = matches!(self.lifecycle.shutdown, ShutdownState::MovingLeaders { .. });
        let heartbeat = Heartbeat {
            id: self.node,
            epoch: self.lifecycle.epoch,
            caught_up: self.metadata_end(),
            want_fence: (self.start == StartupState::Joining && !self.may_serve())
                || (self.lifecycle.metadata_stalled && self.is_zookeeper_unresponsive(now)),
            want_shutdown: stops,
            offline_dirs: self.dirs.failed(),
            log_ends: self.log_ends(),
        };
        (self.lifecycle.request_in_flight, self.lifecycle.expedite) = (true, false);
        let deadline = now.saturating_add(self.settings.cluster.broker_session_timeout_ms.max(1));
        let then = move |broker: &mut Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
            broker.on_heartbeat_response(stops, reply, out);
        };
        self.ask_controller_until(now, deadline, Command::Heartbeat(heartbeat), Box::new(then), out);
    }

    fn on_heartbeat_response(&mut self, asked_to_stop: bool, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let interval_ms = self.settings.cluster.broker_heartbeat_interval_ms.max(1);
        self.lifecycle.request_in_flight = false;
        self.lifecycle.metadata_stalled =
            matches!(reply, Some(Reply::Heartbeat { .. })) && self.is_zookeeper_unresponsive(now);
        match reply {
            Some(Reply::Heartbeat { fenced, should_shutdown, .. }) => {
                if asked_to_stop && should_shutdown {
                    return self.finish_shutdown(now, out);
                }
                let mut stops = false;
                if let ShutdownState::MovingLeaders { silent_at, .. } = &mut self.lifecycle.shutdown {
                    *silent_at = now.saturating_add(SHUTDOWN_RESPONSE_TIMEOUT_MS);
                    stops = true;
                }
                // A broker that was fenced for missing heartbeats is unfenced once it has caught up on metadata.
                let returns = fenced
                    && (self.start != StartupState::Joining || self.lifecycle.unfence_requested)
                    && !self.lifecycle.metadata_stalled;
                let again = if stops || returns { FAST_HEARTBEAT_MS } else { interval_ms };
                if !fenced && !self.settings.cluster.is_cluster() {
                    // A standalone node needs no heartbeats to its own controller.
                    self.lifecycle.due = Millis::MAX;
                    return;
                }
                // Shutdown may have started while this heartbeat was in flight, and needs a new one immediately.
                let due =
                    if (stops && !asked_to_stop) || self.lifecycle.expedite { now } else { now.saturating_add(again) };
                self.lifecycle.due = due;
            }
            Some(Reply::Refused(refusal))
                if matches!(refusal.code, ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered) =>
            {
                let message = format!("registering this broker again: {}", refusal.message);
                out.push(Effect::Note { level: Level::Warn, message });
                let m = &mut self.lifecycle;
                (m.previous_epoch, m.epoch, m.due) = (m.epoch, -1, now);
            }
            Some(Reply::Refused(refusal)) => {
                let message = format!("the controller rejected a heartbeat: {}", refusal.message);
                out.push(Effect::Note { level: Level::Error, message });
                self.lifecycle.due = now.saturating_add(interval_ms);
            }
            // The heartbeat was retried until its deadline.
            _ if self.settings.cluster.is_cluster() => self.lifecycle.due = now.saturating_add(FAST_HEARTBEAT_MS),
            _ => {
                self.lifecycle.due = now.saturating_add(interval_ms);
                self.serve_unregistered(out);
            }
        }
    }

    /// Whether ZooKeeper has been unresponsive for a whole broker session timeout.
    fn is_zookeeper_unresponsive(&self, now: Millis) -> bool {
        let session_ms = self.settings.cluster.broker_session_timeout_ms;
        matches!(&self.meta.log, Some(MetaLog::Ensemble(ensemble)) if ensemble.silent_ms(now) >= session_ms)
    }

    /// Finishes shutdown. Quorum leadership moves last, because the controller moves the partition leaderships.
    fn finish_shutdown(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let others = self.quorum_status().is_none_or(|status| status.voters.iter().any(|v| v.node != self.node));
        let hands_over = others || self.settings.cluster.zookeeper.is_some();
        if self.settings.cluster.is_cluster() && hands_over && self.controller() == Some(self.node) {
            self.lifecycle.shutdown =
                ShutdownState::TransferringQuorum { until: now.saturating_add(QUORUM_TRANSFER_TIMEOUT_MS) };
            return self.hand_over_quorum(now, out);
        }
        self.lifecycle.shutdown = ShutdownState::Done;
        self.fail_controller_requests(out);
    }
}
