//! `kq cluster stop`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::plan::Plan;
use kq_fleet::step::{Drain, Stop};
use kq_fleet::topology::{Node, Topology};

/// Shut down kqd cleanly on the hosts and wait until it exits
#[derive(clap::Args, Debug)]
#[command(after_help = "Asks for confirmation on a terminal, but not in a script.\n\nExit codes: 0 stopped, 2 not \
         confirmed, 4 a host is unreachable, 124 kqd is still running after --wait.\n\nExamples:\n  kq cluster \
         stop\n  kq cluster stop -N kq2 --wait 30s --force")]
pub(crate) struct Args {
    /// Kill processes that are still running after --wait, and give up data that the unit of an earlier release keeps in a
    /// private /tmp
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    if !args.yes && should_ask(ui, ctx, &args.fleet) {
        ui.confirm(&format!("stop {}?", describe_nodes(&topology, &nodes)))?;
    }
    args.fleet.back_up(ui, &topology, &nodes, args.wait.within);
    let plan = Plan::new(format!("stop cluster {}", topology.name), &topology, &nodes);
    let plan = Drain::before_stop(plan, &nodes, args.wait.within).all(Stop {
        within: args.wait.within,
        force: args.force,
        gives_up_data: args.force,
        unless: None,
    });
    args.fleet.execute(ui, ctx, &plan)
}

/// Whether to ask before nodes stop. Scripts are never asked, and a resumed run was confirmed when it began.
pub(super) fn should_ask(ui: &Ui, ctx: &Ctx, fleet: &FleetArgs) -> bool {
    ui.can_prompt() && !(fleet.dry_run || ctx.resumes.is_some())
}

/// Names the selected nodes in a question.
pub(super) fn describe_nodes(topology: &Topology, nodes: &[&Node]) -> String {
    let hosts: Vec<&str> = nodes.iter().map(|node| node.host.as_str()).collect();
    match nodes.len() == topology.nodes.len() {
        true => format!("all of cluster {} ({})", topology.name, hosts.join(", ")),
        false => format!("kqd on {} of cluster {}", hosts.join(", "), topology.name),
    }
}
