//! `kq cluster deploy`.

use super::fleet::FleetArgs;
use super::start::{self, StartArgs};
use crate::args::DeployLossArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::plan::Plan;
use kq_fleet::release::Release;
use kq_fleet::release_change::check_release;
use kq_fleet::step::certificate::check_other_hosts;
use kq_fleet::step::{Check, CheckSecurity, IssueCertificate, Prepare, PushConfig, PushRelease, Service, Switch};
use kq_fleet::survey::command_after_deploy;

/// Install the release, configuration and service on the hosts
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 success, 3 a host failed the preflight checks, 4 a host is unreachable, 1 any other \
         error.\n\nExamples:\n  kq cluster deploy --start\n  kq cluster deploy 0.3.1 -N kq3\n  kq cluster deploy \
         --dry-run"
)]
pub(crate) struct Args {
    /// Release to deploy [default: the topology's version, else the active local release, else the binaries shipped
    /// with kq]
    version: Option<String>,
    /// Also start the cluster and wait until it is healthy
    #[arg(long)]
    start: bool,
    #[command(flatten)]
    start_args: StartArgs,
    #[command(flatten)]
    loss: DeployLossArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    topology.warnings.iter().for_each(|warning| ui.warn(warning));
    let nodes = args.fleet.hosts.nodes(&topology)?;
    check_other_hosts(ui, &topology, &nodes, &args.fleet.hosts)?;
    let named = args.version.as_deref().or(topology.version.as_deref());
    // A node that joins a running cluster gets the release that the other nodes run.
    let of_others = if named.is_none() { args.fleet.release_of_others(&topology, &nodes) } else { None };
    let release = Release::find(named.or(of_others.as_deref()))?;
    check_release(&args.fleet.hosts, &topology, &release.version.parse()?)?;
    let version = release.version.clone();
    let title =
        format!("deploy {version} to cluster {}{}", topology.name, if args.start { ", and start it" } else { "" });
    let mut plan = Plan::new(title, &topology, &nodes)
        .all(Check { version: Some(version.clone()) })
        .if_secured(|plan, security| plan.all(CheckSecurity(security)))
        .all(Prepare)
        .all(PushRelease::new(release, &topology, nodes.len())?)
        .if_secured(|plan, security| plan.all(IssueCertificate { security, renew: false }))
        .all(PushConfig)
        .all(Service)
        .all(Switch { version });
    if args.start {
        plan = start::steps(plan, &topology, &nodes, &[], args.start_args);
    }
    let is_first = start::is_first_start(&topology);
    args.fleet.deploy(ui, ctx, &plan, args.loss)?;
    if args.fleet.dry_run {
        return Ok(());
    }
    if args.start {
        topology.require_profile()?;
        start::print_next_steps(ui, &args.fleet, &topology, is_first);
        return Ok(());
    }
    match command_after_deploy(&topology, &nodes, &args.fleet.hosts) {
        Some(command) => ui.note(format!("cluster {} is deployed; next: {command}", topology.name)),
        None => ui.note(format!("cluster {} is deployed, and no restart is needed", topology.name)),
    }
    Ok(())
}
