//! The reason for a leader's log start offset, as a Fetch response gives it to a follower.

use super::PartitionStart;
use crate::planted::Flaw;
use crate::removal::{LogStart, StartReason};
use crate::types::{Offset, Partition, TopicId};

impl PartitionStart<'_> {
    pub fn of(topic_id: TopicId, partition_index: Partition, start: LogStart) -> Self {
        PartitionStart {
            topic_id,
            partition_index,
            reason: start.reason().name().into(),
            agreed_offset: start.agreed(),
        }
    }
}

/// A leader's log start offset, with the reason that its response has given.
pub fn leader_start(offset: Offset, given: Option<PartitionStart<'_>>) -> LogStart {
    match given.filter(|_| !Flaw::LeaderStartObeyed.is_planted()) {
        Some(given) => LogStart::from_parts(offset, &given.reason, given.agreed_offset),
        None => LogStart::new(offset, StartReason::EarlierRelease),
    }
}
