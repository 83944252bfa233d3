//! Removes the files that `deploy` installed on a host and those that kqd wrote.

use super::Deployment;
use super::ownership::{is_data, is_log};
use super::state::{kqd, supervisor_pid};
use super::unit::Install;
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use kq_log::checkpoint::META_PROPERTIES;
use kq_log::parse_dir_name;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

/// Request: remove the cluster from this host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Remove {
    pub place: Deployment,
    /// Keep the data directories.
    pub keep_data: bool,
    /// Keep `server.log`.
    pub keep_logs: bool,
}

impl AgentRequest for Remove {
    const NAME: &'static str = "remove";
    /// The directories that were kept.
    type Response = Vec<String>;

    fn idle_timeout(&self) -> Duration {
        // There may be terabytes of data to delete.
        Duration::from_secs(1800)
    }

    fn handle(self, _: &mut Link) -> Result<Vec<String>, Failure> {
        let Remove { place: deployment, keep_data, keep_logs } = self;
        if kqd(&deployment).is_some() || supervisor_pid(&deployment).is_some() {
            return Err(Failure::new("RUNNING", "kqd is still running").hint("run `kq cluster stop` first"));
        }
        let dirs = deployment.storage_dirs();
        for dir in dirs.iter().filter(|_| !keep_data) {
            if is_in_use(dir) {
                let message = format!("data directory {} is in use by another kqd", dir.display());
                return Err(
                    Failure::new("RUNNING", message).hint("correct `data_dirs` in the topology, or stop that kqd")
                );
            }
        }
        let mut left = Vec::new();
        if deployment.systemd {
            Install::uninstall(&deployment)?;
        }
        let _ = super::boot::with_cron(&deployment, false, false);
        let releases = deployment.deploy_dir.join("releases");
        // The operator's kq may be running from one of the releases on this host.
        let kept = is_run_from(&releases);
        for part in ["config", "current.partial"].iter().chain(["current", "releases"].iter().filter(|_| !kept)) {
            remove(&deployment.deploy_dir.join(part))?;
        }
        left.extend(kept.then(|| releases.display().to_string()));
        for dir in &dirs {
            // A mistake in the topology must not delete unrelated files, or the data of Apache Kafka.
            let identity = dir.join(META_PROPERTIES);
            if !keep_data && identity.exists() && kqd::refuse_foreign(dir).is_ok() {
                // `meta.properties` marks the directory as ours, so delete it last in case this is interrupted.
                empty(dir, |path| path != identity && is_data(path))?;
                remove(&identity)?;
            }
            left.extend(has_entries(dir).then(|| dir.display().to_string()));
        }
        match keep_logs {
            true => left.push(deployment.log_dir.display().to_string()),
            false => empty(&deployment.log_dir, is_log)?,
        }
        // Directories are only removed if they are empty.
        for dir in dirs.iter().chain([&deployment.log_dir, &deployment.deploy_dir]) {
            let _ = fs::remove_dir(dir);
        }
        Ok(left)
    }
}

/// Whether a running process has its executable under `dir`.
fn is_run_from(dir: &Path) -> bool {
    let Ok(dir) = fs::canonicalize(dir) else { return false };
    let mut processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.any(|process| fs::read_link(process.path().join("exe")).is_ok_and(|program| program.starts_with(&dir)))
}

/// Whether a kqd holds the directory's lock.
fn is_in_use(dir: &Path) -> bool {
    let lock = fs::File::open(dir.join(".lock"));
    lock.is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockShared) == Err(Errno::WOULDBLOCK))
}

fn has_entries(dir: &Path) -> bool {
    fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Removes the entries of `dir` for which `meant` returns true.
fn empty(dir: &Path, meant: impl Fn(&Path) -> bool) -> Result<(), Failure> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| meant(path)).try_for_each(|path| remove(&path))
}

fn is_partition(path: &Path) -> bool {
    path.file_name().and_then(|name| parse_dir_name(name.to_str()?)).is_some()
}

fn remove(path: &Path) -> Result<(), Failure> {
    let removed = match fs::symlink_metadata(path) {
        // Rename first, so that a partly deleted directory is still recognised as ours after an interruption.
        Ok(meta) if meta.is_dir() && is_partition(path) => {
            let mut gone = path.as_os_str().to_owned();
            gone.push("-delete");
            fs::rename(path, &gone).and_then(|()| fs::remove_dir_all(gone))
        }
        Ok(meta) if meta.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            let message = format!("cannot remove {}", path.display());
            Err(Failure::new("REMOVE", message).because(error))
        }
        _ => Ok(()),
    }
}
