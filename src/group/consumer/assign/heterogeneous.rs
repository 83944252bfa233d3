//! The uniform assignor for heterogeneous subscriptions. It balances until no member could take a partition from a
//! member that has at least two more.
//!
//! Members keep their current partitions, and unassigned partitions go to the least loaded subscriber. Then, topic by
//! topic, partitions move from the most loaded to the least loaded subscriber until no topic can be improved.

use super::{Subscriber, all, by_member, owners};
use crate::consumer::member::Partitions;
use kq_base::collections::SharedSort;
use kq_base::types::{Partition, TopicId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of balancing rounds over all topics. Every move improves the balance, so the loop terminates anyway;
/// the limit bounds the time of one assignment. Apache Kafka has the same limit.
const ROUNDS_MAX: usize = 16;

type Owners = BTreeMap<(TopicId, Partition), usize>;

pub(super) fn assign(members: &[Subscriber<'_>], counts: &BTreeMap<TopicId, i32>) -> Vec<Partitions> {
    let mut subscribers: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
    for (at, member) in members.iter().enumerate() {
        for topic in member.topics.iter() {
            subscribers.entry(*topic).or_default().push(at);
        }
    }
    let mut owners = owners(members, counts);
    let mut sizes = vec![0usize; members.len()];
    for at in owners.values() {
        sizes[*at] += 1;
    }

    // Topics with the most partitions per subscriber come first, because they are the most constrained.
    let mut order: Vec<(TopicId, &Vec<usize>)> = subscribers.iter().map(|(topic, of)| (*topic, of)).collect();
    let load =
        |topic: &TopicId, of: &[usize]| i64::from(counts.get(topic).copied().unwrap_or(0)) * 1000 / of.len() as i64;
    order.shared_sort_by_key(|(topic, of)| (Reverse(load(topic, of)), of.len(), *topic));

    for (topic, of) in &order {
        let mut least: BTreeSet<(usize, usize)> = of.iter().map(|at| (sizes[*at], *at)).collect();
        for partition in all([*topic].iter(), counts) {
            if owners.contains_key(&partition) {
                continue;
            }
            let Some((_, at)) = least.pop_first() else { break };
            owners.insert(partition, at);
            sizes[at] += 1;
            least.insert((sizes[at], at));
        }
    }
    for _ in 0..ROUNDS_MAX {
        let moved: usize = order.iter().map(|(topic, of)| balance(*topic, of, &mut sizes, &mut owners)).sum();
        if moved == 0 {
            break;
        }
    }
    by_member(members.len(), owners)
}

/// Moves partitions of one topic until no owner has two more than any subscriber. Returns the number of moves.
fn balance(topic: TopicId, subscribers: &[usize], sizes: &mut [usize], owners: &mut Owners) -> usize {
    let mut own: BTreeMap<usize, Vec<Partition>> = BTreeMap::new();
    for ((_, partition), at) in owners.range((topic, Partition::MIN)..=(topic, Partition::MAX)) {
        own.entry(*at).or_default().push(*partition);
    }
    let mut least: BTreeSet<(usize, usize)> = subscribers.iter().map(|at| (sizes[*at], *at)).collect();
    let mut donors: BTreeSet<(usize, usize)> = own.keys().map(|at| (sizes[*at], *at)).collect();
    let mut moved = 0;
    while let (Some(&(small, to)), Some(&(large, from))) = (least.first(), donors.last()) {
        if large <= small + 1 {
            break;
        }
        let Some(partition) = own.get_mut(&from).and_then(Vec::pop) else {
            donors.pop_last();
            continue;
        };
        owners.insert((topic, partition), to);
        own.entry(to).or_default().push(partition);
        for (at, change) in [(from, -1isize), (to, 1)] {
            let old_size = sizes[at];
            sizes[at] = old_size.saturating_add_signed(change);
            least.remove(&(old_size, at));
            least.insert((sizes[at], at));
            donors.remove(&(old_size, at));
            donors.insert((sizes[at], at));
        }
        moved += 1;
    }
    moved
}
