//! Released names of broker items that have been renamed.

use crate::broker::{
    DeferredRequest, FetchPosition, HostedPartition, LiveBroker, PartitionMetadata, PartitionSample, RejectedSequences,
    SequenceRange, Session,
};
use crate::error::ErrorCode;
use crate::record::BatchHeader;
use crate::record::producer::Producers;
use crate::types::{Millis, Offset};

#[deprecated(note = "renamed to `LiveBroker`")]
pub type Living = LiveBroker;
#[deprecated(note = "renamed to `PartitionMetadata`")]
pub type Seen = PartitionMetadata;
#[deprecated(note = "renamed to `DeferredRequest`")]
pub type KeptFrame = DeferredRequest;
#[deprecated(note = "renamed to `TopicRef`")]
pub use crate::broker::TopicRef as Named;
#[deprecated(note = "renamed to `FetchPosition`")]
pub type Ask = FetchPosition;
#[deprecated(note = "renamed to `diverging_epoch`")]
pub use crate::broker::diverging_epoch as parting;
#[deprecated(note = "renamed to `is_prefix_of_leader`")]
pub use crate::broker::is_prefix_of_leader as agrees;
#[deprecated(note = "renamed to `RejectedSequences`")]
pub type Gaps = RejectedSequences;
#[deprecated(note = "renamed to `SequenceRange`")]
pub type Sequenced = SequenceRange;
#[deprecated(note = "renamed to `HostedPartition`")]
pub type Hosted = HostedPartition;
#[deprecated(note = "renamed to `PartitionSample`")]
pub type Places = PartitionSample;
#[deprecated(note = "renamed to `OrderingClass`")]
pub use crate::broker::OrderingClass as Line;

impl Session {
    #[deprecated(note = "renamed to `next_order`")]
    pub fn next_turn(&mut self) -> u64 {
        self.next_order()
    }
}

impl RejectedSequences {
    #[deprecated(note = "renamed to `record`")]
    pub fn open(&mut self, refused: SequenceRange) {
        self.record(refused)
    }

    #[deprecated(note = "renamed to `take_if_follows_rejected`")]
    pub fn excuse(&mut self, batch: SequenceRange) -> bool {
        self.take_if_follows_rejected(batch)
    }
}

impl HostedPartition {
    #[deprecated(note = "renamed to `check_first_batch_order`")]
    pub fn comes_too_early(&mut self, now: Millis, batch: &BatchHeader) -> Option<ErrorCode> {
        self.check_first_batch_order(now, batch)
    }

    #[deprecated(note = "renamed to `quiescent_state`")]
    pub fn settled(&self) -> Option<(Offset, Offset, &Producers)> {
        self.quiescent_state()
    }

    #[deprecated(note = "renamed to `record_pre_leadership_batch`")]
    pub fn refused_before_leading(&mut self, now: Millis, batch: &[u8]) {
        self.record_pre_leadership_batch(now, batch)
    }

    #[deprecated(note = "renamed to `expire_rejected_producers`")]
    pub fn forget_overtaken(&mut self, now: Millis) {
        self.expire_rejected_producers(now)
    }
}
