//! Checks plans for unequal, nearly full and cordoned disks.

use super::{Assignments, CandidateBroker, Disk, Storage, balance};

const GIB: i128 = 1 << 30;

/// Twelve partitions of 1 GiB on broker 0, and each broker's total and used GiB.
fn cluster(disks: [(i128, i128); 3]) -> (Storage, Assignments, Vec<CandidateBroker>) {
    let current: Assignments = (0..12).map(|index| (("t".to_owned(), index), vec![0])).collect();
    let disks = disks.map(|(total, used)| Disk { capacity: total * GIB, total: total * GIB, used: used * GIB });
    let sizes = current.keys().map(|partition| (partition.clone(), 1 << 30)).collect();
    let storage = Storage { sizes, disks: (0..).zip(disks).collect(), ..Storage::default() };
    (storage, current, (0..3).map(|id| CandidateBroker { id, rack: None }).collect())
}

fn counts(assignments: &Assignments) -> [usize; 3] {
    [0, 1, 2].map(|id| assignments.values().filter(|replicas| replicas.contains(&id)).count())
}

#[test]
fn plans_follow_sizes_and_cordons_and_a_second_pass_moves_nothing() {
    for (disks, cordoned, balanced, drained) in [
        ([(100, 12), (200, 0), (400, 0)], None, [2, 3, 7], [0, 4, 8]),
        ([(100, 12), (100, 78), (100, 0)], None, [5, 2, 5], [0, 2, 10]),
        ([(100, 12), (100, 0), (100, 0)], Some(1), [6, 0, 6], [0, 0, 12]),
    ] {
        let (mut storage, mut current, brokers) = cluster(disks);
        storage.cordoned.extend(cordoned);
        assert_eq!(counts(&storage.drain(&current, 0, &brokers).unwrap()), drained);
        assert_eq!(counts(&storage.spread(&current, &brokers).unwrap()), balanced);
        let plan = storage.balance(&current, &brokers).unwrap();
        assert!(storage.warnings(&current, &plan).is_empty());
        let storage = storage.after(&current, &plan);
        current.extend(plan);
        assert_eq!(counts(&current), balanced);
        assert_eq!(storage.balance(&current, &brokers), Ok(Assignments::new()));
    }
}

#[test]
fn one_nearly_full_disk_gives_the_even_plan_with_warnings() {
    let (storage, current, brokers) = cluster([(100, 90); 3]);
    let plan = storage.balance(&current, &brokers).unwrap();
    assert_eq!(plan, balance(&current, &storage.sizes, &brokers));
    assert_eq!(storage.warnings(&current, &plan).len(), 2);
}

#[test]
fn a_drain_fails_if_all_other_brokers_are_cordoned() {
    let (mut storage, current, brokers) = cluster([(100, 12); 3]);
    storage.cordoned.extend([1, 2]);
    assert_eq!(storage.drain(&current, 0, &brokers).unwrap_err().len(), 12);
    assert_eq!(storage.balance(&current, &brokers[1..]).unwrap_err().len(), 12);
}

#[test]
fn a_drain_keeps_the_racks_unless_that_overfills_a_disk() {
    for (used, limit, target) in [(85, 80, 2), (90, 80, 3), (85, 60, 3)] {
        let current: Assignments = [(("t".to_owned(), 0), vec![0, 1])].into();
        let disk = |used| Disk { capacity: 100 * GIB, total: 100 * GIB, used: used * GIB };
        let storage = Storage {
            sizes: [(("t".to_owned(), 0), 1 << 30)].into(),
            disks: (0..).zip([10, 10, used, 10].map(disk)).collect(),
            limit: kq_config::DiskLimit::new(limit),
            ..Storage::default()
        };
        let brokers: Vec<_> =
            (0..).zip(["a", "b", "a", "b"]).map(|(id, rack)| CandidateBroker { id, rack: Some(rack.into()) }).collect();
        assert_eq!(storage.drain(&current, 0, &brokers).unwrap().into_values().next(), Some(vec![target, 1]));
    }
}
