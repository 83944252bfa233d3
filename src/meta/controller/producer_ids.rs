//! Allocates blocks of producer ids to brokers. If an id were reused, partitions would treat the new producer's batches
//! as duplicates.

use super::ControllerContext;
use super::command::Reply;
use crate::MetadataRecord;
use kq_base::types::{NodeId, ProducerId};

/// Number of producer ids in a block allocated to a broker.
pub const PRODUCER_ID_BLOCK: i64 = 1000;
/// The size of the range of producer ids that a cluster with a remote store starts in.
pub(super) const PRODUCER_ID_RANGE: ProducerId = 1 << 32;
/// Number of producer ids to skip after metadata loss. It exceeds what the lost records can have allocated.
pub(super) const LOST_PRODUCER_IDS: i64 = 1 << 32;

pub(super) fn decide_allocate(cx: &mut ControllerContext, broker: NodeId, epoch: i64) -> (Vec<MetadataRecord>, Reply) {
    if epoch != -1
        && let Err(refusal) = cx.check_broker_epoch(broker, epoch)
    {
        return (Vec::new(), Reply::Refused(refusal));
    }
    let first = first_free_producer_id(cx);
    let record = MetadataRecord::producer_ids(broker, first + PRODUCER_ID_BLOCK);
    (vec![record], Reply::ProducerIds(first))
}

/// The first id of the next block of producer ids. A cluster with a remote store starts at a random range: its
/// brokers and producers keep their ids during a restore, and a restored partition that knew one of them would drop
/// that producer's batches as duplicates.
fn first_free_producer_id(cx: &mut ControllerContext) -> ProducerId {
    let next = cx.image().next_producer_id();
    if next >= PRODUCER_ID_RANGE || cx.settings().remote.is_none() {
        return next;
    }
    let [high, middle, low, ..] = cx.new_id().0;
    (1 + ProducerId::from(u32::from_be_bytes([0, high & 0x0f, middle, low]))) * PRODUCER_ID_RANGE
}
