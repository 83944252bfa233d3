//! A run's journal and its identity as a lock holder. Also used by commands that change hosts without a plan and print
//! their own output.

use super::journal::{Entry, Journal, Outcome, RunHeader, StepResult};
use super::lock::HostLock;
use crate::agent::facts::Facts;
use crate::agent::lock::Holder;
use crate::host::{Agent, Host};
use crate::topology::Topology;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use std::sync::Arc;
use std::time::Duration;

/// Maximum length of the title stored in a host's lock.
const TITLE_CHARS_MAX: usize = 200;

/// The journal and lock identity of a run in progress.
pub struct Record {
    pub(super) journal: Journal,
    pub(super) holder: Holder,
    /// The outcomes recorded before the run was resumed.
    pub(super) earlier: Vec<Outcome>,
}

/// Describes a run that is about to start.
pub struct Intent<'a> {
    pub cluster: &'a Topology,
    /// A one-line summary.
    pub title: &'a str,
    /// The title and hosts of each step.
    pub steps: Vec<(String, Vec<String>)>,
    /// Arguments appended to the command line on resume.
    pub resume_args: &'a [String],
}

/// The user who runs this command, as `user@machine`.
pub(crate) fn operator() -> String {
    let facts = Facts::local();
    format!("{}@{}", facts.user, facts.hostname)
}

impl Record {
    /// Creates a journal, or reopens that of the run `resumes`.
    ///
    /// # Errors
    /// The journal cannot be written. The run must not start in that case.
    pub fn open(intent: Intent<'_>, resumes: Option<&str>) -> Result<Record, Failure> {
        let title = intent.title.to_owned();
        let who = operator();
        let (journal, earlier) = match resumes {
            Some(id) => Journal::resume(id, who.clone())?,
            None => {
                let path = &intent.cluster.path;
                let began = RunHeader {
                    id: String::new(),
                    at_ms: now_ms(),
                    who: who.clone(),
                    argv: std::env::args().skip(1).chain(intent.resume_args.iter().cloned()).collect(),
                    directory: std::env::current_dir().unwrap_or_default(),
                    topology: std::path::absolute(path).unwrap_or_else(|_| path.clone()),
                    title: title.clone(),
                    steps: intent.steps,
                };
                (Journal::begin(began)?, Vec::new())
            }
        };
        // A blocked operator should see one line, not the full list of hosts.
        let title = title.chars().take(TITLE_CHARS_MAX).collect();
        let holder = Holder { who, run: journal.id.clone(), title, since_ms: now_ms() };
        Ok(Record { journal, holder, earlier })
    }

    /// Locks a host against other operators until the result is dropped.
    ///
    /// # Errors
    /// Another run holds the lock. The failure names it.
    pub fn lock(&self, host: &Arc<dyn Host>, cluster: &Topology) -> Result<HostLock, Failure> {
        HostLock::take(Agent::start(host)?, &cluster.name, &self.holder)
    }

    /// Records the outcome of a step on a host.
    ///
    /// # Errors
    /// The journal cannot be written.
    pub fn record_step(
        &self,
        step: &str,
        host: &str,
        summary: Result<String, &Failure>,
        took: Duration,
    ) -> Result<(), Failure> {
        let result = if summary.is_ok() { StepResult::Done } else { StepResult::Failed };
        let detail = summary.unwrap_or_else(|failure| failure.message.clone());
        let took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        self.journal.write(&Entry::Step(Outcome {
            step: step.to_owned(),
            host: host.to_owned(),
            result,
            detail,
            took_ms,
        }))
    }

    /// Records the end of the run. On failure, adds a hint on how to resume.
    ///
    /// # Errors
    /// The run failed, or the journal cannot be written.
    pub fn end(self, result: Result<(), Failure>) -> Result<(), Failure> {
        self.write_end(result)
    }

    /// Like [`Record::end`], for a run that exits while other threads still use the record.
    pub(super) fn write_end(&self, result: Result<(), Failure>) -> Result<(), Failure> {
        self.journal.write(&Entry::Ended { at_ms: now_ms(), failure: result.as_ref().err().cloned() })?;
        result.map_err(|mut failure| {
            // A resumed run would lack the flag too.
            if kq_cli_base::loss::Loss::is_refusal(&failure) {
                return failure.and_hint("`kq resume` takes no flags, so repeat the command itself");
            }
            let resume = format!("`kq resume {}`", self.journal.id);
            let hint =
                failure.hint.take().map_or(format!("continue with {resume}"), |hint| format!("{hint}; then {resume}"));
            failure.hint(hint)
        })
    }
}
