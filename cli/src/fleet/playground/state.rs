//! Lets `kq playground kill` and `restart` find the running playground. A directory next to the profiles holds a state
//! file, one file per restart request, and a lock that is held while the playground runs.

use kq_cli_base::failure::Failure;
use kq_client::connection::profile::config_home;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::path::{Path, PathBuf};

/// The profile that points to the running playground.
pub const PROFILE: &str = "playground";

/// A broker's entry in the state file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerEntry {
    pub id: usize,
    /// Client address.
    pub address: String,
    /// The server log.
    #[serde(default)]
    pub log: PathBuf,
    /// `None` if the broker is not running.
    pub pid: Option<u32>,
    /// Number of restart requests handled, including failed ones.
    pub restarts: u32,
    /// After the last restart, the broker was running but had no quorum.
    pub waits: bool,
    /// The error of the last restart, if it failed.
    pub trouble: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct State {
    brokers: Vec<BrokerEntry>,
}

/// The running playground's handle on the state directory. The directory is removed on drop.
#[derive(Debug)]
pub struct StateDir {
    dir: PathBuf,
    _lock: File,
}

fn dir() -> PathBuf {
    config_home().join("playground")
}

fn lock_file(dir: &Path) -> std::io::Result<File> {
    File::options().create(true).truncate(false).write(true).open(dir.join("lock"))
}

impl StateDir {
    /// Locks the directory. Returns `None` if another playground holds the lock.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn open() -> Result<Option<StateDir>, Failure> {
        let dir = dir();
        let failed = |error: std::io::Error| {
            Failure::new("PLAYGROUND", format!("cannot write to {}", dir.display())).because(error)
        };
        std::fs::create_dir_all(&dir).map_err(failed)?;
        let lock = lock_file(&dir).map_err(failed)?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            return Ok(None);
        }
        // Discard files left by a playground that was killed.
        for entry in std::fs::read_dir(&dir).map_err(failed)?.flatten().filter(|entry| entry.file_name() != "lock") {
            let _ = std::fs::remove_file(entry.path());
        }
        Ok(Some(StateDir { dir, _lock: lock }))
    }

    /// Writes the state file. Errors are ignored, because they only affect `kill` and `restart`.
    pub(crate) fn publish(&self, brokers: Vec<BrokerEntry>) {
        let Ok(text) = serde_json::to_string(&State { brokers }) else { return };
        let partial = self.dir.join("state.partial");
        if std::fs::write(&partial, text).is_ok() {
            let _ = std::fs::rename(&partial, self.dir.join("state.json"));
        }
    }

    /// Consumes a pending restart request for this broker. Returns whether there was one.
    pub(crate) fn take_restart_request(&self, id: usize) -> bool {
        std::fs::remove_file(restart_request_path(&self.dir, id)).is_ok()
    }
}

impl Drop for StateDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn restart_request_path(dir: &Path, id: usize) -> PathBuf {
    dir.join(format!("restart-{id}"))
}

/// Returns the brokers of the running playground.
///
/// # Errors
/// If no playground is running.
pub fn read() -> Result<Vec<BrokerEntry>, Failure> {
    let none = || {
        Failure::new("PLAYGROUND", "no playground is running").hint("start one in another terminal: kq playground -n 3")
    };
    let dir = dir();
    // If the lock is free, the files are stale.
    let lock = File::open(dir.join("lock")).map_err(|_| none())?;
    if flock(&lock, FlockOperation::NonBlockingLockShared).is_ok() {
        return Err(none());
    }
    let text = std::fs::read_to_string(dir.join("state.json")).map_err(|_| none())?;
    let state: State = serde_json::from_str(&text)
        .map_err(|error| Failure::new("PLAYGROUND", "the playground's state cannot be read").because(error))?;
    Ok(state.brokers)
}

/// Returns one broker of the running playground.
///
/// # Errors
/// If no playground is running, or it has no such broker.
pub fn broker(id: usize) -> Result<BrokerEntry, Failure> {
    let brokers = read()?;
    let ids: Vec<String> = brokers.iter().map(|broker| broker.id.to_string()).collect();
    brokers.into_iter().find(|broker| broker.id == id).ok_or_else(|| {
        Failure::usage(format!("the playground has no broker {id}")).hint(format!("its brokers are {}", ids.join(", ")))
    })
}

/// Requests a restart of a broker.
///
/// # Errors
/// If the request file cannot be written.
pub fn request_restart(id: usize) -> Result<(), Failure> {
    let path = restart_request_path(&dir(), id);
    std::fs::write(&path, "")
        .map_err(|error| Failure::new("PLAYGROUND", format!("cannot write {}", path.display())).because(error))
}
