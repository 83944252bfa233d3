//! A proxy host for inter-broker traffic. It adds latency and occasionally resets connections.

use crate::host::{CONTROLLER_PORT, PORT};
use crate::net::{self, BRIDGE, address};
use crate::private::run;
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

static NEXT_PROXY_ID: AtomicU32 = AtomicU32::new(0);

/// The proxy host. Dropping it restores the direct routes between brokers.
pub struct Proxy {
    proxy: Child,
    netns: String,
    brokers: i32,
}

/// Routes inter-broker traffic through a transparent proxy on a separate host. The proxy replies from the address of
/// the destination broker.
///
/// # Errors
/// Fails if the machine lacks a required tool or permission.
pub fn start_proxy(brokers: i32, dir: &Path) -> Result<Proxy, String> {
    // Never reuse an address, because peers cache the previous proxy's for a while.
    let number = NEXT_PROXY_ID.fetch_add(1, Ordering::Relaxed);
    let netns = format!("between{number}");
    let port = format!("portx{number}");
    let own = format!("10.77.0.{}", 200 + number);
    let netns = netns.as_str();
    let port = port.as_str();
    let own = own.as_str();
    run("ip", &["netns", "add", netns])?;
    run("ip", &["link", "add", "name", port, "type", "veth", "peer", "name", "eth0", "netns", netns])?;
    run("ip", &["link", "set", "dev", port, "master", BRIDGE, "up"])?;
    run("ip", &["-n", netns, "addr", "add", &format!("{own}/24"), "dev", "eth0"])?;
    run("ip", &["-n", netns, "link", "set", "dev", "eth0", "up"])?;
    run("ip", &["-n", netns, "link", "set", "dev", "lo", "up"])?;
    // The brokers' addresses are local on this host. It must not answer ARP requests for them, and must accept packets
    // from them.
    for (name, value) in [("arp_ignore", 1), ("accept_local", 1), ("rp_filter", 0)] {
        for device in ["all", "eth0"] {
            let set = format!("echo {value} >/proc/sys/net/ipv4/conf/{device}/{name}");
            run("ip", &["netns", "exec", netns, "sh", "-c", &set])?;
        }
    }
    // Forwarded packets, and replies sent from a broker's address, must leave this host.
    run("ip", &["-n", netns, "rule", "add", "pref", "10", "lookup", "local"])?;
    run("ip", &["-n", netns, "rule", "add", "pref", "1", "fwmark", "7", "lookup", "main"])?;
    run("ip", &["-n", netns, "rule", "del", "pref", "0"])?;
    for id in 1..=brokers {
        let there = format!("{}/32", address(id));
        run("ip", &["-n", netns, "addr", "add", &there, "dev", "lo"])?;
        for other in (1..=brokers).filter(|other| *other != id) {
            run("ip", &["-n", &net::netns(other), "route", "add", &there, "via", own])?;
            let pair = ["iif", "lo", "from", &address(id), "to", &address(other)];
            run("ip", &[&["-n", netns, "rule", "add", "pref", "2"], &pair[..], &["lookup", "main"]].concat())?;
        }
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/hosts/proxy.py");
    let ports = [PORT.to_string(), CONTROLLER_PORT.to_string()];
    let mut command = Command::new("ip");
    command.env("PATH", crate::private::path()).args(["netns", "exec", netns, "python3", script, own]).args(&ports);
    command.args((1..=brokers).map(address)).stdin(Stdio::null());
    command.stderr(File::create(dir.join("proxy.log")).map_err(|error| error.to_string())?);
    let proxy = command.spawn().map_err(|error| format!("python3: {error}"))?;
    Ok(Proxy { proxy, netns: netns.to_owned(), brokers })
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.proxy.kill();
        let _ = self.proxy.wait();
        for id in 1..=self.brokers {
            for other in (1..=self.brokers).filter(|other| *other != id) {
                let _ = run("ip", &["-n", &net::netns(other), "route", "del", &format!("{}/32", address(id))]);
            }
        }
        let _ = run("ip", &["netns", "del", &self.netns]);
    }
}
