//! [`NewProducers`]: the producers that got their IDs while the pool was full.
//!
//! InitProducerId cannot refuse them. The Java producer repeats it after a retriable error and expires no batch in the meantime,
//! so a send would hang without a message. Any other error would be fatal to the producer. An ID takes no memory, so the
//! producer gets one, and its first batch is refused instead.

use kq_base::types::ProducerId;
use std::ops::Range;

/// The IDs that had not been issued when the pool became full. The rest of each other broker's block is unknown here, so
/// those few producers count as existing ones.
#[derive(Debug)]
pub(crate) struct NewProducers {
    /// The rest of this broker's block.
    pub own_block: Range<ProducerId>,
    /// The start of the next block that the controller allocates to any broker.
    pub next_block: ProducerId,
}

impl NewProducers {
    pub(super) fn contains(&self, id: ProducerId) -> bool {
        id >= self.next_block || self.own_block.contains(&id)
    }
}
