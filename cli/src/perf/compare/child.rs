//! Runs child processes with a timeout, and kills them when it expires or the user interrupts.

use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use kq_cli_base::wait::{Wait, pause_unless};
use std::io::Read;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Maximum number of bytes captured from each output stream.
const OUTPUT_BYTES_MAX: u64 = 4 << 20;
/// A child is polled at a high rate for this long, so that short runs are timed accurately.
const FAST_POLL_PERIOD: Duration = Duration::from_millis(50);

/// The result of a child process that has exited.
pub(crate) struct ChildOutput {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
    /// Wall-clock time from spawn to exit.
    pub took: Duration,
}

/// Kills the child process on drop.
pub(crate) struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn interrupted() -> Failure {
    Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, "interrupted") }
}

/// Checks whether the user has interrupted the command.
///
/// # Errors
/// Fails if `stop` is set.
pub fn check_interrupt(stop: &AtomicBool) -> Result<(), Failure> {
    if stop.load(Ordering::Relaxed) { Err(interrupted()) } else { Ok(()) }
}

/// Sleeps for `time`, returning early on an interrupt.
///
/// # Errors
/// Fails if `stop` is set.
pub(crate) fn pause(time: Duration, stop: &AtomicBool) -> Result<(), Failure> {
    pause_unless(stop, time);
    check_interrupt(stop)
}

/// Waits for `child` to exit. Returns `None` on timeout.
///
/// # Errors
/// Fails if `stop` is set or the process status cannot be read.
pub(crate) fn wait(child: &mut Child, timeout: Duration, stop: &AtomicBool) -> Result<Option<ExitStatus>, Failure> {
    let mut wait = Wait::every(Duration::from_micros(100)).within(timeout).stop_on(stop);
    loop {
        let ended = child
            .try_wait()
            .map_err(|error| Failure::new("CHILD", "cannot get the status of a child process").because(error))?;
        if ended.is_some() {
            return Ok(ended);
        }
        if wait.elapsed() >= FAST_POLL_PERIOD {
            wait.set_interval(Duration::from_millis(5));
        }
        if !wait.next_attempt() {
            check_interrupt(stop)?;
            return Ok(None);
        }
    }
}

fn reader(from: Option<impl Read + Send + 'static>) -> Option<JoinHandle<String>> {
    let mut from = from?;
    Some(std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = from.by_ref().take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes);
        // Drain the rest so that the child does not block on a full pipe.
        let _ = std::io::copy(&mut from, &mut std::io::sink());
        String::from_utf8_lossy(&bytes).into_owned()
    }))
}

/// Runs a program to completion and captures its output.
///
/// # Errors
/// Fails if it cannot be started, times out, or the user interrupts.
pub(crate) fn run(command: &mut Command, timeout: Duration, stop: &AtomicBool) -> Result<ChildOutput, Failure> {
    let name = command.get_program().to_string_lossy().into_owned();
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let began = Instant::now();
    let child =
        command.spawn().map_err(|error| Failure::new("CHILD", format!("cannot start {name}")).because(error))?;
    let mut child = KillOnDrop(child);
    let stdout = reader(child.0.stdout.take());
    let stderr = reader(child.0.stderr.take());
    let status = wait(&mut child.0, timeout, stop)?;
    let took = began.elapsed();
    drop(child);
    let text = |reader: Option<JoinHandle<String>>| reader.and_then(|thread| thread.join().ok()).unwrap_or_default();
    let stdout = text(stdout);
    let stderr = text(stderr);
    let status = status.ok_or_else(|| {
        let mut failure = Failure::timed_out(format!("{name} did not exit within {timeout:?} and was killed"));
        failure.causes.extend(last_lines(&stderr));
        failure
    })?;
    Ok(ChildOutput { status, stdout, stderr, took })
}

/// The last few non-empty lines of a program's output.
pub(crate) fn last_lines(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(8)..].iter().map(|line| line.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_process_exits_or_is_killed() {
        let stop = AtomicBool::new(false);
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo out; echo err >&2; exit 3"]);
        let ended = run(&mut shell, Duration::from_secs(10), &stop).unwrap();
        assert_eq!((ended.status.code(), ended.stdout.as_str(), ended.stderr.as_str()), (Some(3), "out\n", "err\n"));
        let mut sleeper = Command::new("sleep");
        sleeper.arg("60");
        let began = Instant::now();
        let late = run(&mut sleeper, Duration::from_millis(50), &stop).err().unwrap();
        assert_eq!(late.kind, Kind::TimedOut);
        stop.store(true, Ordering::Relaxed);
        assert_eq!(run(&mut sleeper, Duration::from_secs(60), &stop).err().unwrap().kind, Kind::Interrupted);
        assert!(began.elapsed() < Duration::from_secs(30));
    }

    #[test]
    fn the_last_lines_are_kept() {
        let text: String = (0..20).map(|n| format!("{n}\n\n")).collect();
        assert_eq!(last_lines(&text), ["12", "13", "14", "15", "16", "17", "18", "19"]);
        assert!(last_lines("").is_empty());
    }
}
