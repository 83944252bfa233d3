//! kq, the command-line tool for operators. Data goes to stdout, messages go to stderr, and the exit code reports the
//! result.

mod agent;
mod args;
mod cmd;
mod failure;
mod host;
mod kafka;
mod keeper;
mod placement;
mod plan;
mod profile;
mod release;
mod step;
mod sync;
mod time;
mod topology;
mod ui;

use clap::Parser;
use std::process::ExitCode;

/// The first argument that runs this executable as the broker daemon. Used by `kq playground`.
pub const DAEMON_FLAG: &str = "--daemon";

fn main() -> ExitCode {
    let words: Vec<_> = std::env::args_os().collect();
    if let Some(code) = cmd::run_before_parsing(&words) {
        return code;
    }
    match cmd::Cli::try_parse_from(&words) {
        Ok(cli) => ExitCode::from(cli.run()),
        Err(error) => ExitCode::from(cmd::usage(&error, &words)),
    }
}
