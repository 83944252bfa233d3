//! Computes a balanced assignment. Planning is deterministic and does no I/O.
//!
//! The goals, in order of priority:
//!
//! 1. Drained brokers are empty, and each partition spans as many racks as it can.
//! 2. Replica counts are as even as the racks allow, with the fewest moves ([`flow`]).
//! 3. Preferred leader counts are even ([`leaders`]).
//! 4. Each topic is spread evenly, as far as the choice of the replicas to move allows ([`exchange`]).
//! 5. Bytes are even: by the same choice, and by swaps that are worth copying ([`bytes`]).

mod bytes;
mod exchange;
mod flow;
mod layout;
mod leaders;
#[cfg(test)]
mod tests;

use crate::client::offsets::TopicPartition;
use crate::client::placement::{Assignments, CandidateBroker};
use flow::{Flow, Unit};
use layout::Layout;
use std::collections::BTreeMap;

/// The size of one replica of each partition, in bytes. A missing partition is empty.
pub type Sizes = BTreeMap<TopicPartition, u64>;

/// Returns the new replicas of the partitions that change. Brokers that are not in `brokers` are drained.
///
/// Each partition must have at least one replica, and at most as many as there are brokers.
pub fn balance(current: &Assignments, sizes: &Sizes, brokers: &[CandidateBroker]) -> Assignments {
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

/// Drains brokers, repairs racks and evens out the replica counts, with the fewest moves that can do so.
fn balance_replicas(layout: &mut Layout<'_>) {
    for partition in 0..layout.partitions.len() {
        while let Some(from) = misplaced_replica(layout, partition) {
            let to = destination(layout, partition, from);
            layout.transfer(partition, from, to);
        }
    }
    Flow::new(layout, Unit::Replica).even_out(layout);
    exchange::improve(layout);
}

/// Returns a broker that a partition must leave: a drained one, or one that shares its rack while a rack is unused.
fn misplaced_replica(layout: &Layout<'_>, partition: usize) -> Option<usize> {
    let replicas = layout.replicas(partition);
    if let Some(drained) = replicas.iter().find(|broker| **broker >= layout.brokers) {
        return Some(*drained);
    }
    if layout.racks_spanned(partition) == layout.rack_count {
        return None;
    }
    let sharing = replicas.iter().copied().filter(|broker| layout.shares_rack(partition, *broker, *broker));
    sharing.max_by_key(|broker| (layout.load(*broker), *broker))
}

/// Chooses a broker for a replica that must move. Only the rack is final: later steps can redirect the move for free.
fn destination(layout: &Layout<'_>, partition: usize, from: usize) -> usize {
    let share = layout.replica_count.div_ceil(layout.brokers);
    let rank = |to: &usize| {
        let (to, load) = (*to, layout.load(*to));
        let topic = layout.topic_delta(partition, from, to);
        (layout.shares_rack(partition, from, to), load >= share, topic, load, layout.bytes[to])
    };
    let free = (0..layout.brokers).filter(|to| !layout.replicas(partition).contains(to));
    free.min_by_key(rank).expect("the replication factor does not exceed the number of brokers")
}
