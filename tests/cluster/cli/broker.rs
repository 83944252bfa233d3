//! The brokers that the tests run against.

use std::path::PathBuf;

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
    let settings = crate::kqd::local_settings(&dir, &[&["log.segment.bytes=1048576"], settings].concat());
    let mut command =
        crate::kqd::command(&[env!("CARGO_BIN_EXE_kq"), "--daemon", "--quiet", "--exit-with-parent"], &settings);
    let (sender, receiver) = channel();
    // This thread never exits, because the parent-death signal fires when it does, and not when the process does.
    std::thread::spawn(move || {
        let _ = sender.send(crate::kqd::start(&mut command).address.to_string());
        loop {
            std::thread::park();
        }
    });
    let address = receiver.recv_timeout(STARTUP_TIMEOUT).expect("the broker should become ready");
    Broker { name: "kqd", address, data: dir.join("data").display().to_string() }
}
