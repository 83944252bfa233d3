//! Plans within the brokers' disk sizes and cordons.
//!
//! With equal disks, the plan for even counts applies unless it fills a disk. Otherwise replicas move one at a time
//! until counts and bytes follow the capacities, because a limit on bytes does not fit the graph of [`super::flow`].

use super::flow::{Flow, Unit};
use super::layout::{Layout, Search, WEIGHT_UNIT};
use super::{Assignments, CandidateBroker, Sizes, balance, bytes, drain, drained_replica, spread};
use crate::connection::TopicPartition;
use kq_base::collections::{CollectMap, SharedSort};
use kq_config::DiskLimit;
use kq_placement::capacities_differ;
use std::collections::{BTreeMap, BTreeSet};

/// A broker's file systems, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// The size of all of them, which decides the broker's share.
    pub capacity: i128,
    /// The size of those that take new replicas. Positive.
    pub total: i128,
    /// The used part of `total`. Reassignments in progress count as complete.
    pub used: i128,
}

/// The sizes of a cluster's replicas and disks.
#[derive(Clone, Debug, Default)]
pub struct Storage {
    pub sizes: Sizes,
    /// A missing broker's size is unknown.
    pub disks: BTreeMap<i32, Disk>,
    /// The brokers whose usable log directories are all cordoned.
    pub cordoned: BTreeSet<i32>,
    /// A plan fills a broker past this only with replicas that must move.
    pub limit: DiskLimit,
}

/// The new replicas of the partitions that change, or the partitions that must move and have no broker to go to.
type Plan = Result<Assignments, Vec<TopicPartition>>;

impl Storage {
    /// Like [`balance`].
    pub(crate) fn balance(&self, current: &Assignments, brokers: &[CandidateBroker]) -> Plan {
        self.plan(current, brokers, |current| Some(balance(current, &self.sizes, brokers)))
    }

    /// Like [`spread`], and also returns the partitions that stay.
    ///
    /// # Errors
    /// A topic and its replication factor, if too few brokers can take its replicas.
    pub fn spread(&self, topics: &Assignments, brokers: &[CandidateBroker]) -> Result<Assignments, (String, usize)> {
        spread(topics, brokers)?;
        match self.plan(topics, brokers, |topics| spread(topics, brokers).ok()) {
            Ok(changes) => Ok(topics.clone().into_iter().chain(changes).collect_map()),
            Err(stuck) => Err((stuck[0].0.clone(), topics[&stuck[0]].len())),
        }
    }

    /// Like [`drain`].
    pub fn drain(&self, all: &Assignments, leaving: i32, brokers: &[CandidateBroker]) -> Plan {
        let remaining: Vec<CandidateBroker> = brokers.iter().filter(|broker| broker.id != leaving).cloned().collect();
        let even = drain(all, leaving, brokers)?;
        if self.is_uniform(&remaining) && self.allows(all, &even, &remaining) {
            return Ok(even);
        }
        let mut layout = self.layout(all, &remaining);
        let from = layout.index_of(leaving);
        evacuate(&mut layout, |layout, partition| from.filter(|from| layout.replicas(partition).contains(from)))?;
        Ok(layout.changes())
    }

    /// Returns a warning for each broker that gets replicas and ends nearly full.
    pub fn warnings(&self, current: &Assignments, plan: &Assignments) -> Vec<String> {
        let warning = |(id, percent)| {
            format!("broker {id} gets replicas although its disks will be {percent}% full; add space or a broker")
        };
        self.filled(current, plan, self.limit).into_iter().map(warning).collect()
    }

    fn plan(
        &self,
        current: &Assignments,
        brokers: &[CandidateBroker],
        even: impl Fn(&Assignments) -> Option<Assignments>,
    ) -> Plan {
        let try_even = |storage: &Storage, current: &Assignments| {
            let plan = if storage.is_uniform(brokers) { even(current) } else { None };
            plan.filter(|plan| storage.allows(current, plan, brokers))
        };
        if let Some(plan) = try_even(self, current) {
            return Ok(plan);
        }
        let mut layout = self.layout(current, brokers);
        evacuate(&mut layout, drained_replica)?;
        loop {
            while repair_racks(&mut layout) || shift_replicas(&mut layout) {}
            Flow::new(&layout, Unit::Leader).even_out(&mut layout);
            if !bytes::swap_replicas(&mut layout) {
                break;
            }
        }
        // The even plan may fit from here, and a second pass would then choose it.
        let mut plan = layout.changes();
        let reached: Assignments = current.clone().into_iter().chain(plan.clone()).collect_map();
        let rest = try_even(&self.after(current, &plan), &reached);
        plan.extend(rest.unwrap_or_default());
        plan.retain(|partition, replicas| current[partition] != *replicas);
        Ok(plan)
    }

    /// Returns the state after a plan.
    pub(super) fn after(&self, current: &Assignments, plan: &Assignments) -> Storage {
        let mut after = self.clone();
        for (partition, target) in plan {
            let size = i128::from(self.sizes.get(partition).copied().unwrap_or(0));
            for (replicas, change) in [(&current[partition], -size), (target, size)] {
                for id in replicas {
                    after.disks.entry(*id).and_modify(|disk| disk.used += change);
                }
            }
        }
        after
    }

    /// Returns the used percentage of the brokers that get replicas, do not shrink, and end above `limit`.
    fn filled(&self, current: &Assignments, plan: &Assignments, limit: DiskLimit) -> Vec<(i32, i128)> {
        let percent = i128::from(limit.percent());
        let mut targets: BTreeSet<i32> = BTreeSet::new();
        for (partition, target) in plan {
            targets.extend(target.iter().filter(|id| !current[partition].contains(id)));
        }
        let mut disks = self.after(current, plan).disks;
        disks.retain(|id, disk| {
            targets.contains(id) && disk.used >= self.disks[id].used && disk.used * 100 > disk.total * percent
        });
        disks.into_iter().map(|(id, disk)| (id, disk.used * 100 / disk.total)).collect()
    }

    fn allows(&self, current: &Assignments, plan: &Assignments, brokers: &[CandidateBroker]) -> bool {
        self.filled(current, plan, self.limit_for(brokers)).is_empty()
    }

    /// Brokers that are all equally short of space, such as those on one file system, leave no choice.
    fn limit_for(&self, brokers: &[CandidateBroker]) -> DiskLimit {
        let open = brokers.iter().filter(|broker| !self.cordoned.contains(&broker.id));
        let used = open.map(|broker| self.disks.get(&broker.id).map_or(0, |disk| disk.used * 100 / disk.total));
        let least = used.clone().min().unwrap_or(0);
        let most = used.max().unwrap_or(0);
        if most >= i128::from(self.limit.percent()) && most - least <= 1 { DiskLimit::new(100) } else { self.limit }
    }

    fn is_uniform(&self, brokers: &[CandidateBroker]) -> bool {
        self.weights(brokers).is_none() && brokers.iter().all(|broker| !self.cordoned.contains(&broker.id))
    }

    /// Returns the brokers' relative capacities, unless they are equal or one is unknown.
    fn weights(&self, brokers: &[CandidateBroker]) -> Option<Vec<i128>> {
        let capacities = brokers.iter().map(|broker| self.disks.get(&broker.id).map(|disk| disk.capacity));
        let capacities: Vec<i128> = capacities.collect::<Option<_>>()?;
        let most = *capacities.iter().max()?;
        capacities_differ(capacities.iter().map(|bytes| u64::try_from(*bytes).unwrap_or(u64::MAX)))
            .then(|| capacities.iter().map(|capacity| (capacity * WEIGHT_UNIT / most).max(1)).collect())
    }

    fn layout<'a>(&self, current: &'a Assignments, brokers: &[CandidateBroker]) -> Layout<'a> {
        let mut layout = Layout::new(current, &self.sizes, brokers);
        if let Some(weights) = self.weights(brokers) {
            layout.weights = weights;
        }
        layout.limit = self.limit_for(brokers);
        for (index, broker) in brokers.iter().enumerate() {
            layout.cordoned[index] = self.cordoned.contains(&broker.id);
            layout.disks[index] =
                self.disks.get(&broker.id).map(|disk| Disk { used: disk.used - layout.bytes[index], ..*disk });
        }
        layout
    }
}

/// Returns how much a broker's replica number `count` adds to the sum of squared counts, each divided by its broker's
/// weight. That sum is lowest when the counts follow the weights.
fn price(layout: &Layout<'_>, broker: usize, count: usize) -> i128 {
    layout.weighted(broker, (2 * count as i128 - 1) * WEIGHT_UNIT)
}

fn next_price(layout: &Layout<'_>, broker: usize) -> i128 {
    price(layout, broker, layout.load(broker) + 1)
}

/// Among brokers that fit equally well, the one that ends least above the limit, and then the one with the lowest share.
fn destination(layout: &Layout<'_>, partition: usize, from: usize) -> Option<usize> {
    layout.destination(partition, from, |to| {
        (layout.weighted(to, layout.size(partition).saturating_sub(layout.room(to)).max(0)), next_price(layout, to))
    })
}

/// Moves the replicas that `must_move` finds. The largest go first, while there is most room.
fn evacuate(
    layout: &mut Layout<'_>,
    must_move: impl Fn(&Layout<'_>, usize) -> Option<usize>,
) -> Result<(), Vec<TopicPartition>> {
    let mut partitions: Vec<usize> = (0..layout.partitions.len()).collect();
    partitions.shared_sort_by_key(|partition| -layout.size(*partition));
    let mut stuck = Vec::new();
    for partition in partitions {
        while let Some(from) = must_move(layout, partition) {
            let Some(to) = destination(layout, partition, from) else {
                stuck.push(layout.partitions[partition].name.clone());
                break;
            };
            layout.transfer(partition, from, to);
        }
    }
    stuck.sort();
    if stuck.is_empty() { Ok(()) } else { Err(stuck) }
}

/// Moves replicas that share a rack to unused racks with room. Returns whether it moved any.
fn repair_racks(layout: &mut Layout<'_>) -> bool {
    let mut changed = false;
    for partition in 0..layout.partitions.len() {
        if let Some(from) = super::misplaced_replica(layout, partition)
            && let Some(to) = destination(layout, partition, from)
            && !layout.shares_rack(partition, from, to)
            && layout.size(partition) <= layout.room(to)
        {
            layout.transfer(partition, from, to);
            changed = true;
        }
    }
    changed
}

/// Moves replicas from the brokers furthest above their share to those furthest below. Returns whether it moved any.
fn shift_replicas(layout: &mut Layout<'_>) -> bool {
    let mut sources: Vec<usize> = (0..layout.brokers).collect();
    // A search without a result reads all of a broker's replicas, so it is not repeated in this pass.
    let mut exhausted: BTreeSet<(usize, usize)> = BTreeSet::new();
    let mut changed = false;
    while let Some((saved, from)) = sources.iter().map(|at| (price(layout, *at, layout.load(*at)), *at)).max() {
        let targets = (0..layout.brokers).filter(|to| !exhausted.contains(&(from, *to)));
        let cheapest = targets.map(|to| (next_price(layout, to), to)).min();
        let Some((_, to)) = cheapest.filter(|(added, _)| *added < saved) else {
            sources.retain(|other| *other != from);
            continue;
        };
        let mean_size = layout.bytes[from] / layout.load(from).max(1) as i128;
        let rank = |partition: usize| {
            let size = layout.size(partition);
            (size <= layout.room(to) && layout.can_move(partition, from, to)).then(|| {
                let share = |broker| layout.weighted(broker, i128::from(layout.topic_replicas(partition, broker)));
                (layout.cost(partition, from, to), share(to) - share(from), (size - mean_size).abs())
            })
        };
        if let Some((_, partition)) = layout.best(from, Search::UntilFound, rank) {
            layout.transfer(partition, from, to);
            changed = true;
        } else {
            exhausted.insert((from, to));
        }
    }
    changed
}
