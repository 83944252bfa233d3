//! Step: wait until the cluster is healthy.

use crate::agent::health::Health;
use crate::plan::{HostContext, Step};
use crate::topology::Role;
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Waits until all brokers are registered and all partitions are fully replicated. Needs to run on only one host.
pub struct Healthy {
    /// Maximum time to wait.
    pub within: Duration,
}

impl Step for Healthy {
    fn title(&self) -> String {
        "Wait until the cluster is healthy".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let brokers: Vec<i32> = site.cluster.nodes.iter().filter(|n| n.is(Role::Broker)).map(|n| n.id).collect();
        let count = brokers.len();
        let question = Health { access: site.cluster.access(site.node), brokers, within: self.within };
        let health = site.call_interruptible(&question)?.health;
        let role = if site.cluster.zookeeper().is_some() { "is the controller" } else { "leads the quorum" };
        let controller = health.controller.map(|id| format!(", node {id} {role}")).unwrap_or_default();
        Ok(format!("{count} brokers, {} partitions in sync{controller}", health.partitions))
    }
}
