//! Step: enable or disable starting kqd at boot.

use crate::agent::service;
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;

/// Whether kqd should start at boot.
pub enum Boot {
    Enabled,
    Disabled,
}

impl Boot {
    fn ask(&self, site: &mut HostContext<'_>, dry_run: bool) -> Result<bool, Failure> {
        let wanted = matches!(self, Boot::Enabled);
        site.agent.call(&service::Boot { place: site.deployment.clone(), wanted, dry_run })
    }
}

impl Step for Boot {
    fn title(&self) -> String {
        match self {
            Boot::Enabled => "Start kqd with the host from now on".to_owned(),
            Boot::Disabled => "Start kqd with the host no more".to_owned(),
        }
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(self.ask(site, true)?.then(|| "already configured".to_owned()))
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        match self.ask(site, false)? {
            true => Ok(if site.deployment.systemd { "by systemd" } else { "by cron" }.to_owned()),
            false => Err(Failure::new("BOOT", "the host accepted the boot setting, but it did not take effect")),
        }
    }
}
