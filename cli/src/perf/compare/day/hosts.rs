//! Gives each broker its own volume, network link and memory cgroup, and limits them.

use super::Scale;
use super::cleanup::Cleanup;
use crate::compare::child::{last_lines, pause, run};
use crate::compare::device;
use crate::compare::disk::sync_filesystem;
use crate::compare::trio::BROKERS;
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

/// Reads are faster than the link, so that a backfill fills the link. Writes are slower, so that a bulk load queues up
/// at the volume.
const READ_BYTES_PER_SEC: u64 = 200_000_000;
const WRITE_BYTES_PER_SEC: u64 = 30_000_000;
const LINK_QDISC: &str = "tbf rate 400mbit burst 256k latency 30ms";
/// Includes the page cache. Kafka's heap takes half of it.
const MEMORY_BYTES: u64 = 2 << 30;
/// The size of a volume's sparse image.
const VOLUME_BYTES: u64 = 12 << 30;
/// The space that the three images take at full scale.
const SPACE_GB: u32 = 33;

const BLKIO: &str = "/sys/fs/cgroup/blkio";
const MEMORY: &str = "/sys/fs/cgroup/memory";
const PROGRAMS: [&str; 6] = ["ip", "tc", "losetup", "mkfs.ext4", "mount", "nsenter"];
const BRIDGE_HOST_NUMBER: u8 = 254;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const SYNC_TIMEOUT: Duration = Duration::from_secs(120);
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The resources of one broker.
pub(super) struct Host {
    pub address: Ipv4Addr,
    /// The name of the network namespace, and of the link's outer end.
    name: String,
    mount_point: PathBuf,
    /// The loop device, as `MAJOR:MINOR`.
    device: String,
    cgroup: String,
}

/// Dropping this kills the hosts' processes and removes the hosts.
pub(super) struct Hosts {
    pub all: Vec<Host>,
    cleanup: Cleanup,
}

/// Checks that this machine can run the day rows in the directory `work`.
///
/// # Errors
/// Names the first requirement that is not met.
pub fn require_support(work: &Path, scale: Scale) -> Result<(), Failure> {
    if !rustix::process::geteuid().is_root() {
        return Err(unsupported("root, to create volumes and network namespaces").hint("run the command with sudo"));
    }
    if !Path::new(BLKIO).join("blkio.throttle.read_bps_device").exists() {
        return Err(missing_controller("blkio"));
    }
    own_memory_cgroup()?;
    for program in PROGRAMS {
        if shell(&format!("command -v {program}")).is_err() {
            return Err(unsupported(program).hint("install iproute2, util-linux and e2fsprogs"));
        }
    }
    if work.to_str().is_none_or(|path| path.contains('\n')) {
        return Err(unsupported("a --data-dir whose path is one line of UTF-8"));
    }
    let needed_gb = scale.of(SPACE_GB);
    if free_bytes(work)? < u64::from(needed_gb) * 1_000_000_000 {
        let space = format!("{needed_gb} GB of free space in {}", work.display());
        return Err(unsupported(&space).hint("choose another --data-dir, or lower --day-scale"));
    }
    Ok(())
}

impl Host {
    /// The broker's log directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.mount_point.join("data")
    }

    /// The words that run a program on this host, with the same process ID.
    pub(crate) fn wrapper(&self) -> Vec<String> {
        let processes = format!("{}/cgroup.procs", self.cgroup);
        let network = format!("--net=/run/netns/{}", self.name);
        let words = ["sh", "-c", r#"echo $$ >"$0" && exec "$@""#, processes.as_str(), "nsenter", network.as_str()];
        words.map(String::from).to_vec()
    }

    /// Has another program of this host write and sync a file on its volume, and removes the file.
    pub(crate) fn write_file(&self, megabytes: u32, stop: &AtomicBool) -> Result<(), Failure> {
        let script = format!(r#"dd if=/dev/zero of="$0" bs=1000000 count={megabytes} conv=fsync && rm "$0""#);
        let wrapper = self.wrapper();
        let mut command = Command::new(&wrapper[0]);
        command.args(&wrapper[1..]).args(["sh", "-c", &script]).arg(self.mount_point.join("copy"));
        let ended = run(&mut command, SYNC_TIMEOUT, stop)?;
        if ended.status.success() {
            return Ok(());
        }
        let mut failure = Failure::new("LOAD", format!("cannot write a file in {}", self.mount_point.display()));
        failure.causes.extend(last_lines(&ended.stderr));
        Err(failure)
    }

    pub(crate) fn free_bytes(&self) -> Result<u64, Failure> {
        free_bytes(&self.mount_point)
    }

    /// The directories of a topic's partitions, including those that are renamed for deletion.
    pub(crate) fn partition_dirs(&self, topic: &str) -> Vec<PathBuf> {
        let prefix = format!("{topic}-");
        let entries = std::fs::read_dir(self.data()).into_iter().flatten().flatten();
        let matching = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix));
        matching.map(|entry| entry.path()).collect()
    }

    /// The size of a topic's segments, including those that are renamed for deletion.
    pub(crate) fn topic_bytes(&self, topic: &str) -> u64 {
        let files = self.partition_dirs(topic).into_iter().flat_map(std::fs::read_dir).flatten().flatten();
        let segments = files.filter(|file| file.file_name().to_string_lossy().contains(".log"));
        segments.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    }
}

impl Hosts {
    /// Creates the hosts. Only their memory is limited yet.
    pub(crate) fn create(work: &Path) -> Result<Hosts, Failure> {
        let mut hosts = Hosts { all: Vec::new(), cleanup: Cleanup::start()? };
        let bridge = format!("kqday{}", std::process::id());
        hosts.add_bridge(&bridge)?;

        for number in 1..=BROKERS as u8 {
            let name = format!("{bridge}-{number}");
            let address = address(number);
            let mount_point = work.join(&name);
            hosts.add_link(&bridge, &name, address)?;
            let device = hosts.add_volume(&mount_point)?;
            let cgroup = hosts.add_cgroup(&name)?;
            hosts.all.push(Host { address, name, mount_point, device, cgroup });
        }
        Ok(hosts)
    }

    /// Limits the volumes, and both directions of the links.
    pub(crate) fn limit(&mut self) -> Result<(), Failure> {
        for Host { name, device, .. } in &self.all {
            // Cgroup v1 charges writeback to the root cgroup, so the device's limits have to be set there.
            for (direction, rate) in [("read", READ_BYTES_PER_SEC), ("write", WRITE_BYTES_PER_SEC)] {
                let file = format!("{BLKIO}/blkio.throttle.{direction}_bps_device");
                self.cleanup.add(&format!("echo {device} 0 >{file}"))?;
                shell(&format!("echo {device} {rate} >{file}"))?;
            }
            shell(&format!("tc qdisc replace dev {name} root {LINK_QDISC}"))?;
            shell(&format!("tc -n {name} qdisc replace dev eth0 root {LINK_QDISC}"))?;
        }
        Ok(())
    }

    /// A counter of the bytes read from all volumes.
    pub(crate) fn read_bytes(&self) -> Option<f64> {
        self.all.iter().map(|host| device::read_bytes(&host.device)).sum()
    }

    /// Writes the dirty pages of all volumes. A sync cannot be interrupted, so each runs on its own thread.
    pub(crate) fn sync(&self, stop: &AtomicBool) -> Result<(), Failure> {
        let dirs = self.all.iter().map(|host| host.mount_point.clone());
        let threads: Vec<_> = dirs.map(|dir| thread::spawn(move || sync_filesystem(&dir))).collect();
        let began = Instant::now();
        while !threads.iter().all(|thread| thread.is_finished()) {
            if began.elapsed() > SYNC_TIMEOUT {
                return Err(Failure::timed_out(format!("the volumes were not synced within {SYNC_TIMEOUT:?}")));
            }
            pause(SYNC_POLL_INTERVAL, stop)?;
        }
        Ok(())
    }

    fn change(&mut self, command: &str, undo: &str) -> Result<(), Failure> {
        shell(command)?;
        self.cleanup.add(undo)
    }

    fn add_bridge(&mut self, bridge: &str) -> Result<(), Failure> {
        let subnet = format!("{}/24", address(0));
        if !shell(&format!("ip route show root {subnet}"))?.is_empty() {
            let failure = Failure::new("DAY_SETUP", format!("the subnet {subnet} is in use"));
            return Err(failure.hint("run the command again, which picks another subnet"));
        }
        self.change(&format!("ip link add {bridge} type bridge"), &format!("ip link del {bridge}"))?;
        shell(&format!("ip addr add {}/24 dev {bridge}", address(BRIDGE_HOST_NUMBER)))?;
        shell(&format!("ip link set {bridge} up"))?;
        Ok(())
    }

    fn add_link(&mut self, bridge: &str, name: &str, address: Ipv4Addr) -> Result<(), Failure> {
        self.change(&format!("ip netns add {name}"), &format!("ip netns del {name}"))?;
        let add = format!("ip link add {name} type veth peer name eth0 netns {name}");
        self.change(&add, &format!("ip link del {name}"))?;
        shell(&format!("ip link set {name} master {bridge} up"))?;
        shell(&format!("ip -n {name} addr add {address}/24 dev eth0"))?;
        shell(&format!("ip -n {name} link set eth0 up"))?;
        shell(&format!("ip -n {name} link set lo up"))?;
        Ok(())
    }

    /// Returns the device's numbers.
    fn add_volume(&mut self, mount_point: &Path) -> Result<String, Failure> {
        let path = mount_point.display().to_string();
        let dir = quoted(&path);
        self.change(&format!("mkdir {dir}"), &format!("rmdir {dir}"))?;
        self.change(&format!("truncate -s {VOLUME_BYTES} {dir}.img"), &format!("rm {dir}.img"))?;

        // Without direct IO, the image would be cached too, outside the memory limit.
        let device = shell(&format!("losetup --find --show --direct-io=on {dir}.img"))?;
        self.cleanup.add(&format!("losetup -d {device}"))?;
        shell(&format!("mkfs.ext4 -q -m 0 -i 262144 -E nodiscard,lazy_itable_init=0,lazy_journal_init=1 {device}"))?;
        self.change(&format!("mount {device} {dir}"), &format!("umount -l {dir}"))?;
        shell(&format!("cat /sys/block/{}/dev", device.trim_start_matches("/dev/")))
    }

    /// Returns the cgroup's directory. It is below kq's own, so that the limits on kq apply to the brokers too.
    fn add_cgroup(&mut self, name: &str) -> Result<String, Failure> {
        let path = format!("{}/{name}", own_memory_cgroup()?);
        let dir = quoted(&path);
        let attempt = format!("kill -9 $(cat {dir}/cgroup.procs); rmdir {dir} && break; sleep 0.1");
        self.change(&format!("mkdir {dir}"), &format!("for n in $(seq 300); do {attempt}; done 2>/dev/null"))?;
        shell(&format!("echo {MEMORY_BYTES} >{dir}/memory.limit_in_bytes"))?;
        Ok(path)
    }
}

/// RFC 2544 reserves 198.18.0.0/15 for benchmarks.
fn address(host_number: u8) -> Ipv4Addr {
    Ipv4Addr::new(198, 18, std::process::id() as u8, host_number)
}

fn own_memory_cgroup() -> Result<String, Failure> {
    let text = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = text.lines().find_map(|line| line.split_once(":memory:")).map(|(_, path)| format!("{MEMORY}{path}"));
    own.filter(|dir| Path::new(dir).is_dir()).ok_or_else(|| missing_controller("memory"))
}

fn free_bytes(dir: &Path) -> Result<u64, Failure> {
    let stats = rustix::fs::statvfs(dir).map_err(|error| {
        Failure::new("DATA_DIR", format!("cannot get the free space of {}", dir.display())).because(error)
    })?;
    Ok(stats.f_bavail * stats.f_frsize)
}

fn unsupported(requirement: &str) -> Failure {
    Failure::new("DAY_SETUP", format!("the day rows need {requirement}"))
}

fn missing_controller(name: &str) -> Failure {
    unsupported(&format!("the {name} controller of cgroup v1")).hint("use a machine that mounts it in /sys/fs/cgroup")
}

/// Runs a command and returns its output. Ctrl-C does not interrupt it, so that no change is left half done.
fn shell(line: &str) -> Result<String, Failure> {
    let mut command = Command::new("sh");
    command.args(["-c", line]).process_group(0);
    let ended = run(&mut command, COMMAND_TIMEOUT, &AtomicBool::new(false))?;
    if ended.status.success() {
        return Ok(ended.stdout.trim().to_owned());
    }
    let mut failure = Failure::new("DAY_SETUP", format!("`{line}` failed: {}", ended.status));
    failure.causes.extend(last_lines(&ended.stderr));
    Err(failure)
}
