//! `kq cluster restart`.

use super::fleet::{FleetArgs, WaitArgs};
use super::stop::{describe_nodes, should_ask};
use crate::args::{DeployLossArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_fleet::agent::health::HealthReport;
use kq_fleet::plan::Plan;
use kq_fleet::rolling::{add_turns, by_host, by_rack};
use kq_fleet::step::{Drain, ElectLeaders, Healthy, Hooks, Restart, RestartPolicy};
use kq_fleet::topology::{Node, Role};

/// Restart kqd on all hosts at once, or without downtime one host (--rolling) or rack (--by-rack) at a time
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Without --rolling, nothing is checked first, so kq asks for confirmation on a terminal.\n\nWith \
         --rolling, a broker is stopped only if no replicated partition would go offline or reject acks=all, and \
         the next restart waits until that broker has caught up. The active controller is restarted last, and \
         a preferred leader election follows. Ctrl-C finishes the current host; `kq resume` continues.\n\nWith \
         --by-rack, a rack is stopped only if every partition keeps min.insync.replicas and the quorum keeps its \
         majority without it.\n\nExit codes: 0 success, 2 not confirmed, 3 the cluster cannot do without a rack, \
         4 a host is unreachable, 5 kqd exited, 124 a step took longer than --wait, 130 \
         interrupted.\n\nExamples:\n  kq cluster restart --rolling\n  kq cluster restart --by-rack\n  \
         kq cluster restart -N kq2"
)]
pub(crate) struct Args {
    /// Restart one host at a time, with a safety check before and after each
    #[arg(long)]
    rolling: bool,
    /// Restart one rack at a time, with a safety check before each. Implies --rolling
    #[arg(long)]
    by_rack: bool,
    /// Kill processes that do not stop within --wait
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    hooks: Hooks,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    loss: DeployLossArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let mut nodes = args.fleet.hosts.nodes(&topology)?;
    let is_rolling = args.rolling || args.by_rack;
    if !is_rolling && !args.yes && should_ask(ui, ctx, &args.fleet) {
        ui.note("partitions may go offline; --rolling restarts one host at a time, when that is safe");
        ui.confirm(&format!("restart {} without a safety check?", describe_nodes(&topology, &nodes)))?;
    }

    let within = args.wait.within;
    let restart = |position: Option<String>| Restart {
        when: RestartPolicy::Once,
        probes: is_rolling,
        release: None,
        within,
        force: args.force,
        position,
        hooks: args.hooks.clone(),
    };
    let mut plan;
    if is_rolling {
        let report = args.fleet.cluster_state(&topology);
        sort_for_rolling_restart(&mut nodes, report.as_ref());
        // The others cannot stop until the brokers that are down are back.
        let is_up = |node: &Node| !node.is(Role::Broker) || report.as_ref().is_none_or(|it| it.is_active(node.id));
        let (up, down): (Vec<&Node>, Vec<&Node>) = nodes.iter().partition(|node| is_up(node));
        let controller = report.as_ref().and_then(|report| report.health.controller);
        let turns = if args.by_rack { by_rack(&topology, &down, &up, controller)? } else { by_host(&nodes) };
        let unit = if args.by_rack { "rack" } else { "host" };
        plan = Plan::new(format!("restart cluster {}, one {unit} at a time", topology.name), &topology, &nodes);
        plan = add_turns(plan, &turns, args.unchecked.as_override(), |position| restart(Some(position)));
    } else {
        plan = Plan::new(format!("restart cluster {}, all at once", topology.name), &topology, &nodes);
        plan = Drain::before_stop(plan, &nodes, within).all(restart(None));
    }
    if nodes.len() == topology.nodes.len() {
        plan = plan.one(nodes[0].id, Healthy { within });
    }
    if is_rolling {
        plan = plan.one(nodes[0].id, ElectLeaders { within });
    }
    args.fleet.deploy(ui, ctx, &plan, args.loss)
}

/// Sorts nodes for a rolling restart. Nodes that are down go first, because the others may not stop until they are
/// back. The active controller goes last, so that there is only one controller election.
pub(crate) fn sort_for_rolling_restart(nodes: &mut [&Node], picture: Option<&HealthReport>) {
    let Some(HealthReport { health, load, .. }) = picture else { return };
    nodes.shared_sort_by_key(|node| {
        // A broker that is down is either fenced or not registered at all.
        let is_unregistered = node.is(Role::Broker) && !load.iter().any(|(id, ..)| *id == node.id);
        (!is_unregistered && !health.fenced.contains(&node.id), Some(node.id) == health.controller)
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_client::procedures::health::Health;
    use kq_fleet::topology::Topology;
    use std::path::Path;

    #[test]
    fn brokers_that_are_down_go_first_and_the_active_controller_goes_last() {
        let tables = [1, 2, 3, 4, 5].map(|id| format!("[[nodes]]\nid = {id}\nhost = \"kq{id}\"\n"));
        let text = format!("[cluster]\nname = \"prod\"\n{}", tables.concat());
        let topology = Topology::read(Path::new("cluster.toml"), &text).unwrap();
        let mut nodes: Vec<&Node> = topology.nodes.iter().collect();
        let health = Health { controller: Some(1), fenced: vec![4], ..Health::default() };
        let load = (1..=4).map(|id| (id, 0, 0)).collect();
        sort_for_rolling_restart(&mut nodes, Some(&HealthReport { health, load, ..HealthReport::default() }));
        assert_eq!(nodes.iter().map(|node| node.id).collect::<Vec<_>>(), [4, 5, 2, 3, 1]);
    }
}
