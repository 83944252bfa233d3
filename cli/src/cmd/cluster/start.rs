//! `kq cluster start`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::failure::Failure;
use crate::fleet::plan::Plan;
use crate::fleet::step::{AcceptLostLogs, Check, CreateAdmin, Healthy, Start};
use crate::fleet::topology::{Node, Role, Topology};
use crate::output::Ui;
use std::time::Duration;

/// Start kqd on the hosts and wait until the cluster is healthy
#[derive(clap::Args, Debug)]
#[command(
    after_help = "--accept-lost-logs gives up data, so it asks for confirmation unless -N names the brokers. It \
         applies to this start only. A broker that is running is restarted, after the safety check of a rolling \
         restart.\n\nExit codes: 0 healthy, 3 a port is in use or the quorum is lost, 4 a host is unreachable, 5 kqd \
         exited, 124 not healthy within --wait.\n\nExamples:\n  kq cluster start\n  kq cluster start -N kq2\n  kq \
         cluster start -N kq2 --accept-lost-logs"
)]
pub struct Args {
    /// Recreate partitions as empty if their only replica was in a lost log directory
    #[arg(long)]
    accept_lost_logs: bool,
    /// Do not ask for confirmation of --accept-lost-logs
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    let suffix = if args.accept_lost_logs { ", accepting lost logs" } else { "" };
    let title = format!("start cluster {}{suffix}", topology.name);
    let mut plan = Plan::new(title, &topology, &nodes).all(Check { version: None });
    if args.accept_lost_logs {
        plan = accept_lost_logs(ui, ctx, args, plan, &nodes)?;
    }
    let plan = steps(plan, &topology, &nodes, args.wait.within);
    args.fleet.execute(ui, ctx, &plan)?;
    if args.fleet.dry_run { Ok(()) } else { print_next_steps(ui, &args.fleet, &topology) }
}

/// Asks for confirmation if necessary, and adds the steps that start each broker once with `--accept-lost-logs`.
fn accept_lost_logs(ui: &mut Ui, ctx: &Ctx, args: &Args, plan: Plan, nodes: &[&Node]) -> Result<Plan, Failure> {
    let brokers: Vec<&Node> = nodes.iter().copied().filter(|node| node.is(Role::Broker)).collect();
    if brokers.is_empty() {
        return Err(
            Failure::usage("--accept-lost-logs applies to brokers, but none is selected").hint("check -N, -R and -x")
        );
    }
    // An empty -N, as from an unset shell variable, selects every node.
    let is_named = args.fleet.hosts.nodes.iter().any(|word| !word.trim_matches(',').is_empty());
    if !(is_named || args.yes || args.fleet.dry_run || ctx.resumes.is_some() || ui.wants_schema()) {
        let hosts: Vec<&str> = brokers.iter().map(|node| node.host.as_str()).collect();
        let question = format!("give up the data in lost log directories on {}?", hosts.join(", "));
        ui.confirm(&question).map_err(|failure| failure.hint("name the brokers with -N, or add -y"))?;
    }
    let within = args.wait.within;
    let plan = plan.all(AcceptLostLogs { restart: false, within });
    Ok(brokers.iter().fold(plan, |plan, node| plan.one(node.id, AcceptLostLogs { restart: true, within })))
}

/// Adds the start steps. The plan waits for cluster health, and creates the admin, only if every node is selected.
pub fn steps(plan: Plan, topology: &Topology, nodes: &[&Node], within: Duration) -> Plan {
    let plan = plan.all(Start { within });
    if nodes.len() < topology.nodes.len() {
        return plan;
    }
    let id = nodes[0].id;
    plan.one(id, Healthy { within }).if_secured(|plan, security| plan.one(id, CreateAdmin { security, within }))
}

/// Saves the cluster's profile and prints the suggested next steps.
pub fn print_next_steps(ui: &Ui, fleet: &FleetArgs, topology: &Topology) -> Result<(), Failure> {
    topology.save_profile()?;
    fleet.report_observers(ui, topology);
    let name = &topology.name;
    ui.note(format!("cluster {name} is running at {}", topology.bootstrap()));
    ui.note(format!("next: kq topic create -C {} orders", announce_profile(ui, topology)));
    Ok(())
}

/// Returns the name of the cluster's profile, with a warning if it is not the cluster's name.
pub fn announce_profile(ui: &Ui, topology: &Topology) -> String {
    let (name, profile) = (&topology.name, topology.profile_name());
    if profile != *name {
        ui.warn(format!("this cluster's profile is {profile}, because another cluster had the name {name} first"));
    }
    profile
}
