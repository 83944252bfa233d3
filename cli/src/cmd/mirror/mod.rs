//! `kq mirror`: copies of another cluster's topics, with the same offsets.

mod create;
mod cutover;
mod delete;
mod failback;
mod list;
mod pause;
mod settings;
mod status;
mod update;
mod verify;

use super::{Ctx, perform};
use clap::Subcommand;
use kq::mirror::failback::Side;

/// Subcommands of `kq mirror`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Create(Box<create::Args>),
    Update(Box<update::Args>),
    #[command(alias = "ls")]
    List(list::Args),
    #[command(alias = "describe")]
    Status(status::Args),
    Verify(verify::Args),
    Pause(pause::PauseArgs),
    Resume(pause::ResumeArgs),
    Promote(cutover::PromoteArgs),
    Failover(cutover::FailoverArgs),
    Failback(Box<failback::FailbackArgs>),
    Switch(Box<failback::SwitchArgs>),
    #[command(alias = "rm")]
    Delete(delete::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Create(args) => perform("mirror.create", args.common.settings(), create::schema(&args), |ui| {
                create::run(ui, ctx, &args)
            }),
            Verb::Update(args) => {
                perform("mirror.update", args.common.settings(), update::schema(), |ui| update::run(ui, ctx, &args))
            }
            Verb::List(args) => {
                perform("mirror.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Status(args) => {
                perform("mirror.status", args.common.settings(), status::schema(), |ui| status::run(ui, ctx, &args))
            }
            Verb::Verify(args) => {
                perform("mirror.verify", args.common.settings(), verify::schema(), |ui| verify::run(ui, ctx, &args))
            }
            Verb::Pause(args) => {
                perform("mirror.pause", args.common.settings(), pause::schema(), |ui| pause::pause(ui, ctx, &args))
            }
            Verb::Resume(args) => {
                perform("mirror.resume", args.common.settings(), pause::schema(), |ui| pause::resume(ui, ctx, &args))
            }
            Verb::Promote(args) => perform("mirror.promote", args.common.settings(), cutover::schema(), |ui| {
                cutover::promote(ui, ctx, &args)
            }),
            Verb::Failover(args) => perform("mirror.failover", args.common.settings(), cutover::schema(), |ui| {
                cutover::failover(ui, ctx, &args)
            }),
            Verb::Failback(args) => perform("mirror.failback", args.pair.common.settings(), failback::schema(), |ui| {
                failback::run(ui, ctx, &args.pair, Side::Primary, args.catch_up)
            }),
            Verb::Switch(args) => perform("mirror.switch", args.pair.common.settings(), failback::schema(), |ui| {
                failback::run(ui, ctx, &args.pair, Side::Standby, false)
            }),
            Verb::Delete(args) => {
                perform("mirror.delete", args.common.settings(), delete::schema(), |ui| delete::run(ui, ctx, &args))
            }
        }
    }
}
