//! The brokers that the tests run against.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::channel;
use std::time::Duration;

pub use crate::brokers;

#[derive(Debug)]
pub struct Broker {
    /// `kqd` or `kafka`.
    pub name: &'static str,
    pub address: String,
    /// The log directory, or empty if unknown.
    pub data: String,
}

/// How long a broker may take to start.
pub const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);

pub fn fresh_dir(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("cli-broker-{name}"));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).expect("create the broker directory");
    dir
}

/// Starts `command` and waits for a stdout line that satisfies `is_ready`. The spawning thread never exits, because the
/// parent-death signal fires when that thread ends, not the process.
fn start(mut command: Command, is_ready: fn(&str) -> bool) -> (Child, String) {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("spawn the broker");
        let stdout = child.stdout.take().expect("piped stdout");
        let mut child = Some(child);
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if let Some(child) = child.take_if(|_| is_ready(&line)) {
                let _ = sender.send((child, line));
            }
        }
        loop {
            std::thread::park();
        }
    });
    receiver.recv_timeout(STARTUP_TIMEOUT).expect("the broker should become ready")
}

/// The shared kqd. It starts on first use and exits with the test process.
pub fn kqd() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    KQD.get_or_init(|| {
        if let Ok(address) = std::env::var("KQ_TEST_BOOTSTRAP") {
            return Broker { name: "KQ_TEST_BOOTSTRAP", address, data: String::new() };
        }
        start_kqd("kqd", &[])
    })
}

/// Starts a kqd with additional `NAME=VALUE` settings in the directory `name`. It exits with the test process.
pub fn start_kqd(name: &str, settings: &[&str]) -> Broker {
    let dir = fresh_dir(name);
    let mut command = Command::new(env!("CARGO_BIN_EXE_kq"));
    command
        .args(["--daemon", "--ready", "--quiet", "--exit-with-parent", "--data-dir"])
        .arg(dir.join("data"))
        .args(["--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "http.listener=127.0.0.1:0"])
        .args(["--override", "log.segment.bytes=1048576"]);
    command.args(settings.iter().copied().flat_map(|setting| ["--override", setting]));
    let (_child, line) = start(command, |line| line.starts_with("READY"));
    let address = line.split_once("://").and_then(|(_, rest)| rest.split([' ', ',']).next());
    let address = address.expect("READY NAME://HOST:PORT").to_string();
    Broker { name: "kqd", address, data: dir.join("data").display().to_string() }
}
