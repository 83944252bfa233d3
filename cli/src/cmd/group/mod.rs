//! `kq group`: consumer, share and streams groups, and their offsets.

mod copy;
mod delete;
mod delete_offsets;
mod describe;
mod lag;
mod list;
mod redrive;
mod seek;

use super::{Ctx, perform};
use clap::Subcommand;

/// Subcommands of `kq group`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Describe(describe::Args),
    Lag(lag::Args),
    #[command(alias = "reset-offsets")]
    Seek(Box<seek::Args>),
    #[command(alias = "rm")]
    Delete(delete::Args),
    DeleteOffsets(delete_offsets::Args),
    Copy(copy::Args),
    Redrive(redrive::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("group.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Describe(args) => perform("group.describe", args.common.settings(), describe::schema(&args), |ui| {
                describe::run(ui, ctx, &args)
            }),
            Verb::Lag(args) => {
                perform("group.lag", args.common.settings(), lag::schema(&args), |ui| lag::run(ui, ctx, &args))
            }
            Verb::Seek(args) => {
                perform("group.seek", args.common.settings(), seek::schema(), |ui| seek::run(ui, ctx, &args))
            }
            Verb::Delete(args) => {
                perform("group.delete", args.common.settings(), delete::schema(), |ui| delete::run(ui, ctx, &args))
            }
            Verb::DeleteOffsets(args) => {
                perform("group.delete-offsets", args.common.settings(), delete_offsets::schema(), |ui| {
                    delete_offsets::run(ui, ctx, &args)
                })
            }
            Verb::Copy(args) => {
                perform("group.copy", args.common.settings(), copy::schema(), |ui| copy::run(ui, ctx, &args))
            }
            Verb::Redrive(args) => {
                perform("group.redrive", args.common.settings(), redrive::schema(), |ui| redrive::run(ui, ctx, &args))
            }
        }
    }
}
