//! Improves the choice of the replicas that move, without adding a move or changing a broker's replica count.
//!
//! Two brokers exchange replicas: either two moved replicas trade destinations, or a moved replica stays where it was
//! and another one moves instead.

use super::layout::{Layout, Search};

/// Number of brokers with which each moved replica tries an exchange.
const PARTNERS_MAX: usize = 3;
/// Bounds on the passes over all moved replicas. Large clusters get the fewest.
const PASSES_MIN: usize = 2;
const PASSES_MAX: usize = 16;

/// The effect of an exchange on the spread of single-replica partitions, of topics and of bytes. Negative is better.
type Effect = (i64, i64, i128);

pub(crate) fn improve(layout: &mut Layout<'_>) {
    for _ in 0..(layout.sample / PASSES_MAX).clamp(PASSES_MIN, PASSES_MAX) {
        let mut changed = false;
        for partition in 0..layout.partitions.len() {
            for position in 0..layout.replicas(partition).len() {
                let from = layout.replicas(partition)[position];
                if layout.partitions[partition].original.contains(&from) {
                    continue;
                }
                if let Some((other, to)) = best_exchange(layout, partition, from) {
                    layout.transfer(partition, from, to);
                    layout.transfer(other, to, from);
                    changed = true;
                }
            }
        }
        if !changed {
            return;
        }
    }
}

/// Returns the partition and broker with which the replica on `from` is best exchanged.
fn best_exchange(layout: &Layout<'_>, partition: usize, from: usize) -> Option<(usize, usize)> {
    let mut partners: Vec<(i64, i64, i128, usize)> = (0..layout.brokers)
        .filter(|to| layout.can_move(partition, from, *to))
        .map(|to| (layout.cost(partition, from, to), layout.topic_delta(partition, from, to), layout.bytes[to], to))
        .collect();
    partners.sort_unstable();
    let exchanges = partners.into_iter().take(PARTNERS_MAX).filter_map(|(cost, _, _, to)| {
        let rank = |other: usize| {
            if cost + layout.cost(other, to, from) > 0 || !layout.can_move(other, to, from) {
                return None;
            }
            Some(effect(layout, partition, from, other, to)).filter(|effect| *effect < (0, 0, 0))
        };
        layout.best(to, Search::Sample, rank).map(|(effect, other)| (effect, other, to))
    });
    exchanges.min().map(|(_, other, to)| (other, to))
}

/// Returns the effect of moving `partition` from `from` to `to`, and `other` in the opposite direction.
fn effect(layout: &Layout<'_>, partition: usize, from: usize, other: usize, to: usize) -> Effect {
    let unreplicated = if layout.replicas(partition).len() == layout.replicas(other).len() {
        0
    } else {
        layout.unreplicated_delta(partition, from, to) + layout.unreplicated_delta(other, to, from)
    };
    let topics = if layout.partitions[partition].topic == layout.partitions[other].topic {
        0
    } else {
        layout.topic_delta(partition, from, to) + layout.topic_delta(other, to, from)
    };
    // Half the change in the sum of the brokers' squared bytes.
    let shifted = layout.size(partition) - layout.size(other);
    (unreplicated, topics, shifted * (shifted - (layout.bytes[from] - layout.bytes[to])))
}
