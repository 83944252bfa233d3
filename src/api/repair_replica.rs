//! RepairReplica (16023, kq only), v0. A broker reads intact batches from another replica, or has it check its log.

use super::{Api, Context};
use crate::broker::repair::{Action, ReplicaCall, ReplicaResult};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Bytes;
use kq_step::Effect;

/// The action with which a reader reports a bad batch.
pub const VERIFY: i8 = Action::Verify as i8;

pub enum RepairReplica {}

impl Api for RepairReplica {
    const KEY: i16 = 16023;
    const NAME: &'static str = "RepairReplica";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = RepairReplicaRequest;
    type Response<'a> = RepairReplicaResponse<'a>;
}

message! {
    RepairReplicaRequest: key 16023, versions 0..=0, flexible 0;
    struct RepairReplicaRequest {
        broker_id: i32 [0..],
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        action: i8 [0..],
        start_offset: i64 [0..],
        end_offset: i64 [0..],
    }
}

message! {
    RepairReplicaResponse<'a>: key 16023, versions 0..=0, flexible 0;
    struct RepairReplicaResponse<'a> {
        error_code: i16 [0..],
        batches: Bytes<'a> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: RepairReplicaRequest, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let actions = [Action::Read, Action::Verify, Action::ApproveRecopy, Action::Producers];
    let Some(action) = actions.into_iter().find(|action| *action as i8 == request.action) else {
        return send_response(to, Err(ErrorCode::InvalidRequest), out);
    };
    let call = ReplicaCall {
        caller: request.broker_id,
        topic_id: request.topic_id,
        partition: request.partition_index,
        action,
        offsets: request.start_offset..request.end_offset,
    };
    let send = respond(move |_, result, out| send_response(to, result, out));
    broker.repairs.serve(cx!(broker, out), broker.replicas.table(), call, send);
}

fn send_response(to: ReplyTo, result: ReplicaResult, out: &mut Vec<Effect<'_>>) {
    let error_code = result.as_ref().err().map_or(0, |code| code.code());
    to.reply(&RepairReplicaResponse { error_code, batches: result.unwrap_or_default().into() }, out);
}
