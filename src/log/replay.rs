//! Rebuilds producer state from a snapshot or a [checkpoint](super::resume), and the batches after it.

use super::disk::{Disk, DiskResult};
use super::names::{SNAPSHOT, is_txn_file, read_optional, remove_optional, segment_path};
use super::partition::Log;
use super::recover::{Recovered, SNAPSHOT_BYTES_MAX, snapshot_offsets};
use super::scanner::{BatchScanner, HEADER_SCAN_BYTES};
use crate::record::batch;
use crate::record::producer::Producers;
use crate::types::{Offset, promotion_offset};
use std::ops::Range;

/// How far before a producer snapshot replay starts after a crash, to cover batches that clients may retry.
const LOOK_BACK_BYTES: u64 = 8 << 20;
/// The same after a clean shutdown, in which pending requests were answered.
const LOOK_BACK_CLEAN_BYTES: u64 = 32 << 10;

impl<D: Disk> Log<D> {
    /// Rebuilds producer state from the newest valid snapshot and all later batches. Returns the offset from which
    /// it replayed them: the state has no earlier aborts.
    pub(super) fn load_producers(&mut self, found: &mut Recovered) -> DiskResult<Offset> {
        self.drop_checkpoints_above(self.end)?;
        loop {
            if let Some(from) = self.replay_producers(found)? {
                return Ok(from);
            }
            found.producers = Producers::new();
            found.replayed_batches = 0;
        }
    }

    /// Returns `None` if it has marked new damage, and must start again.
    fn replay_producers(&mut self, found: &mut Recovered) -> DiskResult<Option<Offset>> {
        self.damage.gap = None;
        self.damage.missed = None;
        let names = self.disk.list(&self.dir)?;
        if names.iter().any(|name| is_txn_file(name)) {
            self.transactions.get_or_insert_default();
        }
        let mut snapshots = snapshot_offsets(&names);
        let mut from = self.segments[0].base;
        let mut has_snapshot = false;
        while let Some(offset) = snapshots.pop() {
            let path = segment_path(&self.dir, offset, SNAPSHOT);
            if offset > self.end {
                remove_optional(&self.disk, &path)?;
                continue;
            }
            let bytes = read_optional(&self.disk, &path, SNAPSHOT_BYTES_MAX)?.unwrap_or_default();
            match Producers::decode(&bytes) {
                Ok(producers) => {
                    found.producers = producers;
                    from = offset;
                    has_snapshot = true;
                    break;
                }
                Err(why) => {
                    found.notes.push(format!("deleting invalid producer snapshot {path}: {why}"));
                    remove_optional(&self.disk, &path)?;
                }
            }
        }
        let mut checkpoint = self.newest_checkpoint();
        if let Some((offset, producers)) = &mut checkpoint {
            // At the same offset, the later state is the one that has forgotten producers.
            let is_later =
                *offset > from || (*offset == from && (!has_snapshot || producers.len() <= found.producers.len()));
            if is_later {
                found.producers = std::mem::take(producers);
                from = *offset;
            }
        }
        if from < self.segments[0].base && found.producers.first_open_txn().is_some() {
            // Their markers may have been in the deleted segments. The replay reopens those that have batches left.
            found.producers = found.producers.without_transactions();
        }
        // An Apache Kafka snapshot has only each producer's last batch, but earlier ones may still be retried.
        let look_back = if found.scanned { LOOK_BACK_BYTES } else { LOOK_BACK_CLEAN_BYTES };
        let mut start = self.position_before(
            from,
            if checkpoint.as_ref().is_some_and(|(at, _)| *at == from) { 0 } else { look_back },
        )?;
        let mut older = Producers::new();
        let mut older_end = 0;
        if let Some((offset, producers)) = checkpoint {
            let position = self.position_before(offset, 0)?;
            if position >= start {
                start = position;
                older = producers;
                older_end = offset;
            }
        }

        let (first, mut position) = start;
        let mut promoted_at = promotion_offset(&self.epochs.entries);
        for i in first..self.segments.len() {
            let file = self.segment_file(self.segments[i].base)?;
            let size = u64::from(self.segments[i].size);
            let mut walk = BatchScanner::new(&file, std::mem::take(&mut position), size, HEADER_SCAN_BYTES)
                .salvaging(self.damaged_regions_of(self.segments[i].base));
            let mut next = self.segments[i].base;
            let mut is_suspect = false;
            while let Some((at, head)) = walk.next()? {
                let after = head.last_offset.saturating_add(1);
                self.replay_damaged_regions(next..after, from, &mut found.producers);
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
            is_suspect |= walk.position() < size || (next < self.segment_end(i) && self.must_reach_next_segment(i));
            if is_suspect && self.mark_for_replay(i)? {
                return Ok(None);
            }
            self.replay_damaged_regions(next..self.segment_end(i), from, &mut found.producers);
        }
        // Expired producers are kept here: the broker expires them, because it must know which they are.
        found.producers.remember_earlier(&older);
        Ok(Some(from))
    }

    fn newest_checkpoint(&self) -> Option<(Offset, Producers)> {
        let checkpoint = self.checkpoints.newest_up_to(self.end).filter(|it| it.offset >= self.segments[0].base)?;
        Some((checkpoint.offset, Producers::decode_whole(&checkpoint.producers).ok()?))
    }

    /// `from` is the offset of the snapshot.
    fn replay_damaged_regions(&mut self, offsets: Range<Offset>, from: Offset, producers: &mut Producers) {
        self.note_missed_retries(offsets.start..offsets.end.min(from));
        if self.note_state_gap(offsets.start.max(from)..offsets.end, |offset| producers.last_stable_offset(offset)) {
            // Their markers may be in the damage. The replay reopens those that have batches left.
            *producers = producers.without_transactions();
        }
    }

    /// The segment index and position of a batch at least `bytes` before `offset`, or of the log's first batch.
    fn position_before(&mut self, offset: Offset, mut bytes: u64) -> DiskResult<(usize, u64)> {
        let mut i = self.segment_floor(offset);
        self.index_for_replay(i)?;
        let mut position = self.first_batch(i, offset)?.map_or(u64::from(self.segments[i].size), |(at, _)| at);
        while position < bytes && i > 0 {
            bytes -= position;
            i -= 1;
            position = u64::from(self.segments[i].size);
        }
        self.index_for_replay(i)?;
        let wanted = position.saturating_sub(bytes) as u32;
        Ok((i, u64::from(self.segments[i].indexed_before(&self.disk, &self.dir, wanted, Offset::MAX)?)))
    }
}
