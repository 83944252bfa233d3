//! Real transactional clients in child processes: librdkafka uses the first protocol (TV1), and Java the second (TV2).
//! `txn_client.py` and `TxnClient.java` run one command per line:
//!
//! - `init ID TIMEOUT_MS` replaces the producer.
//! - `write TOPIC PARTITION,KEY,VALUE...` begins a transaction and waits for the records' acknowledgements.
//! - `commit` and `abort` end it.
//! - `copy SOURCE SINK` consumes from the offsets of the group `SINK`, and returns the number of records. If there are
//!   any, it begins a transaction with their copies and the new offsets. A copy's key is its source offset.
//! - `read TOPIC` returns every `PARTITION,OFFSET,KEY,VALUE` under `read_committed` (librdkafka only).
//! - `offsets GROUP TOPIC` returns the group's stable offsets (librdkafka only).

use crate::external_clients::{JAVA, Kind, bootstrap};
use crate::ledger::Entry;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

const TESTS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests");
/// Longer than the clients' own timeouts.
const REPLY_TIMEOUT: Duration = Duration::from_secs(150);

/// A transactional producer. It must be initialized again after any error.
pub trait TxnProducer {
    fn init(&mut self, id: &str, timeout: Duration) -> Result<(), String>;
    /// Begins a transaction and writes the entries.
    fn write(&mut self, topic: &str, entries: &[Entry]) -> Result<(), String>;
    fn end(&mut self, commit: bool) -> Result<(), String>;
}

/// A running client.
pub struct TxnClient {
    child: Child,
    stdin: ChildStdin,
    replies: Receiver<String>,
    log_path: PathBuf,
}

impl TxnClient {
    /// Starts a client that logs to `name.log` in `dir`.
    pub fn start(kind: Kind, name: &str, dir: &Path) -> Result<TxnClient, String> {
        let location = kind.location();
        let mut command = Command::new(if kind == Kind::Java { "java" } else { location.as_str() });
        match kind {
            Kind::Librdkafka => command.arg(format!("{TESTS_DIR}/hosts/txn_client.py")),
            Kind::Java => command.args(JAVA).args([
                format!("-Dlog4j2.configurationFile={TESTS_DIR}/clients/log4j2.properties"),
                "-cp".to_owned(),
                format!("{location}/*"),
                format!("{TESTS_DIR}/hosts/TxnClient.java"),
            ]),
        };
        let failed = |error: std::io::Error| format!("cannot start the client {name}: {error}");
        let log_path = dir.join(format!("{name}.log"));
        let log = File::create(&log_path).map_err(failed)?;
        command.arg(bootstrap()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut child = command.spawn().map_err(failed)?;
        let stdin = child.stdin.take().expect("a pipe");
        let stdout = child.stdout.take().expect("a pipe");
        let (sender, replies) = channel();
        std::thread::spawn(move || {
            BufReader::new(stdout).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(TxnClient { child, stdin, replies, log_path })
    }

    /// Runs a command and returns its result.
    pub fn call(&mut self, command: &str) -> Result<String, String> {
        let verb = command.split(' ').next().unwrap_or_default();
        let sent = writeln!(self.stdin, "{command}").map_err(|error| error.to_string());
        match sent.and_then(|()| self.replies.recv_timeout(REPLY_TIMEOUT).map_err(|error| error.to_string())) {
            Ok(reply) => match reply.strip_prefix("ok") {
                Some(result) => Ok(result.trim().to_owned()),
                None => Err(format!("{verb}: {reply}")),
            },
            Err(why) => {
                // A late reply would be taken for that of the next command.
                let _ = self.child.kill();
                Err(format!("{verb}: the client exited or hangs ({why}), see {}", self.log_path.display()))
            }
        }
    }
}

impl TxnProducer for TxnClient {
    fn init(&mut self, id: &str, timeout: Duration) -> Result<(), String> {
        self.call(&format!("init {id} {}", timeout.as_millis())).map(drop)
    }

    fn write(&mut self, topic: &str, entries: &[Entry]) -> Result<(), String> {
        let records: Vec<String> =
            entries.iter().map(|entry| format!("{},{},{}", entry.partition, entry.key, entry.value)).collect();
        self.call(&format!("write {topic} {}", records.join(" "))).map(drop)
    }

    fn end(&mut self, commit: bool) -> Result<(), String> {
        self.call(if commit { "commit" } else { "abort" }).map(drop)
    }
}

impl Drop for TxnClient {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
