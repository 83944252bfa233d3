//! `process.roles` and the requirements of each role. A controller needs a controller listener, a broker needs client
//! listeners, and both need to locate the quorum.

use super::broker::addresses_of;
use super::cluster::{Addresses, ClusterSettings};
use super::error::ConfigError;
use super::key::declared;
use super::listener::{Listener, is_loopback, split_host_port};
use super::parse::Entry;
use super::setting::list;
use super::values::Values;
use std::net::IpAddr;

const ADVERTISED: &str = declared!(Broker, "advertised.listeners");
const ROLES: &str = declared!(Broker, "process.roles");
const VOTERS: &str = declared!(Broker, "controller.quorum.voters");
const SERVERS: &str = declared!(Broker, "controller.quorum.bootstrap.servers");

/// The roles of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    /// The node hosts partitions and serves clients.
    pub broker: bool,
    /// The node can lead the metadata quorum.
    pub controller: bool,
}

impl Roles {
    /// Parses `process.roles`. An empty value means both roles.
    pub(super) fn read(text: &str) -> Roles {
        let has = |role: &str| list(text).next().is_none() || list(text).any(|one| one == role);
        Roles { broker: has("broker"), controller: has("controller") }
    }
}

/// Reads `controller.quorum.bootstrap.servers`.
pub(super) fn bootstrap_servers(text: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    let server = |item: &str| {
        let address = split_host_port(item).filter(|(host, port)| !host.is_empty() && *port != 0);
        address.ok_or_else(|| {
            ConfigError::invalid(SERVERS, item, "Expected host:port").hint("write host1:9093,host2:9093")
        })
    };
    list(text).filter(|item| !item.is_empty()).map(server).collect()
}

/// The controller address of a node that is not listed as a voter: its advertised address, or else its bound address. A
/// loopback bootstrap server with the same port is taken to be this node.
pub(super) fn own_address(addresses: &Addresses, servers: &[(String, u16)]) -> Option<(String, u16)> {
    let advertised = advertised_controller(addresses)?;
    let is_local = |(host, port): &&(String, u16)| *port == advertised.port && is_loopback(host);
    if let Some(server) = servers.iter().find(is_local) {
        return Some(server.clone());
    }
    let is_wildcard =
        advertised.host.is_empty() || advertised.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    (!is_wildcard && advertised.port != 0).then(|| (advertised.host.clone(), advertised.port))
}

/// The first controller listener, as it is advertised.
fn advertised_controller(addresses: &Addresses) -> Option<&Listener> {
    let listener = addresses.controllers.first()?;
    let advertised = addresses.advertised_controllers.iter().find(|advertised| advertised.name == listener.name);
    Some(advertised.unwrap_or(listener))
}

/// Adds the controller listener to `advertised.listeners` under the machine's hostname, if no setting gives this
/// controller an address. Kafka has the same default. Invalid entries are left for the check of the configuration.
pub fn advertise_hostname(entries: &mut Vec<Entry>, hostname: &str) {
    let mut values = Values::default();
    for entry in entries.iter() {
        values.insert(entry.key.as_str(), entry.value.trim());
    }
    let Some(listener) = controller_without_host(&values) else { return };

    let prefix = format!("{}://", listener.name);
    let url = Listener { host: hostname.to_owned(), ..listener }.url();
    let mut urls: Vec<&str> = list(values.get(ADVERTISED).unwrap_or_default()).collect();
    urls.retain(|other| !other.is_empty() && !other.to_ascii_uppercase().starts_with(&prefix));
    urls.push(&url);
    let value = urls.join(",");

    if let Some(entry) = entries.iter_mut().rfind(|entry| entry.key == ADVERTISED) {
        entry.value = value;
        return;
    }
    let line = entries.iter().rfind(|entry| entry.key == declared!(Broker, "listeners")).map_or(0, |entry| entry.line);
    entries.push(Entry { line, key: ADVERTISED.to_owned(), value });
}

/// The controller listener, if the node must send its address to the bootstrap servers and does not know its host.
fn controller_without_host(values: &Values) -> Option<Listener> {
    let servers = bootstrap_servers(values.get(SERVERS)?).ok()?;
    let has_voters = values.get(VOTERS).is_some_and(|voters| !voters.is_empty());
    let addresses = addresses_of(values).ok()?;
    if servers.is_empty() || has_voters || own_address(&addresses, &servers).is_some() {
        return None;
    }
    advertised_controller(&addresses).cloned()
}

impl ClusterSettings {
    /// Checks that the listeners and quorum settings fit the node's roles.
    pub(super) fn check_roles<'v>(
        &self,
        raw: &impl Fn(&str) -> &'v str,
        node_id: i32,
        addresses: &Addresses,
    ) -> Result<(), ConfigError> {
        let listed = self.voters.iter().find(|voter| voter.id == node_id);
        let listeners = raw(declared!(Broker, "listeners"));
        let names = raw(declared!(Broker, "controller.listener.names"));
        if !self.roles.controller {
            return self.check_broker_only(raw, node_id, addresses);
        }
        if !self.roles.broker
            && let Some(client) = addresses.listeners.first()
        {
            let why = format!("{} is a client listener, but {ROLES} is controller", client.url());
            return Err(ConfigError::invalid(declared!(Broker, "listeners"), listeners, why)
                .hint(format!("keep only the listeners of controller.listener.names ({names})")));
        }
        if let Some(own) = listed {
            return self.check_voter_address(own, listeners, names, addresses);
        }
        if !self.voters.is_empty() {
            let why = format!(
                "node.id is {node_id}, which is not among the voters: every controller of a new cluster must be a \
                 voter"
            );
            return Err(ConfigError::invalid(VOTERS, raw(VOTERS), why).hint(format!(
                "add {node_id}@host:port to this setting on every node, correct node.id, or set {ROLES}=broker"
            )));
        }
        if !self.bootstrap_servers.is_empty() && self.controller_address.is_none() {
            let name = list(names).next().unwrap_or("CONTROLLER");
            let port = addresses.controllers.first().map_or(9093, |listener: &Listener| listener.port);
            let why = "Other controllers cannot reach this node because its controller address is unknown";
            return Err(ConfigError::invalid(declared!(Broker, "listeners"), listeners, why).hint(format!(
                "write {name}://HOST:{port} with a hostname or address that they can reach, or set {ROLES}=broker"
            )));
        }
        if !self.roles.broker && self.controller_listeners.is_empty() {
            return Err(ConfigError::invalid(ROLES, raw(ROLES), "Brokers cannot find this controller").hint(format!(
                "set {VOTERS}={node_id}@host:port or {SERVERS}=host:port, with the same value on every node"
            )));
        }
        Ok(())
    }

    fn check_broker_only<'v>(
        &self,
        raw: &impl Fn(&str) -> &'v str,
        node_id: i32,
        addresses: &Addresses,
    ) -> Result<(), ConfigError> {
        let refuse = |name: &str, why: String| Err(ConfigError::invalid(name, raw(name), why));
        if let Some(controller) = addresses.controllers.first() {
            let why = format!("{} is a controller listener, but {ROLES} is broker", controller.url());
            return refuse(declared!(Broker, "listeners"), why).map_err(|e: ConfigError| e.hint("remove it"));
        }
        if self.voters.iter().any(|voter| voter.id == node_id) {
            let why = format!("node.id is {node_id}, which is among the voters, but {ROLES} is broker");
            return refuse(VOTERS, why).map_err(|e| e.hint("give this broker another node.id, or both roles"));
        }
        if self.voters.is_empty() && self.bootstrap_servers.is_empty() && self.zookeeper.is_none() {
            return refuse(ROLES, "A broker needs the addresses of the controllers".into())
                .map_err(|e| e.hint(format!("set {VOTERS} or {SERVERS} to the same value as on the controllers")));
        }
        self.check_inter_broker_address(node_id, addresses)
    }
}

#[cfg(test)]
mod tests;
