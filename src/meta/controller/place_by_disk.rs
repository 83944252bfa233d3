//! Replica placement for brokers whose disks differ in size, or of which some are nearly full.
//!
//! Racks and fenced brokers are treated as in [`place`](super::place). Within those rules a nearly full broker comes
//! last, and the others take turns in proportion to their capacity.

use super::place::{UsableBroker, place};
use super::{Controller, splitmix};
use crate::config::internal::HealingSettings;
use crate::meta::healing::DirReport;
use crate::meta::{BrokerImage, directory};
use crate::types::NodeId;
use std::collections::BTreeMap;

/// Capacities that differ by at most this part count as equal.
const TOLERANCE_PARTS: u64 = 10;

/// The usage of a file system.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    used_bytes: u64,
    /// Never 0.
    pub total_bytes: u64,
}

impl Usage {
    pub fn of(dir: &DirReport) -> Option<Usage> {
        let space = dir.space.filter(|space| space.total_bytes > 0)?;
        Some(Usage { used_bytes: space.total_bytes.saturating_sub(space.usable_bytes), total_bytes: space.total_bytes })
    }

    pub fn with(self, bytes: u64) -> Usage {
        Usage { used_bytes: self.used_bytes.saturating_add(bytes), ..self }
    }

    pub fn percent(self) -> u64 {
        self.used_bytes.saturating_mul(100) / self.total_bytes
    }

    pub fn bytes_above(self, percent: u64) -> u64 {
        self.used_bytes.saturating_sub(self.total_bytes.div_ceil(100).saturating_mul(percent))
    }
}

/// The file systems on which a broker may create replicas.
pub(super) fn usable_file_systems(broker: &BrokerImage, dirs: &[DirReport]) -> BTreeMap<u64, Usage> {
    let usable = dirs.iter().filter(|dir| !dir.is_cordoned && directory::is_online(dir.id, &broker.log_dirs));
    usable.filter_map(|dir| Some((dir.file_system, Usage::of(dir)?))).collect()
}

#[derive(Clone, Copy)]
struct Capacity {
    bytes: u64,
    is_nearly_full: bool,
}

struct Candidate<'a> {
    broker: &'a UsableBroker,
    is_nearly_full: bool,
    /// The distance between two turns, which is inverse to the capacity.
    stride: u128,
    replica_turn: u128,
    leader_turn: u128,
}

impl Controller {
    /// As [`place`], which decides alone if the disks are equal or unknown.
    pub(super) fn place_on_disks(
        &mut self,
        brokers: Vec<UsableBroker>,
        partitions: usize,
        factor: usize,
    ) -> Result<Vec<Vec<NodeId>>, String> {
        let percent = HealingSettings::of(&self.settings).disk_percent;
        let active = brokers.iter().filter(|broker| broker.active);
        let known: BTreeMap<NodeId, Capacity> =
            active.filter_map(|broker| Some((broker.id, self.capacity(broker.id, percent)?))).collect();
        // With a replica on every broker there is no space to gain, and the leaders stay even.
        if (1..brokers.len()).contains(&factor) && differ(&known) {
            return Ok(place_by_capacity(&brokers, &known, partitions, factor, &mut self.place_seed));
        }
        place(brokers, partitions, factor, &mut self.place_seed)
    }

    fn capacity(&self, id: NodeId, percent: u64) -> Option<Capacity> {
        let dirs = &self.report(id)?.dirs;
        let usable = usable_file_systems(self.state.broker(id)?, dirs);
        let bytes = usable.values().map(|usage| usage.total_bytes).reduce(u64::saturating_add)?;
        let is_nearly_full = usable.values().all(|usage| usage.bytes_above(percent) > 0)
            || dirs.iter().all(|dir| dir.is_full || dir.is_cordoned);
        Some(Capacity { bytes, is_nearly_full })
    }
}

fn differ(known: &BTreeMap<NodeId, Capacity>) -> bool {
    let Some(smallest) = known.values().min_by_key(|capacity| capacity.bytes) else { return false };
    known.values().any(|other| {
        other.is_nearly_full != smallest.is_nearly_full
            || other.bytes - smallest.bytes > smallest.bytes / TOLERANCE_PARTS
    })
}

/// One of the brokers must be active. An unknown capacity counts as the smallest known one.
fn place_by_capacity(
    brokers: &[UsableBroker],
    known: &BTreeMap<NodeId, Capacity>,
    partitions: usize,
    factor: usize,
    seed: &mut u64,
) -> Vec<Vec<NodeId>> {
    let bytes = known.values().map(|capacity| capacity.bytes).min().unwrap_or(1);
    let mut all = Vec::new();
    for broker in brokers {
        let capacity = known.get(&broker.id).copied().unwrap_or(Capacity { bytes, is_nearly_full: false });
        let stride = u128::from(u64::MAX / capacity.bytes);
        // A random start makes topics with few partitions follow the capacities too.
        let (replica_turn, leader_turn) = (u128::from(splitmix(seed)) % stride, u128::from(splitmix(seed)) % stride);
        all.push(Candidate { broker, is_nearly_full: capacity.is_nearly_full, stride, replica_turn, leader_turn });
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
            let turn = candidate.replica_turn + u128::from(splitmix(seed)) % candidate.stride / 2;
            (in_rack, !candidate.broker.active, candidate.is_nearly_full, turn)
        });
        let Some(next) = next else { break };
        all[next].replica_turn += all[next].stride;
        chosen.push(next);
    }
    chosen.sort_by_key(|at| (!all[*at].broker.active, all[*at].is_nearly_full, all[*at].leader_turn));
    all[chosen[0]].leader_turn += all[chosen[0]].stride;
    chosen.into_iter().map(|at| all[at].broker.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capacities(disks: &[(u64, bool)]) -> BTreeMap<NodeId, Capacity> {
        (0..)
            .zip(disks)
            .map(|(id, &(gib, is_nearly_full))| (id, Capacity { bytes: gib << 30, is_nearly_full }))
            .collect()
    }

    #[test]
    fn similar_and_unknown_disks_do_not_differ() {
        assert!(!differ(&capacities(&[])) && !differ(&capacities(&[(100, true), (105, true)])));
        assert!(differ(&capacities(&[(100, true), (100, false)])));
    }

    #[test]
    fn replicas_follow_capacity_and_avoid_a_nearly_full_broker() {
        let known = capacities(&[(100, false), (100, false), (100, false), (200, false), (900, true)]);
        let brokers: Vec<_> = (0..5).map(|id| UsableBroker { id, rack: None, active: true }).collect();
        let placed = place_by_capacity(&brokers, &known, 250, 2, &mut 7);
        for (id, expected) in (0..).zip([100, 100, 100, 200, 0]) {
            let holds = placed.iter().filter(|replicas| replicas.contains(&id)).count();
            assert!(holds.abs_diff(expected) <= expected / 20, "broker {id} holds {holds}");
        }
    }
}
