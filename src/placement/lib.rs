//! The one policy for choosing the broker of a replica.
//!
//! Begin with [`Fit`] below. `even.rs` and `by_capacity.rs` place the replicas of new partitions.
//!
//! New topics, added partitions, restores, self-healing and the CLI's plans all compare brokers by their [`Fit`]. They
//! search differently: the controller places one replica at a time, and a rebalance minimizes the copies. A broker
//! whose log directories are all cordoned is never a candidate. Brokers without a rack count as one rack, as in Kafka.

#![warn(unreachable_pub)]

mod by_capacity;
mod even;
pub mod load;
pub mod redundancy;
mod space;
pub mod voters;

pub use space::{Space, Usage, capacities_differ};

use kq_base::types::NodeId;
use load::BrokerLoad;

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
pub struct UsableBroker {
    pub id: NodeId,
    pub rack: Option<String>,
    /// Whether it may lead.
    pub active: bool,
    /// `None` if it is unknown.
    pub capacity: Option<Capacity>,
    /// What it holds already.
    pub load: BrokerLoad,
}

#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// Never 0.
    pub bytes: u64,
    /// With an empty replica.
    pub space: Space,
}

/// Each broker's share of `replicas`, rounded up. Shares follow the capacities if those differ, and an unknown capacity
/// counts as the smallest known one.
pub fn shares(replicas: usize, capacities: &[Option<u64>]) -> Vec<usize> {
    let known = || capacities.iter().flatten().copied();
    let smallest = known().min().filter(|_| capacities_differ(known()));
    let weight = |capacity: &Option<u64>| u128::from(smallest.map_or(1, |bytes| capacity.unwrap_or(bytes)).max(1));
    let total: u128 = capacities.iter().map(weight).sum();
    capacities.iter().map(|capacity| (replicas as u128 * weight(capacity)).div_ceil(total) as usize).collect()
}

/// Assigns `factor` replicas to each of `partitions` new partitions, leader first.
///
/// # Errors
/// Kafka's error message if there are too few brokers.
pub fn place_new(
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
    use super::load::BrokerLoads;
    use super::*;

    /// Places topics one after another on brokers in three racks. Returns what each broker then holds.
    fn loads_after(topics: usize, partitions: usize, gib: &[u64], mut loads: BrokerLoads) -> Vec<BrokerLoad> {
        let mut seed = 7;
        for _ in 0..topics {
            let broker = |(id, gib): (NodeId, &u64)| UsableBroker {
                id,
                rack: Some((id % 3).to_string()),
                active: true,
                capacity: Some(Capacity { bytes: gib << 30, space: Space::Enough }),
                load: loads.of(id),
            };
            let placed = place_new((0..).zip(gib).map(broker).collect(), partitions, 3, &mut seed).unwrap();
            placed.iter().for_each(|replicas| loads.add(replicas));
        }
        (0..gib.len()).map(|id| loads.of(id as NodeId)).collect()
    }

    #[test]
    fn small_topics_fill_the_brokers_evenly() {
        for (topics, partitions) in [(100, 1), (50, 2), (25, 4)] {
            for load in loads_after(topics, partitions, &[100; 30], BrokerLoads::default()) {
                assert!(load.replicas.abs_diff(10) <= 1 && (2..=5).contains(&load.leaders), "{partitions}: {load:?}");
            }
        }
    }

    #[test]
    fn small_topics_follow_the_capacities() {
        let loads = loads_after(200, 1, &[100, 100, 100, 300, 300, 300], BrokerLoads::default());
        for (load, expected) in loads.iter().zip([50, 50, 50, 150, 150, 150]) {
            assert!(load.replicas.abs_diff(expected) <= 2, "{loads:?}");
        }
    }

    #[test]
    fn an_empty_broker_goes_first_but_does_not_get_a_whole_topic() {
        for last_gib in [100, 150] {
            let mut before = BrokerLoads::default();
            (0..500).for_each(|_| before.add(&[0, 1, 2, 3, 4, 5, 6, 7]));
            let gib = [100, 100, 100, 100, 100, 100, 100, 100, last_gib];
            assert_eq!(loads_after(1, 1, &gib, before.clone())[8], BrokerLoad { replicas: 1, leaders: 1 });
            assert!(loads_after(1, 90, &gib, before)[8].replicas <= 45);
        }
    }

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
