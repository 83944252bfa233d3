//! Progress output of a run: the plan, then one line per host and step. A terminal also shows a progress bar.

use super::Plan;
use super::journal::{Outcome, StepResult};
use crate::output::{Progress, Ui};
use std::io::{IsTerminal, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Prints the progress of a run. Shared by all of its threads.
pub struct RunReporter<'a> {
    ui: &'a Ui,
    width: usize,
    bar: Mutex<Option<(Progress, u64)>>,
}

impl<'a> RunReporter<'a> {
    pub fn new(ui: &'a Ui, plan: &Plan) -> RunReporter<'a> {
        let width = plan.nodes.iter().map(|node| node.host.chars().count()).max().unwrap_or(0);
        RunReporter { ui, width, bar: Mutex::new(None) }
    }

    /// Prints the plan.
    pub fn plan(&self, plan: &Plan, run: Option<&str>) {
        let run = run.map(|run| format!("   run {run}")).unwrap_or_default();
        self.ui.note(format!("Plan: {}{run}", plan.title));
        let titles: Vec<String> = plan.steps.iter().map(|planned| planned.step.title()).collect();
        let width = titles.iter().map(|title| title.chars().count()).max().unwrap_or(0);
        for (number, (title, planned)) in (1..).zip(titles.iter().zip(&plan.steps)) {
            self.ui.note(format!("  {number:2}. {title:width$}  {}", plan.hosts(planned).join(" ")));
        }
    }

    /// Reports the start of a step on `hosts` hosts.
    pub fn step(&self, title: &str, hosts: usize) {
        self.ui.note(format!("+ {title}"));
        *self.bar() = Some((self.ui.progress(title, hosts as u64), 0));
    }

    /// Removes the progress bar at the end of a step.
    pub fn step_finished(&self) {
        *self.bar() = None;
    }

    /// Prints a message about one host.
    pub fn host_message(&self, host: &str, text: &str) {
        self.line(&format!("  - {host:width$}  {text}", width = self.width));
    }

    /// Prints the outcome of the step on one host.
    pub fn outcome(&self, outcome: &Outcome) {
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

    /// Prints a line above the progress bar.
    pub fn line(&self, text: &str) {
        match self.bar().as_ref() {
            Some((bar, _)) if self.ui.prints_notices() && stderr().is_terminal() => bar.line(text),
            _ => self.ui.note(text),
        }
    }

    fn bar(&self) -> std::sync::MutexGuard<'_, Option<(Progress, u64)>> {
        self.bar.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
