//! The plan of `kq cluster scale-out`.

use super::join::{Installation, check_hosts};
use super::{ScaleOptions, affects_others, defaults, inspect, invalid_result, require_running, warn_of_vital_rack};
use crate::agent::health::HealthReport;
use crate::agent::membership::MembershipChange;
use crate::agent::service::Config;
use crate::plan::{Plan, start_agent_read_only};
use crate::step::{
    CheckSecurity, Healthy, Membership, MoveReplicas, PinMinIsr, ReplicateInternalTopics, SaveTopology, UpdateConfig,
};
use crate::topology::{
    DEFAULT_FACTOR, Edit, MIN_ISR, NewNode, Node, Role, Topology, check_writable, group_hosts, host_list, host_ranges,
    node_ids, racks_of,
};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_client::procedures::rebalance::Goal;
use kq_config::parse_properties;
use kq_placement::redundancy::REPLICAS_RECOMMENDED;
use kq_placement::voters::{VOTERS_MAX, choose_voters};

/// The hosts to add. Each list other than `hosts` and `roles` is empty or has one entry per host.
pub struct NewHosts {
    pub hosts: Vec<String>,
    pub ids: Vec<i32>,
    pub addresses: Vec<String>,
    pub racks: Vec<String>,
    /// The roles of all new nodes. Empty for the default.
    pub roles: Vec<Role>,
    /// Whether to move replicas onto the new brokers.
    pub rebalance: bool,
}

/// Checks the new hosts and returns the plan that adds them. A host may be in the topology already.
///
/// # Errors
/// The input is invalid, the cluster is not healthy, or a new host is unusable.
pub fn scale_out(
    reporter: &dyn Reporter,
    before: &Topology,
    new: &NewHosts,
    options: &ScaleOptions<'_>,
) -> Result<Plan, Failure> {
    let Some(member) = before.nodes.iter().find(|node| !new.hosts.contains(&node.host)) else {
        return Err(Failure::usage(format!("all of these hosts are already in {}", before.path.display()))
            .hint("to deploy a new cluster, run `kq cluster deploy --start`"));
    };
    let has_flags = !(new.ids.is_empty() && new.addresses.is_empty() && new.racks.is_empty() && new.roles.is_empty());
    if let Some(host) = new.hosts.iter().find(|host| has_flags && !options.resumed && before.node(host).is_some()) {
        return Err(Failure::usage(format!("{host} is already in {}, which sets its fields", before.path.display()))
            .hint("leave out --id, --address, --rack and --roles; to finish an interrupted run, use `kq resume`"));
    }
    check_writable(&before.path)?;
    let (_, report) = inspect(before, member, options)?;
    let invalid =
        |failure| invalid_result(format!("cannot add {} to cluster {}", new.hosts.join(", "), before.name), failure);
    let addition = Edit::Add(new_nodes(before, new, &report)?);
    let grown = addition.preview(before).map_err(invalid)?;
    let (added, former): (Vec<&Node>, Vec<&Node>) = grown.nodes.iter().partition(|node| new.hosts.contains(&node.host));
    let raised = defaults::raised(&grown, brokers(&former), brokers(&former) + brokers(&added));
    let edit = Edit::All([vec![addition], raised.clone()].concat());
    let after = edit.preview(before).map_err(invalid)?;
    let nodes: Vec<&Node> = after.nodes.iter().collect();
    let joining: Vec<&Node> = after.nodes.iter().filter(|node| new.hosts.contains(&node.host)).collect();
    if !options.resumed {
        require_unregistered(&joining, &report)?;
        require_running(before, &report, &[])?;
        check_hosts(reporter, &after, &nodes, &joining, &report, options)?;
    }

    describe_racks(&joining).iter().for_each(|line| reporter.note(line));
    warn_of_vital_rack(reporter, &after);
    defaults::announce(reporter, &after, &raised);

    let installation = Installation::like(before, member, options)?;
    let new_ids = node_ids(&joining);
    let within = options.within;
    let title = format!("add {} to cluster {}", host_list(&joining), after.name);
    let plan = Plan::new(title, &after, &nodes)
        .on(&new_ids, installation.check())
        .if_secured(|plan, security| plan.all(CheckSecurity(security)))
        .one(member.id, SaveTopology(edit));
    let mut plan = installation.add_steps(plan, &after, &new_ids, within)?;
    for node in joining.iter().filter(|node| node.is(Role::Controller)) {
        plan = plan.one(member.id, Membership { node_id: node.id, change: MembershipChange::AddVoter, within });
    }
    let members: Vec<&Node> = after.nodes.iter().filter(|node| !new_ids.contains(&node.id)).collect();
    plan = plan.one(member.id, Healthy { within });
    let adds_broker = brokers(&joining) > 0;
    if adds_broker && brokers(&nodes) >= REPLICAS_RECOMMENDED {
        plan = plan.one(member.id, ReplicateInternalTopics { throttle: options.throttle, within });
        if brokers(&members) < REPLICAS_RECOMMENDED {
            reporter.note(
                "your own topics keep their replication factor: raise it afterwards with `kq topic alter TOPIC \
                 --replication-factor 3`, and then their min.insync.replicas",
            );
        }
    }
    // The internal topics have their replicas by now, so they take the new minimum. A resumed run finds the file changed.
    let (old_factor, old_minimum) = deployed_defaults(before, member, options)?;
    let raises_minimum = after.shared_number(MIN_ISR).is_some_and(|minimum| minimum > old_minimum);
    if raises_minimum {
        plan = plan.one(member.id, PinMinIsr { minimum: old_minimum, within });
    }
    let raises_factor = after.shared_number(DEFAULT_FACTOR).is_some_and(|factor| factor > old_factor);
    if raises_factor || raises_minimum || options.resumed || affects_others(&after, &new_ids) {
        plan = plan.on(&node_ids(&members), UpdateConfig);
    }
    if new.rebalance && adds_broker {
        let goal = Goal { drain: Vec::new(), throttle: options.throttle };
        plan = plan.one(member.id, MoveReplicas { goal, within });
    }
    Ok(plan)
}

/// The replication factor and the minimum ISR in a member's configuration.
fn deployed_defaults(
    topology: &Topology,
    member: &Node,
    options: &ScaleOptions<'_>,
) -> Result<(usize, usize), Failure> {
    let (mut agent, deployment) = start_agent_read_only(topology, member, options.hosts.connect_options())?;
    let entries = parse_properties(&agent.call(&Config(deployment))?.unwrap_or_default()).unwrap_or_default();
    let number =
        |name: &str| entries.iter().rfind(|entry| entry.key == name).and_then(|it| it.value.trim().parse().ok());
    Ok((number(DEFAULT_FACTOR).unwrap_or(1), number(MIN_ISR).unwrap_or(1)))
}

/// One line for each rack that gets hosts.
fn describe_racks(joining: &[&Node]) -> Vec<String> {
    let racks = group_hosts(joining.iter().filter_map(|node| Some((node.host.as_str(), node.rack.as_deref()?))));
    let line = |(hosts, rack): (Vec<&str>, &str)| {
        let voters = joining.iter().filter(|node| node.is(Role::Controller) && node.rack.as_deref() == Some(rack));
        let voters: Vec<&str> = voters.map(|node| node.host.as_str()).collect();
        let suffix = if voters.is_empty() { String::new() } else { format!(" (new voters: {})", host_ranges(&voters)) };
        format!("rack {rack} gets {}{suffix}", host_ranges(&hosts))
    };
    racks.into_iter().map(line).collect()
}

fn brokers(nodes: &[&Node]) -> usize {
    nodes.iter().filter(|node| node.is(Role::Broker)).count()
}

/// Describes the hosts that are not in the topology yet.
fn new_nodes(topology: &Topology, new: &NewHosts, report: &HealthReport) -> Result<Vec<NewNode>, Failure> {
    let registered = report.load.iter().map(|(id, ..)| *id);
    let mut last_id = topology.nodes.iter().map(|node| node.id).chain(registered).max().unwrap_or(0);
    let has_dedicated_controllers = topology.nodes.iter().any(|node| !node.is(Role::Broker));
    let voters = topology.voters();
    let vacancies = match topology.zookeeper() {
        None if !has_dedicated_controllers => VOTERS_MAX.saturating_sub(voters.len()),
        _ => 0,
    };
    let unknown: Vec<(usize, &String)> =
        new.hosts.iter().enumerate().filter(|(_, host)| topology.node(host).is_none()).collect();
    let racks: Vec<Option<&str>> = unknown.iter().map(|(index, _)| new.racks.get(*index).map(String::as_str)).collect();
    let new_voters = choose_voters(&racks_of(&voters), &racks, vacancies);

    let mut nodes = Vec::new();
    for (position, (index, host)) in unknown.into_iter().enumerate() {
        let rack = new.racks.get(index).cloned();
        let is_broker = new.roles.is_empty() || new.roles.contains(&Role::Broker);
        if rack.is_none() && is_broker && topology.nodes.iter().any(|node| node.rack.is_some()) {
            return Err(Failure::usage(format!("{host} needs a rack, because the other nodes have one"))
                .hint("add --rack NAME"));
        }
        let roles = match new.roles.as_slice() {
            [] if new_voters.contains(&position) || topology.zookeeper().is_some() => None,
            [] => Some(vec![Role::Broker]),
            roles => Some(roles.to_vec()),
        };
        last_id = last_id.saturating_add(1);
        let id = new.ids.get(index).copied().unwrap_or(last_id);
        nodes.push(NewNode { id, host: host.clone(), address: new.addresses.get(index).cloned(), rack, roles });
    }
    Ok(nodes)
}

fn require_unregistered(joining: &[&Node], report: &HealthReport) -> Result<(), Failure> {
    match joining.iter().find(|node| report.load.iter().any(|(id, ..)| *id == node.id)) {
        None => Ok(()),
        Some(node) => Err(Failure::usage(format!("cannot add {}: the cluster has a broker {}", node.host, node.id))
            .hint("to finish an interrupted scale-out, run `kq resume`; to move replicas, `kq cluster rebalance`")),
    }
}
