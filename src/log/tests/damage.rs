//! Corrupt, truncated, missing and unrelated files: recovery keeps the valid data and reports the rest.

use super::*;
use crate::recover::exists;

/// Three closed segments and an active one, all synced.
fn four_segments() -> Model {
    let mut model = Model::new(small());
    let mut rolls = 0;
    while rolls < 3 || model.log.segments.sizes().last().unwrap().1 < 900 {
        model.now += 10;
        let value = "x".repeat(model.batches.len() % 90);
        rolls += usize::from(model.append(&[batch_of(&[(model.now, Some("k"), Some(&value))])]).unwrap());
    }
    model.sync().unwrap();
    model
}

fn log_file(model: &Model, segment: usize) -> String {
    format!("{DIR}/{:020}.log", model.log.segments.sizes().nth(segment).unwrap().0)
}

fn index_files(model: &Model, segment: usize) -> [String; 2] {
    let base = model.log.segments.sizes().nth(segment).unwrap().0;
    [format!("{DIR}/{base:020}.index"), format!("{DIR}/{base:020}.timeindex")]
}

fn scan() -> Opening {
    Opening::default()
}

#[test]
fn rule_19_corrupt_tails_are_truncated() {
    type Damage = fn(&mut Vec<u8>);
    let damages: [(&str, Damage); 5] = [
        ("zeros", |f| f.extend([0; 700])),
        ("garbage", |f| f.extend((0..700u32).map(|i| (i * 37 % 251) as u8))),
        ("half a header", |f| f.extend_from_within(..30)),
        ("half a batch", |f| f.extend_from_within(..70)),
        ("duplicate batches", |f| f.extend_from_within(..)),
    ];
    for (case, damage) in damages {
        let mut model = four_segments();
        let end = model.log.end();
        assert!(model.disk.tamper(&log_file(&model, 3), damage));
        let found = model.reopen(model.disk.kill(), scan());
        assert_eq!(found.end, end, "{case}");
        assert!(found.truncated_bytes > 0, "{case}");
        model.check(&mut Rng(1));
        model.append(&[batch_of(&[(1, None, None)])]).unwrap();
        assert_eq!(model.reopen(model.disk.kill(), scan()).truncated_bytes, 0, "{case}");
        model.check(&mut Rng(2));
    }
}

#[test]
fn a_torn_last_batch_is_truncated() {
    let mut model = four_segments();
    let (last, _) = model.batches.last().cloned().unwrap();
    assert!(model.disk.tamper(&log_file(&model, 3), |file| file.truncate(file.len() - 1)));
    let found = model.reopen(model.disk.kill(), scan());
    assert_eq!(found.end, last);
    model.forget_above(last);
    model.check(&mut Rng(1));
}

#[test]
fn a_flipped_bit_above_the_recovery_point_truncates_the_log() {
    let mut model = four_segments();
    let second = model.log.segments.sizes().nth(1).unwrap().0;
    assert!(model.disk.tamper(&log_file(&model, 1), |file| file[100] ^= 4));
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: second + 1, ..scan() });
    assert_eq!(found.dropped_segments, 2);
    assert!(found.end >= second && found.end < second + 3, "{} of {second}: {:?}", found.end, found.notes);
    assert!(!found.damaged, "{:?}", found.notes);
    model.forget_above(found.end);
    model.check(&mut Rng(1));
}

#[test]
fn a_flipped_bit_in_a_base_offset_is_detected() {
    for segment in 0..4 {
        for byte in 0..8 {
            let mut model = four_segments();
            let base = model.log.segments.sizes().nth(segment).unwrap().0;
            let (second, _) = model.batches.iter().find(|(at, _)| *at > base).cloned().unwrap();
            let at = model.batches[second as usize - 1].1.len();
            assert!(model.disk.tamper(&log_file(&model, segment), |file| file[at + byte] ^= 1));
            assert_eq!(model.reopen(model.disk.kill(), scan()).end, second);
            model.forget_above(second);
            model.check(&mut Rng(1));
        }
    }
    let mut model = four_segments();
    let (last, bytes) = model.batches.last().cloned().unwrap();
    assert!(model.disk.tamper(&log_file(&model, 3), |file| {
        let at = file.len() - bytes.len();
        file[at + 6] ^= 1;
    }));
    assert_eq!(model.reopen(model.disk.kill(), scan()).end, last);
}

#[test]
fn a_log_that_ends_below_its_recovery_point_is_reported() {
    let mut model = four_segments();
    let base = model.log.segments.sizes().last().unwrap().0;
    let end = model.log.end();
    assert!(model.disk.tamper(&log_file(&model, 3), |file| file[100] ^= 4));
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: end, ..scan() });
    assert!(found.damaged && found.end >= base && found.end < end, "{} of {end}: {:?}", found.end, found.notes);
    assert!(found.notes.iter().any(|note| note.contains("the disk is damaged")), "{:?}", found.notes);
    // The loss is reported only once.
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: found.end, ..scan() });
    assert!(!found.damaged, "{:?}", found.notes);
}

#[test]
fn below_the_recovery_point_nothing_is_scanned() {
    let mut model = four_segments();
    let end = model.log.end();
    let last = model.log.segments.sizes().last().unwrap();
    assert!(model.disk.tamper(&log_file(&model, 1), |file| file[100] ^= 4));
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: end, ..scan() });
    assert_eq!((found.end, found.dropped_segments), (end, 0));
    assert_eq!(found.scanned_bytes, u64::from(last.1));
}

#[test]
fn a_missing_segment_above_the_recovery_point_ends_the_log() {
    let mut model = four_segments();
    let third = model.log.segments.sizes().nth(2).unwrap().0;
    assert!(model.disk.take_away(&log_file(&model, 2)));
    let found = model.reopen(model.disk.kill(), scan());
    assert_eq!((found.end, found.dropped_segments), (third, 1));
    model.forget_above(third);
    model.check(&mut Rng(1));
}

#[test]
fn rule_19_missing_short_or_corrupt_indexes_are_rebuilt() {
    type Damage = fn(&mut Vec<u8>);
    let damages: [(&str, Damage); 5] = [
        ("empty", Vec::clear),
        ("odd", |f| f.truncate(f.len() - 3)),
        ("short", |f| f.truncate(f.len().next_multiple_of(24) / 2 / 24 * 24)),
        ("zeros", |f| f.fill(0)),
        ("nonsense", |f| f.fill(0xff)),
    ];
    for clean in [true, false] {
        for segment in 0..4 {
            for which in 0..2 {
                for (case, damage) in damages {
                    let mut model = four_segments();
                    let end = model.log.end();
                    let newest = model.now;
                    model.restart();
                    assert!(model.disk.tamper(&index_files(&model, segment)[which], damage));
                    let opening = Opening { clean, recovery_point: end, log_start: 0 };
                    assert_eq!(model.reopen(model.disk.kill(), opening).end, end, "{case}");
                    model.check(&mut Rng(1));
                    assert_eq!(
                        TimeLookup::new(&mut model.log.segments, end).max_timestamp().unwrap(),
                        Some((end - 1, newest)),
                        "{case} {segment}"
                    );
                }
                let mut model = four_segments();
                let end = model.log.end();
                model.restart();
                assert!(model.disk.take_away(&index_files(&model, segment)[which]));
                let opening = Opening { clean, recovery_point: end, log_start: 0 };
                assert_eq!(model.reopen(model.disk.kill(), opening).end, end);
                model.check(&mut Rng(1));
            }
        }
    }
}

#[test]
fn an_index_that_a_snapshot_rebuilds_is_written_only_if_the_segment_is_unchanged() {
    for is_rewritten in [false, true] {
        let mut model = four_segments();
        let end = model.log.end();
        let newest = model.now;
        model.restart();
        let [index, _] = index_files(&model, 0);
        assert!(model.disk.take_away(&index));
        model.log.segments.unload_indexes(0);
        let mut snapshot = model.log.segments.snapshot(0);
        let changes = model.disk.changes();
        assert_eq!(TimeLookup::new(&mut snapshot.segments, end).max_timestamp().unwrap(), Some((end - 1, newest)));
        assert_eq!(model.disk.changes(), changes, "a snapshot does not write");
        if is_rewritten {
            model.log.segments.clear_read_positions();
        }
        model.log.segments.adopt_indexes(&mut model.log.side_writes, &snapshot);
        model.log.write_side_files().unwrap();
        assert_eq!(model.disk.image().contains_key(&index), !is_rewritten);
        model.check(&mut Rng(1));
    }
}

#[test]
fn recovery_leaves_no_stale_entries_in_the_active_indexes() {
    let mut model = four_segments();
    model.reopen(model.disk.kill(), scan());
    let expected = model.disk.image();
    for path in index_files(&model, 3) {
        assert!(model.disk.tamper(&path, |file| *file = vec![0xff; file.len() + 24]));
    }
    model.reopen(model.disk.kill(), scan());
    for path in index_files(&model, 3) {
        assert_eq!(model.disk.image()[&path], expected[&path], "{path}");
    }
}

#[test]
fn a_torn_file_forces_a_scan_after_a_clean_shutdown() {
    let mut model = four_segments();
    let end = model.log.end();
    model.restart();
    assert!(model.disk.tamper(&log_file(&model, 3), |file| file.extend([0; 100])));
    let found = model.reopen(model.disk.kill(), Opening { clean: true, recovery_point: end, log_start: 0 });
    assert!(found.scanned);
    assert_eq!((found.end, found.truncated_bytes), (end, 100));
    model.check(&mut Rng(1));
}

#[test]
fn a_corrupt_producer_snapshot_is_skipped() {
    let mut model = Model::new(small());
    let mut producers = kq_base::record::producer::Producers::new();
    for sequence in 0..30 {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(5, None, Some(b"v"), &[]);
        builder.set_producer(9, 2, sequence);
        let bytes = builder.finish();
        producers.apply(&BatchHeader::peek(&bytes).unwrap(), i64::from(sequence), 5);
        model.append(&[bytes]).unwrap();
        if sequence % 10 == 9 {
            model.log.save_producers(model.log.end(), &producers.encode()).unwrap();
        }
    }
    model.sync().unwrap();
    for (damaged_snapshots, replayed) in [(0, 0), (1, 10), (2, 20), (3, 30)] {
        for offset in [30, 20, 10].iter().take(damaged_snapshots) {
            model.disk.tamper(&format!("{DIR}/{offset:020}.snapshot"), |file| file[8] ^= 1);
        }
        let opening = Opening { clean: true, recovery_point: 30, log_start: 0 };
        let found = model.reopen(model.disk.kill(), opening);
        let producer = found.producers.get(9).unwrap();
        assert_eq!((producer.epoch, producer.last_sequence(), producer.last_offset()), (2, 29, 29));
        assert_eq!(found.replayed_batches, replayed);
        assert_eq!(producer.batches.len(), 5, "all batches that may be in flight");
    }
}

#[test]
fn a_missing_leader_epoch_checkpoint_is_rebuilt_from_the_batches() {
    let mut model = four_segments();
    assert_eq!(model.reopen(model.disk.kill(), scan()).epochs, [(7, 0)]);
    model.log.epochs.save(vec![(2, 0), (7, 3), (9, 1000)]);
    model.sync().unwrap();
    assert_eq!(model.reopen(model.disk.kill(), scan()).epochs, [(2, 0), (7, 3)], "epochs past the end are dropped");
}

#[test]
fn a_log_that_ends_below_its_start_offset_restarts_at_that_offset() {
    let mut model = four_segments();
    let end = model.log.end();
    let found = model.reopen(model.disk.kill(), Opening { log_start: end + 50, ..scan() });
    assert_eq!((found.start, found.end), (end + 50, end + 50));
    model.batches.clear();
    model.append(&[batch_of(&[(1, None, None)])]).unwrap();
    model.check(&mut Rng(1));
    let found = model.reopen(model.disk.kill(), Opening { log_start: end + 50, ..scan() });
    assert_eq!((found.start, found.end), (end + 50, end + 51));
}

#[test]
fn leftover_files_do_not_affect_recovery() {
    let mut model = four_segments();
    let end = model.log.end();
    for name in ["00000000000000000000.log.cleaned", "00000000000000000003.log.deleted", "x.tmp", "notes", "1.log"] {
        use crate::Disk;
        model.disk.create(&format!("{DIR}/{name}")).unwrap();
    }
    assert_eq!(model.reopen(model.disk.kill(), scan()).end, end);
    model.check(&mut Rng(1));
    let names: Vec<String> = model.disk.image().into_keys().collect();
    assert!(
        !names.iter().any(|n| n.ends_with(".cleaned") || n.ends_with(".deleted") || n.ends_with(".tmp")),
        "{names:?}"
    );
}

#[test]
fn rule_17_a_partition_directory_records_its_topic_id() {
    let model = Model::new(small());
    assert_eq!(crate::topic_id_of(&model.disk, DIR).unwrap(), Some(name().topic_id));
    assert_eq!(
        model.disk.image()[&format!("{DIR}/partition.metadata")],
        b"version: 0\ntopic_id: GWWRBfA4S5qG1yQbCgT5sg\n"
    );
    assert!(exists(&model.disk, &name()).unwrap());
    assert_eq!(crate::parse_dir_name("a-b-12"), Some(("a-b", 12)));
    assert_eq!(crate::parse_dir_name("a-01"), None);
    let disk = model.disk.clone();
    let deleted = model.log.delete().unwrap();
    assert_eq!(deleted, "topic-0.19659105f0384b9a86d7241b0a04f9b2-delete");
    assert!(crate::is_deleted_dir(&deleted) && crate::parse_dir_name(&deleted).is_none());
    assert!(!exists(&disk, &name()).unwrap());
}
