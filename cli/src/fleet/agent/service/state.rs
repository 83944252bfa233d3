//! Reports what is deployed on a host and whether kqd is running.

use super::prepare::ids;
use super::{Deployment, InEffect};
use crate::agent::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::since_boot_s;
use rustix::process::Pid;
use serde::{Deserialize, Serialize};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The value of [`Running::outdated`] if only the configuration differs from what is deployed.
pub(crate) const CONFIG_CHANGED: &str = "its configuration was changed";

/// Request: report the service status.
#[derive(Debug, Serialize, Deserialize)]
pub struct State(pub Deployment);

/// The status of kqd on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// The active release, which the next start will use.
    pub release: Option<String>,
    /// Whether both the kqd executable and the configuration exist.
    pub whole: bool,
    /// The kqd process, if it is running.
    pub running: Option<Running>,
    /// Whether systemd or the supervisor is keeping kqd running.
    pub kept: bool,
    /// Whether kqd was stopped as part of a restart.
    pub restarting: bool,
    /// Total and free bytes on the file system of the first data directory.
    pub disk: Option<(u64, u64)>,
}

/// A running kqd process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Running {
    pub pid: u32,
    pub uptime_ms: u64,
    /// The release it was started from.
    pub release: Option<String>,
    /// Why kqd needs a restart to match what is deployed, if it does.
    pub outdated: Option<String>,
}

impl ServiceStatus {
    /// Checks that kqd is deployed.
    ///
    /// # Errors
    /// The release or the configuration is missing.
    pub(crate) fn require_deployed(&self, deployment: &Deployment) -> Result<(), Failure> {
        if self.whole {
            return Ok(());
        }
        let message = format!("the release or the configuration is missing in {}", deployment.deploy_dir.display());
        Err(Failure::new("NOT_DEPLOYED", message).hint("run `kq cluster deploy` first"))
    }
}

impl AgentRequest for State {
    const NAME: &'static str = "state";
    type Response = ServiceStatus;

    fn idle_timeout(&self) -> Duration {
        Duration::ZERO
    }

    fn handle(self, _: &mut Link) -> Result<ServiceStatus, Failure> {
        Ok(service_status(&self.0))
    }
}

/// Request: read the configuration file. The response is `None` if there is none.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Config(pub Deployment);

impl AgentRequest for Config {
    const NAME: &'static str = "config";
    type Response = Option<String>;

    fn handle(self, _: &mut Link) -> Result<Option<String>, Failure> {
        Ok(fs::read_to_string(self.0.config()).ok())
    }
}

/// Collects the service status.
pub(crate) fn service_status(deployment: &Deployment) -> ServiceStatus {
    let release = fs::read_link(deployment.current()).ok().as_deref().and_then(last_part);
    let disk = deployment.data_dirs.first().and_then(|dir| rustix::fs::statvfs(existing(dir)).ok());
    ServiceStatus {
        whole: deployment.current().join("bin/kqd").is_file() && deployment.config().is_file(),
        running: kqd(deployment).and_then(|pid| running(deployment, pid, release.as_deref())),
        kept: if deployment.systemd {
            super::unit::is_active(deployment)
        } else {
            supervisor_pid(deployment).is_some()
        },
        restarting: deployment.restart_marker().exists(),
        release,
        disk: disk.map(|disk| (disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize)),
    }
}

fn running(deployment: &Deployment, pid: Pid, current: Option<&str>) -> Option<Running> {
    let uptime = uptime(pid)?;
    let program = fs::read_link(proc(pid).join("exe")).ok();
    // The path of the executable has its symlinks resolved.
    let releases = deployment.deploy_dir.join("releases");
    let releases = fs::canonicalize(&releases).unwrap_or(releases);
    let release = program.as_deref().and_then(|program| program.strip_prefix(releases).ok()?.iter().next());
    let release = release.map(|part| part.to_string_lossy().into_owned());
    let changed = !InEffect::load(deployment, pid).satisfies(fs::read_to_string(deployment.config()).ok().as_deref());
    let uid = fs::metadata(proc(pid)).map(|meta| meta.uid()).ok();
    let user = deployment.user.as_deref().filter(|user| ids(user).is_some_and(|(wanted, _)| Some(wanted) != uid));
    let outdated = match (&release, current) {
        _ if user.is_some() => user.map(|user| format!("it is not running as {user}")),
        (Some(from), Some(current)) if from != current => {
            Some(format!("it is running {from}, but the active release is {current}"))
        }
        _ if program.is_some_and(|program| program.to_string_lossy().ends_with(" (deleted)")) => {
            Some("its executable was replaced".to_owned())
        }
        _ => changed.then(|| CONFIG_CHANGED.to_owned()),
    };
    let uptime_ms = u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX);
    Some(Running { pid: pid.as_raw_nonzero().get().unsigned_abs(), uptime_ms, release, outdated })
}

/// The pid of the cluster's kqd on this host.
pub(crate) fn kqd(deployment: &Deployment) -> Option<Pid> {
    let config = deployment.config();
    process(|words| {
        Path::new(&words[0]).file_name().is_some_and(|name| name == "kqd")
            && words.iter().any(|word| Path::new(word) == config)
    })
}

/// The pid of the supervisor, which is used instead of systemd.
pub(crate) fn supervisor_pid(deployment: &Deployment) -> Option<Pid> {
    let config = deployment.config();
    process(|words| words.len() > 2 && words[1] == crate::supervisor::FLAG && Path::new(&words[2]) == config)
}

/// The first process whose arguments satisfy `wanted`. The slice is never empty.
fn process(wanted: impl Fn(&[String]) -> bool) -> Option<Pid> {
    fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        let line = String::from_utf8_lossy(line.strip_suffix(b"\0")?).into_owned();
        let words: Vec<String> = line.split('\0').map(str::to_owned).collect();
        if wanted(&words) { Pid::from_raw(pid) } else { None }
    })
}

pub(super) fn proc(pid: Pid) -> PathBuf {
    PathBuf::from(format!("/proc/{}", pid.as_raw_nonzero()))
}

/// When the process started, in clock ticks since boot.
pub(super) fn start_ticks(pid: Pid) -> Option<u64> {
    let stat = fs::read_to_string(proc(pid).join("stat")).ok()?;
    // The fields after the parenthesised name begin with field 3. Field 22 is the start time.
    stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()
}

pub(super) fn uptime(pid: Pid) -> Option<Duration> {
    let ticks = start_ticks(pid)? as f64;
    let up = since_boot_s();
    let started = ticks / rustix::param::clock_ticks_per_second().max(1) as f64;
    Duration::try_from_secs_f64((up - started).max(0.0)).ok()
}

fn last_part(path: &Path) -> Option<String> {
    Some(path.file_name()?.to_str()?.to_owned())
}

/// `path`, or its nearest existing ancestor.
fn existing(path: &Path) -> &Path {
    path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"))
}
