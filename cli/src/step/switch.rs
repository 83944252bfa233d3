//! Which release the next start takes.

use crate::failure::Failure;
use crate::plan::{Site, Step};
use crate::sync;

/// Makes a release that is on the hosts the one in use.
pub struct Switch {
    /// Its version.
    pub version: String,
}

impl Step for Switch {
    fn title(&self) -> String {
        format!("Use release {}", self.version)
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        Ok((state.release.as_ref() == Some(&self.version)).then(|| "in use".to_owned()))
    }

    fn rehearse(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        site.planned.release = Some(self.version.clone());
        Ok(String::new())
    }

    fn apply(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        let before = site.state()?.release;
        switch(site, &self.version)?;
        Ok(before.map(|before| format!("instead of {before}")).unwrap_or_default())
    }
}

/// Lets the next start take this release.
pub fn switch(site: &mut Site<'_>, version: &str) -> Result<(), Failure> {
    let question = sync::Switch { dir: site.place.deploy_dir.clone(), version: version.parse()? };
    site.agent.ask(&question).map(drop)
}
