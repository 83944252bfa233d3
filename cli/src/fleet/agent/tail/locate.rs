//! Finds the `server.log` of a broker that `kq cluster` did not start.

use crate::agent::daemons::kqd_processes;
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fs, io};

const SERVER_LOG: &str = "server.log";
/// A file below the user's home directory that holds the log directory of the last `kafka-server-start.sh`.
const RECORD: &str = ".local/state/kq/server-log-dir";

/// Request: find the server log. The response is `expected` if there is no other.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LocateLog {
    pub expected: PathBuf,
    /// `expected` comes from the topology, so it is used whenever it exists.
    pub is_configured: bool,
}

impl AgentRequest for LocateLog {
    const NAME: &'static str = "locate-log";
    type Response = PathBuf;

    fn handle(self, _: &mut Link) -> Result<PathBuf, Failure> {
        let running: Vec<PathBuf> = kqd_processes().iter().filter_map(|(_, process)| open_log(process)).collect();
        Ok(self.choose(running, recorded_log()))
    }
}

impl LocateLog {
    /// Prefers the logs of running brokers to those of stopped ones, and then the one that was written last.
    fn choose(self, running: Vec<PathBuf>, recorded: Option<PathBuf>) -> PathBuf {
        if (self.is_configured && self.expected.exists()) || running.contains(&self.expected) {
            return self.expected;
        }
        let stopped = recorded.into_iter().chain([self.expected.clone()]).collect();
        newest(running).or_else(|| newest(stopped)).unwrap_or(self.expected)
    }
}

/// Request: report whether the agent's user lacks the permission to read this file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct IsDenied(pub PathBuf);

impl AgentRequest for IsDenied {
    const NAME: &'static str = "is-denied";
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        Ok(fs::File::open(self.0).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied))
    }
}

fn newest(paths: Vec<PathBuf>) -> Option<PathBuf> {
    let dated = paths.into_iter().filter_map(|path| Some((fs::metadata(&path).ok()?.modified().ok()?, path)));
    dated.max().map(|(_, path)| path)
}

/// The server log that a process has open. `process` is its directory in `/proc`.
fn open_log(process: &Path) -> Option<PathBuf> {
    let mut files = fs::read_dir(process.join("fd")).ok()?.flatten().filter_map(|fd| fs::read_link(fd.path()).ok());
    files.find(|file| file.ends_with(SERVER_LOG))
}

fn recorded_log() -> Option<PathBuf> {
    let dir = kq_connect::input::read_config(&std::env::home_dir()?.join(RECORD)).ok()?;
    Some(Path::new(dir.trim_end_matches('\n')).join(SERVER_LOG))
}

/// Records the directory of a broker's `server.log`, so that `kq logs` finds it after the broker has exited.
///
/// # Errors
/// The user has no writable home directory.
pub fn record_log_dir(dir: &Path) -> io::Result<()> {
    let record = std::env::home_dir().ok_or(io::ErrorKind::NotFound)?.join(RECORD);
    record.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(record, format!("{}\n", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topology_comes_before_running_brokers_and_those_before_stopped_ones() {
        let dir = tempfile::tempdir().unwrap();
        let [expected, running, recorded] = ["expected", "running", "recorded"].map(|name| dir.path().join(name));
        let choose = |is_configured, running: &[&PathBuf]| {
            let running = running.iter().map(|path| path.to_path_buf()).collect();
            LocateLog { expected: expected.clone(), is_configured }.choose(running, Some(recorded.clone()))
        };
        assert_eq!(choose(false, &[]), expected);
        fs::write(&recorded, "").unwrap();
        assert_eq!(choose(true, &[]), recorded);
        fs::write(&running, "").unwrap();
        fs::write(&expected, "").unwrap();
        assert_eq!(choose(false, &[&running]), running);
        assert_eq!(choose(true, &[&running]), expected);
    }
}
