//! A test host: a network namespace on a bridge, a data directory and a kqd process. Links between hosts can be cut in
//! either direction, which drops packets silently, as in a real network partition.

use crate::drive::Drive;
use crate::net::{address, netns};
use crate::private::run;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};

/// The client port and the controller port.
pub const PORT: u16 = 9092;
pub const CONTROLLER_PORT: u16 = 9093;
const DATA: &str = "data";
const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";
/// An unused MAC address. Packets sent to it are dropped.
const BLACKHOLE_MAC: &str = "02:00:00:00:00:ff";

/// The `KQD_CORES` of a broker: that of the environment, or else by seed and ID. Of three brokers, at least one has
/// network and writer threads, and at least one does that work on its event loop.
pub fn cores(seed: u64, id: i32) -> String {
    let by_seed = ["1", "2", "8", "8"][(seed.wrapping_add(id as u64) % 4) as usize];
    std::env::var("KQD_CORES").ok().filter(|cores| !cores.is_empty()).unwrap_or_else(|| by_seed.to_owned())
}

/// One host and its broker.
pub struct Host {
    /// The broker id, starting at 1.
    pub id: i32,
    /// The directory for all of the broker's files.
    pub dir: PathBuf,
    cores: String,
    child: Option<Child>,
    starts: u32,
    paused: bool,
    cut: Vec<i32>,
    slow: bool,
    clock: Option<PathBuf>,
    /// The host's own disks: first the one the broker uses, then the one that holds its backing file, if any.
    pub drives: Vec<Drive>,
}

impl Host {
    /// Creates the host's directory. The host must already be connected to the bridge.
    pub fn new(id: i32, dir: &Path, seed: u64) -> Host {
        let dir = dir.join(format!("host{id}"));
        std::fs::create_dir_all(&dir).expect("a directory for the host");
        Host {
            id,
            dir,
            cores: cores(seed, id),
            child: None,
            starts: 0,
            paused: false,
            cut: Vec::new(),
            slow: false,
            clock: None,
            drives: Vec::new(),
        }
    }

    /// Starts the broker without waiting for it to be ready.
    pub fn start(&mut self, brokers: i32, settings: &[String]) {
        assert!(self.child.is_none(), "broker {} is already running", self.id);
        self.starts += 1;
        let voters: Vec<String> = (1..=brokers).map(|id| format!("{id}@{}:{CONTROLLER_PORT}", address(id))).collect();
        let own = address(self.id);
        let all = [
            format!("node.id={}", self.id),
            format!("controller.quorum.voters={}", voters.join(",")),
            format!("listeners=PLAINTEXT://{own}:{PORT},CONTROLLER://{own}:{CONTROLLER_PORT}"),
            format!(
                "log.dirs={}",
                self.log_dirs().iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(",")
            ),
            "http.listener=127.0.0.1:8080".to_owned(),
        ];
        let kqd = std::env::var("KQ_FAULT_KQD").unwrap_or_else(|_| env!("CARGO_BIN_EXE_kqd").to_owned());
        let program = ["ip", "netns", "exec", &netns(self.id), &kqd, "--exit-with-parent"];
        let mut command = crate::kqd::command(&program, &[&all, settings].concat());
        command.env("PATH", crate::private::path()).env("KQD_CORES", &self.cores);
        let out = File::create(self.stdout_path()).expect("a file for the broker's stdout");
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.dir.join("kqd.log"))
            .expect("a file for the broker's log");
        if let Some(clock) = &self.clock {
            command.env("LD_PRELOAD", FAKETIME).env("FAKETIME_TIMESTAMP_FILE", clock);
            command.env("FAKETIME_NO_CACHE", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        command.stdout(out).stderr(log);
        self.child = Some(command.spawn().expect("a broker"));
    }

    /// The broker's `log.dirs`.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        let second = self.drives.first().map(|drive| drive.mount_point.clone()).filter(|at| !at.ends_with(DATA));
        [self.dir.join(DATA)].into_iter().chain(second).collect()
    }

    /// Puts the log directory on a dedicated disk.
    ///
    /// # Errors
    /// Fails if the machine lacks a required tool or permission.
    pub fn add_disk(&mut self, megabytes: u64) -> Result<(), String> {
        self.drives = vec![Drive::new(&self.dir, &self.dir.join(DATA), megabytes)?];
        Ok(())
    }

    /// Adds a second log directory, on a disk whose backing file is on another disk.
    ///
    /// # Errors
    /// Fails if the machine lacks a required tool or permission.
    pub fn add_second_disk(&mut self, megabytes: u64) -> Result<(), String> {
        let shelf = Drive::new(&self.dir, &self.dir.join("shelf"), megabytes * 2)?;
        let second = Drive::new(&shelf.mount_point, &self.dir.join("more"), megabytes)?;
        self.drives = vec![second, shelf];
        Ok(())
    }

    /// Simulates a power cut and remounts the disks. Does not restart the broker.
    ///
    /// # Errors
    /// Fails if a disk cannot be remounted.
    pub fn cut_power(&mut self) -> Result<(), String> {
        // Pause first, so that the broker neither sees its disk fail nor syncs more data.
        self.pause();
        self.drives.iter().for_each(Drive::cut_power);
        self.kill();
        self.remount_disks()
    }

    /// Keeps the broker's syncs from starting, for as long as it runs. Its writes still reach the page cache.
    ///
    /// # Errors
    /// Fails if the broker is down, or strace is missing.
    pub fn hold_syncs(&self) -> Result<Child, String> {
        let pid = self.child.as_ref().ok_or("the broker is down")?.id().to_string();
        let mut strace = std::process::Command::new("strace");
        strace.args(["-f", "-qq", "-o", "/dev/null", "--trace=fsync,fdatasync"]);
        strace.args(["--inject=fsync,fdatasync:delay_enter=600s", "-p", &pid]);
        strace.spawn().map_err(|error| format!("cannot run strace: {error}"))
    }

    /// Remounts the disks, with the data that had reached them. The broker must be down.
    ///
    /// # Errors
    /// Fails if a disk cannot be remounted.
    pub fn remount_disks(&mut self) -> Result<(), String> {
        // Order matters: each disk's backing file is on the next disk.
        self.drives.iter_mut().try_for_each(Drive::unmount)?;
        self.drives.iter_mut().rev().try_for_each(Drive::mount)
    }

    /// Makes the broker's clock adjustable from its next start.
    ///
    /// # Errors
    /// Fails if libfaketime is not installed.
    pub fn enable_fake_clock(&mut self) -> Result<(), String> {
        if !Path::new(FAKETIME).exists() {
            return Err(format!("missing: {FAKETIME} (Debian package libfaketime)"));
        }
        self.clock = Some(self.dir.join("clock"));
        self.set_clock("+0");
        Ok(())
    }

    /// Sets the offset of the broker's wall clock, in seconds.
    pub fn set_clock(&mut self, offset: &str) {
        if let Some(clock) = &self.clock {
            // Replace the file atomically.
            let next = clock.with_extension("next");
            std::fs::write(&next, offset).and_then(|()| std::fs::rename(&next, clock)).expect("a clock");
        }
    }

    fn stdout_path(&self) -> PathBuf {
        self.dir.join(format!("ready-{}", self.starts))
    }

    /// Whether the broker has printed its `READY` line.
    pub fn is_ready(&self) -> bool {
        self.child.is_some() && std::fs::read_to_string(self.stdout_path()).is_ok_and(|said| said.starts_with("READY"))
    }

    /// Whether there is a process, paused or not.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Whether it is stopped by SIGSTOP.
    pub fn is_paused(&self) -> bool {
        self.paused
    }

    /// Returns the exit status if the broker has exited unexpectedly.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        let ended = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(ended)
    }

    /// Kills the broker with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        self.paused = false;
    }

    /// Sends SIGTERM and waits for the broker to exit.
    ///
    /// # Errors
    /// Fails on a timeout or a non-zero exit status.
    pub fn stop(&mut self, timeout: Duration) -> Result<(), String> {
        self.signal(Signal::TERM);
        let Some(child) = &mut self.child else { return Ok(()) };
        let deadline = Instant::now() + timeout;
        let outcome = loop {
            match child.try_wait() {
                Ok(Some(status)) if status.success() => break Ok(()),
                Ok(Some(status)) => break Err(format!("broker {} stopped with {status}", self.id)),
                _ if Instant::now() > deadline => {
                    break Err(format!("broker {} did not stop in {timeout:?}", self.id));
                }
                _ => std::thread::sleep(Duration::from_millis(10)),
            }
        };
        self.kill();
        outcome
    }

    /// SIGSTOP.
    pub fn pause(&mut self) {
        self.signal(Signal::STOP);
        self.paused = true;
    }

    /// SIGCONT.
    pub fn resume(&mut self) {
        self.signal(Signal::CONT);
        self.paused = false;
    }

    fn signal(&self, signal: Signal) {
        if let Some(child) = &self.child {
            let _ = kill_process(Pid::from_child(child), signal);
        }
    }

    /// Drops all packets from this host to `other`.
    pub fn cut(&mut self, other: i32) {
        let to = address(other);
        let args = [
            "-n",
            &netns(self.id),
            "neigh",
            "replace",
            &to,
            "lladdr",
            BLACKHOLE_MAC,
            "dev",
            "eth0",
            "nud",
            "permanent",
        ];
        run("ip", &args).expect("cut the link");
        if !self.cut.contains(&other) {
            self.cut.push(other);
        }
    }

    /// Limits inbound traffic to `rate`.
    pub fn slow_down(&mut self, rate: &str) {
        let port = format!("port{}", self.id);
        let args = ["qdisc", "replace", "dev", &port, "root", "tbf", "rate", rate];
        run("tc", &[args.as_slice(), &["burst", "128kb", "latency", "300ms"]].concat()).expect("throttle the link");
        self.slow = true;
    }

    /// Restores cut and throttled links.
    pub fn heal(&mut self) {
        for other in std::mem::take(&mut self.cut) {
            run("ip", &["-n", &netns(self.id), "neigh", "del", &address(other), "dev", "eth0"])
                .expect("restore the link");
        }
        if std::mem::take(&mut self.slow) {
            run("tc", &["qdisc", "del", "dev", &format!("port{}", self.id), "root"]).expect("remove the throttle");
        }
    }

    /// Deletes the data directory, as if the disk had been replaced.
    pub fn wipe(&mut self) {
        assert!(self.child.is_none(), "cannot wipe the disk of a running broker");
        std::fs::remove_dir_all(self.dir.join("data")).expect("delete the data directory");
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.kill();
        self.heal();
    }
}
