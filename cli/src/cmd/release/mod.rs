//! `kq release`: builds releases and manages trusted signing keys.

mod key;
mod pack;
mod trust;

use super::perform;
use crate::output::{Format, OutputSchema};
use clap::{Command, Subcommand};

/// Subcommands of `kq release`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Pack(pack::Args),
    Key(key::Args),
    Trust(trust::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code. Completions and man pages are generated from `tree`.
    pub(crate) fn run(self, tree: &Command) -> u8 {
        match self {
            Verb::Pack(args) => {
                perform("release.pack", args.output.settings(), pack::schema(), |ui| pack::run(ui, tree, &args))
            }
            Verb::Key(args) => {
                perform("release.key", args.verbosity.settings(Format::Table), OutputSchema::None, key::run)
            }
            Verb::Trust(args) => {
                perform("release.trust", args.output.settings(), trust::schema(), |ui| trust::run(ui, &args))
            }
        }
    }
}
