//! A host's view of the network: its own addresses, the addresses of the nodes' names, and its open ports.

use super::ports;
use crate::agent::{AgentRequest, Link, daemons};
use crate::host::each;
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs};

/// Request: describe the host's network. [`super::ReleasePorts`] must follow.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InspectNetwork {
    pub names: BTreeSet<String>,
    /// Ports to listen on, so that other hosts can test them. Those of a running kqd are left alone.
    pub ports: Vec<u16>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HostNetwork {
    /// The addresses of the interfaces, without loopback and link-local ones.
    pub addresses: BTreeSet<IpAddr>,
    /// The addresses of each name. It has none if it does not resolve.
    pub names: BTreeMap<String, Vec<IpAddr>>,
    /// The ports on which kqd or the agent accepts connections.
    pub open_ports: BTreeSet<u16>,
    /// The requested ports that other processes use, each with its owner.
    pub taken: Vec<(u16, String)>,
    pub firewall: Option<Firewall>,
}

/// An active firewall whose commands kq knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Firewall {
    Firewalld,
    Ufw,
}

impl AgentRequest for InspectNetwork {
    const NAME: &'static str = "inspect-network";
    type Response = HostNetwork;

    fn handle(self, _: &mut Link) -> Result<HostNetwork, Failure> {
        let names = Vec::from_iter(self.names);
        let resolved = each(&names, 64, |name| {
            (name.as_str(), 0).to_socket_addrs().into_iter().flatten().map(|at| at.ip().to_canonical()).collect()
        });
        let running = daemons::kqd_processes();
        let mut open_ports: BTreeSet<u16> = running.iter().flat_map(|(_, dir)| daemons::ports(dir)).collect_set();
        let mut taken = Vec::new();
        for port in self.ports {
            if open_ports.contains(&port) {
                continue;
            }
            match ports::listen(port) {
                Ok(()) => drop(open_ports.insert(port)),
                Err(error) => match daemons::port_owner(port) {
                    Some(owner) => taken.push((port, owner)),
                    None if error.kind() != std::io::ErrorKind::AddrInUse => taken.push((port, error.to_string())),
                    // kqd reserves its client port until it is ready.
                    None if !running.is_empty() => {}
                    None => taken.push((port, "another user's process".to_owned())),
                },
            }
        }
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let addresses = own_addresses(&read("/proc/net/fib_trie"), &read("/proc/net/if_inet6"));
        Ok(HostNetwork {
            addresses,
            names: names.into_iter().zip(resolved).collect_map(),
            open_ports,
            taken,
            firewall: firewall(),
        })
    }
}

fn own_addresses(fib_trie: &str, if_inet6: &str) -> BTreeSet<IpAddr> {
    // An address is on the line before its route.
    let v4 = fib_trie.lines().zip(fib_trie.lines().skip(1)).filter(|(_, route)| route.trim() == "/32 host LOCAL");
    let v4 = v4.filter_map(|(line, _)| line.split_whitespace().last()?.parse().ok());
    let v6 = if_inet6.lines().filter_map(|line| u128::from_str_radix(line.split(' ').next()?, 16).ok());
    let v6 = v6.map(Ipv6Addr::from).filter(|address| !address.is_unicast_link_local()).map(IpAddr::V6);
    v4.chain(v6).filter(|address| !address.is_loopback()).collect_set()
}

fn firewall() -> Option<Firewall> {
    let mut processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    if processes.any(|process| fs::read(process.path().join("comm")).is_ok_and(|name| name == b"firewalld\n")) {
        return Some(Firewall::Firewalld);
    }
    let ufw = fs::read_to_string("/etc/ufw/ufw.conf").unwrap_or_default();
    ufw.lines().any(|line| line == "ENABLED=yes").then_some(Firewall::Ufw)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_other_hosts_can_use_count() {
        let v4 = "  |-- 10.0.0.0\n     /24 link UNICAST\n  |-- 10.0.0.7\n     /32 host LOCAL\n  |-- 127.0.0.1\n     /32 host LOCAL\n";
        let v6 =
            "fe800000000000000000000000000007 02 40 20 80 eth0\nfd000000000000000000000000000007 02 40 00 80 eth0\n";
        assert_eq!(Vec::from_iter(own_addresses(v4, v6).iter().map(IpAddr::to_string)), ["10.0.0.7", "fd00::7"]);
    }
}
