//! Changes the data directories of a stopped node during a recovery of the quorum.

use super::Deployment;
use super::ownership::is_data;
use super::prepare::other_user;
use super::state::{kqd, supervisor_pid};
use super::stored::identity;
use crate::agent::{AgentRequest, Link};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::time::now_ms;
use kq_log::checkpoint::META_PROPERTIES;
use serde::{Deserialize, Serialize};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;
use std::{fs, io};

/// Request: run `kqd --recover-quorum` as the cluster's user.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecoverQuorum {
    pub deployment: Deployment,
    /// The nodes that have their data. The first one becomes the only voter.
    pub survivors: Vec<i32>,
    /// Another node's exported metadata. It holds credentials, so it is deleted afterwards.
    pub export: Option<PathBuf>,
}

impl AgentRequest for RecoverQuorum {
    const NAME: &'static str = "recover-quorum";
    /// The output of kqd, as one line.
    type Response = String;

    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(300)
    }

    fn handle(self, _: &mut Link) -> Result<String, Failure> {
        let output = self.run();
        if let Some(export) = &self.export {
            let _ = fs::remove_file(export);
        }
        let output = output.map_err(|error| Failure::new("RECOVER", "cannot run kqd").because(error))?;
        let one_line = |bytes: &[u8]| String::from_utf8_lossy(bytes).lines().collect::<Vec<_>>().join("; ");
        if output.status.success() {
            return Ok(one_line(&output.stdout));
        }
        let failure = Failure::new("RECOVER", format!("kqd --recover-quorum failed with {}", output.status));
        Err(Failure { kind: Kind::Remote, ..failure }.because(one_line(&output.stderr)))
    }
}

impl RecoverQuorum {
    fn run(&self) -> io::Result<Output> {
        let survivors: Vec<String> = self.survivors.iter().map(i32::to_string).collect();
        let mut command = Command::new(self.deployment.current().join("bin/kqd"));
        command.arg("--config").arg(self.deployment.config()).arg("--recover-quorum").arg(survivors.join(","));
        if let Some(export) = &self.export {
            command.arg("--recover-from").arg(export);
        }
        if let Some((uid, gid)) = other_user(&self.deployment)? {
            command.uid(uid).gid(gid);
        }
        command.current_dir(&self.deployment.deploy_dir).stdin(Stdio::null()).output()
    }
}

/// Request: move the data of any other cluster into a subdirectory, which kqd ignores. A data directory may be a mount
/// point, so it cannot be renamed itself.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SetAside {
    pub deployment: Deployment,
    /// The cluster whose data stays in place.
    pub cluster_id: String,
}

impl AgentRequest for SetAside {
    const NAME: &'static str = "set-aside";
    /// The subdirectories that now hold the data.
    type Response = Vec<String>;

    fn handle(self, _: &mut Link) -> Result<Vec<String>, Failure> {
        if kqd(&self.deployment).is_some() || supervisor_pid(&self.deployment).is_some() {
            return Err(Failure::new("RUNNING", "kqd is still running").hint("run `kq cluster stop` first"));
        }
        let is_foreign = |dir: &&PathBuf| identity(dir).is_some_and(|own| own.cluster_id != self.cluster_id);
        let mut moved = Vec::new();
        for dir in self.deployment.storage_dirs().iter().filter(is_foreign) {
            let aside = dir.join(format!("other-cluster.{}", now_ms()));
            move_data(dir, &aside).map_err(|error| {
                Failure::new("DATA", format!("cannot move the data in {} to {}", dir.display(), aside.display()))
                    .because(error)
            })?;
            moved.push(aside.display().to_string());
        }
        Ok(moved)
    }
}

fn move_data(dir: &Path, aside: &Path) -> io::Result<()> {
    let mut entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| is_data(&entry.path()));
    // `meta.properties` names the cluster, so it goes last in case this is interrupted.
    entries.shared_sort_by_key(|entry| entry.file_name() == META_PROPERTIES);
    fs::create_dir(aside)?;
    entries.iter().try_for_each(|entry| fs::rename(entry.path(), aside.join(entry.file_name())))?;
    [aside, dir].into_iter().try_for_each(|dir| fs::File::open(dir)?.sync_all())
}
