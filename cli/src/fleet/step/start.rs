//! Step: start kqd.

use crate::agent::service::{FixOwnership, Ready, Stop};
use crate::agent::{AgentRequest, service};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::{Failure, Kind};
use std::time::Duration;

/// Starts kqd if it is not running, and waits until it is ready.
pub struct Start {
    /// Maximum time to wait.
    pub within: Duration,
}

impl Step for Start {
    fn title(&self) -> String {
        "Start kqd".to_owned()
    }

    fn check(&self, site: &mut HostContext<'_>) -> Result<(), Failure> {
        super::bind::check_bind(site)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let Some(running) = site.state()?.running else { return Ok(None) };
        // The run being resumed may have started kqd just now, so it may not be ready yet.
        site.call_interruptible(&Ready { place: site.deployment.clone(), within: self.within })?;
        let outdated = running.outdated.map(|why| format!("; {why}: `kq cluster restart --rolling`"));
        Ok(Some(format!("already running (pid {}){}", running.pid, outdated.unwrap_or_default())))
    }

    /// No node is ready until the quorum has a leader.
    fn needs_all_hosts(&self) -> bool {
        true
    }

    fn starts_kqd(&self) -> bool {
        true
    }

    fn dry_run(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.state()?.require_deployed(&site.deployment).map(|()| String::new())
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        start(site, self.within)
    }
}

/// Starts kqd and waits until it is ready. If it exits instead, the service is stopped so that it does not restart in a
/// loop.
pub(crate) fn start(site: &mut HostContext<'_>, within: Duration) -> Result<String, Failure> {
    let request = service::Start(site.deployment.clone());
    start_with(site, &request, within)
}

/// Like [`start`], with the agent request that starts kqd.
pub(crate) fn start_with(
    site: &mut HostContext<'_>,
    request: &impl AgentRequest,
    within: Duration,
) -> Result<String, Failure> {
    site.mark_down();
    // An ownership error in one directory need not prevent kqd from using the others.
    let handed_over = site.agent.call(&FixOwnership(site.deployment.clone()));
    site.agent.call(request)?;
    let ready = site.agent.call(&Ready { place: site.deployment.clone(), within });
    if ready.as_ref().is_err_and(|failure| failure.kind == Kind::Remote) {
        let stop = Stop {
            place: site.deployment.clone(),
            within: Duration::from_secs(5),
            force: true,
            gives_up_data: false,
            probe: false,
            returns: false,
        };
        // Ignore errors here: the startup failure is the one to report.
        let _ = site.agent.call(&stop);
    }
    let ready = ready.map_err(|failure| match handed_over {
        Err(unready) => failure.because(unready.message),
        Ok(_) if failure.causes.iter().chain([&failure.message]).any(|line| line.contains("Permission denied")) => {
            let deploy = format!("kq cluster deploy -N {}", site.node.host);
            failure.and_hint(&format!(
                "if a disk was replaced and is mounted, `{deploy}` gives its directory to kqd's user"
            ))
        }
        Ok(_) => failure,
    })?;
    site.mark_up();
    Ok(ready.running.map(|running| format!("pid {}", running.pid)).unwrap_or_default())
}
