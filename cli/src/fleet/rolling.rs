//! The turns of a rolling restart: single hosts, or whole racks.

use crate::plan::Plan;
use crate::step::{Drain, Restart, SpareRack};
use crate::topology::{Node, Topology, group_hosts, node_ids};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Override;

/// Nodes that restart together.
pub struct Turn<'a> {
    /// `None` for a single host.
    pub rack: Option<&'a str>,
    pub nodes: Vec<&'a Node>,
}

pub fn by_host<'a>(nodes: &[&'a Node]) -> Vec<Turn<'a>> {
    nodes.iter().map(|node| Turn { rack: None, nodes: vec![node] }).collect()
}

/// Begins with the hosts of `first`, one at a time. The `nodes` follow by rack, and the active controller's rack goes last.
/// A node without a rack has a turn of its own.
///
/// # Errors
/// No node of the topology has a rack.
pub fn by_rack<'a>(
    topology: &Topology,
    first: &[&'a Node],
    nodes: &[&'a Node],
    controller: Option<i32>,
) -> Result<Vec<Turn<'a>>, Failure> {
    if topology.nodes.iter().all(|node| node.rack.is_none()) {
        return Err(Failure::usage(format!("--by-rack: no node in {} has a rack", topology.path.display()))
            .hint("leave out --by-rack, or set `rack` for each node and run `kq cluster apply`"));
    }
    let racks = group_hosts(nodes.iter().map(|node| (node.host.as_str(), node.rack.as_deref().ok_or(node.id))));
    let turn = |(hosts, rack): (Vec<&str>, Result<&'a str, i32>)| Turn {
        rack: rack.ok(),
        nodes: nodes.iter().copied().filter(|node| hosts.contains(&node.host.as_str())).collect(),
    };
    let mut turns: Vec<Turn<'a>> = racks.into_iter().map(turn).collect();
    turns.shared_sort_by_key(|turn| turn.nodes.iter().any(|node| Some(node.id) == controller));
    Ok(by_host(first).into_iter().chain(turns).collect())
}

/// Adds the restarts. `restart` gets the position of the turn.
pub fn add_turns(
    mut plan: Plan,
    turns: &[Turn<'_>],
    unchecked: Override<'static>,
    restart: impl Fn(String) -> Restart,
) -> Plan {
    for (number, turn) in (1..).zip(turns) {
        let position = format!("{number}/{}", turns.len());
        let ids = node_ids(&turn.nodes);
        let Some(rack) = turn.rack else {
            plan = plan.on(&ids, restart(position));
            continue;
        };
        let restart = restart(format!("rack {rack}, {position}"));
        let spare = SpareRack { rack: rack.to_owned(), node_ids: ids.clone(), within: restart.within, unchecked };
        plan = Drain::before_stop(plan.one(ids[0], spare), &turn.nodes, restart.within).on(&ids, restart);
    }
    plan
}
