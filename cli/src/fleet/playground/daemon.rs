//! One playground broker, which is this executable in daemon mode. It runs in its own process group, so that it is
//! signalled only once on Ctrl-C, by the playground, and stops cleanly.

use kq_cli_base::failure::{Failure, INTERRUPTED};
use kq_cli_base::time::STOP_TIMEOUT;
use kq_cli_base::wait::{self, Wait};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Timeout for a broker to become ready.
pub const BROKER_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of stderr lines kept for the error message if the daemon dies.
const LAST_LINES_MAX: usize = 20;

/// A running broker process.
pub(crate) struct Daemon {
    child: Child,
    lines: Receiver<String>,
    last: Arc<Mutex<VecDeque<String>>>,
}

impl Daemon {
    /// Starts the broker. Settings are `name=value`, and later ones override earlier ones.
    pub(crate) fn start(data: &Path, settings: &[String]) -> Result<Daemon, Failure> {
        let failed = |error: std::io::Error| Failure::new("DAEMON", "cannot start the broker").because(error);
        let program = std::env::current_exe().map_err(failed)?;
        let mut command = Command::new(program);
        command
            .arg(kq_cli_base::DAEMON_FLAG)
            .args(["--ready", "--quiet", "--exit-with-parent", "--data-dir"])
            .arg(data)
            .args(["--override", "http.listener=127.0.0.1:0"]);
        for text in settings {
            command.args(["--override", text]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let mut child = command.spawn().map_err(failed)?;
        let (sender, lines) = channel();
        let last = Arc::new(Mutex::new(VecDeque::new()));
        if let Some(stdout) = child.stdout.take() {
            std::thread::spawn(move || {
                for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                    if sender.send(line).is_err() {
                        break;
                    }
                }
            });
        }
        if let Some(stderr) = child.stderr.take() {
            let last = Arc::clone(&last);
            std::thread::spawn(move || keep_last(stderr, &last));
        }
        Ok(Daemon { child, lines, last })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Waits for the `READY PLAINTEXT://127.0.0.1:9092 …` line and returns the address and the schema registry's URL.
    pub(crate) fn wait_ready(&mut self, stop: &AtomicBool) -> Result<(String, Option<String>), Failure> {
        let wait = Wait::every(Duration::from_millis(20)).within(BROKER_TIMEOUT).stop_on(stop);
        loop {
            match self.lines.recv_timeout(Duration::from_millis(20)) {
                Ok(line) => {
                    if let Some((_, rest)) = line.strip_prefix("READY").and_then(|line| line.split_once("://")) {
                        let registry = rest.split(' ').find_map(|word| word.strip_prefix("registry="));
                        let address = rest.split([' ', ',']).next().unwrap_or_default();
                        return Ok((address.to_owned(), registry.map(str::to_owned)));
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => wait.pause(),
            }
            if wait.is_interrupted() {
                return Err(Failure::new(INTERRUPTED, "interrupted"));
            }
            if let Some(status) = self.exited()? {
                return Err(self.exit_failure("the broker did not start", status));
            }
            if wait.is_expired() {
                return Err(Failure::timed_out(format!("the broker was not ready within {BROKER_TIMEOUT:?}")));
            }
        }
    }

    /// Requests a clean shutdown with SIGTERM.
    pub(crate) fn request_stop(&mut self) -> Result<(), Failure> {
        if self.exited()?.is_none() {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        }
        Ok(())
    }

    /// Waits for the process to exit after [`Daemon::request_stop`].
    pub(crate) fn wait_stopped(&mut self) -> Result<(), Failure> {
        let wait = Wait::every(Duration::from_millis(10)).within(STOP_TIMEOUT);
        loop {
            if let Some(status) = self.exited()? {
                return if status.success() {
                    Ok(())
                } else {
                    Err(self.exit_failure("the broker did not stop cleanly", status))
                };
            }
            if !wait.next_attempt() {
                let _ = self.child.kill();
                let _ = self.child.wait();
                return Err(Failure::timed_out(format!(
                    "the broker did not stop within {STOP_TIMEOUT:?} and was killed"
                )));
            }
        }
    }

    /// Returns the exit status if the process has exited.
    pub(crate) fn exited(&mut self) -> Result<Option<ExitStatus>, Failure> {
        self.child
            .try_wait()
            .map_err(|error| Failure::new("DAEMON", "cannot get the status of the broker process").because(error))
    }

    /// Builds a failure that includes the last lines of stderr.
    pub(crate) fn exit_failure(&self, what: &str, status: ExitStatus) -> Failure {
        // Give the reader thread time to drain the pipe.
        wait::pause(Duration::from_millis(50));
        let mut failure = Failure::new("DAEMON", format!("{what}: {status}"));
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        failure.causes.extend(last.iter().cloned());
        if failure.causes.is_empty() {
            failure.hint =
                Some("see server.log next to the data directory; use --data-dir to keep it after exit".into());
        }
        failure
    }
}

impl Drop for Daemon {
    /// Kills the process, so that a failed playground leaves no broker running.
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

fn keep_last(stderr: impl Read, last: &Mutex<VecDeque<String>>) {
    for line in BufReader::new(stderr).lines().map_while(Result::ok) {
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.len() == LAST_LINES_MAX {
            last.pop_front();
        }
        last.push_back(line);
    }
}
