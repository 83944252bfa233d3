//! kqd runs and serves.

use crate::agent::service::{self, HandOver, Ready, Stop};
use crate::failure::{Failure, Kind};
use crate::plan::{Site, Step};
use std::time::Duration;

/// Starts kqd where it does not run, and waits until it serves.
pub struct Start {
    /// For so long, at most.
    pub within: Duration,
}

impl Step for Start {
    fn title(&self) -> String {
        "Start kqd".to_owned()
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let Some(running) = site.state()?.running else { return Ok(None) };
        // It may have been started a moment ago, by the run that this one continues.
        site.agent.ask(&Ready { place: site.place.clone(), within: self.within })?;
        let outdated = running.outdated.map(|why| format!("; {why}: `kq cluster restart --rolling`"));
        Ok(Some(format!("pid {} serves{}", running.pid, outdated.unwrap_or_default())))
    }

    /// Nobody serves before the quorum has a leader.
    fn together(&self) -> bool {
        true
    }

    fn rehearse(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        site.state()?.require_deployed(&site.place).map(|()| String::new())
    }

    fn apply(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        start(site, self.within)
    }
}

/// Starts kqd and waits until it serves. One that ended instead is not tried again and again behind the user's back.
pub fn start(site: &mut Site<'_>, within: Duration) -> Result<String, Failure> {
    // What is wrong with one folder need not keep kqd from the others.
    let handed_over = site.agent.ask(&HandOver(site.place.clone()));
    site.agent.ask(&service::Start(site.place.clone()))?;
    let ready = site.agent.ask(&Ready { place: site.place.clone(), within });
    if ready.as_ref().is_err_and(|failure| failure.kind == Kind::Remote) {
        let stop = Stop {
            place: site.place.clone(),
            within: Duration::from_secs(5),
            force: true,
            probe: false,
            returns: false,
        };
        // What matters is why it did not start.
        let _ = site.agent.ask(&stop);
    }
    let ready = ready.map_err(|failure| match handed_over {
        Err(unready) => failure.because(unready.message),
        Ok(_) => failure,
    });
    Ok(ready?.running.map(|running| format!("pid {}", running.pid)).unwrap_or_default())
}
