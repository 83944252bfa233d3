//! Evens out bytes, relative to the brokers' capacities, by swapping a large replica for a small one.
//!
//! A swap trades leader for leader or follower for follower, so it keeps all counts, and it never makes a topic less
//! even. The decisions do not depend on earlier moves, so a second plan finds no swap that the first one left out.

use super::layout::{Layout, WEIGHT_UNIT};
use kq_base::collections::SharedSort;
use std::collections::BTreeMap;

/// A broker's bytes may differ from the mean by this much before replicas are swapped.
const TOLERANCE_PERCENT: i128 = 10;
/// A swap must narrow the gap between its two brokers by at least this much.
const GAIN_BYTES_MIN: i128 = 64 << 20;
/// A swap may copy at most this many bytes for each byte by which it narrows the gap.
const COPY_RATIO_MAX: i128 = 2;

/// Makes one pass over all pairs of brokers. Returns whether it swapped any replicas.
pub(crate) fn swap_replicas(layout: &mut Layout<'_>) -> bool {
    let mean = layout.bytes.iter().sum::<i128>() * WEIGHT_UNIT / layout.weights.iter().sum::<i128>();
    let mut ascending: Vec<usize> = (0..layout.brokers).collect();
    ascending.shared_sort_by_key(|broker| layout.weighted_bytes(*broker));
    let mut changed = false;
    for high in ascending.iter().rev() {
        for low in &ascending {
            if is_uneven(layout, *high, *low, mean) {
                changed |= swap_between(layout, *high, *low, mean);
            }
        }
    }
    changed
}

/// Whether `high` has clearly more bytes than `low`, and one of them is outside the tolerance.
fn is_uneven(layout: &Layout<'_>, high: usize, low: usize, mean: i128) -> bool {
    let high = layout.weighted_bytes(high);
    let low = layout.weighted_bytes(low);
    let tolerance = mean * TOLERANCE_PERCENT / 100;
    high - low > tolerance.max(GAIN_BYTES_MIN) && (high > mean + tolerance || low < mean - tolerance)
}

/// Swaps the largest replicas of `high` for the smallest of `low`, until the two are even or one crosses the mean.
fn swap_between(layout: &mut Layout<'_>, high: usize, low: usize, mean: i128) -> bool {
    // The replicas of `low`, smallest last, by role and topic. The topic `None` lists those of all topics.
    let mut small: BTreeMap<(bool, Option<usize>), Vec<usize>> = BTreeMap::new();
    for partition in largest_first(layout, low, high) {
        for topic in [None, Some(layout.partitions[partition].topic)] {
            small.entry((layout.leads(partition, low), topic)).or_default().push(partition);
        }
    }
    let above_mean = (layout.weighted_bytes(high) > mean, layout.weighted_bytes(low) > mean);
    let mut changed = false;
    for large in largest_first(layout, high, low) {
        if !is_uneven(layout, high, low, mean)
            || above_mean != (layout.weighted_bytes(high) > mean, layout.weighted_bytes(low) > mean)
        {
            break;
        }
        for topic in [None, Some(layout.partitions[large].topic)] {
            let keeps_spread = |partition, from, to| topic.is_some() || layout.topic_delta(partition, from, to) <= 0;
            if !keeps_spread(large, high, low) {
                continue;
            }
            let Some(candidates) = small.get_mut(&(layout.leads(large, high), topic)) else { continue };
            let usable = |other: &usize| layout.can_move(*other, low, high) && keeps_spread(*other, low, high);
            candidates.truncate(candidates.iter().rposition(usable).map_or(0, |last| last + 1));
            let Some(other) = candidates.last().copied() else { continue };
            let gap = layout.weighted_bytes(high) - layout.weighted_bytes(low);
            let shifted = layout.size(large) - layout.size(other);
            let gain = gap - (gap - layout.weighted(high, shifted) - layout.weighted(low, shifted)).abs();
            if shifted <= layout.room(low)
                && gain >= GAIN_BYTES_MIN
                && gain * COPY_RATIO_MAX >= layout.size(large) + layout.size(other)
            {
                layout.transfer(large, high, low);
                layout.transfer(other, low, high);
                changed = true;
                break;
            }
        }
    }
    changed
}

/// Returns the partitions that can move between two brokers.
fn largest_first(layout: &Layout<'_>, from: usize, to: usize) -> Vec<usize> {
    let movable = layout.hosted[from].iter().copied().filter(|partition| layout.can_move(*partition, from, to));
    let mut partitions: Vec<usize> = movable.collect();
    partitions.shared_sort_by_key(|partition| layout.size(*partition));
    partitions.reverse();
    partitions
}
