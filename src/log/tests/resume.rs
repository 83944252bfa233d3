//! Log checkpoints: a recovery or a truncation reads only what follows one, and finds the same state as a full scan.

use super::transactions::{abort, commit, data, indexed};
use super::*;
use crate::names::{INDEX, LOG, TIME_INDEX, replace_file, segment_path};
use crate::resume::CHECKPOINT_FILE;
use crate::{Checks, LogCheckpoint, Truncation};
use kq_base::record::producer::{Producer, Producers};
use kq_base::types::ProducerId;
use std::collections::BTreeSet;

/// Inside a transaction that is aborted later, and late enough for the index files to have entries.
const STORED: Offset = 1_205;
/// A checkpoint above the high watermark, which stays in memory.
const RECENT: Offset = 1_355;
/// Every batch has one record.
const END: Offset = 1_500;

/// Gives the timestamp of the record at an offset.
type Timestamps = fn(Offset) -> Millis;

const ORDERS: [Timestamps; 3] = [ascending, jittered, early_peak];

fn ascending(offset: Offset) -> Millis {
    offset
}

fn jittered(offset: Offset) -> Millis {
    offset + offset * 37 % 101
}

fn early_peak(offset: Offset) -> Millis {
    if offset == 302 { 1_400 } else { offset }
}

/// Each round of ten offsets has one transaction. The idempotent producers change every 50 rounds.
fn batch_at(offset: Offset, timestamps: Timestamps) -> Vec<u8> {
    let round = offset / 10;
    let transactional_id = 100 + round / 40;
    match (offset % 10, round % 2) {
        (0, _) => data(transactional_id, 0, "key"),
        (7, 0) => abort(transactional_id, 0),
        (7, _) => commit(transactional_id, 0),
        (position, _) => {
            let mut builder = Builder::new(Codec::None, None);
            builder.set_producer(round / 50 * 10 + position, 0, (round % 50) as i32);
            builder.push(timestamps(offset), None, Some(&b"value"[..]), &[]);
            builder.finish()
        }
    }
}

fn extend(model: &mut Model, end: Offset, timestamps: Timestamps) {
    let batches: Vec<_> = (model.log.end()..end).map(|offset| batch_at(offset, timestamps)).collect();
    for chunk in batches.chunks(20) {
        model.append(chunk).unwrap();
    }
}

/// A synced log of one segment, with an index entry for every second batch.
fn log_up_to(end: Offset, timestamps: Timestamps) -> Model {
    let mut model = Model::new(LogConfig { index_interval_bytes: 100, ..LogConfig::default() });
    model.log.epochs.save(vec![(7, 0)]);
    extend(&mut model, end, timestamps);
    model.sync().unwrap();
    model
}

fn add_checkpoint(model: &mut Model, offset: Offset, high_watermark: Offset) {
    let mut producers = Producers::new();
    for (base, bytes) in &model.batches[..offset as usize] {
        producers.apply_batch(&BatchHeader::peek(bytes).unwrap(), bytes, *base, 0);
    }
    model.log.add_checkpoint(LogCheckpoint { offset, producers: producers.encode_whole() }, high_watermark);
}

/// Stores a checkpoint as the storage manager does, and returns the offset of the one in the file.
fn store(model: &mut Model, high_watermark: Offset) -> Option<Offset> {
    if model.log.choose_checkpoint(high_watermark) {
        model.log.queue_txn_checkpoint();
        model.log.write_side_files().unwrap();
        model
            .log
            .checkpoints
            .defer_store(&model.log.segments, &model.log.epochs, &model.log.txn_index)
            .unwrap()
            .run()
            .unwrap();
    }
    model.log.checkpoints.stored_offset()
}

fn checkpointed_log(timestamps: Timestamps) -> Model {
    let mut model = log_up_to(RECENT, timestamps);
    add_checkpoint(&mut model, STORED, STORED);
    add_checkpoint(&mut model, RECENT, STORED);
    assert_eq!(store(&mut model, STORED), Some(STORED));

    extend(&mut model, END, timestamps);
    model.sync().unwrap();
    model
}

fn checkpoint_path() -> String {
    format!("{DIR}/{CHECKPOINT_FILE}")
}

/// Opens the log as a broker does after `kill -9`.
fn recover(model: &mut Model, recovery_point: Offset) -> Recovered {
    model.disk = model.disk.kill();
    let disk = model.disk.clone();
    let config = model.config.clone();
    let opening = Opening { recovery_point, ..Opening::default() };
    let (log, found) =
        Log::open_with_damaged_regions(disk, &name(), config, opening, 0, Some(BTreeSet::new()), Checks::default())
            .unwrap();

    model.log = log;
    model.forget_above(found.end);
    model.sync().unwrap();
    found
}

fn truncate(model: &mut Model, to: Offset) -> Recovered {
    model.log.apply_truncation(Truncation::From(to), 0).unwrap();
    model.forget_above(to);
    model.log.reload_state().unwrap()
}

fn bytes_from(model: &Model, offset: Offset) -> u64 {
    model.batches[offset as usize..].iter().map(|(_, bytes)| bytes.len() as u64).sum()
}

#[derive(Debug, PartialEq)]
struct State {
    end: Offset,
    producers: Vec<Producer>,
    aborted: Vec<(ProducerId, Offset)>,
    time_lookups: Vec<Option<(Offset, Millis)>>,
    max_timestamp: Option<(Offset, Millis)>,
}

/// Also checks the lookups by offset. They go backwards, so that they use the index.
fn state_of(model: &mut Model, found: &Recovered) -> State {
    let log = &mut model.log;
    for (base, bytes) in model.batches.iter().rev().step_by(7) {
        assert_eq!(read(log, *base, found.end, 1).as_ref(), Some(bytes), "the batch at {base}");
    }

    State {
        end: found.end,
        producers: found.producers.iter().cloned().collect(),
        aborted: indexed(log, 0..Offset::MAX),
        time_lookups: (0..END + 120)
            .step_by(23)
            .map(|time| TimeLookup::new(&mut log.segments, found.end).find_time(time).unwrap())
            .collect(),
        max_timestamp: TimeLookup::new(&mut log.segments, found.end).max_timestamp().unwrap(),
    }
}

fn state_after_full_scan(end: Offset, timestamps: Timestamps) -> State {
    let model = &mut log_up_to(end, timestamps);
    let found = recover(model, 0);
    assert_eq!(found.scanned_bytes, bytes_from(model, 0));
    state_of(model, &found)
}

/// Checks that the recovery after `change` is the same as without the checkpoint, and that it removes the file.
fn check_ignored(recovery_point: Offset, change: impl Fn(&mut Model)) -> Recovered {
    let reference = &mut checkpointed_log(ascending);
    change(reference);
    assert!(reference.disk.take_away(&checkpoint_path()));
    let expected = recover(reference, recovery_point);

    let model = &mut checkpointed_log(ascending);
    change(model);
    let found = recover(model, recovery_point);

    assert_eq!(found.scanned_bytes, expected.scanned_bytes);
    assert_eq!(found.replayed_batches, expected.replayed_batches);
    assert_eq!(state_of(model, &found), state_of(reference, &expected));
    assert!(!model.disk.image().contains_key(&checkpoint_path()));
    found
}

fn halve(model: &Model, path: &str) {
    assert!(model.disk.tamper(path, |bytes| bytes.truncate(bytes.len() / 2)), "{path} exists");
}

#[test]
fn a_recovery_reads_only_what_follows_the_checkpoint() {
    for timestamps in ORDERS {
        let expected = state_after_full_scan(END, timestamps);
        assert_eq!(expected.aborted.len(), 75);

        // The second recovery shows that the first has left the checkpoint valid.
        let model = &mut checkpointed_log(timestamps);
        for recovery_point in [STORED, END] {
            let found = recover(model, recovery_point);
            assert!(!found.damaged && found.notes.is_empty(), "{:?}", found.notes);

            // The scan begins at the last index entry below the checkpoint.
            let allowed = bytes_from(model, STORED)..=bytes_from(model, STORED - 2);
            assert!(allowed.contains(&found.scanned_bytes), "{} is not in {allowed:?}", found.scanned_bytes);
            assert_eq!(found.replayed_batches, END.abs_diff(STORED));
            assert_eq!(state_of(model, &found), expected);
        }
    }
}

#[test]
fn a_truncation_replays_from_the_newest_checkpoint_that_remains() {
    let cases =
        [(END - 1, RECENT), (RECENT, RECENT), (RECENT - 1, STORED), (STORED, STORED), (STORED - 1, 0), (302, 0)];
    for timestamps in ORDERS {
        let whole = state_after_full_scan(END, timestamps);
        for (to, checkpoint) in cases {
            let model = &mut checkpointed_log(timestamps);
            let found = truncate(model, to);
            assert_eq!(found.replayed_batches, to.abs_diff(checkpoint), "truncated to {to}");
            assert_eq!(state_of(model, &found), state_after_full_scan(to, timestamps));
            assert_eq!(model.disk.image().contains_key(&checkpoint_path()), to >= STORED);

            extend(model, END, timestamps);
            model.sync().unwrap();
            let found = recover(model, END);
            assert_eq!(model.log.checkpoints.stored_offset(), (to >= STORED).then_some(STORED));
            assert_eq!(state_of(model, &found), whole, "rewritten from {to}");
        }
    }
}

#[test]
fn a_truncation_does_not_read_the_earlier_batches_of_its_segment() {
    let model = &mut checkpointed_log(ascending);
    // A scan would end here, or record the damage.
    assert!(model.disk.tamper(&segment_path(DIR, 0, LOG), |bytes| bytes[1_000..80_000].fill(0)));

    assert_eq!(truncate(model, END - 1).end, END - 1);
    assert_eq!(model.log.segments.damaged_ranges().count(), 0);
}

#[test]
fn a_corrupt_checkpoint_is_ignored() {
    let path = checkpoint_path();
    check_ignored(END, |model| halve(model, &path));
    check_ignored(END, |model| assert!(model.disk.tamper(&path, Vec::clear)));
    check_ignored(END, |model| assert!(model.disk.tamper(&path, |bytes| *bytes.last_mut().unwrap() ^= 1)));
}

#[test]
fn a_checkpoint_above_the_recovery_point_is_ignored() {
    assert_eq!(check_ignored(STORED - 1, |_| {}).end, END);
}

/// After a rollback, an earlier release truncates the log and leaves the file as it is.
#[test]
fn a_checkpoint_of_rewritten_batches_is_ignored() {
    let found = check_ignored(END, |model| {
        let stale = model.disk.image().remove(&checkpoint_path()).unwrap();
        truncate(model, STORED - 50);
        // The new batches have the same offsets, sizes and leader epoch.
        extend(model, END, |offset| offset + 1);
        model.sync().unwrap();
        replace_file(&model.disk, DIR, CHECKPOINT_FILE, &stale).unwrap();
    });
    assert_eq!((found.end, found.damaged), (END, false));
}

#[test]
fn a_checkpoint_with_a_short_or_missing_file_is_ignored_and_lost_records_are_reported() {
    for extension in [LOG, INDEX, TIME_INDEX] {
        let path = segment_path(DIR, 0, extension);
        let short = check_ignored(END, |model| halve(model, &path));
        let missing = check_ignored(END, |model| assert!(model.disk.take_away(&path)));

        for found in [short, missing] {
            assert_eq!(found.damaged, extension == LOG, "{extension}: {:?}", found.notes);
            assert_eq!(found.end < END, extension == LOG);
        }
    }
}

#[test]
fn a_loss_after_the_checkpoint_is_reported() {
    let model = &mut checkpointed_log(ascending);
    let lost = bytes_from(model, RECENT) as usize;
    assert!(model.disk.tamper(&segment_path(DIR, 0, LOG), |bytes| bytes.truncate(bytes.len() - lost)));

    let found = recover(model, END);
    assert!(found.damaged, "{:?}", found.notes);
    assert_eq!(state_of(model, &found), state_after_full_scan(RECENT, ascending));
}

#[test]
fn the_stored_checkpoint_is_committed_and_synced() {
    let model = &mut log_up_to(50, ascending);
    extend(model, 60, ascending);
    for offset in [20, 40, 60] {
        add_checkpoint(model, offset, 0);
    }

    assert_eq!(store(model, 19), None);
    assert_eq!(store(model, 39), Some(20));
    assert_eq!(store(model, 40), Some(40));
    assert_eq!(store(model, 60), Some(40), "the recovery point is 50");

    model.sync().unwrap();
    assert_eq!(store(model, 60), Some(60));
    assert_eq!(recover(model, 60).replayed_batches, 0);
}
