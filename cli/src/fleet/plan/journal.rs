//! The journal of a run: one file under `runs/` in kq's configuration directory, with a line for the plan, one per host
//! and step, and one for the result. Each line is synced before the run continues, so `kq resume` and `kq audit` see
//! the progress however kq exited.

use super::redact::redact;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::time::{format_time, now_ms};
use kq_cli_base::wait;
use kq_client::connection::profile::config_home;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// One line of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Entry {
    /// Always the first entry.
    Began(RunHeader),
    /// `kq resume` continued the run here.
    Resumed {
        /// Milliseconds since the Unix epoch.
        at_ms: i64,
        /// The user who resumed the run.
        who: String,
    },
    /// A step finished on one host.
    Step(Outcome),
    /// The run finished.
    Ended {
        /// Milliseconds since the Unix epoch.
        at_ms: i64,
        /// The failure, if the run did not succeed.
        failure: Option<Failure>,
    },
}

/// The command and plan of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunHeader {
    /// The run id.
    pub id: String,
    /// Milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// `user@machine`.
    pub who: String,
    /// The arguments after `kq`.
    pub argv: Vec<String>,
    /// The working directory.
    pub directory: PathBuf,
    /// The topology file.
    pub topology: PathBuf,
    /// The title of the plan.
    pub title: String,
    /// The title and hosts of each step.
    pub steps: Vec<(String, Vec<String>)>,
}

/// The outcome of a step on one host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The step's title.
    pub step: String,
    pub host: String,
    pub result: StepResult,
    /// A short description, or the error message.
    pub detail: String,
    pub took_ms: u64,
}

/// The result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepResult {
    /// The step was applied.
    Done,
    /// There was nothing to do.
    Already,
    /// The step failed.
    Failed,
    /// Dry run only: the step would be applied.
    Due,
}

/// The open journal of a run.
pub(crate) struct Journal {
    pub id: String,
    /// When the run was first started, in milliseconds since the Unix epoch.
    pub began_ms: i64,
    /// Locked while the run is in progress.
    file: Mutex<File>,
}

/// Number of attempts to lock a journal. Readers hold the lock briefly.
const LOCK_TRIES: u32 = 20;

/// Tries to lock a journal. Returns true if another kq holds the lock.
fn is_held(file: &File, lock: FlockOperation) -> bool {
    flock(file, lock) == Err(rustix::io::Errno::WOULDBLOCK)
}

/// The directory that holds the journals.
fn home() -> PathBuf {
    config_home().join("runs")
}

fn path(dir: &Path, id: &str) -> PathBuf {
    dir.join(format!("{id}.jsonl"))
}

fn failed(path: &Path, error: &io::Error) -> Failure {
    Failure::new("JOURNAL", format!("cannot write the run's journal {}", path.display()))
        .because(error)
        .hint("set KQ_CONFIG_HOME to use another directory for kq's files")
}

impl Journal {
    /// Creates the journal of a new run and assigns the run id.
    ///
    /// # Errors
    /// The journal cannot be written. The run must not start in that case.
    pub(crate) fn begin(mut began: RunHeader) -> Result<Journal, Failure> {
        let dir = home();
        // A command line or a diff may hold a secret that is not recognized as one.
        let made_private =
            fs::create_dir_all(&dir).and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o700)));
        made_private.map_err(|error| failed(&dir, &error))?;
        let day = format_time(began.at_ms)[..10].replace('-', "");
        let mut salt = now_ms().unsigned_abs() ^ u64::from(std::process::id()) << 20;
        loop {
            salt = salt.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            began.id = format!("{day}-{:04x}", salt >> 48);
            let path = path(&dir, &began.id);
            match File::options().append(true).create_new(true).mode(0o600).open(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(failed(&path, &error)),
                Ok(file) => {
                    // Continue without a lock on file systems that do not support locking.
                    let _ = flock(&file, FlockOperation::LockExclusive);
                    let journal = Journal { id: began.id.clone(), began_ms: began.at_ms, file: Mutex::new(file) };
                    journal.write(&Entry::Began(began))?;
                    File::open(&dir).and_then(|dir| dir.sync_all()).map_err(|error| failed(&dir, &error))?;
                    return Ok(journal);
                }
            }
        }
    }

    /// Reopens the journal of an unfinished run and returns the outcomes recorded so far.
    ///
    /// # Errors
    /// The run does not exist or is still in progress.
    pub(crate) fn resume(id: &str, who: String) -> Result<(Journal, Vec<Outcome>), Failure> {
        let run = Run::load(id)?;
        let path = path(&home(), &run.began.id);
        let file = File::options().append(true).open(&path).map_err(|error| failed(&path, &error))?;
        let mut tries = 0;
        while is_held(&file, FlockOperation::NonBlockingLockExclusive) {
            tries += 1;
            if tries == LOCK_TRIES {
                return Err(run.in_progress_failure());
            }
            wait::pause(Duration::from_millis(10));
        }
        let Run { began, outcomes, .. } = run;
        let journal = Journal { id: began.id, began_ms: began.at_ms, file: Mutex::new(file) };
        // Terminate a truncated last line so that it does not corrupt the next entry.
        journal.raw(b"\n")?;
        journal.write(&Entry::Resumed { at_ms: now_ms(), who })?;
        Ok((journal, outcomes))
    }

    /// Appends an entry and syncs it to disk.
    ///
    /// # Errors
    /// The write or the sync fails.
    pub(crate) fn write(&self, entry: &Entry) -> Result<(), Failure> {
        let mut value = serde_json::to_value(entry).map_err(|error| failed(Path::new(&self.id), &error.into()))?;
        redact(&mut value);
        self.raw(format!("{value}\n").as_bytes())
    }

    fn raw(&self, bytes: &[u8]) -> Result<(), Failure> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.write_all(bytes).and_then(|()| file.sync_data()).map_err(|error| failed(Path::new(&self.id), &error))
    }
}

/// A run, as read from its journal.
#[derive(Clone, Debug)]
pub struct Run {
    pub began: RunHeader,
    /// The outcome of each step on each host, in completion order.
    pub outcomes: Vec<Outcome>,
    /// The end time and the failure, if any. `None` while the run is in progress or if kq was killed.
    pub ended: Option<(i64, Option<Failure>)>,
    /// Whether a kq process is executing the run.
    pub live: bool,
}

impl Run {
    /// Reads a run's journal.
    ///
    /// # Errors
    /// The run does not exist.
    pub fn load(id: &str) -> Result<Run, Failure> {
        let named = !id.is_empty() && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let run = if named { Run::of_file(&path(&home(), id)) } else { None };
        run.ok_or_else(|| Failure::usage(format!("run {id} does not exist")).hint("`kq audit` lists the runs"))
    }

    /// All runs, oldest first.
    pub fn all() -> Vec<Run> {
        let files = fs::read_dir(home()).into_iter().flatten().flatten();
        let mut runs: Vec<Run> = files.filter_map(|file| Run::of_file(&file.path())).collect();
        runs.shared_sort_by(|a, b| (a.began.at_ms, &a.began.id).cmp(&(b.began.at_ms, &b.began.id)));
        runs
    }

    fn of_file(path: &Path) -> Option<Run> {
        let mut file = File::open(path).ok()?;
        let live = is_held(&file, FlockOperation::NonBlockingLockShared);
        let mut text = String::new();
        file.read_to_string(&mut text).ok()?;
        Some(Run { live, ..Run::read(&text)? })
    }

    fn read(text: &str) -> Option<Run> {
        // A crash may have truncated the last line.
        let mut entries = text.lines().filter_map(|line| serde_json::from_str(line).ok());
        let Some(Entry::Began(began)) = entries.next() else { return None };
        let mut run = Run { began, outcomes: Vec::new(), ended: None, live: false };
        for entry in entries {
            match entry {
                Entry::Began(_) => {}
                Entry::Resumed { .. } => run.ended = None,
                Entry::Step(outcome) => run.outcomes.push(outcome),
                Entry::Ended { at_ms, failure } => run.ended = Some((at_ms, failure)),
            }
        }
        Some(run)
    }

    /// Whether the run finished successfully.
    pub fn is_done(&self) -> bool {
        matches!(self.ended, Some((_, None)))
    }

    /// The run's status, as shown by `kq audit`.
    pub fn result(&self) -> &'static str {
        match &self.ended {
            Some((_, None)) => "done",
            _ if self.live => "running",
            Some((_, Some(failure))) if failure.kind != Kind::Interrupted => "failed",
            _ => "broken off",
        }
    }

    /// The failure for an attempt to resume a run that is still in progress.
    pub fn in_progress_failure(&self) -> Failure {
        let RunHeader { id, title, who, .. } = &self.began;
        let failure = Failure::new("RUNNING", format!("run {id} is still in progress: {title}, started by {who}"));
        Failure { kind: Kind::Preflight, ..failure }.hint(format!("`kq audit {id}` shows its progress"))
    }

    /// Deletes the run's journal.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub fn delete(&self) -> Result<(), Failure> {
        let path = path(&home(), &self.began.id);
        fs::remove_file(&path).map_err(|error| failed(&path, &error))
    }
}
