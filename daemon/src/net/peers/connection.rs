//! A connection to another node on one channel. It connects when there is something to send and reconnects with
//! exponential backoff. When it fails, queued frames and unanswered requests are dropped.
//!
//! Frames are held during the TLS handshake and during each login.

use super::authenticator::{Authenticator, LoginJob, LoginResult};
use super::{PeerContext, conn_id, identity, request_timeout_ms, target};
use crate::net::network::Network;
use crate::net::outbound::Outbound;
use crate::net::processor::{Action, Connection};
use crate::net::transport::Transport;
use crate::oauth::Tokens;
use crate::tls::{Session, Target};
use kq_base::event::DisconnectReason;
use kq_base::limits::Backoff;
use kq_base::types::{Millis, NodeId};
use kq_connect::client::{ConnectError, Race, detect_dead_host};
use kq_step::Channel;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::fd::{AsFd, OwnedFd};
use rustix::io::Errno;
use rustix::net::sockopt::{set_tcp_congestion, set_tcp_nodelay};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of bytes queued on one channel. A single larger frame is allowed.
pub(crate) const QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Timeout for a connection attempt, covering name resolution and all addresses of the host.
const CONNECT_MS_MAX: i64 = 2000;
const RECONNECT_BACKOFF: Backoff = Backoff::new(20, 1_000);
/// A connection that stayed open this long resets the backoff.
const STABLE_MS: i64 = 1000;
const DEAD_HOST_TIMEOUT: Duration = Duration::from_secs(4);

/// The connection to one node on one channel, with its send queue and reconnect state.
#[derive(Debug)]
pub(crate) struct PeerConnection {
    pub node: NodeId,
    pub channel: Channel,
    /// Identifies the current attempt or connection. Ids are never reused.
    pub id: u64,
    host: String,
    port: u16,
    state: State,
    /// Frames queued until the connection is open and authenticated.
    waiting: Vec<Vec<u8>>,
    waiting_bytes: usize,
    /// Send times of the requests that are waiting for a response, oldest first.
    unanswered: VecDeque<Millis>,
    failures: u32,
    retry_at: Millis,
    /// The disconnect reason implied by the last connection attempt.
    disconnect_reason: DisconnectReason,
    /// The other node has closed the current connection or has moved to another address.
    is_abandoned: bool,
}

#[derive(Debug)]
enum State {
    Idle,
    Connecting(Box<Connecting>),
    Open(Box<Open>),
}

#[derive(Debug)]
struct Connecting {
    race: Race,
    /// When the race must advance. It is never after `until`.
    advance_at: Millis,
    until: Millis,
}

/// An established connection. Its socket belongs to a processor.
#[derive(Debug)]
struct Open {
    authenticator: Authenticator,
    /// It uses TLS or SASL.
    is_secured: bool,
    since: Millis,
    /// The frames for the processor. They stay here during the TLS handshake, which ends with a change of processor.
    out: Vec<Vec<u8>>,
    is_handshaking: bool,
}

impl PeerConnection {
    pub(crate) fn new(node: NodeId, channel: Channel, host: String, port: u16) -> PeerConnection {
        PeerConnection {
            node,
            channel,
            id: 0,
            host,
            port,
            state: State::Idle,
            waiting: Vec::new(),
            waiting_bytes: 0,
            unanswered: VecDeque::new(),
            failures: 0,
            retry_at: 0,
            disconnect_reason: DisconnectReason::Broken,
            is_abandoned: false,
        }
    }

    /// Whether the connection targets this host and port.
    pub(crate) fn has_address(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port == port
    }

    /// A description for log messages: `node 2 at host:9093 (control)`.
    pub(crate) fn name(&self) -> String {
        let channel = match self.channel {
            Channel::Quorum => "quorum",
            Channel::Observe => "observer",
            Channel::Control => "control",
            Channel::Fetch => "fetch",
            Channel::Verify => "transaction verification",
            Channel::Markers => "transaction markers",
            Channel::Share => "share group state",
            Channel::DeadLetters => "dead letters",
            Channel::EndOffsets => "end offsets",
            Channel::Repair => "repair",
            Channel::LagTimes => "lag times",
            Channel::EpochQueries => "epoch queries",
        };
        format!("node {} at {}:{} ({channel})", self.node, self.host, self.port)
    }

    /// Whether the connection is established and its first authentication has succeeded.
    pub(crate) fn is_open(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.authenticator.has_succeeded())
    }

    /// Whether the next response belongs to a login.
    pub(crate) fn expects_login_response(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.authenticator.expects_response())
    }

    /// Passes a response to the login. `is_closed` says that the other node has closed the connection after it.
    ///
    /// # Errors
    /// Returns the reason why the caller must disconnect.
    pub(crate) fn on_login_response(&mut self, response: &[u8], is_closed: bool) -> Result<Option<LoginJob>, String> {
        let State::Open(open) = &mut self.state else { return Ok(None) };
        // A job would end after the disconnect, too late to report the error in the response.
        open.authenticator.on_response(response, (!is_closed).then_some(self.id), &mut open.out)
    }

    /// Passes the result of a job to the login.
    ///
    /// # Errors
    /// Returns the reason why the caller must disconnect.
    pub(crate) fn on_login_result(&mut self, result: LoginResult) -> Result<(), String> {
        let State::Open(open) = &mut self.state else { return Ok(()) };
        open.authenticator.on_result(result, &mut open.out)
    }

    /// Whether the connection is closed and has no queued frames or pending requests.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle) && self.waiting.is_empty() && self.unanswered.is_empty()
    }

    /// Whether this is a channel for calls with no request in flight. It is silent while there are no calls, so the
    /// other node closes it after `connections.max.idle.ms`.
    pub(crate) fn is_unused(&self) -> bool {
        Channel::CALLS.contains(&self.channel) && self.unanswered.is_empty()
    }

    /// Records that the other node has closed the connection or has moved to another address.
    pub(crate) fn mark_abandoned(&mut self) {
        self.is_abandoned = true;
    }

    /// Whether a planned restart of the other node would explain a failure in the current state.
    pub(crate) fn may_be_restarting(&self) -> bool {
        self.is_abandoned || !self.is_established()
    }

    /// Number of consecutive failed attempts.
    pub(crate) fn failures(&self) -> u32 {
        self.failures
    }

    /// Queues a frame.
    ///
    /// # Errors
    /// Fails if the queue is full. The caller must then disconnect.
    pub(crate) fn send(&mut self, now: Millis, frame: Vec<u8>) -> Result<(), String> {
        // The processor limits the frames that it has.
        let queued = self.waiting_bytes;
        if queued > 0 && queued + frame.len() > QUEUE_BYTES_MAX {
            return Err(format!("the send queue is full ({queued} bytes)"));
        }
        if kq::api::expects_response(self.channel, &frame) {
            self.unanswered.push_back(now);
        }
        match &mut self.state {
            State::Open(open) if open.authenticator.may_send(now) => open.out.push(frame),
            _ => {
                self.waiting_bytes += frame.len();
                self.waiting.push(frame);
            }
        }
        Ok(())
    }

    /// Records an epoll event for a socket that is connecting.
    pub(crate) fn on_ready(&mut self) {
        if let State::Connecting(connecting) = &mut self.state {
            connecting.advance_at = 0;
        }
    }

    /// The next deadline: a retry, a step of the login, or a timeout.
    pub(crate) fn deadline(&self, context: &PeerContext<'_>) -> Option<Millis> {
        let step = match &self.state {
            State::Idle if self.waiting.is_empty() => None,
            State::Idle => Some(self.retry_at),
            State::Connecting(connecting) => Some(connecting.advance_at),
            State::Open(open) => open.authenticator.deadline(),
        };
        let oldest = self.unanswered.front();
        let given_up = oldest.map(|since| since.saturating_add(request_timeout_ms(self.channel, context.settings)));
        [step, given_up].into_iter().flatten().min()
    }

    /// Connects and sends as far as possible without blocking. `next_id` is the counter for connection ids.
    ///
    /// # Errors
    /// Returns the reason why the caller must disconnect.
    pub(super) fn poll(
        &mut self,
        now: Millis,
        next_id: &mut u64,
        tokens: &mut Tokens,
        network: &mut Network,
        context: &PeerContext<'_>,
    ) -> Result<(), String> {
        let timeout_ms = request_timeout_ms(self.channel, context.settings);
        if self.unanswered.front().is_some_and(|since| since.saturating_add(timeout_ms) <= now) {
            return Err(format!("a request timed out after {timeout_ms} ms"));
        }
        loop {
            match &mut self.state {
                State::Idle if self.waiting.is_empty() || now < self.retry_at => return Ok(()),
                State::Idle => {
                    *next_id += 1;
                    self.id = *next_id;
                    // The first failure is usually the end of a good connection. After more, another server may have
                    // the first address.
                    let race = Race::start(&self.host, self.port).rotated(self.failures.saturating_sub(1) as usize);
                    let connecting = Connecting { race, advance_at: now, until: now + CONNECT_MS_MAX };
                    self.state = State::Connecting(Box::new(connecting));
                }
                State::Connecting(connecting) if now < connecting.advance_at => return Ok(()),
                State::Connecting(connecting) => match connecting.race.advance() {
                    Ok(Some(socket)) => self.state = self.finish_connect(now, socket.into(), network, context)?,
                    Ok(None) => return connecting.keep_waiting(now, self.id, context),
                    Err(ConnectError::Failed { error, is_refused, .. }) => {
                        if is_refused {
                            self.disconnect_reason = DisconnectReason::Refused;
                        }
                        return Err(format!("cannot connect to {}: {error}", connecting.addresses()));
                    }
                    Err(error) => return Err(format!("cannot resolve {}: {}", self.host, error.into_io())),
                },
                State::Open(open) => {
                    // Held requests count as unanswered too, so none is in flight if there are no others.
                    if !self.waiting.is_empty() && self.unanswered.len() <= self.waiting.len() {
                        open.authenticator.reauthenticate_if_due(now);
                    }
                    let credentials = target(self.channel, context.settings).1.sasl.as_ref();
                    if open.authenticator.poll(now, credentials, &self.host, tokens, &mut open.out)? {
                        self.waiting_bytes = 0;
                        open.out.append(&mut self.waiting);
                    }
                    if !open.out.is_empty() && !open.is_handshaking {
                        network.act(conn_id(self.id), Action::Send(std::mem::take(&mut open.out)));
                    }
                    return Ok(());
                }
            }
        }
    }

    /// Closes the connection, drops queued frames and pending requests, and starts the backoff. Returns the reason to
    /// report to the core.
    pub(crate) fn disconnect(&mut self, now: Millis) -> DisconnectReason {
        if let State::Open(open) = &self.state
            && open.authenticator.has_succeeded()
            && now - open.since >= STABLE_MS
        {
            self.failures = 0;
        }
        self.retry_at = now + RECONNECT_BACKOFF.delay_ms(self.failures);
        self.failures = self.failures.saturating_add(1);
        self.state = State::Idle;
        self.is_abandoned = false;
        self.waiting.clear();
        self.waiting_bytes = 0;
        self.unanswered.clear();
        std::mem::replace(&mut self.disconnect_reason, DisconnectReason::Broken)
    }

    /// Whether the TCP connection is established, so that a processor has the socket.
    pub(crate) fn is_established(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Whether it is established, and has yet to pass its TLS handshake or its login.
    pub(crate) fn is_authenticating(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.is_secured && !open.authenticator.has_succeeded())
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.is_handshaking)
    }

    pub(crate) fn finish_handshake(&mut self) {
        if let State::Open(open) = &mut self.state {
            open.is_handshaking = false;
        }
    }

    pub(crate) fn restart_timeouts(&mut self, now: Millis) {
        self.unanswered.iter_mut().for_each(|since| *since = now);
    }

    /// Completes the oldest request in flight. Returns false if there is none.
    pub(crate) fn complete_request(&mut self) -> bool {
        self.unanswered.len() > self.waiting.len() && self.unanswered.pop_front().is_some()
    }

    /// Hands a connected socket to a processor.
    fn finish_connect(
        &self,
        now: Millis,
        socket: OwnedFd,
        network: &mut Network,
        context: &PeerContext<'_>,
    ) -> Result<State, String> {
        configure_peer_socket(&socket).map_err(|e| format!("cannot configure the socket: {e}"))?;
        if let Some(name) = context.congestion {
            let _ = set_tcp_congestion(&socket, name);
        }

        let (target, security) = target(self.channel, context.settings);
        let mut out = Outbound::new(socket);
        if security.tls.is_some() {
            let session = Session::connect(context.tls, target, Arc::clone(&out.socket), &self.host);
            out.transport = Transport::Tls(Box::new(session.map_err(|e| format!("cannot start TLS: {e}"))?));
        }
        // A quorum message names its cluster and its recipient.
        let cluster_id = (context.cluster_id)().filter(|_| target == Target::InterBroker);
        let identity_request = cluster_id.map(|cluster_id| identity::request(cluster_id, self.node));
        let is_secured = security.tls.is_some() || security.sasl.is_some();
        let begins_with_login = is_secured || identity_request.is_some();
        let timeout_ms = context.settings.security.authentication_timeout_ms;
        let authenticator = Authenticator::new(now, security, timeout_ms, identity_request);
        epoll::delete(context.epoll, &out.socket).map_err(|e| format!("cannot update the epoll registration: {e}"))?;
        let is_handshaking = security.tls.is_some();
        network.add(Connection::to_peer(conn_id(self.id), out, self.channel, begins_with_login));
        Ok(State::Open(Box::new(Open { authenticator, is_secured, since: now, out: Vec::new(), is_handshaking })))
    }
}

impl Connecting {
    /// Arranges the next wakeup of a race that has not ended, or returns the reason to give it up.
    fn keep_waiting(&mut self, now: Millis, id: u64, context: &PeerContext<'_>) -> Result<(), String> {
        if now >= self.until {
            return Err(match self.race.tried() {
                [] => "timed out resolving the hostname".to_owned(),
                _ => format!("connecting to {} timed out after {CONNECT_MS_MAX} ms", self.addresses()),
            });
        }

        for socket in self.race.sockets() {
            match epoll::add(context.epoll, socket, EventData::new_u64(context.token | id), EventFlags::OUT) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(e) => return Err(format!("cannot update the epoll registration: {e}")),
            }
        }

        let pause_ms = self.race.pause().map_or(CONNECT_MS_MAX, |pause| pause.as_micros().div_ceil(1000) as i64);
        self.advance_at = self.until.min(now + pause_ms);
        Ok(())
    }

    /// The addresses that have been tried, for log messages.
    fn addresses(&self) -> String {
        self.race.tried().iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(", ")
    }
}

/// Sends small frames without delay, and detects a dead host within seconds even if the connection is idle.
///
/// # Errors
/// Fails if a socket option cannot be set.
pub(crate) fn configure_peer_socket(socket: impl AsFd) -> Result<(), Errno> {
    let socket = socket.as_fd();
    set_tcp_nodelay(socket, true)?;
    detect_dead_host(socket, DEAD_HOST_TIMEOUT)
}
