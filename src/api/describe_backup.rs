//! DescribeBackup (16014, kq only), v0. Reports this cluster's last restore point and its unfinished restores.

use super::{Api, Context};
use crate::broker::backup::{BackupList, BackupRequest};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_step::Effect;

pub enum DescribeBackup {}

impl Api for DescribeBackup {
    const KEY: i16 = 16014;
    const NAME: &'static str = "DescribeBackup";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeBackupRequest;
    type Response<'a> = DescribeBackupResponse<'a>;
}

message! {
    DescribeBackupRequest: key 16014, versions 0..=0, flexible 0;
    struct DescribeBackupRequest {
        // Asks only for the heartbeat of this backup, which may be another cluster's.
        heartbeat_of: Uuid [0.., tag 0],

    }
}

message! {
    DescribeBackupResponse<'a>: key 16014, versions 0..=0, flexible 0;
    struct DescribeBackupResponse<'a> {
        error_code: i16 [0..],
        // The controller takes restore points and AlterBackup requests.
        is_active: bool [0..],
        // 0 if there is none.
        last_point: i64 [0..],
        age_ms: i64 [0..],
        max_age_ms: i64 [0..],
        // Why the next restore point is not complete.
        problem: Option<Str<'a>> [0.., null 0..],
        // The command that continues each.
        unfinished_restores: Vec<Str<'a>> [0..],
        // A running cluster changes its heartbeat within this time. 0 if that is not known.
        heartbeat_ms: i64 [0.., tag 0],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeBackupRequest, out: &mut Vec<Effect<'_>>) {
    if request.heartbeat_of != Uuid::ZERO {
        let to = cx.to;
        let reply = move |_: &Broker, result: Result<BackupList, Refusal>, out: &mut Vec<Effect<'_>>| {
            let backup = result.unwrap_or_default().pop_first().and_then(|(_, backup)| backup.ok());
            let heartbeat_ms = backup.and_then(|backup| backup.image.backup_state().heartbeat_ms).unwrap_or(0);
            to.reply(&DescribeBackupResponse { heartbeat_ms, ..Default::default() }, out);
        };
        return broker.backups.serve(cx!(broker, out), BackupRequest::List(Some(request.heartbeat_of), respond(reply)));
    }
    let Some(max_age_ms) = broker.remote.settings().map(|settings| settings.backup_max_age_ms) else {
        return cx
            .to
            .reply(&DescribeBackupResponse { error_code: ErrorCode::InvalidConfig.code(), ..Default::default() }, out);
    };
    let order = broker.backups.status(cx!(broker, out));
    let status = broker.status();
    let image = &broker.state.image;
    let is_active = status.is_controller || status.controller.is_some_and(|id| image.takes_backup_reports(id));
    let inactive = "the controller is down, or has no remote store or another one";
    let response = DescribeBackupResponse {
        error_code: 0,
        is_active,
        last_point: order.last_point,
        age_ms: order.age_ms,
        max_age_ms,
        problem: if is_active { order.problem.map(Into::into) } else { Some(inactive.into()) },
        unfinished_restores: image.unfinished_restores().map(Into::into).collect(),
        heartbeat_ms: 0,
    };
    cx.to.reply(&response, out);
}
