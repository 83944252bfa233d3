//! Checks compaction against a model: the last value of each key is kept, offsets do not change, and a crash at any
//! step of the swap loses nothing.

use super::*;
use kq_base::event::Tombstones;
use kq_base::record::decode;
use std::collections::BTreeMap;

type Latest = BTreeMap<String, (Offset, String)>;

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 900,
        compact: true,
        delete: false,
        min_cleanable_dirty_ratio: 0.0,
        delete_retention_ms: 1000,
        producer_id_expiration_ms: 100_000,
        ..small()
    }
}

/// The last value and offset of each key, excluding deleted keys.
fn latest<'a>(batches: impl Iterator<Item = &'a [u8]>) -> Latest {
    let mut latest = Latest::new();
    for bytes in batches {
        for record in &decode(bytes, 1 << 20).unwrap() {
            let record = record.unwrap();
            let key = String::from_utf8(record.key.unwrap().to_vec()).unwrap();
            match record.value {
                Some(value) => latest.insert(key, (record.offset, String::from_utf8(value.to_vec()).unwrap())),
                None => latest.remove(&key),
            };
        }
    }
    latest
}

fn latest_in_log(model: &mut Model) -> Latest {
    let content = model.log.segments.read_all().unwrap();
    let mut batches = kq_base::record::batches(&content);
    let all: Vec<&[u8]> = batches.by_ref().map(|batch| batch.unwrap().1).collect();
    assert_eq!(batches.rest(), b"");
    for batch in &all {
        kq_base::record::check(batch).unwrap();
    }
    latest(all.into_iter())
}

fn latest_in_model(model: &Model) -> Latest {
    latest(model.batches.iter().map(|(_, bytes)| bytes.as_slice()))
}

fn append_some(model: &mut Model, chance: &mut Rng, batches: usize) {
    for _ in 0..batches {
        model.now += 1;
        let mut builder = Builder::new(if chance.below(3) == 0 { Codec::Zstd } else { Codec::None }, None);
        for _ in 0..=chance.below(4) {
            let key = format!("key-{}", chance.below(12));
            let value = (chance.below(4) > 0).then(|| format!("value-{}", chance.below(1 << 20)));
            builder.push(model.now, Some(key.as_bytes()), value.as_deref().map(str::as_bytes), &[]);
        }
        if chance.below(3) == 0 {
            let id = chance.below(3) as i64;
            let sequence = model.batches.len() as i32 * 10;
            builder.set_producer(id, 0, sequence);
        }
        model.append(&[builder.finish()]).unwrap();
    }
}

fn compact(model: &mut Model) -> DiskResult<bool> {
    let upto = model.log.recovery_point();
    let Some(plan) = model.log.compaction_plan(model.now, upto)? else { return Ok(false) };
    let compacted = plan.run()?;
    assert!(compacted.notes.is_empty(), "{:?}", compacted.notes);
    model.log.install(compacted)?;
    Ok(true)
}

#[test]
fn the_last_value_of_each_key_is_retained() {
    for seed in 0..60 {
        let mut chance = Rng(seed);
        let mut model = Model::new(config());
        for round in 0..6 {
            append_some(&mut model, &mut chance, 30);
            model.sync().unwrap();
            model.now += if chance.below(2) == 0 { 0 } else { 1001 };
            let before = model.log.size_bytes();
            assert!(compact(&mut model).unwrap(), "there is always something to compact here");
            assert!(model.log.size_bytes() < before);
            assert_eq!(latest_in_log(&mut model), latest_in_model(&model), "seed {seed}, round {round}");
            match chance.below(3) {
                0 => drop(model.restart()),
                1 => {
                    let found = model.reopen(model.disk.kill(), Opening { recovery_point: 1, ..Opening::default() });
                    assert_eq!((found.dropped_segments, found.truncated_bytes), (0, 0), "{:?}", found.notes);
                }
                _ => {}
            }
            assert_eq!(latest_in_log(&mut model), latest_in_model(&model), "seed {seed}, round {round}, reopened");
        }
    }
}

/// Some clients advance their position only when a fetch returns a record.
#[test]
fn skip_empty_reads_pass_empty_batches() {
    let mut model = Model::new(config());
    for round in 0..200 {
        model.now += 1;
        let key = if round < 100 { "a" } else { "b" };
        model.append(&[batch_of(&[(model.now, Some(key), Some("some value"))])]).unwrap();
    }
    model.sync().unwrap();
    compact(&mut model).unwrap();
    let upto = model.log.end();
    let mut offset = 0;
    let mut seen = 0;
    assert!(decode(&read(&mut model.log, 0, upto, 1).unwrap(), 1 << 20).unwrap().into_iter().next().is_none());
    while offset < upto {
        let read = Read { log: LogId(0), offset, upto, max_bytes: 1, at_least_one: true, skip_empty: true };
        let range = model.log.segments.locate(&read).unwrap().expect("a batch exists below the end offset");
        let bytes = model.log.segments.content(&read).unwrap();
        assert_eq!(bytes.len(), range.len as usize);
        let records = decode(&bytes, 1 << 20).unwrap();
        let last = records.into_iter().last().expect("a record").unwrap().offset;
        offset = last + 1;
        seen += 1;
    }
    assert!((2..100).contains(&seen), "{seen}");
}

/// Each partial round frees space for the next.
#[test]
fn compaction_succeeds_on_a_nearly_full_disk() {
    let mut model = Model::new(config());
    let mut chance = Rng(1);
    append_some(&mut model, &mut chance, 300);
    model.sync().unwrap();
    let used = |model: &Model| model.disk.image().values().map(Vec::len).sum::<usize>() as u64;
    let before = used(&model);
    let expected = latest_in_model(&model);
    model.disk.set_capacity(Some(before + 1500));
    let mut parts = 0;
    while let Some(plan) = model.log.compaction_plan(model.now, model.log.recovery_point()).unwrap() {
        let compacted = plan.run().unwrap();
        parts += usize::from(!compacted.notes.is_empty());
        assert!(model.log.install(compacted).unwrap() > 0, "each round frees space");
        assert_eq!(latest_in_log(&mut model), expected);
    }
    assert!(parts > 0 && used(&model) < before / 2, "{parts} parts, {} of {before} bytes", used(&model));
}

#[test]
fn rule_21_a_crash_at_any_step_of_the_swap_is_harmless() {
    for seed in 0..12 {
        for n in 1.. {
            let mut chance = Rng(seed);
            let mut model = Model::new(config());
            append_some(&mut model, &mut chance, 60);
            model.sync().unwrap();
            let end = model.log.end();
            let expected = latest_in_model(&model);
            model.disk.freeze_at_change(n);
            let crashed = compact(&mut model).is_err();
            for cut in 0..3 {
                let mut chance = Rng(seed << 40 | n << 8 | cut);
                let disk = if cut == 0 { model.disk.kill() } else { model.disk.power_cut(&mut || chance.bits()) };
                let found = model.reopen(disk, Opening { recovery_point: 1, ..Opening::default() });
                assert_eq!((found.end, found.truncated_bytes), (end, 0), "{:?}", found.notes);
                assert_eq!(latest_in_log(&mut model), expected, "seed {seed}, crash at change {n}");
                for offset in 0..end {
                    let bytes = read(&mut model.log, offset, end, 1).unwrap();
                    assert!(
                        BatchHeader::peek(&bytes).unwrap().next_offset() > offset,
                        "the index points to the wrong batch"
                    );
                }
            }
            compact(&mut model).unwrap();
            assert_eq!(latest_in_log(&mut model), expected);
            if !crashed {
                assert!(n > 20, "only {n} changes");
                break;
            }
        }
    }
}

/// Rolls the active segment so that it can be compacted.
fn close_segment(model: &mut Model) {
    let filler = "f".repeat(880);
    model.append(&[batch_of(&[(model.now, Some("filler"), Some(&filler))])]).unwrap();
    model.append(&[batch_of(&[(model.now, Some("filler"), Some(&filler))])]).unwrap();
    model.sync().unwrap();
}

fn values_of(model: &mut Model, key: &str) -> Vec<Option<String>> {
    let content = model.log.segments.read_all().unwrap();
    let mut values = Vec::new();
    for batch in kq_base::record::batches(&content) {
        for record in &decode(batch.unwrap().1, 1 << 20).unwrap() {
            let record = record.unwrap();
            if record.key == Some(key.as_bytes()) {
                values.push(record.value.map(|v| String::from_utf8(v.to_vec()).unwrap()));
            }
        }
    }
    values
}

#[test]
fn tombstones_are_retained_until_the_delete_horizon() {
    let mut model = Model::new(config());
    model.append(&[batch_of(&[(1, Some("a"), Some("1"))]), batch_of(&[(2, Some("a"), None)])]).unwrap();
    close_segment(&mut model);
    compact(&mut model).unwrap();
    assert_eq!(values_of(&mut model, "a"), [None]);
    model.now = 999;
    close_segment(&mut model);
    compact(&mut model).unwrap();
    assert_eq!(values_of(&mut model, "a"), [None], "tombstones are kept for delete.retention.ms");
    model.now = 1000;
    close_segment(&mut model);
    let plan = model.log.compaction_plan(model.now, i64::MAX).unwrap().unwrap();
    model.log.install(plan.with_tombstones(Tombstones::Stay).run().unwrap()).unwrap();
    assert_eq!(values_of(&mut model, "a"), [None], "tombstones are kept while a replica may lack them");
    close_segment(&mut model);
    compact(&mut model).unwrap();
    assert_eq!(values_of(&mut model, "a"), []);
}

#[test]
fn rule_23_the_last_batch_of_a_live_producer_stays_without_records() {
    let mut model = Model::new(config());
    let mut builder = Builder::new(Codec::None, None);
    builder.push(1, Some(b"a"), Some(b"1"), &[]);
    builder.set_producer(5, 1, 40);
    model.append(&[builder.finish(), batch_of(&[(1, Some("a"), Some("2"))])]).unwrap();
    close_segment(&mut model);
    compact(&mut model).unwrap();
    assert_eq!(values_of(&mut model, "a"), [Some("2".into())]);
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: 1, ..Opening::default() });
    let producer = found.producers.get(5).unwrap();
    assert_eq!((producer.epoch, producer.last_sequence(), producer.last_offset()), (1, 40, 0));
    model.now = 100_001;
    close_segment(&mut model);
    compact(&mut model).unwrap();
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: 1, ..Opening::default() });
    assert!(found.producers.is_empty(), "an expired producer needs no batch");
}

/// A producer may retry a batch whose records compaction removed before the response arrived.
#[test]
fn rule_25_retries_are_detected_as_duplicates_after_compaction_and_a_crash() {
    let mut model = Model::new(config());
    for sequence in 0..7 {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(1, Some(b"a"), Some(b"1"), &[]);
        builder.set_producer(5, 1, sequence);
        model.append(&[builder.finish()]).unwrap();
    }
    model.append(&[batch_of(&[(1, Some("a"), Some("2"))])]).unwrap();
    close_segment(&mut model);
    compact(&mut model).unwrap();
    assert_eq!(values_of(&mut model, "a"), [Some("2".into())]);
    let end = model.log.end();
    let found = model.reopen(model.disk.kill(), Opening { recovery_point: end, ..Opening::default() });
    let producer = found.producers.get(5).unwrap();
    let known: Vec<(i32, Offset)> =
        producer.batches.iter().map(|sent| (sent.last_sequence, sent.last_offset)).collect();
    assert_eq!(known, [(2, 2), (3, 3), (4, 4), (5, 5), (6, 6)]);
    let content = model.log.segments.read_all().unwrap();
    let of_producer = kq_base::record::batches(&content).flatten().filter(|batch| batch.0.producer_id == 5).count();
    assert_eq!(of_producer, 5, "older batches are removed");
}

#[test]
fn unsynced_and_recent_records_are_not_compacted() {
    let mut model = Model::new(LogConfig { min_compaction_lag_ms: 100, ..config() });
    model.append(&[batch_of(&[(50, Some("a"), Some("1"))]), batch_of(&[(50, Some("a"), Some("2"))])]).unwrap();
    let filler = "f".repeat(880);
    model.append(&[batch_of(&[(50, Some("filler"), Some(&filler))])]).unwrap();
    model.now = 1000;
    assert!(!compact(&mut model).unwrap(), "not synced");
    model.sync().unwrap();
    model.now = 149;
    assert!(!compact(&mut model).unwrap(), "too young");
    model.now = 150;
    assert!(model.log.compaction_plan(150, 2).unwrap().is_some());
    assert!(model.log.compaction_plan(150, 1).unwrap().is_none(), "above the last stable offset");
    assert!(compact(&mut model).unwrap());
    assert_eq!(model.log.compactor.cleaned_to(), 2);
    assert!(!compact(&mut model).unwrap(), "nothing new");
}

#[test]
fn many_keys_take_several_rounds() {
    let mut model = Model::new(config());
    for i in 0..200 {
        let key = format!("key-{}", i % 50);
        model.append(&[batch_of(&[(1, Some(&key), Some(&format!("{i}")))])]).unwrap();
    }
    model.sync().unwrap();
    let expected = latest_in_model(&model);
    let mut rounds = 0;
    while let Some(plan) = model.log.compaction_plan(1, i64::MAX).unwrap() {
        let compacted = plan.with_keys_bytes_max(500).run().unwrap();
        model.log.install(compacted).unwrap();
        assert_eq!(latest_in_log(&mut model), expected);
        rounds += 1;
        assert!(rounds < 100, "compaction does not terminate");
    }
    assert!(rounds > 5, "{rounds} rounds");
}

#[test]
fn retention_may_delete_segments_during_compaction() {
    let mut model = Model::new(LogConfig { delete: true, retention_bytes: 0, ..config() });
    append_some(&mut model, &mut Rng(1), 60);
    model.sync().unwrap();
    let plan = model.log.compaction_plan(model.now, i64::MAX).unwrap().unwrap();
    model.log.retain(model.now, model.now, model.log.end()).unwrap();
    let compacted = plan.run().unwrap();
    let before = model.log.size_bytes();
    assert_eq!(model.log.install(compacted).unwrap(), 0);
    assert_eq!(model.log.size_bytes(), before);
    assert!(!model.disk.image().into_keys().any(|name| name.ends_with(".cleaned")));
}

#[test]
fn compaction_keeps_the_age_of_records_without_a_timestamp() {
    let mut model = Model::new(LogConfig { delete: true, retention_ms: 1000, ..config() });
    for value in ["old", "new"] {
        model.append(&[batch_of(&[(-1, Some("key"), Some(value))])]).unwrap();
    }
    model.log.roll(0, false).unwrap();
    model.sync().unwrap();

    model.now = 900;
    assert!(compact(&mut model).unwrap());
    assert_eq!(model.log.retain(1000, 1000, 2).unwrap(), None);
    assert_eq!(model.log.retain(1001, 1001, 2).unwrap(), Some(2));
}
