//! Logs that are opened with damage: their producer state, short segments, and damage below the log start offset.

use super::transactions::{abort, commit, data, indexed};
use super::*;
use crate::producer_snapshot::list_snapshots;
use crate::{CheckStep, Repair};
use std::collections::BTreeSet;
use std::ops::Range;

const FIRST: &str = "topic-0/00000000000000000000.log";

/// A log that was closed cleanly, with a snapshot at its end if `has_snapshot`.
fn closed(batches: &[Vec<u8>], has_snapshot: bool) -> Model {
    let mut model = Model::new(small());
    model.append(batches).unwrap();
    let producers = model.restart().producers;
    if has_snapshot {
        model.log.save_producers(model.log.end(), &producers.encode()).unwrap();
    }
    model
}

fn plain() -> Vec<u8> {
    batch_of(&[(1, None, Some(&"v".repeat(400)))])
}

/// Opens the log as storage does, which keeps no damaged regions for the metadata log.
fn open(model: &mut Model, name: &LogName, opening: Opening) -> Recovered {
    open_with_start(model, name, opening, true)
}

fn open_with_start(model: &mut Model, name: &LogName, opening: Opening, is_recorded: bool) -> Recovered {
    model.disk = model.disk.kill();
    let suspects = (!name.topic_id.is_zero()).then(BTreeSet::new);
    let (log, found) = Log::open_with_damaged_regions(
        model.disk.clone(),
        name,
        model.config.clone(),
        opening,
        0,
        suspects,
        crate::Checks { is_start_recorded: is_recorded, ..Default::default() },
    )
    .unwrap();
    model.log = log;
    found
}

/// Repairs the first batch of a range.
fn repair_first(model: &mut Model, range: Range<Offset>) {
    let batch = model.batches[range.start as usize].1.clone();
    let (pending, _io) = model.log.defer_repair(&range, Repair::Batches(batch)).unwrap();
    model.log.run_deferred().unwrap();
    model.log.segments.damage_mut().commit_repair(&pending.region, pending.outcome().unwrap().unwrap().unwrap(), false);
}

#[test]
fn a_zeroed_abort_marker_holds_the_last_stable_offset_until_it_is_repaired() {
    for clean in [true, false] {
        let batches = [data(1, 0, "a"), abort(1, 0), data(1, 0, "b"), commit(1, 0)];
        let mut model = closed(&batches, false);
        assert!(model.disk.tamper(FIRST, |file| file[batches[0].len()..][..batches[1].len()].fill(0)));
        let found = open(&mut model, &name(), Opening { clean, recovery_point: 4, log_start: 0 });
        assert_eq!((found.end, found.producers.last_stable_offset(4)), (4, 0));
        model.log.save_producers(4, &found.producers.encode()).unwrap();
        assert!(list_snapshots(&model.log.segments).unwrap().is_empty());
        repair_first(&mut model, 1..2);
        let producers = model.log.reload_state().unwrap().producers;
        assert_eq!((producers.last_stable_offset(4), indexed(&model.log, 0..4)), (4, vec![(1, 0)]));
    }
}

#[test]
fn a_closed_segment_that_was_cut_short_is_found_and_repaired() {
    let size = plain().len();
    for length in [0, size, size + 20, 2 * size + 100, 4 * size - 1] {
        let mut model = closed(&vec![plain(); 100], true);
        assert!(model.disk.tamper(FIRST, |file| file.truncate(length)));
        open(&mut model, &name(), Opening { clean: true, recovery_point: 100, log_start: 0 });
        let lost = Read { log: LogId(0), offset: 3, upto: 100, max_bytes: 1, at_least_one: true, skip_empty: false };
        assert!(model.log.segments.locate(&lost).is_err(), "{length}");
        let step =
            CheckStep { offsets: 0..4, cursor: None, bytes: 1 << 20, bypasses_cache: true, rebuilds_indexes: false };
        for region in model.log.segments.snapshot(0).check_step(&step, &[]).unwrap().regions {
            assert!(model.log.segments.damage_mut().add_region(region));
        }
        for offset in (length / size) as Offset..4 {
            repair_first(&mut model, offset..4);
        }
        assert_eq!(model.log.size_bytes(), 100 * size as u64);
        model.check(&mut Rng(1));
    }
}

#[test]
fn a_first_read_finds_damage_in_any_batch_of_a_segment() {
    // The larger segment takes several steps to check.
    for value_bytes in [400, 400_000] {
        let batch = batch_of(&[(1, None, Some(&"v".repeat(value_bytes)))]);
        for damaged in 0..4 {
            let mut model = Model::new(LogConfig { segment_bytes: 1 << 30, ..small() });
            model.append(&vec![batch.clone(); 4]).unwrap();
            model.restart();
            open(&mut model, &name(), Opening { clean: true, recovery_point: 4, log_start: 0 });
            assert!(model.disk.tamper(FIRST, |file| file[batch.len() * damaged as usize + 100] ^= 1));
            let all =
                Read { log: LogId(0), offset: 0, upto: 4, max_bytes: 1 << 30, at_least_one: true, skip_empty: false };
            let mut snapshot = model.log.segments.snapshot(0);
            snapshot.prefetch(&all, 0).unwrap();
            let found: Vec<Offset> = model.log.segments.adopt_verified(&snapshot).into_iter().flatten().collect();
            assert_eq!(found, [damaged], "{value_bytes}");
        }
    }
}

#[test]
fn a_lost_first_segment_is_damage_and_does_not_move_the_start() {
    for (compact, clean, recovery_point) in
        [(false, true, 100), (true, true, 100), (false, false, 0), (true, false, 50)]
    {
        let mut model = closed(&vec![plain(); 100], true);
        model.log.epochs.save(vec![(7, 0)]);
        model.sync().unwrap();
        model.config = Arc::new(LogConfig { compact, delete: true, retention_ms: 1_000, ..small() });
        assert!(model.disk.take_away(FIRST));
        for offset in 0..4 {
            // Every start finds what is still missing.
            let found = open(&mut model, &name(), Opening { clean, recovery_point, log_start: 0 });
            assert_eq!((found.start, found.end), (0, 100));
            assert_eq!(model.log.segments.damaged_ranges().next(), Some(offset..4));
            assert_eq!(model.log.retain(1_000, 1_000, 100).unwrap(), None);
            repair_first(&mut model, offset..4);
        }
        assert_eq!(model.log.segments.damaged_ranges().count(), 0);
        model.check(&mut Rng(1));
    }
}

#[test]
fn segments_that_were_deleted_before_their_checkpoint_are_no_damage() {
    let mut model = closed(&vec![plain(); 100], true);
    model.log.epochs.save(vec![(7, 0)]);
    model.sync().unwrap();
    let opening = Opening { clean: false, recovery_point: 100, log_start: 0 };
    open(&mut model, &name(), opening);
    for start in [8, 16] {
        model.log.segments.trim(start);
        model.log.retain(0, 0, 100).unwrap();
        let _io = model.log.defer_sweep(0, Some(0)).unwrap();
        model.log.run_deferred().unwrap();
        assert_eq!(open(&mut model, &name(), opening).start, start);
        assert_eq!(model.log.segments.damaged_ranges().count(), 0);
    }
    assert!(!model.disk.take_away("topic-0/00000000000000000008.start"));
    assert!(model.disk.take_away("topic-0/00000000000000000016.log"));
    open(&mut model, &name(), opening);
    assert_eq!(model.log.segments.damaged_ranges().next(), Some(16..20));
}

#[test]
fn a_start_that_only_the_leader_epochs_record_is_no_damage() {
    let mut model = closed(&vec![plain(); 100], true);
    model.log.epochs.save(vec![(7, 4)]);
    model.sync().unwrap();
    assert!(model.disk.take_away(FIRST));
    let found = open(&mut model, &name(), Opening { clean: true, recovery_point: 100, log_start: 0 });
    assert_eq!((found.start, model.log.segments.damaged_ranges().count()), (4, 0));
}

#[test]
fn without_a_checkpointed_start_only_an_index_shows_a_lost_segment() {
    for (keeps_index, expected) in [(false, (4, 0)), (true, (0, 1))] {
        let mut model = closed(&vec![plain(); 100], true);
        model.log.epochs.save(vec![(7, 0)]);
        model.sync().unwrap();
        assert!(model.disk.take_away(FIRST) && (keeps_index || model.disk.take_away(&FIRST.replace(".log", ".index"))));
        let opening = Opening { clean: true, recovery_point: 100, log_start: 0 };
        let found = open_with_start(&mut model, &name(), opening, false);
        assert_eq!((found.start, model.log.segments.damaged_ranges().count()), expected);
    }
}

#[test]
fn damage_below_the_log_start_offset_is_harmless() {
    let size = plain().len();
    for name in [name(), LogName { topic_id: TopicId::ZERO, ..name() }] {
        for (clean, recovery_point) in [(true, 4), (false, 4), (false, 0)] {
            let mut model = closed(&vec![plain(); 4], false);
            assert!(model.disk.tamper(FIRST, |file| file[size..2 * size].fill(0)));
            let found = open(&mut model, &name, Opening { clean, recovery_point, log_start: 2 });
            assert_eq!((found.end, found.damaged, model.log.segments.damaged_ranges().count()), (4, false, 0));
            assert_eq!(model.log.segments.read_all().unwrap(), model.disk.image()[FIRST][2 * size..]);
        }
    }
}
