//! `kq topic`: topics and their settings.

mod alter;
mod copy;
mod create;
mod delete;
mod describe;
mod elect_leaders;
mod erase;
mod list;
mod moves;
mod offsets;
mod trim;

use super::{Ctx, perform};
use clap::Subcommand;

/// Subcommands of `kq topic`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Create(create::Args),
    #[command(alias = "ls")]
    List(list::Args),
    Describe(describe::Args),
    Alter(alter::Args),
    #[command(alias = "rm")]
    Delete(delete::Args),
    Copy(Box<copy::Args>),
    Trim(trim::Args),
    Erase(erase::Args),
    Offsets(offsets::Args),
    ElectLeaders(elect_leaders::Args),
    #[command(alias = "reassign")]
    Move(moves::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Create(args) => {
                perform("topic.create", args.common.settings(), create::schema(), |ui| create::run(ui, ctx, &args))
            }
            Verb::List(args) => {
                perform("topic.list", args.common.settings(), list::schema(&args), |ui| list::run(ui, ctx, &args))
            }
            Verb::Describe(args) => perform("topic.describe", args.common.settings(), describe::schema(&args), |ui| {
                describe::run(ui, ctx, &args)
            }),
            Verb::Alter(args) => {
                perform("topic.alter", args.common.settings(), alter::schema(), |ui| alter::run(ui, ctx, &args))
            }
            Verb::Delete(args) => {
                perform("topic.delete", args.common.settings(), delete::schema(), |ui| delete::run(ui, ctx, &args))
            }
            Verb::Copy(args) => {
                perform("topic.copy", args.common.settings(), copy::schema(), |ui| copy::run(ui, ctx, &args))
            }
            Verb::Trim(args) => {
                perform("topic.trim", args.common.settings(), trim::schema(), |ui| trim::run(ui, ctx, &args))
            }
            Verb::Erase(args) => {
                perform("topic.erase", args.common.settings(), erase::schema(), |ui| erase::run(ui, ctx, &args))
            }
            Verb::Offsets(args) => perform("topic.offsets", args.common.settings(), offsets::schema(&args), |ui| {
                offsets::run(ui, ctx, &args)
            }),
            Verb::ElectLeaders(args) => {
                perform("topic.elect-leaders", args.common.settings(), elect_leaders::schema(), |ui| {
                    elect_leaders::run(ui, ctx, &args)
                })
            }
            Verb::Move(args) => {
                perform("topic.move", args.common.settings(), moves::schema(&args), |ui| moves::run(ui, ctx, &args))
            }
        }
    }
}
