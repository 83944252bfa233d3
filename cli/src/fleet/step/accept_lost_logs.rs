//! Step: start kqd once with `--accept-lost-logs`, which serves partitions whose only replica is lost or incomplete.

use super::hook::Hooks;
use super::restart::{Restart, RestartPolicy};
use super::start::{start, start_with};
use crate::agent::service::{AcceptsLostLogs, StartAcceptingLostLogs, Stop};
use crate::plan::{HostContext, Step};
use crate::topology::Role;
use kq_cli_base::failure::{Failure, PROBE_FAILED};
use std::time::Duration;

/// Starts kqd with `--accept-lost-logs`. Stopped nodes start together, because they may need each other for a quorum,
/// and running brokers restart one at a time. A plan therefore has this step once for all hosts, and then once for each
/// broker.
pub struct AcceptLostLogs {
    /// Also restart a kqd that is running.
    pub restart: bool,
    /// Timeout for the probe, the stop and the start.
    pub within: Duration,
}

impl Step for AcceptLostLogs {
    fn title(&self) -> String {
        format!("{} kqd once with --accept-lost-logs", if self.restart { "Restart" } else { "Start" })
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        // A resumed run must not give up a directory that was lost after this step.
        if host.completed_earlier(&self.title()) {
            return Ok(Some("completed before the run was resumed".to_owned()));
        }
        let Some(running) = host.state()?.running else {
            // Only a dry run gets here with a kqd that the earlier step should have started.
            return Ok((self.restart && host.planned.started).then(|| "started by the earlier step".to_owned()));
        };
        if !self.restart {
            return Ok(Some(format!("already running (pid {})", running.pid)));
        }
        let is_new = running.uptime_ms < host.run_age_ms();
        let is_done = is_new && host.agent.call(&AcceptsLostLogs(host.deployment.clone()))?;
        Ok(is_done.then(|| format!("already started with the flag (pid {})", running.pid)))
    }

    fn needs_all_hosts(&self) -> bool {
        true
    }

    fn starts_kqd(&self) -> bool {
        true
    }

    fn dry_run(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        host.planned.started = true;
        host.state()?.require_deployed(&host.deployment).map(|()| String::new())
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let within = self.within;
        if !host.node.is(Role::Broker) {
            return start(host, within);
        }
        let state = host.state()?;
        if self.restart && state.running.is_some() {
            self.stop_safely(host)?;
        } else if state.kept {
            // kqd keeps crashing, and its supervisor would start it again without the flag.
            let deployment = host.deployment.clone();
            host.agent.call(&Stop {
                place: deployment,
                within,
                force: false,
                gives_up_data: false,
                probe: false,
                returns: true,
            })?;
        }
        let request = StartAcceptingLostLogs(host.deployment.clone());
        let started = start_with(host, &request, within)?;
        if host.agent.call(&AcceptsLostLogs(host.deployment.clone()))? {
            return Ok(started);
        }
        Err(Failure::new("START", "kqd is running without --accept-lost-logs")
            .because("it crashed and was restarted, or the supervisor of its release does not pass the flag on")
            .hint("check `kq logs`, or deploy a newer release with `kq cluster upgrade`"))
    }
}

impl AcceptLostLogs {
    /// Stops kqd as a rolling restart does.
    fn stop_safely(&self, host: &mut HostContext<'_>) -> Result<(), Failure> {
        let restart = Restart {
            when: RestartPolicy::Once,
            probes: true,
            release: None,
            within: self.within,
            force: false,
            position: None,
            hooks: Hooks::default(),
        };
        restart.stop(host).map_err(|failure| match failure.code.as_str() {
            PROBE_FAILED => failure.hint(format!("to stop it anyway, run `kq cluster stop -N {}`", host.node.host)),
            _ => failure,
        })
    }
}
