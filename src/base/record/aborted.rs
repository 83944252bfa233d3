//! Finds the batches of aborted transactions in a `read_committed` fetch response.

use super::BatchHeader;
use crate::types::{Offset, ProducerId};
use std::collections::BTreeSet;

pub struct AbortedBatches {
    /// The transactions that have not begun yet, the latest first.
    pending: Vec<(Offset, ProducerId)>,
    open: BTreeSet<ProducerId>,
}

impl AbortedBatches {
    /// Takes the first offset and the producer of each transaction that the response lists.
    pub fn new(aborted: &[(Offset, ProducerId)]) -> Self {
        let mut pending = aborted.to_vec();
        pending.sort_unstable_by(|a, b| b.cmp(a));
        AbortedBatches { pending, open: BTreeSet::new() }
    }

    /// Call it for every batch in order, markers included.
    pub fn is_aborted(&mut self, header: &BatchHeader) -> bool {
        while let Some((_, producer)) = self.pending.pop_if(|(first, _)| *first <= header.last_offset()) {
            self.open.insert(producer);
        }
        if header.is_control() {
            self.open.remove(&header.producer_id);
        }
        header.is_transactional() && self.open.contains(&header.producer_id)
    }
}
