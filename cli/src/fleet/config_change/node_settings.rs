//! Reads a node's settings from its host: the file, the running kqd and the dynamic configuration.

use crate::agent::service::{Configs, Deployment, ListOverrides, Overrides, ReadConfigs};
use crate::host::{Agent, each, split_results};
use crate::plan::start_agent_read_only;
use crate::revision::RevisionArgs;
use crate::topology::{HostArgs, Node, Role, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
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

    /// Reads the settings of `nodes` for a command that has no flags for hosts. Warns of the hosts that do not respond.
    ///
    /// # Errors
    /// An ssh setting is invalid, or the topology file is outdated.
    pub fn read_all<'a>(
        reporter: &dyn Reporter,
        topology: &Topology,
        nodes: &[&'a Node],
    ) -> Result<Vec<(&'a Node, NodeSettings)>, Failure> {
        let hosts = HostArgs::default();
        hosts.ssh.resolve()?;
        RevisionArgs::default().check(reporter, topology, &hosts)?;
        let results = each(nodes, hosts.concurrency(), |node| -> Result<(&'a Node, NodeSettings), Failure> {
            let (mut agent, deployment) = start_agent_read_only(topology, node, hosts.connect_options())?;
            let mut settings = NodeSettings::read(&mut agent, &deployment)?;
            settings.list_overrides(&mut agent, topology, node);
            Ok((*node, settings))
        });
        let (all, failures) = split_results(results);
        for failure in failures {
            reporter.warn(&format!("a host's file is not compared: {}", failure.message_with_host()));
        }
        Ok(all)
    }

    /// Adds the dynamic overrides, if the brokers list them promptly.
    pub fn list_overrides(&mut self, agent: &mut Agent, topology: &Topology, node: &Node) {
        if let Err(failure) = self.list_overrides_within(agent, topology, node, OVERRIDES_TIMEOUT) {
            tracing::debug!("{}: cannot check for dynamic overrides: {}", node.host, failure.message);
        }
    }

    /// Whether kqd is deployed and stopped.
    pub(crate) fn awaits_start(&self) -> bool {
        self.configs.service.whole && self.configs.service.running.is_none()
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
