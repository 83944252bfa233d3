//! `kq cluster upgrade` and `kq cluster rollback`: switch the release, one host at a time.

use super::fleet::{FleetArgs, WaitArgs};
use crate::args::{DeployLossArgs, UncheckedArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_fleet::plan::Plan;
use kq_fleet::release::{Release, Version};
use kq_fleet::release_change::{check_release, check_rolling};
use kq_fleet::rolling::Turn;
use kq_fleet::step::{Hooks, PushRelease, VerifyRelease};
use kq_fleet::topology::{Node, Topology};
use kq_fleet::upgrade::{
    HostState, RestartOptions, add_restarts, describe_turns, fetch_hosts, host_turns, order, other_releases,
    previous_release, rack_turns,
};

/// Upgrade the cluster to another release, one host at a time and without downtime
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The release must be installed on this machine (`kq install`). It is copied to all hosts first. A broker is then stopped only \
if no partition would go offline or reject acks=all, and the next restart waits until that broker has caught up. The \
active controller goes last, and a preferred leader election follows. If a host fails to come back, the upgrade stops \
and the remaining hosts keep their release. Ctrl-C finishes the current host; `kq resume` continues.

With --by-rack, one host goes first, and the others follow a rack at a time. A rack is stopped only if every \
partition keeps min.insync.replicas and the quorum keeps its majority without it.

A cluster that runs a release before 0.8.0 must upgrade to that release first, or use --offline. No cluster can go \
back to such a release.

Exit codes: 0 success, 3 the release is incomplete or refused, or the cluster cannot do without a rack, 4 a host is \
unreachable, 5 kqd exited, 124 a step took longer than --wait, 130 interrupted.

Examples:
  kq cluster upgrade 0.9.0
  kq cluster upgrade 0.9.0 --canary 3 --dry-run"
)]
pub(crate) struct UpgradeArgs {
    /// Release to upgrade to
    #[arg(value_name = "VERSION")]
    version: Version,
    #[command(flatten)]
    pub roll: RollArgs,
}

/// Roll the cluster back to a release that is still on its hosts, one host at a time
#[derive(clap::Args, Debug)]
#[command(after_help = "Works like `kq cluster upgrade`, but copies nothing. It can also undo an unfinished \
         upgrade.\n\nExamples:\n  kq cluster rollback\n  kq cluster rollback 0.8.0")]
pub(crate) struct RollbackArgs {
    /// Release to roll back to [default: the newest release on all hosts that is older than the running one]
    #[arg(value_name = "VERSION")]
    version: Option<Version>,
    #[command(flatten)]
    pub roll: RollArgs,
}

/// Flags shared by upgrade and rollback.
#[derive(clap::Args, Debug)]
pub(crate) struct RollArgs {
    /// Restart this node first
    #[arg(long, value_name = "ID")]
    canary: Option<i32>,
    /// After the first host, restart one rack at a time
    #[arg(long, conflicts_with_all = ["skip_probe", "offline"])]
    by_rack: bool,
    /// Skip the safety check before each restart, and the wait for the broker to catch up. Partitions may go offline
    #[arg(long)]
    skip_probe: bool,
    /// Stop all hosts, then start them with the new release. Faster, but the cluster is unavailable meanwhile
    #[arg(long, conflicts_with_all = ["canary", "skip_probe", "pre_hook", "post_hook"])]
    offline: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    hooks: Hooks,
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

pub(crate) fn upgrade(ui: &mut Ui, ctx: &Ctx, args: &UpgradeArgs) -> Result<(), Failure> {
    let roll = &args.roll;
    let version = &args.version;
    let release = Release::find(Some(version.as_str()))?;
    let topology = roll.fleet.topology(ui)?;
    let mut seen = fetch_hosts(ui, &roll.fleet.hosts, &topology)?;
    check_release(&roll.fleet.hosts, &topology, version)?;
    topology.warnings.iter().for_each(|warning| ui.warn(warning));
    let push = PushRelease::new(release, &topology, seen.len())?;
    let (plan, turns) = roll.begin(ui, ctx, &topology, &mut seen, "upgrade", version)?;
    let plan = add_restarts(plan.all(push), &topology, &seen, &turns, version, &roll.restart_options());
    roll.execute(ui, ctx, &topology, &plan, version)
}

pub(crate) fn rollback(ui: &mut Ui, ctx: &Ctx, args: &RollbackArgs) -> Result<(), Failure> {
    let roll = &args.roll;
    let topology = roll.fleet.topology(ui)?;
    let mut seen = fetch_hosts(ui, &roll.fleet.hosts, &topology)?;
    let version = args.version.clone().or_else(|| previous_release(&seen)).ok_or_else(|| {
        Failure::new("NO_RELEASE", "no older release is installed on all hosts")
            .hint("use `kq cluster upgrade VERSION` to switch to any release installed on this machine")
    })?;
    check_release(&roll.fleet.hosts, &topology, &version)?;
    let (plan, turns) = roll.begin(ui, ctx, &topology, &mut seen, "roll back", &version)?;
    let mut plan = plan.all(VerifyRelease(version.clone()));
    if args.version.is_none() {
        // Record the chosen version, because the default could differ when a partial rollback is resumed.
        plan = plan.resume_args(version.as_str());
    }
    let plan = add_restarts(plan, &topology, &seen, &turns, &version, &roll.restart_options());
    roll.execute(ui, ctx, &topology, &plan, &version)
}

impl RollArgs {
    /// Orders the hosts, describes the operation and asks for confirmation.
    fn begin<'a>(
        &self,
        ui: &mut Ui,
        ctx: &Ctx,
        topology: &Topology,
        seen: &mut [HostState<'a>],
        verb: &str,
        version: &Version,
    ) -> Result<(Plan, Vec<Turn<'a>>), Failure> {
        if !self.offline && topology.nodes.len() > 1 {
            for host in seen.iter() {
                let Some(running) = host.running_version() else { continue };
                check_rolling(&host.node.host, &running, version)?;
            }
        }
        let leader = self.fleet.cluster_state(topology).and_then(|picture| picture.health.controller);
        order(seen, self.canary, leader)?;
        let from = other_releases(seen, version);
        let from: Vec<&str> = from.iter().map(Version::as_str).collect();
        let turns = if self.by_rack { rack_turns(topology, seen, version, leader)? } else { host_turns(seen) };
        let host_order = describe_turns(&turns, seen, leader);
        let host_order = if self.offline { "all hosts at once, with downtime".to_owned() } else { host_order };
        let title = match from.is_empty() {
            true => format!("{verb} cluster {} to {version}: {host_order}", topology.name),
            false => format!("{verb} cluster {} from {} to {version}: {host_order}", topology.name, from.join(" and ")),
        };
        let nodes: Vec<&Node> = seen.iter().map(|seen| seen.node).collect();
        let plan = Plan::new(&title, topology, &nodes);
        let ask = !(self.yes || self.fleet.dry_run || ctx.resumes.is_some() || from.is_empty());
        seen.iter().for_each(|seen| warn_of_single_replicas(ui, seen));
        if ask {
            ui.confirm(&format!("{title}?"))?;
        }
        Ok((plan, turns))
    }

    fn restart_options(&self) -> RestartOptions<'_> {
        RestartOptions {
            offline: self.offline,
            skip_probe: self.skip_probe,
            unchecked: self.unchecked.as_override(),
            hooks: &self.hooks,
            within: self.wait.within,
        }
    }

    fn execute(
        &self,
        ui: &mut Ui,
        ctx: &Ctx,
        topology: &Topology,
        plan: &Plan,
        version: &Version,
    ) -> Result<(), Failure> {
        self.fleet.deploy(ui, ctx, plan, self.loss)?;
        let named = topology.version.as_deref().filter(|named| *named != version.as_str() && !self.fleet.dry_run);
        if let Some(named) = named {
            ui.warn(format!(
                "{} still specifies release {named}: set version = \"{version}\"",
                topology.path.display()
            ));
        }
        Ok(())
    }
}

fn warn_of_single_replicas(ui: &Ui, seen: &HostState<'_>) {
    let host = &seen.node.host;
    match seen.single_replica_partitions.as_deref() {
        Ok([]) => {}
        Ok(partitions @ [first, ..]) => ui.warn(format!(
            "{} partitions (including {first}) have their only replica on {host} and will be offline while it restarts",
            partitions.len()
        )),
        Err(cause) => Safety::unknown(&format!("{host} has the only replica of a partition"), cause.clone()).advise(ui),
    }
}
