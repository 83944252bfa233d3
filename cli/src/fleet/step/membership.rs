//! Step: add a voter, remove a voter, or unregister a broker.

use crate::agent::membership::{ChangeMembership, MembershipChange};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Changes one node's membership. Runs on any host of the cluster.
pub(crate) struct Membership {
    pub node_id: i32,
    pub change: MembershipChange,
    pub within: Duration,
}

impl Membership {
    fn call(&self, host: &mut HostContext<'_>, dry_run: bool) -> Result<bool, Failure> {
        let Membership { node_id, change, within } = *self;
        let access = host.cluster.access(host.node);
        host.agent.call(&ChangeMembership { access, node_id, change, dry_run, within })
    }
}

impl Step for Membership {
    fn title(&self) -> String {
        let id = self.node_id;
        match self.change {
            MembershipChange::AddVoter => format!("Add node {id} to the voters"),
            MembershipChange::RemoveVoter => format!("Remove node {id} from the voters"),
            MembershipChange::Unregister => format!("Unregister broker {id}"),
        }
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok((!self.call(host, true)?).then(|| "already done".to_owned()))
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        self.call(host, false).map(|_| String::new())
    }
}
