//! `kq cluster upgrade` and `kq cluster rollback`: switch the release, one host at a time.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::fleet::agent::service::{Probe, Releases, ServiceStatus, State};
use crate::fleet::host::each;
use crate::fleet::plan::{Plan, start_agent_read_only};
use crate::fleet::release::{Release, Version};
use crate::fleet::step::{
    ElectLeaders, Healthy, Hooks, PushRelease, Restart, RestartPolicy, Start, Stop, Switch, VerifyRelease,
};
use crate::fleet::topology::{Node, Role, Topology};
use crate::output::Ui;
use crate::output::failure::Failure;
use std::collections::BTreeSet;
use std::time::Duration;

/// Upgrade the cluster to another release, one host at a time and without downtime
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The release must be installed on this machine (`kq install`). It is copied to all hosts first. A broker is then stopped only \
if no partition would go offline or reject acks=all, and the next restart waits until that broker has caught up. The \
active controller goes last, and a preferred leader election follows. If a host fails to come back, the upgrade stops \
and the remaining hosts keep their release. Ctrl-C finishes the current host; `kq resume` continues.

Exit codes: 0 success, 3 the release is incomplete, 4 a host is unreachable, 5 kqd exited, 124 a step took \
longer than --wait, 130 interrupted.

Examples:
  kq cluster upgrade 0.4.0
  kq cluster upgrade 0.4.0 --canary 3 --dry-run"
)]
pub struct UpgradeArgs {
    /// Release to upgrade to
    #[arg(value_name = "VERSION")]
    version: Version,
    #[command(flatten)]
    pub roll: RollArgs,
}

/// Roll the cluster back to a release that is still on its hosts, one host at a time
#[derive(clap::Args, Debug)]
#[command(after_help = "Works like `kq cluster upgrade`, but copies nothing. It can also undo an unfinished \
         upgrade.\n\nExamples:\n  kq cluster rollback\n  kq cluster rollback 0.3.1")]
pub struct RollbackArgs {
    /// Release to roll back to [default: the newest release on all hosts that is older than the running one]
    #[arg(value_name = "VERSION")]
    version: Option<Version>,
    #[command(flatten)]
    pub roll: RollArgs,
}

/// Flags shared by upgrade and rollback.
#[derive(clap::Args, Debug)]
pub struct RollArgs {
    /// Restart this node first
    #[arg(long, value_name = "ID")]
    canary: Option<i32>,
    /// Skip the pre-restart safety check. Partitions may go offline
    #[arg(long)]
    skip_probe: bool,
    /// Stop all hosts, then start them with the new release. Faster, but the cluster is unavailable meanwhile
    #[arg(long, conflicts_with_all = ["canary", "skip_probe", "pre_hook", "post_hook"])]
    offline: bool,
    #[command(flatten)]
    hooks: Hooks,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

/// State of a host before the upgrade or rollback.
struct HostState<'a> {
    node: &'a Node,
    service: ServiceStatus,
    releases: Vec<Version>,
    /// Partitions whose only replica is on this host.
    single_replica_partitions: Vec<String>,
}

impl HostState<'_> {
    /// Returns the running release, or the installed one if kqd is down.
    fn version(&self) -> Option<Version> {
        let running = self.service.running.as_ref().and_then(|running| running.release.as_ref());
        running.or(self.service.release.as_ref())?.parse().ok()
    }
}

pub fn upgrade(ui: &mut Ui, ctx: &Ctx, args: &UpgradeArgs) -> Result<(), Failure> {
    let (roll, version) = (&args.roll, &args.version);
    let release = Release::find(Some(version.as_str()))?;
    let topology = roll.fleet.hosts.topology()?;
    let mut seen = roll.fetch_hosts(ui, &topology)?;
    let push = PushRelease::new(release, &topology, seen.len())?;
    let plan = roll.begin(ui, ctx, &topology, &mut seen, "upgrade", version)?.all(push);
    roll.execute(ui, ctx, &topology, &seen, plan, version)
}

pub fn rollback(ui: &mut Ui, ctx: &Ctx, args: &RollbackArgs) -> Result<(), Failure> {
    let roll = &args.roll;
    let topology = roll.fleet.hosts.topology()?;
    let mut seen = roll.fetch_hosts(ui, &topology)?;
    let version = args.version.clone().or_else(|| previous_release(&seen)).ok_or_else(|| {
        Failure::new("NO_RELEASE", "no older release is installed on all hosts")
            .hint("use `kq cluster upgrade VERSION` to switch to any release installed on this machine")
    })?;
    let mut plan =
        roll.begin(ui, ctx, &topology, &mut seen, "roll back", &version)?.all(VerifyRelease(version.clone()));
    if args.version.is_none() {
        // Record the chosen version, because the default could differ when a partial rollback is resumed.
        plan = plan.resume_args(version.as_str());
    }
    roll.execute(ui, ctx, &topology, &seen, plan, &version)
}

/// The newest release that all hosts have and that is older than the newest in use.
fn previous_release(seen: &[HostState<'_>]) -> Option<Version> {
    let newest = seen.iter().filter_map(HostState::version).max()?;
    let (first, others) = seen.split_first()?;
    let on_all = |version: &&Version| others.iter().all(|seen| seen.releases.contains(version));
    first.releases.iter().filter(|version| **version < newest).find(on_all).cloned()
}

impl RollArgs {
    /// Fetches the state of the selected hosts.
    fn fetch_hosts<'a>(&self, ui: &Ui, topology: &'a Topology) -> Result<Vec<HostState<'a>>, Failure> {
        let nodes = self.fleet.hosts.nodes(topology)?;
        let seen = each(&nodes, self.fleet.hosts.concurrency(), |node| {
            let (mut agent, place) = start_agent_read_only(topology, node, self.fleet.hosts.connect_options())?;
            let standing = agent.call(&State(place.clone()))?;
            let releases = agent.call(&Releases(place.clone()))?;
            let asked = standing.running.is_some() && node.is(Role::Broker);
            // A failed probe is ignored here. It is repeated before the node restarts.
            let probe = if asked { agent.call(&Probe::before(&place, Duration::ZERO)).ok() } else { None };
            let alone =
                probe.and_then(|probe| serde_json::from_value(probe["single_replica"]["partitions"].clone()).ok());
            Ok(HostState { node, service: standing, releases, single_replica_partitions: alone.unwrap_or_default() })
        });
        let (mut found, mut failures) = (Vec::new(), Vec::new());
        for seen in seen {
            match seen {
                Ok(seen) => found.push(seen),
                Err(failure) => failures.push(failure),
            }
        }
        Failure::of_hosts(ui, failures, nodes.len())?;
        Ok(found)
    }

    /// Sorts the hosts: stopped nodes first, then the canary, and the active controller last.
    fn order(&self, seen: &mut [HostState<'_>], leader: Option<i32>) -> Result<(), Failure> {
        if let Some(canary) = self.canary.filter(|canary| !seen.iter().any(|seen| seen.node.id == *canary)) {
            return Err(Failure::usage(format!("--canary {canary}: this node is not among the selected nodes")));
        }
        seen.sort_by_key(|seen| {
            let id = Some(seen.node.id);
            (seen.service.running.is_some(), id != self.canary, id == leader)
        });
        Ok(())
    }

    /// Orders the hosts, describes the operation and asks for confirmation.
    fn begin(
        &self,
        ui: &mut Ui,
        ctx: &Ctx,
        topology: &Topology,
        seen: &mut [HostState<'_>],
        verb: &str,
        version: &Version,
    ) -> Result<Plan, Failure> {
        let leader = self.fleet.cluster_state(topology).and_then(|picture| picture.health.controller);
        self.order(seen, leader)?;
        let from: BTreeSet<Version> =
            seen.iter().filter_map(HostState::version).filter(|from| from != version).collect();
        let from: Vec<&str> = from.iter().map(Version::as_str).collect();
        let host_order: Vec<String> =
            seen.iter().enumerate().map(|(at, seen)| describe_host(seen, at, leader)).collect();
        let host_order = host_order.join(", ");
        let host_order = if self.offline { "all hosts at once, with downtime".to_owned() } else { host_order };
        let title = match from.is_empty() {
            true => format!("{verb} cluster {} to {version}: {host_order}", topology.name),
            false => format!("{verb} cluster {} from {} to {version}: {host_order}", topology.name, from.join(" and ")),
        };
        let nodes: Vec<&Node> = seen.iter().map(|seen| seen.node).collect();
        let plan = Plan::new(&title, topology, &nodes);
        let ask = !(self.yes || self.fleet.dry_run || ctx.resumes.is_some() || from.is_empty() || ui.wants_schema());
        for seen in seen.iter().filter(|seen| !seen.single_replica_partitions.is_empty()) {
            let (host, count, first) =
                (&seen.node.host, seen.single_replica_partitions.len(), &seen.single_replica_partitions[0]);
            ui.warn(format!(
                "{count} partitions (including {first}) have their only replica on {host} and will be \
                 offline while it restarts"
            ));
        }
        if ask {
            ui.confirm(&format!("{title}?"))?;
        }
        Ok(plan)
    }

    /// Restarts the hosts with the release, one at a time unless `--offline` is set.
    fn execute(
        &self,
        ui: &mut Ui,
        ctx: &Ctx,
        topology: &Topology,
        seen: &[HostState<'_>],
        plan: Plan,
        version: &Version,
    ) -> Result<(), Failure> {
        let within = self.wait.within;
        let (count, mut plan) = (seen.len(), plan);
        if self.offline {
            let version = version.to_string();
            let stop = Stop { within, force: false, unless: Some(version.clone()) };
            plan = plan.all(stop).all(Switch { version }).all(Start { within });
        }
        for (number, seen) in (1..).zip(seen).filter(|_| !self.offline) {
            let (release, place) = (Some(version.to_string()), Some(format!("{number}/{}", count)));
            let (when, probes, hooks) = (RestartPolicy::OtherRelease, !self.skip_probe, self.hooks.clone());
            plan =
                plan.one(seen.node.id, Restart { when, probes, release, within, force: false, position: place, hooks });
        }
        if seen.len() == topology.nodes.len() {
            plan = plan.one(seen[0].node.id, Healthy { within });
        }
        plan = plan.one(seen[0].node.id, ElectLeaders { within });
        self.fleet.execute(ui, ctx, &plan)?;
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

/// Formats a host for the plan title, with its role in the restart order.
fn describe_host(seen: &HostState<'_>, at: usize, leader: Option<i32>) -> String {
    let what = match seen {
        _ if seen.service.running.is_none() => " (down)",
        // With ZooKeeper, the active controller is a broker and there is no quorum.
        _ if Some(seen.node.id) == leader && !seen.node.is(Role::Controller) => " (active controller)",
        _ if Some(seen.node.id) == leader => " (controller)",
        _ if at == 0 => " (canary)",
        _ => "",
    };
    format!("{}{what}", seen.node.host)
}
