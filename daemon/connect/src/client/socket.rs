//! Opens a TCP connection to the first of a host's addresses that accepts one.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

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

/// Tries the addresses in order, each for `timeout`, and returns a blocking socket with `TCP_NODELAY`.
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
