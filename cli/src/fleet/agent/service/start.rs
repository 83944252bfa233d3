//! Starting kqd.

use super::in_effect::record_start;
use super::state::{kqd, service_status, supervisor_pid};
use super::unit::start_unit;
use super::{Deployment, prepare, privacy};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use kq_log::checkpoint::META_PROPERTIES;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, fchown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// kqd's flag that gives up the data of lost log directories.
const ACCEPT_LOST_LOGS: &str = "--accept-lost-logs";
/// How long systemd may wait for the unit's dependencies. The mount of a lost disk takes 90 s to fail.
const UNIT_START_TIMEOUT: Duration = Duration::from_secs(300);

/// Request: start kqd. It keeps running after the agent exits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Start(pub Deployment);

impl AgentRequest for Start {
    const NAME: &'static str = "start";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        start(&self.0, None)
    }
}

/// Request: like [`Start`], but with `--accept-lost-logs`. Restarts after a crash or a reboot do not get the flag.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StartAcceptingLostLogs(pub Deployment);

impl AgentRequest for StartAcceptingLostLogs {
    const NAME: &'static str = "start-accepting-lost-logs";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        UNIT_START_TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        start(&self.0, Some(ACCEPT_LOST_LOGS))
    }
}

/// Request: report whether kqd is running with `--accept-lost-logs`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AcceptsLostLogs(pub Deployment);

impl AgentRequest for AcceptsLostLogs {
    const NAME: &'static str = "accepts-lost-logs";
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        let command_line =
            kqd(&self.0).and_then(|pid| fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).ok());
        Ok(command_line
            .is_some_and(|line| line.split(|byte| *byte == 0).any(|word| word == ACCEPT_LOST_LOGS.as_bytes())))
    }
}

/// Starts kqd unless it is running. `flag` is an extra argument for this start only.
fn start(deployment: &Deployment, flag: Option<&str>) -> Result<(), Failure> {
    service_status(deployment).require_deployed(deployment)?;
    let _ = fs::remove_file(deployment.restart_marker());
    if kqd(deployment).is_some() {
        return Ok(());
    }
    require_prepared(deployment)?;
    record_start(deployment);
    // Keep the previous run's stderr, but move it so that it is not mistaken for this run's.
    if fs::metadata(deployment.stderr_file()).is_ok_and(|meta| meta.len() > 0) {
        let _ = fs::rename(deployment.stderr_file(), deployment.stderr_file().with_added_extension("1"));
    }
    let _ = fs::remove_file(deployment.stderr_file());
    if deployment.systemd {
        // systemd would create the file for all users to read. kqd can run without it.
        let _ = create_stderr_file(deployment);
        return start_unit(deployment, flag);
    }
    match supervisor_pid(deployment) {
        Some(_) => Ok(()),
        None => spawn_supervisor(deployment, flag)
            .map_err(|error| Failure::new("START", "cannot start the kqd supervisor").because(error)),
    }
}

/// The topology may have changed since the host was set up.
fn require_prepared(deployment: &Deployment) -> Result<(), Failure> {
    let configured = prepare::log_dirs(deployment);
    let has_data = |dir: &PathBuf| dir.join(META_PROPERTIES).exists();
    // Without its data, kqd would start as an empty node, and a majority of them as a new cluster.
    let moved = deployment.storage_dirs().into_iter().find(|dir| !configured.contains(dir) && has_data(dir));
    let (message, command) = if let Some(dir) = moved.filter(|_| !configured.iter().all(has_data)) {
        (format!("the data is in {}, which the host's configuration does not list yet", dir.display()), "apply")
    } else if let Err(error) = prepare::other_user(deployment) {
        (error.to_string(), "deploy")
    } else if !deployment.log_dir.is_dir() {
        (format!("{} does not exist", deployment.log_dir.display()), "deploy")
    } else {
        return Ok(());
    };
    Err(Failure::new("NOT_DEPLOYED", message).hint(format!("run `kq cluster {command}` first")))
}

/// Starts the supervisor as the cluster's user.
fn spawn_supervisor(deployment: &Deployment, flag: Option<&str>) -> io::Result<()> {
    let words = create_stderr_file(deployment)?;
    // Resolve the symlink so that the supervisor stays on this release until it is stopped.
    let program = fs::canonicalize(deployment.current())?.join("bin/kq");
    let mut command = Command::new(program);
    command
        .arg(crate::supervisor::FLAG)
        .arg(deployment.config())
        .arg(deployment.stderr_file())
        .args(flag)
        .current_dir(&deployment.deploy_dir);
    if let Some((uid, gid)) = prepare::other_user(deployment)? {
        command.uid(uid).gid(gid);
    }
    // The child is not waited for: the agent exits soon and the child is reparented.
    command.stdin(Stdio::null()).stdout(words.try_clone()?).stderr(words).spawn()?;
    Ok(())
}

fn create_stderr_file(deployment: &Deployment) -> io::Result<File> {
    let file = File::options().create(true).append(true).mode(privacy::FILE_MODE).open(deployment.stderr_file())?;
    if let Some((uid, gid)) = prepare::other_user(deployment)? {
        fchown(&file, Some(uid), Some(gid))?;
    }
    Ok(file)
}
