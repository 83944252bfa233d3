//! Outgoing connections to other nodes: one per node and channel, driven by the main event loop.
//!
//! The core supplies addresses ([`Peers::set_address`]) and frames ([`Peers::send`]). Responses arrive in order, and
//! each disconnect is reported once. This module handles reconnects and backoff, so the core may send at any time.

mod authenticator;
pub mod blocking;
mod connection;
mod open;
mod outage;
#[cfg(test)]
mod tests;

pub use authenticator::{LoginJob, LoginResult};
pub use connection::configure_peer_socket;
pub use open::TlsJob;

use crate::net::buffer_pool::BufferPool;
use crate::net::inbound::{Inbound, NextFrame, ReadEnd};
use crate::oauth::Tokens;
use crate::tls::{Contexts, Target};
use connection::PeerConnection;
use kq::config::BrokerSettings;
use kq::config::security::ClientSecurity;
use kq::event::{DisconnectReason, Level, PeerChannel};
use kq::types::{Millis, NodeId};
use outage::Outages;
use rustix::event::epoll::EventFlags;
use rustix::fd::OwnedFd;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;

/// Frames between nodes may always be this large, even if the limit for clients is lower.
pub const NODE_FRAME_BYTES_MAX: i32 = 100 << 20;
/// Maximum size of a response during a login.
const LOGIN_RESPONSE_BYTES_MAX: i32 = 64 * 1024;
/// The shortest interval between warnings about failed authentication to one node on one channel.
const AUTHENTICATION_WARNING_INTERVAL_MS: Millis = 30_000;

/// The event loop resources that a connection to another node needs.
pub struct PeerContext<'a> {
    pub epoll: &'a OwnedFd,
    /// Bits that are combined with a connection id to form its epoll token.
    pub token: u64,
    /// The current broker settings.
    pub settings: &'a BrokerSettings,
    pub tls: &'a Contexts,
    /// TCP congestion control algorithm, if not the system default.
    pub congestion: Option<&'a str>,
    /// Starts a hostname lookup. The result is passed to [`Peers::resolved`].
    pub resolve: &'a dyn Fn(NodeId, PeerChannel, String, u16),
}

/// All outgoing connections.
#[derive(Debug, Default)]
pub struct Peers {
    connections: Vec<PeerConnection>,
    next_id: u64,
    disconnects: Vec<(NodeId, PeerChannel, DisconnectReason)>,
    log_messages: Vec<(Level, String)>,
    login_jobs: Vec<LoginJob>,
    tls_jobs: Vec<TlsJob>,
    tokens: Tokens,
    /// The earliest time of each channel's next warning about failed authentication. It outlives a reset channel.
    next_warning: BTreeMap<(NodeId, PeerChannel), Millis>,
    outages: Outages,
    /// There is new work since the last call to [`Peers::poll`].
    needs_poll: bool,
}

/// Data received on a connection. It stays in `inbound` until this value is passed to [`Peers::finish_receive`].
pub struct Received {
    pub node: NodeId,
    pub channel: PeerChannel,
    pub inbound: Inbound,
    id: u64,
    closed: bool,
}

/// The request timeout of a channel.
fn request_timeout_ms(channel: PeerChannel, settings: &BrokerSettings) -> i64 {
    match channel {
        // These channels may be silent indefinitely. TCP keepalive detects a dead host.
        PeerChannel::Quorum | PeerChannel::Observe => i64::MAX,
        // The core times out these requests, and resets the channel.
        PeerChannel::Verify | PeerChannel::Markers | PeerChannel::Share | PeerChannel::DeadLetters => i64::MAX,
        PeerChannel::Control => settings.cluster.controller_socket_timeout_ms.max(1),
        PeerChannel::Fetch => settings.cluster.replica.socket_timeout_ms.max(1),
    }
}

/// The kind of listener that a channel connects to, and the security settings for it.
fn target(channel: PeerChannel, settings: &BrokerSettings) -> (Target, &ClientSecurity) {
    let is_for_controller = matches!(channel, PeerChannel::Quorum | PeerChannel::Observe | PeerChannel::Control);
    // In ZooKeeper mode the controller is reached on its inter-broker listener.
    match is_for_controller && settings.cluster.zookeeper.is_none() {
        true => (Target::Controller, &settings.security.controller),
        false => (Target::InterBroker, &settings.security.inter_broker),
    }
}

impl Peers {
    pub fn new(settings: &BrokerSettings) -> Peers {
        Peers { tokens: Tokens::new(settings), ..Peers::default() }
    }

    /// Sets a node's address on a channel. `None` removes the connection without reporting a disconnect.
    pub fn set_address(&mut self, now: Millis, node: NodeId, channel: PeerChannel, address: Option<(String, u16)>) {
        let at = self.position(node, channel);
        let Some((host, port)) = address else {
            if let Some(at) = at {
                self.connections.swap_remove(at);
            }
            return;
        };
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
    pub fn send(&mut self, now: Millis, node: NodeId, channel: PeerChannel, frame: Vec<u8>) {
        self.needs_poll = true;
        let Some(at) = self.position(node, channel) else {
            // The node's address is unknown.
            self.disconnects.push((node, channel, DisconnectReason::Broken));
            return;
        };
        if let Err(why) = self.connections[at].send(now, frame) {
            self.disconnect(at, now, &why);
        }
    }

    /// Records an epoll event for the connection with this id.
    pub fn event(&mut self, id: u64, flags: EventFlags) {
        if let Some(connection) = self.connections.iter_mut().find(|connection| connection.id == id) {
            connection.event(flags);
        }
    }

    /// Delivers the result of [`PeerContext::resolve`].
    pub fn resolved(&mut self, node: NodeId, channel: PeerChannel, host: &str, found: Result<Vec<SocketAddr>, String>) {
        self.needs_poll = true;
        // The node's address may have changed during the lookup.
        if let Some(at) = self.position(node, channel).filter(|at| self.connections[*at].has_host(host)) {
            self.connections[at].resolved(found);
        }
    }

    /// Takes the jobs that must run on a worker thread. Their results are passed to [`Peers::continue_login`].
    pub fn take_login_jobs(&mut self) -> Vec<LoginJob> {
        std::mem::take(&mut self.login_jobs)
    }

    /// Delivers the result of a [`LoginJob`]. It is ignored if its connection has closed.
    pub fn continue_login(&mut self, now: Millis, result: LoginResult) {
        self.needs_poll = true;
        let Some(at) = self.connections.iter().position(|connection| connection.id == result.connection) else {
            return;
        };
        if let Err(why) = self.connections[at].on_login_result(result) {
            self.disconnect(at, now, &why);
        }
    }

    /// Takes the jobs that must run on another thread. Afterwards they are passed to [`Peers::finish_tls_job`].
    pub fn take_tls_jobs(&mut self) -> Vec<TlsJob> {
        std::mem::take(&mut self.tls_jobs)
    }

    /// Takes back a job that has run. It is dropped if its connection has closed.
    pub fn finish_tls_job(&mut self, job: TlsJob) {
        let connection = self.connections.iter_mut().find(|connection| connection.id == job.connection);
        if let Some(open) = connection.and_then(PeerConnection::established) {
            open.finish_job(job);
        }
    }

    /// The earliest time at which [`Peers::poll`] must be called.
    pub fn deadline(&self, context: &PeerContext<'_>) -> Option<Millis> {
        let at_once = (self.needs_poll || !self.disconnects.is_empty()).then_some(0);
        self.connections.iter().filter_map(|connection| connection.deadline(context)).chain(at_once).min()
    }

    /// Connects, sends, and closes connections that have failed or timed out.
    pub fn poll(&mut self, now: Millis, context: &PeerContext<'_>) {
        self.needs_poll = false;
        for at in 0..self.connections.len() {
            let connection = &mut self.connections[at];
            let was_open = connection.is_open();
            if let Err(why) = connection.poll(now, &mut self.next_id, &mut self.tokens, &mut self.tls_jobs, context) {
                self.disconnect(at, now, &why);
            } else if !was_open && connection.is_open() {
                // The first failure was logged, so log the recovery too.
                let level = if connection.failures() > 0 { Level::Info } else { Level::Debug };
                self.log_messages.push((level, format!("connected to {}", connection.name())));
            }
        }
    }

    /// Reads the next readable connection, up to the per-pass limit.
    pub fn receive(&mut self, buffers: &mut BufferPool) -> Option<Received> {
        self.connections.iter_mut().find_map(|connection| {
            let (inbound, end) = connection.established()?.receive(buffers, &mut self.tls_jobs)?;
            let closed = end == ReadEnd::Closed;
            Some(Received { node: connection.node, channel: connection.channel, id: connection.id, inbound, closed })
        })
    }

    /// Returns the next complete response in the received data. Responses to a login are handled here.
    ///
    /// # Errors
    /// Fails on an unsolicited or oversized response, or a failed login. The connection must then be closed.
    pub fn next_reply(
        &mut self,
        received: &mut Received,
        settings: &BrokerSettings,
    ) -> Result<Option<Range<usize>>, String> {
        let Some(connection) = self.connections.iter_mut().find(|connection| connection.id == received.id) else {
            return Ok(None);
        };
        while connection.expects_login_response() {
            match received.inbound.next(LOGIN_RESPONSE_BYTES_MAX) {
                NextFrame::Partial => return Ok(None),
                NextFrame::BadLength(_) => {
                    return Err("the response is not a Kafka message (hint: the listener may require TLS)".into());
                }
                NextFrame::Frame(_, bytes) => {
                    self.login_jobs
                        .extend(connection.on_login_response(received.inbound.bytes(bytes), received.closed)?);
                }
            }
        }
        // A leader sends a whole batch regardless of the fetch size, and old batches may exceed the current size limit.
        let most = match received.channel {
            PeerChannel::Fetch => i32::MAX,
            _ => settings.socket_request_max_bytes.max(NODE_FRAME_BYTES_MAX),
        };
        match received.inbound.next(most) {
            NextFrame::Partial => Ok(None),
            NextFrame::BadLength(length) => Err(format!("a response of {length} bytes is not allowed")),
            NextFrame::Frame(_, bytes) => match connection.complete_request() {
                true => Ok(Some(bytes)),
                false => Err("received a response without a pending request".into()),
            },
        }
    }

    /// Hands the receive state back, or disconnects if `error` is set or the connection has ended.
    pub fn finish_receive(&mut self, now: Millis, received: Received, error: Option<String>) {
        let Received { id, inbound, closed, .. } = received;
        let Some(at) = self.connections.iter().position(|connection| connection.id == id) else { return };
        let Some(open) = self.connections[at].established() else { return };
        match error.or_else(|| open.out.transport.failure().map(|why| format!("TLS failed: {why}"))) {
            Some(why) => self.disconnect(at, now, &why),
            None if closed => {
                let when = if open.out.transport.is_handshaking() { " during the TLS handshake" } else { "" };
                self.connections[at].mark_abandoned();
                self.disconnect(at, now, &format!("the connection was closed{when}"));
            }
            None => open.inbound = Some(inbound),
        }
    }

    /// Takes the disconnects since the last call.
    pub fn take_disconnects(&mut self) -> Vec<(NodeId, PeerChannel, DisconnectReason)> {
        std::mem::take(&mut self.disconnects)
    }

    /// Takes the log messages since the last call.
    pub fn take_log_messages(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }

    /// Number of open connections.
    pub fn open_count(&self) -> usize {
        self.connections.iter().filter(|connection| connection.is_open()).count()
    }

    fn position(&self, node: NodeId, channel: PeerChannel) -> Option<usize> {
        self.connections.iter().position(|connection| connection.node == node && connection.channel == channel)
    }

    fn disconnect(&mut self, at: usize, now: Millis, why: &str) {
        let connection = &mut self.connections[at];
        let (name, was_open) = (connection.name(), connection.is_open());
        let was_authenticating = !was_open && connection.socket().is_some();
        let (key, is_unused, may_be_restarting) =
            ((connection.node, connection.channel), connection.is_unused(), connection.may_be_restarting());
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
