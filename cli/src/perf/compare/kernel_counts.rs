//! Counts the system calls and the context switches of the brokers with `perf stat`.

use super::bench::Bench;
use super::child::run;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const SYSTEM_CALLS: &str = "raw_syscalls:sys_enter";
const SWITCHES: &str = "context-switches";
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Counts for some processes while a program runs.
pub(super) struct KernelCounter {
    process_ids: String,
    output: PathBuf,
}

impl KernelCounter {
    /// Returns `None` without processes, and if `perf` is missing or may not count.
    pub(crate) fn new(bench: &Bench<'_>, process_ids: &[u32]) -> Option<KernelCounter> {
        if process_ids.is_empty() {
            return None;
        }
        let process_ids: Vec<String> = process_ids.iter().map(u32::to_string).collect();
        let counter = KernelCounter { process_ids: process_ids.join(","), output: bench.work.join("perf.csv") };
        run(&mut counter.command("true".as_ref()), CHECK_TIMEOUT, &bench.stop).ok()?;
        counter.take_counts().map(|_| counter)
    }

    /// The caller adds the program's arguments.
    pub(crate) fn command(&self, program: &OsStr) -> Command {
        let mut command = Command::new("perf");
        command.args(["stat", "-x", ",", "-e", SYSTEM_CALLS, "-e", SWITCHES, "-p", &self.process_ids, "-o"]);
        command.arg(&self.output).arg("--").arg(program);
        command
    }

    /// The system calls and the switches of the last run.
    pub(crate) fn take_counts(&self) -> Option<(f64, f64)> {
        let text = std::fs::read_to_string(&self.output).ok()?;
        std::fs::remove_file(&self.output).ok()?;
        count_of(&text, SYSTEM_CALLS).zip(count_of(&text, SWITCHES))
    }
}

/// A line has the count, its unit and the event. Processes that have not run at all have no count.
fn count_of(text: &str, event: &str) -> Option<f64> {
    let line = text.lines().find(|line| line.split(',').nth(2) == Some(event))?;
    match line.split(',').next()? {
        "<not counted>" => Some(0.0),
        count => count.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_supported_event_has_a_count() {
        let text =
            "# started\n\n29,,raw_syscalls:sys_enter,1270767,100.00,,\n<not supported>,,context-switches,0,100.00,,\n";
        assert_eq!((count_of(text, SYSTEM_CALLS), count_of(text, SWITCHES)), (Some(29.0), None));
    }
}
