//! `kq cluster start`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::args::DataLossArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_config::Entry;
use kq_config::setting::parse_bool;
use kq_fleet::agent::health::HealthReport;
use kq_fleet::host::{each, is_down};
use kq_fleet::known_cluster::KnownCluster;
use kq_fleet::plan::Plan;
use kq_fleet::step::{AcceptLostLogs, Check, CreateAdmin, ElectLeaders, Healthy, Start};
use kq_fleet::topology::{HostArgs, Node, Role, Topology, host_list};

/// Start kqd on the hosts and wait until the cluster is healthy
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Each host first tests that the other nodes' names lead to them, and that their ports are open. Hosts \
         that are down are left out with a warning, if -N is not given and a majority of the controllers is up \
         (with ZooKeeper, of the brokers).\n\n\
         --accept-lost-logs gives up data, so it asks for confirmation unless -N names the brokers. It \
         applies to this start only. A broker that is running is restarted, after the safety check of a rolling \
         restart.\n\nExit codes: 0 started, 3 a port is in use, the hosts cannot reach each other or the quorum is \
         lost, 4 a required host is unreachable, 5 kqd exited, 124 not healthy within --wait.\n\nExamples:\n  kq \
         cluster start\n  kq cluster start prod\n  kq cluster start -N kq2\n  kq cluster start -N kq2 \
         --accept-lost-logs"
)]
pub(crate) struct Args {
    /// Serve partitions whose only replica is lost or incomplete, with the records that remain
    #[arg(long)]
    accept_lost_logs: bool,
    /// Do not ask for confirmation of --accept-lost-logs
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    loss: DataLossArgs,
    #[command(flatten)]
    start: StartArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

/// Flags of the subcommands that start the cluster.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct StartArgs {
    /// Start even if the test of the network between the hosts fails
    #[arg(long)]
    skip_peer_check: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let mut nodes = args.fleet.hosts.nodes(&topology)?;
    let may_leave_out = !(args.accept_lost_logs || has_named_nodes(&args.fleet.hosts));
    let down = if may_leave_out { leave_out_down_hosts(&args.fleet.hosts, &topology, &mut nodes) } else { Vec::new() };
    let suffix = if args.accept_lost_logs { ", accepting lost logs" } else { "" };
    let title = format!("start cluster {}{suffix}", topology.name);
    let mut plan = Plan::new(title, &topology, &nodes).all(Check { version: None });
    if args.accept_lost_logs {
        plan = accept_lost_logs(ui, ctx, args, plan, &nodes)?;
    }
    let plan = steps(plan, &topology, &nodes, &down, args.start);
    let is_first = is_first_start(&topology);
    args.fleet.deploy(ui, ctx, &plan, args.loss.into())?;
    if args.fleet.dry_run {
        return Ok(());
    }
    topology.require_profile()?;
    if down.is_empty() {
        print_next_steps(ui, &args.fleet, &topology, is_first);
        return Ok(());
    }
    let hosts = host_list(&down);
    let profile = announce_profile(ui, &topology);
    ui.note(format!("cluster {} is running without {hosts}", topology.name));
    if is_first {
        ui.warn("topics and consumer groups that need a replica on every broker cannot be created yet");
    }
    let command = if is_first { "deploy --start" } else { "start" };
    ui.warn(format!(
        "kqd was not started on {hosts} (hint: when ssh responds there, run `kq cluster {command} -C {profile}`)"
    ));
    Ok(())
}

/// An empty -N, as from an unset shell variable, selects every node.
fn has_named_nodes(hosts: &HostArgs) -> bool {
    hosts.nodes.iter().any(|word| !word.trim_matches(',').is_empty())
}

/// Removes the nodes whose hosts are down and returns them, unless the cluster cannot work without them.
fn leave_out_down_hosts<'t>(hosts: &HostArgs, topology: &Topology, nodes: &mut Vec<&'t Node>) -> Vec<&'t Node> {
    let found = each(nodes, hosts.concurrency(), |node| is_down(&node.host, hosts.connect_options()));
    let down: Vec<&Node> = nodes.iter().zip(found).filter_map(|(node, is_down)| is_down.then_some(*node)).collect();
    let is_up = |node: &Node| down.iter().all(|other| other.id != node.id);
    // With ZooKeeper, the brokers stand in for the voters: most partitions need a majority of them.
    let voters = || topology.nodes.iter().filter(|node| node.is(Role::Controller) || topology.zookeeper().is_some());
    let has_majority = 2 * voters().filter(|node| is_up(node)).count() > voters().count();
    let has_broker = topology.nodes.iter().any(|node| node.is(Role::Broker) && is_up(node));
    if !(has_majority && has_broker) || down.len() == nodes.len() {
        return Vec::new();
    }
    nodes.retain(|node| is_up(node));
    down
}

/// Asks for confirmation if necessary, and adds the steps that start each broker once with `--accept-lost-logs`.
fn accept_lost_logs(ui: &mut Ui, ctx: &Ctx, args: &Args, plan: Plan, nodes: &[&Node]) -> Result<Plan, Failure> {
    let brokers: Vec<&Node> = nodes.iter().copied().filter(|node| node.is(Role::Broker)).collect();
    if brokers.is_empty() {
        return Err(
            Failure::usage("--accept-lost-logs applies to brokers, but none is selected").hint("check -N, -R and -x")
        );
    }
    let is_named = has_named_nodes(&args.fleet.hosts);
    if !(is_named || args.yes || args.fleet.dry_run || ctx.resumes.is_some()) {
        let hosts: Vec<&str> = brokers.iter().map(|node| node.host.as_str()).collect();
        let question = format!("give up the data in lost log directories and incomplete logs on {}?", hosts.join(", "));
        ui.confirm(&question).map_err(|failure| failure.hint("name the brokers with -N, or add -y"))?;
    }
    let within = args.start.wait.within;
    let plan = plan.all(AcceptLostLogs { restart: false, within });
    Ok(brokers.iter().fold(plan, |plan, node| plan.one(node.id, AcceptLostLogs { restart: true, within })))
}

/// Adds the start steps. The plan waits for cluster health and balances the leaders only if it starts every node, and creates the admin only if
/// it starts all that are not `down`.
pub(crate) fn steps(plan: Plan, topology: &Topology, nodes: &[&Node], down: &[&Node], args: StartArgs) -> Plan {
    let id = nodes[0].id;
    let within = args.wait.within;
    let plan = if args.skip_peer_check { plan } else { plan.checking_peers() }.all(Start { within });
    if nodes.len() + down.len() < topology.nodes.len() {
        return plan;
    }
    let plan = if down.is_empty() { plan.one(id, Healthy { within }) } else { plan };
    let plan = if down.is_empty() && balances_leaders(topology) { plan.one(id, ElectLeaders { within }) } else { plan };
    plan.if_secured(|plan, security| plan.one(id, CreateAdmin { security, within }))
}

/// The brokers that start first lead every partition. Any node may be the controller, whose setting decides.
fn balances_leaders(topology: &Topology) -> bool {
    let is_off = |entry: &Entry| {
        entry.key == kq_config::declared!(Broker, "auto.leader.rebalance.enable")
            && parse_bool(&entry.value) == Some(false)
    };
    topology.nodes.len() > 1 && !topology.nodes.iter().any(|node| topology.entries(node).iter().any(is_off))
}

/// Whether this machine has never started the cluster.
pub(crate) fn is_first_start(topology: &Topology) -> bool {
    KnownCluster::load(topology).profile.is_none()
}

/// Prints the suggested next steps.
pub(crate) fn print_next_steps(ui: &Ui, fleet: &FleetArgs, topology: &Topology, is_first: bool) {
    let state = fleet.cluster_state(topology);
    FleetArgs::report_observers_in(ui, topology, state.as_ref());
    let profile = announce_profile(ui, topology);
    if is_first {
        ui.note(format!("to start kqd whenever a host boots, run `kq cluster enable -C {profile}`"));
    }
    ui.note(format!("cluster {} is running at {}", topology.name, topology.bootstrap()));
    ui.note(format!("next: {}", next_command(state.as_ref(), &profile, is_first)));
}

/// The command that fits the cluster's state. A new cluster may already have internal topics.
fn next_command(state: Option<&HealthReport>, profile: &str, is_first: bool) -> String {
    match state.filter(|report| report.reasons.is_empty()) {
        None => format!("kq cluster status -C {profile}"),
        Some(report) if is_first || report.health.topics == 0 => format!("kq topic create -C {profile} orders"),
        Some(_) => format!("kq topic list -C {profile}"),
    }
}

/// Returns the name of the cluster's profile, with a warning if it is not the cluster's name.
pub(crate) fn announce_profile(ui: &Ui, topology: &Topology) -> String {
    let name = &topology.name;
    let profile = topology.profile_name();
    if profile != *name {
        ui.warn(format!("this cluster's profile is {profile}, because another cluster had the name {name} first"));
    }
    profile
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_client::procedures::health::Health;

    #[test]
    fn the_next_command_fits_the_state() {
        let empty = HealthReport::default();
        let used = HealthReport { health: Health { topics: 1, ..Health::default() }, ..HealthReport::default() };
        let unhealthy = HealthReport { reasons: vec!["a broker is down".to_owned()], ..HealthReport::default() };
        assert_eq!(next_command(Some(&empty), "p", false), "kq topic create -C p orders");
        assert_eq!(next_command(Some(&used), "p", false), "kq topic list -C p");
        assert_eq!(next_command(Some(&unhealthy), "p", true), "kq cluster status -C p");
        assert_eq!(next_command(None, "p", true), "kq cluster status -C p");
    }
}
