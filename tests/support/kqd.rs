//! The one way in which the Rust tests start kqd.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A kqd that accepts clients.
pub struct Started {
    pub child: Child,
    /// The first client listener.
    pub address: SocketAddr,
    /// The listener for health checks and metrics. Its port is 0 if it is off.
    pub http: SocketAddr,
    /// The complete `READY` line.
    pub ready_line: String,
}

/// The settings for free ports on loopback and a data directory under `dir`, followed by `settings`.
pub fn local_settings(dir: &Path, settings: &[&str]) -> Vec<String> {
    let data = format!("log.dirs={}", dir.join("data").display());
    let base = ["listeners=PLAINTEXT://127.0.0.1:0", "http.listener=127.0.0.1:0", &data];
    base.iter().chain(settings).map(|setting| (*setting).to_owned()).collect()
}

/// `program` is kqd with its flags, after any program that wraps it. Each setting is `NAME=VALUE`.
pub fn command(program: &[&str], settings: &[String]) -> Command {
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).arg("--ready").stdin(Stdio::null());
    command.args(settings.iter().flat_map(|setting| ["--override", setting]));
    command
}

/// Runs a [`command`], and waits until kqd is ready. A failure shows its stderr, if that is piped.
pub fn start(command: &mut Command) -> Started {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut ready_line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut ready_line).unwrap();
    let Some(rest) = ready_line.strip_prefix("READY ") else {
        let mut why = String::new();
        child.stderr.take().map(|mut stderr| stderr.read_to_string(&mut why));
        panic!("kqd did not start ({:?}): {why}", child.wait());
    };
    let (listeners, http) = rest.trim().split_once(" http=").unwrap();
    let address = listeners.split(',').next().unwrap().split_once("://").unwrap().1;
    let address = address.replace("localhost", "127.0.0.1").parse().unwrap();
    let http = if http == "off" { "127.0.0.1:0" } else { http }.parse().unwrap();
    Started { child, address, http, ready_line }
}
