//! `kq ps`: lists the kqd processes on all hosts, like `xcall.sh jps`.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::addressing;
use kq_fleet::agent::daemons::{Daemon, Daemons};
use kq_fleet::host::{Agent, connect, each};
use kq_fleet::topology::{HostArgs, Target};
use serde_json::json;

/// List the kqd processes on every host, with version, uptime, memory and ports
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 every host responded, 4 a host is unreachable.\n\nExamples:\n  kq ps\n  kq ps -N \
         kq[1-3]\n  kq ps -o json"
)]
pub(crate) struct Args {
    #[command(flatten)]
    hosts: HostArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

struct Row {
    host: String,
    daemon: Option<Daemon>,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("host", "string: ssh host name", |r| json!(r.host)),
    Column::new("pid", "integer or null: process id; null if kqd is not running", |r| {
        json!(r.daemon.as_ref().map(|d| d.pid))
    }),
    Column::new("version", "string", |r| json!(r.daemon.as_ref().map(|d| &d.version))),
    Column::new("uptime_s", "integer: seconds since the process started", |r| {
        json!(r.daemon.as_ref().map(|d| d.uptime_s))
    }),
    Column::new("memory_mib", "number: resident memory", |r| {
        json!(r.daemon.as_ref().map(|d| (d.memory_bytes as f64 / 104_857.6).round() / 10.0))
    }),
    Column::new("ports", "list of integers: listening TCP ports", |r| json!(r.daemon.as_ref().map(|d| &d.ports))),
    Column::wide("command", "string: command line", |r| json!(r.daemon.as_ref().map(|d| &d.command))),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let targets = addressing::hosts(ui, &args.hosts)?;
    let reach = args.hosts.connect_options();
    let answers = each(&targets, args.hosts.concurrency(), |target: &Target| {
        let host = connect(&target.host, reach)?;
        let mut agent = Agent::start(&host)?;
        let seen = agent.call(&Daemons)?;
        // Only root can see the executable and ports of another user's process, so retry with sudo if possible.
        let hidden = agent.facts.uid != 0 && seen.iter().any(|daemon| daemon.version.is_none());
        match hidden.then(|| Agent::start_as_root(&host)) {
            Some(Ok(mut root)) => root.call(&Daemons),
            _ => Ok(seen),
        }
    });
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for (target, answer) in targets.iter().zip(answers) {
        let row = |daemon| Row { host: target.host.clone(), daemon };
        match answer {
            Ok(daemons) if daemons.is_empty() => rows.push(row(None)),
            Ok(daemons) => rows.extend(daemons.into_iter().map(|daemon| row(Some(daemon)))),
            Err(failure) => failures.push(failure),
        }
    }
    ui.rows(COLUMNS, &rows)?;
    ui.flush()?;
    Failure::of_hosts(ui, failures, targets.len())
}
