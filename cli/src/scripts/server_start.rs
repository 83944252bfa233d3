//! `kafka-server-start.sh`: runs the kqd of this installation, in the foreground or detached.

use super::installation::Installation;
use super::options::FAILED;
use crate::output::{Settings, Ui, printable};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use kq_fleet::agent::tail::record_log_dir;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const NAME: &str = "kafka-server-start.sh";
/// The file for a detached broker's stdout and stderr.
pub(crate) const OUTPUT_FILE: &str = "kafkaServer.out";
/// The first argument with which this script runs itself to start a new session before it becomes kqd.
const NEW_SESSION: &str = "--new-session";
/// How long `-daemon` waits for the broker to become ready or fail. It is short, because the first voter of a quorum
/// is not ready until the caller has started the others.
const STARTUP_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum size of the broker's output that is read, in bytes.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

pub(crate) fn main(words: &[OsString]) -> u8 {
    let args = words.get(1..).unwrap_or_default();
    let result = match args {
        [flag, args @ ..] if flag == NEW_SESSION => exec_in_new_session(args),
        [flag, args @ ..] if flag == "-daemon" && !args.is_empty() => start(args, true),
        [first, ..] if !["-daemon", "-h", "--help"].iter().any(|flag| first == flag) => start(args, false),
        _ => {
            println!("USAGE: {NAME} [-daemon] server.properties [--override property=value]*");
            return FAILED;
        }
    };
    Ui::new(NAME, Settings::default()).finish(result)
}

fn start(args: &[OsString], is_daemon: bool) -> Result<(), Failure> {
    let installation = Installation::own()?;
    let (args, log_dir) = with_log_dir(args, &installation)?;
    // Without the record, `kq logs` still finds the log while the broker runs.
    let _ = record_log_dir(&log_dir);
    if is_daemon { detach(&args, &log_dir) } else { Err(exec(&installation, &args)) }
}

/// Checks the configuration. Returns kqd's arguments and the directory of `server.log`, which comes from the first of:
/// `--override server.log.dir`, `LOG_DIR`, `server.log.dir` in the file, and `logs` in the installation.
fn with_log_dir(args: &[OsString], installation: &Installation) -> Result<(Vec<OsString>, PathBuf), Failure> {
    let configured_dir =
        |args: &[OsString]| match kqd::settings_of(args.iter().cloned(), Path::new(""), std::env::vars_os()) {
            Ok(settings) => Ok(settings.server_log_dir.map(PathBuf::from)),
            Err(causes) => {
                Err(Failure { causes, ..Failure::new("CONFIG", "invalid configuration; kqd was not started") })
            }
        };
    let with_override = |dir: &Path| {
        let setting = format!("server.log.dir={}", dir.display());
        [OsString::from("--override"), setting.into()].into_iter().chain(args.iter().cloned()).collect::<Vec<_>>()
    };
    let full_args = match std::env::var_os("LOG_DIR").filter(|dir| !dir.is_empty()) {
        Some(dir) => with_override(Path::new(&dir)),
        None => args.to_vec(),
    };
    Ok(match configured_dir(&full_args)? {
        Some(dir) => (full_args, std::path::absolute(&dir).unwrap_or(dir)),
        None => (with_override(&installation.logs()), installation.logs()),
    })
}

/// Replaces this process with kqd. Returns only on failure.
fn exec(installation: &Installation, args: &[OsString]) -> Failure {
    let error = Command::new(&installation.kqd).args(args).exec();
    Failure::new("START", format!("cannot run {}", installation.kqd.display()))
        .because(error)
        .hint("kqd must be in the same directory as kq")
}

/// Leaves the caller's session, so that neither a closed terminal nor Ctrl-C stops the broker.
fn exec_in_new_session(args: &[OsString]) -> Result<(), Failure> {
    rustix::process::setsid().map_err(|error| Failure::new("START", "cannot start a new session").because(error))?;
    Err(exec(&Installation::own()?, args))
}

/// Starts kqd without any of the caller's standard streams, which ssh would wait for, and reports an early failure.
fn detach(args: &[OsString], log_dir: &Path) -> Result<(), Failure> {
    let path = log_dir.join(OUTPUT_FILE);
    let failed = |error: io::Error| {
        Failure::new("START", format!("cannot start kqd with its output in {}", path.display()))
            .because(error)
            .hint("set LOG_DIR to a writable directory")
    };
    kqd::keep_new_files_private();
    fs::create_dir_all(log_dir).map_err(failed)?;
    // The file is not truncated, because a running broker may be using it.
    let stdout = File::options().create(true).append(true).open(&path).map_err(failed)?;
    let mut reader = File::open(&path).map_err(failed)?;
    reader.seek(SeekFrom::End(0)).map_err(failed)?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    // Unlike this file, server.log is rotated, so log messages go only there.
    command.arg0(NAME).args([NEW_SESSION, "--quiet", "--ready"]).args(args);
    command.stdin(Stdio::null()).stderr(stdout.try_clone().map_err(failed)?).stdout(stdout);
    let mut child = command.spawn().map_err(failed)?;
    let wait = Wait::every(POLL_INTERVAL).within(STARTUP_WAIT);
    let mut reader = reader.take(OUTPUT_BYTES_MAX);
    let mut bytes = Vec::new();
    while !wait.is_expired() {
        let status = child.try_wait().map_err(failed)?;
        reader.read_to_end(&mut bytes).map_err(failed)?;
        let output = String::from_utf8_lossy(&bytes);
        match status {
            Some(status) if !status.success() => {
                let causes = output.lines().map(|line| line.trim_start_matches("kqd: ").to_owned()).collect();
                return Err(Failure { causes, ..Failure::new("START", format!("kqd did not start ({status})")) });
            }
            None if !output.lines().any(|line| line.starts_with("READY ")) => wait.pause(),
            _ => return Ok(()),
        }
    }
    let log = log_dir.join("server.log");
    eprintln!("kqd (pid {}) is still starting; see {}", child.id(), printable(&log.to_string_lossy()));
    Ok(())
}
