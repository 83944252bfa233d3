//! Step: select the release for the next start.

use crate::plan::{HostContext, Step};
use crate::sync;
use kq_cli_base::failure::Failure;

/// Activates a release that is already on the hosts.
pub struct Switch {
    pub version: String,
}

impl Step for Switch {
    fn title(&self) -> String {
        format!("Use release {}", self.version)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        Ok((state.release.as_ref() == Some(&self.version)).then(|| "in use".to_owned()))
    }

    fn dry_run(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.planned.release = Some(self.version.clone());
        Ok(String::new())
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let before = site.state()?.release;
        switch(site, &self.version)?;
        Ok(before.map(|before| format!("instead of {before}")).unwrap_or_default())
    }
}

/// Activates a release for the next start.
pub(crate) fn switch(site: &mut HostContext<'_>, version: &str) -> Result<(), Failure> {
    let question = sync::Switch { dir: site.deployment.deploy_dir.clone(), version: version.parse()? };
    site.agent.call(&question).map(drop)
}
