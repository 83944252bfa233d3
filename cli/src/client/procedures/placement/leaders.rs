//! Evens out the preferred leaders.
//!
//! Reordering replicas copies nothing, and is enough if the replica counts are even and all partitions have the same
//! replication factor. Otherwise a broker may have to lead too many partitions, such as those with a single replica.
//! Then a leader's replica moves, and a follower moves in return to keep the replica counts even.

use super::flow::{Flow, Unit, batch_size};
use super::layout::{Layout, Search};
use kq_base::collections::SharedSort;

pub(crate) fn balance(layout: &mut Layout<'_>) {
    let mut leaders = Flow::new(layout, Unit::Leader);
    leaders.even_out(layout);
    while !is_even(layout) && (swap_directly(layout, &mut leaders) || swap_indirectly(layout, &mut leaders)) {
        leaders.even_out(layout);
    }
}

/// Evens out the leaders as far as reordering can. Among brokers that differ by one leader, the one with the fewest
/// `others`, its leaders outside the layout, gets the extra one.
pub(crate) fn reorder(layout: &mut Layout<'_>, others: &[i64]) {
    Flow::new(layout, Unit::Leader).even_out(layout);
    let mut changed = true;
    while std::mem::take(&mut changed) {
        for partition in 0..layout.partitions.len() {
            let from = layout.replicas(partition)[0];
            let is_better = |to: &usize| layout.leaders[*to] < layout.leaders[from] && others[*to] < others[from];
            let best = layout.replicas(partition).iter().copied().filter(is_better).min_by_key(|to| others[*to]);
            if let Some(to) = best {
                layout.transfer(partition, from, to);
                changed = true;
            }
        }
    }
}

fn is_even(layout: &Layout<'_>) -> bool {
    let share = layout.leader_share();
    layout.leaders[..layout.brokers].iter().all(|count| (share..=share + 1).contains(count))
}

/// Makes a batch of swaps from a broker with many leaders to one with few. Only racks can prevent this.
fn swap_directly(layout: &mut Layout<'_>, leaders: &mut Flow) -> bool {
    let mut ascending: Vec<usize> = (0..layout.brokers).collect();
    ascending.shared_sort_by_key(|broker| layout.leaders[*broker]);
    for &from in ascending.iter().rev() {
        for &to in &ascending {
            if layout.leaders[from] - layout.leaders[to] < 2 {
                break;
            }
            let size = batch_size(layout.leaders[from], layout.leaders[to], layout.leader_share());
            let mut swapped = 0;
            while swapped < size && swap(layout, leaders, from, to) {
                swapped += 1;
            }
            if swapped > 0 {
                return true;
            }
        }
    }
    false
}

/// Makes one swap between brokers that can, by reordering, take a leader from a broker with many and give one to a
/// broker with few.
fn swap_indirectly(layout: &mut Layout<'_>, leaders: &mut Flow) -> bool {
    let mut most = layout.leaders[..layout.brokers].to_vec();
    let mut fewest = most.clone();
    for (from, low) in fewest.iter_mut().enumerate() {
        for to in leaders.destinations(from) {
            most[to] = most[to].max(layout.leaders[from]);
            *low = layout.leaders[to].min(*low);
        }
    }
    for (from, high) in most.into_iter().enumerate() {
        for (to, low) in fewest.iter().copied().enumerate() {
            if high - low >= 2 && swap(layout, leaders, from, to) {
                return true;
            }
        }
    }
    false
}

/// Moves a leader's replica to `to`, and a follower back unless `from` has a replica to spare.
fn swap(layout: &mut Layout<'_>, leaders: &mut Flow, from: usize, to: usize) -> bool {
    let Some(led) = cheapest_move(layout, from, to, |partition| layout.leads(partition, from)) else { return false };
    if layout.load(from) <= layout.load(to) {
        let Some(followed) = cheapest_move(layout, to, from, |partition| !layout.leads(partition, to)) else {
            return false;
        };
        leaders.transfer(layout, followed, to, from);
    }
    leaders.transfer(layout, led, from, to);
    true
}

fn cheapest_move(layout: &Layout<'_>, from: usize, to: usize, qualifies: impl Fn(usize) -> bool) -> Option<usize> {
    let rank = |partition: usize| {
        (qualifies(partition) && layout.can_move(partition, from, to)).then(|| {
            (layout.cost(partition, from, to), layout.topic_delta(partition, from, to), layout.size(partition))
        })
    };
    layout.best(from, Search::UntilFound, rank).map(|(_, partition)| partition)
}
