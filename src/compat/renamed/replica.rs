//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::error::ErrorCode;
use crate::replica::{
    FetchPartitionResponse, Follower, IsrChange, Leader, Moved, Position, Refused, ReplicatedBatch, Step,
};
use crate::types::{Epoch, Millis, NodeId, Offset};

#[deprecated(note = "renamed to `ReplicatedBatch`")]
pub type Copied<'a> = ReplicatedBatch<'a>;
#[deprecated(note = "renamed to `FetchPartitionResponse`")]
pub type Heard<'a> = FetchPartitionResponse<'a>;
#[deprecated(note = "renamed to `ReplicaView`")]
pub use crate::replica::ReplicaView as Copy;

impl Follower {
    #[deprecated(note = "renamed to `pause_until`")]
    pub fn rest(&mut self, until: Millis) {
        self.pause_until(until)
    }

    #[deprecated(note = "renamed to `handle_response`")]
    pub fn heard<'a>(&mut self, now: Millis, requested: &Position, response: &FetchPartitionResponse<'a>) -> Step<'a> {
        self.handle_response(now, requested, response)
    }
}

impl Leader {
    #[deprecated(note = "renamed to `in_sync_range`")]
    pub fn in_sync_part(&self, node: NodeId) -> Option<(Offset, Offset)> {
        self.in_sync_range(node)
    }

    #[deprecated(note = "renamed to `record_retriable_rejection`")]
    pub fn refused_for_now(&mut self, now: Millis, batch: &[u8]) {
        self.record_retriable_rejection(now, batch)
    }

    #[deprecated(note = "renamed to `set_follower_start`")]
    pub fn begins_at(&mut self, node: NodeId, start: Offset) {
        self.set_follower_start(node, start)
    }

    #[deprecated(note = "renamed to `isr_accepted`")]
    pub fn isr_taken(&mut self, leader_epoch: Epoch, partition_epoch: Epoch, isr: Vec<NodeId>) -> Moved {
        self.isr_accepted(leader_epoch, partition_epoch, isr)
    }

    #[deprecated(note = "renamed to `isr_rejected`")]
    pub fn isr_refused(&mut self, proposal: &IsrChange, code: ErrorCode) -> (Refused, Moved) {
        self.isr_rejected(proposal, code)
    }
}
