//! `kq cluster destroy`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::addressing;
use kq_fleet::known_cluster::KnownCluster;
use kq_fleet::plan::Plan;
use kq_fleet::step::{Drain, Remove, RemoveZnodes, Stop};
use kq_fleet::topology::Topology;

/// Stop the cluster and remove it from its hosts, including all data
#[derive(clap::Args, Debug)]
#[command(after_help = "Removes the releases, configuration, service, data and server logs, and kq's agent unless \
         another cluster uses it. The user account and unrelated files are kept. If all nodes are destroyed with their data, the cluster's metadata in ZooKeeper is \
         removed too.\n\nExamples:\n  kq cluster destroy --dry-run\n  kq cluster destroy --yes-name prod")]
pub(crate) struct Args {
    /// Keep the data directories
    #[arg(long)]
    keep_data: bool,
    /// Keep server.log
    #[arg(long)]
    keep_logs: bool,
    /// Keep the metadata in ZooKeeper, for example if the ensemble no longer exists
    #[arg(long)]
    keep_znodes: bool,
    /// Confirm with this cluster name instead of prompting
    #[arg(long, value_name = "NAME")]
    yes_name: Option<String>,
    /// Kill processes that are still running after --wait
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    // The current profile is not enough to select what is destroyed.
    addressing::find(args.fleet.hosts.topology.as_deref(), args.fleet.hosts.cluster.as_deref())?;
    let topology = args.fleet.topology(ui)?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    // This comes before the prompt, so that the operator can react to its warning.
    args.fleet.back_up(ui, &topology, &nodes, args.wait.within);
    if !args.fleet.dry_run {
        let hosts = nodes.iter().map(|node| node.host.as_str()).collect::<Vec<_>>().join(", ");
        confirm(ui, args, &topology, &hosts)?;
    }
    let mut plan = Plan::new(format!("destroy cluster {}", topology.name), &topology, &nodes);
    if args.keep_data {
        plan = Drain::before_stop(plan, &nodes, args.wait.within);
    }
    plan = plan.all(Stop { within: args.wait.within, force: args.force, gives_up_data: !args.keep_data, unless: None });
    // Data that is kept, here or on other nodes, is unusable without the metadata.
    let keeps_znodes = args.keep_znodes || args.keep_data || nodes.len() < topology.nodes.len();
    if let Some(connect) = topology.zookeeper().filter(|_| !keeps_znodes) {
        plan = plan.all(RemoveZnodes::new(connect, args.wait.within));
    }
    plan = plan.all(Remove { keep_data: args.keep_data, keep_logs: args.keep_logs });
    args.fleet.execute(ui, ctx, &plan)?;
    if let Some(connect) = topology.zookeeper().filter(|_| keeps_znodes) {
        ui.note(format!("the cluster's metadata stays in ZooKeeper at {connect}; a new cluster needs another chroot"));
    }
    if args.fleet.dry_run || nodes.len() < topology.nodes.len() {
        return Ok(());
    }
    if let Some(store) = topology.nodes.iter().find_map(|node| topology.remote_store(node)) {
        ui.note(format!("the objects in {} are kept; `kq restore` brings them into a new cluster", store.url()));
    }
    let removed = topology.remove_profile();
    KnownCluster::forget(&topology).and(removed)?;
    ui.note(format!("cluster {} is destroyed, and its profile is removed", topology.name));
    Ok(())
}

fn confirm(ui: &mut Ui, args: &Args, topology: &Topology, hosts: &str) -> Result<(), Failure> {
    let name = &topology.name;
    let what = if args.keep_data { "will be removed" } else { "and all of its data will be removed" };
    let typed = match &args.yes_name {
        Some(typed) => typed.clone(),
        None => ui.ask(
            &format!("Cluster {name} {what} from {hosts}. Type the cluster name to continue:"),
            &format!("add --yes-name {name} to skip the prompt"),
        )?,
    };
    match typed == *name {
        true => Ok(()),
        false => Err(Failure::usage(format!("aborted: the cluster name is {name}, not `{typed}`"))),
    }
}
