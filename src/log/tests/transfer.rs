//! Copies a log to another directory during appends.

use super::*;
use crate::{Disk, Transfer};

fn more(model: &mut Model, chance: &mut Rng) {
    for _ in 0..3 + chance.below(20) {
        let value = "x".repeat(1 + chance.below(300) as usize);
        model.now += 1;
        model.append(&[batch_of(&[(model.now, None, Some(&value))])]).unwrap();
        if chance.below(4) == 0 {
            model.sync().unwrap();
        }
    }
}

#[test]
fn a_log_is_copied_while_it_grows() {
    for seed in 0..50 {
        let mut chance = Rng(seed);
        let preallocate = seed >= 25;
        let mut model = Model::new(LogConfig { preallocate, ..small() });
        more(&mut model, &mut chance);
        let target = MemoryDisk::new();
        let copy = Transfer::begin(model.disk.clone(), target.clone(), &name()).unwrap();
        let mut copy = copy.with_preallocation(model.log.segments.sizes().last().filter(|_| preallocate));
        for round in 0..chance.below(4) {
            assert!(copy.catch_up().unwrap() > 0 || (preallocate && round > 0), "new data is copied");
            assert_eq!(copy.catch_up().unwrap(), 0, "nothing is left to copy");
            copy.sync().unwrap();
            more(&mut model, &mut chance);
        }
        assert!(!exists(&target, &name()).unwrap(), "a partial copy is not a log");
        model.log.finish().unwrap().sync(&model.disk).unwrap();
        model.log.sync_all().unwrap();
        copy.finish().unwrap();
        // The finished copy survives a power failure.
        let opening = Opening { clean: true, recovery_point: model.log.end(), log_start: 0 };
        let found = model.reopen(target.power_cut_all_lost(), opening);
        assert!(!found.scanned && found.notes.is_empty(), "{:?}", found.notes);
        model.check(&mut chance);
    }
}

#[test]
fn an_incomplete_copy_is_removed_at_startup() {
    let mut model = Model::new(small());
    more(&mut model, &mut Rng(1));
    let target = MemoryDisk::new();
    let mut copy = Transfer::begin(model.disk.clone(), target.clone(), &name()).unwrap();
    copy.catch_up().unwrap();
    let left = target.list("").unwrap();
    assert!(left.len() == 1 && crate::is_deleted_dir(&left[0]), "{left:?}");
    copy.abandon().unwrap();
    assert_eq!(target.list("").unwrap(), [""; 0]);
}
