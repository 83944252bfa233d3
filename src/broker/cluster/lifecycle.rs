//! The broker lifecycle: registration, heartbeats and controlled shutdown.
//!
//! At startup the node reads the metadata log, opens the logs it lists, and registers to get a broker epoch. Once it
//! has replayed its own registration and all logs are open, a heartbeat asks to be unfenced. When that is committed,
//! the broker accepts clients. It then stays ready: a node that loses the quorum keeps serving the partitions it leads.

use crate::broker::context::{Cx, Event, StartupState};
use crate::broker::continuation::ControllerCall;
use crate::broker::replica_manager::crash;
use crate::broker::{MetadataLog, ReplicaManager};
use kq_base::event::Level;
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId};
use kq_config::guard_rails::retention_in_file;
use kq_meta::controller::cordon::log_dir_features;
use kq_meta::controller::security::security_features;
use kq_meta::controller::{registered_min_isr, static_min_isr};
use kq_meta::feature::SUPPORTED;
use kq_meta::retention_defaults::{registered_retention, retention_features};
use kq_meta::topic_usage::LOST_USAGE_FEATURE;
use kq_meta::{BrokerImage, Command, Heartbeat, Registration, Reply, static_config_features};
use kq_step::Effect;
use std::collections::BTreeSet;

/// Maximum duration of a controlled shutdown, in milliseconds. After that the node stops anyway.
const SHUTDOWN_TIMEOUT_MS: i64 = 5_000;
/// Maximum wait for one response during shutdown, in milliseconds. None arrives if most of the cluster is down.
const SHUTDOWN_RESPONSE_TIMEOUT_MS: i64 = 1_500;
/// The longest wait for transactional producers to learn of their new group coordinator, in milliseconds.
const REDIRECT_MS_MAX: i64 = 3_000;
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
pub(crate) struct BrokerLifecycle {
    start: StartupState,
    /// The broker epoch; -1 before registration.
    epoch: i64,
    /// The previous broker epoch, if all its data is known to be on disk; otherwise -1.
    previous_epoch: i64,
    /// The previous process stopped with uses of topics that it could not report, and the controller has yet to know.
    has_lost_usage: bool,
    /// A registration or heartbeat is in flight.
    request_in_flight: bool,
    /// The last request was a registration.
    has_just_registered: bool,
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
    /// The last heartbeat had log ends, which any change of a partition may outdate.
    has_reported_log_ends: bool,
    /// The controller last contacted. A new controller needs a heartbeat promptly.
    controller: Option<NodeId>,
    /// Voters that have become unreachable since shutdown began.
    lost_voters: BTreeSet<NodeId>,
    /// When the controller last accepted a heartbeat.
    contact_at: Option<Millis>,
    is_fenced: bool,
    /// The connections that commit transactional offsets here, and have not been sent to another coordinator. librdkafka
    /// hangs if this broker leaves the metadata before that.
    committers: BTreeSet<ConnId>,
    /// The end of the wait for them, once leadership is moving.
    redirect_until: Option<Millis>,
}

/// The components that the lifecycle reports on.
#[derive(Clone, Copy)]
pub(crate) struct NodeView<'a> {
    pub replicas: &'a ReplicaManager,
    pub metadata: &'a MetadataLog,
}

impl NodeView<'_> {
    /// Whether all logs found at startup, including the metadata log, had been closed cleanly.
    fn stopped_cleanly(self) -> bool {
        self.replicas.startup().stopped_cleanly() && self.metadata.stopped_cleanly()
    }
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
        response_deadline: Millis,
    },
    /// Quorum leadership is being transferred.
    TransferringQuorum { until: Millis },
    /// All movable leaderships have moved, or the wait has timed out.
    Done,
}

impl BrokerLifecycle {
    /// The state of an unregistered broker.
    pub(crate) fn new() -> BrokerLifecycle {
        BrokerLifecycle {
            start: StartupState::Metadata,
            epoch: -1,
            previous_epoch: -1,
            has_lost_usage: false,
            request_in_flight: false,
            has_just_registered: false,
            due: 0,
            unfence_requested: false,
            metadata_stalled: false,
            shutdown: ShutdownState::Running,
            log_at: 0,
            expedite: false,
            has_reported_log_ends: false,
            controller: None,
            contact_at: None,
            is_fenced: true,
            lost_voters: BTreeSet::new(),
            committers: BTreeSet::new(),
            redirect_until: None,
        }
    }
}

impl BrokerLifecycle {
    pub(crate) fn startup_state(&self) -> StartupState {
        self.start
    }

    /// The metadata is loaded, and the partition logs are being opened.
    pub(crate) fn begin_opening_logs(&mut self) {
        self.start = StartupState::Logs;
    }

    /// This broker's epoch; -1 before registration.
    pub(crate) fn broker_epoch(&self) -> i64 {
        self.epoch
    }

    pub(crate) fn set_lost_usage(&mut self, has_lost_usage: bool) {
        self.has_lost_usage = has_lost_usage;
    }

    pub(crate) fn has_lost_usage(&self) -> bool {
        self.has_lost_usage
    }

    /// When the controller last accepted a heartbeat. Only the brokers of a cluster keep sending them.
    pub(crate) fn controller_contact_at(&self) -> Option<Millis> {
        self.contact_at
    }

    /// Whether this broker was fenced at that time.
    pub(crate) fn is_fenced(&self) -> bool {
        self.is_fenced
    }

    /// Whether controlled shutdown has completed or timed out.
    pub(crate) fn is_shutdown_complete(&self) -> bool {
        self.shutdown == ShutdownState::Done
    }

    /// Starts registration, once all logs listed in the metadata are open.
    pub(crate) fn begin_registration(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        let known = cx.image.broker(cx.node).map_or(-1, |broker| broker.epoch);
        self.previous_epoch = if node.stopped_cleanly() { known } else { -1 };
        self.due = cx.now;
        self.start = StartupState::Joining;
        if !cx.settings.cluster.roles.broker {
            // A controller-only node does not register and is never fenced.
            self.start = StartupState::Ready;
        }
        self.poll_lifecycle(cx, node);
    }

    /// Starts shutdown. In a cluster, leaderships are moved to other brokers first.
    pub(crate) fn begin_shutdown(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        let cluster = &cx.settings.cluster;
        let waits = cluster.is_cluster() && cluster.controlled_shutdown_enable && self.start == StartupState::Ready;
        if !waits || self.epoch < 0 {
            return self.finish_shutdown(cx, node);
        }
        let until = cx.now.saturating_add(SHUTDOWN_TIMEOUT_MS);
        let response_deadline = cx.now.saturating_add(SHUTDOWN_RESPONSE_TIMEOUT_MS);
        self.shutdown = ShutdownState::MovingLeaders { until, response_deadline };
        self.due = cx.now;
    }

    /// Records whether a connection takes this broker for the coordinator of its transactional offsets.
    pub(crate) fn set_committer(&mut self, conn: ConnId, is_committer: bool) {
        _ = if is_committer { self.committers.insert(conn) } else { self.committers.remove(&conn) };
    }

    /// Records an unreachable voter during shutdown. When the whole cluster stops at once, the last nodes have no
    /// quorum to move their leaderships, so they do not wait.
    pub(crate) fn voter_lost(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>, voter: NodeId) {
        if !matches!(self.shutdown, ShutdownState::MovingLeaders { .. } | ShutdownState::TransferringQuorum { .. }) {
            return;
        }
        self.lost_voters.insert(voter);
        let voters = node.metadata.quorum_status().map_or_else(Vec::new, |status| status.voters);
        let reachable = voters.iter().filter(|voter| !self.lost_voters.contains(&voter.node)).count();
        if reachable <= voters.len() / 2 {
            let message =
                "a majority of the quorum is unreachable; shutting down without moving partition leadership".to_owned();
            cx.log(Level::Info, message);
            self.shutdown = ShutdownState::Done;
            cx.emit(Event::ShutDown);
        }
    }

    /// Expedites the next heartbeat if another broker is in controlled shutdown.
    pub(crate) fn check_stopping_brokers(&mut self, cx: &Cx<'_, '_>) {
        if cx.image.brokers().any(|broker| broker.shutting_down && !broker.fenced && broker.id != cx.node) {
            self.expedite_heartbeat(cx.now);
        }
    }

    /// Renews the log ends at the controller after a partition has changed. `is_needed`: an election waits for this one.
    pub(crate) fn report_log_ends(&mut self, now: Millis, is_needed: bool) {
        if is_needed || self.has_reported_log_ends {
            self.expedite_heartbeat(now);
        }
    }

    /// Makes the next heartbeat due immediately.
    pub(crate) fn expedite_heartbeat(&mut self, now: Millis) {
        self.expedite = true;
        self.due = self.due.min(now);
    }

    pub(crate) fn deadline(&self, is_broker: bool) -> Option<Millis> {
        let until = match self.shutdown {
            ShutdownState::Done => return None,
            ShutdownState::TransferringQuorum { until } => return Some(until),
            ShutdownState::MovingLeaders { until, response_deadline } => Some(until.min(response_deadline)),
            ShutdownState::Running => None,
        };
        let due = (!self.request_in_flight && is_broker).then_some(self.due);
        let log_at = (self.start == StartupState::Joining).then_some(self.log_at);
        match self.start {
            StartupState::Joining | StartupState::Ready => [until, due, log_at].into_iter().flatten().min(),
            _ => None,
        }
    }

    /// Runs after every step: advances startup and shutdown, and sends a registration or heartbeat if one is due.
    pub(crate) fn poll_lifecycle(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        if let ShutdownState::TransferringQuorum { until } = self.shutdown {
            if until <= cx.now || cx.status.controller != Some(cx.node) {
                self.shutdown = ShutdownState::Done;
                cx.emit(Event::ShutDown);
            }
            return;
        }
        let is_broker = cx.settings.cluster.roles.broker;
        if !is_broker
            || !matches!(self.start, StartupState::Joining | StartupState::Ready)
            || self.is_shutdown_complete()
        {
            return;
        }
        let controller = cx.status.controller;
        if controller.is_some() && controller != self.controller {
            self.controller = controller;
            if self.epoch >= 0 {
                self.expedite_heartbeat(cx.now);
            }
        }
        if self.start == StartupState::Joining {
            self.check_unfenced(cx, node);
        }
        if let ShutdownState::MovingLeaders { until, response_deadline } = self.shutdown
            && until.min(response_deadline) <= cx.now
        {
            let message = match until <= cx.now {
                true => format!("controlled shutdown did not complete within {SHUTDOWN_TIMEOUT_MS} ms"),
                false => "no controller responded to the controlled shutdown request".to_owned(),
            };
            // When a cluster is stopped one broker at a time, the last brokers have no quorum.
            let is_expected =
                until > cx.now && cx.image.brokers().any(|other| other.id != cx.node && !other.is_active());
            cx.log(if is_expected { Level::Info } else { Level::Warn }, format!("{message}; stopping anyway"));
            return self.finish_shutdown(cx, node);
        }
        if !self.request_in_flight && self.due <= cx.now {
            // The next heartbeat would get this broker fenced.
            if self.redirect_until.is_some_and(|until| cx.now < until) && !self.committers.is_empty() {
                self.due = cx.now.saturating_add(FAST_HEARTBEAT_MS);
                return;
            }
            match self.epoch {
                // A registration names the cluster.
                ..0 if node.metadata.awaits_cluster_id() => self.due = cx.now.saturating_add(FAST_HEARTBEAT_MS),
                ..0 => self.register(cx, node),
                // Heartbeats go on in between, because the controller may take a while to record the change.
                _ if !std::mem::take(&mut self.has_just_registered) && self.has_new_defaults(cx) => {
                    self.register(cx, node)
                }
                _ => self.send_heartbeat(cx, node),
            }
        }
    }

    /// Whether a reload has changed the defaults that this broker has registered.
    fn has_new_defaults(&self, cx: &Cx<'_, '_>) -> bool {
        let file = &cx.state.file_settings;
        let Some(own) = self.own_registration(cx).filter(|_| self.shutdown == ShutdownState::Running) else {
            return false;
        };
        let has_higher_min_isr = static_min_isr(own).is_some_and(|min_isr| min_isr < registered_min_isr(file));
        has_higher_min_isr || registered_retention(&own.features) != retention_in_file(file)
    }

    /// Makes the next request due, so that the controller learns of a reload.
    pub(crate) fn on_reload(&mut self, now: Millis) {
        self.due = self.due.min(now);
        self.has_just_registered = false;
    }

    /// This process's registration with its current broker epoch, once replayed.
    fn own_registration<'s>(&self, cx: &Cx<'s, '_>) -> Option<&'s BrokerImage> {
        cx.image.broker(cx.node).filter(|known| known.epoch == self.epoch && known.incarnation == cx.state.incarnation)
    }

    /// Whether the broker may be unfenced: metadata is replayed up to its registration, and all logs are open.
    fn may_serve(&self, cx: &Cx<'_, '_>, node: NodeView<'_>) -> bool {
        self.own_registration(cx).is_some() && !node.replicas.table().is_opening_logs()
    }

    fn start_serving(&mut self, cx: &mut Cx<'_, '_>) {
        self.start = StartupState::Ready;
        cx.emit(Event::Ready);
    }

    fn check_unfenced(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        if self.own_registration(cx).is_some_and(|known| !known.fenced) && self.may_serve(cx, node) {
            return self.start_serving(cx);
        }
        if !self.unfence_requested && self.may_serve(cx, node) {
            self.unfence_requested = true;
            self.due = cx.now;
        }
        if self.log_at <= cx.now {
            if self.log_at > 0 {
                let uses_zookeeper = cx.settings.cluster.zookeeper.is_some();
                let message = match (cx.status.controller, self.epoch) {
                    (None, _) if uses_zookeeper => {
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
                cx.log(Level::Info, message);
            }
            self.log_at = cx.now.saturating_add(STARTUP_LOG_INTERVAL_MS);
        }
    }

    fn register(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        let names = cx.settings.listeners.iter().map(|listener| listener.name.clone());
        let features = SUPPORTED.iter().map(|known| (known.name.to_owned(), known.min, known.max));
        let registration = Registration {
            id: cx.node,
            incarnation: cx.state.incarnation,
            endpoints: names.zip(&cx.state.endpoints).map(|(name, at)| (name, at.host.clone(), at.port)).collect(),
            rack: cx.settings.rack.clone(),
            previous_epoch: self.previous_epoch,
            log_dirs: node.replicas.dirs().online(),
            features: features
                .chain(static_config_features(&cx.state.file_settings))
                .chain(log_dir_features(&cx.state.file_settings))
                .chain(retention_features(&cx.state.file_settings))
                .chain(security_features(&cx.state.file_settings))
                .chain(kq_meta::feature::REGISTERED.map(|name| (name.to_owned(), 1, 1)))
                .chain(self.has_lost_usage.then(|| (LOST_USAGE_FEATURE.to_owned(), 1, 1)))
                .collect(),
        };
        self.request_in_flight = true;
        self.has_just_registered = true;
        let deadline = cx.now.saturating_add(cx.settings.cluster.broker_session_timeout_ms.max(1));
        cx.send_to_controller_until(deadline, Command::RegisterBroker(registration), ControllerCall::Registration);
    }

    pub(crate) fn on_registration_response(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>, reply: Option<Reply>) {
        let interval_ms = cx.settings.cluster.broker_heartbeat_interval_ms.max(1);

        self.request_in_flight = false;
        match reply {
            Some(Reply::Registered { epoch }) => {
                self.epoch = epoch;
                self.has_lost_usage = false;
                self.unfence_requested = false;
                // A running broker sends a heartbeat immediately. A starting one does so once it has replayed the
                // registration.
                self.due = if self.start == StartupState::Ready { cx.now } else { cx.now.saturating_add(interval_ms) };
            }
            Some(Reply::Refused(refusal)) => {
                self.due = cx.now.saturating_add(REGISTER_RETRY_MS);
                let message = format!("the controller rejected this broker's registration: {}", refusal.message);
                cx.log(Level::Error, message);
            }
            _ => {
                self.due = cx.now.saturating_add(REGISTER_RETRY_MS.min(interval_ms));
                self.serve_unregistered(cx, node);
            }
        }
    }

    /// A standalone node serves its existing data even if it cannot write metadata, for example on a full disk.
    fn serve_unregistered(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        if cx.settings.cluster.is_cluster() || self.start != StartupState::Joining {
            return;
        }
        self.start_serving(cx);
        let message = match node.stopped_cleanly() {
            true => "cannot record this broker's registration; serving existing partitions anyway",
            false => {
                "cannot record new leader epochs after an unclean shutdown; clients cannot detect the loss of \
                 unacknowledged records"
            }
        };
        cx.out.push(Effect::Log { level: Level::Warn, message: message.to_owned() });
    }

    fn send_heartbeat(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        let stops = matches!(self.shutdown, ShutdownState::MovingLeaders { .. });
        let heartbeat = Heartbeat {
            id: cx.node,
            epoch: self.epoch,
            caught_up: node.metadata.metadata_end(),
            want_fence: (self.start == StartupState::Joining && !self.may_serve(cx, node))
                || (self.metadata_stalled && node.metadata.is_zookeeper_unresponsive(cx)),
            want_shutdown: stops,
            offline_dirs: node.replicas.dirs().failed(),
            log_ends: crash::log_ends(cx, node.replicas.table()),
        };
        self.request_in_flight = true;
        self.expedite = false;
        self.has_reported_log_ends = !heartbeat.log_ends.is_empty();
        let deadline = cx.now.saturating_add(cx.settings.cluster.broker_session_timeout_ms.max(1));
        cx.send_to_controller_until(
            deadline,
            Command::Heartbeat(heartbeat),
            ControllerCall::Heartbeat { wants_shutdown: stops },
        );
    }

    pub(crate) fn on_heartbeat_response(
        &mut self,
        cx: &mut Cx<'_, '_>,
        node: NodeView<'_>,
        requested_shutdown: bool,
        reply: Option<Reply>,
    ) {
        let interval_ms = cx.settings.cluster.broker_heartbeat_interval_ms.max(1);
        self.request_in_flight = false;
        self.metadata_stalled =
            matches!(reply, Some(Reply::Heartbeat { .. })) && node.metadata.is_zookeeper_unresponsive(cx);
        match reply {
            Some(Reply::Heartbeat { fenced, should_shutdown, .. }) => {
                self.contact_at = Some(cx.now);
                self.is_fenced = fenced;
                if requested_shutdown && should_shutdown {
                    return self.finish_shutdown(cx, node);
                }
                let mut stops = false;
                if let ShutdownState::MovingLeaders { until, response_deadline } = &mut self.shutdown {
                    *response_deadline = cx.now.saturating_add(SHUTDOWN_RESPONSE_TIMEOUT_MS);
                    if requested_shutdown && self.redirect_until.is_none() && !self.committers.is_empty() {
                        let wait_ms = REDIRECT_MS_MAX.min(cx.settings.cluster.broker_session_timeout_ms / 3);
                        self.redirect_until = Some(cx.now.saturating_add(wait_ms));
                        *until = until.saturating_add(wait_ms);
                        *response_deadline = response_deadline.saturating_add(wait_ms);
                    }
                    stops = true;
                }
                // A broker that was fenced for missing heartbeats is unfenced once it has caught up on metadata.
                let returns =
                    fenced && (self.start != StartupState::Joining || self.unfence_requested) && !self.metadata_stalled;
                let delay_ms = if stops || returns { FAST_HEARTBEAT_MS } else { interval_ms };
                self.due = if (stops && !requested_shutdown) || self.expedite {
                    // The shutdown, or something else to report, has come up while this heartbeat was in flight.
                    cx.now
                } else if !fenced && !cx.settings.cluster.is_cluster() {
                    // A standalone node needs no regular heartbeats to its own controller.
                    Millis::MAX
                } else {
                    cx.now.saturating_add(delay_ms)
                };
            }
            Some(Reply::Refused(refusal))
                if matches!(refusal.code, ErrorCode::StaleBrokerEpoch | ErrorCode::BrokerIdNotRegistered) =>
            {
                let message = format!("registering this broker again: {}", refusal.message);
                cx.log(Level::Warn, message);

                self.previous_epoch = self.epoch;
                self.epoch = -1;
                self.due = cx.now;
            }
            Some(Reply::Refused(refusal)) => {
                let message = format!("the controller rejected a heartbeat: {}", refusal.message);
                cx.log(Level::Error, message);
                self.due = cx.now.saturating_add(interval_ms);
            }
            // The heartbeat was retried until its deadline.
            _ if cx.settings.cluster.is_cluster() => self.due = cx.now.saturating_add(FAST_HEARTBEAT_MS),
            _ => {
                self.due = cx.now.saturating_add(interval_ms);
                self.serve_unregistered(cx, node);
            }
        }
    }

    /// Finishes shutdown. Quorum leadership moves last, because the controller moves the partition leaderships.
    fn finish_shutdown(&mut self, cx: &mut Cx<'_, '_>, node: NodeView<'_>) {
        let others = node.metadata.quorum_status().is_none_or(|status| status.voters.iter().any(|v| v.node != cx.node));
        let transfers_leadership = others || cx.settings.cluster.zookeeper.is_some();
        if cx.settings.cluster.is_cluster() && transfers_leadership && cx.status.controller == Some(cx.node) {
            self.shutdown =
                ShutdownState::TransferringQuorum { until: cx.now.saturating_add(QUORUM_TRANSFER_TIMEOUT_MS) };
            return cx.emit(Event::TransferQuorumLeadership);
        }
        self.shutdown = ShutdownState::Done;
        cx.emit(Event::ShutDown);
    }
}
