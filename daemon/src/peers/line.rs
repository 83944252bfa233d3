//! A connection to another node on one channel. It connects when there is something to send and reconnects with
//! exponential backoff. When it fails, queued frames and unanswered requests are dropped.

use super::{Around, patience_ms};
use crate::inbound::Inbound;
use crate::outbound::{Outbound, WriteEnd};
use kq::event::{Lane, Loss, Peer};
use kq::types::{Millis, NodeId};
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::fd::{AsFd, OwnedFd};
use rustix::io::Errno;
use rustix::net::sockopt::{
    set_socket_keepalive, set_tcp_congestion, set_tcp_keepcnt, set_tcp_keepidle, set_tcp_keepintvl, set_tcp_nodelay,
    set_tcp_user_timeout, socket_error,
};
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, getpeername, getsockname, socket_with};
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Maximum number of bytes queued on one channel. A single larger frame is allowed.
pub const QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Timeout for a connection attempt, covering name resolution and all addresses of the host.
const CONNECT_MS_MAX: i64 = 2000;
/// Initial reconnect backoff. It doubles with each failure, up to [`BACKOFF_MS_MAX`].
const BACKOFF_MS: i64 = 20;
const BACKOFF_MS_MAX: i64 = 1000;
/// A connection that stayed open this long resets the backoff.
const GOOD_MS: i64 = 1000;
/// `TCP_USER_TIMEOUT`: how long a host may leave data unacknowledged. Keepalive probes cover idle connections.
const SILENT_MS_MAX: u32 = 4000;
const KEEPALIVE_SECONDS: u64 = 1;
const KEEPALIVES_MAX: u32 = 3;

/// The connection to one node on one channel, with its send queue and reconnect state.
#[derive(Debug)]
pub struct Line {
    pub node: NodeId,
    pub lane: Lane,
    /// Identifies the current attempt or connection. Ids are never reused.
    pub id: u64,
    host: String,
    port: u16,
    state: State,
    /// Frames queued until the connection is open.
    waiting: Vec<Vec<u8>>,
    waiting_bytes: usize,
    /// Send times of the requests that are waiting for a response, oldest first.
    unanswered: VecDeque<Millis>,
    /// The result of resolving the hostname, once available.
    found: Option<Result<Vec<SocketAddr>, String>>,
    resolving: bool,
    failures: u32,
    retry_at: Millis,
    /// The disconnect reason implied by the last connection attempt.
    loss: Loss,
}

#[derive(Debug)]
enum State {
    Idle,
    Resolving { until: Millis },
    Connecting { socket: OwnedFd, address: SocketAddr, left: VecDeque<SocketAddr>, until: Millis, woken: bool },
    Open(Box<Open>),
}

#[derive(Debug)]
struct Open {
    out: Outbound,
    inbound: Option<Inbound>,
    interest: EventFlags,
    readable: bool,
    since: Millis,
}

impl Line {
    pub fn new(node: NodeId, lane: Lane, host: String, port: u16) -> Line {
        Line {
            node,
            lane,
            id: 0,
            host,
            port,
            state: State::Idle,
            waiting: Vec::new(),
            waiting_bytes: 0,
            unanswered: VecDeque::new(),
            found: None,
            resolving: false,
            failures: 0,
            retry_at: 0,
            loss: Loss::Broken,
        }
    }

    /// Whether the connection targets this host and port.
    pub fn leads_to(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port == port
    }

    /// Whether the connection targets this hostname.
    pub fn is_at(&self, host: &str) -> bool {
        self.host == host
    }

    /// A description for log messages: `node 2 at host:9093 (control)`.
    pub fn name(&self) -> String {
        let lane = match self.lane {
            Lane::Quorum => "quorum",
            Lane::Observe => "observer",
            Lane::Control => "control",
            Lane::Fetch => "fetch",
        };
        format!("node {} at {}:{} ({lane})", self.node, self.host, self.port)
    }

    pub fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Whether the connection is closed and has no queued frames or pending requests.
    pub fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle) && self.waiting.is_empty() && self.unanswered.is_empty()
    }

    /// Number of consecutive failed attempts.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Queues a frame.
    ///
    /// # Errors
    /// Fails if the queue is full. The caller must then disconnect.
    pub fn send(&mut self, now: Millis, frame: Vec<u8>) -> Result<(), String> {
        let queued = match &self.state {
            State::Open(open) => open.out.unsent_bytes(),
            _ => self.waiting_bytes,
        };
        if queued > 0 && queued + frame.len() > QUEUE_BYTES_MAX {
            return Err(format!("the send queue is full ({queued} bytes)"));
        }
        if self.lane != Lane::Quorum {
            self.unanswered.push_back(now);
        }
        match &mut self.state {
            State::Open(open) => open.out.push(frame),
            _ => {
                self.waiting_bytes += frame.len();
                self.waiting.push(frame);
            }
        }
        Ok(())
    }

    /// Records an epoll event for the socket.
    pub fn event(&mut self, flags: EventFlags) {
        match &mut self.state {
            State::Connecting { woken, .. } => *woken = true,
            State::Open(open) => {
                open.readable |= flags.intersects(EventFlags::IN | EventFlags::HUP | EventFlags::ERR);
            }
            State::Idle | State::Resolving { .. } => {}
        }
    }

    /// Stores the result of resolving the hostname.
    pub fn resolved(&mut self, result: Result<Vec<SocketAddr>, String>) {
        self.resolving = false;
        self.found = Some(result);
    }

    /// The next deadline: a retry, a connect timeout or a request timeout.
    pub fn next(&self, around: &Around<'_>) -> Option<Millis> {
        let step = match &self.state {
            State::Idle if self.waiting.is_empty() => None,
            State::Idle => Some(self.retry_at),
            State::Resolving { until } | State::Connecting { until, .. } => Some(*until),
            State::Open(_) => None,
        };
        let oldest = self.unanswered.front();
        let given_up = oldest.map(|since| since.saturating_add(patience_ms(self.lane, around.settings)));
        [step, given_up].into_iter().flatten().min()
    }

    /// Connects and sends as far as possible without blocking. `next_id` is the counter for connection ids.
    ///
    /// # Errors
    /// Returns the reason why the caller must disconnect.
    pub fn settle(&mut self, now: Millis, next_id: &mut u64, around: &Around<'_>) -> Result<(), String> {
        let patience_ms = patience_ms(self.lane, around.settings);
        if self.unanswered.front().is_some_and(|since| since.saturating_add(patience_ms) <= now) {
            return Err(format!("a request timed out after {patience_ms} ms"));
        }
        loop {
            match &mut self.state {
                State::Idle if self.waiting.is_empty() || now < self.retry_at => return Ok(()),
                State::Idle => {
                    *next_id += 1;
                    self.id = *next_id;
                    self.resolve(around);
                    self.state = State::Resolving { until: now + CONNECT_MS_MAX };
                }
                State::Resolving { until } => match self.found.take() {
                    Some(found) => {
                        let until = *until;
                        let mut left: VecDeque<SocketAddr> = found?.into();
                        // Start with a different address each time, because the first may never respond.
                        left.rotate_left(self.failures as usize % left.len().max(1));
                        self.state = self.connect(left, until, "the hostname has no addresses".into(), around)?;
                    }
                    None if now >= *until => return Err(format!("timed out resolving {}", self.host)),
                    None => return Ok(()),
                },
                State::Connecting { woken: false, until, address, .. } => {
                    return match now >= *until {
                        true => Err(format!("connecting to {address} timed out after {CONNECT_MS_MAX} ms")),
                        false => Ok(()),
                    };
                }
                State::Connecting { .. } => self.state = self.connected(now, around)?,
                State::Open(open) => return open.flush(self.id, around),
            }
        }
    }

    /// Closes the connection, drops queued frames and pending requests, and starts the backoff. Returns the reason to
    /// report to the core.
    pub fn lose(&mut self, now: Millis) -> Loss {
        if let State::Open(open) = &self.state
            && now - open.since >= GOOD_MS
        {
            self.failures = 0;
        }
        self.retry_at = now + (BACKOFF_MS << self.failures.min(16)).min(BACKOFF_MS_MAX);
        self.failures = self.failures.saturating_add(1);
        self.state = State::Idle;
        self.waiting.clear();
        self.waiting_bytes = 0;
        self.unanswered.clear();
        std::mem::replace(&mut self.loss, Loss::Broken)
    }

    /// Lends out the receive state if the socket is readable. Return it with [`PeerConnection::put_inbound`].
    pub fn take_inbound(&mut self) -> Option<Inbound> {
        match &mut self.state {
            State::Open(open) if open.readable => {
                open.readable = false;
                open.inbound.take()
            }
            _ => None,
        }
    }

    /// The socket, if the connection is open.
    pub fn socket(&self) -> Option<&OwnedFd> {
        match &self.state {
            State::Open(open) => Some(&open.out.socket),
            _ => None,
        }
    }

    /// Returns the state lent out by [`PeerConnection::take_inbound`].
    pub fn put_inbound(&mut self, inbound: Inbound) {
        if let State::Open(open) = &mut self.state {
            open.inbound = Some(inbound);
        }
    }

    /// Completes the oldest pending request. Returns false if there is none.
    pub fn answered(&mut self) -> bool {
        self.unanswered.pop_front().is_some()
    }

    /// Uses an IP address directly, or resolves a hostname on a worker thread.
    fn resolve(&mut self, around: &Around<'_>) {
        if let Ok(ip) = self.host.parse::<IpAddr>() {
            self.found = Some(Ok(vec![SocketAddr::new(ip, self.port)]));
        } else if !self.resolving && !matches!(self.found, Some(Ok(_))) {
            // A result that arrived too late for the last attempt is reused instead of starting a new lookup.
            self.resolving = true;
            self.found = None;
            (around.resolve)(self.node, self.lane, self.host.clone(), self.port);
        }
    }

    /// Starts connecting to the next address. `why` is the error to return if there is none.
    fn connect(
        &mut self,
        mut left: VecDeque<SocketAddr>,
        until: Millis,
        mut why: String,
        around: &Around<'_>,
    ) -> Result<State, String> {
        while let Some(address) = left.pop_front() {
            match begin(address, self.id, around) {
                Ok(socket) => {
                    // An error from a previous address does not apply to this one.
                    self.loss = Loss::Broken;
                    return Ok(State::Connecting { socket, address, left, until, woken: false });
                }
                Err(e) => {
                    self.loss = loss_of(e);
                    why = format!("cannot connect to {address}: {e}");
                }
            }
        }
        Err(why)
    }

    /// Completes a non-blocking connect. On failure, tries the next address.
    fn connected(&mut self, now: Millis, around: &Around<'_>) -> Result<State, String> {
        let state = std::mem::replace(&mut self.state, State::Idle);
        let State::Connecting { socket, address, left, until, .. } = state else { return Ok(state) };
        let outcome = socket_error(&socket).and_then(|result| result).and_then(|()| not_to_itself(&socket));
        if let Err(e) = outcome {
            self.loss = loss_of(e);
            return self.connect(left, until, format!("cannot connect to {address}: {e}"), around);
        }
        let mut out = Outbound::new(socket);
        self.waiting_bytes = 0;
        std::mem::take(&mut self.waiting).into_iter().for_each(|frame| out.push(frame));
        // The listener index is unused, because this connection only receives responses.
        let inbound = Inbound::from_node(Peer { listener: 0, host: address.ip().to_string() });
        let interest = EventFlags::IN | EventFlags::OUT;
        Ok(State::Open(Box::new(Open { out, inbound: Some(inbound), interest, readable: false, since: now })))
    }
}

impl Open {
    fn flush(&mut self, id: u64, around: &Around<'_>) -> Result<(), String> {
        if let (_, WriteEnd::Broken(why)) = self.out.write() {
            return Err(why);
        }
        let mut wanted = EventFlags::IN;
        wanted.set(EventFlags::OUT, self.out.has_unsent());
        if wanted != self.interest {
            self.interest = wanted;
            epoll::modify(around.epoll, &self.out.socket, EventData::new_u64(around.token | id), wanted)
                .map_err(|e| format!("cannot update the epoll registration: {e}"))?;
        }
        Ok(())
    }
}

fn begin(address: SocketAddr, id: u64, around: &Around<'_>) -> Result<OwnedFd, Errno> {
    let family = if address.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    watch_for_silence(&socket)?;
    if let Some(name) = around.congestion {
        let _ = set_tcp_congestion(&socket, name);
    }
    match connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS | Errno::INTR) => {}
        Err(e) => return Err(e),
    }
    epoll::add(around.epoll, &socket, EventData::new_u64(around.token | id), EventFlags::IN | EventFlags::OUT)?;
    Ok(socket)
}

/// Sends small frames without delay, and detects a dead host within seconds even if the connection is idle.
///
/// # Errors
/// Fails if a socket option cannot be set.
pub fn watch_for_silence(socket: impl AsFd) -> Result<(), Errno> {
    let socket = socket.as_fd();
    set_tcp_nodelay(socket, true)?;
    set_socket_keepalive(socket, true)?;
    set_tcp_keepidle(socket, Duration::from_secs(KEEPALIVE_SECONDS))?;
    set_tcp_keepintvl(socket, Duration::from_secs(KEEPALIVE_SECONDS))?;
    set_tcp_keepcnt(socket, KEEPALIVES_MAX)?;
    set_tcp_user_timeout(socket, SILENT_MS_MAX)
}

/// A refused connection shows that the host is up but the node is not listening.
fn loss_of(error: Errno) -> Loss {
    if error == Errno::CONNREFUSED { Loss::Refused } else { Loss::Broken }
}

/// Rejects a TCP self-connection, which can occur when the target is an unused port in the local ephemeral range.
fn not_to_itself(socket: &OwnedFd) -> Result<(), Errno> {
    match getsockname(socket)? == getpeername(socket)?.ok_or(Errno::NOTCONN)? {
        true => Err(Errno::CONNREFUSED),
        false => Ok(()),
    }
}
