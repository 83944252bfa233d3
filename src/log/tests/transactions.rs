//! Transactions in the log: no crash, damaged index, truncation, deletion or compaction changes what a `read_committed`
//! consumer gets.

use super::*;
use crate::{Transfer, Truncation};
use kq_base::event::Tombstones;
use kq_base::record::producer::Producers;
use kq_base::record::{Marker, batches};
use kq_base::types::ProducerId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A log, and the producer state that the broker keeps beside it.
struct Replica {
    model: Model,
    producers: Producers,
}

pub(super) fn data(id: ProducerId, epoch: i16, key: &str) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    builder.set_producer(id, epoch, 0);
    builder.set_transactional();
    builder.push(0, Some(key.as_bytes()), Some(&b"value"[..]), &[]);
    builder.finish()
}

pub(super) fn commit(producer_id: ProducerId, producer_epoch: i16) -> Vec<u8> {
    Marker { producer_id, producer_epoch, coordinator_epoch: 1, commit: true }.encode(0)
}

pub(super) fn abort(producer_id: ProducerId, producer_epoch: i16) -> Vec<u8> {
    Marker { producer_id, producer_epoch, coordinator_epoch: 1, commit: false }.encode(0)
}

/// The producer and first offset of the aborts in the indexes that overlap `offsets`, by first offset.
pub(super) fn indexed(log: &Log<MemoryDisk>, offsets: Range<Offset>) -> Vec<(ProducerId, Offset)> {
    let found = log.txn_index.reader(&log.segments, offsets.start).find(offsets).unwrap();
    let mut aborted: Vec<_> = found.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
    aborted.sort_unstable_by_key(|(_, first)| *first);
    aborted
}

/// A plain batch that needs a segment of its own.
fn filler() -> Vec<u8> {
    batch_of(&[(0, Some("filler"), Some(&"f".repeat(880)))])
}

impl Replica {
    fn with(batches: &[Vec<u8>]) -> Replica {
        let config = LogConfig {
            segment_bytes: 900,
            compact: true,
            delete: false,
            min_cleanable_dirty_ratio: 0.0,
            delete_retention_ms: 1000,
            producer_id_expiration_ms: 100_000,
            ..small()
        };
        let mut replica = Replica { model: Model::new(config), producers: Producers::new() };
        batches.chunks(1).for_each(|batch| replica.append(batch).unwrap());
        replica.model.sync().unwrap();
        replica
    }

    /// Appends with one call, and takes a snapshot after a roll, as the broker does.
    fn append(&mut self, batches: &[Vec<u8>]) -> DiskResult<()> {
        for (offset, batch) in (self.model.log.end()..).zip(batches) {
            self.producers.apply_batch(&BatchHeader::peek(batch).unwrap(), batch, offset, 0);
        }
        if self.model.append(batches)? { self.snapshot() } else { Ok(()) }
    }

    fn snapshot(&mut self) -> DiskResult<()> {
        self.model.log.save_producers(self.model.log.end(), &self.producers.encode())
    }

    fn restart(&mut self) -> Vec<String> {
        let found = self.model.restart();
        self.producers = found.producers;
        found.notes
    }

    fn power_cut(&mut self, recovery_point: Offset, chance: &mut Rng) {
        let disk = self.model.disk.power_cut(&mut || chance.bits());
        let found = self.model.reopen(disk, Opening { recovery_point, ..Opening::default() });
        self.model.forget_above(found.end);
        self.producers = found.producers;
    }

    fn truncate(&mut self, truncation: Truncation) -> DiskResult<()> {
        self.model.log.apply_truncation(truncation, 0)?;
        self.model.forget_above(self.model.log.end());
        self.producers = self.model.log.reload_state()?.producers;
        Ok(())
    }

    fn close_segment(&mut self) {
        self.append(&[filler()]).unwrap();
        self.append(&[filler()]).unwrap();
        self.model.sync().unwrap();
    }

    fn compact(&mut self, now: Millis, tombstones: Tombstones) -> DiskResult<()> {
        let plan = self.model.log.compaction_plan(now, Offset::MAX)?.expect("a segment was closed");
        let compacted = plan.with_tombstones(tombstones).run()?;
        self.producers.forget_aborts(compacted.removed_aborts());
        self.model.log.install(compacted).map(drop)
    }

    fn compaction_round(&mut self, now: Millis, tombstones: Tombstones) {
        self.close_segment();
        self.compact(now, tombstones).unwrap();
    }

    fn aborted(&self) -> Vec<(ProducerId, Offset)> {
        indexed(&self.model.log, self.model.log.start()..Offset::MAX)
    }

    /// The offsets of the transactional records that a `read_committed` consumer gets from one fetch of the whole log.
    fn consume(&mut self) -> Vec<Offset> {
        let stable = self.producers.last_stable_offset(self.model.log.end());
        let mut aborted = indexed(&self.model.log, self.model.log.start()..stable).into_iter().peekable();
        let mut skipped = BTreeSet::new();
        let mut offsets = Vec::new();
        let content = self.model.log.segments.read_all().unwrap();
        for (header, batch) in batches(&content).flatten().take_while(|(header, _)| header.base_offset < stable) {
            while let Some((id, _)) = aborted.next_if(|(_, first)| *first <= header.last_offset()) {
                skipped.insert(id);
            }
            if Marker::read(batch).is_some_and(|marker| !marker.commit) {
                skipped.remove(&header.producer_id);
            }
            let has_records = header.is_transactional() && !header.is_control() && header.count > 0;
            if has_records && !skipped.contains(&header.producer_id) {
                offsets.push(header.base_offset);
            }
        }
        offsets
    }

    /// The offset and record count of each transactional batch.
    fn stored(&mut self) -> Vec<(Offset, i32)> {
        let content = self.model.log.segments.read_all().unwrap();
        let headers = batches(&content).flatten().map(|(header, _)| header);
        headers.filter(BatchHeader::is_transactional).map(|header| (header.base_offset, header.count)).collect()
    }

    fn index_files(&self) -> BTreeMap<String, Vec<u8>> {
        self.model.disk.image().into_iter().filter(|(path, _)| path.contains("txnindex")).collect()
    }
}

fn index_path(base: Offset) -> String {
    format!("{DIR}/{base:020}.txnindex")
}

/// Aborts that start at 0, 1 and 7, with markers at 5, 2 and 9. The segments start at 0, 3, 4, 6 and 7.
fn overlapping() -> Replica {
    let first = [data(1, 0, "a"), data(2, 0, "b"), abort(2, 0), filler(), data(3, 0, "c"), abort(1, 0), filler()];
    let last = [data(2, 0, "d"), commit(3, 0), abort(2, 0), abort(4, 0)];
    let mut replica = Replica::with(&[&first[..], &last[..]].concat());
    replica.snapshot().unwrap();
    replica
}

#[test]
fn an_abort_with_data_is_indexed_in_the_segment_of_its_marker_in_kafkas_format() {
    let mut replica = overlapping();
    let entry = |fields: [i64; 4]| [vec![0, 0], fields.map(i64::to_be_bytes).concat()].concat();
    let mut files = replica.index_files();
    assert!(files.remove(&format!("{DIR}/txnindex-checkpoint")).is_some());
    let expected = [(0, [2, 1, 2, 0]), (4, [1, 0, 5, 4]), (7, [2, 7, 9, 10])];
    assert_eq!(files, BTreeMap::from(expected.map(|(base, fields)| (index_path(base), entry(fields)))));
    assert_eq!(replica.restart(), [""; 0]);
    assert_eq!(indexed(&replica.model.log, 3..8), [(1, 0), (2, 7)]);
    assert_eq!([9, 10].map(|from| replica.producers.aborted(from, 11)), [None, Some(vec![])]);
    assert_eq!(replica.producers.last_stable_offset(5), 0, "an abort above the high watermark is not stable");
    assert_eq!(replica.consume(), [4]);
}

#[test]
fn a_log_without_transactions_has_no_transaction_files() {
    let mut replica = Replica::with(&[filler(), filler()]);
    replica.restart();
    replica.compaction_round(0, Tombstones::Expire);
    replica.truncate(Truncation::From(3)).unwrap();
    assert!(replica.index_files().is_empty());
}

#[test]
fn an_index_is_synced_before_the_recovery_point_passes_it() {
    let mut replica = Replica::with(&[data(1, 0, "a"), abort(1, 0), data(1, 0, "a"), abort(1, 0)]);
    let written = replica.index_files();
    replica.model.disk = replica.model.disk.power_cut_all_lost();
    assert_eq!((replica.index_files(), written[&index_path(0)].len()), (written.clone(), 68));
}

#[test]
fn a_deleted_or_damaged_index_is_rebuilt() {
    let intact = overlapping().index_files();
    for (path, damage) in intact.keys().flat_map(|path| (0..4).map(move |damage| (path, damage))) {
        let mut replica = overlapping();
        let disk = &replica.model.disk;
        assert!(match damage {
            0 => disk.take_away(path),
            1 => disk.tamper(path, Vec::clear),
            2 => disk.tamper(path, |bytes| bytes[17] ^= 1),
            _ => intact.keys().all(|path| disk.take_away(path)),
        });
        assert_eq!(replica.restart().len(), 1, "{path}: the repair is logged");
        assert_eq!(replica.aborted(), [(1, 0), (2, 1), (2, 7)], "{path}, damage {damage}");
        assert_eq!(replica.index_files(), intact);
        assert_eq!(replica.restart(), [""; 0]);
    }
}

#[test]
fn an_index_that_is_damaged_in_an_open_log_fails_its_readers_until_a_reload() {
    for damage in 0..3 {
        let mut replica = overlapping();
        replica.close_segment();
        let intact = replica.index_files()[&index_path(4)].clone();
        let disk = &replica.model.disk;
        assert!(match damage {
            0 => disk.take_away(&index_path(4)),
            1 => disk.tamper(&index_path(4), Vec::clear),
            _ => disk.tamper(&index_path(4), |bytes| bytes[17] ^= 1),
        });
        assert!(replica.model.log.export().aborted(0..1).is_err());
        assert!(replica.compact(0, Tombstones::Expire).is_err());
        assert_eq!(indexed(&replica.model.log, 6..10), [(2, 7)], "other offsets do not need it");
        assert!(replica.model.log.txn_index.is_damaged());

        replica.producers = replica.model.log.reload_state().unwrap().producers;
        assert!(!replica.model.log.txn_index.is_damaged());
        assert_eq!(replica.index_files()[&index_path(4)], intact);
        assert_eq!(replica.consume(), [4]);
    }
}

#[test]
fn an_index_of_several_blocks_is_searched_and_truncated() {
    let mut replica = Replica { model: Model::new(LogConfig::default()), producers: Producers::new() };
    replica.append(&[data(2, 0, "long")]).unwrap();
    for _ in 0..600 {
        replica.append(&[data(1, 0, "a"), abort(1, 0)]).unwrap();
    }
    replica.append(&[abort(2, 0)]).unwrap();
    replica.snapshot().unwrap();
    assert_eq!(replica.restart(), [""; 0]);

    let log = &replica.model.log;
    let (upto, found) = log.txn_index.reader(&log.segments, 510).find_at_most(510..1_202, 2).unwrap();
    let first_offsets: Vec<Offset> = found.iter().map(|entry| entry.first_offset).collect();
    assert_eq!((upto, first_offsets), (515, vec![509, 511, 513, 0]));

    replica.truncate(Truncation::From(600)).unwrap();
    assert_eq!(replica.index_files()[&index_path(0)].len(), 299 * 34);
    replica.append(&[abort(2, 0)]).unwrap();
    assert_eq!(indexed(&replica.model.log, 597..601), [(2, 0), (1, 597)]);
}

#[test]
fn truncating_a_marker_reopens_its_transaction_and_removes_its_entry() {
    let mut replica = overlapping();
    replica.truncate(Truncation::From(5)).unwrap();
    assert_eq!((replica.aborted(), replica.producers.first_open_txn()), (vec![(2, 1)], Some(0)));
    assert!(!replica.index_files().contains_key(&index_path(4)));
    replica.append(&[commit(1, 0), abort(3, 0)]).unwrap();
    replica.snapshot().unwrap();
    assert_eq!(replica.restart(), [""; 0]);
    assert_eq!((replica.aborted(), replica.consume()), (vec![(2, 1), (3, 4)], vec![0]));
}

#[test]
fn a_follower_that_restarts_inside_a_transaction_indexes_the_rest_of_it() {
    let mut replica = overlapping();
    replica.append(&[data(1, 0, "a")]).unwrap();
    replica.truncate(Truncation::All(100)).unwrap();
    assert_eq!((replica.aborted(), replica.producers.first_open_txn()), (vec![], None));
    replica.append(&[data(1, 0, "a"), abort(1, 0), data(1, 0, "a"), commit(1, 0)]).unwrap();
    replica.snapshot().unwrap();
    replica.restart();
    assert_eq!((replica.aborted(), replica.consume()), (vec![(1, 100)], vec![102]));
}

#[test]
fn a_transaction_outlives_its_deleted_batches_and_an_index_goes_with_its_segment() {
    let mut replica = Replica::with(&[data(1, 0, "a"), data(2, 0, "b"), abort(2, 0), filler(), data(1, 0, "a")]);
    replica.model.log.segments.trim(4);
    assert_eq!(replica.model.log.retain(0, 0, 5).unwrap(), Some(4));
    replica.model.log.sweep(0).unwrap();
    assert!(!replica.index_files().contains_key(&index_path(0)));
    assert_eq!(replica.restart(), [""; 0]);
    assert_eq!(replica.producers.last_stable_offset(5), 4);
    replica.append(&[abort(1, 0), data(1, 0, "a"), commit(1, 0)]).unwrap();
    replica.snapshot().unwrap();
    replica.restart();
    assert_eq!((replica.aborted(), replica.consume()), (vec![(1, 0)], vec![6]));
}

#[test]
fn a_snapshot_does_not_reopen_a_transaction_whose_marker_was_deleted() {
    let mut replica = Replica::with(&[data(1, 0, "a")]);
    replica.snapshot().unwrap();
    replica.model.append(&[commit(1, 0), filler()]).unwrap();
    replica.model.log.segments.trim(2);
    replica.restart();
    assert_eq!(replica.producers.last_stable_offset(3), 3);
}

#[test]
fn indexes_move_with_their_log() {
    let mut replica = overlapping();
    let target = MemoryDisk::new();
    let mut copy = Transfer::begin(replica.model.disk.clone(), target.clone(), &name()).unwrap();
    copy.catch_up().unwrap();
    replica.append(&[data(5, 0, "a"), abort(5, 0)]).unwrap();
    replica.snapshot().unwrap();
    replica.model.log.finish().unwrap().sync(&replica.model.disk).unwrap();
    copy.finish().unwrap();
    let opening = Opening { clean: true, recovery_point: 13, log_start: 0 };
    let found = replica.model.reopen(target.power_cut_all_lost(), opening);
    assert_eq!(found.notes, [""; 0]);
    assert_eq!(replica.aborted(), [(1, 0), (2, 1), (2, 7), (5, 11)]);
}

/// Appends, syncs and truncates at random. `recovery_point` is what a checkpoint would hold.
fn random_step(replica: &mut Replica, recovery_point: &mut Offset, chance: &mut Rng) -> DiskResult<()> {
    match chance.below(20) {
        0 => {
            *recovery_point = 0;
            let to = replica.model.log.end() - chance.below(15) as i64;
            replica.truncate(Truncation::From(to.max(0)))
        }
        1..=4 => replica.model.sync().map(|end| *recovery_point = end),
        _ => {
            let mut batches = Vec::new();
            for _ in 0..=chance.below(3) {
                let id = chance.below(3) as i64;
                batches.push(match chance.below(4) {
                    0 => abort(id, 0),
                    1 => commit(id, 0),
                    _ => data(id, 0, "key"),
                });
            }
            replica.append(&batches)
        }
    }
}

#[test]
fn a_power_cut_at_any_time_loses_no_abort_and_invents_none() {
    for seed in 0..100 {
        let mut replica = Replica::with(&[]);
        let mut chance = Rng(seed);
        for _ in 0..5 {
            let mut recovery_point = replica.model.log.end();
            replica.model.disk.freeze_at_change(1 + chance.below(120));
            while random_step(&mut replica, &mut recovery_point, &mut chance).is_ok() {}
            replica.power_cut(recovery_point, &mut chance);
            let mut open = BTreeMap::new();
            let mut aborted = Vec::new();
            for (offset, batch) in &replica.model.batches {
                let id = BatchHeader::peek(batch).unwrap().producer_id;
                let first = *open.entry(id).or_insert(*offset);
                if let Some(marker) = Marker::read(batch) {
                    open.remove(&id);
                    aborted.extend((!marker.commit && first < *offset).then_some((id, first)));
                }
            }
            aborted.sort_unstable_by_key(|(_, first)| *first);
            assert_eq!(replica.aborted(), aborted, "seed {seed}");
            assert_eq!(replica.producers.first_open_txn(), open.into_values().min(), "seed {seed}");
        }
    }
}

#[test]
fn compaction_stops_at_the_last_stable_offset() {
    let mut replica = Replica::with(&[data(1, 0, "a"), commit(1, 0), data(1, 0, "a")]);
    replica.close_segment();
    assert!(replica.model.log.compaction_plan(0, 5).unwrap().is_none(), "the transaction is open");
    replica.append(&[commit(1, 0)]).unwrap();
    replica.model.sync().unwrap();
    assert!(replica.model.log.compaction_plan(0, 5).unwrap().is_none(), "its marker is not replicated");
    replica.compact(0, Tombstones::Expire).unwrap();
    assert_eq!(replica.consume(), [2]);
}

/// One producer commits a key, aborts a new value for it and commits another key. Each marker raises the epoch.
fn abort_between_commits() -> Replica {
    Replica::with(&[data(1, 0, "a"), commit(1, 1), data(1, 1, "a"), abort(1, 2), data(1, 2, "b"), commit(1, 3)])
}

#[test]
fn an_aborted_value_replaces_nothing_and_its_marker_outlives_it() {
    let mut replica = abort_between_commits();
    let with_marker = [0, 1, 3, 4, 5].as_slice();
    let without_marker = [0, 1, 4, 5].as_slice();
    for (now, tombstones, stored, is_listed) in [
        (0, Tombstones::Expire, with_marker, true),
        (5000, Tombstones::Expire, with_marker, false),
        (5999, Tombstones::Expire, with_marker, false),
        (6000, Tombstones::Stay, with_marker, false),
        (6000, Tombstones::Expire, without_marker, false),
    ] {
        replica.compaction_round(now, tombstones);
        for _ in 0..2 {
            let offsets: Vec<Offset> = replica.stored().into_iter().map(|(offset, _)| offset).collect();
            assert_eq!(offsets, stored, "at {now}");
            assert_eq!(replica.consume(), [0, 4], "at {now}");
            assert_eq!(replica.aborted().len(), usize::from(is_listed), "at {now}");
            assert_eq!(replica.index_files().contains_key(&index_path(0)), is_listed, "at {now}");
            assert_eq!(replica.restart(), [""; 0]);
        }
    }
}

#[test]
fn a_marker_stays_until_every_member_has_synced_it() {
    const MARKER: Offset = 3;
    let mut replica = abort_between_commits();
    [0, 5000].into_iter().for_each(|now| replica.compaction_round(now, Tombstones::Expire));
    for (synced_by_all, stays) in [(MARKER, true), (MARKER + 1, false)] {
        replica.close_segment();
        let plan = replica.model.log.compaction_plan(6000, Offset::MAX).unwrap().expect("a segment was closed");
        let compacted = plan.with_tombstones_upto(synced_by_all).run().unwrap();
        replica.model.log.install(compacted).unwrap();
        assert_eq!(replica.stored().iter().any(|(offset, _)| *offset == MARKER), stays);
    }
}

#[test]
fn a_live_producer_keeps_its_last_batch_as_an_empty_one() {
    let mut replica = Replica::with(&[data(1, 0, "a"), abort(1, 0), data(2, 0, "a"), abort(2, 1), data(3, 0, "b")]);
    replica.append(&[commit(3, 0)]).unwrap();
    [0, 1000, 2000].into_iter().for_each(|now| replica.compaction_round(now, Tombstones::Expire));
    assert_eq!(replica.stored(), [(0, 0), (1, 1), (3, 0), (4, 1), (5, 1)], "an empty batch keeps its marker");
    [100_000, 101_000, 102_000].into_iter().for_each(|now| replica.compaction_round(now, Tombstones::Expire));
    assert_eq!(replica.stored(), [(4, 1), (5, 1)]);
}

#[test]
fn a_power_cut_at_any_step_of_compaction_keeps_the_index_consistent_with_the_segments() {
    for round in 0..3 {
        for change in 1.. {
            let mut replica = abort_between_commits();
            (0..round).for_each(|earlier| replica.compaction_round(earlier * 1000, Tombstones::Expire));
            replica.close_segment();
            replica.model.disk.freeze_at_change(change);
            let is_complete = replica.compact(round * 1000, Tombstones::Expire).is_ok();
            replica.power_cut(replica.model.log.end(), &mut Rng(change));
            for later in 3..7 {
                assert_eq!(replica.consume(), [0, 4], "round {round}, change {change}");
                replica.compaction_round(later * 1000, Tombstones::Expire);
            }
            assert_eq!((replica.aborted(), replica.stored().len()), (vec![], 4));
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn an_abort_can_go_through_the_write_ahead_log_and_outlives_its_unsynced_index_entry() {
    let mut replica = Replica::with(&[data(1, 0, "a"), abort(1, 0)]);
    replica.append(&[data(2, 0, "b")]).unwrap();
    replica.model.log.take_dirty_deferred().0.sync(&replica.model.disk).unwrap();
    replica.append(&[abort(2, 0)]).unwrap();
    let append = replica.model.log.take_tail(1 << 20).expect("only the segment needs a sync");
    append.tail.sync().unwrap();
    assert!(replica.model.log.is_dirty(), "a later sync includes the index");
    let disk = replica.model.disk.power_cut_all_lost();
    replica.model.reopen(disk, Opening { recovery_point: append.end, ..Opening::default() });
    assert_eq!(replica.aborted(), [(1, 0), (2, 2)]);
}

#[test]
fn recovery_syncs_the_index_entries_that_a_killed_process_has_left() {
    let mut replica = Replica::with(&[data(1, 0, "a"), abort(1, 0), data(2, 0, "b")]);
    replica.append(&[abort(2, 0)]).unwrap();
    let files = replica.index_files();
    replica.model.reopen(replica.model.disk.clone(), Opening { recovery_point: 4, ..Opening::default() });
    assert_eq!(replica.model.disk.power_cut_all_lost().image()[&index_path(0)], files[&index_path(0)]);
}
