//! Step: keep topics with few replicas writable when the default `min.insync.replicas` rises.

use crate::agent::rebalance::Pin;
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Sets the old minimum on the topics that have fewer than three replicas. Needs to run on only one host.
pub(crate) struct PinMinIsr {
    pub minimum: usize,
    pub within: Duration,
}

impl Step for PinMinIsr {
    fn title(&self) -> String {
        format!("Keep min.insync.replicas={} on topics with few replicas", self.minimum)
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let request = Pin { access: host.cluster.access(host.node), minimum: self.minimum, within: self.within };
        Ok(format!("set on {} topic(s)", host.agent.call(&request)?))
    }
}
