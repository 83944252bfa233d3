//! Outgoing connections to other nodes: one per node and channel, connected and logged in by the event
//! loop. An established connection's socket belongs to a [processor](super::processor).
//!
//! The core supplies addresses ([`Peers::set_address`]) and frames ([`Peers::send`]). Responses arrive in order, and
//! each disconnect is reported once. This module handles reconnects and backoff, so the core may send at any time.

mod authenticator;
mod connection;
mod identity;
mod outage;
#[cfg(test)]
mod tests;

pub(crate) use authenticator::{LoginJob, LoginResult};
pub(crate) use connection::{QUEUE_BYTES_MAX, configure_peer_socket};

use crate::net::admission::Admission;
use crate::net::network::Network;
use crate::net::processor::{Action, CloseReason, Connection};
use crate::oauth::Tokens;
use crate::tls::{Contexts, Target};
use connection::PeerConnection;
use kq_base::event::{DisconnectReason, Level};
use kq_base::types::{ConnId, Millis, NodeId};
use kq_config::BrokerSettings;
use kq_config::security::ClientSecurity;
use kq_step::Channel;
use outage::Outages;
use rustix::fd::OwnedFd;
use std::collections::BTreeMap;

/// Frames between nodes may always be this large, even if the limit for clients is lower.
pub(crate) const NODE_FRAME_BYTES_MAX: i32 = 100 << 20;
/// Maximum size of a response during a login.
pub(crate) const LOGIN_RESPONSE_BYTES_MAX: i32 = 64 * 1024;
pub(crate) const NOT_KAFKA: &str = "the response is not a Kafka message (hint: the listener may require TLS)";
/// Set in the [`ConnId`] of a connection to another node, and in that of no accepted connection.
const PEER_BIT: u64 = 1 << 61;
/// The shortest interval between warnings about failed authentication to one node on one channel.
const AUTHENTICATION_WARNING_INTERVAL_MS: Millis = 30_000;

/// The event loop resources that a connection to another node needs.
pub(crate) struct PeerContext<'a> {
    pub epoll: &'a OwnedFd,
    /// Bits that are combined with a connection id to form its epoll token.
    pub token: u64,
    /// The current broker settings.
    pub settings: &'a BrokerSettings,
    pub tls: &'a Contexts,
    /// TCP congestion control algorithm, if not the system default.
    pub congestion: Option<&'a str>,
    /// The id with which another broker is asked whether it is the expected one.
    pub cluster_id: &'a dyn Fn() -> Option<&'a str>,
}

/// All outgoing connections.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// The first `active` ones are those that a pass visits. The others are [idle](PeerConnection::is_idle).
    connections: Vec<PeerConnection>,
    active: usize,
    next_id: u64,
    disconnects: Vec<(NodeId, Channel, DisconnectReason)>,
    log_messages: Vec<(Level, String)>,
    login_jobs: Vec<LoginJob>,
    /// Connections whose sockets the processors have yet to close.
    removed: Vec<ConnId>,
    tokens: Tokens,
    /// The earliest time of each channel's next warning about failed authentication. It outlives a reset channel.
    next_warning: BTreeMap<(NodeId, Channel), Millis>,
    outages: Outages,
    /// There is new work since the last call to [`Peers::poll`].
    needs_poll: bool,
}

/// Whether a processor's connection leads to another node.
pub(crate) fn is_peer(conn: ConnId) -> bool {
    conn.0 & PEER_BIT != 0
}

fn conn_id(id: u64) -> ConnId {
    ConnId(PEER_BIT | id)
}

/// The request timeout of a channel.
fn request_timeout_ms(channel: Channel, settings: &BrokerSettings) -> i64 {
    match channel {
        // These channels may be silent indefinitely. TCP keepalive detects a dead host.
        Channel::Quorum | Channel::Observe => i64::MAX,
        // The core times out these requests, and resets the channel.
        Channel::Verify
        | Channel::Markers
        | Channel::Share
        | Channel::DeadLetters
        | Channel::EndOffsets
        | Channel::Repair
        | Channel::LagTimes
        | Channel::EpochQueries => i64::MAX,
        Channel::Control => settings.cluster.controller_socket_timeout_ms.max(1),
        Channel::Fetch => settings.cluster.replica.socket_timeout_ms.max(1),
    }
}

/// The kind of listener that a channel connects to, and the security settings for it.
fn target(channel: Channel, settings: &BrokerSettings) -> (Target, &ClientSecurity) {
    let is_for_controller = matches!(channel, Channel::Quorum | Channel::Observe | Channel::Control);
    // In ZooKeeper mode the controller is reached on its inter-broker listener.
    match is_for_controller && settings.cluster.zookeeper.is_none() {
        true => (Target::Controller, &settings.security.controller),
        false => (Target::InterBroker, &settings.security.inter_broker),
    }
}

impl Peers {
    pub(crate) fn new(settings: &BrokerSettings) -> Peers {
        Peers { tokens: Tokens::new(settings), ..Peers::default() }
    }

    /// Sets a node's address on a channel. `None` removes the connection without reporting a disconnect.
    pub(crate) fn set_address(&mut self, now: Millis, node: NodeId, channel: Channel, address: Option<(String, u16)>) {
        let at = self.position(node, channel);
        let Some((host, port)) = address else {
            if let Some(at) = at {
                self.remove_socket(at);
                self.connections.remove(at);
                self.active -= usize::from(at < self.active);
            }
            return;
        };
        // The first connection to a node may be needed only in a failover, when DNS may be down too.
        kq_connect::client::prefetch(&host);
        match at {
            None => self.connections.push(PeerConnection::new(node, channel, host, port)),
            Some(at) if self.connections[at].has_address(&host, port) => {}
            Some(at) => {
                if !self.connections[at].is_idle() {
                    self.connections[at].mark_abandoned();
                    self.disconnect(at, now, "its address changed");
                }
                self.connections[at] = PeerConnection::new(node, channel, host, port);
            }
        }
    }

    /// Queues a frame for a node. It is sent at the end of the pass, or once the connection is open.
    pub(crate) fn send(&mut self, now: Millis, node: NodeId, channel: Channel, frame: Vec<u8>) {
        self.needs_poll = true;
        let Some(at) = self.position(node, channel) else {
            // The node's address is unknown.
            self.disconnects.push((node, channel, DisconnectReason::Broken));
            return;
        };
        let at = self.activate(at);
        if let Err(why) = self.connections[at].send(now, frame) {
            self.disconnect(at, now, &why);
        }
    }

    /// Records an epoll event for the connection attempt with this id.
    pub(crate) fn on_ready(&mut self, id: u64) {
        if let Some(connection) = self.connections.iter_mut().find(|connection| connection.id == id) {
            connection.on_ready();
        }
    }

    /// Takes the jobs that must run on a worker thread. Their results are passed to [`Peers::continue_login`].
    pub(crate) fn take_login_jobs(&mut self) -> Vec<LoginJob> {
        std::mem::take(&mut self.login_jobs)
    }

    /// Delivers the result of a [`LoginJob`]. It is ignored if its connection has closed.
    pub(crate) fn continue_login(&mut self, now: Millis, result: LoginResult) {
        self.needs_poll = true;
        let Some(at) = self.connections.iter().position(|connection| connection.id == result.connection) else {
            return;
        };
        if let Err(why) = self.connections[at].on_login_result(result) {
            self.disconnect(at, now, &why);
        }
    }

    /// The earliest time at which [`Peers::poll`] must be called.
    pub(crate) fn deadline(&self, context: &PeerContext<'_>) -> Option<Millis> {
        let at_once = (self.needs_poll || !self.disconnects.is_empty()).then_some(0);
        self.connections[..self.active]
            .iter()
            .filter_map(|connection| connection.deadline(context))
            .chain(at_once)
            .min()
    }

    /// Connects, sends, and closes connections that have failed or timed out.
    pub(crate) fn poll(&mut self, now: Millis, network: &mut Network, context: &PeerContext<'_>) {
        for at in (0..self.active).rev() {
            let connection = &mut self.connections[at];
            let was_open = connection.is_open();
            if let Err(why) = connection.poll(now, &mut self.next_id, &mut self.tokens, network, context) {
                self.disconnect(at, now, &why);
            } else if !was_open && connection.is_open() {
                // The first failure was logged, so log the recovery too.
                let level = if connection.failures() > 0 { Level::Info } else { Level::Debug };
                self.log_messages.push((level, format!("connected to {}", connection.name())));
            }
            if self.connections[at].is_idle() {
                self.active -= 1;
                self.connections.swap(at, self.active);
            }
        }
        self.removed.drain(..).for_each(|conn| network.act(conn, Action::Remove));
        self.needs_poll = false;
    }

    /// Continues with a connection whose TLS handshake has succeeded, unless it has been closed meanwhile.
    pub(crate) fn on_handshaken(&mut self, mut link: Box<Connection>, network: &mut Network) {
        let Some(at) = self.established(link.id) else { return };
        self.connections[at].finish_handshake();
        self.needs_poll = true;
        link.admission = Admission::Admitted;
        network.add(link);
    }

    /// Returns the node and the channel if a response is for the core. Responses to a login are handled here, and an
    /// unexpected one closes the connection. `is_last` says that the other node has closed it after this response.
    pub(crate) fn on_response(
        &mut self,
        now: Millis,
        conn: ConnId,
        response: &[u8],
        is_last: bool,
    ) -> Option<(NodeId, Channel)> {
        let at = self.established(conn)?;
        let connection = &mut self.connections[at];
        let handled = if !connection.expects_login_response() {
            if connection.complete_request() {
                return Some((connection.node, connection.channel));
            }
            Err("received a response without a pending request".to_owned())
        } else if response.len() > LOGIN_RESPONSE_BYTES_MAX as usize {
            Err(NOT_KAFKA.to_owned())
        } else {
            connection.on_login_response(response, is_last)
        };
        match handled {
            Ok(job) => self.login_jobs.extend(job),
            Err(why) => self.disconnect(at, now, &why),
        }
        None
    }

    /// Restarts the timeouts of a connection whose response is still arriving.
    pub(crate) fn on_progress(&mut self, now: Millis, conn: ConnId) -> Option<(NodeId, Channel)> {
        let at = self.established(conn)?;
        let connection = Some(&mut self.connections[at]).filter(|connection| connection.is_open())?;
        connection.restart_timeouts(now);
        Some((connection.node, connection.channel))
    }

    /// Handles the end of a connection that its processor has reported.
    pub(crate) fn on_closed(&mut self, now: Millis, conn: ConnId, reason: CloseReason) {
        let Some(at) = self.established(conn) else { return };
        let connection = &mut self.connections[at];
        if matches!(reason, CloseReason::Ended | CloseReason::Broken(_)) {
            connection.mark_abandoned();
        }
        let why = match reason {
            CloseReason::Broken(why) | CloseReason::Invalid(why) | CloseReason::Tls(why) | CloseReason::Limit(why) => {
                why
            }
            _ if connection.is_handshaking() => "the connection was closed during the TLS handshake".to_owned(),
            CloseReason::Ended | CloseReason::Idle => "the connection was closed".to_owned(),
        };
        self.disconnect(at, now, &why);
    }

    /// Takes the disconnects since the last call.
    pub(crate) fn take_disconnects(&mut self) -> Vec<(NodeId, Channel, DisconnectReason)> {
        std::mem::take(&mut self.disconnects)
    }

    /// Takes the log messages since the last call.
    pub(crate) fn take_log_messages(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }

    /// Number of open connections.
    pub(crate) fn open_count(&self) -> usize {
        self.connections.iter().filter(|connection| connection.is_open()).count()
    }

    /// Makes the passes visit a connection. Returns its new index.
    fn activate(&mut self, at: usize) -> usize {
        if at < self.active {
            return at;
        }
        self.connections.swap(at, self.active);
        self.active += 1;
        self.active - 1
    }

    fn position(&self, node: NodeId, channel: Channel) -> Option<usize> {
        self.connections.iter().position(|connection| connection.node == node && connection.channel == channel)
    }

    fn established(&self, conn: ConnId) -> Option<usize> {
        self.connections.iter().position(|connection| conn_id(connection.id) == conn && connection.is_established())
    }

    fn remove_socket(&mut self, at: usize) {
        if self.connections[at].is_established() {
            self.removed.push(conn_id(self.connections[at].id));
            self.needs_poll = true;
        }
    }

    fn disconnect(&mut self, at: usize, now: Millis, why: &str) {
        self.remove_socket(at);
        let connection = &mut self.connections[at];
        let name = connection.name();
        let was_open = connection.is_open();
        let was_authenticating = connection.is_authenticating();
        let key = (connection.node, connection.channel);
        let is_unused = connection.is_unused();
        let may_be_restarting = connection.may_be_restarting();
        let loss = match connection.disconnect(now) {
            DisconnectReason::Broken if !was_open => DisconnectReason::Unreached,
            loss => loss,
        };
        self.disconnects.push((connection.node, connection.channel, loss));
        // A stable connection resets the count of failures.
        if was_open && connection.failures() == 1 {
            self.outages.end(key);
        }
        let level = if was_open && is_unused {
            Level::Debug
        } else if may_be_restarting {
            self.outages.record_failure(now, key)
        } else if was_authenticating {
            let next_warning = self.next_warning.entry(key).or_insert(now);
            if now >= *next_warning {
                *next_warning = now + AUTHENTICATION_WARNING_INTERVAL_MS;
                Level::Warn
            } else {
                Level::Debug
            }
        } else {
            Level::Warn
        };
        let message = if was_authenticating {
            let hint = "compare the security protocol, stores and credentials with that node's listener; see its log";
            format!("cannot authenticate to {name}: {why}; trying again (hint: {hint})")
        } else if was_open {
            format!("lost the connection to {name}: {why}")
        } else {
            format!("cannot reach {name}: {why}; trying again")
        };
        self.log_messages.push((level, message));
    }
}
