//! ReportBackup (16013, kq only), v0. A broker's part in restore points. It is sent only to a controller that the
//! metadata names as supporting it.

use super::{Api, Context, ServedBy};
use crate::broker::backup::{Order, Phase, Report};
use crate::broker::{Broker, cx};
use kq_base::collections::CollectMap;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_step::Effect;

pub(crate) enum ReportBackup {}

impl Api for ReportBackup {
    const KEY: i16 = 16013;
    const NAME: &'static str = "ReportBackup";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Internal;
    type Request<'a> = ReportBackupRequest<'a>;
    type Response<'a> = ReportBackupResponse<'a>;
}

message! {
    ReportBackupRequest<'a>: key 16013, versions 0..=0, flexible 0;
    struct ReportBackupRequest<'a> {
        broker_id: i32 [0..],
        point: i64 [0..],
        completed_phase: i8 [0..],
        leaders: i64 [0..],
        has_failed: bool [0..],
        problem: Option<Str<'a>> [0.., null 0..],
        // The broker's retention defaults, as NAME=VALUE.
        defaults: Vec<Str<'a>> [0..],
    }
}

message! {
    ReportBackupResponse<'a>: key 16013, versions 0..=0, flexible 0;
    struct ReportBackupResponse<'a> {
        error_code: i16 [0..],
        point: i64 [0..],
        phase: i8 [0..],
        last_point: i64 [0..],
        age_ms: i64 [0..],
        problem: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn request(report: &Report) -> ReportBackupRequest<'_> {
    ReportBackupRequest {
        broker_id: report.broker,
        point: report.point,
        completed_phase: report.completed as i8,
        leaders: report.leaders,
        has_failed: report.has_failed,
        problem: report.problem.as_deref().map(Into::into),
        defaults: report.defaults.iter().map(|(name, value)| format!("{name}={value}").into()).collect(),
    }
}

pub(super) fn order(response: ReportBackupResponse<'_>) -> Option<Order> {
    let ReportBackupResponse { error_code, point, phase, last_point, age_ms, problem } = response;
    (error_code == 0).then(|| Order {
        point,
        phase: Phase::from_code(phase),
        last_point,
        age_ms,
        problem: problem.map(Str::into_owned),
    })
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ReportBackupRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let defaults = request.defaults.iter().filter_map(|pair| pair.split_once('='));
    let report = Report {
        broker: request.broker_id,
        point: request.point,
        completed: Phase::from_code(request.completed_phase),
        leaders: request.leaders,
        has_failed: request.has_failed,
        defaults: defaults.map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map(),
        problem: request.problem.map(Str::into_owned),
    };
    let response = match broker.backups.on_report(cx!(broker, out), report) {
        Some(Order { point, phase, last_point, age_ms, problem }) => ReportBackupResponse {
            error_code: 0,
            point,
            phase: phase as i8,
            last_point,
            age_ms,
            problem: problem.map(Into::into),
        },
        None => ReportBackupResponse { error_code: ErrorCode::NotController.code(), ..Default::default() },
    };
    cx.to.reply(&response, out);
}
