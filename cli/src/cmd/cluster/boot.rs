//! `kq cluster enable` and `disable`.

use super::fleet::FleetArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::plan::Plan;
use kq_fleet::step::Boot;

/// Start kqd automatically when the host boots
#[derive(clap::Args, Debug)]
#[command(after_help = "Uses systemd, or cron on hosts without systemd.\n\nExample:\n  kq cluster enable")]
pub(crate) struct EnableArgs {
    #[command(flatten)]
    pub fleet: FleetArgs,
}

/// Do not start kqd automatically when the host boots
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq cluster disable -N kq3")]
pub(crate) struct DisableArgs {
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn enable(ui: &mut Ui, ctx: &Ctx, args: &EnableArgs) -> Result<(), Failure> {
    run(ui, ctx, &args.fleet, "enable", Boot::Enabled)
}

pub(crate) fn disable(ui: &mut Ui, ctx: &Ctx, args: &DisableArgs) -> Result<(), Failure> {
    run(ui, ctx, &args.fleet, "disable", Boot::Disabled)
}

fn run(ui: &mut Ui, ctx: &Ctx, fleet: &FleetArgs, word: &str, boot: Boot) -> Result<(), Failure> {
    let topology = fleet.topology(ui)?;
    let nodes = fleet.hosts.nodes(&topology)?;
    fleet.execute(ui, ctx, &Plan::new(format!("{word} cluster {}", topology.name), &topology, &nodes).all(boot))
}
