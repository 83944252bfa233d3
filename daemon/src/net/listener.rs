//! Binds listeners. If a port is in use, the error names the owning process where possible.

use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::sockopt::{
    set_ipv6_v6only, set_socket_recv_buffer_size, set_socket_reuseaddr, set_socket_send_buffer_size,
};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, getsockname, listen, socket_with};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;

/// Attempts to find a port that is free on every address of a host.
const PORT_ATTEMPTS: usize = 8;

/// Queue and buffer sizes for a listener's sockets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketSizes {
    /// Length of the accept queue. `None` binds without listening, until [`rustix::net::listen`] is called.
    pub backlog: Option<i32>,
    /// `socket.receive.buffer.bytes`, or `None` for the kernel's default.
    pub receive: Option<usize>,
    /// `socket.send.buffer.bytes`, or `None` for the kernel's default.
    pub send: Option<usize>,
}

/// A listener's sockets: one for each address of its host, all on one port.
#[derive(Debug)]
pub(crate) struct Bound {
    pub sockets: Vec<OwnedFd>,
    /// The bound port, chosen by the kernel if 0 was requested.
    pub port: u16,
}

/// Returns a socket buffer size only if the user chose it: kq's default is -1. Kernel autotuning is better than Kafka's
/// default, which its sample files repeat.
pub(crate) fn explicit_buffer_size(bytes: i32) -> Option<usize> {
    const KAFKA_DEFAULT_BYTES: usize = 102_400;
    usize::try_from(bytes).ok().filter(|bytes| *bytes != KAFKA_DEFAULT_BYTES)
}

/// Binds every address of `host`, or all interfaces if `host` is empty.
///
/// # Errors
/// Returns a one-line message with the address and the cause.
pub(crate) fn bind_all(host: &str, port: u16, sizes: SocketSizes) -> Result<Bound, String> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        match bind_once(host, port, sizes) {
            // The port chosen for the first address may be in use on the second.
            Err(Failure::Address(_, Errno::ADDRINUSE)) if port == 0 && attempt < PORT_ATTEMPTS => {}
            Err(failure) => return Err(failure.text(host, port)),
            Ok(bound) => return Ok(bound),
        }
    }
}

/// Opens the port of a socket that was bound without a backlog.
///
/// # Errors
/// Like [`bind_all`], because another process may have taken the port meanwhile.
pub(crate) fn begin_listening(socket: &OwnedFd, backlog: i32) -> Result<(), String> {
    set_socket_reuseaddr(socket, true).and_then(|()| listen(socket, backlog)).map_err(|errno| {
        match getsockname(socket).and_then(SocketAddr::try_from) {
            Ok(address) => Failure::Address(address, errno).text("", address.port()),
            Err(_) => format!("cannot listen for clients: {errno}"),
        }
    })
}

enum Failure {
    Resolve(String),
    Address(SocketAddr, Errno),
}

impl Failure {
    fn text(self, host: &str, port: u16) -> String {
        match self {
            Failure::Resolve(why) => format!("cannot resolve the listener's host '{host}': {why}"),
            Failure::Address(address, Errno::ADDRINUSE) => {
                let owner = owner_of(address.port()).map(|process| format!(" by {process}")).unwrap_or_default();
                format!("cannot listen on {address}: port {port} is in use{owner}")
            }
            Failure::Address(address, Errno::ADDRNOTAVAIL) => {
                format!("cannot listen on {address}: this machine has no such address")
            }
            Failure::Address(address, e) => format!("cannot listen on {address}: {e}"),
        }
    }
}

fn bind_once(host: &str, port: u16, sizes: SocketSizes) -> Result<Bound, Failure> {
    let mut addresses = resolve(host, port).map_err(Failure::Resolve)?;
    let mut sockets = Vec::new();
    let mut actual = port;
    let mut unusable = None;
    let both_families = is_wildcard(host) || host == "::";
    for address in &mut addresses {
        address.set_port(actual);
        match open(*address, both_families, sizes) {
            Ok((socket, bound_port)) => {
                actual = bound_port;
                sockets.push(socket);
                // One socket on [::] also accepts IPv4.
                if both_families {
                    break;
                }
            }
            // `localhost` may resolve to an IPv6 address on a machine without IPv6.
            Err(e @ (Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT)) => unusable = Some(Failure::Address(*address, e)),
            Err(e) => return Err(Failure::Address(*address, e)),
        }
    }
    match unusable {
        Some(failure) if sockets.is_empty() => Err(failure),
        _ => Ok(Bound { sockets, port: actual }),
    }
}

/// As in Java, 0.0.0.0 includes IPv6.
fn is_wildcard(host: &str) -> bool {
    host.is_empty() || host == "0.0.0.0"
}

fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>, String> {
    if is_wildcard(host) {
        return Ok(vec![(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()]);
    }
    let mut found: Vec<SocketAddr> = (host, port).to_socket_addrs().map_err(|e| e.to_string())?.collect();
    // A hosts file often lists only one address family for localhost, but clients may try either.
    if host == "localhost" {
        found.push((Ipv4Addr::LOCALHOST, port).into());
        found.push((Ipv6Addr::LOCALHOST, port).into());
    }
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for address in found {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    if addresses.is_empty() { Err("no address".into()) } else { Ok(addresses) }
}

fn open(address: SocketAddr, both_families: bool, sizes: SocketSizes) -> Result<(OwnedFd, u16), Errno> {
    let family = if address.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    if address.is_ipv6() {
        set_ipv6_v6only(&socket, !both_families)?;
    }
    // Accepted connections inherit both sizes. The receive buffer must be set before the TCP window is negotiated.
    if let Some(bytes) = sizes.receive {
        set_socket_recv_buffer_size(&socket, bytes)?;
    }
    if let Some(bytes) = sizes.send {
        set_socket_send_buffer_size(&socket, bytes)?;
    }
    // If a socket binds with SO_REUSEADDR, others can bind the port too until it listens. So one that listens later
    // uses the option only if it must, because of an earlier process's connections.
    if sizes.backlog.is_some() || bind(&socket, &address).is_err() {
        set_socket_reuseaddr(&socket, true)?;
        bind(&socket, &address)?;
    }
    match sizes.backlog {
        Some(backlog) => listen(&socket, backlog)?,
        None => set_socket_reuseaddr(&socket, false)?,
    }
    let port = SocketAddr::try_from(getsockname(&socket)?).map_or(address.port(), |bound| bound.port());
    Ok((socket, port))
}

/// The process listening on a TCP port, as `pid 4211 (java)`. Finds only processes that this user may inspect.
fn owner_of(port: u16) -> Option<String> {
    let inodes: Vec<String> = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|table| std::fs::read_to_string(table).ok())
        .flat_map(|table| listening_inodes(&table, port))
        .collect();
    for process in std::fs::read_dir("/proc").ok()?.flatten() {
        let name = process.file_name();
        let Some(pid) = name.to_str().filter(|name| name.bytes().all(|b| b.is_ascii_digit())) else { continue };
        let Ok(files) = std::fs::read_dir(process.path().join("fd")) else { continue };
        for file in files.flatten() {
            let Ok(target) = std::fs::read_link(file.path()) else { continue };
            if inodes.iter().any(|inode| target == Path::new(&format!("socket:[{inode}]"))) {
                let command = std::fs::read_to_string(process.path().join("comm")).unwrap_or_default();
                return Some(format!("pid {pid} ({})", command.trim()));
            }
        }
    }
    None
}

fn listening_inodes(table: &str, port: u16) -> Vec<String> {
    let wanted = format!(":{port:04X}");
    let rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.len() > 9 && row[3] == "0A" && row[1].ends_with(&wanted))
        .map(|row| row[9].to_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    const SIZES: SocketSizes = SocketSizes { backlog: Some(8), receive: None, send: None };

    #[test]
    fn localhost_answers_on_both_families() {
        let bound = bind_all("localhost", 0, SIZES).unwrap();
        assert_ne!(bound.port, 0);
        TcpStream::connect(("127.0.0.1", bound.port)).unwrap();
        assert!(!bound.sockets.is_empty());
    }

    #[test]
    fn every_interface_is_one_socket() {
        for host in ["", "0.0.0.0"] {
            let bound = bind_all(host, 0, SIZES).unwrap();
            assert_eq!(bound.sockets.len(), 1);
            TcpStream::connect(("127.0.0.1", bound.port)).unwrap();
            let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
            assert_eq!(TcpStream::connect(("::1", bound.port)).is_ok(), has_ipv6);
        }
    }

    #[test]
    fn a_port_that_opens_later_is_reserved_or_named_when_it_is_lost() {
        let later = SocketSizes { backlog: None, ..SIZES };
        let bound = bind_all("127.0.0.1", 0, later).unwrap();
        let in_use = format!("port {} is in use", bound.port);
        for sizes in [SIZES, later] {
            assert!(bind_all("127.0.0.1", bound.port, sizes).unwrap_err().contains(&in_use));
        }
        set_socket_reuseaddr(&bound.sockets[0], true).unwrap();
        let _other = bind_all("127.0.0.1", bound.port, SIZES).unwrap();
        assert!(begin_listening(&bound.sockets[0], 8).unwrap_err().contains(&in_use));
    }

    #[test]
    fn a_taken_port_is_named_with_its_owner() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let why = bind_all("127.0.0.1", port, SIZES).unwrap_err();
        let expected =
            format!("cannot listen on 127.0.0.1:{port}: port {port} is in use by pid {} (", std::process::id());
        assert!(why.starts_with(&expected), "{why}");
        let why = bind_all("no-such-host.invalid", 0, SIZES).unwrap_err();
        assert!(why.starts_with("cannot resolve the listener's host 'no-such-host.invalid': "), "{why}");
        let why = bind_all("192.0.2.1", 0, SIZES).unwrap_err();
        assert!(why.ends_with("this machine has no such address"), "{why}");
    }
}
