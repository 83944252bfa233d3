//! Places new partitions on brokers with equal or unknown disks.
//!
//! Every broker leads one partition before any leads two, and each partition spans as many racks as possible. Within
//! those rules, each replica goes to the broker with the fewest new replicas, and the remainder to those that
//! hold the fewest already. A fenced broker never leads, and is used only if its rack has no other broker left.

use super::load::BrokerLoad;
use super::{Fit, Space, UsableBroker};
use kq_base::collections::SharedSort;
use kq_base::simulation::splitmix;
use kq_base::types::NodeId;
use std::collections::BTreeMap;

struct Candidate {
    id: NodeId,
    rack: usize,
    active: bool,
    /// Number of new replicas on this broker, including those it will lead.
    replicas: usize,
    held: BrokerLoad,
}

/// There must be `factor` brokers, and an active one.
pub(super) fn place(brokers: Vec<UsableBroker>, partitions: usize, factor: usize, seed: &mut u64) -> Vec<Vec<NodeId>> {
    let total = brokers.len();
    let mut ring = alternate_racks(brokers, seed);
    let mut active: Vec<usize> = (0..total).filter(|at| ring[*at].active).collect();
    let mut placed = Vec::with_capacity(partitions);
    for _ in 0..partitions / active.len() {
        // A different step in each round gives a broker's partitions different followers, which spreads its load if it
        // fails.
        let step = 1 + random_below(total - 1, seed);
        let is_last = placed.len() + active.len() == partitions;
        placed.extend(place_round(&mut ring, &active, factor, Round { step, is_last }));
    }

    let remainder = partitions % active.len();
    active.shared_sort_by_key(|at| (ring[*at].replicas, ring[*at].held.replicas, ring[*at].held.leaders));
    let round = Round { step: 1 + random_below(total - 1, seed), is_last: true };
    let mut last = place_round(&mut ring, &active[..remainder], factor, round);
    even_out_leaders(&ring, &mut last);
    placed.iter().chain(&last).map(|replicas| replicas.iter().map(|at| ring[*at].id).collect()).collect()
}

#[derive(Clone, Copy)]
struct Round {
    /// Ties go to the first candidate at least this many positions after the leader.
    step: usize,
    /// Earlier rounds ignore what the brokers hold, because that would give a leader the same followers each time.
    is_last: bool,
}

/// Places one partition for each leader. Returns positions in the ring.
fn place_round(ring: &mut [Candidate], leaders: &[usize], factor: usize, round: Round) -> Vec<Vec<usize>> {
    leaders.iter().for_each(|leader| ring[*leader].replicas += 1);
    leaders.iter().map(|leader| with_followers(ring, *leader, factor, round)).collect()
}

/// Lets the replica that leads the fewest partitions go first, unless it leads another of these.
fn even_out_leaders(ring: &[Candidate], partitions: &mut [Vec<usize>]) {
    let mut leads = vec![false; ring.len()];
    partitions.iter().for_each(|replicas| leads[replicas[0]] = true);
    for replicas in partitions {
        leads[replicas[0]] = false;
        let free = (0..replicas.len()).filter(|index| ring[replicas[*index]].active && !leads[replicas[*index]]);
        let best = free.min_by_key(|index| ring[replicas[*index]].held.leaders).expect("its leader is free");
        replicas.swap(0, best);
        leads[replicas[0]] = true;
    }
}

/// The brokers in random order, with neighbours from different racks as far as possible.
fn alternate_racks(brokers: Vec<UsableBroker>, seed: &mut u64) -> Vec<Candidate> {
    let mut by_name: BTreeMap<Option<String>, Vec<UsableBroker>> = BTreeMap::new();
    brokers.into_iter().for_each(|broker| by_name.entry(broker.rack.clone()).or_default().push(broker));
    let mut racks: Vec<Vec<UsableBroker>> = by_name.into_values().collect();
    shuffle(&mut racks, seed);
    let mut ring = Vec::new();
    for (rack, mut members) in racks.into_iter().enumerate() {
        shuffle(&mut members, seed);
        let candidates = members.iter().map(|broker| Candidate {
            id: broker.id,
            rack,
            active: broker.active,
            replicas: 0,
            held: broker.load,
        });
        ring.extend(candidates.enumerate());
    }
    ring.shared_sort_by_key(|(turn, _)| *turn);
    ring.into_iter().map(|(_, candidate)| candidate).collect()
}

/// Picks one partition's replicas.
fn with_followers(ring: &mut [Candidate], leader: usize, factor: usize, round: Round) -> Vec<usize> {
    let mut replicas = vec![leader];
    let mut in_rack = vec![0; ring.len()];
    let mut is_taken = vec![false; ring.len()];
    in_rack[ring[leader].rack] = 1;
    is_taken[leader] = true;
    for _ in 1..factor {
        let free = (0..ring.len()).map(|at| (leader + round.step + at) % ring.len()).filter(|at| !is_taken[*at]);
        let fit = |at: usize| Fit::new(in_rack[ring[at].rack], !ring[at].active, Space::Enough);
        let held = |at: usize| if round.is_last { ring[at].held.replicas } else { 0 };
        let Some(next) = free.min_by_key(|at| (fit(*at), ring[*at].replicas, held(*at))) else {
            break;
        };
        in_rack[ring[next].rack] += 1;
        is_taken[next] = true;
        ring[next].replicas += 1;
        replicas.push(next);
    }
    replicas
}

/// A random number below `count`, or 0 if `count` is 0.
fn random_below(count: usize, seed: &mut u64) -> usize {
    if count < 2 { 0 } else { (splitmix(seed) % count as u64) as usize }
}

fn shuffle<T>(items: &mut [T], seed: &mut u64) {
    for at in (1..items.len()).rev() {
        items.swap(at, random_below(at + 1, seed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::place_new as place;
    use std::collections::BTreeSet;

    fn brokers(racks: &[Option<&str>], fenced: &[NodeId]) -> Vec<UsableBroker> {
        let broker = |(id, rack): (usize, &Option<&str>)| UsableBroker {
            id: id as NodeId,
            rack: rack.map(str::to_owned),
            active: !fenced.contains(&(id as NodeId)),
            capacity: None,
            load: BrokerLoad::default(),
        };
        racks.iter().enumerate().map(broker).collect()
    }

    #[test]
    fn leaders_and_followers_are_spread_evenly() {
        for seed in 0..50 {
            let placed = place(brokers(&[None; 4], &[]), 400, 3, &mut { seed }).expect("enough brokers");
            for id in 0..4 {
                let leads = placed.iter().filter(|replicas| replicas[0] == id).count();
                let holds = placed.iter().filter(|replicas| replicas.contains(&id)).count();
                assert!((80..=120).contains(&leads) && (250..=350).contains(&holds), "{id}: {leads} {holds}");
            }
        }
    }

    #[test]
    fn replicas_are_on_different_brokers_and_racks() {
        let racks = [Some("a"), Some("a"), Some("b"), Some("b"), Some("c"), Some("c")];
        for seed in 0..50 {
            for replicas in place(brokers(&racks, &[]), 60, 3, &mut { seed }).expect("enough brokers") {
                let mut of: Vec<_> = replicas.iter().map(|id| racks[*id as usize]).collect();
                of.sort_unstable();
                of.dedup();
                assert_eq!(of.len(), 3, "{replicas:?}");
            }
            for mut replicas in place(brokers(&racks, &[1, 2]), 60, 6, &mut { seed }).expect("enough brokers") {
                assert!(![1, 2].contains(&replicas[0]), "a fenced broker leads");
                replicas.sort_unstable();
                assert_eq!(replicas, [0, 1, 2, 3, 4, 5]);
            }
        }
    }

    #[test]
    fn a_fenced_broker_comes_last() {
        for seed in 0..50 {
            let placed = place(brokers(&[None; 4], &[2]), 40, 3, &mut { seed }).expect("enough brokers");
            assert!(placed.iter().all(|replicas| !replicas.contains(&2)), "three unfenced brokers are available");
            let placed = place(brokers(&[None; 3], &[2]), 40, 3, &mut { seed }).expect("enough brokers");
            assert!(placed.iter().all(|replicas| replicas[2] == 2), "the fenced broker is needed");
        }
    }

    #[test]
    fn too_few_brokers() {
        let placement_error = |brokers, factor| place(brokers, 1, factor, &mut 1).expect_err("too few");
        assert_eq!(
            placement_error(brokers(&[None; 2], &[]), 3),
            "The target replication factor of 3 cannot be reached because only 2 broker(s) are registered."
        );
        assert_eq!(placement_error(brokers(&[None; 2], &[0, 1]), 1), "All brokers are currently fenced.");
        assert_eq!(placement_error(Vec::new(), 1), "All brokers are currently fenced.");
    }

    #[test]
    fn every_broker_leads_once_before_any_leads_twice() {
        for (count, racks, factor, mut seed) in [(3, 1, 3, 1), (3, 1, 1, 2), (4, 2, 2, 3), (5, 2, 3, 4), (6, 3, 3, 5)] {
            for _ in 0..50 {
                let broker = |id: NodeId| UsableBroker {
                    id,
                    rack: Some((id % racks).to_string()),
                    active: true,
                    capacity: None,
                    load: BrokerLoad::default(),
                };
                let placed = place((0..count).map(broker).collect(), 2 * count as usize, factor, &mut seed).unwrap();
                for cycle in placed.chunks(count as usize) {
                    let leaders: BTreeSet<NodeId> = cycle.iter().map(|replicas| replicas[0]).collect();
                    assert_eq!(leaders.len(), count as usize, "{placed:?}");
                }
            }
        }
    }

    #[test]
    fn replicas_are_even_across_equal_racks() {
        for (count, racks, factor, partitions) in
            [(4, 2, 2, 8), (6, 3, 3, 6), (6, 3, 3, 60), (3, 1, 2, 30), (5, 1, 3, 50)]
        {
            for mut seed in 0..50 {
                let broker = |id: NodeId| UsableBroker {
                    id,
                    rack: Some((id % racks).to_string()),
                    active: true,
                    capacity: None,
                    load: BrokerLoad::default(),
                };
                let placed = place((0..count).map(broker).collect(), partitions, factor, &mut seed).unwrap();
                let even = partitions * factor / count as usize;
                for id in 0..count {
                    let holds = placed.iter().filter(|replicas| replicas.contains(&id)).count();
                    assert!(holds.abs_diff(even) <= usize::from(racks == 1), "broker {id} holds {holds}: {placed:?}");
                }
            }
        }
    }
}
