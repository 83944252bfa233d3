//! `kq broker`: inspects, demotes and decommissions brokers.

mod api_versions;
mod decommission;
mod demote;
mod describe;
pub(crate) mod list;
pub(crate) mod logdirs;

use super::{Ctx, perform};
use clap::Subcommand;

/// Subcommands of `kq broker`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Describe(describe::Args),
    #[command(name = "logdirs", alias = "log-dirs")]
    Logdirs(logdirs::Args),
    Demote(demote::DemoteArgs),
    Promote(demote::PromoteArgs),
    Decommission(decommission::Args),
    ApiVersions(api_versions::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("broker.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Describe(args) => perform("broker.describe", args.common.settings(), describe::schema(), |ui| {
                describe::run(ui, ctx, &args)
            }),
            Verb::Logdirs(args) => perform("broker.logdirs", args.common.settings(), logdirs::schema(&args), |ui| {
                logdirs::run(ui, ctx, &args)
            }),
            Verb::Demote(args) => {
                perform("broker.demote", args.common.settings(), demote::schema(), |ui| demote::demote(ui, ctx, &args))
            }
            Verb::Promote(args) => perform("broker.promote", args.common.settings(), demote::schema(), |ui| {
                demote::promote(ui, ctx, &args)
            }),
            Verb::Decommission(args) => {
                perform("broker.decommission", args.common.settings(), decommission::schema(), |ui| {
                    decommission::run(ui, ctx, &args)
                })
            }
            Verb::ApiVersions(args) => {
                perform("broker.api-versions", args.common.settings(), api_versions::schema(), |ui| {
                    api_versions::run(ui, ctx, &args)
                })
            }
        }
    }
}
