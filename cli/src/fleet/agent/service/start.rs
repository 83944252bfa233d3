//! Starting kqd.

use super::state::{kqd, service_status, supervisor_pid};
use super::unit::{UNIT, is_ours, missing, systemctl};
use super::{Deployment, prepare};
use crate::fleet::agent::{AgentRequest, Link};
use crate::output::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::fchown;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Request: start kqd. It keeps running after the agent exits.
#[derive(Debug, Serialize, Deserialize)]
pub struct Start(pub Deployment);

impl AgentRequest for Start {
    const NAME: &'static str = "start";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let place = self.0;
        service_status(&place).require_deployed(&place)?;
        let _ = fs::remove_file(place.restart_marker());
        if kqd(&place).is_some() {
            return Ok(());
        }
        // Keep the previous run's stderr, but move it so that it is not mistaken for this run's.
        if fs::metadata(place.stderr_file()).is_ok_and(|meta| meta.len() > 0) {
            let _ = fs::rename(place.stderr_file(), place.stderr_file().with_added_extension("1"));
        }
        let _ = fs::remove_file(place.stderr_file());
        if place.systemd {
            if !is_ours(&place) {
                return Err(missing());
            }
            // Clear earlier failures so that they are not attributed to this start.
            let _ = systemctl(&["reset-failed", UNIT]);
            return systemctl(&["start", "--no-block", UNIT]);
        }
        match supervisor_pid(&place) {
            Some(_) => Ok(()),
            None => spawn_supervisor(&place)
                .map_err(|error| Failure::new("START", "cannot start the kqd supervisor").because(error)),
        }
    }
}

/// Starts the supervisor as the cluster's user.
fn spawn_supervisor(place: &Deployment) -> io::Result<()> {
    let words = File::create(place.stderr_file())?;
    // Resolve the symlink so that the supervisor stays on this release until it is stopped.
    let program = fs::canonicalize(place.current())?.join("bin/kq");
    let mut command = Command::new(program);
    command
        .arg(crate::fleet::supervisor::FLAG)
        .arg(place.config())
        .arg(place.stderr_file())
        .current_dir(&place.deploy_dir);
    if let Some((uid, gid)) = prepare::other_user(place)? {
        fchown(&words, Some(uid), Some(gid))?;
        command.uid(uid).gid(gid);
    }
    // The child is not waited for: the agent exits soon and the child is reparented.
    command.stdin(Stdio::null()).stdout(words.try_clone()?).stderr(words).spawn()?;
    Ok(())
}
