//! kqd, the I/O layer around the core. It owns the sockets, files, threads and clock, and the core makes all decisions.
//!
//! ```text
//! args, start        command line, startup and shutdown
//! input              reading user-supplied files, shared with the CLI
//! cluster_id         cluster id discovery for a node with new directories
//! drive              the event loop: wait, read, step the core, execute effects, write
//! shell              executes the core's effects
//! links inbound buffers outbound listen peers  client and inter-node connections
//! store flusher disk helpers           log storage, group commit, thread pools for blocking work
//! http pages probes metrics histogram note   HTTP endpoints, metrics and logging
//! clock timers mailbox                 time, and completions from worker threads
//! zookeeper                            the ZooKeeper session, if metadata is stored there
//! ```

mod args;
mod buffers;
mod clock;
mod cluster_id;
mod completion;
mod disk;
mod drive;
mod helpers;
mod histogram;
mod http;
mod inbound;
pub mod input;
mod links;
mod listen;
mod mailbox;
pub mod metrics;
pub mod note;
mod outbound;
mod pages;
mod peers;
mod probes;
mod shell;
mod start;
mod timers;
mod zookeeper;

use start::run;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

/// Runs kqd with the given arguments (excluding the program name) and returns its exit code.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let options = match args::parse(args) {
        Ok(options) => options,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        }
    };
    let loaded = match args::settings(&options) {
        Ok(loaded) => loaded,
        Err(problems) => {
            problems.iter().for_each(|problem| eprintln!("kqd: {problem}"));
            return ExitCode::from(2);
        }
    };
    if options.check_config {
        loaded.warnings.iter().for_each(|warning| eprintln!("kqd: warning: {warning}"));
        loaded.notes.iter().for_each(|note| eprintln!("kqd: note: {note}"));
        let _ = writeln!(std::io::stdout(), "the configuration is valid");
        return ExitCode::SUCCESS;
    }
    let ended = run(&options, loaded, |addresses| {
        if options.ready_line {
            let http = addresses.http.as_deref().unwrap_or("off");
            // A closed stdout is not an error.
            let _ = writeln!(std::io::stdout(), "READY {} http={http}", addresses.listeners.join(","));
        }
    });
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("kqd: {why}");
            ExitCode::FAILURE
        }
    }
}

/// The command line of kqd, for generating its man page and shell completions.
pub fn command() -> clap::Command {
    <args::Options as clap::CommandFactory>::command()
}
