//! Step: stop kqd gracefully.

use crate::agent::service;
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// Stops kqd and waits for it to exit.
pub struct Stop {
    /// Maximum time to wait.
    pub within: Duration,
    /// Kill kqd if it does not stop in time.
    pub force: bool,
    /// See [`service::Stop::gives_up_data`].
    pub gives_up_data: bool,
    /// Skip a kqd that is already running this release.
    pub unless: Option<String>,
}

impl Step for Stop {
    fn title(&self) -> String {
        "Stop kqd".to_owned()
    }

    fn stops_kqd(&self) -> bool {
        true
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let release = state.running.as_ref().and_then(|running| running.release.as_ref());
        if let Some(release) = release.filter(|release| self.unless.as_ref() == Some(release)) {
            return Ok(Some(format!("already running {release}")));
        }
        Ok((state.running.is_none() && !state.kept && !state.restarting).then(|| "not running".to_owned()))
    }

    fn dry_run(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.planned.stopped = true;
        Ok(String::new())
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.mark_down();
        let deployment = site.deployment.clone();
        let within = self.within;
        let force = self.force;
        let outcome = site.agent.call(&service::Stop {
            place: deployment,
            within,
            force,
            gives_up_data: self.gives_up_data,
            probe: false,
            returns: false,
        })?;
        let detail = match outcome {
            service::StopOutcome::Clean => "stopped cleanly",
            service::StopOutcome::Unconfirmed => "stopped; the next start may run log recovery (see `kq logs`)",
            service::StopOutcome::Killed => "killed: the next start runs log recovery",
        };
        Ok(detail.to_owned())
    }
}
