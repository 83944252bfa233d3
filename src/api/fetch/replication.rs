//! The complete Fetch request and response of a follower. What Kafka's messages lack is in tagged fields, which earlier
//! releases skip.

use super::{Fetch, FetchTopic, FetchableTopicResponse, ForgottenTopic, ReplicaState};
use crate::api::Api;
use crate::message;
use crate::planted::Flaw;
use crate::removal::{LogStart, StartReason};
use crate::types::{Offset, Partition, TopicId, Uuid};
use crate::wire::Str;

/// The session epoch of a *sync report*: a request that only has `kq_synced`. It gets no response, ends no waiting fetch, and
/// leaves the session's epoch as it is.
pub(crate) const REPORT_EPOCH: i32 = -2;

/// [`Fetch`] between brokers.
pub enum ReplicaFetch {}

impl Api for ReplicaFetch {
    const KEY: i16 = Fetch::KEY;
    const NAME: &'static str = Fetch::NAME;
    const SERVED: (i16, i16) = Fetch::SERVED;
    type Request<'a> = FetchRequest<'a>;
    type Response<'a> = FetchResponse<'a>;
}

/// [`Fetch`] as a broker serves it, to consumers and followers alike.
pub enum ServedFetch {}

impl Api for ServedFetch {
    const KEY: i16 = Fetch::KEY;
    const NAME: &'static str = Fetch::NAME;
    const SERVED: (i16, i16) = Fetch::SERVED;
    const REQUIRED_FIELDS: &'static [&'static str] = Fetch::REQUIRED_FIELDS;
    type Request<'a> = FetchRequest<'a>;
    type Response<'a> = super::FetchResponse<'a>;
}

message! {
    FetchRequest<'a>: key 1, versions 4..=18, flexible 12;
    struct FetchRequest<'a> {
        cluster_id: Option<Str<'a>> [12.., null 12.., tag 0],
        replica_id: i32 [0..=14, default -1],
        replica_state: ReplicaState [15.., tag 1],
        max_wait_ms: i32 [0..],
        min_bytes: i32 [0..],
        max_bytes: i32 [3.., default i32::MAX],
        isolation_level: i8 [4..],
        session_id: i32 [7..],
        session_epoch: i32 [7.., default -1],
        topics: Vec<FetchTopic<'a>> [0..],
        forgotten_topics_data: Vec<ForgottenTopic<'a>> [7..],
        rack_id: Str<'a> [11..],
        // First the partitions of `topics` that are not synced up to their fetch offset, in that order. Then those that have
        // synced more since an earlier request, whose position stays.
        kq_synced: Vec<SyncedOffset> [12.., tag 27505],
        // The follower's log directories whose backlog is at its limit. The controller keeps their replicas out of the ISRs.
        kq_lagging_dirs: Vec<Uuid> [12.., tag 27506],
    }
    struct SyncedOffset {
        topic_id: Uuid [12..],
        partition_index: i32 [12..],
        leader_epoch: i32 [12..],
        offset: i64 [12..],
    }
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
        // Set in the first response of a session. Without it, a follower must fetch only from what it has synced.
        kq_reads_synced: bool [12.., tag 27506],
        // In the order of `responses`, for compacted topics: what every member of the commit set has synced.
        kq_synced_by_all: Vec<SyncedByAll> [12.., tag 27507],
        // Set in the first response of a session. Without it, a follower must send no sync report.
        kq_takes_reports: bool [12.., tag 27508],
    }
    struct SyncedByAll {
        topic_id: Uuid [12..],
        partition_index: i32 [12..],
        offset: i64 [12..],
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
