//! Collects the host properties that matter to kqd, without evaluating them.

mod disk;
mod network;
mod ports;

pub(crate) use disk::Disk;
pub(crate) use network::{Firewall, HostNetwork, InspectNetwork};
pub(crate) use ports::{NoConnection, ReleasePorts, TryConnect};

use super::service::Deployment;
use super::{AgentRequest, Link, daemons};
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The `sysctl` settings that are reported.
const KERNEL: [&str; 3] = ["vm.swappiness", "fs.file-max", "net.core.somaxconn"];

/// Request: inspect the host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Inspect {
    pub deployment: Deployment,
}

/// The result of [`Inspect`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HostInspection {
    /// Total memory in bytes.
    pub memory_bytes: u64,
    /// Hard limit on open files per process.
    pub open_files: u64,
    /// The readable settings among [`KERNEL`].
    pub kernel: BTreeMap<String, u64>,
    /// The CPU frequency governor.
    pub governor: Option<String>,
    /// Whether the clock is synchronised by NTP; `None` if unknown.
    pub clock_kept: Option<bool>,
    /// The directories that hold logs, and then that of `server.log`.
    pub disks: Vec<Disk>,
    /// Whether SELinux is enforcing.
    pub selinux: bool,
    /// Versions of the running kqd processes.
    pub versions: Vec<String>,
}

impl AgentRequest for Inspect {
    const NAME: &'static str = "inspect";
    type Response = HostInspection;

    fn handle(self, link: &mut Link) -> Result<HostInspection, Failure> {
        let running = daemons::Daemons.handle(link)?;
        let kernel = KERNEL.into_iter().filter_map(|name| {
            let text = fs::read_to_string(path(name)).ok()?;
            Some((name.to_owned(), text.trim().parse().ok()?))
        });
        let memory = fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let memory = memory.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next());
        let for_logs = |dir| Disk { is_for_logs: true, ..disk::inspect(dir) };
        let mut disks: Vec<Disk> = self.deployment.storage_dirs().into_iter().map(for_logs).collect();
        disks.push(disk::inspect(self.deployment.log_dir));
        Ok(HostInspection {
            memory_bytes: memory.and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) << 10,
            open_files: getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX),
            kernel: kernel.collect_map(),
            governor: fs::read_to_string("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor")
                .ok()
                .map(|governor| governor.trim().to_owned()),
            clock_kept: clock_synchronized(),
            disks,
            selinux: fs::read_to_string("/sys/fs/selinux/enforce").is_ok_and(|mode| mode.trim() == "1"),
            versions: running.into_iter().filter_map(|kqd| kqd.version).collect(),
        })
    }
}

/// The path of a `sysctl` setting under `/proc/sys`.
fn path(name: &str) -> PathBuf {
    PathBuf::from("/proc/sys").join(name.replace('.', "/"))
}

/// Reads the status, because systemd 219 has no `timedatectl show`. The label differs between versions.
fn clock_synchronized() -> Option<bool> {
    let output = Command::new("timedatectl").arg("status").env("LC_ALL", "C").output().ok()?;
    let status = String::from_utf8_lossy(&output.stdout);
    match status.lines().find_map(|line| line.split_once("synchronized:"))?.1.trim() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

/// Request: set a kernel parameter immediately and persist it across reboots.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Tune {
    /// The `sysctl` name.
    pub name: String,
    pub value: u64,
}

impl AgentRequest for Tune {
    const NAME: &'static str = "tune";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        const FILE: &str = "/etc/sysctl.d/90-kq.conf";
        let Tune { name, value } = self;
        let failed = |error: std::io::Error| {
            Failure::new("KERNEL", format!("cannot set {name}"))
                .because(error)
                .hint(format!("as root: sysctl -w {name}={value}"))
        };
        if !KERNEL.contains(&name.as_str()) {
            return Err(Failure::new("KERNEL", format!("kq does not manage the kernel parameter {name}")));
        }
        fs::write(path(&name), value.to_string()).map_err(failed)?;
        let others = fs::read_to_string(FILE).unwrap_or_default();
        let own = format!("{name} = ");
        let mut text: String = others.lines().filter(|line| !line.starts_with(&own)).flat_map(|l| [l, "\n"]).collect();
        text.push_str(&format!("{own}{value}\n"));
        fs::create_dir_all("/etc/sysctl.d").and_then(|()| fs::write(FILE, text)).map_err(failed)
    }
}

/// Request: read the host's clock, in microseconds since the Unix epoch.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Clock;

impl AgentRequest for Clock {
    const NAME: &'static str = "clock";
    type Response = i64;

    fn handle(self, _: &mut Link) -> Result<i64, Failure> {
        Ok(kq_cli_base::time::now_us())
    }
}
