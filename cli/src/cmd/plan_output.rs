//! The output of a run: the plan, then one line per host and step. A terminal also shows a progress bar, and folds
//! equal lines.

use super::plan_folding::{fold_outcomes, series, without_position};
use crate::output::{Column, OutputSchema, Progress, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, Loss};
use kq_fleet::plan::journal::{Outcome, StepResult};
use kq_fleet::plan::{Plan, PlanReporter, RunOptions, RunProgress, run};
use kq_fleet::topology::Node;
use serde_json::json;
use std::collections::VecDeque;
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

/// Describes the output of a run.
pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(OUTCOMES)
}

/// Executes a plan, and prints its outcomes if the output is for programs. With `-o schema`, only describes them.
///
/// # Errors
/// The run cannot begin, a step fails, or the run is interrupted.
pub(crate) fn run_and_print(ui: &mut Ui, plan: &Plan, options: &RunOptions<'_>) -> Result<(), Failure> {
    schema().print_or_run(ui, |ui| {
        let finished = run(ui, plan, options)?;
        if !ui.is_for_people() {
            ui.rows(OUTCOMES, &finished.outcomes)?;
        }
        finished.result
    })
}

impl PlanReporter for Ui {
    fn accept(&self, losses: Vec<Loss>, consent: &Consent) -> Result<(), Failure> {
        Ui::accept(self, losses, consent)
    }

    fn begin_run(&self, nodes: &[Node]) -> Box<dyn RunProgress + '_> {
        let width = nodes.iter().map(|node| node.host.chars().count()).max().unwrap_or(0);
        let hosts = nodes.iter().map(|node| node.host.clone()).collect();
        Box::new(RunPrinter { ui: self, hosts, width, bar: Mutex::new(None), held: Mutex::default() })
    }
}

struct RunPrinter<'a> {
    ui: &'a Ui,
    hosts: Vec<String>,
    /// The length of the longest host name.
    width: usize,
    bar: Mutex<Option<(Progress, u64)>>,
    held: Mutex<Held>,
}

/// The output that waits to be folded.
#[derive(Default)]
struct Held {
    /// For each step that has not begun, whether it belongs to a series of steps on one host after another.
    steps: VecDeque<bool>,
    /// The title of the current step, while it is not printed. Only the steps of a series wait like this.
    title: Option<String>,
    /// The outcomes of the earlier steps that have printed nothing.
    of_series: Vec<Outcome>,
    of_step: Vec<Outcome>,
}

impl RunProgress for RunPrinter<'_> {
    fn plan(&self, title: &str, steps: &[(String, Vec<String>)], run: Option<&str>) {
        let run = run.map(|run| format!("   run {run}")).unwrap_or_default();
        self.ui.note(format!("Plan: {}{run}", self.ui.with_cluster(title)));
        let lines: Vec<[String; 3]> = if self.ui.folds_notices() {
            let all = series(steps);
            self.held().steps = all.iter().flat_map(|it| it.steps.clone().map(|_| it.steps.len() > 1)).collect();
            all.iter().map(|series| series.describe(steps)).collect()
        } else {
            (1..).zip(steps).map(|(n, (title, hosts))| [format!("{n}"), title.clone(), hosts.join(" ")]).collect()
        };
        let width = lines.iter().map(|[_, title, _]| title.chars().count()).max().unwrap_or(0);
        for [number, title, hosts] in lines {
            self.ui.note(format!("  {number:>2}. {title:width$}  {hosts}"));
        }
    }

    fn step(&self, title: &str, hosts: usize) {
        let mut held = self.held();
        held.title = Some(title.to_owned());
        if held.steps.pop_front() != Some(true) {
            self.release(&mut held);
        }
        *self.bar() = Some((self.ui.progress(title, hosts as u64), 0));
    }

    fn step_finished(&self) {
        *self.bar() = None;
        let mut held = self.held();
        let mut outcomes = std::mem::take(&mut held.of_step);
        match held.title.take() {
            Some(_) => held.of_series.append(&mut outcomes),
            None => self.print_folded(outcomes),
        }
    }

    fn host_message(&self, host: &str, text: &str) {
        self.release(&mut self.held());
        self.host_line(host, text);
    }

    fn outcome(&self, outcome: &Outcome) {
        let mut held = self.held();
        if self.ui.folds_notices() && outcome.result != StepResult::Failed {
            held.of_step.push(outcome.clone());
        } else {
            self.release(&mut held);
            self.print_outcome(outcome);
        }
        if let Some((bar, at)) = self.bar().as_mut() {
            *at += 1;
            bar.at(*at);
        }
    }

    fn interrupted(&self) {
        self.line("interrupted: finishing the current step; press Ctrl-C again to exit immediately");
    }

    fn exit(&self, result: Result<(), Failure>) -> ! {
        self.release(&mut self.held());
        self.ui.exit(result)
    }
}

impl Drop for RunPrinter<'_> {
    fn drop(&mut self) {
        self.release(&mut self.held());
    }
}

impl RunPrinter<'_> {
    /// Prints the earlier steps of a series, and the title of the current step.
    fn release(&self, held: &mut Held) {
        let mut outcomes = std::mem::take(&mut held.of_series);
        while let Some(title) = outcomes.first().map(|outcome| outcome.step.clone()) {
            let name = without_position(&title);
            let alike: Vec<Outcome> = outcomes.extract_if(.., |it| without_position(&it.step) == name).collect();
            self.line(&format!("+ {}", if alike.len() == 1 { &title } else { name }));
            self.print_folded(alike);
        }
        if let Some(title) = held.title.take() {
            self.line(&format!("+ {title}"));
        }
    }

    fn print_folded(&self, outcomes: Vec<Outcome>) {
        fold_outcomes(outcomes, &self.hosts).iter().for_each(|outcome| self.print_outcome(outcome));
    }

    fn print_outcome(&self, outcome: &Outcome) {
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
        self.host_line(&outcome.host, format!("{word}  {}{took}", outcome.detail).trim_end());
    }

    fn host_line(&self, host: &str, text: &str) {
        self.line(&format!("  - {host:width$}  {text}", width = self.width));
    }

    fn held(&self) -> std::sync::MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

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
