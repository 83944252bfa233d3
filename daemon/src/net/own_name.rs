//! Warns if the name that this node advertises leads to a loopback address. Debian and Ubuntu put the hostname on
//! 127.0.1.1, and the clones of such a machine keep that line.

use kq::broker::Endpoint;
use kq_config::BrokerSettings;
use std::net::{IpAddr, ToSocketAddrs};

/// Resolves the names on a thread, because DNS may be down. `endpoints` has the advertised address of each listener.
pub(crate) fn warn_if_loopback(settings: &BrokerSettings, endpoints: &[Endpoint]) {
    let bound = settings.listeners.iter().chain(&settings.cluster.controller_listeners).map(|listener| &listener.host);
    // A single broker that listens on all interfaces works under any address of its name.
    let advertised = endpoints.iter().map(|endpoint| &endpoint.host).filter(|_| settings.cluster.is_cluster());
    let controller = settings.cluster.controller_address.iter().map(|(host, _)| host);
    let is_hostname = |name: &&String| !name.is_empty() && *name != "localhost" && name.parse::<IpAddr>().is_err();
    let names: std::collections::BTreeSet<String> =
        bound.chain(advertised).chain(controller).filter(is_hostname).cloned().collect();
    if !names.is_empty() {
        let _ = std::thread::Builder::new().spawn(move || names.iter().for_each(|name| check(name)));
    }
}

fn check(name: &str) {
    let mut addresses = (name, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip());
    if let Some(address) = addresses.find(|address| address.to_canonical().is_loopback()) {
        tracing::warn!(
            "this node's name {name} resolves to the loopback address {address}: other hosts cannot reach a listener \
             that is bound to it, or reach themselves if they have the same entry (hint: give {name} its real address \
             in /etc/hosts on every host)"
        );
    }
}
