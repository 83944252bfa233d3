//! `process.roles`, and what each role needs: a controller its listener, a broker those of its clients, both of them a way
//! to the quorum.

use super::cluster::{Addresses, ClusterSettings};
use super::error::ConfigError;
use super::listener::{Listener, SecurityProtocol, is_loopback, split_host_port};
use super::setting::list;
use std::net::IpAddr;

const ROLES: &str = "process.roles";
const VOTERS: &str = "controller.quorum.voters";
const SERVERS: &str = "controller.quorum.bootstrap.servers";

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    /// It has partitions, and clients.
    pub broker: bool,
    /// It may lead the quorum.
    pub controller: bool,
}

impl Roles {
    /// Reads `process.roles`; nothing is both.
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

/// Where others reach the controller listener of a node that is not listed among the voters: what it advertises, else where
/// it listens. A server on this machine with its port is itself.
pub(super) fn own_address(addresses: &Addresses, servers: &[(String, u16)]) -> Option<(String, u16)> {
    let listener = addresses.controllers.first()?;
    let told = addresses.advertised_controllers.iter().find(|told| told.name == listener.name).unwrap_or(listener);
    let here = |(host, port): &&(String, u16)| *port == told.port && is_loopback(host);
    if let Some(server) = servers.iter().find(here) {
        return Some(server.clone());
    }
    let somewhere = told.host.is_empty() || told.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    (!somewhere && told.port != 0).then(|| (told.host.clone(), told.port))
}

impl ClusterSettings {
    /// Whether a node of these roles can be what it is to be.
    pub(super) fn check_roles<'v>(
        &self,
        raw: &impl Fn(&str) -> &'v str,
        node_id: i32,
        addresses: &Addresses,
    ) -> Result<(), ConfigError> {
        let listed = self.voters.iter().find(|voter| voter.id == node_id);
        let (listeners, names) = (raw("listeners"), raw("controller.listener.names"));
        if let Some(bad) = self.controller_listeners.iter().find(|l| l.protocol != SecurityProtocol::Plaintext) {
            let why = format!("{} asks for {}, which kq cannot speak yet", bad.name, bad.protocol.name());
            return Err(ConfigError::invalid("listeners", listeners, why)
                .hint("use PLAINTEXT on an address that only trusted machines reach"));
        }
        if !self.roles.controller {
            return self.check_broker_only(raw, node_id, addresses);
        }
        if !self.roles.broker
            && let Some(client) = addresses.listeners.first()
        {
            let why = format!("{} is for clients, and {ROLES} is controller", client.url());
            return Err(ConfigError::invalid("listeners", listeners, why)
                .hint(format!("keep only the listeners of controller.listener.names ({names})")));
        }
        if let Some(own) = listed {
            return self.check_listed(own, listeners, names, addresses);
        }
        if !self.voters.is_empty() {
            let why = format!(
                "node.id is {node_id}, which is not among the voters: every controller of a new cluster is one"
            );
            return Err(ConfigError::invalid(VOTERS, raw(VOTERS), why).hint(format!(
                "add {node_id}@host:port, the same line on every node, correct node.id, or write {ROLES}=broker"
            )));
        }
        if !self.bootstrap_servers.is_empty() && self.controller_address.is_none() {
            let name = list(names).next().unwrap_or("CONTROLLER");
            let port = addresses.controllers.first().map_or(9093, |listener: &Listener| listener.port);
            let why = "Other controllers could not reach this one: it does not say where it is";
            return Err(ConfigError::invalid("listeners", listeners, why).hint(format!(
                "write {name}://HOST:{port}, with the name or address by which they reach this machine, or {ROLES}=broker"
            )));
        }
        if !self.roles.broker && self.controller_listeners.is_empty() {
            return Err(ConfigError::invalid(ROLES, raw(ROLES), "Brokers could not find this controller").hint(
                format!("write {VOTERS}={node_id}@host:port, or {SERVERS}=host:port, the same line on every node"),
            ));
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
            let why = format!("{} is a controller's, and {ROLES} is broker", controller.url());
            return refuse("listeners", why).map_err(|e: ConfigError| e.hint("remove it"));
        }
        if self.voters.iter().any(|voter| voter.id == node_id) {
            let why = format!("node.id is {node_id}, which is among the voters, and {ROLES} is broker");
            return refuse(VOTERS, why).map_err(|e| e.hint("give this broker another node.id, or both roles"));
        }
        if self.voters.is_empty() && self.bootstrap_servers.is_empty() && self.zookeeper.is_none() {
            return refuse(ROLES, "A broker needs to know where the controllers are".into())
                .map_err(|e| e.hint(format!("write {VOTERS} or {SERVERS}, as on the controllers")));
        }
        self.check_what_others_are_told(node_id, addresses)
    }
}

#[cfg(test)]
mod tests;
