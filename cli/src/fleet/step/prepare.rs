//! Step: create the cluster's user and directories.

use crate::agent::service;
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;

/// Creates the user and directories that are missing.
pub struct Prepare;

impl Step for Prepare {
    fn title(&self) -> String {
        "Prepare user and folders".to_owned()
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let missing = site.agent.call(&service::Prepare { place: site.deployment.clone(), dry_run: true })?;
        Ok(missing.is_empty().then(|| "already present".to_owned()))
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let made = site.agent.call(&service::Prepare { place: site.deployment.clone(), dry_run: false })?;
        Ok(format!("set up {}", made.join(", ")))
    }
}
