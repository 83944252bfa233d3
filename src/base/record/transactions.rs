//! `Transactions`: the open and aborted transactions of one partition, and its last stable offset (KIP-98).

use super::batch::BatchHeader;
use super::marker::Marker;
use crate::types::{Offset, ProducerId};
use crate::wire::{Reader, Writer};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

const ENTRY_VERSION: i16 = 0;
/// The room for ended transactions that is never given back, so that steady traffic does not allocate.
const ENDED_CAPACITY_MIN: usize = 16;

/// An entry of a `.txnindex` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    pub producer_id: ProducerId,
    pub first_offset: Offset,
    pub marker_offset: Offset,
    /// Every transaction that ends after this one starts at or above this offset.
    pub last_stable_offset: Offset,
}

impl AbortedTxn {
    /// Size of an entry.
    pub const BYTES: usize = 34;

    pub fn encode_all(entries: &[AbortedTxn]) -> Vec<u8> {
        let mut w = Writer::with_capacity(entries.len() * AbortedTxn::BYTES);
        for entry in entries {
            w.i16(ENTRY_VERSION);
            w.i64(entry.producer_id);
            w.i64(entry.first_offset);
            w.i64(entry.marker_offset);
            w.i64(entry.last_stable_offset);
        }
        w.into_bytes()
    }

    /// Decodes the entries up to the first one that is incomplete or has an unknown version.
    pub fn decode_all(bytes: &[u8]) -> impl Iterator<Item = AbortedTxn> {
        bytes.chunks(AbortedTxn::BYTES).map_while(|entry| {
            let mut r = Reader::new(entry);
            r.i16().ok().filter(|version| *version == ENTRY_VERSION)?;
            Some(AbortedTxn {
                producer_id: r.i64().ok()?,
                first_offset: r.i64().ok()?,
                marker_offset: r.i64().ok()?,
                last_stable_offset: r.i64().ok()?,
            })
        })
    }
}

/// A position in a partition. Each transaction has its marker below it, is open at it, or begins after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    pub end: Offset,
    /// The producer and first offset of each open transaction.
    pub open: Vec<(ProducerId, Offset)>,
}

impl Cut {
    pub fn at(end: Offset) -> Cut {
        Cut { end, open: Vec::new() }
    }

    /// `END PRODUCER:FIRST…`
    pub fn to_text(&self) -> String {
        let open = self.open.iter().map(|(producer, first)| format!(" {producer}:{first}"));
        std::iter::once(self.end.to_string()).chain(open).collect()
    }

    pub fn parse(text: &str) -> Option<Cut> {
        let mut words = text.split(' ');
        let pair = |word: &str| word.split_once(':').and_then(|(id, first)| id.parse().ok().zip(first.parse().ok()));
        Some(Cut { end: words.next()?.parse().ok()?, open: words.map(pair).collect::<Option<_>>()? })
    }
}

/// A transaction that holds the last stable offset until its marker is below the high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct EndedTxn {
    marker_offset: Offset,
    first_offset: Offset,
}

/// See the [module documentation](self).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The first offset of each open transaction.
    open: BTreeMap<ProducerId, Offset>,
    open_by_offset: BTreeSet<(Offset, ProducerId)>,
    /// Both offsets ascend. A transaction that lies within another one cannot decide the last stable offset, and is
    /// left out.
    ended: VecDeque<EndedTxn>,
    /// In marker order.
    aborted: Vec<AbortedTxn>,
    /// Aborts with a marker below this offset may be only in the log's transaction indexes.
    listed_from: Offset,
    /// Damage in the log hides the outcome of transactions from this offset on.
    unknown_from: Option<Offset>,
}

impl Transactions {
    /// Records any batch at `base_offset`. Only a control batch needs its bytes. Returns whether it added an abort.
    pub fn apply(&mut self, header: &BatchHeader, batch: &[u8], base_offset: Offset) -> bool {
        if !header.is_transactional() || !header.has_producer() {
            return false;
        }
        if !header.is_control() {
            self.begin(header.producer_id, base_offset);
            return false;
        }
        Marker::read(batch).is_some_and(|marker| self.end(marker.producer_id, base_offset, marker.commit))
    }

    /// Opens a transaction, unless the producer has one open.
    pub(super) fn begin(&mut self, producer_id: ProducerId, offset: Offset) {
        if *self.open.entry(producer_id).or_insert(offset) == offset {
            self.open_by_offset.insert((offset, producer_id));
        }
    }

    /// Ends the producer's open transaction, if it has one. Returns whether that added an abort.
    pub(super) fn end(&mut self, producer_id: ProducerId, marker_offset: Offset, commit: bool) -> bool {
        let Some(first_offset) = self.open.remove(&producer_id) else { return false };
        self.open_by_offset.remove(&(first_offset, producer_id));
        self.push_ended(EndedTxn { marker_offset, first_offset });
        if !commit {
            let last_stable_offset = self.first_open().unwrap_or(marker_offset.saturating_add(1));
            self.aborted.push(AbortedTxn { producer_id, first_offset, marker_offset, last_stable_offset });
        }
        !commit
    }

    fn push_ended(&mut self, ended: EndedTxn) {
        self.forget_ended_from(ended.first_offset);
        self.ended.push_back(ended);
    }

    /// The first offset of the oldest open transaction.
    pub(super) fn first_open(&self) -> Option<Offset> {
        self.open_by_offset.first().map(|(offset, _)| *offset)
    }

    /// The first offset of the oldest transaction without a marker below `high_watermark`, or `high_watermark` if that
    /// is lower.
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let replicated = self.ended.partition_point(|ended| ended.marker_offset < high_watermark);
        let unreplicated = self.ended.get(replicated).map(|ended| ended.first_offset);
        unreplicated.into_iter().chain(self.first_open()).chain(self.unknown_from).fold(high_watermark, Offset::min)
    }

    /// Keeps the last stable offset at or below `offset`.
    pub fn set_unknown_from(&mut self, offset: Option<Offset>) {
        self.unknown_from = offset;
    }

    /// Stops tracking the ended transactions whose marker is below `high_watermark`. Their aborts stay listed.
    pub fn forget_committed(&mut self, high_watermark: Offset) {
        while self.ended.front().is_some_and(|ended| ended.marker_offset < high_watermark) {
            self.ended.pop_front();
        }
        let needed = self.ended.len().max(ENDED_CAPACITY_MIN);
        if self.ended.capacity() > 4 * needed {
            self.ended.shrink_to(needed);
        }
    }

    /// Stops tracking the ended transactions that start at or above `offset`. Their aborts stay listed.
    pub fn forget_ended_from(&mut self, offset: Offset) {
        while self.ended.back().is_some_and(|ended| ended.first_offset >= offset) {
            self.ended.pop_back();
        }
    }

    /// Drops the aborts whose marker is below `log_start`.
    pub fn trim(&mut self, log_start: Offset) {
        let deleted = self.aborted.partition_point(|entry| entry.marker_offset < log_start);
        self.aborted.drain(..deleted);
        self.aborted.shrink_to(2 * self.aborted.len());
    }

    /// The memory of the ended and aborted transactions. The open ones count with their producers.
    pub(super) fn memory_bytes(&self) -> usize {
        self.ended.capacity() * size_of::<EndedTxn>() + self.aborted.capacity() * size_of::<AbortedTxn>()
    }

    /// Drops the aborts with these marker offsets, which ascend.
    pub fn forget_aborts(&mut self, markers: &[Offset]) {
        self.aborted.retain(|entry| markers.binary_search(&entry.marker_offset).is_err());
    }

    /// Leaves the aborts whose marker is below `offset` to the log's transaction indexes.
    pub fn list_aborts_from(&mut self, offset: Offset) {
        self.trim(offset);
        self.listed_from = self.listed_from.max(offset);
    }

    /// Leaves the older aborts to the indexes if there are more than `count_max`. Half stay, so that this is rare.
    pub(super) fn limit_aborts(&mut self, count_max: usize) {
        if self.aborted.len() > count_max {
            let last_dropped = self.aborted[self.aborted.len() - count_max / 2 - 1];
            self.list_aborts_from(last_dropped.marker_offset + 1);
        }
    }

    /// Removes the aborts, in marker order, for a caller that indexes them.
    pub fn take_aborts(&mut self) -> Vec<AbortedTxn> {
        std::mem::take(&mut self.aborted)
    }

    /// Keeps the last stable offset at or below the start of each range until the marker at its end is replicated.
    pub fn hold(&mut self, ranges: &[Range<Offset>]) {
        let mut all: Vec<EndedTxn> = std::mem::take(&mut self.ended).into();
        all.extend(ranges.iter().map(|range| EndedTxn { marker_offset: range.end, first_offset: range.start }));
        all.sort_unstable();
        all.into_iter().for_each(|ended| self.push_ended(ended));
    }

    /// The producer and first offset of each aborted transaction that overlaps `from..upto`, by first offset. `None`
    /// if some may not be in memory.
    pub(super) fn aborted(&self, from: Offset, upto: Offset) -> Option<Vec<(ProducerId, Offset)>> {
        if from < self.listed_from {
            return None;
        }
        let mut found = Vec::new();
        for entry in &self.aborted[self.aborted.partition_point(|entry| entry.marker_offset < from)..] {
            if entry.first_offset < upto {
                found.push((entry.producer_id, entry.first_offset));
            }
            if entry.last_stable_offset >= upto {
                break;
            }
        }
        found.sort_unstable_by_key(|(_, first_offset)| *first_offset);
        Some(found)
    }
}
