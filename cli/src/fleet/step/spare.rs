//! Step: wait until the cluster can do without a rack.

use crate::agent::spare::{AwaitSpare, CheckSpare, Spared};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_cli_base::safety::Override;
use std::time::Duration;

/// Precedes the restart of several nodes at once. Needs to run on only one host.
pub(crate) struct SpareRack {
    pub rack: String,
    pub node_ids: Vec<i32>,
    /// Maximum time to wait.
    pub within: Duration,
    pub unchecked: Override<'static>,
}

impl SpareRack {
    fn request(&self, host: &HostContext<'_>) -> AwaitSpare {
        let subject = format!("rack {}", self.rack);
        AwaitSpare {
            access: host.cluster.access(host.node),
            node_ids: self.node_ids.clone(),
            subject,
            within: self.within,
        }
    }
}

impl Step for SpareRack {
    fn title(&self) -> String {
        format!("Check that the cluster can do without rack {}", self.rack)
    }

    /// A run that could never restart its last rack does not begin with the first.
    fn check(&self, host: &mut HostContext<'_>) -> Result<(), Failure> {
        host.call_interruptible(&CheckSpare(self.request(host)))?.enforce(&Silent, self.unchecked)
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn dry_run(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        self.apply(host)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        match host.call_interruptible(&self.request(host))? {
            Spared::Safely => Ok("safe to stop".to_owned()),
            Spared::WithoutPartitions(names) => Ok(format!("without another replica, {names} will be offline")),
            Spared::Unchecked(failure) if self.unchecked.is_given => {
                Ok(format!("not checked: {}", failure.causes.join("; ")))
            }
            Spared::Unchecked(failure) => Err(failure),
        }
    }
}
