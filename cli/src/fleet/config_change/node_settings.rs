//! Reads a node's settings from its host: the file, the running kqd and the dynamic configuration.

use crate::agent::service::{Configs, Deployment, ListOverrides, Overrides, ReadConfigs};
use crate::host::Agent;
use crate::topology::{Node, Role, Topology};
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Time limit for listing the dynamic overrides in passing. It is short, because the command may be the remedy for a
/// broker that hangs.
const OVERRIDES_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of one node.
#[derive(Default)]
pub struct NodeSettings {
    pub(super) configs: Configs,
    pub(super) overrides: Overrides,
}

impl NodeSettings {
    /// Reads everything except the dynamic overrides.
    ///
    /// # Errors
    /// The host does not respond.
    pub fn read(agent: &mut Agent, deployment: &Deployment) -> Result<NodeSettings, Failure> {
        Ok(NodeSettings { configs: agent.call(&ReadConfigs(deployment.clone()))?, overrides: Overrides::default() })
    }

    /// Adds the dynamic overrides, if the brokers list them promptly.
    pub fn list_overrides(&mut self, agent: &mut Agent, topology: &Topology, node: &Node) {
        if let Err(failure) = self.list_overrides_within(agent, topology, node, OVERRIDES_TIMEOUT) {
            tracing::debug!("{}: cannot check for dynamic overrides: {}", node.host, failure.message);
        }
    }

    pub(super) fn list_overrides_within(
        &mut self,
        agent: &mut Agent,
        topology: &Topology,
        node: &Node,
        within: Duration,
    ) -> Result<(), Failure> {
        if self.configs.in_effect.is_some() {
            let broker = node.is(Role::Broker).then_some(node.id);
            self.overrides = agent.call(&ListOverrides { access: topology.access(node), broker, within })?;
        }
        Ok(())
    }
}
