//! The one policy for choosing the broker of a replica. It is no interface: only kq's own crates use it.
//!
//! New topics, added partitions, restores, self-healing and the CLI's plans all compare brokers by their [`Fit`]. They
//! search differently: the controller places one replica at a time, and a rebalance minimizes the copies. A broker
//! whose log directories are all cordoned is never a candidate. Brokers without a rack count as one rack, as in Kafka.

mod by_capacity;
mod even;
pub mod redundancy;
mod space;

pub(crate) use space::reserve_bytes;
pub use space::{DiskLimit, Space, Usage, bytes_for_restores, capacities_differ};

use crate::types::NodeId;

/// How well a broker suits a replica. The lowest is best, and the fields are in order of priority. Among equals, the
/// broker that is furthest below its share gets the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fit {
    overfills: bool,
    replicas_in_rack: usize,
    is_impaired: bool,
    space: Space,
}

impl Fit {
    /// `replicas_in_rack` counts the partition's other replicas in the broker's rack. A broker is impaired if it is
    /// fenced, or if it is demoted and would have to copy the replica.
    pub fn new(replicas_in_rack: usize, is_impaired: bool, space: Space) -> Fit {
        Fit { overfills: space == Space::Overfilled, replicas_in_rack, is_impaired, space }
    }
}

/// A broker that may hold the replicas of new partitions.
#[derive(Clone, Debug)]
pub(crate) struct UsableBroker {
    pub id: NodeId,
    pub rack: Option<String>,
    /// Whether it may lead.
    pub active: bool,
    /// `None` if it is unknown.
    pub capacity: Option<Capacity>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    /// Never 0.
    pub bytes: u64,
    /// With an empty replica.
    pub space: Space,
}

/// Assigns `factor` replicas to each of `partitions` new partitions, leader first.
///
/// # Errors
/// Kafka's error message if there are too few brokers.
pub(crate) fn place_new(
    brokers: Vec<UsableBroker>,
    partitions: usize,
    factor: usize,
    seed: &mut u64,
) -> Result<Vec<Vec<NodeId>>, String> {
    let total = brokers.len();
    if factor == 0 {
        return Err("Invalid replication factor 0: the replication factor must be positive.".to_owned());
    }
    if !brokers.iter().any(|broker| broker.active) {
        return Err("All brokers are currently fenced.".to_owned());
    }
    if factor > total {
        return Err(format!(
            "The target replication factor of {factor} cannot be reached because only {total} broker(s) are registered."
        ));
    }
    // With a replica on every broker there is no space to gain, and the leaders stay even.
    Ok(if factor < total && by_capacity::disks_differ(&brokers) {
        by_capacity::place(&brokers, partitions, factor, seed)
    } else {
        even::place(brokers, partitions, factor, seed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lack_of_room_outweighs_racks() {
        let best_first = [
            Fit::new(0, false, Space::Enough),
            Fit::new(0, false, Space::Unknown),
            Fit::new(0, false, Space::NearlyFull),
            Fit::new(0, true, Space::Enough),
            Fit::new(1, false, Space::Enough),
            Fit::new(0, false, Space::Overfilled),
        ];
        assert!(best_first.is_sorted_by(|a, b| a < b));
    }
}
