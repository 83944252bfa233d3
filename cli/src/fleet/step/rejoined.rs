//! Step: wait until nodes have their replicas and votes back.

use crate::agent::rejoin::AwaitRejoin;
use crate::plan::{HostContext, Step};
use crate::topology::Role;
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Waits for some nodes only, so other brokers may be down. Needs to run on only one host.
pub(crate) struct Rejoined {
    pub node_ids: Vec<i32>,
    /// Maximum time to wait.
    pub within: Duration,
}

impl Step for Rejoined {
    fn title(&self) -> String {
        "Wait until the nodes have caught up".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let cluster = host.cluster;
        let with_role = |role: Role| -> Vec<i32> {
            let nodes = cluster.nodes.iter().filter(|node| self.node_ids.contains(&node.id) && node.is(role));
            nodes.map(|node| node.id).collect()
        };
        let brokers = with_role(Role::Broker);
        let controllers = with_role(Role::Controller);
        let request = AwaitRejoin { access: cluster.access(host.node), brokers, controllers, within: self.within };
        let remaining = host.call_interruptible(&request)?;
        let mut details = vec!["in sync".to_owned()];
        if remaining.leaderless > 0 {
            details.push(format!("partitions without a leader: {} (see `kq topic describe`)", remaining.leaderless));
        }
        if remaining.out_of_sync > 0 {
            details.push(format!("out-of-sync replicas on other brokers: {}", remaining.out_of_sync));
        }
        for id in remaining.non_voters {
            details.push(format!("controller {id} does not vote yet (see `kq quorum status`)"));
        }
        details.extend(remaining.lost_replicas);
        Ok(details.join("; "))
    }
}
