//! The callbacks through which a run reports its steps and their outcome on each host.

use super::journal::Outcome;
use crate::topology::Node;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, Loss};
use kq_cli_base::report::Reporter;

/// The reporter of a front end that runs plans.
pub trait PlanReporter: Reporter {
    fn begin_run(&self, nodes: &[Node]) -> Box<dyn RunProgress + '_>;

    /// Shows what a run would lose. The run holds its locks meanwhile, so the answer still fits when it goes on.
    ///
    /// # Errors
    /// The user does not accept the losses.
    fn accept(&self, losses: Vec<Loss>, consent: &Consent) -> Result<(), Failure>;
}

/// Receives the progress of one run, from all of its threads.
pub trait RunProgress: Sync {
    /// The plan, with each step's title and hosts. `run` is the id of its journal, which a dry run lacks.
    fn plan(&self, title: &str, steps: &[(String, Vec<String>)], run: Option<&str>);

    /// A step starts on `hosts` hosts.
    fn step(&self, title: &str, hosts: usize);

    fn step_finished(&self);

    fn host_message(&self, host: &str, text: &str);

    /// The current step has ended on one host.
    fn outcome(&self, outcome: &Outcome);

    /// A signal has arrived, and the run stops after the current step.
    fn interrupted(&self);

    /// Reports `result` and ends the process, because a second signal has arrived while a step is still running.
    fn exit(&self, result: Result<(), Failure>) -> !;
}
