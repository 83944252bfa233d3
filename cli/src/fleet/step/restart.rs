//! Step: restart kqd. In a rolling restart, a broker is stopped only when that is safe, and the next one only after it
//! has caught up.

use super::hook::Hooks;
use super::start::start;
use super::switch::switch;
use crate::agent::health::Health;
use crate::agent::inspect::TryConnect;
use crate::agent::maintenance::MarkMaintenance;
use crate::agent::service::{BAD_CONFIG, Deployment, LastLines, Probe, Ready, Running, Stop};
use crate::plan::{HostContext, Step};
use crate::release::Version;
use crate::release_change::check_rolling;
use crate::topology::{Node, Role};
use kq_cli_base::failure::{Failure, Kind, PROBE_FAILED};
use kq_cli_base::wait::Wait;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Selects the nodes to restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestartPolicy {
    /// Nodes that have not been restarted since the run began.
    Once,
    /// Nodes whose deployed configuration, release or user differs from the running process.
    Outdated,
    /// Nodes that are not running the release, including stopped ones.
    OtherRelease,
}

/// What a wait does if the run is interrupted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnInterrupt {
    /// End the step: it has not changed anything yet.
    Stop,
    /// Keep waiting: the host's restart has begun.
    Finish,
}

/// Prefix of the step's title. The suffix depends on the order of the hosts.
const TITLE: &str = "Restart kqd";
/// Interval between checks for a controller majority.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to retry the probe of a broker that is not ready, and to wait for controllers that may be starting.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The time that an operator has to mend a failed restart before self-healing replaces the broker's replicas.
const MAINTENANCE_MARGIN: Duration = Duration::from_secs(30 * 60);
/// Number of server log lines shown if the broker fails to start.
const LINES: usize = 20;

/// Restarts kqd.
pub struct Restart {
    pub when: RestartPolicy,
    /// Run the pre-restart and post-restart probes.
    pub probes: bool,
    /// The release to activate while kqd is stopped.
    pub release: Option<String>,
    /// Timeout for the stop, the start and each probe.
    pub within: Duration,
    /// Kill kqd if it does not stop in time.
    pub force: bool,
    /// The position in a rolling restart, such as `1/3`, for the title.
    pub position: Option<String>,
    pub hooks: Hooks,
}

impl Restart {
    fn is_due(&self, site: &HostContext<'_>, running: &Running) -> bool {
        match self.when {
            _ if self.release.is_some() && running.release != self.release => true,
            RestartPolicy::Once => running.uptime_ms >= site.run_age_ms(),
            RestartPolicy::Outdated => running.outdated.is_some(),
            RestartPolicy::OtherRelease => false,
        }
    }

    /// Whether this run restarted the node but was interrupted before running the post-hook.
    fn owes_hook(&self, site: &HostContext<'_>, running: &Running) -> bool {
        let is_new = running.uptime_ms < site.run_age_ms();
        self.hooks.has_after() && site.resumed && is_new && !site.completed_earlier(TITLE)
    }

    /// Only brokers have replicas that must catch up.
    fn uses_probes(&self, node: &Node) -> bool {
        self.probes && node.is(Role::Broker)
    }

    /// Returns the probe's report, or `None` if the node is not probed.
    fn probe(
        &self,
        site: &mut HostContext<'_>,
        probe: fn(&Deployment, Duration) -> Probe,
        on_interrupt: OnInterrupt,
    ) -> Result<Option<Value>, Failure> {
        if !self.uses_probes(site.node) {
            return Ok(None);
        }
        let request = probe(&site.deployment, self.within);
        match on_interrupt {
            OnInterrupt::Stop => site.call_interruptible(&request).map(Some),
            OnInterrupt::Finish => site.agent.call(&request).map(Some),
        }
    }

    /// Waits until the other controllers that are reachable from this host form a majority without this node.
    fn wait_for_quorum(&self, site: &mut HostContext<'_>, on_interrupt: OnInterrupt) -> Result<(), Failure> {
        let is_other = |node: &&Node| node.is(Role::Controller) && node.id != site.node.id;
        let others = site.cluster.nodes.iter().filter(is_other);
        let endpoints: Vec<(String, u16)> = others.map(|node| (node.address.clone(), node.voter_port())).collect();
        if !self.probes || !site.node.is(Role::Controller) || endpoints.is_empty() {
            return Ok(());
        }
        let all = endpoints.len() + 1;
        let wait = Wait::every(POLL_INTERVAL).within(self.within.max(GRACE_PERIOD));
        loop {
            let there =
                site.agent.call(&TryConnect(endpoints.clone()))?.iter().filter(|closed| closed.is_none()).count();
            // Also proceed if all others are up, since no more can be started, or if there is no majority to lose.
            if there > all / 2 || there == all - 1 || (there < all / 2 && wait.elapsed() > GRACE_PERIOD) {
                return Ok(());
            }
            if wait.is_expired() {
                let message =
                    format!("stopping this node would leave {there} of {all} controllers, which is not a majority");
                let failure = Failure { kind: Kind::TimedOut, ..Failure::new(PROBE_FAILED, message) };
                return Err(failure.hint("`kq cluster status` shows which controllers are down; start them first"));
            }
            if on_interrupt == OnInterrupt::Stop {
                site.check_interrupt()?;
            }
            wait.pause();
        }
    }

    /// Waits until the node is safe to stop. A broker that is not ready, for example after a failed upgrade, is not
    /// waited for, because its probe may never succeed. Returns the report of a probe that can be repeated.
    fn probe_before(&self, site: &mut HostContext<'_>, on_interrupt: OnInterrupt) -> Result<Option<Value>, Failure> {
        // A broker's probe already covers the voters that are also brokers.
        let is_other = |node: &&Node| node.is(Role::Controller) && node.id != site.node.id;
        let probe_covers_voters =
            site.node.is(Role::Broker) && site.cluster.nodes.iter().filter(is_other).all(|n| n.is(Role::Broker));
        let question = Ready { place: site.deployment.clone(), within: Duration::ZERO };
        let mut report = None;
        match site.agent.call(&question) {
            Ok(_) => {
                report = self.probe(site, Probe::before, on_interrupt)?;
                if probe_covers_voters {
                    return Ok(report);
                }
            }
            // kqd would not start again with this configuration.
            Err(failure) if failure.code == BAD_CONFIG => return Err(failure),
            Err(_) => self.probe_unready(site, on_interrupt)?,
        }
        self.wait_for_quorum(site, on_interrupt).map(|()| report)
    }

    /// A broker that fails its readiness check may still lead. Its probe counts for as long as the cluster lists it as active.
    fn probe_unready(&self, site: &mut HostContext<'_>, on_interrupt: OnInterrupt) -> Result<(), Failure> {
        let short = |deployment: &Deployment, within: Duration| Probe::before(deployment, within.min(GRACE_PERIOD));
        let began = Instant::now();
        while let Err(failure) = self.probe(site, short, OnInterrupt::Finish) {
            let health = Health { access: site.cluster.access(site.node), brokers: Vec::new(), within: Duration::ZERO };
            if !site.agent.call(&health).is_ok_and(|report| report.is_active(site.node.id)) {
                site.report("not serving clients");
                break;
            }
            if failure.kind != Kind::TimedOut || began.elapsed() > self.within {
                return Err(failure);
            }
            if on_interrupt == OnInterrupt::Stop {
                site.check_interrupt()?;
            }
        }
        Ok(())
    }

    /// The release may have been deployed by an earlier run.
    fn check_release(&self, site: &mut HostContext<'_>) -> Result<(), Failure> {
        if self.needs_all_hosts() || site.cluster.nodes.len() == 1 {
            return Ok(());
        }
        let state = site.state()?;
        let version = |name: Option<String>| name?.parse::<Version>().ok();
        let running = version(state.running.and_then(|running| running.release));
        match running.zip(version(self.release.clone().or(state.release))) {
            Some((running, next)) => check_rolling(&site.node.host, &running, &next),
            None => Ok(()),
        }
    }

    /// Waits until the running kqd is safe to stop, runs the pre-hook and stops kqd.
    pub(super) fn stop(&self, site: &mut HostContext<'_>) -> Result<(), Failure> {
        self.check_release(site)?;
        let mut report = self.probe_before(site, OnInterrupt::Stop)?;
        site.check_interrupt()?;
        if self.hooks.has_before() {
            self.hooks.before(site)?;
            // The hook may have taken a long time. Only the post-hook undoes its work, so the restart must finish.
            report = self.probe_before(site, OnInterrupt::Finish)?;
        }
        // If kq was suspended, another run may have taken the lock.
        site.check_lock()?;
        site.mark_down();
        site.report(&stop_message(report.as_ref()));
        let probe = report.is_some();
        let deployment = site.deployment.clone();
        let within = self.within;
        let force = self.force;
        site.agent
            .call(&Stop { place: deployment, within, force, gives_up_data: false, probe, returns: true })
            .map(drop)
    }
}

impl Step for Restart {
    fn title(&self) -> String {
        let release = self.release.as_ref().map(|release| format!(" with release {release}")).unwrap_or_default();
        let deployment = self.position.as_ref().map(|deployment| format!(" ({deployment})")).unwrap_or_default();
        format!("{TITLE}{release}{deployment}")
    }

    fn check(&self, site: &mut HostContext<'_>) -> Result<(), Failure> {
        super::bind::check_bind(site)
    }

    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let Some(running) = state.running else {
            // kqd was stopped deliberately, unless a run was interrupted between stopping and starting it.
            let leave = self.when == RestartPolicy::Outdated && !site.resumed && !state.restarting;
            return Ok(leave.then(|| "not running; left stopped".to_owned()));
        };
        let is_in_place = self.release.is_none() || self.release == state.release;
        if self.is_due(site, &running) || self.owes_hook(site, &running) || !is_in_place {
            return Ok(None);
        }
        self.probe(site, Probe::after, OnInterrupt::Stop)?;
        Ok(Some(match self.when {
            RestartPolicy::Once => format!("already restarted (pid {})", running.pid),
            RestartPolicy::Outdated => "no restart needed".to_owned(),
            RestartPolicy::OtherRelease => format!("already running this release (pid {})", running.pid),
        }))
    }

    /// When all nodes restart at once, the cluster has no controller until enough of them are back.
    fn needs_all_hosts(&self) -> bool {
        !self.probes && self.position.is_none()
    }

    fn stops_kqd(&self) -> bool {
        true
    }

    fn starts_kqd(&self) -> bool {
        true
    }

    fn dry_run(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        site.planned.release = self.release.clone();
        let state = site.state()?;
        state.require_deployed(&site.deployment)?;
        if state.running.is_some_and(|running| self.is_due(site, &running)) {
            self.probe_before(site, OnInterrupt::Stop)?;
        }
        Ok(String::new())
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let state = site.state()?;
        let running = state.running;
        if let Some(running) = running.as_ref().filter(|running| !self.is_due(site, running)) {
            if let Some(version) = self.release.as_ref().filter(|release| state.release.as_ref() != Some(*release)) {
                // kqd already runs this release, but another one is active for the next start.
                switch(site, version)?;
            }
            self.probe(site, Probe::after, OnInterrupt::Finish)?;
            self.hooks.after(site)?;
            return Ok(format!("already restarted (pid {})", running.pid));
        }
        if running.is_some() {
            self.stop(site)?;
            self.mark_maintenance(site);
        }
        if let Some(version) = &self.release {
            switch(site, version)?;
        }
        self.start_and_catch_up(site).map_err(|failure| with_log(site, failure))
    }
}

impl Restart {
    /// Follows the stop, so that the mark reaches the next controller if this node was the active one.
    fn mark_maintenance(&self, site: &mut HostContext<'_>) {
        if site.node.is(Role::Broker) && site.cluster.nodes.len() > 1 && !self.needs_all_hosts() {
            let access = site.cluster.access(site.node);
            let duration = self.within.saturating_add(MAINTENANCE_MARGIN);
            let _ = site.agent.call(&MarkMaintenance { access, broker: site.node.id, duration });
        }
    }

    fn start_and_catch_up(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let started = start(site, self.within)?;
        site.report(if self.uses_probes(site.node) { "started; catching up" } else { "started" });
        self.probe(site, Probe::after, OnInterrupt::Finish)?;
        self.hooks.after(site)?;
        Ok(started)
    }
}

/// Claims no more than the pre-restart probe has found, if it ran.
fn stop_message(report: Option<&Value>) -> String {
    let Some(report) = report else { return "stopping".to_owned() };
    match report["single_replica"]["count"].as_u64().unwrap_or(0) {
        0 => "safe to stop; stopping".to_owned(),
        1 => "stopping; 1 partition has no other replica and goes offline".to_owned(),
        count => format!("stopping; {count} partitions have no other replica and go offline"),
    }
}

/// Adds the last lines of the server log to a failure.
fn with_log(site: &mut HostContext<'_>, failure: Failure) -> Failure {
    let question = LastLines { place: site.deployment.clone(), count: LINES };
    // If the host is unreachable, the original failure is enough.
    match site.agent.call(&question) {
        Ok(lines) if !lines.is_empty() => {
            let log = site.deployment.log_dir.join("server.log");
            failure.because(format!("{} ends with\n    {}", log.display(), lines.join("\n    ")))
        }
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_stop_is_called_safe_only_if_the_probe_found_it_harmless() {
        let probed = |count: u64| stop_message(Some(&json!({ "single_replica": { "count": count } })));
        assert_eq!(stop_message(None), "stopping");
        assert_eq!(probed(0), "safe to stop; stopping");
        assert_eq!(probed(2), "stopping; 2 partitions have no other replica and go offline");
    }
}
