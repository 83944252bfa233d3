//! Client for kqd's HTTP endpoints. It runs on kqd's host because `http.listener` is meant for loopback.

use super::{Deployment, state};
use crate::fleet::agent::daemons;
use crate::output::failure::Failure;
use kq::config::BrokerSettings;
use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

/// Failure code for an unreadable or invalid kqd configuration.
pub const BAD_CONFIG: &str = "CONFIG";
/// Connect and read timeout. A healthy kqd responds immediately.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// Loads the settings from the deployed configuration file.
pub fn settings(place: &Deployment) -> Result<BrokerSettings, Failure> {
    let path = place.config();
    let wrong = |why: &dyn std::fmt::Display| {
        Failure::new(BAD_CONFIG, format!("cannot load {}", path.display()))
            .because(why)
            .hint("`kq cluster apply` rewrites the file")
    };
    let entries = kqd::input::read_properties(&path).map_err(|error| wrong(&error))?;
    let report = BrokerSettings::check(&entries, |_| true);
    report.settings.ok_or_else(|| wrong(&report.errors[0]))
}

/// Returns the status and body of a GET request, or `None` if there is no response.
pub fn get(address: &(String, u16), page: &str) -> Option<(u16, String)> {
    let mut stream = connect(&address.0, address.1)?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    write!(stream, "GET {page} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
    let mut said = String::new();
    stream.take(1 << 20).read_to_string(&mut said).ok()?;
    let (head, body) = said.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

/// The HTTP address of the running kqd, if any. The configuration may have changed since kqd started.
pub fn listener_address(place: &Deployment, settings: &BrokerSettings) -> Option<(String, u16)> {
    let running = state::service_status(place).running.filter(|running| running.outdated.is_some());
    let ports = running.map(|running| daemons::ports(&PathBuf::from(format!("/proc/{}", running.pid))));
    let ports = ports.unwrap_or_default();
    let told = settings.http_listener.clone();
    if ports.is_empty() || told.as_ref().is_some_and(|(_, port)| ports.contains(port)) {
        return told;
    }
    let mut doors = ports.into_iter().map(|port| ("127.0.0.1".to_owned(), port));
    doors.find(|address| get(address, "/readyz").is_some())
}

/// Connects to a listener, or returns `None`. A timeout is needed because a hung process with a full accept queue never
/// responds.
pub fn connect(host: &str, port: u16) -> Option<TcpStream> {
    let mut addresses = (host, port).to_socket_addrs().ok()?;
    addresses.find_map(|address| TcpStream::connect_timeout(&address, TIMEOUT).ok())
}

/// The address at which a listener is reachable from its own host.
pub fn local(host: &str) -> &str {
    if host.is_empty() || host == "0.0.0.0" || host == "::" { "127.0.0.1" } else { host }
}
