//! `kq cluster apply`.

use super::fleet::{FleetArgs, WaitArgs};
use super::restart::sort_for_rolling_restart;
use crate::args::DeployLossArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::config_change::preview;
use kq_fleet::plan::Plan;
use kq_fleet::step::{
    CheckSecurity, CreateAdmin, ElectLeaders, Hooks, IsRelease, IssueCertificate, Prepare, PushConfig, Restart,
    RestartPolicy, Service, UpdateConfig,
};

/// Apply cluster.toml to the hosts: show the changes, reload them, and restart only the nodes that need it
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Most dynamic settings take effect without a restart. For the others, brokers are restarted one at a \
         time, as with `kq cluster restart --rolling`. Stopped brokers stay stopped. A warning names each setting that \
         a dynamic override hides.\n\nExit codes: the same as for restart.\n\nExamples:\n  kq cluster apply \
         --dry-run\n  kq cluster apply"
)]
pub(crate) struct Args {
    /// Only write the files; they take effect at the next start
    #[arg(long)]
    no_restart: bool,
    /// Skip the safety check before each restart, and the wait for the broker to catch up. Partitions may go offline
    #[arg(long)]
    skip_probe: bool,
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
    topology.warnings.iter().for_each(|warning| ui.warn(warning));
    topology.require_secrets()?;
    let mut nodes = args.fleet.hosts.nodes(&topology)?;
    if ui.prints_notices() {
        preview(ui, &args.fleet.hosts, &topology, &nodes, args.no_restart, ui.folds_notices());
    }
    if !args.no_restart {
        sort_for_rolling_restart(&mut nodes, args.fleet.cluster_state(&topology).as_ref());
    }
    let title = format!("update cluster {} to match {}", topology.name, topology.path.display());
    let mut plan = Plan::new(title, &topology, &nodes);
    if let Some(version) = &topology.version {
        plan = plan.all(IsRelease(version.clone()));
    }
    plan = plan
        .if_secured(|plan, security| plan.all(CheckSecurity(security)))
        .all(Prepare)
        .if_secured(|plan, security| plan.all(IssueCertificate { security, renew: false }))
        .all(Service);
    if args.no_restart {
        plan = plan.all(PushConfig);
    }
    for (number, node) in (1..).zip(&nodes).filter(|_| !args.no_restart) {
        // Push to one node at a time, so that a config that kqd rejects does not reach the other nodes.
        plan = plan.one(node.id, UpdateConfig);
        let position = Some(format!("{number}/{}", nodes.len()));
        let within = args.wait.within;
        let when = RestartPolicy::Outdated;
        let probes = !args.skip_probe;
        let hooks = args.hooks.clone();
        plan = plan.one(node.id, Restart { when, probes, release: None, within, force: false, position, hooks });
    }
    if let Some(node) = nodes.last().filter(|_| !args.no_restart) {
        let within = args.wait.within;
        plan = plan
            .one(node.id, ElectLeaders { within })
            .if_secured(|plan, security| plan.one(node.id, CreateAdmin { security, within }));
    }
    args.fleet.deploy(ui, ctx, &plan, args.loss)?;
    if !args.fleet.dry_run {
        if topology.security.is_some() && !args.no_restart {
            topology.require_profile()?;
        }
        args.fleet.report_observers(ui, &topology);
    }
    Ok(())
}
