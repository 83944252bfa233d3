//! The plan of `kq cluster replace`.

use super::join::{Installation, check_hosts};
use super::{ScaleOptions, affects_others, inspect, invalid_result};
use crate::agent::health::HealthReport;
use crate::host::Agent;
use crate::plan::Plan;
use crate::step::{CheckSecurity, ElectLeaders, Rejoined, SaveTopology, UpdateConfig};
use crate::survey::{Survey, is_seen_running};
use crate::topology::{Edit, Node, Topology, check_writable, node_ids};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::report::Reporter;
use kq_client::admin::quorum::ZOOKEEPER_HINT;
use kq_meta::election_waits::lost_replica_hint;

/// A node and its new host.
pub struct Replacement<'a> {
    /// It is on the new host already if an interrupted run has changed the topology file.
    pub node: &'a Node,
    pub host: String,
    /// The name under which nodes and clients reach the new host, if it is not the host's name.
    pub address: Option<String>,
}

/// Checks both hosts and returns the plan that moves the node. Other brokers may be down, because several hosts may
/// have died together.
///
/// # Errors
/// The old host's kqd is running, the cluster has no controller, or the new host is unusable.
pub fn replace(
    reporter: &dyn Reporter,
    before: &Topology,
    replacement: &Replacement<'_>,
    options: &ScaleOptions<'_>,
) -> Result<Plan, Failure> {
    let old = replacement.node;
    let new = &replacement.host;
    let within = options.within;
    let is_saved = options.resumed && old.host == *new;
    if !is_saved && before.node(new).is_some() {
        return Err(Failure::usage(format!("{new} is already in {}", before.path.display())).hint(format!(
            "for a new machine with the same name, run `kq cluster deploy --start -N {new}`; to finish an interrupted \
             run, `kq resume`"
        )));
    }
    check_writable(&before.path)?;
    let edit = Edit::Replace { old: old.host.clone(), new: new.clone(), address: replacement.address.clone() };
    let after = edit
        .preview(before)
        .map_err(|failure| invalid_result(format!("cannot replace {} with {new}", old.host), failure))?;
    let joining = after.member(new)?;

    let survey = Survey::take(before, options.hosts);
    let others = reachable_others(reporter, &survey, old)?;
    let Some(member) = survey.nodes(|host| host.node.id != old.id && host.is_running()).first().copied() else {
        return Err(Failure::refusal("NOT_RUNNING", format!("no other node of cluster {} is running", before.name))
            .hint("run `kq cluster start`, or `kq cluster recover` if a majority of the voters is lost"));
    };
    let nodes: Vec<&Node> = after.nodes.iter().filter(|node| node.id == old.id || others.contains(&node.id)).collect();
    if !is_saved {
        let (mut agent, report) = inspect(before, member, options)?;
        require_down(&survey, old, &report, &mut agent)?;
        require_controller(before, &report)?;
        check_hosts(reporter, &after, &nodes, &[joining], &report, options)?;
        warn(reporter, old, joining, &report);
    }

    let installation = Installation::like(before, member, options)?;
    let title = format!("move node {} of cluster {} to {new}", old.id, after.name);
    let mut plan = Plan::new(title, &after, &nodes)
        .one(old.id, installation.check())
        .if_secured(|plan, security| plan.all(CheckSecurity(security)))
        .one(member.id, SaveTopology(edit));
    // While the controller listener changes its protocol, the configured addresses override the stored ones.
    if affects_others(&after, &[old.id]) {
        plan = plan.on(&others, UpdateConfig);
    }
    let plan = installation.add_steps(plan, &after, &[old.id], within)?;
    Ok(plan.one(member.id, Rejoined { node_ids: vec![old.id], within }).one(member.id, ElectLeaders { within }))
}

/// The IDs of the other nodes whose hosts respond.
fn reachable_others(reporter: &dyn Reporter, survey: &Survey<'_>, old: &Node) -> Result<Vec<i32>, Failure> {
    for host in survey.hosts.iter().filter(|host| host.node.id != old.id) {
        match &host.data {
            Ok(_) => {}
            Err(failure) if failure.kind == Kind::Unreachable => {
                reporter.warn(&format!("{}: if it returns, run `kq cluster apply`", failure.message_with_host()));
            }
            Err(failure) => return Err(failure.clone()),
        }
    }
    Ok(node_ids(&survey.nodes(|host| host.node.id != old.id && host.data.is_ok())))
}

/// Two processes must not share a node ID. kqd may be running even if ssh does not reach its host.
fn require_down(survey: &Survey<'_>, old: &Node, report: &HealthReport, agent: &mut Agent) -> Result<(), Failure> {
    let data = survey.hosts.iter().find(|host| host.node.id == old.id).and_then(|host| host.data.as_ref().ok());
    let is_running = match data {
        Some(data) => data.service.running.is_some() || data.service.kept,
        None => is_seen_running(old, Some(report), agent)?,
    };
    if !is_running {
        return Ok(());
    }
    let host = &old.host;
    Err(Failure::refusal("RUNNING", format!("kqd on {host} is running; nothing was changed")).hint(format!(
        "move a working node's data with `kq cluster scale-out` and `scale-in`, or run `kq cluster stop -N {host}`"
    )))
}

fn require_controller(topology: &Topology, report: &HealthReport) -> Result<(), Failure> {
    if report.health.controller.is_some() {
        return Ok(());
    }
    let hint = match topology.zookeeper() {
        Some(_) => ZOOKEEPER_HINT,
        None => "run `kq cluster start`, or `kq cluster recover` if a majority of the voters is lost",
    };
    Err(Failure::refusal(
        "UNHEALTHY",
        format!("cluster {} has no active controller; nothing was changed", topology.name),
    )
    .hint(hint))
}

fn warn(reporter: &dyn Reporter, old: &Node, new: &Node, report: &HealthReport) {
    let host = &old.host;
    let leaderless = report.health.leaderless;
    if leaderless > 0 {
        reporter.warn(&format!(
            "partitions without a leader: {leaderless}; any whose only replica is on {host} stays offline (hint: after \
             the replacement, {})",
            lost_replica_hint(old.id)
        ));
    }
    if new.address != old.address && new.advertised == old.advertised {
        reporter.warn(&format!("node {} still advertises {}, which must lead to {}", new.id, new.advertised, new.host));
    }
    reporter.warn(&format!("kqd must not start on {host} again, not even at boot"));
}
