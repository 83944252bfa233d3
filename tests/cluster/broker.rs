//! A kqd process that is killed when the test ends.

use crate::client::Client;
use crate::kqd::{self, Started};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

pub const KQD: &str = env!("CARGO_BIN_EXE_kqd");
/// Timeout for any operation, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Overrides the number of cores that kqd detects.
pub const CORES_VARIABLE: &str = "KQD_CORES";
/// With this many cores, the event loop performs appends and serves small requests itself.
pub const INLINE: u32 = 2;
/// With this many cores, network threads own the connections and writer threads perform the appends.
pub const THREADED: u32 = 8;

pub struct Broker {
    child: Child,
    /// The client listener.
    pub address: SocketAddr,
    /// The listener for health checks and metrics. Its port is 0 if it is off.
    pub http: SocketAddr,
    /// The complete `READY` line.
    pub ready_line: String,
    dir: PathBuf,
}

/// Builds a kqd command that uses a data directory under `dir` and free ports.
pub fn command(dir: &Path, settings: &[&str]) -> Command {
    wrapped(&[], dir, settings)
}

/// Like [`command`], for a kqd that the program and arguments in `wrapper` execute.
pub fn wrapped(wrapper: &[&str], dir: &Path, settings: &[&str]) -> Command {
    kqd::command(&[wrapper, &[KQD, "--quiet"]].concat(), &kqd::local_settings(dir, settings))
}

/// The cores of a broker whose test names none: those in the environment, or else by node ID, so that a cluster has
/// nodes of both kinds on any machine. Node 1, and with it a single broker, runs inline.
fn default_cores(command: &Command) -> String {
    let id = command.get_args().filter_map(|argument| argument.to_str()?.split_once('=')).find_map(|(name, value)| {
        if matches!(name, "node.id" | "broker.id") { value.parse::<u32>().ok() } else { None }
    });
    let by_id = if id.unwrap_or(1) % 3 == 1 { INLINE } else { THREADED };
    std::env::var(CORES_VARIABLE).ok().filter(|cores| !cores.is_empty()).unwrap_or_else(|| by_id.to_string())
}

impl Broker {
    /// Starts a broker and waits until it is ready.
    pub fn start(dir: &Path, settings: &[&str]) -> Broker {
        Broker::run(command(dir, settings), dir)
    }

    /// Starts a broker for a test that depends on the number of cores.
    pub fn start_with_cores(dir: &Path, settings: &[&str], cores: u32) -> Broker {
        let mut command = command(dir, settings);
        command.env(CORES_VARIABLE, cores.to_string());
        Broker::run(command, dir)
    }

    /// Starts a broker under a resource limit, given as arguments to `ulimit`.
    pub fn start_limited(dir: &Path, settings: &[&str], limit: &str) -> Broker {
        Broker::run(wrapped(&["sh", "-c", &format!("ulimit {limit} && exec \"$@\""), "sh"], dir, settings), dir)
    }

    /// Starts a broker from a custom command.
    pub fn run(mut command: Command, dir: &Path) -> Broker {
        let named = command.get_envs().find(|(name, _)| *name == CORES_VARIABLE).and_then(|(_, cores)| cores);
        let cores = named.map_or_else(|| default_cores(&command), |cores| cores.to_string_lossy().into_owned());
        // The test runner shows this line if the test fails.
        eprintln!("starting kqd in {} with {CORES_VARIABLE}={cores}", dir.display());
        command.env(CORES_VARIABLE, cores);
        let Started { child, address, http, ready_line } = kqd::start(command.stderr(Stdio::piped()));
        Broker { child, address, http, ready_line, dir: dir.to_owned() }
    }

    pub fn client(&self) -> Client {
        Client::new(self.connect())
    }

    /// Opens a raw socket to the client listener.
    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends SIGTERM and returns the exit code.
    pub fn stop(mut self) -> Option<i32> {
        kill_process(self.pid(), Signal::TERM).unwrap();
        self.child.wait().unwrap().code()
    }

    /// Waits for the process to exit and returns the exit code.
    pub fn wait(mut self) -> Option<i32> {
        self.child.wait().unwrap().code()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// The contents of `server.log`.
    pub fn server_log(&self) -> String {
        // A thread of its own writes the file, so a line may follow the response that it belongs to.
        std::thread::sleep(std::time::Duration::from_millis(50));
        read_server_log(&self.dir)
    }

    /// Waits until `server.log` contains `text`.
    pub fn wait_for_log(&self, text: &str) {
        eventually(&format!("server.log contains '{text}'"), || self.server_log().contains(text));
    }

    /// Sends an HTTP GET request and returns the status line and body.
    pub fn http_get(&self, path: &str) -> (String, String) {
        let mut stream = TcpStream::connect(self.http).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: kqd\r\n\r\n").unwrap();
        let mut reply = String::new();
        stream.read_to_string(&mut reply).unwrap();
        let (head, body) = reply.split_once("\r\n\r\n").unwrap();
        (head.lines().next().unwrap().to_owned(), body.to_owned())
    }

    /// The value of one series in `/metrics`. `series` includes the labels.
    pub fn metric(&self, series: &str) -> Option<f64> {
        let (_, body) = self.http_get("/metrics");
        body.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    /// A numeric field of `/proc/PID/status`, in that field's unit.
    pub fn status(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        line.trim_start_matches(':').split_whitespace().next().unwrap().parse().unwrap()
    }

    /// The number of open files and sockets. It leaves out epoll and eventfd descriptors, which come with each network
    /// thread.
    pub fn open_files(&self) -> usize {
        let descriptors = std::fs::read_dir(format!("/proc/{}/fd", self.pid())).unwrap().flatten();
        let targets = descriptors.filter_map(|descriptor| std::fs::read_link(descriptor.path()).ok());
        targets.filter(|target| !target.to_string_lossy().starts_with("anon_inode:")).count()
    }

    /// The directories in `/proc` of the threads whose names start with `prefix`.
    pub fn threads(&self, prefix: &str) -> Vec<PathBuf> {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.pid())).unwrap().flatten().map(|task| task.path());
        tasks
            .filter(|task| std::fs::read_to_string(task.join("comm")).is_ok_and(|name| name.starts_with(prefix)))
            .collect()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The contents of `server.log`.
pub fn read_server_log(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("data-logs/server.log")).unwrap_or_default()
}

/// Runs a broker that is expected not to start, and returns its exit code and stderr.
pub fn run_to_exit(mut command: Command) -> (Option<i32>, String) {
    let Output { status, stderr, .. } = command.output().unwrap();
    (status.code(), String::from_utf8(stderr).unwrap())
}

/// Waits until `holds` returns true, and panics with `what` on timeout.
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
