//! Aborts the transactions that a partition has after a restore point. The segments stay as they are: the manifest
//! names the range, and reads turn its commit markers into aborts.

use super::manifest::Manifest;
use super::read::RemoteRead;
use kq_base::collections::SharedSort;
use kq_base::record::transactions::{AbortedTxn, Cut};
use kq_base::record::{Marker, batch};
use kq_base::types::{Offset, ProducerId};
use std::collections::BTreeSet;

/// The producer of an entry that stands for all transactions with a marker in its range.
pub(super) const ALL_PRODUCERS: ProducerId = -1;

impl Manifest {
    pub fn roll_back(&mut self, cut: &Cut) {
        if cut.end >= self.end {
            return;
        }
        let open = cut.open.iter().map(|(producer, first)| (*producer, *first, cut.end));
        for (producer_id, first_offset, marker_offset) in open.chain([(ALL_PRODUCERS, cut.end, self.end - 1)]) {
            let entry = AbortedTxn { producer_id, first_offset, marker_offset, last_stable_offset: first_offset };
            if !self.aborted.contains(&entry) {
                self.aborted.push(entry);
            }
        }
    }

    pub fn is_rolled_back(&self, offset: Offset) -> bool {
        let mut ranges = self.aborted.iter().filter(|txn| txn.producer_id == ALL_PRODUCERS);
        ranges.any(|txn| (txn.first_offset..=txn.marker_offset).contains(&offset))
    }
}

impl RemoteRead {
    pub(super) fn rolled_back(self, manifest: &Manifest) -> RemoteRead {
        if self.aborted.iter().all(|(producer, _)| *producer != ALL_PRODUCERS) {
            return self;
        }
        let mut batches = Vec::with_capacity(self.batches.len());
        let mut aborted = self.aborted;
        let mut open = BTreeSet::new();
        aborted.retain(|(producer, _)| *producer != ALL_PRODUCERS);
        for (header, bytes) in batch::batches(&self.batches).map_while(Result::ok) {
            let is_affected = header.is_transactional() && manifest.is_rolled_back(header.base_offset);
            if is_affected && !header.is_control() && open.insert(header.producer_id) {
                aborted.push((header.producer_id, header.base_offset));
            }
            match (is_affected && header.is_control()).then(|| Marker::read(bytes)).flatten() {
                Some(marker) => {
                    open.remove(&header.producer_id);
                    let mut abort = Marker { commit: false, ..marker }.encode(header.max_timestamp);
                    batch::patch(&mut abort, header.base_offset, header.leader_epoch);
                    batches.extend(abort);
                }
                None => batches.extend_from_slice(bytes),
            }
        }
        aborted.shared_sort_by_key(|(producer, first_offset)| (*first_offset, *producer));
        aborted.dedup();
        RemoteRead { batches, aborted }
    }
}
