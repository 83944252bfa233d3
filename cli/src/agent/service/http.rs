//! kqd's own pages, asked on its host: `http.listener` is for loopback.

use super::{Place, state};
use crate::agent::daemons;
use crate::failure::Failure;
use kq::config::BrokerSettings;
use std::io::{Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

/// The code of failures to read kqd's configuration.
pub const BAD_CONFIG: &str = "CONFIG";
/// kqd answers at once, or not at all.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// The settings in the configuration's file.
pub fn settings(place: &Place) -> Result<BrokerSettings, Failure> {
    let path = place.config();
    let wrong = |why: &dyn std::fmt::Display| {
        Failure::new(BAD_CONFIG, format!("{} cannot be used", path.display()))
            .because(why)
            .hint("`kq cluster apply` writes it anew")
    };
    let entries = kqd::input::read_properties(&path).map_err(|error| wrong(&error))?;
    let report = BrokerSettings::check(&entries, |_| true);
    report.settings.ok_or_else(|| wrong(&report.errors[0]))
}

/// A page's status and text; `None` while nobody answers.
pub fn get(address: &(String, u16), page: &str) -> Option<(u16, String)> {
    let mut stream = connect(&address.0, address.1)?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    write!(stream, "GET {page} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
    let mut said = String::new();
    stream.take(1 << 20).read_to_string(&mut said).ok()?;
    let (head, body) = said.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

/// Where the kqd that runs has its pages, if it has any: its configuration may say something new since it was started.
pub fn pages(place: &Place, settings: &BrokerSettings) -> Option<(String, u16)> {
    let running = state::standing(place).running.filter(|running| running.outdated.is_some());
    let ports = running.map(|running| daemons::ports(&PathBuf::from(format!("/proc/{}", running.pid))));
    let ports = ports.unwrap_or_default();
    let told = settings.http_listener.clone();
    if ports.is_empty() || told.as_ref().is_some_and(|(_, port)| ports.contains(port)) {
        return told;
    }
    let mut doors = ports.into_iter().map(|port| ("127.0.0.1".to_owned(), port));
    doors.find(|address| get(address, "/readyz").is_some())
}

/// A connection to a listener; `None` while there is none. One that hangs lets nobody in when its queue is full.
pub fn connect(host: &str, port: u16) -> Option<TcpStream> {
    let mut addresses = (host, port).to_socket_addrs().ok()?;
    addresses.find_map(|address| TcpStream::connect_timeout(&address, PATIENCE).ok())
}

/// Where a listener is reached from its own host.
pub fn local(host: &str) -> &str {
    if host.is_empty() || host == "0.0.0.0" || host == "::" { "127.0.0.1" } else { host }
}
