//! `Round`: the I/O of one round of compaction, in steps of bounded size so that it can be throttled and cancelled.
//!
//! A round first reads the transaction indexes. It scans all source segments, for the keys of the dirty range and for the
//! batches that producer state needs. It then copies the retained records, one group of segments at a time.

use super::key_map::KeyMap;
use super::{Compacted, CompactionPlan, Output, RemainingAborts, Source};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use crate::names::{CLEANED, INDEX, LOG, TIME_INDEX, remove_optional, segment_path};
use crate::retained_batches::RetainedBatches;
use crate::scanner::{BatchScanner, BatchSummary, HEADER_SCAN_BYTES, SCAN_BYTES};
use crate::segment::{SEGMENT_BYTES_MAX, Segment};
use crate::txn_index::AbortedRanges;
use kq_base::record::compact::{FilterResult, empty, filter, filter_decoded};
use kq_base::record::transactions::AbortedTxn;
use kq_base::record::{BatchHeader, Decoded, Marker, Record, RecordError, check, decode};
use kq_base::types::Offset;

/// Maximum decompressed size of a batch.
const DECODED_BYTES_MAX: usize = 256 << 20;
/// Size of the write buffer for cleaned batches.
const WRITE_BYTES: usize = 2 << 20;
/// The number of keys that are prefetched together.
const PREFETCH_RECORDS: usize = 64;

/// A round of compaction in progress.
pub struct Round<D: Disk> {
    plan: CompactionPlan<D>,
    keys: KeyMap,
    aborted: AbortedRanges,
    retained: RetainedBatches,
    /// `cleaned_to` is the offset up to which `keys` is complete.
    result: Compacted,
    phase: Phase,
    /// The index of the source that is being read, and the position of its next batch.
    source: usize,
    position: u64,
    /// The offset after the last scanned batch.
    scanned_to: Offset,
    group: Option<Group<D>>,
    /// Bytes read and written so far.
    io_bytes: u64,
    is_discarded: bool,
    /// The caller takes the outputs in parts, so that the round needs no more space than two segments.
    is_in_parts: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Reads the transaction indexes.
    Aborts,
    /// Reads keys and batch headers.
    Map,
    /// The key map is full. Reads the remaining batch headers.
    Headers,
    Copy,
    Done,
}

/// Consecutive sources that become one segment.
struct Group<D: Disk> {
    first: usize,
    last: usize,
    /// `None` for a single segment until one of its batches changes, because it may need no copy.
    writer: Option<SegmentWriter<D>>,
    /// The batches before this position in a single segment are known not to change.
    unchanged_bytes: u64,
}

struct SegmentWriter<D: Disk> {
    file: D::File,
    segment: Segment,
    buffer: Vec<u8>,
}

impl<D: Disk> SegmentWriter<D> {
    fn create(plan: &CompactionPlan<D>, source: &Source<D>) -> DiskResult<Self> {
        let file = plan.disk.create(&format!("{}{CLEANED}", segment_path(&plan.dir, source.base, LOG)))?;
        Ok(SegmentWriter { file, segment: Segment::empty(source.base, source.created), buffer: Vec::new() })
    }

    fn push(&mut self, batch: &[u8], index_interval_bytes: u32) -> DiskResult<()> {
        if let Some(head) = BatchSummary::parse(batch) {
            self.segment.track_batch(&head, index_interval_bytes);
            self.buffer.extend_from_slice(batch);
        }
        if self.buffer.len() >= WRITE_BYTES {
            // Live traffic's syncs queue behind these writes, so the earlier ones must be done before more are queued.
            self.file.sync()?;
            self.flush()?;
            self.file.start_writeback();
        }
        Ok(())
    }

    fn flush(&mut self) -> DiskResult<()> {
        self.file.write_at(&[&self.buffer], u64::from(self.segment.size) - self.buffer.len() as u64)?;
        self.buffer.clear();
        Ok(())
    }

    fn finish(mut self, plan: &CompactionPlan<D>) -> DiskResult<Segment> {
        self.flush()?;
        self.file.sync()?;
        for file in self.segment.create_indexes(&plan.disk, &plan.dir, CLEANED)? {
            file.sync()?;
        }
        Ok(self.segment)
    }
}

impl<D: Disk> Round<D> {
    pub(crate) fn new(plan: CompactionPlan<D>) -> Self {
        let result = Compacted {
            outputs: Vec::new(),
            cleaned_to: plan.cleaned_to,
            removed_aborts: Vec::new(),
            remaining_aborts: RemainingAborts::default(),
            last_removed_marker: None,
            records_kept: 0,
            records_dropped: 0,
            notes: Vec::new(),
        };
        Round {
            keys: KeyMap::new(plan.keys_bytes_max, (plan.now ^ plan.cleaned_to.rotate_left(40)) as u64),
            plan,
            retained: RetainedBatches::default(),
            aborted: AbortedRanges::default(),
            result,
            phase: Phase::Aborts,
            source: 0,
            position: 0,
            scanned_to: 0,
            group: None,
            io_bytes: 0,
            is_discarded: false,
            is_in_parts: false,
        }
    }

    pub fn in_parts(plan: CompactionPlan<D>) -> Self {
        Round { is_in_parts: true, ..Round::new(plan) }
    }

    fn has_part(&self) -> bool {
        let bytes = || self.result.outputs.iter().map(|output| u64::from(output.segment.size)).sum::<u64>();
        let is_between_groups =
            self.phase == Phase::Copy && self.group.is_none() && self.source < self.plan.sources.len();
        self.is_in_parts && is_between_groups && 2 * bytes() > u64::from(self.plan.config.segment_bytes)
    }

    /// The outputs so far, once they are large. The round may continue only after they are installed: a later part may
    /// drop the tombstones of their values.
    pub fn take_part(&mut self) -> Option<Compacted> {
        if !self.has_part() {
            return None;
        }
        // An open file would keep its space.
        self.plan.sources[..self.source].iter_mut().for_each(|source| source.file = None);
        Some(Compacted {
            outputs: std::mem::take(&mut self.result.outputs),
            cleaned_to: self.plan.cleaned_to,
            removed_aborts: std::mem::take(&mut self.result.removed_aborts),
            remaining_aborts: self.result.remaining_aborts.clone(),
            last_removed_marker: self.result.last_removed_marker.take(),
            records_kept: 0,
            records_dropped: 0,
            notes: Vec::new(),
        })
    }

    pub fn io_bytes(&self) -> u64 {
        self.io_bytes
    }

    /// Continues until about `bytes` more were read and written. Returns whether the round is complete.
    ///
    /// # Errors
    /// Any disk error. Partial output is removed immediately, because it may have taken the last free space.
    pub fn step(&mut self, bytes: u64) -> DiskResult<bool> {
        let limit = self.io_bytes.saturating_add(bytes);
        while self.phase != Phase::Done && self.io_bytes < limit && !self.has_part() {
            let advanced = match self.phase {
                Phase::Aborts => self.read_aborts(),
                Phase::Copy => self.copy(limit),
                _ => self.scan(limit),
            };
            match advanced {
                Ok(()) => {}
                // Installing the finished outputs frees space for the next round to continue.
                Err(error) if error.kind == DiskErrorKind::Full && !self.result.outputs.is_empty() => {
                    self.remove_unfinished_files();
                    self.result.notes.push(format!("{}: compaction stopped early: {}", self.plan.dir, error.what));
                    self.result.cleaned_to = self.plan.cleaned_to;
                    self.phase = Phase::Done;
                }
                Err(error) => {
                    self.remove_files();
                    return Err(error);
                }
            }
        }
        Ok(self.phase == Phase::Done)
    }

    /// The result of a complete round.
    pub fn finish(&mut self) -> Compacted {
        assert!(self.is_done(), "the round is not complete");
        let result = &mut self.result;
        Compacted {
            outputs: std::mem::take(&mut result.outputs),
            removed_aborts: std::mem::take(&mut result.removed_aborts),
            remaining_aborts: std::mem::take(&mut result.remaining_aborts),
            last_removed_marker: result.last_removed_marker.take(),
            notes: std::mem::take(&mut result.notes),
            ..*result
        }
    }

    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Notes that the last result will not be installed. The round cannot continue, and its files are to be removed.
    pub fn discard(&mut self) {
        self.is_discarded = true;
    }

    pub fn is_discarded(&self) -> bool {
        self.is_discarded
    }

    /// Removes the output of a round whose step panicked, and returns the error to report.
    pub fn fail_after_panic(&self) -> DiskError {
        self.remove_files();
        let message = format!("log {}: compaction panicked, and is tried again at the next check", self.plan.dir);
        DiskError { kind: DiskErrorKind::Damaged, what: message }
    }

    /// Removes the round's `.cleaned` files. Any that remain are removed when the log is next opened.
    pub fn remove_files(&self) {
        self.plan
            .sources
            .iter()
            .filter(|source| source.file.is_some() || self.is_discarded)
            .for_each(|source| self.remove_cleaned_files(source));
    }

    fn remove_unfinished_files(&self) {
        let last_finished = self.result.outputs.last().and_then(|output| output.covers.last());
        let unfinished = self.plan.sources.iter().filter(|source| Some(&source.base) > last_finished);
        unfinished.for_each(|source| self.remove_cleaned_files(source));
    }

    fn remove_cleaned_files(&self, source: &Source<D>) {
        for ext in [LOG, INDEX, TIME_INDEX] {
            let path = segment_path(&self.plan.dir, source.base, ext);
            let _ = remove_optional(&self.plan.disk, &format!("{path}{CLEANED}"));
        }
    }

    /// The read size for whole batches. What is read ahead at the end of a step is read again by the next.
    fn read_bytes(&self, limit: u64) -> usize {
        (limit - self.io_bytes).clamp(HEADER_SCAN_BYTES as u64, SCAN_BYTES as u64) as usize
    }

    fn read_aborts(&mut self) -> DiskResult<()> {
        let end = self.plan.sources.last().map_or(0, |source| source.end);
        let aborts = self.plan.aborts.find(0..end)?;
        self.aborted = AbortedRanges::of(&aborts);
        self.result.remaining_aborts = RemainingAborts { end, aborts };
        self.phase = Phase::Map;
        Ok(())
    }

    /// Scans the current source, until it ends, the key map is full or `io_bytes` reaches `limit`.
    fn scan(&mut self, limit: u64) -> DiskResult<()> {
        let Some(source) = self.plan.sources.get(self.source) else {
            self.start_copy();
            return Ok(());
        };
        let file = source.file();
        let size = u64::from(source.size);
        let end = source.end;
        self.scanned_to = self.scanned_to.max(source.base);
        let maps_keys = self.phase == Phase::Map && end > self.plan.cleaned_to;
        let read_bytes = if maps_keys { self.read_bytes(limit) } else { HEADER_SCAN_BYTES };
        let mut scanner = BatchScanner::new(&file, self.position, size, read_bytes);
        while let Some((at, head)) = scanner.next()? {
            self.fail_if_damaged(|| head.base_offset < self.scanned_to || head.last_offset >= end)?;
            self.scanned_to = head.last_offset.saturating_add(1);
            if head.producer_id >= 0
                && let Some(header) = scanner.header(at).and_then(|bytes| BatchHeader::peek(bytes).ok())
            {
                self.retained.add(&header);
            }
            self.position = scanner.position();
            self.io_bytes += u64::from(if maps_keys { head.size } else { head.size.min(HEADER_SCAN_BYTES as u32) });
            if maps_keys && head.last_offset >= self.plan.cleaned_to {
                if !head.is_control() && !self.aborted.contains(&head) {
                    self.map_keys(scanner.batch(at, &head)?.unwrap_or(&[]), &head);
                }
                if self.phase != Phase::Map {
                    return Ok(());
                }
                self.result.cleaned_to = head.last_offset + 1;
            }
            if self.io_bytes >= limit {
                return Ok(());
            }
        }
        self.fail_if_damaged(|| self.scanned_to < end)?;
        if scanner.position() < size {
            self.retained.mark_incomplete();
        }
        if maps_keys {
            self.result.cleaned_to = end;
        }
        self.source += 1;
        self.position = 0;
        Ok(())
    }

    fn fail_if_damaged(&self, is_damaged: impl FnOnce() -> bool) -> DiskResult<()> {
        if self.plan.fails_at_damage && is_damaged() {
            let dir = &self.plan.dir;
            let base = self.plan.sources[self.source].base;
            let what = format!("log {dir}: cannot compact segment {base}, which is damaged");
            return Err(DiskError { kind: DiskErrorKind::Damaged, what });
        }
        Ok(())
    }

    /// Adds a batch's keys to the map, or ends [`Phase::Map`] if the map is full.
    fn map_keys(&mut self, batch: &[u8], head: &BatchSummary) {
        let decoded = match decode(batch, DECODED_BYTES_MAX) {
            Ok(decoded) => decoded,
            Err(why) => {
                let dir = &self.plan.dir;
                let offset = head.base_offset;
                return self.result.notes.push(format!("{dir}: cannot compact the batch at offset {offset}: {why}"));
            }
        };
        // Every round maps at least one batch, however small the limit is.
        if self.result.cleaned_to > self.plan.cleaned_to && !self.keys.has_capacity_for(decoded.header.count as usize) {
            self.phase = Phase::Headers;
            return;
        }
        // A batch with an invalid record is kept whole, so its earlier records do supersede older ones.
        let _ = for_each_chunk(&decoded, |records| {
            self.keys.prefetch(records.iter().filter_map(|record| record.key));
            for record in records {
                if let Some(key) = record.key {
                    self.keys.insert(key, record.offset);
                }
            }
        });
    }

    fn start_copy(&mut self) {
        let is_removed = |entry: &mut AbortedTxn| self.retained.is_lone_marker(entry.marker_offset);
        let removed = self.result.remaining_aborts.aborts.extract_if(.., is_removed);
        self.result.removed_aborts = removed.map(|entry| entry.marker_offset).collect();
        let mapped_to = self.result.cleaned_to;
        self.plan.sources.retain(|source| source.base < mapped_to);
        self.phase = Phase::Copy;
        self.source = 0;
        self.position = 0;
    }

    /// Starts a group with the current source and as many later ones as fit into one segment.
    fn start_group(&self) -> DiskResult<Group<D>> {
        let sources = &self.plan.sources[self.source..];
        let max = u64::from(self.plan.config.segment_bytes).min(SEGMENT_BYTES_MAX);
        let mut bytes = u64::from(sources[0].size);
        let fitting = sources[1..].iter().take_while(|source| {
            bytes += u64::from(source.size);
            bytes <= max && source.end - sources[0].base <= i64::from(i32::MAX)
        });
        let more = fitting.count();
        let writer = if more > 0 { Some(SegmentWriter::create(&self.plan, &sources[0])?) } else { None };
        Ok(Group { first: self.source, last: self.source + more, writer, unchanged_bytes: 0 })
    }

    /// Copies from the current source, until it ends or `io_bytes` reaches `limit`. A group with a corrupt segment has
    /// no output.
    fn copy(&mut self, limit: u64) -> DiskResult<()> {
        let mut group = match self.group.take() {
            Some(group) => group,
            None if self.source < self.plan.sources.len() => self.start_group()?,
            None => {
                self.phase = Phase::Done;
                return Ok(());
            }
        };
        if !self.copy_batches(&mut group, limit)? {
            self.group = Some(group);
            return Ok(());
        }
        let source = &self.plan.sources[self.source];
        if self.position < u64::from(source.size) {
            self.result
                .notes
                .push(format!("{}: segment {} is corrupt and was not compacted", self.plan.dir, source.base));
            self.remove_cleaned_files(&self.plan.sources[group.first]);
            self.source = group.last;
        } else if self.source < group.last {
            self.group = Some(group);
        } else if let Some(writer) = group.writer {
            let covers = self.plan.sources[group.first..=group.last].iter().map(|source| source.base).collect();
            self.result.outputs.push(Output { covers, segment: writer.finish(&self.plan)? });
        }
        self.source += 1;
        self.position = 0;
        Ok(())
    }

    /// Returns whether the current source has no more batches.
    fn copy_batches(&mut self, group: &mut Group<D>, limit: u64) -> DiskResult<bool> {
        let source = &self.plan.sources[self.source];
        let file = source.file();
        let size = u64::from(source.size);
        let mut scanner = BatchScanner::new(&file, self.position, size, self.read_bytes(limit));
        while let Some((at, head)) = scanner.next()? {
            self.position = scanner.position();
            self.io_bytes += u64::from(head.size);
            let batch = scanner.batch(at, &head)?.unwrap_or(&[]);
            let counts = (self.result.records_kept, self.result.records_dropped);
            let kept = if at < group.unchanged_bytes {
                FilterResult::Whole
            } else if head.is_control() {
                self.fail_if_damaged(|| check(batch).is_err())?;
                self.filter_marker(batch, &head)
            } else {
                let filtered = self.filter_records(batch, &head);
                self.fail_if_damaged(|| filtered.is_err() && check(batch).is_err())?;
                filtered.unwrap_or(FilterResult::Whole)
            };
            let ends_group = self.source == group.last && self.position >= size;
            let bytes = match &kept {
                FilterResult::Whole => batch,
                FilterResult::Part(bytes) => bytes,
                FilterResult::Nothing if ends_group || self.holds_producer_state(&head) => {
                    &empty(batch).unwrap_or_else(|_| batch.to_vec())
                }
                FilterResult::Nothing => &[],
            };
            if let Some(writer) = &mut group.writer {
                writer.push(bytes, self.plan.config.index_interval_bytes)?;
                self.io_bytes += bytes.len() as u64;
            } else if kept != FilterResult::Whole && bytes != batch {
                // The segment needs a copy after all. Start it from the beginning; this batch is then counted again.
                group.writer = Some(SegmentWriter::create(&self.plan, &self.plan.sources[self.source])?);
                group.unchanged_bytes = at;
                self.position = 0;
                (self.result.records_kept, self.result.records_dropped) = counts;
                return Ok(false);
            }
            if self.io_bytes >= limit {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Filters a control batch. A marker outlives its transaction's batches by `delete.retention.ms` (KIP-534).
    fn filter_marker(&mut self, batch: &[u8], head: &BatchSummary) -> FilterResult {
        let plan = &self.plan;
        if head.is_empty() {
            return FilterResult::Nothing;
        }
        if !self.retained.is_lone_marker(head.base_offset) || Marker::read(batch).is_none() {
            return FilterResult::Whole;
        }
        let Some(horizon) = BatchHeader::peek(batch).ok().and_then(|header| header.delete_horizon()) else {
            let horizon = plan.now.saturating_add(plan.config.delete_retention_ms);
            return filter(batch, Some(horizon), DECODED_BYTES_MAX, |_| true).unwrap_or(FilterResult::Whole);
        };
        // A follower may have copied the horizon with the marker, so its abort can still be listed.
        let is_listed = self.aborted.has_marker(head);
        if horizon > plan.now || is_listed || !plan.lets_expire(head.last_offset) {
            return FilterResult::Whole;
        }
        self.result.last_removed_marker = Some(head.base_offset);
        FilterResult::Nothing
    }

    /// Filters the records of a data batch. The batch is encoded again only if it changes.
    fn filter_records(&mut self, batch: &[u8], head: &BatchSummary) -> Result<FilterResult, RecordError> {
        if self.aborted.contains(head) {
            self.result.records_dropped += check(batch)?.count as u64;
            return Ok(FilterResult::Nothing);
        }
        let plan = &self.plan;
        let keys = &self.keys;
        let decoded = decode(batch, DECODED_BYTES_MAX)?;
        let horizon = decoded.header.delete_horizon();
        // Beyond the mapped range no record is superseded, and older values of a tombstone's key may still exist.
        let is_mapped = head.last_offset < self.result.cleaned_to;
        let forget = is_mapped && plan.lets_expire(head.last_offset) && horizon.is_some_and(|at| at <= plan.now);
        let mut keeps = Vec::with_capacity(decoded.header.count as usize);
        let mut has_tombstones = false;
        for_each_chunk(&decoded, |records| {
            if is_mapped {
                keys.prefetch(records.iter().filter_map(|record| record.key));
            }
            for record in records {
                let is_latest = |key: &[u8]| !is_mapped || keys.get(key).is_none_or(|latest| record.offset >= latest);
                let keep = record.key.is_some_and(is_latest) && (record.value.is_some() || !forget);
                has_tombstones |= keep && record.value.is_none();
                keeps.push(keep);
            }
        })?;
        // Start the retention period of the batch's tombstones.
        let new_horizon = if is_mapped && has_tombstones && horizon.is_none() {
            Some(plan.now.saturating_add(plan.config.delete_retention_ms))
        } else {
            None
        };
        let kept = keeps.iter().filter(|keep| **keep).count();
        let outcome = if kept == 0 {
            FilterResult::Nothing
        } else if kept == keeps.len() && new_horizon.is_none() {
            FilterResult::Whole
        } else {
            let mut keeps = keeps.iter();
            filter_decoded(&decoded, new_horizon, |_| keeps.next() == Some(&true))?
        };
        self.result.records_kept += kept as u64;
        self.result.records_dropped += (keeps.len() - kept) as u64;
        Ok(outcome)
    }

    /// Whether this is one of an active producer's latest batches, which its epoch and sequence checks need.
    fn holds_producer_state(&self, head: &BatchSummary) -> bool {
        let idle_ms = self.plan.now.saturating_sub(head.max_timestamp);
        self.retained.is_latest(head) && idle_ms < self.plan.config.producer_id_expiration_ms
    }
}

/// Visits the records of a batch, up to the first invalid one, [`PREFETCH_RECORDS`] at a time.
fn for_each_chunk(decoded: &Decoded<'_>, mut visit: impl FnMut(&[Record<'_>])) -> Result<(), RecordError> {
    let mut chunk = Vec::with_capacity(PREFETCH_RECORDS.min(decoded.header.count as usize));
    let outcome = decoded.iter().try_for_each(|record| -> Result<(), RecordError> {
        chunk.push(record?);
        if chunk.len() == PREFETCH_RECORDS {
            visit(&chunk);
            chunk.clear();
        }
        Ok(())
    });
    visit(&chunk);
    outcome
}
