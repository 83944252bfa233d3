//! What to do about problems between hosts.

use super::problems::{Cause, Problem};
use crate::agent::inspect::Firewall;
use kq_base::collections::CollectSet;
use kq_cli_base::shell::quoted;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// One step for each wrong name, and one for each kind of firewall.
pub(crate) fn advice(problems: &[&Problem<'_>]) -> String {
    let mut entries: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    let mut addresses: BTreeSet<String> = BTreeSet::new();
    let mut firewalls: BTreeMap<Option<Firewall>, (BTreeSet<&str>, BTreeSet<u16>)> = BTreeMap::new();
    for problem in problems {
        let name = &problem.endpoint.name;
        let host = problem.to.host.as_str();
        let right = problem.right_address.map_or_else(|| "ADDRESS".to_owned(), |address| address.to_string());
        if let Cause::Closed(_) = problem.cause {
            let (hosts, ports) = firewalls.entry(problem.firewall).or_default();
            hosts.insert(host);
            // Clients would meet the same firewall.
            ports.extend(problem.to.ports().map(|(_, port)| port).chain([problem.endpoint.bound_port]));
        } else if name.parse::<IpAddr>().is_ok() {
            addresses.insert(format!("address = \"{right}\" for {host}"));
        } else {
            entries.entry(format!("`{right} {name}`")).or_default().insert(&problem.from.host);
        }
    }
    let mut steps: Vec<String> = Vec::new();
    if !entries.is_empty() {
        let hosts = join(entries.values().flatten().collect_set(), ", ");
        let names = if entries.len() == 1 { "that name" } else { "those names" };
        steps.push(format!(
            "in /etc/hosts on {hosts}, write {} and remove {names} from all other lines, or correct DNS",
            join(entries.keys(), ", ")
        ));
    }
    if !addresses.is_empty() {
        steps.push(format!("in the topology, set {}, and run `kq dist`", join(addresses, ", ")));
    }
    if problems.iter().any(|problem| matches!(problem.cause, Cause::UnknownAddress(..))) {
        steps.push(
            "if the old address is translated to the host (NAT), open the port in the firewall instead".to_owned(),
        );
    }
    steps.extend(firewalls.into_iter().map(|(firewall, (hosts, ports))| open_ports(firewall, &hosts, &ports)));
    steps.join("; ")
}

fn open_ports(firewall: Option<Firewall>, hosts: &BTreeSet<&str>, ports: &BTreeSet<u16>) -> String {
    let command = match firewall {
        Some(Firewall::Firewalld) => {
            let flags = join(ports.iter().map(|port| format!("--add-port={port}/tcp")), " ");
            format!("firewall-cmd {flags} && firewall-cmd --permanent {flags}")
        }
        Some(Firewall::Ufw) => format!("ufw allow {}/tcp", join(ports, ",")),
        None => {
            let ports = join(ports, ", ");
            let hosts = join(hosts, ", ");
            return format!("open the TCP ports {ports} in the firewall or security group of {hosts}");
        }
    };
    format!("open the ports in the firewall: `kq xcall -N {} --sudo {}`", quoted(&join(hosts, ",")), quoted(&command))
}

fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}
