//! The local replica state shared by leaders and followers: the appended, synced and committed offsets.
//!
//! Invariants, after every call:
//! - `start <= last_stable_offset <= high_watermark <= appended <= end`, and `on_disk <= appended`;
//! - the high watermark, the last stable offset and the log start offset never decrease;
//! - at most one sync is in flight.

use super::epochs::Epochs;
use super::leader::{Durability, Moved};
use kq_base::event::Opened;
use kq_base::record::batch::BatchHeader;
use kq_base::record::producer::Producers;
use kq_base::types::{Epoch, Millis, Offset};
use std::collections::VecDeque;

/// The offsets and state of the local replica.
#[derive(Debug)]
pub(super) struct Local {
    pub start: Offset,
    /// For a tiered partition: its log start offset as far as it is known.
    pub remote_start: Option<Offset>,
    pub high_watermark: Offset,
    /// The end of what a power cut leaves. See also [`Local::synced`].
    pub on_disk: Offset,
    pub appended: Offset,
    /// No member lacks a committed record below this offset, even after a crash. -1 until that is known.
    pub synced_by_all: Offset,
    /// The next offset to assign.
    pub end: Offset,
    pub epochs: Epochs,
    pub producers: Producers,
    pub durability: Durability,
    sync_in_flight: bool,
    dirty_since: Option<Millis>,
    dirty_from: Offset,
    /// Whether a segment was closed since the last sync was requested.
    rolled: bool,
    /// Offsets of the transaction markers that are not on disk yet, in order.
    unsynced_markers: VecDeque<Offset>,
}

impl Local {
    /// Creates the state of a newly opened log. `high_watermark` is clamped to the log's range.
    pub(super) fn new(opened: Opened, high_watermark: Offset, durability: Durability) -> Local {
        assert!(opened.start <= opened.end, "the log start offset must not exceed the log end offset");
        let mut local = Local {
            start: opened.start,
            remote_start: None,
            high_watermark: high_watermark.clamp(opened.start, opened.end),
            on_disk: opened.synced.min(opened.end),
            appended: opened.end,
            synced_by_all: -1,
            end: opened.end,
            epochs: Epochs::new(opened.epochs),
            producers: opened.producers,
            durability,
            sync_in_flight: false,
            dirty_since: None,
            dirty_from: opened.end,
            rolled: false,
            unsynced_markers: VecDeque::new(),
        };
        local.producers.forget_committed(local.high_watermark);
        local.producers.trim(local.start);
        local
    }

    pub(super) fn check_invariants(&self) {
        let offsets = [self.start, self.last_stable_offset(), self.high_watermark, self.appended, self.end];
        assert!(offsets.is_sorted() && self.on_disk <= self.appended, "{offsets:?} and {} are in order", self.on_disk);
        let epochs = self.epochs.entries();
        assert!(epochs.is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1), "the leader epochs {epochs:?} increase");
        assert!(self.unsynced_markers.iter().all(|marker| (self.on_disk..self.end).contains(marker)));
    }

    /// Adds a batch at `base` to the producer state. It may be a transaction marker.
    pub(super) fn apply_batch(&mut self, now: Millis, header: &BatchHeader, batch: &[u8], base: Offset) {
        self.producers.apply_batch(header, batch, base, now);
        if header.is_control() {
            self.unsynced_markers.push_back(base);
        }
    }

    /// The first offset of the oldest transaction whose marker is not below the high watermark, or else the high
    /// watermark. Deleting the beginning of an open transaction moves it to the log start offset.
    pub(super) fn last_stable_offset(&self) -> Offset {
        self.producers.last_stable_offset(self.high_watermark).max(self.start)
    }

    /// The end of the records that count as synced. In page-cache mode, only a marker must be on disk for that, because its
    /// coordinator does not send it again, and the producer's next marker would then decide its transaction.
    pub(super) fn synced(&self) -> Offset {
        match self.durability {
            Durability::Disk => self.on_disk,
            Durability::PageCache { .. } => self.first_unsynced_marker().unwrap_or(self.appended),
        }
    }

    /// The high watermark, as far as this replica meets the durability setting. Others may have synced more.
    pub(super) fn durable_high_watermark(&self) -> Offset {
        match self.durability {
            Durability::Disk => self.high_watermark.min(self.on_disk.max(self.start)),
            Durability::PageCache { .. } => self.high_watermark,
        }
    }

    /// The first marker that is in the page cache but not on disk.
    fn first_unsynced_marker(&self) -> Option<Offset> {
        self.unsynced_markers.front().copied().filter(|marker| *marker < self.appended)
    }

    /// Where a log that ends at `offset` with last epoch `last_epoch` diverges from this one, if it does.
    pub(super) fn diverging(&self, last_epoch: Epoch, offset: Offset) -> Option<(Epoch, Offset)> {
        match self.epochs.end_of(last_epoch, self.end) {
            Some((epoch, end)) => {
                if epoch < last_epoch || end < offset {
                    Some((epoch, end))
                } else {
                    None
                }
            }
            // All local records are from later epochs.
            None => {
                let first = self.epochs.entries().first().map_or(self.end, |(_, first)| *first);
                if first < offset { Some((last_epoch, first)) } else { None }
            }
        }
    }

    /// Reports a closed segment. It is synced soon regardless of the durability setting, because until then it must be
    /// scanned after a crash and its files stay open even if retention deletes them.
    pub(super) fn rolled(&mut self) {
        self.rolled = true;
    }

    /// Reports that everything below `end` is in the page cache.
    pub(super) fn appended_to(&mut self, now: Millis, end: Offset) {
        assert!(
            end >= self.appended && end <= self.end,
            "append ends at {end}, not in {}..={}",
            self.appended,
            self.end
        );
        self.appended = end;
        self.dirty_since.get_or_insert(now);
    }

    /// Reports that everything below `end` is on disk.
    pub(super) fn synced_to(&mut self, now: Millis, end: Offset) {
        self.sync_in_flight = false;
        self.on_disk = self.on_disk.max(end.min(self.appended));
        self.unsynced_markers.retain(|marker| *marker >= self.on_disk);
        self.dirty_from = self.on_disk;
        self.dirty_since = if self.on_disk < self.appended { Some(now) } else { None };
    }

    /// Advances the high watermark to `upto`, capped at the appended offset. Returns whether it moved.
    pub(super) fn commit(&mut self, upto: Offset) -> bool {
        let before = self.high_watermark;
        self.high_watermark = before.max(upto.min(self.appended));
        assert!(self.start <= self.high_watermark && self.high_watermark <= self.appended && self.appended <= self.end);
        let has_moved = self.high_watermark > before;
        if has_moved {
            self.producers.forget_committed(self.high_watermark);
        }
        has_moved
    }

    /// Whether a sync should start now. If so, it is marked as in flight.
    pub(super) fn wants_sync(&mut self) -> bool {
        if self.sync_in_flight || self.on_disk >= self.appended {
            return false;
        }
        let is_due = match self.durability {
            Durability::Disk => true,
            Durability::PageCache { flush_messages, .. } => {
                self.rolled
                    || self.first_unsynced_marker().is_some()
                    || self.appended - self.dirty_from >= flush_messages
            }
        };
        self.sync_in_flight = is_due;
        self.rolled &= !is_due;
        is_due
    }

    /// Like `wants_sync`, whatever the durability setting.
    pub(super) fn request_sync(&mut self) -> bool {
        let is_due = !self.sync_in_flight && self.on_disk < self.appended;
        self.sync_in_flight |= is_due;
        is_due
    }

    pub(super) fn moved(&mut self, high_watermark: bool) -> Moved {
        Moved { high_watermark, sync: self.wants_sync() }
    }

    /// When `flush.ms` requires a sync, unless one happens earlier.
    pub(super) fn flush_deadline(&self) -> Option<Millis> {
        match self.durability {
            Durability::PageCache { flush_ms, .. } if !self.sync_in_flight => {
                self.dirty_since.map(|since| since.saturating_add(flush_ms))
            }
            _ => None,
        }
    }

    /// Whether `flush.ms` requires a sync now.
    pub(super) fn flush_due(&mut self, now: Millis) -> bool {
        let due = self.flush_deadline().is_some_and(|deadline| deadline <= now);
        self.sync_in_flight |= due;
        due
    }

    /// Reports that the log start offset has advanced.
    pub(super) fn trimmed_to(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.high_watermark = self.high_watermark.max(self.start);
        self.appended = self.appended.max(self.start);
        self.end = self.end.max(self.start);
        self.epochs.trim_to(self.log_start());
        self.producers.forget_committed(self.high_watermark);
        self.producers.trim(self.start);
    }
}
