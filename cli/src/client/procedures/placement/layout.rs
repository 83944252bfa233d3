//! The assignment that the planner works on, with running totals for each broker.
//!
//! Brokers and partitions are identified by index. The drained brokers come last.

use super::{Assignments, CandidateBroker, Disk, Sizes};
use crate::connection::TopicPartition;
use kq_base::collections::{CollectMap, CollectSet};
use kq_config::DiskLimit;
use kq_placement::{Fit, Space, Usage};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// Minimum number of replicas that one search compares.
const SAMPLE_REPLICAS_MIN: usize = 32;
/// The sample size times the number of replicas. Small clusters are searched completely, and large ones quickly.
const SAMPLE_BUDGET_REPLICAS: usize = 1_000_000;
/// Larger sizes are truncated, so that products of sizes cannot overflow.
const SIZE_BYTES_MAX: u64 = 1 << 50;
/// 2^64 divided by the golden ratio. Its multiples are spread evenly over all 64-bit values.
const FIBONACCI_HASH: u64 = 0x9e37_79b9_7f4a_7c15;
/// The weight of the largest broker.
pub(crate) const WEIGHT_UNIT: i128 = 1024;

pub(crate) struct Partition<'a> {
    pub name: &'a TopicPartition,
    pub topic: usize,
    /// Size of one replica, in bytes.
    pub size: i128,
    pub original: Vec<usize>,
    /// Preferred leader first.
    pub replicas: Vec<usize>,
}

/// When a search of a broker's replicas ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Search {
    /// After one sample.
    Sample,
    /// After one sample, or at the first match beyond it.
    UntilFound,
}

pub(crate) struct Layout<'a> {
    /// Number of brokers that are not drained.
    pub brokers: usize,
    pub rack_count: usize,
    pub replica_count: usize,
    /// Number of replicas that one search compares.
    pub sample: usize,
    /// In pseudo-random order, so that consecutive partitions are a fair sample of the topics.
    pub partitions: Vec<Partition<'a>>,
    /// The partitions on each broker.
    pub hosted: Vec<BTreeSet<usize>>,
    pub leaders: Vec<i64>,
    pub bytes: Vec<i128>,
    /// The relative capacity of each broker that is not drained.
    pub weights: Vec<i128>,
    /// Each broker's disk, without the replicas in `bytes`.
    pub disks: Vec<Option<Disk>>,
    pub limit: DiskLimit,
    pub cordoned: Vec<bool>,
    ids: Vec<i32>,
    /// Each broker's rack, as the index of the rack's first broker. That of a drained broker is unknown.
    racks: Vec<usize>,
    /// Number of single-replica partitions on each broker.
    unreplicated: Vec<i64>,
    /// Replica and leader counts by topic and broker; see [`Layout::cell`].
    topic_replicas: Vec<i32>,
    topic_leaders: Vec<i32>,
    /// The partition at which the next search of each broker starts.
    cursors: Vec<Cell<usize>>,
}

impl<'a> Layout<'a> {
    pub(crate) fn new(current: &'a Assignments, sizes: &Sizes, brokers: &[CandidateBroker]) -> Self {
        let mut ids: Vec<i32> = brokers.iter().map(|broker| broker.id).collect();
        let mut racks = Vec::new();
        for (index, broker) in brokers.iter().enumerate() {
            let first = brokers.iter().position(|other| other.rack == broker.rack);
            racks.push(first.unwrap_or(index));
        }
        let rack_count = racks.iter().collect_set().len();
        let mut indexes: BTreeMap<i32, usize> = ids.iter().copied().zip(0..).collect_map();
        let mut topics: BTreeMap<&str, usize> = BTreeMap::new();
        let mut shuffled = Vec::new();
        for (position, (name, replica_ids)) in current.iter().filter(|entry| !entry.1.is_empty()).enumerate() {
            let mut replicas = Vec::new();
            for id in replica_ids {
                replicas.push(*indexes.entry(*id).or_insert_with(|| {
                    racks.push(ids.len());
                    ids.push(*id);
                    ids.len() - 1
                }));
            }
            let next_topic = topics.len();
            let topic = *topics.entry(name.0.as_str()).or_insert(next_topic);
            let size = i128::from(sizes.get(name).copied().unwrap_or(0).min(SIZE_BYTES_MAX));
            let partition = Partition { name, topic, size, original: replicas.clone(), replicas };
            shuffled.push(((position as u64).wrapping_mul(FIBONACCI_HASH), partition));
        }
        shuffled.sort_unstable_by_key(|entry| entry.0);
        let replica_count: usize = current.values().map(Vec::len).sum();
        let all = ids.len();
        let mut layout = Layout {
            brokers: brokers.len(),
            rack_count,
            replica_count,
            sample: (SAMPLE_BUDGET_REPLICAS / replica_count.max(1)).max(SAMPLE_REPLICAS_MIN),
            partitions: shuffled.into_iter().map(|entry| entry.1).collect(),
            hosted: vec![BTreeSet::new(); all],
            leaders: vec![0; all],
            bytes: vec![0; all],
            weights: vec![WEIGHT_UNIT; brokers.len()],
            disks: vec![None; all],
            limit: DiskLimit::default(),
            cordoned: vec![false; all],
            ids,
            racks,
            unreplicated: vec![0; all],
            topic_replicas: vec![0; topics.len() * all],
            topic_leaders: vec![0; topics.len() * all],
            cursors: vec![Cell::new(0); all],
        };
        for (index, partition) in layout.partitions.iter().enumerate() {
            for broker in &partition.replicas {
                layout.hosted[*broker].insert(index);
            }
        }
        for partition in 0..layout.partitions.len() {
            layout.count(partition, 1);
        }
        layout
    }

    /// Returns the partitions that have a new replica or a new preferred leader.
    pub(crate) fn changes(&self) -> Assignments {
        let mut changes = Assignments::new();
        for Partition { name, original, replicas, .. } in &self.partitions {
            if replicas[0] != original[0] || replicas.iter().any(|broker| !original.contains(broker)) {
                changes.insert((name.0.clone(), name.1), replicas.iter().map(|broker| self.ids[*broker]).collect());
            }
        }
        changes
    }

    /// Gives `to` the position of `from` in the replica list. If `to` is a replica already, the two trade positions.
    pub(crate) fn transfer(&mut self, partition: usize, from: usize, to: usize) {
        self.count(partition, -1);
        let replicas = &mut self.partitions[partition].replicas;
        if !replicas.contains(&to) {
            self.hosted[from].remove(&partition);
            self.hosted[to].insert(partition);
        }
        for broker in replicas {
            if *broker == from {
                *broker = to;
            } else if *broker == to {
                *broker = from;
            }
        }
        self.count(partition, 1);
    }

    /// Adds a partition to the totals (`sign` 1) or subtracts it (-1).
    fn count(&mut self, partition: usize, sign: i32) {
        let Partition { size, replicas, .. } = &self.partitions[partition];
        for broker in replicas {
            let cell = self.cell(partition, *broker);
            self.topic_replicas[cell] += sign;
            self.bytes[*broker] += i128::from(sign) * *size;
        }
        let leader = replicas[0];
        let cell = self.cell(partition, leader);
        self.topic_leaders[cell] += sign;
        self.leaders[leader] += i64::from(sign);
        if replicas.len() == 1 {
            self.unreplicated[leader] += i64::from(sign);
        }
    }

    /// Returns the index of a broker's counter for the partition's topic.
    fn cell(&self, partition: usize, broker: usize) -> usize {
        self.partitions[partition].topic * self.ids.len() + broker
    }

    pub(crate) fn index_of(&self, id: i32) -> Option<usize> {
        self.ids.iter().position(|other| *other == id)
    }

    /// Chooses the broker that fits the replica on `from` best. `share` decides among equals; the lowest wins.
    pub(crate) fn destination<S: Ord>(
        &self,
        partition: usize,
        from: usize,
        share: impl Fn(usize) -> S,
    ) -> Option<usize> {
        let bytes = |amount: i128| u64::try_from(amount.max(0)).unwrap_or(u64::MAX);
        let fit = |to: usize| {
            let usage = self.disks[to]
                .map(|disk| Usage { used_bytes: bytes(disk.used + self.bytes[to]), total_bytes: bytes(disk.total) });
            Fit::new(
                self.replicas_in_rack(partition, from, to),
                false,
                Space::with_replica(self.limit, usage, bytes(self.size(partition))),
            )
        };
        let free = (0..self.brokers).filter(|to| !self.cordoned[*to] && !self.replicas(partition).contains(to));
        free.min_by_key(|to| (fit(*to), share(*to)))
    }

    pub(crate) fn replicas(&self, partition: usize) -> &[usize] {
        &self.partitions[partition].replicas
    }

    pub(crate) fn leads(&self, partition: usize, broker: usize) -> bool {
        self.replicas(partition)[0] == broker
    }

    pub(crate) fn size(&self, partition: usize) -> i128 {
        self.partitions[partition].size
    }

    /// Returns the number of replicas on a broker.
    pub(crate) fn load(&self, broker: usize) -> usize {
        self.hosted[broker].len()
    }

    /// Returns the bytes that a broker can still take. Negative if it is past its limit.
    pub(crate) fn room(&self, broker: usize) -> i128 {
        let free = |disk: Disk| disk.total * i128::from(self.limit.percent()) / 100 - disk.used - self.bytes[broker];
        self.disks[broker].map_or(i128::MAX, free)
    }

    /// Scales an amount on a broker to the amount that fills the same fraction of the largest broker.
    pub(crate) fn weighted(&self, broker: usize, amount: i128) -> i128 {
        amount * WEIGHT_UNIT / self.weights[broker]
    }

    pub(crate) fn weighted_bytes(&self, broker: usize) -> i128 {
        self.weighted(broker, self.bytes[broker])
    }

    /// Returns the mean number of leaders, rounded down.
    pub(crate) fn leader_share(&self) -> i64 {
        (self.partitions.len() / self.brokers) as i64
    }

    /// Returns the number of replicas that a broker has of the partition's topic.
    pub(crate) fn topic_replicas(&self, partition: usize, broker: usize) -> i64 {
        i64::from(self.topic_replicas[self.cell(partition, broker)])
    }

    /// Returns the number of leaders that a broker has of the partition's topic.
    pub(crate) fn topic_leaders(&self, partition: usize, broker: usize) -> i64 {
        i64::from(self.topic_leaders[self.cell(partition, broker)])
    }

    pub(crate) fn racks_spanned(&self, partition: usize) -> usize {
        let replicas = self.replicas(partition);
        let is_first =
            |at: &usize| replicas[..*at].iter().all(|earlier| self.racks[*earlier] != self.racks[replicas[*at]]);
        (0..replicas.len()).filter(is_first).count()
    }

    /// Returns the number of replicas in the rack of `broker`, without the one on `except`.
    fn replicas_in_rack(&self, partition: usize, except: usize, broker: usize) -> usize {
        let replicas = self.replicas(partition).iter();
        replicas.filter(|other| **other != except && self.racks[**other] == self.racks[broker]).count()
    }

    /// Whether a replica other than the one on `except` is in the rack of `broker`.
    pub(crate) fn shares_rack(&self, partition: usize, except: usize, broker: usize) -> bool {
        self.replicas_in_rack(partition, except, broker) > 0
    }

    /// Whether the replica on `from` can move to `to` without reducing the racks that the partition spans.
    pub(crate) fn can_move(&self, partition: usize, from: usize, to: usize) -> bool {
        !self.cordoned[to]
            && !self.replicas(partition).contains(&to)
            && (!self.shares_rack(partition, from, to) || self.shares_rack(partition, from, from))
    }

    /// Returns how a move changes the number of replicas to copy: 1 for a new move, 0 if it redirects an earlier move,
    /// and -1 if it undoes one.
    pub(crate) fn cost(&self, partition: usize, from: usize, to: usize) -> i64 {
        let original = &self.partitions[partition].original;
        i64::from(original.contains(&from)) - i64::from(original.contains(&to))
    }

    /// Returns how a move changes the topic's spread, as half the change in its sum of squared replica counts. Negative
    /// is more even.
    pub(crate) fn topic_delta(&self, partition: usize, from: usize, to: usize) -> i64 {
        self.topic_replicas(partition, to) + 1 - self.topic_replicas(partition, from)
    }

    /// Like [`Layout::topic_delta`], for the single-replica partitions beyond a broker's share of leaders. Only
    /// further moves could hand over their leadership.
    pub(crate) fn unreplicated_delta(&self, partition: usize, from: usize, to: usize) -> i64 {
        if self.replicas(partition).len() > 1 {
            return 0;
        }
        let share = self.leader_share();
        (self.unreplicated[to] + 1 - share).max(0) - (self.unreplicated[from] - share).max(0)
    }

    /// Returns the lowest rank and its partition among a sample of a broker's partitions. `rank` returns `None` for a
    /// partition that does not qualify.
    pub(crate) fn best<R: Ord>(
        &self,
        broker: usize,
        search: Search,
        rank: impl Fn(usize) -> Option<R>,
    ) -> Option<(R, usize)> {
        let hosted = &self.hosted[broker];
        let cursor = &self.cursors[broker];
        let start = cursor.get();
        let mut best: Option<(R, usize)> = None;
        for (seen, partition) in hosted.range(start..).chain(hosted.range(..start)).copied().enumerate() {
            if seen >= self.sample && (best.is_some() || search == Search::Sample) {
                cursor.set(partition);
                break;
            }
            let Some(found) = rank(partition).map(|value| (value, partition)) else { continue };
            if best.as_ref().is_none_or(|best| found < *best) {
                best = Some(found);
            }
        }
        best
    }
}
