//! Replica placement for `kq topic move --brokers` and `kq broker decommission`. Planning is deterministic and does no
//! I/O.

use crate::client::offsets::TopicPartition;
use std::collections::BTreeMap;

/// A broker that can receive replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CandidateBroker {
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The replicas of each partition, preferred leader first.
pub type Assignments = BTreeMap<TopicPartition, Vec<i32>>;

/// Replica and preferred leader counts per broker.
#[derive(Clone, Debug, Default)]
pub struct Load {
    replicas: BTreeMap<i32, usize>,
    preferred: BTreeMap<i32, usize>,
}

impl Load {
    fn of<'a>(assignments: impl IntoIterator<Item = &'a Vec<i32>>) -> Load {
        let mut load = Load::default();
        for replicas in assignments {
            load.add(replicas);
        }
        load
    }

    fn add(&mut self, replicas: &[i32]) {
        for id in replicas {
            *self.replicas.entry(*id).or_default() += 1;
        }
        if let Some(first) = replicas.first() {
            *self.preferred.entry(*first).or_default() += 1;
        }
    }

    fn replicas(&self, id: i32) -> usize {
        self.replicas.get(&id).copied().unwrap_or(0)
    }

    fn preferred(&self, id: i32) -> usize {
        self.preferred.get(&id).copied().unwrap_or(0)
    }
}

/// The number of `others` in the same rack as `site`; lower is better. Zero without racks.
fn same_rack_count(site: &CandidateBroker, others: &[i32], sites: &[CandidateBroker]) -> usize {
    let rack_of = |id: i32| sites.iter().find(|other| other.id == id).and_then(|other| other.rack.as_ref());
    let same = |id: &&i32| site.rack.is_some() && rack_of(**id) == site.rack.as_ref();
    others.iter().filter(same).count()
}

/// Removes a broker from all its partitions. The replacement takes the same position in the replica list, so that other
/// leaders do not change. Brokers in racks that the partition does not use yet are preferred, then those with the
/// fewest replicas. `all` is every partition of the cluster, and `sites` are the candidate brokers.
///
/// # Errors
/// The partitions for which no replacement exists.
pub fn drain(all: &Assignments, leaving: i32, sites: &[CandidateBroker]) -> Result<Assignments, Vec<TopicPartition>> {
    let mut load = Load::of(all.values());
    let (mut plan, mut stuck) = (Assignments::new(), Vec::new());
    for (place, replicas) in all.iter().filter(|(_, replicas)| replicas.contains(&leaving)) {
        let others: Vec<i32> = replicas.iter().copied().filter(|id| *id != leaving).collect();
        let leads = replicas.first() == Some(&leaving);
        let cost = |site: &&CandidateBroker| {
            let preferred = if leads { load.preferred(site.id) } else { 0 };
            (same_rack_count(site, &others, sites), load.replicas(site.id) + preferred, site.id)
        };
        let free = sites.iter().filter(|site| site.id != leaving && !others.contains(&site.id));
        let Some(chosen) = free.min_by_key(cost) else {
            stuck.push(place.clone());
            continue;
        };
        let target = replicas.iter().map(|id| if *id == leaving { chosen.id } else { *id }).collect::<Vec<i32>>();
        load.replicas.entry(chosen.id).and_modify(|count| *count += 1).or_insert(1);
        if leads {
            load.preferred.entry(chosen.id).and_modify(|count| *count += 1).or_insert(1);
        }
        plan.insert(place.clone(), target);
    }
    if stuck.is_empty() { Ok(plan) } else { Err(stuck) }
}

/// Spreads a topic's replicas and preferred leaders evenly over `sites`, keeping the replication factor and moving as
/// few replicas as possible. Ties are broken by `others`, the load of the topics planned so far, to which this topic is
/// added.
///
/// # Errors
/// The replication factor, if it exceeds the number of brokers.
pub fn spread(topic: &Assignments, sites: &[CandidateBroker], others: &mut Load) -> Result<Assignments, usize> {
    let mut plan: Assignments = topic.clone();
    if let Some(most) = topic.values().map(Vec::len).max().filter(|most| *most > sites.len()) {
        return Err(most);
    }
    let mut load = Load::default();
    // Start by keeping the replicas that are already on a target broker.
    for replicas in plan.values_mut() {
        replicas.retain(|id| sites.iter().any(|site| site.id == *id));
        load.add(replicas);
    }
    for (place, replicas) in &mut plan {
        while replicas.len() < topic[place].len() {
            let free = sites.iter().filter(|site| !replicas.contains(&site.id));
            let cost = |site: &&CandidateBroker| {
                (same_rack_count(site, replicas, sites), load.replicas(site.id), others.replicas(site.id), site.id)
            };
            let Some(chosen) = free.min_by_key(cost) else { break };
            *load.replicas.entry(chosen.id).or_default() += 1;
            replicas.push(chosen.id);
        }
    }
    while rebalance_one(&mut plan, &mut load, sites) {}
    balance_leaders(&mut plan, others);
    plan.values().for_each(|replicas| others.add(replicas));
    Ok(plan)
}

/// Moves one replica to a broker that has at least two fewer. Returns false if no such move is possible.
fn rebalance_one(plan: &mut Assignments, load: &mut Load, sites: &[CandidateBroker]) -> bool {
    let mut by_load: Vec<&CandidateBroker> = sites.iter().collect();
    by_load.sort_by_key(|site| (load.replicas(site.id), site.id));
    for few in &by_load {
        for many in by_load.iter().rev() {
            if load.replicas(many.id) < load.replicas(few.id) + 2 {
                break;
            }
            for replicas in plan.values_mut() {
                let Some(at) = replicas.iter().position(|id| *id == many.id) else { continue };
                let others: Vec<i32> = replicas.iter().copied().filter(|id| *id != many.id).collect();
                let worse = same_rack_count(few, &others, sites) > same_rack_count(many, &others, sites);
                if replicas.contains(&few.id) || worse {
                    continue;
                }
                replicas[at] = few.id;
                *load.replicas.entry(many.id).or_default() -= 1;
                *load.replicas.entry(few.id).or_default() += 1;
                return true;
            }
        }
    }
    false
}

/// Changes the preferred leader of a partition if it leads at least two more partitions than another replica does, or
/// one more and also more in other topics.
fn balance_leaders(plan: &mut Assignments, others: &Load) {
    let mut load = Load::of(plan.values());
    loop {
        let mut changed = false;
        for replicas in plan.values_mut() {
            let Some(&first) = replicas.first() else { continue };
            let cost = |id: i32| (load.preferred(id), others.preferred(id));
            let least = (0..replicas.len()).min_by_key(|at| (cost(replicas[*at]), *at)).unwrap_or(0);
            let (most, fewest) = (cost(first), cost(replicas[least]));
            if most.0 < fewest.0 + 2 && (most.0 <= fewest.0 || most.1 <= fewest.1) {
                continue;
            }
            *load.preferred.entry(first).or_default() -= 1;
            *load.preferred.entry(replicas[least]).or_default() += 1;
            replicas[..=least].rotate_right(1);
            changed = true;
        }
        if !changed {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spread(topic: &Assignments, sites: &[CandidateBroker]) -> Result<Assignments, usize> {
        super::spread(topic, sites, &mut Load::default())
    }

    fn sites(ids: &[i32]) -> Vec<CandidateBroker> {
        ids.iter().map(|id| CandidateBroker { id: *id, rack: None }).collect()
    }

    fn racks(ids: &[(i32, &str)]) -> Vec<CandidateBroker> {
        ids.iter().map(|(id, rack)| CandidateBroker { id: *id, rack: Some((*rack).into()) }).collect()
    }

    fn topic(replicas: &[&[i32]]) -> Assignments {
        (0..).zip(replicas).map(|(index, replicas)| (("t".to_string(), index), replicas.to_vec())).collect()
    }

    fn counts(plan: &Assignments) -> (Vec<usize>, Vec<usize>) {
        let load = Load::of(plan.values());
        (load.replicas.values().copied().collect(), load.preferred.values().copied().collect())
    }

    #[test]
    fn a_broker_is_drained_in_place() {
        let all = topic(&[&[1, 2], &[3, 1], &[2, 3], &[1, 3]]);
        let plan = drain(&all, 1, &sites(&[1, 2, 3, 4])).unwrap();
        let plan: Vec<(i32, Vec<i32>)> = plan.into_iter().map(|(place, replicas)| (place.1, replicas)).collect();
        assert_eq!(plan, [(0, vec![4, 2]), (1, vec![3, 4]), (3, vec![2, 3])]);
    }

    #[test]
    fn a_partition_without_a_free_broker_is_named() {
        let all = topic(&[&[1, 2, 3], &[1, 2]]);
        assert_eq!(drain(&all, 1, &sites(&[1, 2, 3])), Err(vec![("t".into(), 0)]));
    }

    #[test]
    fn drained_replicas_stay_in_racks_of_their_own() {
        let all = topic(&[&[1, 2]]);
        let plan = drain(&all, 1, &racks(&[(1, "a"), (2, "b"), (3, "b"), (4, "a")])).unwrap();
        assert_eq!(plan[&("t".into(), 0)], [4, 2]);
    }

    #[test]
    fn spreading_is_even_and_moves_little() {
        let before = topic(&[&[1, 2], &[2, 1], &[1, 2], &[2, 1], &[1, 2], &[2, 1]]);
        let plan = spread(&before, &sites(&[1, 2, 3])).unwrap();
        assert_eq!(counts(&plan), (vec![4, 4, 4], vec![2, 2, 2]));
        let moved: usize =
            plan.iter().map(|(place, now)| now.iter().filter(|id| !before[place].contains(id)).count()).sum();
        assert_eq!(moved, 4);
        assert_eq!(spread(&plan, &sites(&[1, 2, 3])).unwrap(), plan, "a balanced assignment is unchanged");
    }

    #[test]
    fn spreading_leaves_the_brokers_that_are_not_named() {
        let plan = spread(&topic(&[&[1, 2], &[2, 1]]), &sites(&[3, 4])).unwrap();
        assert_eq!(counts(&plan), (vec![2, 2], vec![1, 1]));
        assert_eq!(spread(&topic(&[&[1, 2]]), &sites(&[3])), Err(2));
    }

    #[test]
    fn spreading_keeps_racks_apart() {
        let sites = racks(&[(1, "a"), (2, "a"), (3, "b"), (4, "b")]);
        let plan = spread(&topic(&[&[1, 2], &[1, 2], &[2, 1], &[3, 4]]), &sites).unwrap();
        // A partition within a single rack stays there: only replicas that move anyway get a better rack.
        assert_eq!(counts(&plan).0, [2, 2, 2, 2]);
        let fresh = spread(&topic(&[&[9, 8], &[9, 8]]), &sites).unwrap();
        assert!(fresh.values().all(|replicas| (replicas[0] <= 2) != (replicas[1] <= 2)), "{fresh:?}");
    }

    #[test]
    fn small_topics_do_not_all_go_to_the_first() {
        let mut others = Load::default();
        let mut all: Vec<Vec<i32>> = Vec::new();
        for _ in 0..6 {
            let plan = super::spread(&topic(&[&[9]]), &sites(&[1, 2, 3]), &mut others).unwrap();
            all.extend(plan.into_values());
        }
        assert_eq!(all, [[1], [2], [3], [1], [2], [3]]);
        let mut others = Load::default();
        let mut first = || {
            let plan = super::spread(&topic(&[&[7, 8, 9]]), &sites(&[1, 2, 3]), &mut others).unwrap();
            plan.into_values().next().unwrap()[0]
        };
        let mut leaders = [first(), first(), first()];
        leaders.sort_unstable();
        assert_eq!(leaders, [1, 2, 3]);
    }
}
