//! Keeps the replication defaults of a topology in step with its number of brokers.

use crate::topology::{DEFAULT_FACTOR, Edit, MIN_ISR, Topology, replication_defaults};
use kq_cli_base::report::Reporter;

const OFFSETS_FACTOR: &str = kq_config::declared!(Broker, "offsets.topic.replication.factor");

/// The edits that give a cluster which grows from `before` to `after` brokers the defaults of a new one of that size. Values
/// that `kq cluster init` would not have written are the operator's choice, and stay.
pub(super) fn raised(topology: &Topology, before: usize, after: usize) -> Vec<Edit> {
    let (old_factor, old_minimum) = replication_defaults(before);
    let (factor, minimum) = replication_defaults(after);
    if factor <= old_factor || topology.shared_number(DEFAULT_FACTOR) != Some(old_factor) {
        return Vec::new();
    }
    let mut edits = vec![Edit::Set(DEFAULT_FACTOR, factor)];
    if minimum > old_minimum && topology.shared_number(MIN_ISR) == Some(old_minimum) {
        edits.push(Edit::Set(MIN_ISR, minimum));
    }
    edits
}

/// The edits that lower the values which this many brokers cannot meet.
pub(super) fn lowered(topology: &Topology, brokers: usize) -> Vec<Edit> {
    let exceeds = |name: &&str| brokers > 0 && topology.shared_number(name).is_some_and(|value| value > brokers);
    [MIN_ISR, DEFAULT_FACTOR, OFFSETS_FACTOR].into_iter().filter(exceeds).map(|name| Edit::Set(name, brokers)).collect()
}

pub(super) fn announce(reporter: &dyn Reporter, topology: &Topology, edits: &[Edit]) {
    for edit in edits {
        if let Edit::Set(name, value) = edit {
            reporter.note(&format!("{name} becomes {value} in {}", topology.path.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// The factor and the minimum after the edits, in a file with four brokers.
    fn result((factor, minimum): (usize, usize), edits: impl Fn(&Topology) -> Vec<Edit>) -> (usize, usize) {
        let nodes: String = (1..=4).map(|id| format!("[[nodes]]\nid = {id}\nhost = 'h{id}'\n")).collect();
        let text =
            format!("[cluster]\nname = 'p'\n[server]\n'{DEFAULT_FACTOR}' = {factor}\n'{MIN_ISR}' = {minimum}\n{nodes}");
        let before = Topology::read(Path::new("cluster.toml"), &text).unwrap();
        let after = Edit::All(edits(&before)).preview(&before).unwrap();
        (after.shared_number(DEFAULT_FACTOR).unwrap(), after.shared_number(MIN_ISR).unwrap())
    }

    #[test]
    fn only_the_defaults_of_the_old_size_are_raised() {
        for (values, from, to, expected) in [
            ((1, 1), 1, 3, (3, 2)),
            ((1, 1), 1, 2, (2, 1)),
            ((2, 1), 2, 4, (3, 2)),
            ((2, 2), 2, 3, (3, 2)),
            ((1, 1), 2, 3, (1, 1)),
            ((2, 1), 3, 4, (2, 1)),
        ] {
            assert_eq!(result(values, |topology| raised(topology, from, to)), expected, "{values:?} {from} {to}");
        }
    }

    #[test]
    fn only_the_values_that_do_not_fit_are_lowered() {
        for (brokers, expected) in [(3, (3, 2)), (2, (2, 2)), (1, (1, 1))] {
            assert_eq!(result((3, 2), |topology| lowered(topology, brokers)), expected);
        }
    }
}
