//! kqd, the shell around the core: it owns the sockets, the files, the threads and the clock, and decides nothing.
//!
//! ```text
//! args, start        from a command line to a running broker
//! input              files that users give, shared with the CLI
//! cluster_id         which cluster a node with new directories belongs to
//! drive              THE loop: wait, read, step, perform, write
//! shell              performs effects: one match
//! links inbound buffers outbound listen peers  connections, and those to other nodes
//! store flusher disk helpers           logs on real files, group commit, threads for what may block
//! http pages probes metrics histogram note   what can be seen from outside
//! clock timers mailbox                 time, and news from helper threads
//! zookeeper                            a session with the ensemble that holds the metadata, if one does
//! ```

mod args;
mod buffers;
mod clock;
mod cluster_id;
mod disk;
mod drive;
mod flusher;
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
mod store;
mod timers;
mod zookeeper;

use start::run;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

/// The whole program, from its arguments (without the program's name) to its exit code.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let options = match args::parse(args) {
        Ok(args::Command::Run(options)) => options,
        Ok(args::Command::Print(text)) => {
            let _ = std::io::stdout().write_all(text.as_bytes());
            return ExitCode::SUCCESS;
        }
        Err(why) => {
            eprintln!("kqd: {why} (hint: kqd --help)");
            return ExitCode::from(2);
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
            // Whoever does not listen does not miss it.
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
