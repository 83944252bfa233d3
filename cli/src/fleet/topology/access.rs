//! The addresses and credentials with which an agent connects to the brokers and to ZooKeeper: those of a node.

use super::{Node, Role, Topology};
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, host_port};
use kq_config::{BrokerSettings, Entry, SecurityProtocol, provider};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// A node's configuration in an agent request. It may contain secrets, so its `Debug` output is empty.
#[derive(Clone, Serialize, Deserialize)]
pub struct NodeSettings(Vec<(String, String)>);

impl fmt::Debug for NodeSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeSettings").finish_non_exhaustive()
    }
}

impl NodeSettings {
    /// Parses the configuration, without reading any file that it names.
    ///
    /// # Errors
    /// It is invalid, which reading the topology rules out.
    pub fn load(&self) -> Result<BrokerSettings, Failure> {
        let loaded = BrokerSettings::load(&self.entries());
        loaded.map(|(settings, _)| settings).map_err(|error| Failure::usage(error.to_string()))
    }

    /// Replaces the references to config providers with this machine's files and this process's variables.
    ///
    /// # Errors
    /// A reference in a setting of the remote store cannot be resolved.
    pub(crate) fn resolve_providers(&self) -> Result<NodeSettings, Failure> {
        let mut entries = self.entries();
        let is_needed = |name: &str| name.starts_with("remote.") || name.starts_with("rsm.");
        match provider::resolve(&mut entries, &kq_connect::input::Process, is_needed).into_iter().next() {
            Some(error) => Err(Failure::usage(error.message)),
            None => Ok(NodeSettings(entries.into_iter().map(|entry| (entry.key, entry.value)).collect())),
        }
    }

    fn entries(&self) -> Vec<Entry> {
        self.0.iter().cloned().map(|(key, value)| Entry { line: 0, key, value }).collect()
    }
}

/// How an agent connects to the brokers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokerAccess {
    bootstrap: String,
    /// A broker whose inter-broker credentials apply. `None` for the plaintext client listener.
    credentials: Option<NodeSettings>,
}

impl BrokerAccess {
    /// Whether the agent may have to read files that belong to kqd's user.
    pub(crate) fn needs_credentials(&self) -> bool {
        self.credentials.is_some()
    }

    /// Creates a client on the host, without connecting.
    ///
    /// # Errors
    /// A store cannot be read.
    pub fn client(&self, timeout: Duration) -> Result<Kafka, Failure> {
        let kafka = Kafka::with_bootstrap(&self.bootstrap, timeout)?;
        let Some(broker) = &self.credentials else { return Ok(kafka) };
        kafka.with_security(broker.load()?.security.inter_broker)
    }
}

/// A name and port at which a node is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub node_id: i32,
    pub name: String,
    pub port: u16,
    /// The port that kqd listens on. It differs if the address is translated.
    pub bound_port: u16,
}

impl Topology {
    pub fn settings(&self, node: &Node) -> NodeSettings {
        NodeSettings(self.entries(node).into_iter().map(|entry| (entry.key, entry.value)).collect())
    }

    /// The access of the agent on `node`. If the client or the inter-broker listener is secured, it connects as a
    /// broker does, so no user's password has to be on a host.
    pub fn access(&self, node: &Node) -> BrokerAccess {
        let brokers = || self.nodes.iter().filter(|node| node.is(Role::Broker));
        let own = brokers().find(|broker| broker.id == node.id).or_else(|| brokers().next());
        let is_secured = |settings: &NodeSettings| {
            settings.load().is_ok_and(|settings| {
                let used = [0, settings.cluster.inter_broker_listener].map(|index| settings.listeners.get(index));
                used.into_iter().flatten().any(|listener| listener.protocol != SecurityProtocol::Plaintext)
            })
        };
        let credentials = own.map(|broker| self.settings(broker)).filter(is_secured);
        let bootstrap = match credentials {
            Some(_) => {
                let endpoints = brokers().filter_map(|broker| self.inter_broker_endpoint(broker));
                endpoints.map(|endpoint| host_port(&endpoint.name, endpoint.port)).collect::<Vec<_>>().join(",")
            }
            None => self.bootstrap(),
        };
        BrokerAccess { bootstrap, credentials }
    }

    /// Where the other nodes reach `node`, for each of its roles.
    pub(crate) fn peer_endpoints(&self, node: &Node) -> Vec<(Role, Endpoint)> {
        let voter = |port| Endpoint { node_id: node.id, name: node.address.clone(), port, bound_port: port };
        let endpoint = |role: &Role| match role {
            Role::Broker => Some((*role, self.inter_broker_endpoint(node)?)),
            Role::Controller => Some((*role, voter(node.quorum_port()?))),
        };
        node.roles.iter().filter_map(endpoint).collect()
    }

    fn inter_broker_endpoint(&self, broker: &Node) -> Option<Endpoint> {
        let settings = self.settings(broker).load().ok()?;
        let bound = settings.listeners.get(settings.cluster.inter_broker_listener)?;
        let advertised = settings.advertised_listeners.iter().find(|listener| listener.name == bound.name)?;
        let name = if advertised.host.is_empty() { &broker.address } else { &advertised.host };
        Some(Endpoint { node_id: broker.id, name: name.clone(), port: advertised.port, bound_port: bound.port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::security::MIGRATION_SECTION;
    use std::path::Path;

    #[test]
    fn an_agent_uses_the_inter_broker_listener_once_every_broker_has_it() {
        let plain = "nodes = [{ id = 1, host = \"a\", roles = [\"controller\"] }, { id = 2, host = \"b\" }]\n\
            [cluster]\nname = \"prod\"\n";
        for (section, bootstrap, needs_credentials) in
            [("", "b:9092", false), (MIGRATION_SECTION, "b:9092", false), ("[security]", "b:9094", true)]
        {
            let topology = Topology::read(Path::new("cluster.toml"), &format!("{plain}{section}")).unwrap();
            let access = topology.access(&topology.nodes[0]);
            assert_eq!((access.bootstrap.as_str(), access.needs_credentials()), (bootstrap, needs_credentials));
        }
    }
}
