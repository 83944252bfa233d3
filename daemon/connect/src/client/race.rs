//! Opens a TCP connection by racing the addresses of a host (RFC 8305). An event loop drives a [`Race`] itself, and a
//! thread calls [`connect`].

use super::detect_dead_host;
use super::names::{Addresses, Lookup};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with, sockopt};
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// The head start of each address over the next one (RFC 8305, section 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// Bounds of the interval at which a race checks a running lookup. The interval grows with the age of the lookup.
const LOOKUP_CHECK_MIN: Duration = Duration::from_millis(1);
const LOOKUP_CHECK_MAX: Duration = Duration::from_millis(50);
const DEAD_HOST_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub enum ConnectError {
    Unresolved(io::Error),
    /// The deadline passed before an address was tried.
    Deadline,
    /// All addresses have failed.
    Failed {
        /// The error that says most about the host.
        error: io::Error,
        /// The time that the last address was given.
        timeout: Duration,
        /// No process listens on the port: an address refused the connection, and none left it unanswered. It is false
        /// while DNS does not confirm the addresses, because the host may have moved.
        is_refused: bool,
    },
}

/// The attempts to connect to one host. Dropping it closes their sockets.
#[derive(Debug)]
pub struct Race {
    lookup: Lookup,
    /// The race has seen the result of a successful lookup, and need not check for other addresses.
    has_final_addresses: bool,
    port: u16,
    rotation: usize,
    attempt_delay: Duration,
    /// When the next address is tried, unless an attempt fails earlier. `None` if no address is waiting.
    next_attempt: Option<Instant>,
    last_attempt: Instant,
    tried: Vec<SocketAddr>,
    pending: Vec<(SocketAddr, TcpStream)>,
    failed: Vec<(SocketAddr, Errno)>,
}

/// Resolves the host and connects to it; see [`Race::wait`].
///
/// # Errors
/// Fails if the name cannot be resolved, or no address accepts a connection in time.
pub fn connect(
    (host, port): (&str, u16),
    timeout: Duration,
    deadline: Option<Instant>,
) -> Result<TcpStream, ConnectError> {
    Race::start(host, port).wait(timeout, deadline)
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConnectError::Unresolved(error) => write!(f, "cannot resolve the hostname: {error}"),
            ConnectError::Deadline => f.write_str("timed out before connecting"),
            ConnectError::Failed { error, .. } => write!(f, "cannot connect: {error}"),
        }
    }
}

impl ConnectError {
    pub fn into_io(self) -> io::Error {
        match self {
            ConnectError::Unresolved(error) | ConnectError::Failed { error, .. } => error,
            ConnectError::Deadline => ErrorKind::TimedOut.into(),
        }
    }
}

impl Race {
    /// Starts to resolve the host, without blocking.
    pub fn start(host: &str, port: u16) -> Race {
        Race::with_lookup(Lookup::start(host), port)
    }

    pub(super) fn with_lookup(lookup: Lookup, port: u16) -> Race {
        Race {
            lookup,
            has_final_addresses: false,
            port,
            rotation: 0,
            attempt_delay: ATTEMPT_DELAY,
            next_attempt: None,
            last_attempt: Instant::now(),
            tried: Vec::new(),
            pending: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// Begins with a later address, for a caller whose earlier connections may have reached the wrong server.
    pub fn rotated(self, rotation: usize) -> Race {
        Race { rotation, ..self }
    }

    /// Blocks until there are addresses to try or the lookup has failed. Returns the time that took if the process had no
    /// addresses for the name yet, and otherwise zero.
    pub fn await_lookup(&self) -> Duration {
        self.lookup.wait()
    }

    /// Gives each address at least `timeout`, and returns a blocking socket with `TCP_NODELAY` that
    /// [notices a dead host](detect_dead_host). Another call continues with the remaining addresses.
    ///
    /// # Errors
    /// Fails if the name cannot be resolved, or no address accepts a connection before `deadline`.
    pub fn wait(&mut self, timeout: Duration, deadline: Option<Instant>) -> Result<TcpStream, ConnectError> {
        self.await_lookup();
        self.lookup.addresses().map_err(ConnectError::Unresolved)?;
        let timeout = deadline.map_or(timeout, |end| timeout.min(end.saturating_duration_since(Instant::now())));
        if timeout.is_zero() {
            return Err(ConnectError::Deadline);
        }

        self.attempt_delay = ATTEMPT_DELAY.min(timeout / 2);
        let failed = |error: io::Error| ConnectError::Failed { error, timeout, is_refused: false };
        loop {
            if let Some(socket) = self.advance()? {
                socket.set_nonblocking(false).map_err(failed)?;
                let _ = socket.set_nodelay(true);
                let _ = detect_dead_host(&socket, DEAD_HOST_TIMEOUT);
                return Ok(socket);
            }

            let left = timeout.saturating_sub(self.last_attempt.elapsed());
            let left = deadline.map_or(left, |end| left.min(end.saturating_duration_since(Instant::now())));
            if left.is_zero() {
                return Err(failed(io::Error::new(ErrorKind::TimedOut, "connection timed out")));
            }

            let pause = Timespec::try_from(self.pause().map_or(left, |pause| pause.min(left))).ok();
            let mut polled: Vec<PollFd<'_>> =
                self.sockets().map(|socket| PollFd::new(socket, PollFlags::OUT)).collect();
            match poll(&mut polled, pause.as_ref()) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(failed(error.into())),
            }
        }
    }

    /// Does what is possible without blocking, and returns a non-blocking socket once it is connected. That socket was
    /// among the [sockets](Race::sockets) after the previous call. Call this again when one of those is writable, or
    /// after the [pause](Race::pause).
    ///
    /// # Errors
    /// The name cannot be resolved, or all its addresses have failed.
    pub fn advance(&mut self) -> Result<Option<TcpStream>, ConnectError> {
        let Some(mut addresses) = self.lookup.addresses().map_err(ConnectError::Unresolved)? else { return Ok(None) };
        addresses.list.iter_mut().for_each(|address| address.set_port(self.port));
        let rotation = self.rotation % addresses.list.len();
        addresses.list.rotate_left(rotation);

        let failures = self.failed.len();
        if let Some(socket) = self.take_connected() {
            return Ok(Some(socket));
        }

        let has_head_start = self.failed.len() == failures && self.last_attempt.elapsed() < self.attempt_delay;
        if self.pending.is_empty() || !has_head_start {
            self.try_next(&addresses);
        }
        self.next_attempt = self.untried(&addresses).map(|_| self.last_attempt + self.attempt_delay);
        self.has_final_addresses = addresses.are_current;
        if self.pending.is_empty() { Err(self.failure(&addresses)) } else { Ok(None) }
    }

    /// The sockets that are connecting.
    pub fn sockets(&self) -> impl Iterator<Item = &TcpStream> {
        self.pending.iter().map(|(_, socket)| socket)
    }

    /// The time after which [`Race::advance`] must be called even if no socket is ready.
    pub fn pause(&self) -> Option<Duration> {
        let next_attempt = self.next_attempt.map(|at| at.saturating_duration_since(Instant::now()));
        let lookup_check = self.lookup.age().clamp(LOOKUP_CHECK_MIN, LOOKUP_CHECK_MAX);
        next_attempt.into_iter().chain((!self.has_final_addresses).then_some(lookup_check)).min()
    }

    /// The addresses that have been tried so far.
    pub fn tried(&self) -> &[SocketAddr] {
        &self.tried
    }

    /// The addresses that have refused the connection.
    pub(crate) fn refused(&self) -> impl Iterator<Item = SocketAddr> {
        self.failed.iter().filter(|(_, error)| *error == Errno::CONNREFUSED).map(|(address, _)| *address)
    }

    /// Removes the attempts that have ended, up to the first that has succeeded.
    fn take_connected(&mut self) -> Option<TcpStream> {
        let mut index = 0;
        while index < self.pending.len() {
            match is_connected(&self.pending[index].1) {
                Ok(false) => index += 1,
                Ok(true) => {
                    let (address, socket) = self.pending.remove(index);
                    self.lookup.record_success(address);
                    return Some(socket);
                }
                Err(error) => self.failed.push((self.pending.remove(index).0, error)),
            }
        }
        None
    }

    fn untried(&self, addresses: &Addresses) -> Option<SocketAddr> {
        addresses.list.iter().copied().find(|address| !self.tried.contains(address))
    }

    /// Starts one more attempt, if an address is left that does not fail at once.
    fn try_next(&mut self, addresses: &Addresses) {
        while let Some(address) = self.untried(addresses) {
            self.tried.push(address);
            self.last_attempt = Instant::now();
            match start_connecting(address) {
                Ok(socket) => {
                    self.pending.push((address, socket));
                    return;
                }
                Err(error) => self.failed.push((address, error)),
            }
        }
    }

    fn failure(&self, addresses: &Addresses) -> ConnectError {
        // A slow lookup may have replaced the addresses with which the race began.
        let relevant = self.failed.iter().filter(|(address, _)| addresses.list.contains(address));
        let errors: Vec<Errno> = relevant.map(|(_, error)| *error).collect();
        // Other errors say nothing about the host, such as that for an IPv6 address on a machine without IPv6.
        let telling = [Errno::TIMEDOUT, Errno::HOSTUNREACH, Errno::CONNREFUSED];
        let error = telling.into_iter().find(|error| errors.contains(error));
        // There is no error if the caller has taken a connection to every address.
        let error = error.or(errors.last().copied()).unwrap_or(Errno::NOTCONN);
        let is_refused = error == Errno::CONNREFUSED && addresses.are_current;
        ConnectError::Failed { error: error.into(), timeout: self.last_attempt.elapsed(), is_refused }
    }
}

fn start_connecting(address: SocketAddr) -> Result<TcpStream, Errno> {
    let family = if address.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    match rustix::net::connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS | Errno::INTR) => Ok(TcpStream::from(socket)),
        Err(error) => Err(error),
    }
}

fn is_connected(socket: &TcpStream) -> Result<bool, Errno> {
    sockopt::socket_error(socket)??;
    let Ok(peer) = socket.peer_addr() else { return Ok(false) };
    // A socket can connect to itself if the target is an unused port in the local ephemeral range.
    if socket.local_addr().is_ok_and(|local| local == peer) { Err(Errno::CONNREFUSED) } else { Ok(true) }
}
