//! The share group assignor. Every partition gets the same number of members, the lowest with which every member has a
//! partition. Members' partition counts differ by at most one, and members keep their partitions where possible.
//!
//! If the subscriptions differ, this holds for each topic and its subscribers.

use super::TopicPartition;
use crate::consumer::Partitions;
use kq_base::collections::CollectMap;
use kq_base::types::TopicId;
use std::collections::{BTreeMap, BTreeSet};

pub const ASSIGNOR_NAME: &str = "simple";

pub(super) struct Subscriber<'a> {
    /// The subscribed topics that have assignable partitions.
    pub topics: BTreeSet<TopicId>,
    pub previous: Option<&'a Partitions>,
}

/// Returns the assignment of each member, in order.
pub(super) fn assign(members: &[Subscriber<'_>], assignable: &Partitions) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    let partitions_of = |topic: TopicId| assignable.get(&topic).into_iter().flatten().map(move |index| (topic, *index));
    if members.iter().all(|member| member.topics.len() == assignable.len()) {
        let all: Vec<usize> = (0..members.len()).collect();
        spread(members, &all, assignable.keys().copied().flat_map(partitions_of).collect(), &mut targets);
        return targets;
    }
    for topic in assignable.keys() {
        let subscribers: Vec<usize> = (0..members.len()).filter(|at| members[*at].topics.contains(topic)).collect();
        spread(members, &subscribers, partitions_of(*topic).collect(), &mut targets);
    }
    targets
}

/// Spreads `partitions` over the members whose indexes are in `subscribers`.
fn spread(
    members: &[Subscriber<'_>],
    subscribers: &[usize],
    partitions: Vec<TopicPartition>,
    targets: &mut [Partitions],
) {
    if subscribers.is_empty() || partitions.is_empty() {
        return;
    }
    let sharing = subscribers.len().div_ceil(partitions.len());
    let total = sharing * partitions.len();
    // Every member gets `quota` partitions, and `extras` members get one more.
    let quota = total / subscribers.len();
    let mut extras = total % subscribers.len();
    let topics: BTreeSet<TopicId> = partitions.iter().map(|(topic, _)| *topic).collect();
    let mut vacancies: BTreeMap<TopicPartition, usize> = partitions.into_iter().map(|key| (key, sharing)).collect_map();
    // Ordered by the count from this call, then by the count from earlier topics, which evens out the extras.
    let mut by_load: BTreeSet<(usize, usize, usize)> = BTreeSet::new();
    for &member in subscribers {
        let earlier: usize = targets[member].values().map(BTreeSet::len).sum();
        let mut load = 0;
        for topic in &topics {
            for partition in members[member].previous.and_then(|previous| previous.get(topic)).into_iter().flatten() {
                let Some(vacant) = vacancies.get_mut(&(*topic, *partition)) else { continue };
                if *vacant > 0 && (load < quota || (load == quota && extras > 0)) {
                    extras -= usize::from(load == quota);
                    *vacant -= 1;
                    load += 1;
                    targets[member].entry(*topic).or_default().insert(*partition);
                }
            }
        }
        by_load.insert((load, earlier, member));
    }
    for ((topic, partition), vacant) in vacancies {
        for _ in 0..vacant {
            let lacks = |member: usize| targets[member].get(&topic).is_none_or(|held| !held.contains(&partition));
            let Some(&(load, earlier, member)) = by_load.iter().find(|(_, _, member)| lacks(*member)) else { break };
            by_load.remove(&(load, earlier, member));
            by_load.insert((load + 1, earlier, member));
            targets[member].entry(topic).or_default().insert(partition);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::Uuid;

    const T: TopicId = Uuid([1; 16]);
    const U: TopicId = Uuid([2; 16]);

    fn assign_one_topic(members: usize, partitions: i32, previous: &[Partitions]) -> Vec<Partitions> {
        let members: Vec<Subscriber<'_>> =
            (0..members).map(|at| Subscriber { topics: BTreeSet::from([T]), previous: previous.get(at) }).collect();
        assign(&members, &Partitions::from([(T, (0..partitions).collect())]))
    }

    #[test]
    fn assignments_are_complete_balanced_and_stable() {
        for partitions in 1..=9 {
            let mut previous = Vec::new();
            for members in (1..=12).chain([7, 2, 11, 1]) {
                let targets = assign_one_topic(members, partitions, &previous);
                let loads: BTreeSet<usize> = targets.iter().map(|target| target[&T].len()).collect();
                assert!(loads.last().unwrap() - loads.first().unwrap() <= 1, "{targets:?}");
                for partition in 0..partitions {
                    let sharing = targets.iter().filter(|target| target[&T].contains(&partition)).count();
                    assert_eq!(sharing, members.div_ceil(partitions as usize), "{targets:?}");
                }
                assert_eq!(assign_one_topic(members, partitions, &targets), targets);
                previous = targets;
            }
        }
    }

    #[test]
    fn only_the_partitions_of_a_new_member_move() {
        let before = assign_one_topic(3, 12, &[]);
        let after = assign_one_topic(4, 12, &before);
        for (old, new) in before.iter().zip(&after) {
            assert!(new[&T].is_subset(&old[&T]), "{before:?} {after:?}");
        }
    }

    #[test]
    fn members_get_only_their_topics() {
        let member = |topics: &[TopicId]| Subscriber { topics: topics.iter().copied().collect(), previous: None };
        let assignable = Partitions::from([(T, BTreeSet::from([0, 1])), (U, BTreeSet::from([0]))]);
        let expected = [
            Partitions::from([(T, BTreeSet::from([0]))]),
            Partitions::from([(T, BTreeSet::from([1])), (U, BTreeSet::from([0]))]),
            Partitions::new(),
        ];
        assert_eq!(assign(&[member(&[T]), member(&[T, U]), member(&[])], &assignable), expected);
    }
}
