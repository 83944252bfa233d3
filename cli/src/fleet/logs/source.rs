//! Reads one host's log lines into a bounded queue. When following, it reconnects to an unreachable host and resumes at
//! the last position.

use crate::agent::tail::{Batch, IsDenied, LocateLog, LogPosition, Tail};
use crate::host::{Agent, ConnectOptions, Host, connect};
use crate::topology::Target;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::wait;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::Builder;
use std::time::Duration;

/// Maximum number of queued batches of lines per host.
const QUEUED_BATCHES_MAX: usize = 4;
/// Delay before reconnecting to a host.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// An event from a host's reader thread.
pub enum Event {
    /// Complete lines, in order.
    Lines(Vec<u8>),
    /// All existing lines have been sent. Later lines are new.
    Live,
    /// A status message for the user.
    Note(String),
    /// The log cannot be read.
    Failed(Failure),
}

/// Starts reading a host's log. The channel closes after the last line.
pub fn begin(target: Target, reach: ConnectOptions, question: Tail) -> Result<Receiver<Event>, Failure> {
    let (sender, receiver) = sync_channel(QUEUED_BATCHES_MAX);
    let spawned = Builder::new().spawn(move || follow(&target, reach, question, &sender));
    spawned.map_err(|error| Failure::new("THREAD", "cannot start a thread").because(error))?;
    Ok(receiver)
}

/// The receiver was dropped.
struct ReceiverDropped;

fn follow(target: &Target, reach: ConnectOptions, mut question: Tail, events: &SyncSender<Event>) {
    let host = &target.host;
    let say = |event| events.send(event).map_err(|_| ReceiverDropped);
    let mut lost = false;
    loop {
        let mut found =
            || if std::mem::take(&mut lost) { say(Event::Note(format!("reconnected to {host}"))) } else { Ok(()) };
        match read(target, reach, &mut question, events, &mut found) {
            Err(ReceiverDropped) | Ok(Ok(())) => return,
            Ok(Err(failure)) if question.follow && failure.kind == Kind::Unreachable => {
                let why = failure.causes.last().unwrap_or(&failure.message);
                // Mark the history as complete, so that the merge does not wait for this host.
                let notified = lost || say(Event::Note(format!("lost connection to {host}: {why}; retrying"))).is_ok();
                if !notified || say(Event::Live).is_err() {
                    return;
                }
                lost = true;
                wait::pause(RECONNECT_DELAY);
            }
            Ok(Err(failure)) => return drop(say(Event::Failed(failure))),
        }
    }
}

/// Starts an agent that can read the log at `path`, with sudo if the login user cannot.
///
/// # Errors
/// The host is unusable, or the log needs sudo and that fails.
pub(crate) fn start_log_reader(host: &Arc<dyn Host>, path: &Path) -> Result<Agent, Failure> {
    let mut agent = Agent::start(host)?;
    if !agent.call(&IsDenied(path.to_owned()))? {
        return Ok(agent);
    }
    Agent::start_as_root(host).map_err(|failure| {
        let message = format!("{} may not read {}", agent.facts.user, path.display());
        let hint = "log in as kqd's user or a member of its group with --ssh-user, or allow sudo without a password";
        Failure { kind: failure.kind, ..Failure::new("FILE", message) }.because(&failure).hint(hint).on(host.name())
    })
}

/// Finds the log, unless an interrupted stream is being resumed, and requests its lines.
fn request_lines(
    target: &Target,
    options: ConnectOptions,
    request: &mut Tail,
    events: &SyncSender<Event>,
) -> Result<Agent, Failure> {
    let mut agent = start_log_reader(&connect(&target.host, options)?, &request.path)?;
    if request.after.is_none() {
        let path = agent.call(&LocateLog { expected: request.path.clone(), is_configured: target.id.is_some() })?;
        if path != request.path {
            // A dropped receiver is noticed with the first lines.
            let _ = events.send(Event::Note(format!("{}: reading {}", target.host, path.display())));
            request.path = path;
        }
    }
    agent.begin(&*request)?;
    Ok(agent)
}

fn read(
    target: &Target,
    reach: ConnectOptions,
    question: &mut Tail,
    events: &SyncSender<Event>,
    found: &mut dyn FnMut() -> Result<(), ReceiverDropped>,
) -> Result<Result<(), Failure>, ReceiverDropped> {
    let mut agent = match request_lines(target, reach, question, events) {
        Ok(agent) => agent,
        Err(failure) => return Ok(Err(failure)),
    };
    let mut lines = Vec::new();
    loop {
        let batch: Batch = match agent.link().receive_json() {
            Ok(batch) => batch,
            Err(error) => return Ok(Err(as_unreachable(agent.connection_failure(error)))),
        };
        if batch.last {
            return Ok(agent.end::<Tail>());
        }
        if let Err(error) = agent.link().receive(&mut lines) {
            return Ok(Err(as_unreachable(agent.connection_failure(error))));
        }
        found()?;
        question.after = Some(batch.place).filter(|position| *position != LogPosition::default());
        if !lines.is_empty() {
            events.send(Event::Lines(std::mem::take(&mut lines))).map_err(|_| ReceiverDropped)?;
        }
        if batch.live {
            events.send(Event::Live).map_err(|_| ReceiverDropped)?;
        }
    }
}

/// Treats an agent that exits mid-stream as unreachable, so that it is started again.
fn as_unreachable(failure: Failure) -> Failure {
    Failure { kind: Kind::Unreachable, ..failure }
}
