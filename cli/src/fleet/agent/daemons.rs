//! Lists the kqd processes on a host, as `jps` does for Kafka.

use super::{AgentRequest, Link};
use kq_base::collections::{CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::since_boot_s;
use kq_cli_base::wait::Wait;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Timeout for `kqd --version`. After it the version is reported as unknown.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for the exit of `kqd --version`.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Request: list the running kqd processes.
#[derive(Debug, Serialize, Deserialize)]
pub struct Daemons;

/// A running kqd process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Daemon {
    pub pid: u32,
    /// The version that the executable reports.
    pub version: Option<String>,
    /// Uptime in seconds.
    pub uptime_s: u64,
    /// Resident memory, in bytes.
    pub memory_bytes: u64,
    /// Listening TCP ports that are visible to the agent's user.
    pub ports: BTreeSet<u16>,
    /// The command line, joined with spaces.
    pub command: String,
}

impl AgentRequest for Daemons {
    const NAME: &'static str = "daemons";
    type Response = Vec<Daemon>;

    fn handle(self, _: &mut Link) -> Result<Vec<Daemon>, Failure> {
        let mut found: Vec<Daemon> = fs::read_dir("/proc")
            .map_err(|error| Failure::new("PROC", "cannot list processes").because(error))?
            .flatten()
            .filter_map(|entry| daemon(entry.file_name().to_str()?.parse().ok()?, &entry.path()))
            .collect();
        found.shared_sort_by_key(|daemon| daemon.pid);
        Ok(found)
    }
}

/// The id and the `/proc` directory of every process that is named kqd.
pub fn kqd_processes() -> Vec<(i32, PathBuf)> {
    let process = |entry: fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        (fs::read(entry.path().join("comm")).ok()? == b"kqd\n").then(|| (pid, entry.path()))
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(process).collect()
}

fn daemon(pid: u32, dir: &Path) -> Option<Daemon> {
    let line = fs::read(dir.join("cmdline")).ok()?;
    let words: Vec<String> = line.split(|b| *b == 0).map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    let name = Path::new(words.first()?).file_name()?.to_str()?.to_owned();
    // A playground broker is kq running in daemon mode.
    if name != "kqd" && !(name == "kq" && words.get(1).is_some_and(|word| word == kq_cli_base::DAEMON_FLAG)) {
        return None;
    }
    let stat = fs::read_to_string(dir.join("stat")).ok()?;
    // Fields after the parenthesised name: 3 is the state, 22 the start time, 24 the resident pages.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
    let started = number(22)? / rustix::param::clock_ticks_per_second().max(1);
    Some(Daemon {
        pid,
        version: version(dir),
        uptime_s: (since_boot_s() as u64).saturating_sub(started),
        memory_bytes: number(24)? * rustix::param::page_size() as u64,
        ports: ports(dir),
        command: words.join(" ").trim_end().to_owned(),
    })
}

/// Runs the process's own executable with `--version`, even if the file has been replaced. Any user can name a program
/// kqd, so it runs as the owner of the process and with a timeout.
fn version(dir: &Path) -> Option<String> {
    let status = fs::read_to_string(dir.join("status")).ok()?;
    let effective = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().nth(1)?.parse::<u32>().ok()
    };
    let mut command = Command::new(dir.join("exe"));
    command.arg("--version").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    if rustix::process::geteuid().is_root() {
        command.uid(effective("Uid:")?).gid(effective("Gid:")?);
    }
    let mut asked = command.spawn().ok()?;
    let mut stdout = asked.stdout.take()?;
    let wait = Wait::every(POLL_INTERVAL).within(VERSION_TIMEOUT);
    while asked.try_wait().ok()?.is_none() {
        if !wait.next_attempt() {
            let _ = (asked.kill(), asked.wait());
            return None;
        }
    }
    // A child of that process may still hold the pipe open.
    rustix::io::ioctl_fionbio(&stdout, true).ok()?;
    let mut words = [0; 256];
    let read = stdout.read(&mut words).ok()?;
    let stdout = String::from_utf8_lossy(&words[..read]);
    Some(stdout.trim().rsplit(' ').next()?.to_owned()).filter(|version| !version.is_empty())
}

/// The listening ports of a process, matched by socket inode. `dir` is its directory in `/proc`.
pub(crate) fn ports(dir: &Path) -> BTreeSet<u16> {
    let links = fs::read_dir(dir.join("fd")).into_iter().flatten().flatten();
    let sockets: BTreeSet<String> = links
        .filter_map(|fd| {
            let target = fs::read_link(fd.path()).ok()?;
            Some(target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())
        })
        .collect_set();
    let mut ports = BTreeSet::new();
    for table in ["net/tcp", "net/tcp6"] {
        for line in fs::read_to_string(dir.join(table)).unwrap_or_default().lines().skip(1) {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let listens = fields.get(3) == Some(&"0A");
            if listens && fields.get(9).is_some_and(|inode| sockets.contains(*inode)) {
                let port = fields[1].rsplit(':').next().and_then(|port| u16::from_str_radix(port, 16).ok());
                ports.extend(port);
            }
        }
    }
    ports
}

/// Describes the process that listens on `port`, such as `pid 4211 (nginx)`. `None` if it is not visible.
pub(crate) fn port_owner(port: u16) -> Option<String> {
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let pid: u32 = entry.file_name().to_str()?.parse().ok()?;
        let name = fs::read_to_string(entry.path().join("comm")).ok()?;
        ports(&entry.path()).contains(&port).then(|| format!("pid {pid} ({})", name.trim()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listening_socket_is_found_by_its_process() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(ports(Path::new("/proc/self")).contains(&port));
        assert_eq!(daemon(std::process::id(), Path::new("/proc/self")), None, "the test process is not a kqd");
    }
}
