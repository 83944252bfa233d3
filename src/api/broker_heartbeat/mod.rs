//! BrokerHeartbeat (63), v0–v2. A broker reports its liveness and desired state to the active controller (KIP-500).
//!
//! v1 adds offline log directories (KIP-858). The cordoned directories of v2 are ignored, because the controller reads
//! them from the broker's config. `kq_log_ends` is a kq extension in a tagged field: it lets an unclean election choose
//! the most complete replica.

#[doc(hidden)]
pub mod reporting;

pub use crate::compat::messages::{BrokerHeartbeat, BrokerHeartbeatRequest, LogEnd};

use super::{Api, Context, ServedBy};
use crate::broker::{Broker, cx, respond};
use crate::collections::CollectMap;
use crate::message;
use crate::meta::{Command, Heartbeat, Refusal, Reply};
use crate::step::Effect;

#[doc(hidden)]
pub enum ReportingHeartbeat {}

impl Api for ReportingHeartbeat {
    const KEY: i16 = 63;
    const NAME: &'static str = "BrokerHeartbeat";
    const SERVED: (i16, i16) = (0, 2);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = reporting::BrokerHeartbeatRequest<'a>;
    type Response<'a> = BrokerHeartbeatResponse;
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
    request: reporting::BrokerHeartbeatRequest<'_>,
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
    let then = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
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
    };
    broker.command(Command::Heartbeat(heartbeat), respond(then), out);
}
