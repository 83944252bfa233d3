//! `kq cluster scale-out`, `scale-in` and `replace`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::args::{DeployLossArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_client::procedures::rebalance::THROTTLE_DEFAULT;
use kq_fleet::scale::{self, Leaving, NewHosts, Replacement, ScaleOptions};
use kq_fleet::topology::{HostArgs, Role};
use std::collections::BTreeSet;

/// Add hosts to the running cluster and move replicas onto them. No other broker restarts
#[derive(clap::Args, Debug)]
#[command(after_help = "Adds the hosts to cluster.toml, deploys the release that the others run, starts kqd, adds \
         voters and rebalances. For other node settings, add the node to cluster.toml first. `kq resume` continues \
         after an interruption.\n\nExamples:\n  kq cluster scale-out kq4\n  kq cluster scale-out 'kq[4-6]' --rack \
         a,b,c --roles broker")]
pub(crate) struct OutArgs {
    /// The new hosts: `kq4`, `kq4,kq5`, `kq[4-6]`
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,
    /// Node ids, one per host [default: the next free ones]
    #[arg(long, value_name = "IDS", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    id: Vec<i32>,
    /// The names under which nodes and clients reach the hosts, one per host [default: the hosts' names]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    address: Vec<String>,
    /// One rack per host, or a shorter list without duplicates, which repeats over the hosts
    #[arg(long, value_name = "RACKS", value_delimiter = ',')]
    rack: Vec<String>,
    /// Roles of the new nodes [default: broker, and controller too until a cluster without dedicated controllers has
    /// five. Those are chosen by rack]
    #[arg(long, value_name = "ROLES", value_delimiter = ',', value_enum)]
    roles: Vec<Role>,
    /// Do not move existing replicas
    #[arg(long)]
    no_rebalance: bool,
    #[command(flatten)]
    pub scale: ScaleArgs,
}

/// Move all replicas off hosts and remove them from the running cluster. No other broker restarts
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Drains the brokers, removes voters, stops and unregisters the nodes, deletes kqd and its data \
         from the hosts, and removes them from cluster.toml. `kq resume` continues after an \
         interruption.\n\nExamples:\n  kq cluster scale-in kq4 --dry-run\n  kq cluster scale-in kq4 -y\n  kq cluster \
         scale-in id=2 --dead"
)]
pub(crate) struct InArgs {
    /// The hosts or node ids to remove: `kq4`, `kq[4-6]`, `id=4`
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,
    /// The hosts are gone for good: copy their replicas from other brokers, and do not connect to them
    #[arg(long)]
    dead: bool,
    /// Keep the data directories and server.log on the hosts
    #[arg(long)]
    keep_data: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    pub scale: ScaleArgs,
}

/// Give the node of a dead host to a new host. No replica is reassigned, and no other broker restarts
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The new host takes over the node's ID, roles, rack and settings, and copies its replicas from the \
         other brokers. The command edits cluster.toml, deploys the release that the others run, starts kqd and waits \
         until it has caught up. It is refused while kqd runs on the old host. `kq resume` continues after an \
         interruption.\n\nExamples:\n  kq cluster replace kq2 kq4\n  kq cluster replace id=2 kq4 --address 10.0.0.4 \
         --dry-run"
)]
pub(crate) struct ReplaceArgs {
    /// The dead host or its node id: `kq2`, `id=2`
    #[arg(value_name = "OLD")]
    old: String,
    /// The new host
    #[arg(value_name = "NEW")]
    new: String,
    /// The name under which nodes and clients reach the new host [default: the host's name]
    #[arg(long, value_name = "NAME")]
    address: Option<String>,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    loss: DeployLossArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

/// Flags of `scale-out` and `scale-in`.
#[derive(clap::Args, Debug)]
pub(crate) struct ScaleArgs {
    /// Limit the moves to this many bytes per second for each broker; 0 for no limit
    #[arg(long, value_name = "BYTES", default_value_t = THROTTLE_DEFAULT)]
    throttle: u64,
    /// Do not ask for confirmation. Only scale-in asks
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    loss: DeployLossArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

impl ScaleArgs {
    fn options(&self, ctx: &Ctx) -> Result<ScaleOptions<'_>, Failure> {
        let throttle = Some(self.throttle).filter(|rate| *rate > 0);
        Ok(ScaleOptions { throttle, ..unthrottled(&self.fleet, self.wait, ctx)? })
    }
}

fn unthrottled<'a>(fleet: &'a FleetArgs, wait: WaitArgs, ctx: &Ctx) -> Result<ScaleOptions<'a>, Failure> {
    let hosts = &fleet.hosts;
    if !hosts.nodes.is_empty() || !hosts.exclude.is_empty() || hosts.role.is_some() {
        return Err(Failure::usage("-N, -R and -x do not apply to this command").hint("name the hosts as arguments"));
    }
    Ok(ScaleOptions { hosts, throttle: None, within: wait.within, resumed: ctx.resumes.is_some() })
}

fn selection(hosts: &[String]) -> HostArgs {
    HostArgs { nodes: hosts.to_vec(), ..HostArgs::default() }
}

/// The rack of each host, or none at all.
fn racks_of_hosts(given: &[String], hosts: usize) -> Result<Vec<String>, Failure> {
    let distinct: BTreeSet<&String> = given.iter().collect();
    if given.len() != hosts && (given.len() > hosts || distinct.len() < given.len()) {
        return Err(Failure::usage(format!("--rack needs one value per host: {hosts}, not {}", given.len()))
            .hint("a shorter list repeats over the hosts, if it names no rack twice"));
    }
    Ok(given.iter().cycle().take(hosts).cloned().collect())
}

pub(crate) fn scale_out(ui: &mut Ui, ctx: &Ctx, args: &OutArgs) -> Result<(), Failure> {
    let options = args.scale.options(ctx)?;
    let fleet = &args.scale.fleet;
    let hosts: Vec<String> = selection(&args.hosts).choose(None)?.into_iter().map(|target| target.host).collect();
    let racks = racks_of_hosts(&args.rack, hosts.len())?;
    for (flag, count) in [("--id", args.id.len()), ("--address", args.address.len())] {
        if count != 0 && count != hosts.len() {
            return Err(Failure::usage(format!("{flag} needs one value per host: {}, not {count}", hosts.len())));
        }
    }
    let ids = args.id.clone();
    let addresses = args.address.clone();
    let roles = args.roles.clone();
    let new = NewHosts { hosts, ids, addresses, racks, roles, rebalance: !args.no_rebalance };
    let plan = scale::scale_out(ui, &fleet.topology(ui)?, &new, &options)?;
    fleet.deploy(ui, ctx, &plan, args.scale.loss)
}

pub(crate) fn scale_in(ui: &mut Ui, ctx: &Ctx, args: &InArgs) -> Result<(), Failure> {
    let options = args.scale.options(ctx)?;
    let fleet = &args.scale.fleet;
    let topology = fleet.topology(ui)?;
    let nodes = match selection(&args.hosts).nodes(&topology) {
        // The interrupted run had already removed the hosts from the file.
        Err(_) if options.resumed => Vec::new(),
        nodes => nodes?,
    };
    let hosts = nodes.iter().map(|node| node.host.as_str()).collect::<Vec<_>>().join(", ");
    let leaving =
        Leaving { nodes, dead: args.dead, keep_data: args.keep_data, unchecked: args.unchecked.as_override() };
    let plan = scale::scale_in(ui, &topology, &leaving, &options)?;
    if !(args.scale.yes || fleet.dry_run || options.resumed) {
        let cleanup = match (args.dead, args.keep_data) {
            (true, _) => "",
            (_, true) => ", and remove kqd from there",
            _ => ", and delete kqd and its data there",
        };
        ui.confirm(&format!("move all replicas off {hosts}{cleanup}?"))?;
    }
    fleet.deploy(ui, ctx, &plan, args.scale.loss)
}

pub(crate) fn replace(ui: &mut Ui, ctx: &Ctx, args: &ReplaceArgs) -> Result<(), Failure> {
    let options = unthrottled(&args.fleet, args.wait, ctx)?;
    let fleet = &args.fleet;
    let topology = fleet.topology(ui)?;
    let new = selection(std::slice::from_ref(&args.new)).choose(None)?;
    let old = match selection(std::slice::from_ref(&args.old)).nodes(&topology) {
        // The interrupted run had already changed the file.
        Err(_) if options.resumed => vec![topology.member(&new[0].host)?],
        nodes => nodes?,
    };
    let (&[node], [new]) = (old.as_slice(), new.as_slice()) else {
        return Err(Failure::usage("OLD and NEW must each name one host").hint("replace several hosts one at a time"));
    };
    let replacement = Replacement { node, host: new.host.clone(), address: args.address.clone() };
    let plan = scale::replace(ui, &topology, &replacement, &options)?;
    if !(args.yes || fleet.dry_run || options.resumed) {
        ui.confirm(&format!("give up the data on {}, and run node {} on {}?", node.host, node.id, new.host))?;
    }
    fleet.deploy(ui, ctx, &plan, args.loss)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_list_of_distinct_racks_repeats() {
        for (given, hosts, expected) in [
            ("", 3, Some("")),
            ("a", 3, Some("aaa")),
            ("abc", 5, Some("abcab")),
            ("aab", 3, Some("aab")),
            ("aab", 6, None),
            ("abc", 2, None),
        ] {
            let given: Vec<String> = given.chars().map(String::from).collect();
            assert_eq!(racks_of_hosts(&given, hosts).ok().map(|racks| racks.concat()).as_deref(), expected);
        }
    }
}
