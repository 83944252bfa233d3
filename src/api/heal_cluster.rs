//! HealCluster (16022, kq only), v0. Describes, pauses or resumes self-healing, or marks a broker as in maintenance.

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::controller::heal::{Healer, HealingStatus};
use kq_meta::{ControllerContext, Refusal, Reply};
use kq_step::Effect;

pub const DESCRIBE: i8 = 0;
pub const PAUSE: i8 = 1;
pub const RESUME: i8 = 2;
pub const MARK_MAINTENANCE: i8 = 3;

pub enum HealCluster {}

impl Api for HealCluster {
    const KEY: i16 = 16022;
    const NAME: &'static str = "HealCluster";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = HealClusterRequest;
    type Response<'a> = HealClusterResponse<'a>;
}

message! {
    HealClusterRequest: key 16022, versions 0..=0, flexible 0;
    struct HealClusterRequest {
        action: i8 [0..],
        // These two describe a maintenance period.
        broker_id: i32 [0..],
        duration_ms: i64 [0..],
    }
}

message! {
    HealClusterResponse<'a>: key 16022, versions 0..=0, flexible 0;
    struct HealClusterResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        is_enabled: bool [0..],
        is_paused: bool [0..],
        moves: Vec<RunningMove<'a>> [0..],
        waits: Vec<WaitingReplicas<'a>> [0..],
    }
    struct RunningMove<'a> {
        topic: Str<'a> [0..],
        partition: i32 [0..],
        source_id: i32 [0..],
        target_id: i32 [0..],
        size_bytes: i64 [0..],
        cause: Str<'a> [0..],
    }
    struct WaitingReplicas<'a> {
        broker_id: i32 [0..],
        cause: Str<'a> [0..],
        replicas: i32 [0..],
        reason: Str<'a> [0..],
        detail: Str<'a> [0..],
        hint: Str<'a> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: HealClusterRequest, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let decide = move |healer: &mut Healer, controller: &ControllerContext| {
        let records = match request.action {
            DESCRIBE => Vec::new(),
            PAUSE | RESUME => healer.decide_pause(controller, request.action == PAUSE),
            MARK_MAINTENANCE => healer.decide_maintenance(controller, request.broker_id, request.duration_ms)?,
            _ => return Err(Refusal::new(ErrorCode::InvalidRequest, "The self-healing action is unknown.")),
        };
        Ok((records, Reply::Done))
    };
    let send = respond(move |broker, reply, out| send_response(broker, to, reply, out));
    broker.metadata.submit_healing(cx!(broker, out), decide, send);
}

fn send_response(broker: &Broker, to: ReplyTo, reply: Option<Reply>, out: &mut Vec<Effect<'_>>) {
    let response = match reply {
        Some(Reply::Done) => describe(broker.metadata.healing_status()),
        other => {
            let (error_code, error_message) = error_fields(Some(&Refusal::of(other)));
            HealClusterResponse { error_code, error_message, ..Default::default() }
        }
    };
    to.reply(&response, out);
}

fn describe(status: HealingStatus) -> HealClusterResponse<'static> {
    let moves = status.moves.into_iter().map(|(topic, partition, running)| RunningMove {
        topic: topic.into(),
        partition,
        source_id: running.from,
        target_id: running.to,
        size_bytes: i64::try_from(running.bytes).unwrap_or(i64::MAX),
        cause: running.cause.name().into(),
    });
    let waits = status.waits.into_iter().map(|wait| WaitingReplicas {
        broker_id: wait.node,
        cause: wait.cause.name().into(),
        replicas: i32::try_from(wait.replicas).unwrap_or(i32::MAX),
        reason: wait.reason.into(),
        detail: wait.detail.into(),
        hint: wait.hint.into(),
    });
    HealClusterResponse {
        error_code: 0,
        error_message: None,
        is_enabled: status.is_enabled,
        is_paused: status.is_paused,
        moves: moves.collect(),
        waits: waits.collect(),
    }
}
