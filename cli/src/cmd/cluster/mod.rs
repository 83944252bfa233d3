//! `kq cluster`: manages a cluster's lifecycle, from deployment to removal.

mod apply;
mod boot;
pub(crate) mod check;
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

use super::{Ctx, perform, plan_output};
use crate::output::OutputSchema;
use clap::Subcommand;

/// Subcommands of `kq cluster`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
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
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::Init(args) => {
                perform("cluster.init", args.output.settings(), OutputSchema::None, |ui| init::run(ui, &args))
            }
            Verb::List(args) => perform("cluster.list", args.output.settings(), list::schema(), list::run),
            Verb::Pull(args) => {
                perform("cluster.pull", args.output.settings(), pull::schema(), |ui| pull::run(ui, &args))
            }
            Verb::Check(args) => {
                perform("cluster.check", args.output.settings(), check::schema(), |ui| check::run(ui, ctx, &args))
            }
            Verb::Validate(args) => {
                perform("cluster.validate", args.output.settings(), show::schema(), |ui| show::validate(ui, &args))
            }
            Verb::Show(args) => {
                perform("cluster.show", args.output.settings(), show::schema(), |ui| show::run(ui, &args))
            }
            Verb::Deploy(args) => perform("cluster.deploy", args.fleet.settings(), plan_output::schema(), |ui| {
                deploy::run(ui, ctx, &args)
            }),
            Verb::Start(args) => {
                perform("cluster.start", args.fleet.settings(), plan_output::schema(), |ui| start::run(ui, ctx, &args))
            }
            Verb::Stop(args) => {
                perform("cluster.stop", args.fleet.settings(), plan_output::schema(), |ui| stop::run(ui, ctx, &args))
            }
            Verb::Restart(args) => perform("cluster.restart", args.fleet.settings(), plan_output::schema(), |ui| {
                restart::run(ui, ctx, &args)
            }),
            Verb::Apply(args) => {
                perform("cluster.apply", args.fleet.settings(), plan_output::schema(), |ui| apply::run(ui, ctx, &args))
            }
            Verb::Upgrade(args) => {
                perform("cluster.upgrade", args.roll.fleet.settings(), plan_output::schema(), |ui| {
                    upgrade::upgrade(ui, ctx, &args)
                })
            }
            Verb::Rollback(args) => {
                perform("cluster.rollback", args.roll.fleet.settings(), plan_output::schema(), |ui| {
                    upgrade::rollback(ui, ctx, &args)
                })
            }
            Verb::ScaleOut(args) => {
                perform("cluster.scale-out", args.scale.fleet.settings(), plan_output::schema(), |ui| {
                    scale::scale_out(ui, ctx, &args)
                })
            }
            Verb::ScaleIn(args) => {
                perform("cluster.scale-in", args.scale.fleet.settings(), plan_output::schema(), |ui| {
                    scale::scale_in(ui, ctx, &args)
                })
            }
            Verb::Replace(args) => perform("cluster.replace", args.fleet.settings(), plan_output::schema(), |ui| {
                scale::replace(ui, ctx, &args)
            }),
            Verb::Recover(args) => perform("cluster.recover", args.fleet.settings(), plan_output::schema(), |ui| {
                recover::run(ui, ctx, &args)
            }),
            Verb::Rebalance(args) => perform("cluster.rebalance", args.common.settings(), rebalance::schema(), |ui| {
                rebalance::run(ui, ctx, &args)
            }),
            Verb::Heal(args) => {
                perform("cluster.heal", args.common.settings(), heal::schema(), |ui| heal::run(ui, ctx, &args))
            }
            Verb::RotateCerts(args) => {
                perform("cluster.rotate-certs", args.fleet.settings(), plan_output::schema(), |ui| {
                    rotate_certs::run(ui, ctx, &args)
                })
            }
            Verb::RotateCa(args) => perform("cluster.rotate-ca", args.fleet.settings(), plan_output::schema(), |ui| {
                rotate_ca::run(ui, ctx, &args)
            }),
            Verb::Status(args) => {
                perform("cluster.status", args.output.settings(), status::schema(), |ui| status::run(ui, &args))
            }
            Verb::Health(args) => {
                perform("cluster.health", args.common.settings(), health::schema(), |ui| health::run(ui, ctx, &args))
            }
            Verb::Scrub(args) => {
                perform("cluster.scrub", args.common.settings(), scrub::schema(), |ui| scrub::run(ui, ctx, &args))
            }
            Verb::Enable(args) => perform("cluster.enable", args.fleet.settings(), plan_output::schema(), |ui| {
                boot::enable(ui, ctx, &args)
            }),
            Verb::Disable(args) => perform("cluster.disable", args.fleet.settings(), plan_output::schema(), |ui| {
                boot::disable(ui, ctx, &args)
            }),
            Verb::Destroy(args) => perform("cluster.destroy", args.fleet.settings(), plan_output::schema(), |ui| {
                destroy::run(ui, ctx, &args)
            }),
        }
    }
}
