//! Step: install the systemd unit. Hosts without systemd use kq's supervisor, which needs no setup.

use crate::agent::service::Install;
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;

/// Registers kqd with the host's service manager.
pub struct Service;

impl Step for Service {
    fn title(&self) -> String {
        "Set up the service".to_owned()
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        if !site.deployment.systemd {
            let missing = if site.agent.facts.systemd { "unit" } else { "systemd" };
            return Ok(Some(format!("no {missing}: kq supervises kqd")));
        }
        let due = site.agent.call(&Install { place: site.deployment.clone(), dry_run: true })?;
        Ok((!due).then(|| "the unit is up to date".to_owned()))
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.agent.call(&Install { place: site.deployment.clone(), dry_run: false })?;
        Ok("kqd.service".to_owned())
    }
}
