//! [`EpochQuery`]: asks another broker's replica about a leader epoch.

use super::peer_queue::PeerCall;
use kq_base::types::{Epoch, ErrorCode, Offset, Partition};

/// One partition of an OffsetForLeaderEpoch request. The result is the offset at which `epoch` ends.
#[derive(Clone, Debug)]
pub(crate) struct EpochQuery {
    pub topic: String,
    pub partition: Partition,
    /// The replica refuses the query unless it is in this leader epoch.
    pub current_epoch: Epoch,
    pub epoch: Epoch,
}

pub(crate) type EpochEnd = Result<Offset, ErrorCode>;

impl PeerCall for EpochQuery {
    type Output = EpochEnd;

    fn lost(&self) -> EpochEnd {
        Err(ErrorCode::NetworkException)
    }

    fn conflicts_with(&self, _: &Self) -> bool {
        false
    }
}
