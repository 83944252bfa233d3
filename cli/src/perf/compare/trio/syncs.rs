//! The `syncs` row: how many syncs in series an operation waits for. strace delays every sync so much that nothing else
//! counts.

use super::LocalCluster;
use crate::compare::bench::Bench;
use crate::compare::broker::cannot_write;
use crate::compare::child::{last_lines, run};
use crate::compare::load::LoadTarget;
use crate::compare::measure::Measure::*;
use crate::compare::readiness::make_topic;
use crate::compare::target::Sample;
use kq_cli_base::failure::Failure;
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

const SCRIPT: &str = include_str!("syncs.py");
const SYNC_DELAY: Duration = Duration::from_millis(20);
const SYNC_CALLS: &str = "fdatasync,fsync,syncfs";
const PARTITIONS: u32 = 30;
const TIMEOUT: Duration = Duration::from_secs(600);

/// The command that starts a broker with delayed syncs. With `-D`, the broker stays the child process.
pub(crate) fn wrapper() -> Vec<String> {
    let inject = format!("inject={SYNC_CALLS}:delay_exit={}", SYNC_DELAY.as_micros());
    let trace = format!("trace={SYNC_CALLS}");
    ["strace", "-D", "-f", "--seccomp-bpf", "-o", "/dev/null", "-e", &trace, "-e", &inject].map(String::from).into()
}

/// # Errors
/// Fails if strace is missing.
pub(crate) fn require_strace(bench: &Bench<'_>) -> Result<(), Failure> {
    let found = run(Command::new("strace").arg("-V"), TIMEOUT, &bench.stop);
    found.map(drop).map_err(|failure| failure.hint("the syncs row needs strace 5.3 or later; install it"))
}

/// Measures a cluster that was started with [`wrapper`].
///
/// # Errors
/// Fails if a broker or the script fails.
pub(crate) fn measure(bench: &Bench<'_>, cluster: &LocalCluster) -> Result<Sample, Failure> {
    for topic in ["background", "measured"] {
        make_topic(&mut cluster.client()?, topic, PARTITIONS)?;
        cluster.await_in_sync(bench, topic)?;
    }
    let script = bench.work.join("syncs.py");
    std::fs::write(&script, SCRIPT).map_err(cannot_write(&script))?;
    let mut command = Command::new(&bench.python);
    command.arg(&script).args([cluster.bootstrap(), PARTITIONS.to_string(), bench.seconds.to_string()]);
    let ended = run(&mut command, TIMEOUT + Duration::from_secs_f64(bench.seconds * 5.0), &bench.stop)?;
    let medians: Value = serde_json::from_str(&ended.stdout).unwrap_or_default();
    let names = [
        (IdleWriteSyncs, "idle_write"),
        (WriteSyncs, "write"),
        (CommitSyncs, "commit"),
        (TransactionSyncs, "transaction"),
        (AbortSyncs, "abort"),
    ];
    let syncs = names.map(|(measure, name)| Some((measure, medians[name].as_f64()? / SYNC_DELAY.as_secs_f64())));
    syncs.into_iter().collect::<Option<Sample>>().ok_or_else(|| {
        let mut failure = Failure::new("LOAD", format!("the workload on {} failed: {}", cluster.kind, ended.status));
        failure.causes.extend(last_lines(&ended.stderr));
        failure
    })
}
