//! `kq cluster`: manages a cluster's lifecycle, from deployment to removal.

mod apply;
mod boot;
pub mod check;
mod deploy;
mod destroy;
mod fleet;
mod heal;
mod health;
mod init;
mod list;
mod pull;
mod rebalance;
mod recover;
mod restart;
mod rotate_ca;
mod rotate_certs;
mod scale;
mod scrub;
mod show;
mod start;
mod status;
mod stop;
mod upgrade;

use super::{Ctx, perform};
use clap::Subcommand;

/// Subcommands of `kq cluster`.
#[derive(Subcommand, Debug)]
pub enum Verb {
    Init(init::Args),
    #[command(alias = "ls")]
    List(list::Args),
    Pull(pull::Args),
    Validate(show::ValidateArgs),
    Check(check::Args),
    Show(show::Args),
    Deploy(deploy::Args),
    Start(start::Args),
    Stop(stop::Args),
    Restart(restart::Args),
    Apply(apply::Args),
    Upgrade(upgrade::UpgradeArgs),
    Rollback(upgrade::RollbackArgs),
    ScaleOut(scale::OutArgs),
    ScaleIn(scale::InArgs),
    Replace(scale::ReplaceArgs),
    Recover(recover::Args),
    Rebalance(rebalance::Args),
    Heal(heal::Args),
    RotateCerts(rotate_certs::Args),
    RotateCa(rotate_ca::Args),
    Status(status::Args),
    #[command(alias = "info")]
    Health(health::Args),
    Scrub(scrub::Args),
    Enable(boot::EnableArgs),
    Disable(boot::DisableArgs),
    Destroy(destroy::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Init(args) => perform("cluster.init", args.story.settings(), |ui| init::run(ui, &args)),
            Verb::List(args) => perform("cluster.list", args.output.settings(), list::run),
            Verb::Pull(args) => perform("cluster.pull", args.output.settings(), |ui| pull::run(ui, &args)),
            Verb::Check(args) => perform("cluster.check", args.output.settings(), |ui| check::run(ui, ctx, &args)),
            Verb::Validate(args) => perform("cluster.validate", args.output.settings(), |ui| show::validate(ui, &args)),
            Verb::Show(args) => perform("cluster.show", args.output.settings(), |ui| show::run(ui, &args)),
            Verb::Deploy(args) => perform("cluster.deploy", args.fleet.settings(), |ui| deploy::run(ui, ctx, &args)),
            Verb::Start(args) => perform("cluster.start", args.fleet.settings(), |ui| start::run(ui, ctx, &args)),
            Verb::Stop(args) => perform("cluster.stop", args.fleet.settings(), |ui| stop::run(ui, ctx, &args)),
            Verb::Restart(args) => perform("cluster.restart", args.fleet.settings(), |ui| restart::run(ui, ctx, &args)),
            Verb::Apply(args) => perform("cluster.apply", args.fleet.settings(), |ui| apply::run(ui, ctx, &args)),
            Verb::Upgrade(args) => {
                perform("cluster.upgrade", args.roll.fleet.settings(), |ui| upgrade::upgrade(ui, ctx, &args))
            }
            Verb::Rollback(args) => {
                perform("cluster.rollback", args.roll.fleet.settings(), |ui| upgrade::rollback(ui, ctx, &args))
            }
            Verb::ScaleOut(args) => {
                perform("cluster.scale-out", args.scale.fleet.settings(), |ui| scale::scale_out(ui, ctx, &args))
            }
            Verb::ScaleIn(args) => {
                perform("cluster.scale-in", args.scale.fleet.settings(), |ui| scale::scale_in(ui, ctx, &args))
            }
            Verb::Replace(args) => {
                perform("cluster.replace", args.fleet.settings(), |ui| scale::replace(ui, ctx, &args))
            }
            Verb::Recover(args) => perform("cluster.recover", args.fleet.settings(), |ui| recover::run(ui, ctx, &args)),
            Verb::Rebalance(args) => {
                perform("cluster.rebalance", args.common.settings(), |ui| rebalance::run(ui, ctx, &args))
            }
            Verb::Heal(args) => perform("cluster.heal", args.common.settings(), |ui| heal::run(ui, ctx, &args)),
            Verb::RotateCerts(args) => {
                perform("cluster.rotate-certs", args.fleet.settings(), |ui| rotate_certs::run(ui, ctx, &args))
            }
            Verb::RotateCa(args) => {
                perform("cluster.rotate-ca", args.fleet.settings(), |ui| rotate_ca::run(ui, ctx, &args))
            }
            Verb::Status(args) => perform("cluster.status", args.output.settings(), |ui| status::run(ui, &args)),
            Verb::Health(args) => perform("cluster.health", args.common.settings(), |ui| health::run(ui, ctx, &args)),
            Verb::Scrub(args) => perform("cluster.scrub", args.common.settings(), |ui| scrub::run(ui, ctx, &args)),
            Verb::Enable(args) => perform("cluster.enable", args.fleet.settings(), |ui| boot::enable(ui, ctx, &args)),
            Verb::Disable(args) => {
                perform("cluster.disable", args.fleet.settings(), |ui| boot::disable(ui, ctx, &args))
            }
            Verb::Destroy(args) => perform("cluster.destroy", args.fleet.settings(), |ui| destroy::run(ui, ctx, &args)),
        }
    }
}
