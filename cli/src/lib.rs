//! kq, the command-line tool for operators. Data goes to stdout, messages go to stderr, and the exit code reports the
//! result.
//!
//! Begin in `cmd`, which has one file for each subcommand. Like `scripts` (Kafka's scripts) and `web` (the web console), it only
//! parses and formats. The work is done by libraries that know no terminal: `client` talks to the brokers, `fleet` runs plans on
//! hosts over SSH, and `resources` compares files with a cluster.
//!
//! The crate is a program, and has no interface for other crates. This command needs no cluster, and is in `cmd/version.rs`:
//!
//! ```
//! let code = kq_cli::run(&["kq".into(), "version".into()]);
//! assert_eq!(code, std::process::ExitCode::SUCCESS);
//! ```

mod args;
mod client;
mod cmd;
mod diff;
mod failure;
mod fleet;
mod input;
mod log_files;
mod loss;
mod output;
mod password;
mod pattern;
mod perf;
mod playground;
mod push;
mod report;
mod resources;
mod safety;
mod scripts;
mod shell;
mod signal;
mod stall;
mod target;
mod time;
mod units;
mod wait;
mod web;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;

use std::ffi::OsString;
use std::process::ExitCode;

/// The first argument that runs this executable as the broker daemon. Used by `kq playground`.
const DAEMON_FLAG: &str = "--daemon";

/// Runs the program `kq`.
pub fn main() -> ExitCode {
    run(&std::env::args_os().collect::<Vec<_>>())
}

/// Runs a command line, whose first word is the program's name.
pub fn run(words: &[OsString]) -> ExitCode {
    if let Some(code) = scripts::dispatch(words).or_else(|| cmd::run_before_parsing(words)) {
        return code;
    }
    match cmd::Cli::from_words(words) {
        Ok(cli) => ExitCode::from(cli.run()),
        Err(error) => ExitCode::from(cmd::usage(&error, words)),
    }
}
