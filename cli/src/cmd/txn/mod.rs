//! `kq txn`: transactions and their producers.

mod abort;
mod describe;
mod find_hanging;
mod list;

use super::{Ctx, perform};
use clap::Subcommand;

/// Subcommands of `kq txn`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Describe(describe::Args),
    Abort(abort::Args),
    FindHanging(find_hanging::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("txn.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Describe(args) => perform("txn.describe", args.common.settings(), describe::schema(&args), |ui| {
                describe::run(ui, ctx, &args)
            }),
            Verb::Abort(args) => {
                perform("txn.abort", args.common.settings(), abort::schema(), |ui| abort::run(ui, ctx, &args))
            }
            Verb::FindHanging(args) => {
                perform("txn.find-hanging", args.common.settings(), find_hanging::schema(), |ui| {
                    find_hanging::run(ui, ctx, &args)
                })
            }
        }
    }
}
