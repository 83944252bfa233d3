//! Property tests and examples for the assignors.

use super::{Assignor, Subscriber};
use crate::consumer::member::Partitions;
use kq_base::types::{TopicId, Uuid};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

fn topic(at: usize) -> TopicId {
    Uuid([at as u8 + 1; 16])
}

#[derive(Clone, Debug)]
struct Group {
    counts: Vec<i32>,
    /// Each member's subscribed topics and current partitions.
    members: Vec<(BTreeSet<usize>, Partitions)>,
    statics: bool,
}

impl Group {
    fn run(&self, assignor: Assignor) -> Vec<Partitions> {
        let ids: Vec<String> = (0..self.members.len()).map(|at| format!("m{at:02}")).collect();
        let counts: BTreeMap<TopicId, i32> = self.counts.iter().enumerate().map(|(at, n)| (topic(at), *n)).collect();
        let members: Vec<Subscriber<'_>> = self
            .members
            .iter()
            .zip(&ids)
            .map(|((topics, current), id)| Subscriber {
                id,
                instance_id: self.statics.then_some(id.as_str()),
                topics: Rc::new(topics.iter().map(|at| topic(*at)).collect()),
                current,
            })
            .collect();
        assignor.assign(&members, &counts)
    }

    fn with(&self, targets: Vec<Partitions>) -> Group {
        let members = self.members.iter().zip(targets).map(|((topics, _), target)| (topics.clone(), target)).collect();
        Group { members, ..self.clone() }
    }

    fn wanted(&self, at: usize) -> bool {
        self.members.iter().any(|(topics, _)| topics.contains(&at))
    }
}

fn size(partitions: &Partitions) -> usize {
    partitions.values().map(BTreeSet::len).sum()
}

/// Counts the partitions in `targets` that their members do not have yet.
fn moves(group: &Group, targets: &[Partitions]) -> usize {
    let new = |(current, target): (&Partitions, &Partitions)| -> usize {
        target
            .iter()
            .map(|(topic, of)| of.iter().filter(|p| !current.get(topic).is_some_and(|h| h.contains(p))).count())
            .sum()
    };
    group.members.iter().map(|(_, current)| current).zip(targets).map(new).sum()
}

fn every_partition_has_one_subscribed_owner(group: &Group, targets: &[Partitions]) {
    let mut seen = BTreeSet::new();
    for ((topics, _), target) in group.members.iter().zip(targets) {
        for (id, partitions) in target {
            let at = usize::from(id.0[0]) - 1;
            assert!(topics.contains(&at), "a member was assigned {id} without subscribing to it");
            assert!(!partitions.is_empty(), "an empty set is written for {id}");
            for partition in partitions {
                assert!(*partition >= 0 && *partition < group.counts[at], "{id}-{partition} does not exist");
                assert!(seen.insert((at, *partition)), "{id}-{partition} has two owners");
            }
        }
    }
    let wanted: i32 = (0..group.counts.len()).filter(|at| group.wanted(*at)).map(|at| group.counts[at]).sum();
    assert_eq!(seen.len() as i32, wanted, "partitions without an owner");
}

/// No subscriber of a partition's topic has at least two partitions fewer than its owner.
fn nothing_can_be_improved(group: &Group, targets: &[Partitions]) {
    for (from, target) in targets.iter().enumerate() {
        for id in target.keys() {
            let at = usize::from(id.0[0]) - 1;
            for (to, (topics, _)) in group.members.iter().enumerate().filter(|(_, (topics, _))| topics.contains(&at)) {
                let large = size(&targets[from]);
                let small = size(&targets[to]);
                assert!(
                    large <= small + 1,
                    "m{from} has {large}, m{to} has {small}, both subscribe to {id}: {topics:?}"
                );
            }
        }
    }
}

fn current(topics: usize) -> impl Strategy<Value = Partitions> {
    let partitions = prop::collection::btree_set(0..12i32, 0..6);
    prop::collection::btree_map((0..topics + 1).prop_map(topic), partitions, 0..4)
}

fn group(homogeneous: bool) -> impl Strategy<Value = Group> {
    (1..5usize).prop_flat_map(move |topics| {
        let wants = prop::collection::btree_set(0..topics, 0..=topics);
        let member = (wants, current(topics));
        (prop::collection::vec(0..12i32, topics), prop::collection::vec(member, 1..14), any::<bool>()).prop_map(
            move |(counts, mut members, statics)| {
                if homogeneous {
                    let first = members[0].0.clone();
                    members.iter_mut().for_each(|(topics, _)| topics.clone_from(&first));
                }
                Group { counts, members, statics }
            },
        )
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn uniform_sizes_differ_by_at_most_one(group in group(true)) {
        let targets = group.run(Assignor::Uniform);
        every_partition_has_one_subscribed_owner(&group, &targets);
        let sizes: Vec<usize> = targets.iter().map(size).collect();
        let least = sizes.iter().min();
        let most = sizes.iter().max();
        prop_assert!(most.unwrap() - least.unwrap() <= 1, "{:?}", sizes);
    }

    #[test]
    fn uniform_over_different_topics_cannot_be_improved(group in group(false)) {
        let targets = group.run(Assignor::Uniform);
        every_partition_has_one_subscribed_owner(&group, &targets);
        nothing_can_be_improved(&group, &targets);
    }

    #[test]
    fn uniform_moves_nothing_the_second_time(group in group(false)) {
        let targets = group.run(Assignor::Uniform);
        let reassigned = group.with(targets.clone());
        prop_assert_eq!(reassigned.run(Assignor::Uniform), targets);
    }

    /// Only the partitions assigned to the new member move.
    #[test]
    fn uniform_moves_only_the_new_members_share(group in group(true)) {
        let mut more = group.with(group.run(Assignor::Uniform));
        more.members.push((more.members[0].0.clone(), Partitions::new()));
        let targets = more.run(Assignor::Uniform);
        every_partition_has_one_subscribed_owner(&more, &targets);
        prop_assert_eq!(moves(&more, &targets), size(targets.last().unwrap()));
    }

    /// Only the partitions of the departed member move.
    #[test]
    fn uniform_moves_only_the_partitions_of_a_leaving_member(group in group(true)) {
        let mut less = group.with(group.run(Assignor::Uniform));
        let Some((_, left)) = less.members.pop() else { return Ok(()) };
        if less.members.is_empty() {
            return Ok(());
        }
        let targets = less.run(Assignor::Uniform);
        every_partition_has_one_subscribed_owner(&less, &targets);
        prop_assert_eq!(moves(&less, &targets), size(&left));
    }

    #[test]
    fn range_assigns_contiguous_balanced_ranges_per_topic(group in group(false)) {
        let targets = group.run(Assignor::Range);
        every_partition_has_one_subscribed_owner(&group, &targets);
        for (at, count) in group.counts.iter().enumerate() {
            let subscribers: Vec<usize> =
                (0..group.members.len()).filter(|member| group.members[*member].0.contains(&at)).collect();
            for member in &subscribers {
                let of = targets[*member].get(&topic(at)).cloned().unwrap_or_default();
                let least = *count as usize / subscribers.len();
                prop_assert!((least..=least + 1).contains(&of.len()));
                if let (Some(first), Some(last)) = (of.first(), of.last()) {
                    prop_assert_eq!((last - first + 1) as usize, of.len(), "not a contiguous range");
                }
            }
        }
    }
}

fn show(targets: &[Partitions]) -> String {
    let member = |target: &Partitions| {
        let of = |(id, partitions): (&TopicId, &BTreeSet<i32>)| format!("t{}{partitions:?}", id.0[0] - 1);
        target.iter().map(of).collect::<Vec<_>>().join(" ")
    };
    targets.iter().map(member).collect::<Vec<_>>().join(" | ")
}

#[test]
fn range_keeps_topics_together_and_uniform_does_not() {
    let both: BTreeSet<usize> = [0, 1].into();
    let members = vec![(both.clone(), Partitions::new()), (both, Partitions::new())];
    let group = Group { counts: vec![3, 3], members, statics: false };
    assert_eq!(show(&group.run(Assignor::Range)), "t0{0, 1} t1{0, 1} | t0{2} t1{2}");
    assert_eq!(show(&group.run(Assignor::Uniform)), "t0{0, 1, 2} | t1{0, 1, 2}");
}

#[test]
fn assignors_accept_empty_input() {
    let no_partitions = Group { counts: vec![0], members: vec![([0].into(), Partitions::new()); 2], statics: true };
    for assignor in [Assignor::Uniform, Assignor::Range] {
        assert_eq!(no_partitions.run(assignor), vec![Partitions::new(); 2]);
        assert!(assignor.assign(&[], &BTreeMap::new()).is_empty());
        assert_eq!(Assignor::from_name(assignor.name()), Some(assignor));
    }
    assert_eq!(Assignor::from_name("sticky"), None);
}
