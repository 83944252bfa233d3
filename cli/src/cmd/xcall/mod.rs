//! `kq xcall`: runs one command on all hosts in parallel.

mod screen;
mod tally;

use crate::args::OutputArgs;
use crate::output::{OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::shell::quoted;
use kq_cli_base::signal::stop_flag_on;
use kq_cli_base::time::parse_duration;
use kq_fleet::addressing;
use kq_fleet::host::open_files;
use kq_fleet::topology::HostArgs;
use kq_fleet::xcall::call::{Event, Plan, Stream, shell_text, start_all};
use kq_fleet::xcall::state::{Call, End};
use screen::{Screen, ScreenOptions};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

/// Run a command on all hosts in parallel
///
/// A single argument is run as shell code. Several arguments are a program and its arguments, passed unchanged,
/// including spaces and quotes. The command's standard input is empty. If kq exits, the command is terminated.
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 every command exited with 0, 4 a host is unreachable, otherwise 5 a command failed, \
         124 a command exceeded --timeout, 130 interrupted.\n\nExamples:\n  kq xcall jps\n  kq xcall 'df -h | grep \
         data'\n  kq xcall -N kq[1-3] --gather uname -r\n  kq xcall --sudo -- systemctl restart chrony"
)]
pub(crate) struct Args {
    /// Run as root, using `sudo -n` unless the login user is root
    #[arg(long)]
    sudo: bool,
    /// Terminate a command that runs longer than this
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Print the output after all commands finish, showing identical output once
    #[arg(long)]
    gather: bool,
    /// Like --gather, but show other outputs as a diff against the most common one
    #[arg(long)]
    diff: bool,
    /// Do not prefix lines with the host name
    #[arg(long)]
    no_prefix: bool,
    /// Write the output to HOST.out and HOST.err in this directory instead
    #[arg(long, value_name = "DIR")]
    outdir: Option<PathBuf>,
    /// Run on this machine first, and skip the hosts if it fails
    #[arg(long)]
    local_first: bool,
    #[command(flatten)]
    pub hosts: HostArgs,
    #[command(flatten)]
    pub output: OutputArgs,
    /// Command to run
    #[arg(value_name = "CMD", required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

/// How long to wait for a terminated command. The remote shell sends SIGKILL after 2 s.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to read the output of background processes after the command's own output has arrived.
const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Poll interval for interrupts and timeouts.
const TICK: Duration = Duration::from_millis(50);
/// Capacity of the event channel.
const EVENTS_MAX: usize = 64;

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(tally::COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, args: &Args) -> Result<(), Failure> {
    let hosts: Vec<String> = addressing::hosts(ui, &args.hosts)?.into_iter().map(|target| target.host).collect();
    // If a second Ctrl-C exits kq immediately, the control pipes close and the commands still end.
    let stop = stop_flag_on(&[SIGINT, SIGTERM, SIGHUP])?;
    if args.local_first {
        run_on_hosts(ui, args, vec!["local".to_owned()], &stop)?;
    }
    run_on_hosts(ui, args, hosts, &stop)
}

/// Runs the command on these hosts and waits until all have finished.
fn run_on_hosts(ui: &mut Ui, args: &Args, hosts: Vec<String>, stop: &AtomicBool) -> Result<(), Failure> {
    let began = Instant::now();
    let (sender, events) = sync_channel(EVENTS_MAX);
    let mut calls: Vec<Call> = hosts.iter().map(|host| Call::new(host)).collect();
    let options =
        ScreenOptions { gather: args.gather, diff: args.diff, no_prefix: args.no_prefix, outdir: args.outdir.clone() };
    let mut screen = Screen::new(ui, &options, &hosts)?;
    let plan = Plan {
        hosts,
        text: shell_text(&args.command),
        sudo: args.sudo,
        reach: args.hosts.connect_options(),
        concurrency: args.hosts.concurrency.map(usize::from).into_iter().chain(open_files::batch_max()).min(),
    };
    let response_timeout = plan.reach.response_timeout();
    start_all(plan, &sender)?;
    drop(sender);
    while calls.iter().any(|call| !call.closed) {
        let event = match events.try_recv() {
            Ok(event) => Ok(event),
            Err(_) => {
                ui.flush()?;
                events.recv_timeout(TICK)
            }
        };
        // Check idle timeouts only when the queue is empty, because a host may just be blocked on a slow terminal.
        let quiet = event.is_err();
        match event {
            Ok((at, event)) => handle_event(ui, &mut screen, &mut calls, at, event)?,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        let interrupted = stop.load(Ordering::Relaxed);
        for call in calls.iter_mut().filter(|call| !call.closed) {
            match call.end {
                Some(End::Code(_)) => limit_drain(ui, call, response_timeout, interrupted, quiet),
                _ => enforce_timeouts(call, args.timeout, interrupted, quiet),
            }
        }
        // Do not wait for hosts that are not connected yet.
        if interrupted && calls.iter().all(|call| call.closed || call.began.is_none()) {
            break;
        }
    }
    screen.end(ui, &calls)?;
    ui.flush()?;
    tally::tally(ui, &calls, began.elapsed(), &|names| retry_command(args, names))
}

fn handle_event(ui: &mut Ui, screen: &mut Screen, calls: &mut [Call], at: usize, event: Event) -> Result<(), Failure> {
    let call = &mut calls[at];
    if call.closed {
        return Ok(());
    }
    match event {
        Event::Began(control_pipe, session) => {
            call.began = Some(Instant::now());
            call.control_pipe = Some(control_pipe);
            call.session = session;
        }
        Event::Delivered(stream) => {
            call.last_activity = Instant::now();
            call.delivered.push(stream);
        }
        Event::Lines(stream, lines) => {
            call.last_activity = Instant::now();
            screen.lines(ui, call, at, stream, &lines)?;
        }
        Event::Exited(code) => {
            call.last_activity = Instant::now();
            call.end.get_or_insert(End::Code(code));
        }
        Event::Lost(failure) => {
            if call.end.is_none() {
                screen.lost(ui, at, &failure);
                call.end = Some(End::Lost(failure));
            }
        }
        Event::Closed => {
            // A failure may come from sudo, before the wrapper that prints the markers has started.
            if matches!(call.end, Some(End::Code(0))) && !call.delivered.contains(&Stream::Out) {
                ui.warn(format!("the output of {} may be incomplete: the connection closed early", call.host));
            }
            call.close();
        }
    }
    Ok(())
}

/// Terminates a command on timeout or interrupt, and stops waiting for output that does not arrive.
fn enforce_timeouts(call: &mut Call, limit: Option<Duration>, interrupted: bool, quiet: bool) {
    let Some(began) = call.began else { return };
    if call.end.is_none() && (interrupted || limit.is_some_and(|limit| began.elapsed() > limit)) {
        call.end = Some(if interrupted { End::Interrupted } else { End::TimedOut });
        call.control_pipe = None;
        call.last_activity = Instant::now();
    }
    if call.end.is_some() && quiet && call.last_activity.elapsed() > TERMINATE_TIMEOUT {
        call.close();
    }
}

/// Decides when to stop reading the output of a command that has exited. Its own output is awaited for as long as the
/// host responds, and that of its background processes only briefly.
fn limit_drain(ui: &Ui, call: &mut Call, response_timeout: Duration, interrupted: bool, quiet: bool) {
    if call.delivered.len() >= 2 {
        let deadline = *call.completed.get_or_insert_with(Instant::now) + OUTPUT_DRAIN_TIMEOUT;
        // Without an empty queue or late output, the streams may have closed in time behind a slow terminal.
        if call.last_activity > deadline || (quiet && Instant::now() > deadline) {
            ui.warn(format!("a background process on {} holds the output open; the rest is not shown", call.host));
            call.close();
        }
    } else if interrupted {
        call.end = Some(End::Interrupted);
        call.close();
    } else if quiet && call.last_activity.elapsed() > response_timeout {
        ui.warn(format!("the output of {} may be incomplete: nothing arrived for {response_timeout:?}", call.host));
        call.close();
    }
}

/// Returns the command line that retries on these hosts.
fn retry_command(args: &Args, names: &str) -> String {
    let mut line = format!("kq xcall -N {}", quoted(names));
    if args.sudo {
        line.push_str(" --sudo");
    }
    if let Some(limit) = args.timeout {
        line.push_str(&format!(" --timeout {}ms", limit.as_millis()));
    }
    line.push_str(" --");
    args.command.iter().for_each(|word| line.extend([" ", &quoted(word)]));
    line
}
