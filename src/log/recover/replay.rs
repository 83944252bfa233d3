//! Rebuilds producer state from a snapshot or a [checkpoint](crate::resume) and the batches after it, and the
//! aborted transactions from the [transaction index](crate::txn_index).

use super::LogLoader;
use crate::damage::ReplayGaps;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::names::{
    SNAPSHOT, TXN_CHECKPOINT_FILE, TXN_INDEX, is_txn_file, read_optional, remove_optional, segment_path,
};
use crate::partition::Log;
use crate::producer_snapshot::{SNAPSHOT_BYTES_MAX, list_snapshots, snapshot_offsets};
use crate::resume::Checkpoints;
use crate::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::segment::open_optional;
use crate::segments::Segments;
use kq_base::record::batch;
use kq_base::record::producer::Producers;
use kq_base::record::transactions::Transactions;
use kq_base::types::{Offset, promotion_offset};
use std::ops::Range;

/// How far before a producer snapshot replay starts after a crash, to cover batches that clients may retry.
const LOOK_BACK_BYTES: u64 = 8 << 20;
/// The look-back after a clean shutdown, in which pending requests were answered.
const LOOK_BACK_CLEAN_BYTES: u64 = 32 << 10;

impl<D: Disk> LogLoader<'_, D> {
    /// Rebuilds producer state from the newest valid snapshot and all later batches. Returns the offset from which
    /// it replayed them: the state has no earlier aborts.
    pub(super) fn load_producers(&mut self) -> DiskResult<Offset> {
        let end = self.log.end();
        self.log.drop_checkpoints_above(end)?;
        loop {
            if let Some(from) = self.replay_producers()? {
                return Ok(from);
            }
            self.found.producers = Producers::new();
            self.found.replayed_batches = 0;
        }
    }

    /// Returns `None` if it has found new damage, and must start again.
    fn replay_producers(&mut self) -> DiskResult<Option<Offset>> {
        let Log { segments, gaps, txn_index, checkpoints, epochs, .. } = &mut *self.log;
        let found = &mut self.found;
        gaps.begin_replay();
        let names = segments.disk().list(segments.dir())?;
        if names.iter().any(|name| is_txn_file(name)) {
            txn_index.enable();
        }
        let mut snapshots = snapshot_offsets(&names);
        let mut from = segments.all()[0].base;
        let mut has_snapshot = false;
        while let Some(offset) = snapshots.pop() {
            let path = segment_path(segments.dir(), offset, SNAPSHOT);
            if offset > segments.end() {
                remove_optional(segments.disk(), &path)?;
                continue;
            }
            let bytes = read_optional(segments.disk(), &path, SNAPSHOT_BYTES_MAX)?.unwrap_or_default();
            match Producers::decode(&bytes) {
                Ok(producers) => {
                    found.producers = producers;
                    from = offset;
                    has_snapshot = true;
                    break;
                }
                Err(why) => {
                    found.notes.push(format!("deleting invalid producer snapshot {path}: {why}"));
                    remove_optional(segments.disk(), &path)?;
                }
            }
        }
        let mut checkpoint = newest_checkpoint(segments, checkpoints);
        if let Some((offset, producers)) = &mut checkpoint {
            // At the same offset, the later state is the one that has forgotten producers.
            let is_later =
                *offset > from || (*offset == from && (!has_snapshot || producers.len() <= found.producers.len()));
            if is_later {
                found.producers = std::mem::take(producers);
                from = *offset;
            }
        }
        if from < segments.all()[0].base && found.producers.first_open_txn().is_some() {
            // Their markers may have been in the deleted segments. The replay reopens those that have batches left.
            found.producers = found.producers.without_transactions();
        }
        // An Apache Kafka snapshot has only each producer's last batch, but earlier ones may still be retried.
        let look_back = if found.scanned { LOOK_BACK_BYTES } else { LOOK_BACK_CLEAN_BYTES };
        let mut start = position_before(
            segments,
            from,
            if checkpoint.as_ref().is_some_and(|(at, _)| *at == from) { 0 } else { look_back },
        )?;
        let mut older = Producers::new();
        let mut older_end = 0;
        if let Some((offset, producers)) = checkpoint {
            let position = position_before(segments, offset, 0)?;
            if position >= start {
                start = position;
                older = producers;
                older_end = offset;
            }
        }

        let (first, mut position) = start;
        let mut promoted_at = promotion_offset(epochs.entries());
        for i in first..segments.all().len() {
            let file = segments.file(segments.all()[i].base)?;
            let size = u64::from(segments.all()[i].size);
            let mut walk = BatchScanner::new(&file, std::mem::take(&mut position), size, HEADER_SCAN_BYTES)
                .salvaging(segments.damage().regions_in(segments.all()[i].base));
            let mut next = segments.all()[i].base;
            let mut is_suspect = false;
            while let Some((at, head)) = walk.next()? {
                let after = head.last_offset.saturating_add(1);
                replay_damaged_regions(segments, gaps, next..after, from, &mut found.producers);
                next = after;
                found.replayed_batches += u64::from(head.base_offset >= from);
                if let Some(offset) = promoted_at.take_if(|offset| head.last_offset >= *offset) {
                    if offset >= older_end {
                        older.forget_mirrored();
                    }
                    if offset >= from {
                        found.producers.forget_mirrored();
                    }
                }
                if head.producer_id < 0 || head.base_offset < older_end {
                    continue;
                }
                if let Some((header, bytes)) = walk.header_and_control_batch(at, &head)? {
                    is_suspect |= head.is_control() && batch::check(bytes).is_err();
                    let producers = if head.base_offset < from { &mut older } else { &mut found.producers };
                    producers.apply_batch(&header, bytes, header.base_offset, header.max_timestamp);
                }
            }
            is_suspect |= walk.position() < size || (next < segments.end_of(i) && segments.must_reach_next_segment(i));
            if is_suspect && check_for_replay(segments, i)? {
                return Ok(None);
            }
            replay_damaged_regions(segments, gaps, next..segments.end_of(i), from, &mut found.producers);
        }
        // Expired producers are kept here: the broker expires them, because it must know which they are.
        found.producers.remember_earlier(&older);
        Ok(Some(from))
    }

    /// Verifies and repairs the transaction indexes, and gives them the aborts from `replayed_from` on.
    pub(super) fn load_transactions(&mut self, replayed_from: Offset) -> DiskResult<()> {
        let log = &mut *self.log;
        let found = &mut self.found;
        if !log.txn_index.has_transactions() && !found.producers.has_seen_transactions() {
            return Ok(());
        }
        let verified_to = log.txn_index.load(&log.segments, replayed_from)?;
        if verified_to < replayed_from {
            found.notes.push(format!(
                "{}: rebuilding the transaction index from offset {verified_to}: it is missing or does not match \
                 {TXN_CHECKPOINT_FILE}",
                log.segments.dir()
            ));
            rebuild_txn_indexes(log, verified_to, replayed_from, &mut found.notes)?;
        }

        log.txn_index.add(&log.segments, &found.producers.transactions_mut().take_aborts());
        log.txn_index.restore(&log.segments, &log.gaps, &mut found.producers)?;
        log.rewrite_txn_indexes()?;
        if found.scanned {
            // The process that ended may have left the last entries in the page cache.
            let segments = &self.log.segments;
            let path = segment_path(segments.dir(), segments.active().base, TXN_INDEX);
            self.log.unsynced.on_files_written(open_optional(segments.disk(), &path)?);
        }
        Ok(())
    }
}

fn newest_checkpoint<D: Disk>(segments: &Segments<D>, checkpoints: &Checkpoints) -> Option<(Offset, Producers)> {
    let checkpoint = checkpoints.newest_up_to(segments.end()).filter(|it| it.offset >= segments.all()[0].base)?;
    Some((checkpoint.offset, Producers::decode_whole(&checkpoint.producers).ok()?))
}

/// `from` is the offset of the snapshot.
fn replay_damaged_regions<D: Disk>(
    segments: &Segments<D>,
    gaps: &mut ReplayGaps,
    offsets: Range<Offset>,
    from: Offset,
    producers: &mut Producers,
) {
    gaps.note_missed_retries(segments, offsets.start..offsets.end.min(from));
    let replayed = offsets.start.max(from)..offsets.end;
    if gaps.note_state_gap(segments, replayed, |offset| producers.last_stable_offset(offset)) {
        // Their markers may be in the damage. The replay reopens those that have batches left.
        *producers = producers.without_transactions();
    }
}

/// The segment index and position of a batch at least `bytes` before `offset`, or of the log's first batch.
fn position_before<D: Disk>(segments: &mut Segments<D>, offset: Offset, mut bytes: u64) -> DiskResult<(usize, u64)> {
    let mut i = segments.floor(offset);
    index_for_replay(segments, i)?;
    let mut position = segments.first_batch(i, offset)?.map_or(u64::from(segments.all()[i].size), |(at, _)| at);
    while position < bytes && i > 0 {
        bytes -= position;
        i -= 1;
        position = u64::from(segments.all()[i].size);
    }
    index_for_replay(segments, i)?;
    let wanted = position.saturating_sub(bytes) as u32;
    Ok((i, u64::from(segments.all()[i].indexed_before(segments.disk(), segments.dir(), wanted, Offset::MAX)?)))
}

/// Like `ensure_indexed`, but records the damage that prevents it.
fn index_for_replay<D: Disk>(segments: &mut Segments<D>, i: usize) -> DiskResult<()> {
    let result = segments.ensure_indexed(i);
    if result.as_ref().is_err_and(|error| error.kind == DiskErrorKind::Damaged) && check_for_replay(segments, i)? {
        return segments.ensure_indexed(i);
    }
    result
}

/// Checks segment `i`, which a replay could not read. Returns whether there are new damaged regions.
fn check_for_replay<D: Disk>(segments: &mut Segments<D>, i: usize) -> DiskResult<bool> {
    let end = segments.end();
    Ok(segments.damage().is_kept() && segments.damage_mut().check_segment(i, Some(end), &|_| true)?)
}

/// Finds the aborts whose marker is in `from..upto` by replaying batch headers, and writes one index after the other.
fn rebuild_txn_indexes<D: Disk>(
    log: &mut Log<D>,
    from: Offset,
    upto: Offset,
    notes: &mut Vec<String>,
) -> DiskResult<()> {
    let (start, mut transactions) = transactions_before(&log.segments, from)?;
    for i in log.segments.floor(start)..=log.segments.floor(upto - 1) {
        let Log { segments, gaps, txn_index, side_writes, .. } = &mut *log;
        let base = segments.all()[i].base;
        let size = u64::from(segments.all()[i].size);
        let file = segments.file(base)?;
        let mut walk =
            BatchScanner::new(&file, 0, size, HEADER_SCAN_BYTES).salvaging(segments.damage().regions_in(base));
        let mut next = base;
        let mut is_suspect = false;
        while let Some((at, head)) = walk.next()? {
            let after = head.last_offset.saturating_add(1);
            gaps.note_state_gap(segments, next.max(start)..after.min(upto), |offset| {
                transactions.last_stable_offset(offset)
            });
            next = after;
            if head.is_transactional()
                && head.base_offset >= start
                && let Some((header, batch)) = walk.header_and_control_batch(at, &head)?
            {
                is_suspect |= head.is_control() && kq_base::record::check(batch).is_err();
                transactions.apply(&header, batch, head.base_offset);
            }
        }
        is_suspect |= walk.position() < size || (next < segments.end_of(i) && segments.must_reach_next_segment(i));
        if is_suspect && check_for_replay(segments, i)? {
            return rebuild_txn_indexes(log, from, upto, notes);
        }
        gaps.note_state_gap(segments, next.max(start)..segments.end_of(i).min(upto), |offset| {
            transactions.last_stable_offset(offset)
        });
        if walk.position() < size {
            let at = walk.position();
            notes
                .push(format!("{}: segment {base} is corrupt at byte {at}: its later aborts are lost", segments.dir()));
        }

        // An attempt that found new damage has indexed the segments before it.
        let missing = from.max(txn_index.end())..upto;
        let mut aborts = transactions.take_aborts();
        aborts.retain(|entry| missing.contains(&entry.marker_offset));
        transactions.forget_committed(segments.end_of(i));
        txn_index.add(segments, &aborts);
        txn_index.queue_last(side_writes);
        log.write_side_files()?;
    }
    Ok(())
}

/// The offset and the open transactions of the newest valid snapshot at or below `offset`, or else the log's base
/// offset.
fn transactions_before<D: Disk>(segments: &Segments<D>, offset: Offset) -> DiskResult<(Offset, Transactions)> {
    let first_base = segments.all()[0].base;
    for snapshot in list_snapshots(segments)?.into_iter().rev().filter(|at| (first_base..=offset).contains(at)) {
        let path = segment_path(segments.dir(), snapshot, SNAPSHOT);
        let bytes = read_optional(segments.disk(), &path, SNAPSHOT_BYTES_MAX)?.unwrap_or_default();
        if let Ok(mut producers) = Producers::decode(&bytes) {
            return Ok((snapshot, std::mem::take(producers.transactions_mut())));
        }
    }
    Ok((first_base, Transactions::default()))
}
