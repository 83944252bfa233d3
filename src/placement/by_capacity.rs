//! Places new partitions on brokers whose disks differ in size, or of which some are nearly full. Brokers that fit
//! equally well take turns in proportion to their capacity (stride scheduling). The broker that is furthest below its
//! share begins.

use super::{Capacity, Fit, Space, UsableBroker, capacities_differ};
use kq_base::collections::SharedSort;
use kq_base::simulation::splitmix;
use kq_base::types::NodeId;

struct Candidate<'a> {
    broker: &'a UsableBroker,
    space: Space,
    /// The distance between two turns, which is inverse to the capacity.
    stride: u128,
    replica_turn: u128,
    leader_turn: u128,
    /// The turn at which it would be if its existing replicas had been placed in this way.
    held_turn: u128,
    has_new_replica: bool,
}

pub(super) fn disks_differ(brokers: &[UsableBroker]) -> bool {
    let known = || brokers.iter().filter_map(|broker| broker.capacity);
    let spaces = || known().map(|capacity| capacity.space);
    spaces().min() != spaces().max() || capacities_differ(known().map(|capacity| capacity.bytes))
}

/// One of the brokers must be active. An unknown capacity counts as the smallest known one.
pub(super) fn place(brokers: &[UsableBroker], partitions: usize, factor: usize, seed: &mut u64) -> Vec<Vec<NodeId>> {
    let bytes = brokers.iter().filter_map(|broker| Some(broker.capacity?.bytes)).min().unwrap_or(1);
    let mut all = Vec::new();
    for broker in brokers {
        let capacity = broker.capacity.unwrap_or(Capacity { bytes, space: Space::Enough });
        let stride = u128::from(u64::MAX / capacity.bytes);
        let turn_after = |count: usize| count as u128 * stride + stride / 2;
        all.push(Candidate {
            broker,
            space: capacity.space,
            stride,
            replica_turn: turn_after(broker.load.replicas),
            leader_turn: turn_after(broker.load.leaders),
            held_turn: turn_after(broker.load.replicas),
            has_new_replica: false,
        });
    }
    // A head start lasts for one turn of the smallest disk, so that a topic still spreads over all brokers.
    let stride_max = all.iter().map(|candidate| candidate.stride).max().unwrap_or(0);
    let replica_turn_max = all.iter().map(|candidate| candidate.replica_turn).min().unwrap_or(0) + stride_max;
    let leader_turn_max = all.iter().map(|candidate| candidate.leader_turn).min().unwrap_or(0) + stride_max;
    for candidate in &mut all {
        candidate.replica_turn = candidate.replica_turn.min(replica_turn_max);
        candidate.leader_turn = candidate.leader_turn.min(leader_turn_max);
    }
    (0..partitions).map(|_| place_one(&mut all, factor, seed)).collect()
}

fn place_one(all: &mut [Candidate<'_>], factor: usize, seed: &mut u64) -> Vec<NodeId> {
    let mut chosen: Vec<usize> = Vec::new();
    for _ in 0..factor {
        let next = (0..all.len()).filter(|at| !chosen.contains(at)).min_by_key(|at| {
            let candidate = &all[*at];
            let in_rack = chosen.iter().filter(|other| all[**other].broker.rack == candidate.broker.rack).count();
            // The jitter varies a broker's partners, which spreads its load if it fails.
            let jitter = if candidate.has_new_replica { u128::from(splitmix(seed)) % candidate.stride / 2 } else { 0 };
            let fit = Fit::new(in_rack, !candidate.broker.active, candidate.space);
            (fit, candidate.replica_turn + jitter, candidate.held_turn, splitmix(seed))
        });
        let Some(next) = next else { break };
        all[next].replica_turn += all[next].stride;
        all[next].has_new_replica = true;
        chosen.push(next);
    }
    chosen.shared_sort_by_key(|at| (!all[*at].broker.active, all[*at].space, all[*at].leader_turn));
    all[chosen[0]].leader_turn += all[chosen[0]].stride;
    chosen.into_iter().map(|at| all[at].broker.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each broker's GiB, and whether it is nearly full.
    fn brokers(disks: &[(u64, bool)]) -> Vec<UsableBroker> {
        let broker = |(id, &(gib, is_nearly_full)): (NodeId, &(u64, bool))| {
            let space = if is_nearly_full { Space::NearlyFull } else { Space::Enough };
            let capacity = Some(Capacity { bytes: gib << 30, space });
            UsableBroker { id, rack: None, active: true, capacity, load: Default::default() }
        };
        (0..).zip(disks).map(broker).collect()
    }

    #[test]
    fn similar_and_unknown_disks_do_not_differ() {
        assert!(!disks_differ(&brokers(&[])) && !disks_differ(&brokers(&[(100, true), (105, true)])));
        assert!(disks_differ(&brokers(&[(100, true), (100, false)])));
    }

    #[test]
    fn replicas_follow_capacity_and_avoid_a_nearly_full_broker() {
        let brokers = brokers(&[(100, false), (100, false), (100, false), (200, false), (900, true)]);
        let placed = place(&brokers, 250, 2, &mut 7);
        for (id, expected) in (0..).zip([100, 100, 100, 200, 0]) {
            let holds = placed.iter().filter(|replicas| replicas.contains(&id)).count();
            assert!(holds.abs_diff(expected) <= expected / 20, "broker {id} holds {holds}");
        }
    }
}
