//! `kafka-server-stop.sh`: stops the brokers of this installation. Kafka's script signals every broker on the machine
//! and returns at once. This one leaves other installations alone, and waits so that a start can follow it.

use super::installation::Installation;
use super::options::{self, FAILED};
use crate::output::{Settings, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::STOP_TIMEOUT;
use kq_cli_base::wait::Wait;
use kq_config::{BrokerSettings, Roles};
use kq_fleet::agent::daemons::kqd_processes;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// After this time, the script says what it is waiting for.
const QUIET_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The values of `SIGNAL`, by name and number.
const SIGNALS: [(&str, &str, Signal); 3] =
    [("TERM", "15", Signal::TERM), ("INT", "2", Signal::INT), ("KILL", "9", Signal::KILL)];

/// Stop the brokers that run the kqd of this installation
#[derive(clap::Parser, Debug, Default)]
#[command(name = "kafka-server-stop.sh", after_help = "The variable SIGNAL selects TERM (the default), INT or KILL.")]
struct Options {
    /// Only nodes with exactly these roles: broker, controller or broker,controller
    #[arg(long, value_name = "ROLES", value_parser = parse_roles)]
    process_role: Option<Roles>,
    /// Only the node with this id; takes precedence over --process-role
    #[arg(long, value_name = "ID")]
    node_id: Option<i32>,
    /// Has no effect. Many scripts pass the arguments of the start script.
    #[arg(long = "daemon", hide = true)]
    _daemon: bool,
    /// Words such as `stop`, which Kafka's script ignores. An unknown option is refused, because a misspelled
    /// `--node-id` would stop every node.
    #[arg(hide = true)]
    _stray: Vec<OsString>,
}

fn parse_roles(text: &str) -> Result<Roles, &'static str> {
    match text {
        "broker" => Ok(Roles { broker: true, controller: false }),
        "controller" => Ok(Roles { broker: false, controller: true }),
        "broker,controller" | "controller,broker" => Ok(Roles { broker: true, controller: true }),
        _ => Err("expected broker, controller or broker,controller"),
    }
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    let parsed = if words.len() > 1 { options::parse(words) } else { Ok(Options::default()) };
    let options = match parsed {
        Ok(options) => options,
        Err(code) => return code,
    };
    let ui = Ui::new("kafka-server-stop.sh", Settings::default());
    match stop(&ui, &options) {
        Ok(true) => 0,
        Ok(false) => {
            println!("No kafka server to stop");
            FAILED
        }
        Err(failure) => ui.finish(Err(failure)),
    }
}

/// Returns whether any broker was selected.
fn stop(ui: &Ui, options: &Options) -> Result<bool, Failure> {
    let signal = parse_signal(&std::env::var("SIGNAL").unwrap_or_default())?;
    let installation = Installation::own()?;
    let (mut brokers, others): (Vec<_>, Vec<_>) =
        kqd_processes().into_iter().partition(|(_, process)| belongs_to(process, &installation));
    if brokers.is_empty() && !others.is_empty() {
        ui.note("kqd is running from another installation or as another user; `kq ps -N local` lists it");
    }
    brokers.retain(|(pid, process)| options.selects(ui, *pid, process));
    let mut failures = Vec::new();
    for pid in brokers.iter().filter_map(|(pid, _)| Pid::from_raw(*pid)) {
        if let Some(error) = kill_process(pid, signal).err().filter(|error| *error != Errno::SRCH) {
            failures.push(Failure::new("STOP", format!("cannot signal kqd (pid {}): {error}", pid.as_raw_nonzero())));
        }
    }
    Failure::of_many(failures, brokers.len())?;
    if let Some(pid) = await_exits(&brokers, QUIET_TIME) {
        ui.note(format!("kqd (pid {pid}) is still shutting down; waiting up to {} s", STOP_TIMEOUT.as_secs()));
    }
    match await_exits(&brokers, STOP_TIMEOUT - QUIET_TIME) {
        None => Ok(!brokers.is_empty()),
        Some(pid) => Err(Failure::new(
            "STOP",
            format!("kqd (pid {pid}) is still running after {} s", STOP_TIMEOUT.as_secs()),
        )
        .hint("its server.log says what it waits for; another signal ends it at once, which can lose acks=1 records")),
    }
}

/// Returns the process ID of a broker that still runs after `timeout`.
fn await_exits(brokers: &[(i32, PathBuf)], timeout: Duration) -> Option<i32> {
    let wait = Wait::every(POLL_INTERVAL).within(timeout);
    loop {
        let (pid, _) = brokers.iter().find(|(_, process)| is_running(process))?;
        if !wait.next_attempt() {
            return Some(*pid);
        }
    }
}

fn parse_signal(text: &str) -> Result<Signal, Failure> {
    let upper = text.to_ascii_uppercase();
    let wanted = if upper.is_empty() { "TERM" } else { upper.trim_start_matches("SIG") };
    let found = SIGNALS.into_iter().find(|(name, number, _)| wanted == *name || wanted == *number);
    found.map(|(_, _, signal)| signal).ok_or_else(|| {
        Failure::new("USAGE", format!("SIGNAL={text} is not supported")).hint("use TERM, INT or KILL, or unset SIGNAL")
    })
}

/// Whether a process runs this installation's kqd. `process` is its directory in `/proc`.
fn belongs_to(process: &Path, installation: &Installation) -> bool {
    // A process in a container may have the same path under another root directory.
    let identity = |dir: &Path| fs::metadata(dir).ok().map(|meta| (meta.dev(), meta.ino()));
    identity(&process.join("root")) == identity(Path::new("/"))
        && fs::read_link(process.join("exe")).is_ok_and(|program| is_same_program(&program, &installation.kqd))
}

/// Compares a running program with the installed one. The file may have been replaced since the start, and
/// `kq install` may have activated another release in the same `releases` directory.
fn is_same_program(running: &Path, installed: &Path) -> bool {
    let bytes = running.as_os_str().as_bytes();
    let running = Path::new(OsStr::from_bytes(bytes.strip_suffix(b" (deleted)").unwrap_or(bytes)));
    let releases = |program: &Path| -> Option<PathBuf> {
        program.ancestors().nth(3).filter(|dir| dir.ends_with("releases")).map(Path::to_owned)
    };
    running == installed || releases(running).is_some_and(|dir| Some(dir) == releases(installed))
}

/// A process that has exited stays in `/proc`, with one thread, until its parent waits for it.
fn is_running(process: &Path) -> bool {
    let status = fs::read_to_string(process.join("status"));
    status.is_ok_and(|status| !(status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n")))
}

impl Options {
    fn selects(&self, ui: &Ui, pid: i32, process: &Path) -> bool {
        if self.node_id.is_none() && self.process_role.is_none() {
            return true;
        }
        let Some(settings) = settings_of(process) else {
            ui.warn(format!("kqd (pid {pid}) was not stopped: its configuration is unreadable or no longer valid"));
            return false;
        };
        let roles = match settings.cluster.zookeeper {
            Some(_) => Roles { broker: true, controller: false },
            None => settings.cluster.roles,
        };
        self.node_id.map_or(self.process_role == Some(roles), |id| id == settings.node_id)
    }
}

/// Loads the configuration that a process was started with, as the file is now.
fn settings_of(process: &Path) -> Option<BrokerSettings> {
    let strings = |name: &str| {
        let bytes = fs::read(process.join(name)).ok()?;
        let strings = bytes.strip_suffix(b"\0").unwrap_or(&bytes).split(|byte| *byte == 0);
        Some(strings.map(|string| OsStr::from_bytes(string).to_owned()).collect::<Vec<_>>())
    };
    let environment = strings("environ")?.into_iter().filter_map(|variable| {
        let (name, value) = variable.to_str()?.split_once('=')?;
        Some((OsString::from(name), OsString::from(value)))
    });
    kqd::settings_of(strings("cmdline")?.into_iter().skip(1), &process.join("cwd"), environment).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_programs_of_the_same_installation_match() {
        let is_same = |running: &str, installed: &str| is_same_program(Path::new(running), Path::new(installed));
        assert!(is_same("/opt/kafka/bin/kqd (deleted)", "/opt/kafka/bin/kqd"));
        assert!(is_same("/opt/kq/releases/0.1.0/bin/kqd", "/opt/kq/releases/0.2.0/bin/kqd"));
        assert!(!is_same("/opt/other/bin/kqd", "/opt/kafka/bin/kqd"));
        assert!(!is_same("/srv/kq/releases/0.1.0/bin/kqd", "/opt/kq/releases/0.1.0/bin/kqd"));
    }

    #[test]
    fn signals_have_names_and_numbers() {
        let signals = ["", "sigint", "9", "STOP"].map(|text| parse_signal(text).ok());
        assert_eq!(signals, [Some(Signal::TERM), Some(Signal::INT), Some(Signal::KILL), None]);
    }
}
