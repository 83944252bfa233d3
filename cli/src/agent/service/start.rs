//! Starting kqd.

use super::state::{keeper, kqd, standing};
use super::unit::{UNIT, is_ours, missing, systemctl};
use super::{Place, prepare};
use crate::agent::{Ask, Link};
use crate::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::fchown;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Start kqd. It runs on when the agent has ended.
#[derive(Debug, Serialize, Deserialize)]
pub struct Start(pub Place);

impl Ask for Start {
    const NAME: &'static str = "start";
    type Answer = ();

    fn answer(self, _: &mut Link) -> Result<(), Failure> {
        let place = self.0;
        standing(&place).require_deployed(&place)?;
        let _ = fs::remove_file(place.restarting());
        if kqd(&place).is_some() {
            return Ok(());
        }
        // The last run's panic stays readable, but must not be taken for this run's.
        if fs::metadata(place.words()).is_ok_and(|meta| meta.len() > 0) {
            let _ = fs::rename(place.words(), place.words().with_added_extension("1"));
        }
        let _ = fs::remove_file(place.words());
        if place.systemd {
            if !is_ours(&place) {
                return Err(missing());
            }
            // What went wrong before must not be taken for what goes wrong now.
            let _ = systemctl(&["reset-failed", UNIT]);
            return systemctl(&["start", "--no-block", UNIT]);
        }
        match keeper(&place) {
            Some(_) => Ok(()),
            None => detach(&place)
                .map_err(|error| Failure::new("START", "cannot start the process that keeps kqd").because(error)),
        }
    }
}

/// Starts the keeper as the cluster's user.
fn detach(place: &Place) -> io::Result<()> {
    let words = File::create(place.words())?;
    // Not by way of the link: who is started keeps its release until it is stopped.
    let program = fs::canonicalize(place.current())?.join("bin/kq");
    let mut command = Command::new(program);
    command.arg(crate::keeper::WORD).arg(place.config()).arg(place.words()).current_dir(&place.deploy_dir);
    if let Some((uid, gid)) = prepare::other_user(place)? {
        fchown(&words, Some(uid), Some(gid))?;
        command.uid(uid).gid(gid);
    }
    // It is this process's child until this process ends, which is soon.
    command.stdin(Stdio::null()).stdout(words.try_clone()?).stderr(words).spawn()?;
    Ok(())
}
