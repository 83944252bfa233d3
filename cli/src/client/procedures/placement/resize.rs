//! Changes the replication factor of topics, and moves no replica that stays.

use super::{Assignments, CandidateBroker, Storage};
use crate::connection::TopicPartition;
use std::collections::BTreeMap;

/// A new replica starts on this broker, which is then drained like any other.
const PLACEHOLDER: i32 = i32::MAX;

impl Storage {
    /// Returns the replicas of the partitions whose count differs from their topic's entry in `factors`. `all` is every
    /// partition of the cluster. Replicas that are out of sync are the first to go, and a preferred leader the last.
    ///
    /// # Errors
    /// The partitions for which no further broker exists.
    pub fn resize(
        &self,
        all: &Assignments,
        factors: &BTreeMap<&str, usize>,
        brokers: &[CandidateBroker],
        is_in_sync: impl Fn(&TopicPartition, i32) -> bool,
    ) -> Result<Assignments, Vec<TopicPartition>> {
        let mut plan = all.clone();
        let mut loads: BTreeMap<i32, usize> = BTreeMap::new();
        all.values().flatten().for_each(|id| *loads.entry(*id).or_default() += 1);
        let rack = |id: i32| brokers.iter().find(|broker| broker.id == id).and_then(|broker| broker.rack.as_ref());
        loop {
            let mut has_grown = false;
            for (partition, replicas) in &mut plan {
                let Some(&factor) = factors.get(partition.0.as_str()) else { continue };
                while replicas.len() > factor {
                    let rank = |at: &usize| {
                        let id = replicas[*at];
                        let in_rack = replicas.iter().filter(|other| rack(**other) == rack(id)).count();
                        (!is_in_sync(partition, id), *at > 0, in_rack, loads[&id])
                    };
                    let at = (0..replicas.len()).max_by_key(rank).expect("there is a replica");
                    loads.entry(replicas.remove(at)).and_modify(|load| *load -= 1);
                }
                if replicas.len() < factor {
                    replicas.push(PLACEHOLDER);
                    has_grown = true;
                }
            }
            if !has_grown {
                plan.retain(|partition, replicas| all[partition] != *replicas);
                return Ok(plan);
            }
            plan.extend(self.drain(&plan, PLACEHOLDER, brokers)?);
        }
    }

    /// Returns a broker that `plan` would overfill, and the percentage of its disks that would be used. A disk that is
    /// already well filled may still give half of its free space, so that small topics can get their replicas.
    pub(crate) fn overfilled(&self, current: &Assignments, plan: &Assignments) -> Option<(i32, i128)> {
        let percent_max = i128::from(self.limit.overfilled_percent());
        self.after(current, plan).disks.into_iter().find_map(|(id, disk)| {
            let added = disk.used - self.disks[&id].used;
            let free = (disk.total - disk.used).max(0);
            let percent = disk.used * 100 / disk.total;
            (percent >= percent_max && added > free).then_some((id, percent))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procedures::placement::Disk;

    #[test]
    fn only_a_copy_that_takes_the_last_space_overfills_a_broker() {
        let partition: TopicPartition = ("t".into(), 0);
        let current = Assignments::from([(partition.clone(), vec![1])]);
        let plan = Assignments::from([(partition.clone(), vec![1, 2])]);
        for (used, size, percent) in [(10, 75, None), (10, 85, Some(95)), (94, 2, None), (94, 20, Some(114))] {
            let disk = |used| Disk { capacity: 100, total: 100, used };
            let storage = Storage {
                sizes: [(partition.clone(), size)].into(),
                disks: [(1, disk(100)), (2, disk(used))].into(),
                ..Storage::default()
            };
            assert_eq!(storage.overfilled(&current, &plan), percent.map(|percent| (2, percent)));
        }
    }

    #[test]
    fn replicas_span_racks_and_stay_in_sync() {
        let brokers =
            [(1, "a"), (2, "a"), (3, "b"), (4, "c")].map(|(id, rack)| CandidateBroker { id, rack: Some(rack.into()) });
        for (replicas, factor, behind, expected) in [
            (vec![1], 3, 0, Some(vec![1, 3, 4])),
            (vec![1], 5, 0, None),
            (vec![1, 2, 3], 2, 0, Some(vec![1, 3])),
            (vec![1, 2, 3], 2, 3, Some(vec![1, 2])),
            (vec![1, 3], 1, 1, Some(vec![3])),
        ] {
            let all = [(("t".into(), 0), replicas), (("other".into(), 0), vec![1])].into();
            let plan = Storage::default().resize(&all, &[("t", factor)].into(), &brokers, |_, id| id != behind);
            assert_eq!(plan.ok(), expected.map(|replicas| [(("t".into(), 0), replicas)].into()));
        }
    }
}
