//! Replica placement: balances a cluster, spreads topics over brokers, or drains one broker. Planning is deterministic
//! and does no I/O. Commands plan through [`Storage`], which adds the disk sizes and cordons that [`survey`] reads.
//!
//! [`kq_placement`] decides which broker fits a replica. The goals of [`balance`], in order of priority:
//!
//! 1. Drained brokers are empty, and each partition spans as many racks as it can.
//! 2. Replica counts are as even as the racks allow, with the fewest moves ([`flow`]).
//! 3. Preferred leader counts are even ([`leaders`]).
//! 4. Each topic is spread evenly, as far as the choice of the replicas to move allows ([`exchange`]).
//! 5. Bytes are even: by the same choice, and by swaps that are worth copying ([`bytes`]).

mod bytes;
mod capacity;
#[cfg(test)]
mod capacity_tests;
mod exchange;
mod flow;
mod layout;
mod leaders;
mod resize;
mod survey;
#[cfg(test)]
mod tests;

pub(crate) use capacity::Disk;
pub use capacity::Storage;

use crate::connection::TopicPartition;
use flow::{Flow, Unit};
use kq_base::collections::{CollectMap, SharedSort};
use layout::Layout;
use std::collections::BTreeMap;

/// A broker that can receive replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateBroker {
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The replicas of each partition, preferred leader first.
pub type Assignments = BTreeMap<TopicPartition, Vec<i32>>;

/// The size of one replica of each partition, in bytes. A missing partition is empty.
pub type Sizes = BTreeMap<TopicPartition, u64>;

/// Returns the new replicas of the partitions that change. Brokers that are not in `brokers` are drained.
///
/// Each partition must have at least one replica, and at most as many as there are brokers.
pub(crate) fn balance(current: &Assignments, sizes: &Sizes, brokers: &[CandidateBroker]) -> Assignments {
    if brokers.is_empty() {
        return Assignments::new();
    }
    let mut layout = Layout::new(current, sizes, brokers);
    balance_replicas(&mut layout);
    leaders::balance(&mut layout);
    // A swap keeps all counts, but may allow a better choice of leaders.
    while bytes::swap_replicas(&mut layout) {
        leaders::balance(&mut layout);
    }
    layout.changes()
}

/// Spreads each topic's replicas and preferred leaders evenly over `brokers`, with the fewest moves. Only replicas that
/// move anyway get a better rack. Ties are broken by the load of the topics planned so far.
///
/// # Errors
/// A topic and its replication factor, if that exceeds the number of brokers.
pub(crate) fn spread(topics: &Assignments, brokers: &[CandidateBroker]) -> Result<Assignments, (String, usize)> {
    let mut plan = topics.clone();
    let mut brokers = brokers.to_vec();
    // Each broker's replicas and preferred leaders in the topics planned so far.
    let mut totals: BTreeMap<i32, (usize, i64)> = brokers.iter().map(|broker| (broker.id, (0, 0))).collect_map();
    let partitions: Vec<(TopicPartition, Vec<i32>)> = topics.clone().into_iter().collect();
    for topic in partitions.chunk_by(|a, b| a.0.0 == b.0.0) {
        let factor = topic.iter().map(|(_, replicas)| replicas.len()).fold(1, usize::max);
        if factor > brokers.len() {
            return Err((topic[0].0.0.clone(), factor));
        }
        // Among equal brokers, the first ones receive replicas and the last ones give them up.
        brokers.shared_sort_by_key(|broker| (totals[&broker.id].0, broker.id));
        let current: Assignments = topic.iter().cloned().collect_map();
        let mut layout = Layout::new(&current, &Sizes::new(), &brokers);
        even_out_replicas(&mut layout, drained_replica);
        let other_leaders: Vec<i64> = brokers.iter().map(|broker| totals[&broker.id].1).collect();
        leaders::reorder(&mut layout, &other_leaders);
        for (index, broker) in brokers.iter().enumerate() {
            let total = totals.entry(broker.id).or_default();
            *total = (total.0 + layout.load(index), total.1 + layout.leaders[index]);
        }
        plan.extend(layout.changes());
    }
    Ok(plan)
}

/// Returns the new replicas of the partitions on the broker `leaving`, and moves no other replica. The replacement
/// takes the same position, so that other leaders do not change. It is in the partition's least used rack, and has the
/// lowest load there. `all` is every partition of the cluster.
///
/// # Errors
/// The partitions for which no replacement exists.
pub(crate) fn drain(
    all: &Assignments,
    leaving: i32,
    brokers: &[CandidateBroker],
) -> Result<Assignments, Vec<TopicPartition>> {
    let remaining: Vec<CandidateBroker> = brokers.iter().filter(|broker| broker.id != leaving).cloned().collect();
    let mut layout = Layout::new(all, &Sizes::new(), &remaining);
    let Some(from) = layout.index_of(leaving) else { return Ok(Assignments::new()) };
    let mut hosted: Vec<usize> = layout.hosted[from].iter().copied().collect();
    hosted.shared_sort_by_key(|partition| layout.partitions[*partition].name);
    let mut stuck = Vec::new();
    for partition in hosted {
        let share =
            |to: usize| layout.load(to) as i64 + if layout.leads(partition, from) { layout.leaders[to] } else { 0 };
        match layout.destination(partition, from, share) {
            Some(to) => layout.transfer(partition, from, to),
            None => stuck.push(layout.partitions[partition].name.clone()),
        }
    }
    if stuck.is_empty() { Ok(layout.changes()) } else { Err(stuck) }
}

/// Drains brokers, repairs racks and evens out the replica counts, with the fewest moves that can do so.
fn balance_replicas(layout: &mut Layout<'_>) {
    even_out_replicas(layout, misplaced_replica);
    exchange::improve(layout);
}

/// Moves the replicas that `must_move` finds, and then as few as possible to even out the counts.
fn even_out_replicas(layout: &mut Layout<'_>, must_move: fn(&Layout<'_>, usize) -> Option<usize>) {
    for partition in 0..layout.partitions.len() {
        while let Some(from) = must_move(layout, partition) {
            let to = destination(layout, partition, from);
            layout.transfer(partition, from, to);
        }
    }
    Flow::new(layout, Unit::Replica).even_out(layout);
}

fn drained_replica(layout: &Layout<'_>, partition: usize) -> Option<usize> {
    layout.replicas(partition).iter().copied().find(|broker| *broker >= layout.brokers)
}

/// Returns a broker that a partition must leave: a drained one, or one that shares its rack while a rack is unused.
fn misplaced_replica(layout: &Layout<'_>, partition: usize) -> Option<usize> {
    let drained = drained_replica(layout, partition);
    if drained.is_some() || layout.racks_spanned(partition) == layout.rack_count {
        return drained;
    }
    let sharing =
        layout.replicas(partition).iter().copied().filter(|broker| layout.shares_rack(partition, *broker, *broker));
    sharing.max_by_key(|broker| (layout.load(*broker), *broker))
}

/// Chooses a broker for a replica that must move. Only the rack is final: later steps can redirect the move for free.
fn destination(layout: &Layout<'_>, partition: usize, from: usize) -> usize {
    let share = layout.replica_count.div_ceil(layout.brokers);
    let rank = |to: usize| {
        let load = layout.load(to);
        (load >= share, layout.topic_delta(partition, from, to), load, layout.bytes[to])
    };
    layout.destination(partition, from, rank).expect("the replication factor does not exceed the number of brokers")
}
