//! Runs a command on one host, without an agent. A wrapper shell watches a control pipe from kq. If the pipe closes for
//! any reason, the wrapper kills the command's whole process group.

use super::lines::{Piece, Splitter};
use crate::host::{ConnectOptions, MuxSession, Process, ProcessExit, connect};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::shell::quoted;
use std::hash::{BuildHasher, RandomState};
use std::io::{PipeReader, PipeWriter, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, channel};
use std::thread::{Builder, JoinHandle};

/// The wrapper script. `$1` is the command, which gets an empty stdin. The wrapper's own stdin is the control pipe.
/// Background processes survive if the command exits on its own. `$2` is the end marker, as a format for `printf`.
const RUN: &str = r#"
exec 3<&0 </dev/null
{ read -r _ <&3; trap '' TERM; kill -s TERM 0; sleep 2; kill -s KILL 0; } >/dev/null 2>&1 &
line=$!
sh -c "$1" 3<&-
code=$?
kill "$line" 2>/dev/null
printf "$2" 2>/dev/null
printf "$2" >&2
exit "$code""#;
/// A small stack is enough, because these threads only read a pipe.
const STACK_BYTES: usize = 256 << 10;
/// Default limit on concurrent connection attempts, because ssh handshakes cost CPU at both ends.
const CONNECTING_MAX: usize = 16;

/// Stdout or stderr.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stream {
    Out,
    Err,
}

/// An event from the command on one host.
pub enum Event {
    /// The command started. Dropping the control pipe kills it, and dropping the session ends its output.
    Began(PipeWriter, Option<MuxSession>),
    /// Complete lines of output.
    Lines(Stream, Vec<u8>),
    /// An end marker arrived: any later output on this stream is from background processes.
    Delivered(Stream),
    /// The command exited with this code. More output may follow.
    Exited(i32),
    /// The last event for this host.
    Closed,
    /// The host was unreachable, or the connection was lost.
    Lost(Failure),
}

/// Builds the command for a POSIX shell. A single word is used as shell code. Several words are quoted as a program and
/// its arguments.
pub fn shell_text(words: &[String]) -> String {
    match words {
        [text] => text.clone(),
        words => words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "),
    }
}

/// Wraps the command in [`RUN`], as root if `sudo` is set.
fn wrap_command(text: &str, marker: &str, sudo: bool) -> String {
    // Escaped, so that the output of `ps` does not contain the marker.
    let marker: String = marker.bytes().map(|byte| format!("\\{byte:03o}")).collect();
    let run = format!("set -- {} {}{RUN}", quoted(text), quoted(&marker));
    match sudo {
        false => run,
        true => {
            format!("set -- {}\n[ \"$(id -u)\" = 0 ] && exec sh -c \"$1\"\nexec sudo -n sh -c \"$1\"", quoted(&run))
        }
    }
}

/// The command and the hosts to run it on.
pub struct Plan {
    pub hosts: Vec<String>,
    pub text: String,
    pub sudo: bool,
    pub reach: ConnectOptions,
    /// Maximum number of concurrent commands. `None` means no limit.
    pub concurrency: Option<usize>,
}

type Sender = SyncSender<(usize, Event)>;

/// Starts the command on all hosts. Each event carries the host's index in the plan, and `Closed` comes last.
pub fn start_all(plan: Plan, events: &Sender) -> Result<(), Failure> {
    let workers = plan.concurrency.unwrap_or(CONNECTING_MAX).min(plan.hosts.len());
    // Random, so that no output contains it by accident.
    let marker = format!("\x1e{:016x}\n", RandomState::new().hash_one(&plan.text));
    let script = wrap_command(&plan.text, &marker, plan.sudo);
    let shared = Arc::new((plan, script, marker, AtomicUsize::new(0)));
    for _ in 0..workers {
        let shared = Arc::clone(&shared);
        let events = events.clone();
        thread(move || {
            let (plan, script, marker, next) = &*shared;
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                let Some(host) = plan.hosts.get(at) else { return };
                let began = connect(host, plan.reach).and_then(|host| host.start(script));
                let attended = began.and_then(|process| monitor(process, marker, host, at, &events));
                match attended {
                    Err(failure) => {
                        let _ = events.send((at, Event::Lost(failure)));
                        let _ = events.send((at, Event::Closed));
                    }
                    // Wait until the command exits or its monitor thread ends.
                    Ok(end) if plan.concurrency.is_some() => drop(end.recv()),
                    Ok(_) => {}
                }
            }
        })?;
    }
    Ok(())
}

fn thread(work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Failure> {
    let spawned = Builder::new().stack_size(STACK_BYTES).spawn(work);
    spawned.map_err(|error| Failure::new("THREAD", "cannot start a thread").because(error))
}

/// Forwards a process's output and exit as events. The returned channel signals the exit, because background processes
/// can hold the output open for much longer.
fn monitor(process: Process, marker: &str, host: &str, at: usize, events: &Sender) -> Result<Receiver<()>, Failure> {
    let Process { stdin, stdout, stderr, wait, session } = process;
    let _ = events.send((at, Event::Began(stdin, session)));
    let splitter = Splitter::new(marker);
    let sender = events.clone();
    let errors = thread(move || forward_output(stderr, splitter, Stream::Err, at, &sender))?;
    let splitter = Splitter::new(marker);
    let sender = events.clone();
    let output = thread(move || forward_output(stdout, splitter, Stream::Out, at, &sender))?;
    let sender = events.clone();
    let host = host.to_owned();
    let (end, end_receiver) = channel();
    thread(move || {
        let event = match wait() {
            Ok(ProcessExit::Code(code)) => Event::Exited(code),
            Ok(ProcessExit::Killed) => Event::Lost(connection_lost(&host)),
            Err(failure) => Event::Lost(failure),
        };
        let _ = (sender.send((at, event)), end.send(()));
        let _ = (errors.join(), output.join());
        let _ = sender.send((at, Event::Closed));
    })?;
    Ok(end_receiver)
}

/// The remote shell reports the command's status even after a signal, so a missing status means the connection was
/// lost.
fn connection_lost(host: &str) -> Failure {
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", format!("lost the connection to {host}")) }
        .because("the connection was lost while the command was running")
        .hint(format!("the command was terminated; check that {host} is up with `ssh {host} true`"))
        .on(host)
}

fn forward_output(mut stream: PipeReader, mut splitter: Splitter, kind: Stream, at: usize, events: &Sender) {
    let mut buffer = [0; 8 << 10];
    loop {
        let read = stream.read(&mut buffer).unwrap_or(0);
        for piece in splitter.push(&buffer[..read]) {
            let event = match piece {
                Piece::Lines(lines) => Event::Lines(kind, lines),
                Piece::Marker => Event::Delivered(kind),
            };
            if events.send((at, event)).is_err() {
                return;
            }
        }
        if read == 0 {
            return;
        }
    }
}
