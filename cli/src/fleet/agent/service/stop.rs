//! Stops kqd gracefully: it hands over leadership, flushes, and writes the clean shutdown marker that lets the next
//! start skip log recovery.

use super::in_effect::record_stop;
use super::ready::Probe;
use super::state::{kqd, proc, supervisor_pid};
use super::stored::has_partitions;
use super::unit::{UNIT, is_ours, systemctl};
use super::{Deployment, http};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use kq_cli_base::wait::Wait;
use kq_connect::mounts::Mount;
use kq_log::checkpoint::CLEAN_SHUTDOWN;
use rustix::process::{Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::fs;
use std::time::Duration;

/// Interval between checks for the process exit.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Time to wait after SIGKILL. Only a process blocked on a hung disk takes longer.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Request: stop kqd and wait until it has exited.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub place: Deployment,
    /// Maximum time to wait.
    pub within: Duration,
    /// Kill kqd if it does not stop in time.
    pub force: bool,
    /// Stop even if systemd then deletes partitions in a private `/tmp`.
    pub gives_up_data: bool,
    /// Wait for the pre-restart probe first, for at most `within`. An earlier result may be stale.
    pub probe: bool,
    /// The stop is part of a restart. If this run is interrupted, the next run starts kqd again.
    pub returns: bool,
}

/// How kqd has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StopOutcome {
    /// Every log directory has the clean shutdown marker.
    Clean,
    /// A marker is missing, as after a crash or with a failed disk.
    Unconfirmed,
    Killed,
}

impl AgentRequest for Stop {
    const NAME: &'static str = "stop";
    type Response = StopOutcome;

    fn idle_timeout(&self) -> Duration {
        self.within * 2 + KILL_TIMEOUT + http::TIMEOUT
    }

    fn handle(self, link: &mut Link) -> Result<StopOutcome, Failure> {
        let Stop { place: deployment, within, force, gives_up_data, probe, returns } = self;
        if !gives_up_data {
            refuse_private_tmp(&deployment)?;
        }
        if probe {
            Probe::before(&deployment, within).handle(link)?;
        }
        if returns {
            // Best effort: without the marker, only this run knows that a restart is pending.
            let _ = fs::write(deployment.restart_marker(), "");
        } else {
            let _ = fs::remove_file(deployment.restart_marker());
        }
        if let Some(pid) = kqd(&deployment) {
            record_stop(&deployment, pid);
        }
        let by_systemd = deployment.systemd && is_ours(&deployment);
        if by_systemd {
            systemctl(&["stop", "--no-block", UNIT])?;
        }
        // The supervisor forwards the signal and does not restart kqd. One may remain from before the unit was
        // installed.
        if let Some(pid) = supervisor_pid(&deployment).or_else(|| if by_systemd { None } else { kqd(&deployment) }) {
            let _ = kill_process(pid, Signal::TERM);
        }
        if wait_for_exit(&deployment, within, link) {
            return Ok(if has_clean_markers(&deployment) { StopOutcome::Clean } else { StopOutcome::Unconfirmed });
        }
        let message = format!("kqd is still running after {within:?}");
        let late = Failure { kind: Kind::TimedOut, ..Failure::new(TIMED_OUT, message) };
        if !force {
            return Err(late.hint(
                "raise --wait to wait longer, or add --force to kill it after the timeout (its \
                 next start then runs log recovery)",
            ));
        }
        for pid in [supervisor_pid(&deployment), kqd(&deployment)].into_iter().flatten() {
            let _ = kill_process(pid, Signal::KILL);
        }
        if wait_for_exit(&deployment, KILL_TIMEOUT, link) {
            Ok(StopOutcome::Killed)
        } else {
            Err(late.because("it did not exit after SIGKILL"))
        }
    }
}

fn has_clean_markers(deployment: &Deployment) -> bool {
    let dirs = super::prepare::log_dirs(deployment);
    !dirs.is_empty() && dirs.iter().all(|dir| deployment.deploy_dir.join(dir).join(CLEAN_SHUTDOWN).exists())
}

fn wait_for_exit(deployment: &Deployment, within: Duration, link: &mut Link) -> bool {
    let wait = Wait::every(POLL_INTERVAL).within(within);
    while kqd(deployment).is_some() || supervisor_pid(deployment).is_some() {
        if wait.is_expired() {
            return false;
        }
        link.explain_wait(|| "kqd is handing over its partitions, or writing its logs to disk".to_owned());
        wait.pause();
    }
    true
}

/// The units of releases up to 0.4.0 have `PrivateTmp`, so a stop would delete the partitions below `/var/tmp`.
fn refuse_private_tmp(deployment: &Deployment) -> Result<(), Failure> {
    let Some(process) = kqd(deployment).map(proc) else { return Ok(()) };
    let is_at_risk = |dir: &&std::path::PathBuf| {
        Mount::of(dir, &process).is_some_and(|mount| mount.is_private_tmp())
            && has_partitions(&process.join("root").join(dir.strip_prefix("/").unwrap_or(dir)))
    };
    let dirs = super::prepare::log_dirs(deployment);
    let Some(dir) = dirs.iter().find(is_at_risk) else { return Ok(()) };
    let message = format!("systemd would delete the partitions in {} when kqd stops", dir.display());
    Err(Failure::refusal("PRIVATE_TMP", message).because("kqd was started by a unit with PrivateTmp").hint(
        "move them to another log directory with kafka-reassign-partitions.sh; if other brokers have replicas of all, \
         `kq cluster stop --force` on one host at a time gives up only the local copies",
    ))
}
