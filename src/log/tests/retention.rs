//! Retention and DeleteRecords: which segments are deleted, and that offsets are never reused.

use super::*;

fn at(timestamp: Millis) -> Vec<u8> {
    batch_of(&[(timestamp, None, Some("some value of some length"))])
}

fn bases(model: &Model) -> Vec<Offset> {
    model.log.segments.sizes().map(|(base, _)| base).collect()
}

/// Ten single-record batches, two per segment.
fn five_segments(config: LogConfig) -> Model {
    let two = 2 * at(0).len() as u32;
    let mut model = Model::new(LogConfig { segment_bytes: two, file_delete_delay_ms: 0, ..config });
    for i in 0..10 {
        model.append(&[at(1000 + i * 100)]).unwrap();
    }
    model.sync().unwrap();
    assert_eq!(bases(&model), [0, 2, 4, 6, 8]);
    model
}

#[test]
fn segments_expire_by_their_largest_timestamp() {
    let mut model = five_segments(LogConfig { retention_ms: 1000, ..LogConfig::default() });
    assert_eq!(model.log.retain(2100, 2100, 10).unwrap(), None, "the first segment is exactly retention.ms old");
    assert_eq!(model.log.retain(2101, 2101, 10).unwrap(), Some(2));
    assert_eq!(model.log.retain(2101, 2101, 10).unwrap(), None);
    assert_eq!(model.log.retain(2501, 2501, 5).unwrap(), Some(4), "nothing above the high watermark");
    assert_eq!(bases(&model), [4, 6, 8]);
    model.check(&mut Rng(1));
    model.restart();
    assert_eq!(model.log.retain(2501, 2501, 10).unwrap(), Some(6), "timestamps survive a restart");
}

#[test]
fn the_log_end_offset_is_kept_when_all_segments_expire() {
    let mut model = five_segments(LogConfig { retention_ms: 1000, ..LogConfig::default() });
    assert_eq!(model.log.retain(9999, 9999, 10).unwrap(), Some(10));
    assert_eq!((bases(&model), model.log.size_bytes()), (vec![10], 0));
    model.log.sweep(9999).unwrap();
    // Offsets must not be reused, even after an immediate power failure.
    for opening in [Opening::default(), Opening { log_start: 10, ..Opening::default() }] {
        let found = model.reopen(model.disk.power_cut_all_lost(), opening);
        assert_eq!(found.end, 10);
    }
    model.batches.clear();
    model.append(&[at(9999)]).unwrap();
    model.check(&mut Rng(1));
}

#[test]
fn segments_beyond_the_retention_size_are_deleted() {
    let two = 2 * at(0).len() as i64;
    let mut model = five_segments(LogConfig { retention_ms: -1, retention_bytes: 2 * two + 1, ..LogConfig::default() });
    assert_eq!(model.log.retain(0, 0, 10).unwrap(), Some(4), "at least retention.bytes remain");
    assert_eq!(model.log.size_bytes(), 3 * two as u64);
    assert_eq!(model.log.retain(0, 0, 10).unwrap(), None);
    let mut model = five_segments(LogConfig { retention_bytes: 0, delete: false, ..LogConfig::default() });
    assert_eq!(model.log.retain(i64::MAX, i64::MAX, 10).unwrap(), None, "not for cleanup.policy=compact");
}

#[test]
fn rule_22_deleted_records_stay_deleted() {
    let mut model = five_segments(LogConfig { retention_ms: -1, ..LogConfig::default() });
    assert_eq!(model.log.segments.trim(5), 5);
    assert_eq!(model.log.segments.trim(3), 5, "the start only moves up");
    assert_eq!((model.log.start(), bases(&model).len()), (5, 5));
    assert_eq!(TimeLookup::new(&mut model.log.segments, 10).find_time(0).unwrap(), Some((5, 1500)));
    model.check(&mut Rng(1));
    assert_eq!(model.log.retain(0, 0, 10).unwrap(), Some(5), "segments below the start are removed");
    assert_eq!(bases(&model), [4, 6, 8]);
    assert_eq!(model.log.sweep(0).unwrap(), 2);
    let names: Vec<_> = model.disk.image().into_keys().filter(|n| n.ends_with(".log")).collect();
    assert_eq!(names.len(), 3);
    let found = model.reopen(model.disk.kill(), Opening { log_start: 5, ..Opening::default() });
    assert_eq!(found.start, 5);
    assert_eq!(model.log.segments.trim(99), 10, "capped at the log end offset");
}

#[test]
fn resume_requires_a_durable_log_start() {
    let mut model = five_segments(LogConfig { retention_ms: -1, ..LogConfig::default() });
    model.log.segments.trim(6);
    assert_eq!(model.log.retain(0, 0, 10).unwrap(), Some(6));
    assert!(
        model.log.resume_after_failed_append(0).unwrap().is_none(),
        "the old segments still exist and the checkpoint is 0"
    );
    assert_eq!(model.log.resume_after_failed_append(6).unwrap().map(|found| (found.start, found.end)), Some((6, 10)));
    model.log.sweep(0).unwrap();
    assert!(model.log.resume_after_failed_append(0).unwrap().is_some(), "the old segments are deleted");
}

#[test]
fn removed_segments_stay_readable_until_the_delete_delay_ends() {
    let mut model = five_segments(LogConfig { retention_ms: 1000, ..LogConfig::default() });
    model.log.segments.configure(Arc::new(LogConfig { file_delete_delay_ms: 60_000, ..(*model.config).clone() }));
    let read = Read { log: LogId(0), offset: 0, upto: 10, max_bytes: 1 << 20, at_least_one: true, skip_empty: false };
    let range = model.log.segments.locate(&read).unwrap().unwrap();
    model.log.segments.configure(Arc::new(LogConfig { retention_ms: 1000, ..(**model.log.config()).clone() }));
    assert_eq!(model.log.retain(2101, 2101, 10).unwrap(), Some(2));
    assert_eq!(model.log.segments.locate(&read).unwrap(), None, "a read of a deleted offset must not skip ahead");
    assert_eq!(model.log.deleted.sweep_due(&model.log.segments), Some(62_101));
    assert_eq!(model.log.sweep(62_100).unwrap(), 0);
    assert!(model.log.segments.file_of(&range).unwrap().is_some());
    assert_eq!(model.log.sweep(62_101).unwrap(), 1);
    assert!(model.log.segments.file_of(&range).unwrap().is_none());
}

#[test]
fn records_without_a_timestamp_age_from_the_last_write() {
    for earlier in [-1, 100] {
        let mut model = Model::new(LogConfig { retention_ms: 1000, ..LogConfig::default() });
        for (offset, now, bytes) in [(0, 100, at(earlier)), (1, 5000, at(-1))] {
            model.log.append(now, &[AppendBatch { base_offset: offset, epoch: 0, bytes: &bytes }]).unwrap();
        }
        assert_eq!(model.log.retain(6000, 6000, 2).unwrap(), None);
        assert_eq!(model.log.retain(6001, 6001, 2).unwrap(), Some(2));
    }
}

#[test]
fn records_without_a_timestamp_roll_a_segment_by_the_clock() {
    for earlier in [-1, 100] {
        let mut model = Model::new(LogConfig { segment_ms: 1000, ..LogConfig::default() });
        let start = model.now;
        for (offset, now, bytes) in [(0, start, at(earlier)), (1, start + 500, at(-1)), (2, start + 1500, at(-1))] {
            model.log.append(now, &[AppendBatch { base_offset: offset, epoch: 0, bytes: &bytes }]).unwrap();
        }
        assert_eq!(bases(&model), [0, 2]);
    }
}
