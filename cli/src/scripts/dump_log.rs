//! `kafka-dump-log.sh`: `kq dump-log`, which has the same flags and output, with the exit codes of Kafka's tool.

use super::{admin, options};
use crate::cmd::Ctx;
use crate::cmd::dump_log::{self, DumpArgs};
use crate::output::Ui;
use clap::{Arg, Parser};
use kq_cli_base::failure::{FILES_MISMATCH, Failure};
use std::ffi::OsString;

/// Print the contents of log segments, indexes and snapshots
#[derive(Parser, Debug)]
#[command(name = "kafka-dump-log.sh", after_help = None::<&str>, mut_args(hide_output_flags))]
struct Options {
    #[command(flatten)]
    dump: DumpArgs,
    #[arg(hide = true)]
    stray: Vec<String>,
}

/// The verbosity and colour flags of `kq` have no effect on a script.
fn hide_output_flags(arg: Arg) -> Arg {
    if arg.get_help_heading() == Some("Output") { arg.hide(true) } else { arg }
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options.dump)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, args: &DumpArgs) -> Result<(), Failure> {
    match dump_log::run(ui, &Ctx::default(), args) {
        // Kafka's tool lists inconsistencies on stderr, and succeeds.
        Err(failure) if failure.code == FILES_MISMATCH => Ok(()),
        result => result,
    }
}
