//! The plan of `kq cluster scale-in`.

use super::{ScaleOptions, affects_others, defaults, inspect, invalid_result, require_running, warn_of_vital_rack};
use crate::agent::health::HealthReport;
use crate::agent::membership::{CheckHiddenReplicas, MembershipChange};
use crate::agent::rebalance::Rebalance;
use crate::plan::Plan;
use crate::step::{Healthy, Membership, MoveReplicas, Remove, SaveTopology, Stop, UpdateConfig};
use crate::topology::{Edit, Node, Role, Topology, check_writable, host_list, node_ids};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::safety::Override;
use kq_client::procedures::rebalance::Goal;
use kq_placement::voters::VOTERS_MIN;
use std::cmp::Reverse;

/// The nodes to remove.
pub struct Leaving<'a> {
    pub nodes: Vec<&'a Node>,
    /// The hosts are gone for good, so nothing runs on them.
    pub dead: bool,
    pub keep_data: bool,
    pub unchecked: Override<'static>,
}

/// Checks that the cluster can do without the nodes, and returns the plan that removes them. The topology file changes
/// last, so that a resumed run still finds them in it.
///
/// # Errors
/// The cluster is not healthy, or would be too small.
pub fn scale_in(
    reporter: &dyn Reporter,
    before: &Topology,
    leaving: &Leaving<'_>,
    options: &ScaleOptions<'_>,
) -> Result<Plan, Failure> {
    let leaving_ids = node_ids(&leaving.nodes);
    let hosts = host_list(&leaving.nodes);
    let within = options.within;
    if leaving_ids.len() == before.nodes.len() {
        return Err(Failure::usage(format!("cannot remove every host of cluster {}", before.name))
            .hint("to remove the cluster, run `kq cluster destroy`"));
    }
    let brokers_left =
        before.nodes.iter().filter(|node| node.is(Role::Broker) && !leaving_ids.contains(&node.id)).count();
    let lowered = defaults::lowered(before, brokers_left);
    let removal = Edit::Remove(leaving.nodes.iter().map(|node| node.host.clone()).collect());
    let edit = Edit::All([lowered.clone(), vec![removal]].concat());
    let suggest_replacement = |failure: Failure| match leaving.nodes.first().filter(|_| leaving.dead) {
        Some(node) => {
            let other = failure.hint.as_ref().map(|hint| format!("{hint}; or ")).unwrap_or_default();
            failure.hint(format!("{other}give the node a new host with `kq cluster replace {} NEW`", node.host))
        }
        None => failure,
    };
    let after = edit.preview(before).map_err(|failure| {
        suggest_replacement(invalid_result(format!("cluster {} cannot do without {hosts}", before.name), failure))
    })?;
    check_writable(&before.path)?;
    let staying: Vec<&Node> = after.nodes.iter().collect();
    let member = staying[0];
    let with_role = |role| leaving.nodes.iter().filter(move |node| node.is(role)).map(|node| node.id);
    let goal = Goal { drain: with_role(Role::Broker).collect(), throttle: options.throttle };
    if !options.resumed {
        let (mut agent, report) = inspect(&after, member, options)?;
        require_running(before, &report, &leaving_ids)?;
        require_down(leaving, &report)?;
        for &broker in &goal.drain {
            let safety = agent.call(&CheckHiddenReplicas { access: after.access(member), broker, within })?;
            safety.enforce(reporter, leaving.unchecked)?;
        }
        let trial = Rebalance { access: after.access(member), goal: goal.clone(), dry_run: true, within };
        trial.call(&mut agent, |_| true).map_err(|failure| {
            let refused = Failure::refusal(&failure.code, format!("cannot drain {hosts}; nothing was changed"));
            suggest_replacement(Failure { hint: failure.hint.clone(), ..refused.because(&failure) })
        })?;
    }
    let voters_left = after.voters().len();
    if voters_left < VOTERS_MIN && before.voters().len() >= VOTERS_MIN {
        reporter.warn(&format!("with {voters_left} voters left, losing one stops the metadata quorum"));
    }
    warn_of_vital_rack(reporter, &after);
    defaults::announce(reporter, &after, &lowered);

    let reachable: &[&Node] = if leaving.dead { &[] } else { &leaving.nodes };
    let title = format!("remove {hosts} from cluster {}", before.name);
    let mut plan = Plan::new(title, &after, &[&staying, reachable].concat());
    if !goal.drain.is_empty() {
        plan = plan.one(member.id, MoveReplicas { goal, within });
    }
    for node_id in removal_order(before, &leaving_ids) {
        plan = plan.one(member.id, Membership { node_id, change: MembershipChange::RemoveVoter, within });
    }
    plan = plan.on(&node_ids(reachable), Stop { within, force: false, gives_up_data: false, unless: None });
    for node_id in with_role(Role::Broker) {
        plan = plan.one(member.id, Membership { node_id, change: MembershipChange::Unregister, within });
    }
    plan = plan.on(&node_ids(reachable), Remove { keep_data: leaving.keep_data, keep_logs: leaving.keep_data });
    if !lowered.is_empty() || affects_others(before, &leaving_ids) {
        plan = plan.on(&node_ids(&staying), UpdateConfig);
    }
    Ok(plan.one(member.id, Healthy { within }).one(member.id, SaveTopology(edit)))
}

/// The voters among `leaving`. Each is taken from the rack that has the most, so that the others stay a majority.
fn removal_order(topology: &Topology, leaving: &[i32]) -> Vec<i32> {
    let mut voters = topology.voters();
    let mut order = Vec::new();
    loop {
        let in_rack =
            |node: &Node| voters.iter().filter(|other| other.rack.is_some() && other.rack == node.rack).count();
        let candidates = voters.iter().filter(|node| leaving.contains(&node.id));
        let Some(next) = candidates.min_by_key(|node| Reverse(in_rack(node))).map(|node| node.id) else { return order };
        voters.retain(|node| node.id != next);
        order.push(next);
    }
}

/// A running broker cannot be unregistered, and `--dead` does not stop it.
fn require_down(leaving: &Leaving<'_>, report: &HealthReport) -> Result<(), Failure> {
    match leaving.nodes.iter().find(|node| leaving.dead && report.is_active(node.id)) {
        None => Ok(()),
        Some(node) => Err(Failure::refusal("RUNNING", format!("broker {} on {} is running", node.id, node.host))
            .hint("run the command without --dead")),
    }
}
