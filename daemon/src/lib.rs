//! kqd, the I/O layer around the core. It owns the sockets, files, threads and clock, and the core makes all decisions.
//!
//! ```text
//! cli, startup, bootstrap   from the command line to a running broker
//! event_loop                wait, read, step, execute, write
//! executor                  carries out the core's effects
//! net                       listeners and connections
//! disk                      the real disk, directory locks, and the threads that run storage jobs
//! admin                     HTTP: health checks, probes and metrics
//! runtime                   clock, timers, thread pool and completions
//! logging, zookeeper        server.log; the ZooKeeper session
//! input                     reads users' files, also for the CLI
//! ```

mod admin;
mod bootstrap;
mod cli;
mod disk;
mod event_loop;
mod executor;
pub mod input;
pub mod logging;
mod net;
mod runtime;
mod startup;
mod zookeeper;

pub use admin::metrics;
#[deprecated(note = "renamed to `logging`")]
pub use logging as note;

use startup::run;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

/// Runs kqd with the given arguments (excluding the program name) and returns its exit code.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let options = match cli::parse(args) {
        Ok(options) => options,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        }
    };
    let loaded = match cli::settings(&options) {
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
    <cli::Options as clap::CommandFactory>::command()
}
