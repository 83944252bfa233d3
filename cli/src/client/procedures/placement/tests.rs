//! Checks the planner's guarantees on generated clusters, and compares it with an exhaustive search on small ones.

use super::layout::Layout;
use super::{Assignments, CandidateBroker, Sizes, balance, balance_replicas, drain, spread};
use crate::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

const GIB: u64 = 1 << 30;

/// The kind of cluster to generate.
#[derive(Clone, Copy, Debug)]
struct Shape {
    racks: bool,
    mixed_factors: bool,
    sizes: bool,
    /// The most brokers, topics, and partitions of a topic.
    limits: (usize, usize, usize),
}

/// The planner's input. The brokers' ids count from 0, and any other id is drained.
#[derive(Clone, Debug)]
struct Case {
    current: Assignments,
    sizes: Sizes,
    brokers: Vec<CandidateBroker>,
}

fn broker(id: usize, rack: Option<usize>) -> CandidateBroker {
    CandidateBroker { id: id as i32, rack: rack.map(|rack| format!("rack{rack}")) }
}

impl Case {
    /// Generates a skewed cluster, usually with both empty and drained brokers.
    fn generate(seed: u64, shape: Shape) -> Case {
        let mut rng = Rng::new(seed);
        let (brokers_max, topics_max, partitions_max) = shape.limits;
        let count = 2 + rng.below(brokers_max - 1);
        let drained = rng.below(3);
        let used = 1 + rng.below(count);
        let brokers = (0..count).map(|id| broker(id, shape.racks.then(|| rng.below(3)))).collect();
        let pool: Vec<i32> = (0..used).chain(100..100 + drained).map(|id| id as i32).collect();
        let factor_max = pool.len().min(count).min(4);
        let mut factor = 1 + rng.below(factor_max);
        let mut case = Case { current: Assignments::new(), sizes: Sizes::new(), brokers };
        for topic in 0..1 + rng.below(topics_max) {
            if shape.mixed_factors {
                factor = 1 + rng.below(factor_max);
            }
            let scale = if shape.sizes { rng.below(4) } else { 0 };
            let width = factor + rng.below(pool.len() - factor + 1);
            let start = rng.below(pool.len());
            for index in 0..1 + rng.below(partitions_max) {
                let mut free: Vec<i32> = pool.iter().copied().cycle().skip(start).take(width).collect();
                let replicas = (0..factor).map(|taken| free.remove(rng.below(width - taken))).collect();
                let name = (format!("t{topic}"), index as i32);
                case.sizes.insert(name.clone(), ((scale * scale * (1 + rng.below(100))) as u64) << 24);
                case.current.insert(name, replicas);
            }
        }
        case
    }

    /// Places topics, given as partition count and replication factor, round-robin on the first `used` brokers.
    fn round_robin(topics: &[(i32, usize)], used: usize, brokers: usize) -> Case {
        let mut current = Assignments::new();
        for (topic, (partitions, factor)) in topics.iter().enumerate() {
            for index in 0..*partitions {
                let first = current.len();
                let replicas = (first..first + factor).map(|at| (at % used) as i32).collect();
                current.insert((format!("t{topic:04}"), index), replicas);
            }
        }
        Case { current, sizes: Sizes::new(), brokers: (0..brokers).map(|id| broker(id, None)).collect() }
    }

    /// Makes a topic for each pair of replicas and size in bytes.
    fn of(partitions: &[(&[i32], u64)], racks: &[Option<usize>]) -> Case {
        let names = || (0..partitions.len()).map(|topic| (format!("t{topic:02}"), 0));
        Case {
            current: names().zip(partitions.iter().map(|partition| partition.0.to_vec())).collect(),
            sizes: names().zip(partitions.iter().map(|partition| partition.1)).collect(),
            brokers: racks.iter().enumerate().map(|(id, rack)| broker(id, *rack)).collect(),
        }
    }

    fn plan(&self) -> Assignments {
        balance(&self.current, &self.sizes, &self.brokers)
    }

    fn with(&self, changes: Assignments) -> Case {
        let mut after = self.clone();
        after.current.extend(changes);
        after
    }

    fn balanced(&self) -> Case {
        self.with(self.plan())
    }

    fn spread(&self) -> Case {
        self.with(spread(&self.current, &self.brokers).unwrap())
    }

    /// Returns the new replicas of the partitions on broker 0, or the topics that cannot leave it.
    fn drain_first(&self) -> Result<Vec<Vec<i32>>, Vec<String>> {
        match drain(&self.current, 0, &self.brokers) {
            Ok(plan) => Ok(plan.into_values().collect()),
            Err(stuck) => Err(stuck.into_iter().map(|partition| partition.0).collect()),
        }
    }

    /// Sums a weight of each replica, given its topic, size and position, for each broker.
    fn totals(&self, weight: impl Fn(&str, u64, usize) -> u64) -> Vec<u64> {
        let mut totals = vec![0; self.brokers.len()];
        for (name, replicas) in &self.current {
            let size = self.sizes.get(name).copied().unwrap_or(0);
            for (position, id) in replicas.iter().enumerate() {
                if let Some(total) = totals.get_mut(*id as usize) {
                    *total += weight(&name.0, size, position);
                }
            }
        }
        totals
    }

    fn replicas(&self) -> Vec<u64> {
        self.totals(|_, _, _| 1)
    }

    fn leaders(&self) -> Vec<u64> {
        self.totals(|_, _, position| u64::from(position == 0))
    }

    fn bytes(&self) -> Vec<u64> {
        self.totals(|_, size, _| size)
    }

    fn moves_to(&self, after: &Case) -> usize {
        let pairs = self.current.values().zip(after.current.values());
        pairs.map(|(old, new)| new.iter().filter(|id| !old.contains(id)).count()).sum()
    }

    /// The replicas that brokers lack for an even share, if the fullest brokers get the larger shares.
    fn moves_lower_bound(&self) -> usize {
        let total: usize = self.current.values().map(Vec::len).sum();
        let mut loads = self.replicas();
        loads.sort_unstable();
        let share = |rank: usize| total / loads.len() + usize::from(rank < total % loads.len());
        loads.iter().rev().enumerate().map(|(rank, load)| share(rank).saturating_sub(*load as usize)).sum()
    }

    /// Whether these brokers are distinct, are not drained, and span as many racks as possible.
    fn is_valid(&self, replicas: &[i32]) -> bool {
        let rack = |broker: &CandidateBroker| broker.rack.clone().unwrap_or_default();
        let chosen: Vec<&CandidateBroker> = self.brokers.iter().filter(|one| replicas.contains(&one.id)).collect();
        let all: BTreeSet<String> = self.brokers.iter().map(rack).collect();
        let spanned: BTreeSet<String> = chosen.iter().copied().map(rack).collect();
        chosen.len() == replicas.len() && spanned.len() == all.len().min(replicas.len())
    }

    /// Tries every valid assignment. Returns the lowest sum of squared replica counts, and the fewest moves for it.
    fn optimum(&self) -> (u64, usize) {
        let count = self.brokers.len();
        let subset = |mask: u32| (0..count as i32).filter(|id| (mask >> id) & 1 == 1).collect::<Vec<i32>>();
        let valid: Vec<Vec<i32>> = (1..1_u32 << count).map(subset).filter(|ids| self.is_valid(ids)).collect();
        let mut fewest: BTreeMap<Vec<u64>, usize> = BTreeMap::from([(vec![0; count], 0)]);
        for old in self.current.values() {
            for (loads, moves) in std::mem::take(&mut fewest) {
                for new in valid.iter().filter(|new| new.len() == old.len()) {
                    let mut loads = loads.clone();
                    for id in new {
                        loads[*id as usize] += 1;
                    }
                    let moves = moves + new.iter().filter(|id| !old.contains(id)).count();
                    let known = fewest.entry(loads).or_insert(moves);
                    *known = moves.min(*known);
                }
            }
        }
        fewest.iter().map(|(loads, moves)| (squares(loads), *moves)).min().unwrap()
    }
}

fn squares(counts: &[u64]) -> u64 {
    counts.iter().map(|count| count * count).sum()
}

fn range(counts: &[u64]) -> u64 {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

#[test]
fn generated_clusters_end_valid_even_and_stable() {
    for seed in 0..800 {
        let shape =
            Shape { racks: seed & 1 != 0, mixed_factors: seed & 2 != 0, sizes: seed & 4 != 0, limits: (7, 5, 12) };
        let before = Case::generate(seed, shape);
        let after = before.balanced();
        for (old, new) in before.current.values().zip(after.current.values()) {
            assert!(new.len() == old.len() && after.is_valid(new), "seed {seed}: {old:?} became {new:?}");
        }
        assert_eq!(after.plan(), Assignments::new(), "seed {seed}: the second plan is not empty");
        if !shape.racks {
            assert!(range(&after.replicas()) <= 1, "seed {seed}: replicas {:?}", after.replicas());
            assert!(before.moves_to(&after) >= before.moves_lower_bound(), "seed {seed}");
        }
        assert!(range(&after.leaders()) <= 1, "seed {seed}: leaders {:?}", after.leaders());
    }
}

#[test]
fn replica_counts_and_moves_match_an_exhaustive_search() {
    for seed in 0..400 {
        let shape = Shape { racks: seed & 1 != 0, mixed_factors: seed & 2 != 0, sizes: false, limits: (5, 3, 3) };
        let before = Case::generate(seed, shape);
        let optimum = before.optimum();
        let mut layout = Layout::new(&before.current, &before.sizes, &before.brokers);
        balance_replicas(&mut layout);
        let evened = before.with(layout.changes());
        assert_eq!((squares(&evened.replicas()), before.moves_to(&evened)), optimum, "seed {seed}");
        let after = before.balanced();
        assert_eq!(squares(&after.replicas()), optimum.0, "seed {seed}");
        if !shape.mixed_factors {
            assert_eq!(before.moves_to(&after), optimum.1, "seed {seed}: balancing the leaders copied a replica");
        }
    }
}

#[test]
fn new_brokers_get_their_share_of_every_topic() {
    for brokers in [4, 6] {
        let before = Case::round_robin(&[(120, 1), (12, 1), (12, 3), (24, 2)], 3, brokers);
        let after = before.balanced();
        assert_eq!(before.moves_to(&after), before.moves_lower_bound());
        for topic in ["t0000", "t0001", "t0002", "t0003"] {
            let replicas = after.totals(|name, _, _| u64::from(name == topic));
            assert_eq!(range(&replicas), 0, "{topic}: {replicas:?}");
        }
    }
}

#[test]
fn leaders_are_evened_through_other_brokers_without_copying() {
    // Broker 0 shares no partition with broker 2, which leads nothing.
    let partitions: [(&[i32], u64); 4] = [(&[0, 1], 0), (&[0, 3], 0), (&[1, 2], 0), (&[3, 2], 0)];
    let before = Case::of(&partitions, &[None; 4]);
    let after = before.balanced();
    assert_eq!((after.leaders(), before.moves_to(&after)), (vec![1; 4], 0));
}

#[test]
fn single_replica_partitions_move_to_even_out_leaders() {
    let single: &[i32] = &[0];
    let pair: &[i32] = &[1, 2];
    let before = Case::of(&[[(single, 0); 3], [(pair, 0); 3]].concat(), &[None; 3]);
    let after = before.balanced();
    assert_eq!((after.replicas(), after.leaders(), before.moves_to(&after)), (vec![3; 3], vec![2; 3], 2));
}

#[test]
fn leaders_are_evened_when_racks_prevent_a_direct_swap() {
    for seed in [259, 400, 576] {
        let shape = Shape { racks: true, mixed_factors: true, sizes: false, limits: (7, 5, 12) };
        let after = Case::generate(seed, shape).balanced();
        assert!(range(&after.replicas()) <= 1 && range(&after.leaders()) <= 1, "seed {seed}: {after:?}");
    }
}

#[test]
fn racks_take_priority_over_even_counts() {
    let pair: &[i32] = &[0, 1];
    let after = Case::of(&[(pair, 0); 6], &[Some(0), Some(0), Some(1)]).balanced();
    assert_eq!((after.replicas(), after.leaders()), (vec![3, 3, 6], vec![2; 3]));
}

#[test]
fn brokers_without_a_rack_share_one() {
    let after = Case::of(&[(&[0, 1], 0)], &[None, None, Some(0)]).balanced();
    assert_eq!(after.replicas()[2], 1);
}

#[test]
fn the_choice_of_replicas_evens_out_bytes() {
    let first: &[i32] = &[0];
    // These sizes are too small for a swap.
    let before = Case::of(&[10, 20, 30, 40, 50, 70].map(|size| (first, size)), &[None; 2]);
    let after = before.balanced();
    assert_eq!((after.bytes(), before.moves_to(&after)), (vec![110; 2], 3));
}

#[test]
fn replicas_are_swapped_only_if_it_is_worth_copying() {
    let moves = |sizes: [u64; 4]| {
        let first: &[i32] = &[0];
        let second: &[i32] = &[1];
        let partitions: Vec<(&[i32], u64)> = [first, first, second, second].into_iter().zip(sizes).collect();
        let before = Case::of(&partitions, &[None; 2]);
        before.moves_to(&before.balanced())
    };
    assert_eq!(moves([10 * GIB, 10 * GIB, GIB, GIB]), 2);
    assert_eq!(moves([100 * GIB, 10 * GIB, 95 * GIB, GIB]), 0, "within the tolerance");
    assert_eq!(moves([1 << 20, 1 << 20, 0, 0]), 0, "too few bytes to matter");
    assert_eq!(moves([100 * GIB, 0, 0, 0]), 0, "a swap would only move the imbalance");
    assert_eq!(moves([100 * GIB, 100 * GIB, 99 * GIB, 0]), 0, "a swap would copy much and gain little");
}

#[test]
fn a_cluster_without_partitions_needs_no_plan() {
    assert!(Case::of(&[], &[None; 3]).plan().is_empty());
    assert!(Case::of(&[], &[]).plan().is_empty());
}

#[test]
fn a_hundred_thousand_partitions_are_balanced_with_the_fewest_moves() {
    let mut before = Case::round_robin(&[(100, 3); 1_000], 9, 10);
    let mut rng = Rng::new(1);
    before.sizes = before.current.keys().map(|name| (name.clone(), (rng.below(1_000) as u64) << 20)).collect();
    let after = before.balanced();
    assert_eq!((after.replicas(), after.leaders()), (vec![30_000; 10], vec![10_000; 10]));
    assert_eq!(before.moves_to(&after), before.moves_lower_bound());
    let bytes = after.bytes();
    assert!(range(&bytes) < bytes[0] / 20, "{bytes:?}");
}

#[test]
fn a_broker_is_drained_in_place() {
    let case = Case::of(&[(&[0, 1], 0), (&[2, 0], 0), (&[1, 2], 0), (&[0, 2], 0)], &[None; 4]);
    assert_eq!(case.drain_first(), Ok(vec![vec![3, 1], vec![2, 3], vec![1, 2]]));
    let racks = [Some(0), Some(1), Some(1), Some(0)];
    assert_eq!(Case::of(&[(&[0, 1], 0)], &racks).drain_first(), Ok(vec![vec![3, 1]]));
    let with_offline_broker = Case::of(&[(&[9, 0], 0), (&[9], 0)], &[None; 2]);
    assert_eq!(with_offline_broker.drain_first(), Ok(vec![vec![9, 1]]));
    assert_eq!(Case::of(&[(&[0, 1, 2], 0), (&[0, 1], 0)], &[None; 3]).drain_first(), Err(vec!["t00".to_owned()]));
}

#[test]
fn generated_topics_are_spread_evenly_with_the_fewest_moves() {
    for seed in 0..400 {
        let shape = Shape { racks: seed & 1 != 0, mixed_factors: false, sizes: false, limits: (5, 1, 6) };
        let before = Case::generate(seed, shape);
        let after = before.spread();
        let factors = |case: &Case| case.current.values().map(|ids| ids.len() as u64).sum::<u64>();
        assert_eq!(after.replicas().iter().sum::<u64>(), factors(&before), "seed {seed}: a drained broker is used");
        assert_eq!(after.spread().current, after.current, "seed {seed}: the second plan is not empty");
        if !shape.racks {
            assert_eq!((squares(&after.replicas()), before.moves_to(&after)), before.optimum(), "seed {seed}");
            assert!(range(&after.leaders()) <= 1, "seed {seed}: leaders {:?}", after.leaders());
        }
    }
}

#[test]
fn spreading_gives_only_moved_replicas_a_better_rack() {
    let before = Case::of(&[(&[0, 1], 0), (&[8, 9], 0)], &[Some(0), Some(0), Some(1), Some(1)]);
    let plan: Vec<Vec<i32>> = before.spread().current.into_values().collect();
    assert!(plan[0] == [0, 1] && before.is_valid(&plan[1]), "{plan:?}");
}

#[test]
fn small_topics_are_not_all_spread_to_the_first_broker() {
    let single: &[i32] = &[9];
    let triple: &[i32] = &[7, 8, 9];
    assert_eq!(Case::of(&[(single, 0); 6], &[None; 3]).spread().replicas(), [2; 3]);
    assert_eq!(Case::of(&[(triple, 0); 6], &[None; 3]).spread().leaders(), [2; 3]);
    let too_few = Case::of(&[(single, 0), (triple, 0)], &[None; 2]);
    assert_eq!(spread(&too_few.current, &too_few.brokers), Err(("t01".to_owned(), 3)));
}

#[test]
fn a_topic_of_a_hundred_thousand_partitions_is_spread_with_the_fewest_moves() {
    let before = Case::round_robin(&[(100_000, 2)], 3, 4);
    let after = before.spread();
    assert_eq!((after.replicas(), after.leaders()), (vec![50_000; 4], vec![25_000; 4]));
    assert_eq!(before.moves_to(&after), 50_000);
}
