//! Fetch (1), v4–v18. Reads record batches from partitions, for consumers and followers.
//!
//! v7 adds sessions (KIP-227), v11 fetching from the closest replica (KIP-392), v12 divergence detection (KIP-595), v13
//! topic ids (KIP-516), and v16 leader endpoints (KIP-951). The first batch is returned even if it exceeds the limits
//! (KIP-74). Only brokers use the tagged fields that begin with `kq_`.
//!
//! A `read_committed` fetch ends at the last stable offset. That offset moves only together with the high watermark or
//! the log start offset, so watching those two is enough to wake a delayed fetch and to update a session.

mod aborted;
mod consumer;
mod follower;
mod old_records;
mod plan;
mod read_replica;
mod remote;
mod replica;
mod response;
mod session;

pub(crate) use follower::completes_fetch;

use super::{Api, Context, required_fields};
use crate::broker::Broker;
use kq_base::message;
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, Offset, Partition, TopicId, Uuid};
use kq_base::wire::{Records, Str};
use kq_log::removal::{LogStart, StartReason};
use kq_step::Effect;

/// The session epoch of a *sync report*: a request that only has `kq_synced`. It gets no response, ends no waiting fetch, and
/// leaves the session's epoch as it is.
pub(crate) const REPORT_EPOCH: i32 = -2;

pub enum Fetch {}

impl Api for Fetch {
    const KEY: i16 = 1;
    const NAME: &'static str = "Fetch";
    const SERVED: (i16, i16) = (4, 18);
    type Request<'a> = FetchRequest<'a>;
    type Response<'a> = FetchResponse<'a>;

    required_fields! { Fetch(request):
        replica_id [0..=14] if request.replica_id != -1 && request.replica_state.replica_id == -1,
        replica_state [15..] if request.replica_state.replica_id != -1 && request.replica_id == -1,
        last_fetched_epoch [12..]
            if request.topics.iter().flat_map(|t| &t.partitions).any(|p| p.last_fetched_epoch >= 0),
        forgotten_topics_data [7..] if !request.forgotten_topics_data.is_empty(),
    }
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
    struct ReplicaState {
        replica_id: i32 [15.., default -1],
        replica_epoch: i64 [15.., default -1],
    }
    struct FetchTopic<'a> {
        topic: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partitions: Vec<FetchPartition> [0..],
    }
    struct FetchPartition {
        partition: i32 [0..],
        current_leader_epoch: i32 [9.., default -1],
        fetch_offset: i64 [0..],
        last_fetched_epoch: i32 [12.., default -1],
        log_start_offset: i64 [5.., default -1],
        partition_max_bytes: i32 [0..],
        replica_directory_id: Uuid [17.., tag 0],
        high_watermark: i64 [18.., tag 1, default i64::MAX],
    }
    struct ForgottenTopic<'a> {
        topic: Str<'a> [7..=12],
        topic_id: Uuid [13..],
        partitions: Vec<i32> [7..],
    }
}

message! {
    FetchResponse<'a>: key 1, versions 4..=18, flexible 12;
    struct FetchResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [7..],
        session_id: i32 [7..],
        responses: Vec<FetchableTopicResponse<'a>> [0..],
        node_endpoints: Vec<NodeEndpoint<'a>> [16.., tag 0],
        // In the order of `responses`. A partition is left out if its follower has nothing to delete or to keep.
        kq_log_starts: Vec<PartitionStart<'a>> [12.., tag 27505],
        // Set in the first response of a session, for followers of release 0.8.0.
        kq_reads_synced: bool [12.., tag 27506],
        // In the order of `responses`, for compacted topics: what every member of the commit set has synced.
        kq_synced_by_all: Vec<SyncedByAll> [12.., tag 27507],
        // Set in the first response of a session. Until then, a follower fetches only from what it has synced.
        kq_takes_reports: bool [12.., tag 27508],
        // In the order of `responses`, for partitions whose records begin below the high watermark.
        kq_producers: Vec<PartitionProducers> [12.., tag 27509],
    }
    struct PartitionProducers {
        topic_id: Uuid [12..],
        partition_index: i32 [12..],
        // The leader has expired every producer that has batches below this offset and is not listed.
        below_offset: i64 [12..],
        // Null if an earlier response had the list for this offset.
        producer_ids: Option<Vec<i64>> [12.., null 12..],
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
    struct FetchableTopicResponse<'a> {
        topic: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partitions: Vec<PartitionData<'a>> [0..],
    }
    struct PartitionData<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        high_watermark: i64 [0..],
        last_stable_offset: i64 [4.., default -1],
        log_start_offset: i64 [5.., default -1],
        diverging_epoch: EpochEndOffset [12.., tag 0],
        current_leader: LeaderIdAndEpoch [12.., tag 1],
        snapshot_id: SnapshotId [12.., tag 2],
        aborted_transactions: Option<Vec<AbortedTransaction>> [4.., null 4.., default Some(Vec::new())],
        preferred_read_replica: i32 [11.., default -1],
        records: Option<Records<'a>> [0.., null 0..],
    }
    struct EpochEndOffset {
        epoch: i32 [12.., default -1],
        end_offset: i64 [12.., default -1],
    }
    struct LeaderIdAndEpoch {
        leader_id: i32 [12.., default -1],
        leader_epoch: i32 [12.., default -1],
    }
    struct SnapshotId {
        end_offset: i64 [0.., default -1],
        epoch: i32 [0.., default -1],
    }
    struct AbortedTransaction {
        producer_id: i64 [4..],
        first_offset: i64 [4..],
    }
    struct NodeEndpoint<'a> {
        node_id: i32 [16..],
        host: Str<'a> [16..],
        port: i32 [16..],
        rack: Option<Str<'a>> [16.., null 16..],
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
pub(super) fn leader_start(offset: Offset, given: Option<PartitionStart<'_>>) -> LogStart {
    match given.filter(|_| !Flaw::LeaderStartObeyed.is_planted()) {
        Some(given) => LogStart::from_parts(offset, &given.reason, given.agreed_offset),
        None => LogStart::new(offset, StartReason::EarlierRelease),
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: FetchRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let (node, broker_epoch) = match cx.to.version {
        ..=14 => (request.replica_id, -1),
        _ => (request.replica_state.replica_id, request.replica_state.replica_epoch),
    };
    // A replica's fetch offset counts as an acknowledgment, so it is trusted only where brokers connect.
    let started = match broker.state.settings.accepts_brokers(cx.peer.listener) {
        true if node >= 0 => return follower::handle(broker, &cx, (node, broker_epoch), &request, out),
        false if node >= 0 => Err(ErrorCode::ClusterAuthorizationFailed),
        _ => consumer::handle(broker, &cx, &request, out),
    };
    if let Err(code) = started {
        cx.to.reply(&FetchResponse { error_code: code.code(), ..Default::default() }, out);
    }
}

fn bytes_of(data: &PartitionData<'_>) -> u64 {
    match &data.records {
        Some(Records::Range(range)) => u64::from(range.len),
        _ => 0,
    }
}
