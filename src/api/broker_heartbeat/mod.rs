//! BrokerHeartbeat (63), v0–v2. A broker reports its liveness and desired state to the active controller (KIP-500).
//!
//! v1 adds offline log directories (KIP-858). The cordoned directories of v2 are ignored, because the controller reads
//! them from the broker's config. `kq_log_ends` is a kq extension in a tagged field: it lets an unclean election choose
//! the most complete replica. `kq_health` has the broker's health report.

mod health;

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::collections::CollectMap;
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_meta::{Command, Heartbeat, Refusal, Reply};
use kq_step::Effect;

pub enum BrokerHeartbeat {}

impl Api for BrokerHeartbeat {
    const KEY: i16 = 63;
    const NAME: &'static str = "BrokerHeartbeat";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = BrokerHeartbeatRequest<'a>;
    type Response<'a> = BrokerHeartbeatResponse;
}

message! {
    BrokerHeartbeatRequest<'a>: key 63, versions 0..=2, flexible 0;
    struct BrokerHeartbeatRequest<'a> {
        broker_id: i32 [0..],
        broker_epoch: i64 [0.., default -1],
        current_metadata_offset: i64 [0..],
        want_fence: bool [0..],
        want_shut_down: bool [0..],
        offline_log_dirs: Vec<Uuid> [1.., tag 0],
        cordoned_log_dirs: Option<Vec<Uuid>> [2.., null 2.., tag 1],
        kq_log_ends: Vec<LogEnd> [0.., tag 27505],
        kq_health: Health<'a> [0.., tag 27506],
    }
    struct LogEnd {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        last_epoch: i32 [0..],
        end_offset: i64 [0..],
    }
    struct Health<'a> {
        dirs: Vec<Dir<'a>> [0..],
        unreachable_leaders: Vec<i32> [0..],
        reachable_leaders: Vec<i32> [0..],
        damaged: Vec<DamagedReplica> [0..],
        sizes: Vec<ReplicaSize> [0..],
        // -1 if this report has no sizes.
        other_bytes_max: i64 [0.., default -1],
        round_trips: Vec<RoundTrip> [0.., tag 0],
        used_topics: Vec<Uuid> [0.., tag 1],
        written_bytes: i64 [0.., tag 2],
        sent_bytes: i64 [0.., tag 3],
        disk_bytes: i64 [0.., tag 4],
        offers: Vec<HandoverOffer> [0.., tag 5],
        shortened_starts: Vec<ReplicaStart> [0.., tag 6],
        commit_sets: Vec<CommitSetProposal> [0.., tag 7],
        final_ends: Vec<FinalLogEnd> [0.., tag 8],
        // -1 if it is unknown.
        own_wait_ms: i64 [0.., tag 9, default -1],
        sync_wait_ms: i64 [0.., tag 10],
    }
    struct CommitSetProposal {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        partition_epoch: i32 [0..],
        takes_isr: bool [0..],
    }
    struct FinalLogEnd {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        leader_epoch: i32 [0..],
        last_epoch: i32 [0..],
        end_offset: i64 [0..],
        // -1 if it is unknown.
        start_offset: i64 [0.., tag 0, default -1],
        is_start_requested: bool [0.., tag 1],
    }
    struct ReplicaStart {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        // -1 if the replica is not shortened.
        offset: i64 [0..],
    }
    struct HandoverOffer {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        partition_epoch: i32 [0..],
        kind: i8 [0..],
        successors: Vec<i32> [0..],
    }
    struct RoundTrip {
        follower_id: i32 [0..],
        ms: i64 [0..],
    }
    struct Dir<'a> {
        id: Uuid [0..],
        path: Str<'a> [0..],
        is_stalled: bool [0..],
        is_full: bool [0..],
        is_cordoned: bool [0..],
        has_metadata: bool [0..],
        probe_ms: i64 [0..],
        // Both are -1 if they are unknown.
        total_bytes: i64 [0..],
        usable_bytes: i64 [0..],
        file_system: i64 [0..],
        epoch: i64 [0.., tag 0, default -1],
        has_outdated_logs: bool [0.., tag 1],
        is_lagging: bool [0.., tag 2],
    }
    struct DamagedReplica {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
    }
    struct ReplicaSize {
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        size_bytes: i64 [0..],
    }
}

message! {
    BrokerHeartbeatResponse: key 63, versions 0..=2, flexible 0;
    struct BrokerHeartbeatResponse {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        is_caught_up: bool [0..],
        is_fenced: bool [0.., default true],
        should_shut_down: bool [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: BrokerHeartbeatRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let log_end = |end: LogEnd| ((end.topic_id, end.partition_index), (end.last_epoch, end.end_offset));
    let heartbeat = Heartbeat {
        id: request.broker_id,
        epoch: request.broker_epoch,
        caught_up: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_shutdown: request.want_shut_down,
        offline_dirs: request.offline_log_dirs,
        log_ends: request.kq_log_ends.into_iter().map(log_end).collect_map(),
    };
    broker.connections.mark_broker_connection(to.conn, request.broker_id);
    broker.metadata.on_health_report(cx!(broker, out), heartbeat.id, heartbeat.epoch, request.kq_health.into_report());
    let send = respond(move |_, reply, out| send_response(to, reply, out));
    broker.command(Command::Heartbeat(heartbeat), send, out);
}

fn send_response(to: ReplyTo, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Heartbeat { caught_up, fenced, should_shutdown }) => BrokerHeartbeatResponse {
            is_caught_up: caught_up,
            is_fenced: fenced,
            should_shut_down: should_shutdown,
            ..Default::default()
        },
        other => BrokerHeartbeatResponse { error_code: Refusal::of(other).code.code(), ..Default::default() },
    };
    to.reply(&response, out);
}
