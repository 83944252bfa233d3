//! Opens a TCP connection to the first of a host's addresses that accepts one.

use rustix::fd::AsFd;
use rustix::net::sockopt;
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

const DEAD_HOST_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug)]
pub enum ConnectError {
    Unresolved(io::Error),
    NoAddress,
    /// The deadline passed before all addresses were tried.
    Deadline,
    /// All addresses have failed.
    Failed {
        /// The error of the last address.
        error: io::Error,
        /// The time that the last address was given.
        timeout: Duration,
        /// No process listens on the port: an address refused the connection, and none left it unanswered.
        is_refused: bool,
    },
}

impl fmt::Display for ConnectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConnectError::Unresolved(error) => write!(f, "cannot resolve the hostname: {error}"),
            ConnectError::NoAddress => f.write_str("the hostname has no addresses"),
            ConnectError::Deadline => f.write_str("timed out before connecting"),
            ConnectError::Failed { error, .. } => write!(f, "cannot connect: {error}"),
        }
    }
}

/// Tries the addresses in order, each for `timeout`, and returns a blocking socket with `TCP_NODELAY` that
/// [notices a dead host](detect_dead_host).
///
/// # Errors
/// Fails if no address accepts a connection before `deadline`.
pub fn connect(
    to: impl ToSocketAddrs,
    timeout: Duration,
    deadline: Option<Instant>,
) -> Result<TcpStream, ConnectError> {
    let (mut failure, mut has_refusal, mut has_silence) = (ConnectError::NoAddress, false, false);
    for address in to.to_socket_addrs().map_err(ConnectError::Unresolved)? {
        let timeout = deadline.map_or(timeout, |end| timeout.min(end.saturating_duration_since(Instant::now())));
        if timeout.is_zero() {
            return Err(ConnectError::Deadline);
        }
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(socket) => {
                let _ = socket.set_nodelay(true);
                let _ = detect_dead_host(&socket, DEAD_HOST_TIMEOUT);
                return Ok(socket);
            }
            Err(error) => {
                // Other errors say nothing about the host, such as that for an IPv6 address on a machine without IPv6.
                has_refusal |= error.kind() == ErrorKind::ConnectionRefused;
                has_silence |= matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::HostUnreachable);
                failure = ConnectError::Failed { error, timeout, is_refused: has_refusal && !has_silence };
            }
        }
    }
    Err(failure)
}

/// Whether a read or a write on a blocking socket has timed out.
pub fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Makes the kernel end a connection whose host has acknowledged nothing for `timeout`. Probes cover idle connections.
///
/// # Errors
/// The socket is not a TCP socket.
pub fn detect_dead_host(socket: impl AsFd, timeout: Duration) -> rustix::io::Result<()> {
    let (socket, interval) = (socket.as_fd(), timeout / 4);
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, interval)?;
    sockopt::set_tcp_keepintvl(socket, interval)?;
    sockopt::set_tcp_keepcnt(socket, 3)?;
    sockopt::set_tcp_user_timeout(socket, u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX))
}

/// For a connection whose peer may stop reading, as a quota makes it do. Linux would take that for a dead host.
pub fn allow_full_window(socket: impl AsFd) {
    let _ = sockopt::set_tcp_user_timeout(socket, 0);
}
