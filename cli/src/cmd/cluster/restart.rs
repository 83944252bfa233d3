//! `kq cluster restart`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::fleet::agent::health::HealthReport;
use crate::fleet::plan::Plan;
use crate::fleet::step::{Healthy, Hooks, Restart, RestartPolicy};
use crate::fleet::topology::Node;
use crate::output::Ui;
use crate::output::failure::Failure;

/// Restart kqd on all hosts at once, or one host at a time without downtime (--rolling)
#[derive(clap::Args, Debug)]
#[command(
    after_help = "With --rolling, a broker is stopped only if no partition would go offline or reject acks=all, and \
         the next restart waits until that broker has caught up. The metadata quorum leader is restarted \
         last.\n\nExit codes: 0 success, 4 a host is unreachable, 5 kqd exited, 124 a step took longer than \
         --wait.\n\nExamples:\n  kq cluster restart --rolling\n  kq cluster restart -N kq2"
)]
pub struct Args {
    /// Restart one host at a time, with a safety check before and after each
    #[arg(long)]
    rolling: bool,
    /// Kill processes that do not stop within --wait
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    hooks: Hooks,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.hosts.topology()?;
    let mut nodes = args.fleet.hosts.nodes(&topology)?;
    let within = args.wait.within;
    let restart = |place: Option<String>| Restart {
        when: RestartPolicy::Once,
        probes: args.rolling,
        release: None,
        within,
        force: args.force,
        position: place,
        hooks: args.hooks.clone(),
    };
    let mut plan;
    if args.rolling {
        sort_for_rolling_restart(&mut nodes, args.fleet.cluster_state(&topology).as_ref());
        plan = Plan::new(format!("restart cluster {}, one host at a time", topology.name), &topology, &nodes);
        for (number, node) in (1..).zip(&nodes) {
            plan = plan.one(node.id, restart(Some(format!("{number}/{}", nodes.len()))));
        }
    } else {
        plan =
            Plan::new(format!("restart cluster {}, all at once", topology.name), &topology, &nodes).all(restart(None));
    }
    if nodes.len() == topology.nodes.len() {
        plan = plan.one(nodes[0].id, Healthy { within });
    }
    args.fleet.execute(ui, ctx, &plan)
}

/// Sorts nodes for a rolling restart. Nodes that are down go first, because the others may not stop until they are
/// back. The quorum leader goes last, so that there is only one election.
pub fn sort_for_rolling_restart(nodes: &mut [&Node], picture: Option<&HealthReport>) {
    let Some(health) = picture.map(|picture| &picture.health) else { return };
    nodes.sort_by_key(|node| (!health.fenced.contains(&node.id), Some(node.id) == health.controller));
}
