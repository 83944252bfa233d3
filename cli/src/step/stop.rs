//! kqd is down, cleanly.

use crate::agent::service::{self};
use crate::failure::Failure;
use crate::plan::{Site, Step};
use std::time::Duration;

/// Stops kqd and waits for its end.
pub struct Stop {
    /// For so long, at most.
    pub within: Duration,
    /// Kill it then.
    pub force: bool,
    /// One that runs this release already goes on.
    pub unless: Option<String>,
}

impl Step for Stop {
    fn title(&self) -> String {
        "Stop kqd".to_owned()
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let release = state.running.as_ref().and_then(|running| running.release.as_ref());
        if let Some(release) = release.filter(|release| self.unless.as_ref() == Some(release)) {
            return Ok(Some(format!("it runs {release}")));
        }
        Ok((state.running.is_none() && !state.kept && !state.restarting).then(|| "it does not run".to_owned()))
    }

    fn rehearse(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        site.planned.stopped = true;
        Ok(String::new())
    }

    fn apply(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        let (place, within, force) = (site.place.clone(), self.within, self.force);
        let killed = site.agent.ask(&service::Stop { place, within, force, probe: false, returns: false })?;
        Ok(if killed { "killed: its next start checks the logs" } else { "stopped cleanly" }.to_owned())
    }
}
