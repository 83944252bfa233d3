//! The supervisor that keeps kqd running without systemd: `kq --keep CONFIG STDERR_FILE [FLAG]…`, detached from its
//! parent. It restarts a crashed kqd with exponential backoff, but not one that was stopped or has an invalid
//! configuration. Only the first start of kqd gets the flags. SIGTERM stops both processes.

use kq_base::limits::Backoff;
use kq_cli_base::time::{format_time, now_ms};
use kq_cli_base::wait::Wait;
use rustix::process::{Pid, Signal, kill_process, setsid};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// The first argument that runs this executable as the supervisor.
pub const FLAG: &str = "--keep";
/// Prefix of the supervisor's own lines in kqd's stderr file.
pub(crate) const LINE_PREFIX: &str = "kept: ";

const RESTART_BACKOFF: Backoff = Backoff::new(500, 30_000);
/// The backoff is reset after kqd has run for this long.
const BACKOFF_RESET: Duration = Duration::from_secs(60);
/// kqd's exit code for an invalid configuration.
const EXIT_INVALID_CONFIG: i32 = 2;

/// Supervises kqd until it should no longer be restarted.
///
/// # Errors
/// The signal handlers cannot be installed, `log` cannot be written, or kqd cannot be started.
pub fn supervise(config: &OsStr, log: &Path, mut first_flags: Vec<OsString>) -> io::Result<()> {
    // Start a new session so that signals to the parent's session do not reach the supervisor.
    let _ = setsid();
    kqd::keep_new_files_private();
    let mut signals = Signals::new([SIGTERM, SIGINT, SIGCHLD])?;
    // Use the kqd of the supervisor's own release, even if the active release changes.
    let program = std::env::current_exe()?.with_file_name("kqd");
    let mut restarts: u32 = 0;
    loop {
        let began = Instant::now();
        let words = File::options().create(true).append(true).open(log)?;
        let flags = std::mem::take(&mut first_flags);
        let (status, wanted) = run_once(&program, config, &flags, words, &mut signals)?;
        if wanted || status.success() || status.code() == Some(EXIT_INVALID_CONFIG) {
            return Ok(());
        }
        if began.elapsed() > BACKOFF_RESET {
            restarts = 0;
        }
        let pause = RESTART_BACKOFF.delay(restarts);
        let mut words = File::options().create(true).append(true).open(log)?;
        // Keep supervising even if the disk is full.
        let _ = writeln!(words, "{LINE_PREFIX}{} kqd exited: {status}; restarting in {pause:?}", format_time(now_ms()));
        if sleep_unless_stopped(pause, &mut signals) {
            return Ok(());
        }
        restarts = restarts.saturating_add(1);
    }
}

/// Runs kqd until it exits. Returns its exit status and whether a stop was requested.
fn run_once(
    program: &Path,
    config: &OsStr,
    flags: &[OsString],
    words: File,
    signals: &mut Signals,
) -> io::Result<(ExitStatus, bool)> {
    let mut command = Command::new(program);
    command.arg("--config").arg(config).args(["--quiet", "--exit-with-parent"]).args(flags);
    let mut child = command.stdin(Stdio::null()).stdout(words.try_clone()?).stderr(words).spawn()?;
    let mut wanted = false;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok((status, wanted));
        }
        for signal in signals.wait() {
            // A second signal would abort kqd's graceful shutdown.
            if signal != SIGCHLD && !wanted {
                wanted = true;
                let _ = kill_process(Pid::from_child(&child), Signal::TERM);
            }
        }
    }
}

/// Sleeps for `pause`. Returns true as soon as a stop is requested.
fn sleep_unless_stopped(pause: Duration, signals: &mut Signals) -> bool {
    let wait = Wait::every(Duration::from_millis(20)).within(pause);
    while !wait.is_expired() {
        if signals.pending().any(|signal| signal != SIGCHLD) {
            return true;
        }
        wait.pause();
    }
    false
}
