//! The output of a run: the plan, then one line per host and step. A terminal also shows a progress bar.

use crate::failure::Failure;
use crate::fleet::plan::journal::{Outcome, StepResult};
use crate::fleet::plan::{Plan, PlanReporter, RunOptions, RunProgress, run};
use crate::fleet::topology::Node;
use crate::output::{Column, Progress, Ui};
use clap::ArgMatches;
use serde_json::json;
use std::io::{IsTerminal, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const OUTCOMES: &[Column<Outcome>] = &[
    Column::new("step", "string: the title of the step", |o| json!(o.step)),
    Column::new("host", "string: the ssh destination", |o| json!(o.host)),
    Column::new("result", "string: done, already (nothing to do), failed, or due (--dry-run)", |o| json!(o.result)),
    Column::new("detail", "string: a description of the result", |o| json!(o.detail)),
    Column::new("took_ms", "integer: duration in milliseconds", |o| json!(o.took_ms)),
];

/// Whether a command line prints a plan of changes to a cluster.
pub fn prints_plan(matches: &ArgMatches) -> bool {
    let mut path = Vec::new();
    let mut arguments = matches;
    while let Some((name, inner)) = arguments.subcommand() {
        path.push(name);
        arguments = inner;
    }
    let has = |flag: &str| matches!(arguments.try_get_one::<bool>(flag), Ok(Some(true)));
    match path.join(" ").as_str() {
        "apply" | "diff" | "cluster rebalance" | "mirror failback" | "mirror switch" => true,
        "restore" => !has("list"),
        "broker decommission" | "group seek" | "topic move" => !(has("yes") || has("status")),
        _ => has("dry_run"),
    }
}

/// Describes the output of a run, for `-o schema`.
///
/// # Errors
/// The output cannot be written.
pub fn print_schema(ui: &mut Ui) -> Result<(), Failure> {
    ui.rows(OUTCOMES, &[])
}

/// Executes a plan, and prints its outcomes if the output is for programs.
///
/// # Errors
/// The run cannot begin, a step fails, or the run is interrupted.
pub fn run_and_print(ui: &mut Ui, plan: &Plan, options: &RunOptions<'_>) -> Result<(), Failure> {
    if ui.wants_schema() {
        return print_schema(ui);
    }
    let finished = run(ui, plan, options)?;
    if !ui.is_for_people() {
        ui.rows(OUTCOMES, &finished.outcomes)?;
    }
    finished.result
}

impl PlanReporter for Ui {
    fn begin_run(&self, nodes: &[Node]) -> Box<dyn RunProgress + '_> {
        let width = nodes.iter().map(|node| node.host.chars().count()).max().unwrap_or(0);
        Box::new(RunPrinter { ui: self, width, bar: Mutex::new(None) })
    }
}

struct RunPrinter<'a> {
    ui: &'a Ui,
    /// The length of the longest host name.
    width: usize,
    bar: Mutex<Option<(Progress, u64)>>,
}

impl RunProgress for RunPrinter<'_> {
    fn plan(&self, title: &str, steps: &[(String, Vec<String>)], run: Option<&str>) {
        let run = run.map(|run| format!("   run {run}")).unwrap_or_default();
        self.ui.note(format!("Plan: {}{run}", self.ui.with_cluster(title)));
        let width = steps.iter().map(|(title, _)| title.chars().count()).max().unwrap_or(0);
        for (number, (title, hosts)) in (1..).zip(steps) {
            self.ui.note(format!("  {number:2}. {title:width$}  {}", hosts.join(" ")));
        }
    }

    fn step(&self, title: &str, hosts: usize) {
        self.ui.note(format!("+ {title}"));
        *self.bar() = Some((self.ui.progress(title, hosts as u64), 0));
    }

    fn step_finished(&self) {
        *self.bar() = None;
    }

    fn host_message(&self, host: &str, text: &str) {
        self.line(&format!("  - {host:width$}  {text}", width = self.width));
    }

    fn outcome(&self, outcome: &Outcome) {
        let word = match outcome.result {
            StepResult::Done => "done  ",
            StepResult::Already => "ok    ",
            StepResult::Failed => "FAILED",
            StepResult::Due => "to do ",
        };
        let took = match outcome.took_ms {
            0..50 => String::new(),
            ms => format!("  ({:.1} s)", Duration::from_millis(ms).as_secs_f32()),
        };
        self.host_message(&outcome.host, format!("{word}  {}{took}", outcome.detail).trim_end());
        if let Some((bar, at)) = self.bar().as_mut() {
            *at += 1;
            bar.at(*at);
        }
    }

    fn interrupted(&self) {
        self.line("interrupted: finishing the current step; press Ctrl-C again to exit immediately");
    }

    fn exit(&self, result: Result<(), Failure>) -> ! {
        self.ui.exit(result)
    }
}

impl RunPrinter<'_> {
    /// Prints a line above the progress bar.
    fn line(&self, text: &str) {
        match self.bar().as_ref() {
            Some((bar, _)) if self.ui.prints_notices() && stderr().is_terminal() => bar.line(text),
            _ => self.ui.note(text),
        }
    }

    fn bar(&self) -> std::sync::MutexGuard<'_, Option<(Progress, u64)>> {
        self.bar.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
