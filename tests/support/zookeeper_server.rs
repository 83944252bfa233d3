//! A real ZooKeeper server, started by `zookeeper.sh`.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/support/zookeeper.sh");
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A server process, which is killed on drop.
pub struct Server {
    /// `host:port` for clients.
    pub address: String,
    command: Command,
    child: Child,
    output: PathBuf,
}

impl Server {
    /// Starts a server in `dir` without waiting for it. `bash` is a command that runs that shell, possibly in another
    /// network namespace. `settings` are the script's.
    pub fn launch(mut bash: Command, dir: &Path, host: &str, port: u16, settings: &[String]) -> Server {
        bash.arg(SCRIPT).arg(dir).arg(format!("clientPort={port}")).args(settings).stdin(Stdio::null());
        let child = bash.spawn().expect("run zookeeper.sh");
        Server { address: format!("{host}:{port}"), command: bash, child, output: dir.join("zookeeper.out") }
    }

    /// Waits until the server serves requests.
    pub fn wait(&mut self) {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while !self.status().contains("Mode:") {
            assert!(
                matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline,
                "ZooKeeper at {} did not start:\n{}",
                self.address,
                std::fs::read_to_string(&self.output).unwrap_or_else(|_| "see the error of zookeeper.sh".to_owned())
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// The response to the `srvr` command. Empty if the server does not respond.
    pub fn status(&self) -> String {
        let mut response = String::new();
        if let Ok(mut stream) = TcpStream::connect(&self.address) {
            // A server that is still starting may accept the command and never respond.
            stream.set_read_timeout(Some(Duration::from_millis(500))).expect("a timeout");
            let _ = stream.write_all(b"srvr").and_then(|()| stream.read_to_string(&mut response));
        }
        response
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Kills the server, starts it again after `down`, and waits for it.
    pub fn restart(&mut self, down: Duration) {
        self.kill();
        std::thread::sleep(down);
        self.child = self.command.spawn().expect("run zookeeper.sh");
        self.wait();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
