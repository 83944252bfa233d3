//! `kq audit`: the history of runs that changed hosts from this machine.

use crate::args::OutputArgs;
use crate::output::{Column, OutputSchema, Ui, section};
use clap::Subcommand;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_fleet::plan::journal::{Outcome, Run};
use serde_json::json;

/// List the runs that changed hosts, or show one run's command, plan and per-host results
#[derive(clap::Args, Debug)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Secrets are never recorded.\n\nExamples:\n  kq audit\n  kq audit 20261217-3f2a\n  kq audit \
         cleanup --retain-days 60"
)]
pub(crate) struct Args {
    /// Id of the run to show
    id: Option<String>,
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Delete old runs from the history
    #[command(after_help = "Example:\n  kq audit cleanup --retain-days 60")]
    Cleanup {
        /// Keep runs from the last N days
        #[arg(long, value_name = "N", default_value_t = 60)]
        retain_days: u32,
    },
}

const RUNS: &[Column<Run>] = &[
    Column::new("run", "string: run id", |r| json!(r.began.id)),
    Column::new("began", "string: start time in UTC", |r| json!(format_time(r.began.at_ms))),
    Column::new("who", "string: user and machine", |r| json!(r.began.who)),
    Column::new("result", "string: done, failed, running, or broken off", |r| json!(r.result())),
    Column::new("what", "string: title of the plan", |r| json!(r.began.title)),
    Column::wide("command", "list of strings: command-line arguments", |r| json!(r.began.argv)),
    Column::wide("directory", "string: working directory", |r| json!(r.began.directory)),
    Column::wide("why", "string or null: error message if the run failed", |r| {
        json!(r.ended.as_ref().and_then(|(_, failure)| failure.as_ref()).map(|failure| &failure.message))
    }),
];

struct Planned {
    step: String,
    hosts: Vec<String>,
}

const PLAN: &[Column<Planned>] = &[
    Column::new("step", "string: step name", |p| json!(p.step)),
    Column::new("hosts", "list of strings: hosts the step applies to", |p| json!(p.hosts)),
];

const OUTCOMES: &[Column<Outcome>] = &[
    Column::new("step", "string: step name", |o| json!(o.step)),
    Column::new("host", "string: ssh host name", |o| json!(o.host)),
    Column::new("result", "string: done, already, or failed", |o| json!(o.result)),
    Column::new("took_ms", "integer: duration in milliseconds", |o| json!(o.took_ms)),
    Column::new("detail", "string: details of the result", |o| json!(o.detail)),
];

pub(crate) fn schema(args: &Args) -> OutputSchema {
    match (&args.verb, &args.id) {
        (Some(Verb::Cleanup { .. }), _) => OutputSchema::None,
        (None, Some(_)) => OutputSchema::Deferred,
        (None, None) => OutputSchema::rows(RUNS),
    }
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    if let Some(Verb::Cleanup { retain_days }) = args.verb {
        let oldest = now_ms() - i64::from(retain_days) * 86_400_000;
        let old: Vec<Run> = Run::all().into_iter().filter(|run| run.began.at_ms < oldest).collect();
        old.iter().try_for_each(Run::delete)?;
        ui.note(format!("{} runs deleted", old.len()));
        return Ok(());
    }
    let Some(id) = &args.id else {
        return ui.rows(RUNS, &Run::all());
    };
    let run = Run::load(id)?;
    let plan: Vec<Planned> =
        run.began.steps.iter().map(|(step, hosts)| Planned { step: step.clone(), hosts: hosts.clone() }).collect();
    ui.sections(&[
        section("run", RUNS, std::slice::from_ref(&run)),
        section("plan", PLAN, &plan),
        section("outcomes", OUTCOMES, &run.outcomes),
    ])
}
