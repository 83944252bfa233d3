//! The timeouts of a connected socket.

use rustix::fd::AsFd;
use rustix::net::sockopt;
use std::io::{self, ErrorKind};
use std::time::Duration;

/// Whether a read or a write on a blocking socket has timed out.
pub fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

/// Makes the kernel end a connection whose host has acknowledged nothing for `timeout`. Probes cover idle connections.
///
/// # Errors
/// The socket is not a TCP socket.
pub fn detect_dead_host(socket: impl AsFd, timeout: Duration) -> rustix::io::Result<()> {
    let socket = socket.as_fd();
    let interval = timeout / 4;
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
