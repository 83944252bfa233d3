//! The complete Fetch response for a follower. The reasons for log start offsets are a tagged field, which followers of
//! earlier releases skip.

use super::{Fetch, FetchRequest, FetchableTopicResponse};
use crate::api::Api;
use crate::message;
use crate::planted::Flaw;
use crate::removal::{LogStart, StartReason};
use crate::types::{Offset, Partition, TopicId, Uuid};
use crate::wire::Str;

/// [`Fetch`] between brokers.
pub enum ReplicaFetch {}

impl Api for ReplicaFetch {
    const KEY: i16 = Fetch::KEY;
    const NAME: &'static str = Fetch::NAME;
    const SERVED: (i16, i16) = Fetch::SERVED;
    type Request<'a> = FetchRequest<'a>;
    type Response<'a> = FetchResponse<'a>;
}

message! {
    FetchResponse<'a>: key 1, versions 4..=18, flexible 12;
    struct FetchResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [7..],
        session_id: i32 [7..],
        responses: Vec<FetchableTopicResponse<'a>> [0..],
        // In the order of `responses`. A partition is left out if its follower has nothing to delete or to keep.
        kq_log_starts: Vec<PartitionStart<'a>> [12.., tag 27505],
    }
    struct PartitionStart<'a> {
        topic_id: Uuid [12..],
        partition_index: i32 [12..],
        reason: Str<'a> [12..],
        agreed_offset: i64 [12..],
    }
}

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
