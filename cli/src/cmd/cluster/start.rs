//! `kq cluster start`.

use super::fleet::{FleetArgs, WaitArgs, save_profile};
use crate::cmd::Ctx;
use crate::fleet::plan::Plan;
use crate::fleet::step::{Check, Healthy, Start};
use crate::fleet::topology::{Node, Topology};
use crate::output::Ui;
use crate::output::failure::Failure;
use std::time::Duration;

/// Start kqd on the hosts and wait until the cluster is healthy
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 healthy, 3 a port is in use, 4 a host is unreachable, 5 kqd exited, 124 not healthy \
         within --wait.\n\nExamples:\n  kq cluster start\n  kq cluster start -N kq2"
)]
pub struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.hosts.topology()?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    let plan = Plan::new(format!("start cluster {}", topology.name), &topology, &nodes).all(Check { version: None });
    let plan = steps(plan, &topology, &nodes, args.wait.within);
    args.fleet.execute(ui, ctx, &plan)?;
    if args.fleet.dry_run { Ok(()) } else { print_next_steps(ui, &args.fleet, &topology) }
}

/// Adds the start steps. The plan waits for cluster health only if every node is selected.
pub fn steps(plan: Plan, topology: &Topology, nodes: &[&Node], within: Duration) -> Plan {
    let plan = plan.all(Start { within });
    if nodes.len() == topology.nodes.len() { plan.one(nodes[0].id, Healthy { within }) } else { plan }
}

/// Saves the cluster's profile and prints the suggested next steps.
pub fn print_next_steps(ui: &Ui, fleet: &FleetArgs, topology: &Topology) -> Result<(), Failure> {
    save_profile(topology)?;
    fleet.report_observers(ui, topology);
    let name = &topology.name;
    ui.note(format!("cluster {name} is running at {}", topology.bootstrap()));
    ui.note(format!("next: kq topic create -C {name} orders"));
    Ok(())
}
