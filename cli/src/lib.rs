//! kq, the command-line tool for operators. Data goes to stdout, messages go to stderr, and the exit code reports the
//! result.
//!
//! This crate has the front ends, which only parse and format. Begin in `cmd`, which has one file for each subcommand. The work is
//! done by crates that know no terminal, in the folders `client` (brokers), `fleet` (hosts), `perf` (benchmarks) and `base`.
//!
//! A module never imports from a higher layer (`tests/unit/tidy` checks this):
//!
//! ```text
//!  3  scripts           Kafka's scripts
//!  2  cmd               the subcommands
//!  2  web               the web console
//!  1  args  input       shared flags; records and passwords from the user
//!  0  output            tables, JSON and messages
//! ```
//!
//! The crate is a program, and has no interface for other crates. This command needs no cluster, and is in `cmd/version.rs`:
//!
//! ```
//! let code = kq_cli::run(&["kq".into(), "version".into()]);
//! assert_eq!(code, std::process::ExitCode::SUCCESS);
//! ```

#![warn(unreachable_pub)]

mod args;
mod cmd;
mod input;
mod output;
mod scripts;
mod web;

use std::ffi::OsString;
use std::process::ExitCode;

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
