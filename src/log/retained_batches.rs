//! `RetainedBatches`: the batches that compaction must keep for producer state, and the markers that it may remove.

use super::scanner::BatchSummary;
use kq_base::record::BatchHeader;
use kq_base::record::producer::BATCHES_KEPT_MAX;
use kq_base::types::{Offset, ProducerId};
use std::collections::{BTreeMap, VecDeque};

/// One producer's batches so far.
#[derive(Default)]
struct LatestBatches {
    epoch: i16,
    /// The last offsets of its latest data batches in `epoch`, oldest first.
    data: VecDeque<Offset>,
    /// The last offset of its latest batch of any kind.
    last_offset: Offset,
    /// The producer has a transactional batch, possibly an empty one, after its last marker.
    in_transaction: bool,
}

/// The result of scanning the batch headers of a log's leading segments.
#[derive(Default)]
pub(super) struct RetainedBatches {
    producers: BTreeMap<ProducerId, LatestBatches>,
    /// The ascending offsets of the markers whose transaction has no batch left.
    lone_markers: Vec<Offset>,
    /// A corrupt segment may hide batches of any transaction.
    is_incomplete: bool,
}

impl RetainedBatches {
    /// Records that the rest of a segment could not be read.
    pub(super) fn mark_incomplete(&mut self) {
        self.is_incomplete = true;
    }

    /// Adds the next batch that has a producer id.
    pub(super) fn add(&mut self, header: &BatchHeader) {
        let latest = self.producers.entry(header.producer_id).or_default();
        if latest.epoch != header.producer_epoch {
            // Batches of an older epoch are fenced, so they cannot be retried.
            latest.data.clear();
            latest.epoch = header.producer_epoch;
        }
        latest.last_offset = header.last_offset();
        if !header.is_control() {
            latest.in_transaction |= header.is_transactional();
            latest.data.push_back(header.last_offset());
            if latest.data.len() > BATCHES_KEPT_MAX {
                latest.data.pop_front();
            }
        } else if header.count > 0 {
            let has_batches = std::mem::take(&mut latest.in_transaction);
            if !has_batches && !self.is_incomplete {
                self.lone_markers.push(header.base_offset);
            }
        }
    }

    /// Whether this is one of its producer's latest batches, which hold its epoch and sequence numbers.
    pub(super) fn is_latest(&self, head: &BatchSummary) -> bool {
        self.producers.get(&head.producer_id).is_some_and(|latest| match head.is_control() {
            true => head.last_offset == latest.last_offset,
            false => latest.data.contains(&head.last_offset),
        })
    }

    /// Whether there is a marker at `offset` whose transaction has no batch left.
    pub(super) fn is_lone_marker(&self, offset: Offset) -> bool {
        self.lone_markers.binary_search(&offset).is_ok()
    }
}
