//! Step: remove the cluster from a host.

use crate::fleet::agent::service;
use crate::fleet::plan::{HostContext, Step};
use crate::output::failure::Failure;

/// Removes the releases, configuration, service, data and server logs.
pub struct Remove {
    /// Keep the data directories.
    pub keep_data: bool,
    /// Keep `server.log`.
    pub keep_logs: bool,
}

impl Step for Remove {
    fn title(&self) -> String {
        match self.keep_data {
            true => "Remove kqd, and leave the records".to_owned(),
            false => "Remove kqd and all records".to_owned(),
        }
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let (place, keep_data, keep_logs) = (site.deployment.clone(), self.keep_data, self.keep_logs);
        let left = site.agent.call(&service::Remove { place, keep_data, keep_logs })?;
        Ok(if left.is_empty() { String::new() } else { format!("kept {}", left.join(", ")) })
    }
}
