//! The racks of a topology's voters.

use super::{Node, Role, Topology, host_list, node_ids};
use kq_base::collections::SharedSort;
use kq_placement::voters::{VOTERS_MAX, VOTERS_MIN, VitalRack, choose_voters};

/// The number of voters for a new cluster.
pub(crate) fn voter_count(nodes: usize) -> usize {
    if nodes >= VOTERS_MAX { VOTERS_MAX } else { nodes.min(VOTERS_MIN) }
}

pub(crate) fn racks_of<'a>(nodes: &[&'a Node]) -> Vec<Option<&'a str>> {
    nodes.iter().map(|node| node.rack.as_deref()).collect()
}

impl Topology {
    pub fn voters(&self) -> Vec<&Node> {
        self.nodes.iter().filter(|node| node.is(Role::Controller)).collect()
    }

    /// The rack whose loss would stop the quorum, if other voters would avoid that.
    pub(crate) fn vital_rack(&self) -> Option<VitalRack<'_>> {
        let nodes: Vec<&Node> = self.nodes.iter().collect();
        VitalRack::avoidable(&racks_of(&self.voters()), &racks_of(&nodes))
    }

    /// The steps that spread the voters over the racks, with as few changes as possible.
    pub(crate) fn voter_advice(&self) -> String {
        let mut nodes: Vec<&Node> = self.nodes.iter().collect();
        nodes.shared_sort_by_key(|node| !node.is(Role::Controller));
        let chosen = choose_voters(&[], &racks_of(&nodes), voter_count(self.voters().len().max(VOTERS_MIN)));
        let wanted: Vec<&Node> = chosen.into_iter().map(|index| nodes[index]).collect();
        let added: Vec<&Node> = wanted.iter().copied().filter(|node| !node.is(Role::Controller)).collect();
        let mut removed = self.voters();
        removed.retain(|node| wanted.iter().all(|other| other.id != node.id));

        let commands = |verb: &str, nodes: &[&Node]| {
            let command = |id: i32| format!("`kq quorum {verb} -C {} {id}`", self.profile_name());
            node_ids(nodes).into_iter().map(command).collect::<Vec<_>>().join(" and ")
        };
        let mut steps = Vec::new();
        if !added.is_empty() {
            steps.push(format!(
                "give {} the controller role, and run `kq cluster apply` and {}",
                host_list(&added),
                commands("add", &added)
            ));
        }
        if !removed.is_empty() {
            steps.push(format!(
                "run {}, take the controller role from {}, and run `kq cluster apply`",
                commands("remove", &removed),
                host_list(&removed)
            ));
        }
        steps.join("; then ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn the_advice_moves_one_voter_out_of_a_vital_rack() {
        let table = |(id, rack): (i32, char)| {
            let roles = if id > 5 { "roles = ['broker']" } else { "" };
            format!("[[nodes]]\nid = {id}\nhost = 'kq{id}'\nrack = '{rack}'\n{roles}\n")
        };
        let tables: String = (1..).zip("abcaabbcc".chars()).map(table).collect();
        let topology = Topology::read(Path::new("cluster.toml"), &format!("[cluster]\nname = 'x'\n{tables}")).unwrap();
        assert_eq!(topology.vital_rack().map(|rack| (rack.name, rack.voters)), Some(("a", 3)));
        let advice = topology.voter_advice();
        assert!(advice.starts_with("give kq6 the controller role") && advice.contains("role from kq5,"), "{advice}");
    }
}
