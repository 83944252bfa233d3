//! Compares what the hosts have observed.

use super::View;
use crate::agent::inspect::Firewall;
use crate::topology::{Endpoint, Node, Topology};
use kq_client::connection::host_port;
use std::fmt;
use std::net::IpAddr;

/// One host cannot reach another's endpoint.
#[derive(Debug)]
pub(crate) struct Problem<'a> {
    pub from: &'a Node,
    pub to: &'a Node,
    pub endpoint: &'a Endpoint,
    pub cause: Cause<'a>,
    /// The address of `to` that `from` most likely reaches, if `to` took part.
    pub right_address: Option<IpAddr>,
    pub firewall: Option<Firewall>,
}

#[derive(Debug)]
pub(crate) enum Cause<'a> {
    Unresolved,
    Loopback(IpAddr),
    /// The name leads to this address of another node.
    OtherNode(IpAddr, &'a Node),
    /// The connection fails, and the name leads to an address that the peer does not have. It may be translated.
    UnknownAddress(IpAddr, &'a str),
    /// The connection to the peer's own address fails.
    Closed(&'a str),
}

impl Problem<'_> {
    /// The reason why the connection has failed, unless the name alone is the problem.
    pub(crate) fn connection_error(&self) -> Option<&str> {
        match self.cause {
            Cause::UnknownAddress(_, reason) | Cause::Closed(reason) => Some(reason),
            Cause::Unresolved | Cause::Loopback(_) | Cause::OtherNode(..) => None,
        }
    }
}

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = &self.from.host;
        let to = &self.to.host;
        let name = &self.endpoint.name;
        let target = host_port(name, self.endpoint.port);
        match self.cause {
            Cause::Unresolved => write!(f, "{from} cannot resolve {name}"),
            Cause::Loopback(address) => write!(f, "on {from}, {name} leads to the loopback address {address}"),
            Cause::OtherNode(address, other) => {
                write!(f, "on {from}, {name} leads to {address}, which is {}", other.host)
            }
            Cause::UnknownAddress(address, reason) => {
                write!(f, "{from} cannot connect to {target} ({reason}), and {to} does not have the address {address}")
            }
            Cause::Closed(reason) => write!(f, "{from} cannot connect to {target} ({reason})"),
        }
    }
}

/// The problems of each host. A wrong name counts once, whatever its ports.
pub(crate) fn problems<'a>(topology: &'a Topology, views: &'a [View]) -> Vec<Problem<'a>> {
    let node = |id: i32| topology.nodes.iter().find(|node| node.id == id).expect("the views are of this topology");
    let mut found: Vec<Problem<'a>> = Vec::new();
    for view in views {
        let first = found.len();
        for (endpoint, error) in &view.endpoints {
            let peer = views.iter().find(|other| other.node_id == endpoint.node_id).map(|other| &other.network);
            let resolved = view.network.names.get(&endpoint.name).map(Vec::as_slice).unwrap_or_default();
            let is_peers = |address: &IpAddr| peer.is_some_and(|peer| peer.addresses.contains(address));
            // Any address will do on the peer's own machine, and behind a tunnel or a proxy with another port.
            let must_be_direct = endpoint.port == endpoint.bound_port
                && peer.is_none_or(|peer| peer.addresses != view.network.addresses);
            let misdirected =
                resolved.iter().filter(|address| must_be_direct && !is_peers(address)).find_map(|address| {
                    let owner = views.iter().find(|other| other.network.addresses.contains(address));
                    let other_node = owner.map(|owner| Cause::OtherNode(*address, node(owner.node_id)));
                    address.is_loopback().then_some(Cause::Loopback(*address)).or(other_node)
                });
            // A stopped kqd refuses connections too.
            let is_open = peer.is_some_and(|peer| peer.open_ports.contains(&endpoint.bound_port));
            let cause =
                match (resolved.first(), misdirected, error.as_ref().filter(|error| is_open || !error.is_refused)) {
                    (None, ..) => Cause::Unresolved,
                    (_, Some(cause), _) => cause,
                    (_, _, Some(error)) if resolved.iter().any(is_peers) => Cause::Closed(&error.reason),
                    (Some(address), _, Some(error)) => Cause::UnknownAddress(*address, &error.reason),
                    (_, None, None) => continue,
                };
            let problem = Problem {
                from: node(view.node_id),
                to: node(endpoint.node_id),
                endpoint,
                cause,
                right_address: peer.and_then(|peer| nearest(&peer.addresses, view, resolved.first())),
                firewall: peer.and_then(|peer| peer.firewall),
            };
            let is_name =
                |problem: &Problem<'_>| problem.connection_error().is_none() && problem.endpoint.name == endpoint.name;
            if !(is_name(&problem) && found[first..].iter().any(is_name)) {
                found.push(problem);
            }
        }
    }
    found
}

/// The address that shares the longest prefix with one of the viewer's. An address that both have, such as that of a
/// container bridge, comes last, and so does one of another family than the name's present address.
fn nearest<'a>(
    addresses: impl IntoIterator<Item = &'a IpAddr>,
    viewer: &View,
    present: Option<&IpAddr>,
) -> Option<IpAddr> {
    let shared_bits = |one: &IpAddr, other: &IpAddr| match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros(),
        _ => 0,
    };
    let own = &viewer.network.addresses;
    addresses.into_iter().copied().max_by_key(|address| {
        let has_family = address.is_ipv4() == present.is_none_or(IpAddr::is_ipv4);
        (!own.contains(address), has_family, own.iter().map(|other| shared_bits(address, other)).max())
    })
}
